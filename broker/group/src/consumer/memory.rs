//! Estimates the memory of a consumer group.

use super::ConsumerGroup;
use crate::memory::{
    ASSIGNED_PARTITION_BYTES, NAME_BYTES, member_bytes, names_bytes, protocols_bytes,
};
use std::collections::BTreeSet;

impl ConsumerGroup {
    /// Returns the cost of one member without its assignment, or 0 if it is unknown.
    pub(crate) fn member_bytes(&self, id: &str) -> usize {
        self.members.get(id).map_or(0, |member| {
            let metadata = &member.metadata;
            let names = metadata
                .topics
                .iter()
                .chain(&metadata.rack_id)
                .chain(&metadata.pattern);
            let classic = metadata.classic.as_ref();
            member_bytes(&self.id, id, &metadata.instance_id, &metadata.client)
                + names_bytes(names)
                + classic.map_or(0, |classic| protocols_bytes(&classic.protocols))
        })
    }

    pub(crate) fn membership_bytes(&self) -> usize {
        let members: usize = self.members.keys().map(|id| self.member_bytes(id)).sum();
        let assigned = self
            .target
            .members
            .values()
            .flat_map(|topics| topics.values());
        let matched = self.patterns.values().map(|pattern| pattern.topics.len());
        members
            + assigned.map(BTreeSet::len).sum::<usize>() * ASSIGNED_PARTITION_BYTES
            + matched.sum::<usize>() * NAME_BYTES
    }
}
