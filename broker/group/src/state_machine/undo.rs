//! Saves a group's offsets before a reset or a deletion, so that a user can go back to them. Going
//! back is an ordinary reset, and so is saved too.

use super::{CommitPartition, GroupStateMachine};
use crate::effects::Effects;
use crate::offsets::{CommittedOffset, ConnectionId};
use crate::saves::{NO_OFFSET, SaveCause, SaveHeader, SaveKey, SaveStore};
use crate::share::PartitionId;
use crate::{Name, Now};
use millrace_wire::ErrorCode;
use std::collections::BTreeMap;

/// The number of saves that a group keeps.
const MAX_SAVES: usize = 3;

/// Changes to different partitions that follow each other within this time make one save. A tool may
/// send a request for each topic, and a job may commit from each of its tasks.
const MERGE_PERIOD_MS: i64 = 10_000;

/// Offsets with their partition indexes.
pub(super) type PartitionOffsets = Vec<(i32, CommittedOffset)>;

/// A change that is about to replace or delete offsets.
#[derive(Clone, Debug)]
pub struct OffsetChange {
    pub cause: SaveCause,
    pub principal: Name,
}

impl OffsetChange {
    pub fn new(cause: SaveCause, principal: &Name) -> OffsetChange {
        OffsetChange {
            cause,
            principal: principal.clone(),
        }
    }
}

impl GroupStateMachine {
    pub fn saves(&self) -> &SaveStore {
        &self.saves
    }

    /// Like [`Self::delete`], and saves the group's offsets.
    pub fn delete_on_request(
        &mut self,
        now: Now,
        effects: &mut Effects,
        group: &str,
        principal: &Name,
    ) -> Result<(), ErrorCode> {
        let topics = self.offsets.for_group(group).into_iter().flatten();
        let mut before = Vec::from_iter(topics.flat_map(|(_, partitions)| partitions.clone()));

        // A wrong clean-up deletes the topics and then their groups, and both can be undone.
        for topic in self.saves.deleted_topics(group) {
            let set_aside = self.saves.get(group, SaveKey::DeletedTopic(topic));
            let offsets = set_aside.into_iter().flat_map(|save| save.offsets.clone());
            before.extend(offsets.map(|((_, partition), committed)| (partition, committed)));
        }

        let mut deletion = Effects::default();
        self.delete(&mut deletion, group)?;

        let change = OffsetChange::new(SaveCause::GroupDeleted, principal);
        self.save(now, effects, group, change, before);
        effects.records.append(&mut deletion.records);
        Ok(())
    }

    /// Like [`Self::delete_offsets`], and saves the offsets that are deleted.
    pub fn delete_offsets_on_request(
        &mut self,
        now: Now,
        effects: &mut Effects,
        group: &str,
        principal: &Name,
        partitions: &[(Name, i32)],
    ) -> Result<Vec<Option<ErrorCode>>, ErrorCode> {
        let before =
            Vec::from_iter(partitions.iter().map(|(topic, index)| {
                Some((*index, self.offsets.get(group, topic, *index)?.clone()))
            }));

        let mut deletion = Effects::default();
        let results = self.delete_offsets(&mut deletion, group, partitions)?;

        let deleted = before
            .into_iter()
            .zip(&results)
            .filter(|(_, error)| error.is_none());
        let change = OffsetChange::new(SaveCause::OffsetsDeleted, principal);
        self.save(
            now,
            effects,
            group,
            change,
            deleted.filter_map(|(offset, _)| offset).collect(),
        );
        effects.records.append(&mut deletion.records);
        Ok(results)
    }

    /// Saves the start offsets that a share group had before a change. The caller has read them from
    /// the partitions' leaders.
    pub fn save_share_offsets(
        &mut self,
        now: Now,
        effects: &mut Effects,
        group: &str,
        change: OffsetChange,
        starts: &BTreeMap<PartitionId, i64>,
    ) {
        let offsets = starts.iter().map(|(partition, start)| {
            let mut offset = absent_offset(partition.topic);
            offset.offset = *start;
            (partition.index, offset)
        });
        self.write_save(effects, group, header(now, change, true), offsets.collect());
    }

