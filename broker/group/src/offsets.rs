//! Committed offsets, indexed by group, topic and partition.

use super::Name;
use crate::losses::Losses;
use bytes::Bytes;
use millrace_common::ports::Term;
use millrace_limits::Holdings;
use millrace_wire::group_records::{
    ELECTION_TERM_TAG, EXPIRE_TIMESTAMP_TAG, GroupRecord, OffsetCommitKey, OffsetCommitValue,
};
use millrace_wire::messages::StrBytes;
use millrace_wire::owner_tag;
use std::collections::{BTreeMap, HashMap};
use std::num::NonZeroU64;
use uuid::Uuid;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CommittedOffset {
    pub offset: i64,
    /// The leader epoch of the last consumed record, or -1 if the client did not send it.
    pub leader_epoch: i32,
    /// Opaque metadata supplied by the client.
    pub metadata: StrBytes,
    pub commit_ms: i64,
    /// The expiry time, if the client chose a retention time (OffsetCommit before version 5).
    pub expire_ms: Option<i64>,
    /// Nil if unknown.
    pub topic_id: Uuid,
    /// The principal that committed the offset. Empty if it is unknown.
    pub owner: Name,
    /// The term of the partition's latest unclean election that the offset accounts for, or 0.
    pub election_term: Term,
    /// The connection on which a non-member committed the offset. It is not stored.
    pub connection: Option<ConnectionId>,
}

/// Tells the connections of clients apart.
pub type ConnectionId = NonZeroU64;

pub type OffsetsByTopic = BTreeMap<Name, BTreeMap<i32, CommittedOffset>>;

#[derive(Debug, Default)]
pub struct OffsetStore {
    groups: HashMap<Name, OffsetsByTopic>,
    /// The estimated memory of the offsets, by owner.
    usage: Holdings,
    /// The elections for which all offsets have been lowered.
    losses: Losses,
}

impl OffsetStore {
    /// Lowers the stored offsets, and all later ones, that lie beyond the end of an election.
    pub(crate) fn set_losses(&mut self, losses: &Losses) {
        if self.losses.is_same(losses) {
            return;
        }
        self.losses = losses.clone();

        for (topic, partitions) in self.groups.values_mut().flatten() {
            for (partition, committed) in partitions {
                losses.lower(topic, *partition, committed);
            }
        }
    }

    pub fn set(
        &mut self,
        group: &str,
        topic: &str,
        partition: i32,
        mut committed: CommittedOffset,
    ) {
        self.losses.lower(topic, partition, &mut committed);
        if let Some(owner) = self.usage.interned(&committed.owner) {
            committed.owner = owner.clone();
        }
        self.usage
            .add(&committed.owner, committed.bytes(group, topic));

        // Most commits replace an offset, and need no copy of the names.
        let known = self
            .groups
            .get_mut(group)
            .and_then(|topics| topics.get_mut(topic));
        let partitions = match known {
            Some(partitions) => partitions,
            None => {
                let topics = self.groups.entry(group.into()).or_default();
                topics.entry(topic.into()).or_default()
            }
        };
        if let Some(replaced) = partitions.insert(partition, committed) {
            self.usage
                .subtract(&replaced.owner, replaced.bytes(group, topic));
        }
    }

    pub fn usage(&self) -> &Holdings {
        &self.usage
    }

    pub fn get(&self, group: &str, topic: &str, partition: i32) -> Option<&CommittedOffset> {
        self.groups.get(group)?.get(topic)?.get(&partition)
    }

    pub fn groups(&self) -> impl Iterator<Item = (&Name, &OffsetsByTopic)> {
        self.groups.iter()
    }

    /// Returns the records that recreate all offsets.
    pub fn records(&self) -> Vec<GroupRecord> {
        let mut records = Vec::new();
        for (group, topics) in &self.groups {
            for (topic, partitions) in topics {
                records.extend(partitions.iter().map(|(partition, committed)| {
                    committed.record(group, &committed.owner, topic, *partition)
                }));
            }
        }
        records
    }

    /// Returns all offsets of a group, or `None` if it has none.
    pub fn for_group(&self, group: &str) -> Option<&OffsetsByTopic> {
        self.groups.get(group)
    }

    pub fn remove(&mut self, group: &str, topic: &str, partition: i32) -> Option<CommittedOffset> {
        let topics = self.groups.get_mut(group)?;
        let partitions = topics.get_mut(topic)?;
        let removed = partitions.remove(&partition)?;
        self.usage
            .subtract(&removed.owner, removed.bytes(group, topic));

        if partitions.is_empty() {
            topics.remove(topic);
        }
        if topics.is_empty() {
            self.groups.remove(group);
        }
        Some(removed)
    }

    /// Removes the offsets that match `should_remove` and adds their tombstones to `records`.
    /// Returns true if the group has no offsets left.
    pub fn remove_if(
        &mut self,
        group: &Name,
        records: &mut Vec<GroupRecord>,
        should_remove: impl Fn(&str, i32, &CommittedOffset) -> bool,
    ) -> bool {
        let Some(topics) = self.groups.get_mut(group) else {
            return true;
        };
        topics.retain(|topic, partitions| {
            partitions.retain(|partition, committed| {
                let should_remove = should_remove(topic, *partition, committed);
                if should_remove {
                    records.push(tombstone(group, topic, *partition));
                    self.usage
                        .subtract(&committed.owner, committed.bytes(group, topic));
                }
                !should_remove
            });
            !partitions.is_empty()
        });
        let is_empty = topics.is_empty();
        if is_empty {
            self.groups.remove(group);
        }
        is_empty
    }

