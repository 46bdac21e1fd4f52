//! TxnOffsetCommit, and the markers that end its transactions.

use super::{CommitParams, GroupStateMachine};
use crate::effects::Effects;
use crate::offsets::{CommittedOffset, tombstone};
use crate::pending::{PendingOffsets, TopicPartition};
use crate::{Name, Now};
use millrace_wire::ErrorCode;
use millrace_wire::group_records::GroupRecord;
use millrace_wire::owner_tag;
use std::ops::Range;

impl GroupStateMachine {
    /// Like [`Self::commit`], but the offsets stay pending until the producer's transaction ends.
    /// The records must be appended in a transactional batch of that producer.
    pub fn commit_in_transaction(
        &mut self,
        now: Now,
        effects: &mut Effects,
        group: &str,
        commit: CommitParams<'_>,
        producer_id: i64,
    ) -> Result<Vec<Option<ErrorCode>>, ErrorCode> {
        self.commit_for(now, effects, group, commit, Some(producer_id))
    }

    pub fn pending(&self) -> &PendingOffsets {
        &self.pending
    }

    /// Commits or discards those pending offsets of a producer that have these sequence numbers.
    pub fn end_transaction(&mut self, producer_id: i64, sequences: Range<u64>, is_commit: bool) {
        for (group, (topic, partition), committed) in
            self.pending.end(producer_id, sequences, is_commit)
        {
            self.ensure_group(&group, &self.creator_or(&group, &committed.owner));
            self.note_offset(&topic, &committed.topic_id);
            self.offsets.set(&group, &topic, partition, committed);
        }
    }

    /// Applies the next record of the log, which is in a transactional batch.
    pub fn replay_in_transaction(&mut self, producer_id: i64, record: &GroupRecord) {
        if let GroupRecord::OffsetCommit(key, Some(value)) = record {
            let group = Name::from(&*key.group);
            let topic = Name::from(&*key.topic);
            let committed = CommittedOffset::from_record(value);
            self.ensure_group(
                &group,
                &owner_tag::read_creator(&value.unknown_tagged_fields),
            );
            self.pending
                .add(producer_id, &group, (topic, key.partition), committed);
        }
    }

    /// Deletes the offsets of those partitions that have pending ones. The tombstones keep a replay
    /// from restoring them.
    pub(super) fn delete_pending(
        &mut self,
        effects: &mut Effects,
        group: &str,
        partitions: impl IntoIterator<Item = TopicPartition>,
    ) {
        for (topic, partition) in partitions {
            if self.pending.remove(group, &topic, partition) {
                self.offsets.remove(group, &topic, partition);
                effects.records.push(tombstone(group, &topic, partition));
            }
        }
    }
}