    /// Returns the offset that a non-member's commit on `connection` replaces, unless that is the
    /// same, or the connection has committed it too.
    pub(super) fn replaced_by(
        &self,
        group: &str,
        entry: &CommitPartition,
        connection: ConnectionId,
    ) -> Option<CommittedOffset> {
        let current = self
            .offsets
            .get(group, &entry.topic, entry.partition)
            .filter(|current| current.belongs_to(&entry.topic_id));
        match current {
            None => Some(absent_offset(entry.topic_id)),
            Some(current) if current.connection == Some(connection) => None,
            Some(current) if current.offset == entry.offset => None,
            Some(current) => Some(CommittedOffset {
                topic_id: entry.topic_id,
                ..current.clone()
            }),
        }
    }

    pub(super) fn save(
        &mut self,
        now: Now,
        effects: &mut Effects,
        group: &str,
        change: OffsetChange,
        offsets: PartitionOffsets,
    ) {
        self.write_save(effects, group, header(now, change, false), offsets);
    }

    fn write_save(
        &mut self,
        effects: &mut Effects,
        group: &str,
        header: SaveHeader,
        offsets: PartitionOffsets,
    ) {
        let id = match self.save_to_extend(group, &header, &offsets) {
            Some(id) => id,
            // A change that only adds offsets loses nothing.
            None if offsets.iter().all(|(_, saved)| saved.offset == NO_OFFSET) => return,
            None => {
                let latest = self.saves.undoable(group).next();
                latest.map_or(0, |(id, _)| id + 1).max(header.saved_ms)
            }
        };
        for (partition, offset) in offsets {
            let record = self
                .saves
                .add(group, SaveKey::Undo(id), &header, partition, offset);
            effects.records.push(record);
        }

        let outdated = self.saves.undoable(group).skip(MAX_SAVES);
        for id in Vec::from_iter(outdated.map(|(id, _)| id)) {
            self.saves
                .remove(group, SaveKey::Undo(id), &mut effects.records);
        }
    }

    /// Returns the ID of the latest save, if the change continues the one that caused it.
    fn save_to_extend(
        &self,
        group: &str,
        header: &SaveHeader,
        offsets: &PartitionOffsets,
    ) -> Option<i64> {
        let (id, latest) = self.saves.undoable(group).next()?;
        let is_new = |(partition, offset): &(i32, CommittedOffset)| {
            !latest.offsets.contains_key(&(offset.topic_id, *partition))
        };
        let is_undeletion = |header: &SaveHeader| header.cause == SaveCause::TopicUndeleted;
        let continues = latest.header.principal == header.principal
            && latest.header.is_share_group == header.is_share_group
            && latest.header.cause != SaveCause::GroupDeleted
            && is_undeletion(&latest.header) == is_undeletion(header)
            && header.saved_ms - latest.extended_ms <= MERGE_PERIOD_MS
            && offsets.iter().all(is_new);
        continues.then_some(id)
    }

    /// Removes the saves that are older than the retention of offsets. Those of deleted topics end
    /// with their topics instead.
    pub(super) fn expire_saves(&mut self, now: Now, effects: &mut Effects) {
        let expired = self.saves.iter().filter(|(_, key, save)| {
            let age_ms = now.wall_ms.saturating_sub(save.header.saved_ms);
            matches!(key, SaveKey::Undo(_)) && age_ms >= self.settings.offsets_retention_ms
        });
        for (group, key) in Vec::from_iter(expired.map(|(group, key, _)| (group.clone(), key))) {
            self.saves.remove(&group, key, &mut effects.records);
        }
    }

    /// Removes a principal's oldest saves until `bytes` are free, and returns how many are.
    pub fn shed_saves(&mut self, effects: &mut Effects, principal: &str, bytes: usize) -> usize {
        let owned = self
            .saves
            .iter()
            .filter(|(.., save)| *save.header.principal == *principal);
        let mut candidates = Vec::from_iter(
            owned.map(|(group, key, save)| (save.header.saved_ms, group.clone(), key)),
        );
        candidates.sort();

        let mut freed = 0;
        for (_, group, key) in candidates {
            if freed >= bytes {
                break;
            }
            let removed = self.saves.remove(&group, key, &mut effects.records);
            freed += removed.map_or(0, |save| save.bytes(&group));
        }
        freed
    }
}

fn header(now: Now, change: OffsetChange, is_share_group: bool) -> SaveHeader {
    SaveHeader {
        cause: change.cause,
        principal: change.principal,
        saved_ms: now.wall_ms,
        is_share_group,
        deletion_version: 0,
    }
}

fn absent_offset(topic_id: uuid::Uuid) -> CommittedOffset {
    CommittedOffset {
        offset: NO_OFFSET,
        leader_epoch: -1,
        topic_id,
        ..CommittedOffset::default()
    }
}
