//! Offsets that were committed inside transactions that have not ended yet (KIP-447).
//!
//! They take effect at the transaction's commit marker. If several records set the same offset, the
//! one that is later in the log wins, whichever transaction ends first.

use crate::Name;
use crate::memory::offset_bytes;
use crate::offsets::CommittedOffset;
use std::collections::{BTreeMap, BTreeSet};

#[derive(Debug)]
pub struct PendingOffset {
    pub producer_id: i64,
    pub topic: Name,
    pub partition: i32,
    pub committed: CommittedOffset,
    /// The position among this coordinator's pending offsets, in log order.
    sequence: u64,
    /// Whether a later record has already set the same offset.
    is_superseded: bool,
}

#[derive(Debug, Default)]
pub struct PendingOffsets {
    /// Each group's pending offsets, in log order.
    by_group: BTreeMap<Name, Vec<PendingOffset>>,
    next_sequence: u64,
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
        topic: Name,
        partition: i32,
        committed: CommittedOffset,
    ) {
        let pending = PendingOffset {
            producer_id,
            topic,
            partition,
            committed,
            sequence: self.next_sequence,
            is_superseded: false,
        };
        self.by_group
            .entry(group.clone())
            .or_default()
            .push(pending);
        self.next_sequence += 1;
    }

    pub fn has_group(&self, group: &str) -> bool {
        self.by_group.contains_key(group)
    }

    /// Returns the partitions for which the group has pending offsets.
    pub fn partitions(&self, group: &str) -> BTreeSet<(Name, i32)> {
        let pending = self.by_group.get(group).into_iter().flatten();
        pending.map(|it| (it.topic.clone(), it.partition)).collect()
    }

    /// Records that the offset was set by a record that follows the sequence numbers below `before`.
    pub fn supersede(&mut self, group: &str, topic: &str, partition: i32, before: u64) {
        for pending in self.by_group.get_mut(group).into_iter().flatten() {
            pending.is_superseded |= pending.sequence < before
                && pending.partition == partition
                && *pending.topic == *topic;
        }
    }

    /// Removes the group's matching offsets, and returns their partitions.
    pub fn remove_if(
        &mut self,
        group: &str,
        should_remove: impl Fn(&PendingOffset) -> bool,
    ) -> BTreeSet<(Name, i32)> {
        let Some(pending) = self.by_group.get_mut(group) else {
            return BTreeSet::new();
        };
        let removed = pending.extract_if(.., |it| should_remove(it));
        let removed = removed.map(|it| (it.topic, it.partition)).collect();
        if pending.is_empty() {
            self.by_group.remove(group);
        }
        removed
    }

    /// Removes a producer's offsets with these sequence numbers. If `is_commit`, returns those that
    /// take effect, with their groups, in log order.
    pub fn end(
        &mut self,
        producer_id: i64,
        sequences: std::ops::Range<u64>,
        is_commit: bool,
    ) -> Vec<(Name, PendingOffset)> {
        let mut effective = Vec::new();
        self.by_group.retain(|group, pending| {
            let ended = pending.extract_if(.., |it| {
                it.producer_id == producer_id && sequences.contains(&it.sequence)
            });
            let ended = ended.filter(|it| is_commit && !it.is_superseded);
            effective.extend(ended.map(|it| (group.clone(), it)));
            !pending.is_empty()
        });
        for (group, it) in &effective {
            self.supersede(group, &it.topic, it.partition, it.sequence);
        }
        effective
    }

    pub fn bytes(&self) -> usize {
        let groups = self.by_group.iter();
        let offsets = groups.flat_map(|(group, pending)| {
            pending
                .iter()
                .map(|it| offset_bytes(group, &it.topic, &it.committed.metadata))
        });
        offsets.sum()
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
            pending.add(*producer_id, &"g".into(), "t".into(), 0, committed);
        }
        pending
    }

    fn commit(pending: &mut PendingOffsets, producer_id: i64, before: u64) -> Vec<i64> {
        let effective = pending.end(producer_id, 0..before, true);
        effective
            .iter()
            .map(|(_, it)| it.committed.offset)
            .collect()
    }

    #[test]
    fn later_record_wins_even_if_its_transaction_ends_first() {
        let mut pending = pending(&[1, 2]);
        assert_eq!(commit(&mut pending, 2, 9), [1]);
        assert!(commit(&mut pending, 1, 9).is_empty());
        assert!(!pending.has_group("g"));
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
