//! Estimates the memory of a classic group.

use super::ClassicGroup;
use crate::memory::{assignment_bytes, member_bytes, names_bytes, protocols_bytes};

impl ClassicGroup {
    /// Returns the cost of one member without its assignment, or 0 if it is unknown.
    pub(crate) fn member_bytes(&self, id: &str) -> usize {
        self.members.get(id).map_or(0, |member| {
            member_bytes(&self.id, id, &member.instance_id, &member.client)
                + protocols_bytes(&member.protocols)
        })
    }

    pub(crate) fn membership_bytes(&self) -> usize {
        let members = self.members.iter();
        let members = members
            .map(|(id, member)| self.member_bytes(id) + assignment_bytes(&member.assignment));
        members.sum::<usize>() + names_bytes(self.pending_joins.iter().chain(&self.protocol_type))
    }
}
