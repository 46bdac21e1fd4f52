//! Estimates the memory of a classic group.

use super::{ClassicGroup, ClassicGroupState, JoinParams, Member, SyncParams};
use crate::memory::{MemberGrowth, assignment_bytes, member_bytes, names_bytes, protocols_bytes};
use millrace_limits::{Holder, Holdings};

impl ClassicGroup {
    /// Returns the cost of one member without its assignment.
    fn member_bytes(&self, member: &Member) -> usize {
        member_bytes(&self.id, &member.id, &member.instance_id, &member.client)
            + protocols_bytes(&member.protocols)
    }

    fn assignment_bytes(&self) -> usize {
        self.members()
            .map(|member| assignment_bytes(&member.assignment))
            .sum()
    }

    /// Adds the cost of the members to their owners' usage. The leader chooses the assignments, so
    /// its owner is charged for all of them.
    pub(crate) fn measure_members(&self, usage: &mut Holdings) {
        for member in self.members() {
            usage.add(&member.client.owner, self.member_bytes(member));
        }
        for (id, owner) in &self.pending_joins {
            usage.add(owner, names_bytes([id]));
        }
        let leader = self.leader.as_ref().and_then(|id| self.members.get(id));
        let owner = leader.map_or(&self.owner, |leader| &leader.client.owner);
        usage.add(
            owner,
            self.assignment_bytes() + names_bytes(&self.protocol_type),
        );
    }

    pub(crate) fn join_growth(&self, holder: &Holder, join: &JoinParams) -> MemberGrowth {
        let replaced = join
            .instance_id
            .as_ref()
            .and_then(|id| self.instances.get(id));
        let present = self
            .members
            .get(replaced.unwrap_or(&join.member_id))
            .filter(|member| !holder.pays_to_take_from(&member.client.owner));
        let present_bytes = present.map_or(0, |member| self.member_bytes(member));
        let mut growth = MemberGrowth {
            state_bytes: join.member_bytes(&self.id).saturating_sub(present_bytes),
            record_bytes: 0,
        };
        if self.members.is_empty() {
            growth.state_bytes += join.protocol_type.len();
        }
        if replaced.is_some()
            && join.member_id.is_empty()
            && self.state == ClassicGroupState::Stable
        {
            growth.record_bytes = self.record_size(&self.assignments());
        }
        growth
    }

    pub(crate) fn sync_growth(&self, sync: &SyncParams) -> usize {
        match sync.assignment_bytes() {
            0 => 0,
            bytes => bytes.saturating_sub(self.assignment_bytes()),
        }
    }
}
