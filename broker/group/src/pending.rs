//! Offsets that were committed inside transactions that have not ended yet (KIP-447).
//!
//! They take effect at the transaction's commit marker. If several records set the same offset, the
//! one that is later in the log wins, whichever transaction ends first.

use crate::Name;
use crate::offsets::CommittedOffset;
use millrace_limits::Holdings;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

/// A topic name and partition index.
pub type TopicPartition = (Name, i32);

#[derive(Debug)]
struct PendingOffset {
    producer_id: i64,
    committed: CommittedOffset,
    /// The position among this coordinator's pending offsets, in log order.
    sequence: u64,
}

/// The pending offsets of one group for one partition.
#[derive(Debug, Default)]
struct PendingPartition {
    /// In log order.
    offsets: Vec<PendingOffset>,
    /// A later record has superseded the offsets with lower sequence numbers.
    superseded_below: u64,
}

#[derive(Debug, Default)]
pub struct PendingOffsets {
    by_group: BTreeMap<Name, BTreeMap<TopicPartition, PendingPartition>>,
    /// The group and partition of each offset, by producer ID and sequence number. With it, the
    /// work for a marker does not depend on the offsets of other producers.
    by_producer: BTreeMap<(i64, u64), (Name, TopicPartition)>,
    next_sequence: u64,
    /// The estimated memory of the offsets, by owner.
    usage: Holdings,
}

impl PendingOffsets {
    /// Returns the sequence number that the next pending offset will get.
    pub fn next_sequence(&self) -> u64 {
        self.next_sequence
    }

    pub fn add(
        &mut self,
        producer_id: i64,
        group: &Name,
        key: TopicPartition,
        committed: CommittedOffset,
    ) {
        self.usage
            .add(&committed.owner, committed.bytes(group, &key.0));
        self.by_producer.insert(
            (producer_id, self.next_sequence),
            (group.clone(), key.clone()),
        );
        self.by_group
            .entry(group.clone())
            .or_default()
            .entry(key)
            .or_default()
            .offsets
            .push(PendingOffset {
                producer_id,
                committed,
                sequence: self.next_sequence,
            });
        self.next_sequence += 1;
    }

    pub fn has_group(&self, group: &str) -> bool {
        self.by_group.contains_key(group)
    }

    pub(crate) fn contains(&self, group: &str, topic: &Name, partition: i32) -> bool {
        let partitions = self.by_group.get(group);
        partitions.is_some_and(|partitions| partitions.contains_key(&(topic.clone(), partition)))
    }

    /// Returns the partitions for which the group has pending offsets.
    pub fn partitions(&self, group: &str) -> BTreeSet<TopicPartition> {
        self.partitions_where(group, |_, _| true)
    }

    /// Returns the partitions whose pending offsets all match, given the topic name.
    pub fn partitions_where(
        &self,
        group: &str,
        matches: impl Fn(&str, &CommittedOffset) -> bool,
    ) -> BTreeSet<TopicPartition> {
        self.by_group
            .get(group)
            .into_iter()
            .flatten()
            .filter(|((topic, _), pending)| {
                pending
                    .offsets
                    .iter()
                    .all(|it| matches(topic, &it.committed))
            })
            .map(|(key, _)| key.clone())
            .collect()
    }

    pub fn producer_ids(&self) -> BTreeSet<i64> {
        self.by_producer.keys().map(|(id, _)| *id).collect()
    }

    /// Returns the pending offsets of a group, each with its topic.
    pub(crate) fn offsets(&self, group: &str) -> impl Iterator<Item = (&Name, &CommittedOffset)> {
        self.by_group
            .get(group)
            .into_iter()
            .flatten()
            .flat_map(|((topic, _), pending)| {
                pending
                    .offsets
                    .iter()
                    .map(move |offset| (topic, &offset.committed))
            })
    }

    /// Records that a commit outside any transaction has set the partition's offset.
    pub fn supersede(&mut self, group: &str, topic: &str, partition: i32) {
        let partitions = self.by_group.get_mut(group);
        if let Some(pending) = partitions.and_then(|it| it.get_mut(&(topic.into(), partition))) {
            pending.superseded_below = self.next_sequence;
        }
    }