    pub fn replay(&mut self, key: &OffsetCommitKey, value: Option<&OffsetCommitValue>) {
        match value {
            Some(value) => {
                let committed = CommittedOffset::from_record(value);
                self.set(&key.group, &key.topic, key.partition, committed);
            }
            None => {
                self.remove(&key.group, &key.topic, key.partition);
            }
        }
    }
}

impl CommittedOffset {
    /// Returns true if the offset belongs to the topic with this ID, or if its topic ID is unknown.
    /// A topic recreated under the same name must start without offsets.
    pub fn belongs_to(&self, topic: &Uuid) -> bool {
        self.topic_id.is_nil() || self.topic_id == *topic
    }

    pub fn record(&self, group: &str, creator: &str, topic: &str, partition: i32) -> GroupRecord {
        let mut value = OffsetCommitValue::default()
            .with_offset(self.offset)
            .with_leader_epoch(self.leader_epoch)
            .with_metadata(self.metadata.clone())
            .with_commit_timestamp(self.commit_ms)
            .with_topic_id(self.topic_id);
        owner_tag::write(&mut value.unknown_tagged_fields, &self.owner);
        owner_tag::write_creator(&mut value.unknown_tagged_fields, &self.owner, creator);
        if self.election_term > 0 {
            let term = Bytes::copy_from_slice(&self.election_term.0.to_be_bytes());
            value.unknown_tagged_fields.insert(ELECTION_TERM_TAG, term);
        }

        let value = match self.expire_ms {
            None => value,
            Some(ms) if self.topic_id.is_nil() => value.with_expire_timestamp(ms),
            // Kafka's field would select a record version that drops the topic ID.
            Some(ms) => value.with_unknown_tagged_field(
                EXPIRE_TIMESTAMP_TAG,
                Bytes::copy_from_slice(&ms.to_be_bytes()),
            ),
        };
        GroupRecord::OffsetCommit(key(group, topic, partition), Some(value))
    }

    pub(crate) fn from_record(value: &OffsetCommitValue) -> CommittedOffset {
        let tagged_number = |tag| {
            value
                .unknown_tagged_fields
                .get(&tag)?
                .first_chunk()
                .copied()
        };
        let expire_ms =
            tagged_number(EXPIRE_TIMESTAMP_TAG).map_or(value.expire_timestamp, i64::from_be_bytes);
        CommittedOffset {
            offset: value.offset,
            leader_epoch: value.leader_epoch,
            // A slice would keep the whole buffer of the read in memory.
            metadata: StrBytes::from_string(value.metadata.as_str().to_owned()),
            commit_ms: value.commit_timestamp,
            expire_ms: Some(expire_ms).filter(|ms| *ms != -1),
            topic_id: value.topic_id,
            owner: owner_tag::read(&value.unknown_tagged_fields),
            election_term: Term(tagged_number(ELECTION_TERM_TAG).map_or(0, u64::from_be_bytes)),
            connection: None,
        }
    }
}

pub fn tombstone(group: &str, topic: &str, partition: i32) -> GroupRecord {
    GroupRecord::OffsetCommit(key(group, topic, partition), None)
}

fn key(group: &str, topic: &str, partition: i32) -> OffsetCommitKey {
    OffsetCommitKey::default()
        .with_group(StrBytes::from_string(group.to_owned()))
        .with_topic(StrBytes::from_string(topic.to_owned()))
        .with_partition(partition)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn committed(offset: i64, commit_ms: i64) -> CommittedOffset {
        CommittedOffset {
            offset,
            leader_epoch: 3,
            metadata: StrBytes::from_static_str("why"),
            commit_ms,
            expire_ms: None,
            topic_id: Uuid::from_u128(1),
            owner: Name::default(),
            election_term: Term(7),
            connection: None,
        }
    }

    #[test]
    fn replay_restores_committed_offsets() {
        let records = [
            committed(5, 1).record("g", "", "t", 0),
            committed(6, 1).record("g", "", "t", 1),
            committed(9, 2).record("g", "", "t", 0),
            tombstone("g", "t", 1),
        ];
        let mut offsets = OffsetStore::default();
        for record in &records {
            let (key, value) = record.encode().unwrap();
            let read = GroupRecord::decode(key, value).unwrap().unwrap();
            let GroupRecord::OffsetCommit(key, value) = &read else {
                panic!("{read:?}");
            };
            offsets.replay(key, value.as_ref());
        }
        assert_eq!(offsets.get("g", "t", 0), Some(&committed(9, 2)));
        assert_eq!(offsets.get("g", "t", 1), None);
        assert_eq!(offsets.for_group("other"), None);
    }

    #[test]
    fn only_removed_offsets_get_tombstones() {
        let mut offsets = OffsetStore::default();
        let group = Name::from("g");
        offsets.set(&group, "t", 0, committed(1, 10));
        offsets.set(&group, "t", 1, committed(1, 20));
        offsets.set(&group, "u", 0, committed(1, 10));
        let mut records = Vec::new();
        let is_empty = offsets.remove_if(&group, &mut records, |_, _, entry| entry.commit_ms < 20);
        assert!(!is_empty);
        assert_eq!(records, [tombstone("g", "t", 0), tombstone("g", "u", 0)]);
        assert_eq!(offsets.for_group("g").unwrap().len(), 1);
        assert!(offsets.remove_if(&group, &mut records, |_, _, _| true));
        assert_eq!(offsets.for_group("g"), None);
        assert_eq!(offsets.usage().total(), 0);
    }
}
