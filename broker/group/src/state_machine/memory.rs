//! Estimates the memory of all groups, and how much a request would add to it.

use super::{CommitPartition, Group, GroupStateMachine};
use crate::memory::{group_bytes, offset_bytes};

impl GroupStateMachine {
    /// Returns the cost of all groups and their committed offsets.
    pub fn offset_bytes(&self) -> usize {
        let mut bytes: usize = self.groups.keys().map(|id| group_bytes(id)).sum();
        bytes += self.pending.bytes();
        for (group, topics) in self.offsets.groups() {
            for (topic, partitions) in topics {
                for committed in partitions.values() {
                    bytes += offset_bytes(group, topic, &committed.metadata);
                }
            }
        }
        bytes
    }

    /// Returns the cost of all members, and of the groups that have no offsets.
    pub fn membership_bytes(&self) -> usize {
        let bytes = |(id, group): (&crate::Name, &Group)| {
            let members = match group {
                Group::Classic(group) => group.membership_bytes(),
                Group::Consumer(group) => group.membership_bytes(),
            };
            members + self.offsets.for_group(id).map_or(group_bytes(id), |_| 0)
        };
        self.groups.iter().map(bytes).sum()
    }

    /// Returns the cost of one member without its assignment, or 0 if it is unknown.
    pub fn member_bytes(&self, group: &str, member: &str) -> usize {
        match self.groups.get(group) {
            Some(Group::Classic(group)) => group.member_bytes(member),
            Some(Group::Consumer(group)) => group.member_bytes(member),
            None => 0,
        }
    }

    /// Returns how much a commit would add to [`Self::offset_bytes`].
    pub fn commit_growth(&self, group: &str, partitions: &[CommitPartition]) -> usize {
        let topics = self.offsets.for_group(group);
        let growth = |entry: &CommitPartition| {
            let metadata = entry.metadata.as_deref().unwrap_or_default();
            match topics.and_then(|topics| topics.get(&entry.topic)?.get(&entry.partition)) {
                Some(committed) => metadata.len().saturating_sub(committed.metadata.len()),
                None => offset_bytes(group, &entry.topic, metadata),
            }
        };
        let new_group = self.groups.get(group).map_or(group_bytes(group), |_| 0);
        new_group + partitions.iter().map(growth).sum::<usize>()
    }
}