    /// Removes a partition's pending offsets. Returns true if it had any.
    pub fn remove(&mut self, group: &str, topic: &str, partition: i32) -> bool {
        let Some(partitions) = self.by_group.get_mut(group) else {
            return false;
        };
        let removed = partitions.remove(&(topic.into(), partition));
        for offset in removed.iter().flat_map(|pending| &pending.offsets) {
            self.by_producer
                .remove(&(offset.producer_id, offset.sequence));
            let committed = &offset.committed;
            self.usage
                .subtract(&committed.owner, committed.bytes(group, topic));
        }
        if partitions.is_empty() {
            self.by_group.remove(group);
        }
        removed.is_some()
    }

    /// Removes a producer's offsets with these sequence numbers. If `is_commit`, returns those that
    /// take effect, with their groups and partitions.
    pub fn end(
        &mut self,
        producer_id: i64,
        sequences: Range<u64>,
        is_commit: bool,
    ) -> Vec<(Name, TopicPartition, CommittedOffset)> {
        let mut effective = Vec::new();
        let range = (producer_id, sequences.start)..(producer_id, sequences.end);
        let indexed = self.by_producer.extract_if(range, |_, _| true);
        for (group, key) in BTreeSet::from_iter(indexed.map(|(_, location)| location)) {
            let partitions = self.by_group.get_mut(&group);
            let Some(pending) = partitions.and_then(|partitions| partitions.get_mut(&key)) else {
                continue;
            };
            let ended = pending.offsets.extract_if(.., |it| {
                it.producer_id == producer_id && sequences.contains(&it.sequence)
            });
            let ended = ended.inspect(|PendingOffset { committed, .. }| {
                self.usage
                    .subtract(&committed.owner, committed.bytes(&group, &key.0));
            });
            if let Some(last) = ended.last()
                && is_commit
                && last.sequence >= pending.superseded_below
            {
                pending.superseded_below = last.sequence;
                effective.push((group.clone(), key.clone(), last.committed));
            }
            if pending.offsets.is_empty() {
                self.remove(&group, &key.0, key.1);
            }
        }
        effective
    }

    pub fn usage(&self) -> &Holdings {
        &self.usage
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns offsets 0, 1, ... of one partition, pending for these producers in this order.
    fn pending(producers: &[i64]) -> PendingOffsets {
        let mut pending = PendingOffsets::default();
        for (offset, producer_id) in (0..).zip(producers) {
            let value = millrace_wire::group_records::OffsetCommitValue::default();
            let committed = CommittedOffset::from_record(&value.with_offset(offset));
            pending.add(*producer_id, &"g".into(), ("t".into(), 0), committed);
        }
        pending
    }

    fn commit(pending: &mut PendingOffsets, producer_id: i64, before: u64) -> Vec<i64> {
        let effective = pending.end(producer_id, 0..before, true);
        effective
            .iter()
            .map(|(.., committed)| committed.offset)
            .collect()
    }

    #[test]
    fn later_record_wins_even_if_its_transaction_ends_first() {
        let mut pending = pending(&[1, 2]);
        assert_eq!(commit(&mut pending, 2, 9), [1]);
        assert!(commit(&mut pending, 1, 9).is_empty());
        assert!(!pending.has_group("g"));
        assert_eq!(pending.usage().total(), 0);
    }

    #[test]
    fn aborted_record_supersedes_nothing() {
        let mut pending = pending(&[1, 2]);
        assert!(pending.end(2, 0..9, false).is_empty());
        assert_eq!(commit(&mut pending, 1, 9), [0]);
    }

    #[test]
    fn marker_leaves_the_offsets_that_follow_it_pending() {
        let mut pending = pending(&[1, 1]);
        assert_eq!(commit(&mut pending, 1, 1), [0]);
        assert_eq!(commit(&mut pending, 1, 2), [1]);
    }
}
