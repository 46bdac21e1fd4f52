//! Estimates the memory of all groups by owner, and how much a request would add to it.

use super::group_table::GroupUsage;
use super::{CommitPartition, Group, GroupStateMachine};
use crate::classic::{JoinParams, SyncParams};
use crate::consumer::{ConsumerGroup, HeartbeatParams, JOIN_EPOCH};
use crate::memory::{MemberGrowth, group_bytes};
use millrace_limits::{Holder, Holdings};

impl GroupStateMachine {
    /// Adds the cost of the groups and of their committed and pending offsets to `usage`.
    pub fn measure_offsets(&mut self, usage: &mut Holdings) {
        self.measure_committed(usage);
        usage.extend(self.pending.usage().iter());
    }

    /// Like [`Self::measure_offsets`], but without the pending offsets.
    pub fn measure_committed(&mut self, usage: &mut Holdings) {
        usage.extend(self.group_usage().groups.iter());
        usage.extend(self.offsets.usage().iter());
    }

    /// Adds the cost of all members, and of the groups that only members have caused, to `usage`.
    pub fn measure_members(&mut self, usage: &mut Holdings) {
        usage.extend(self.group_usage().members.iter());
    }

    fn group_usage(&mut self) -> &GroupUsage {
        self.groups.usage(|id, group, members| {
            let has_had_commit = match group {
                Group::Classic(group) => {
                    group.measure_members(members);
                    group.has_had_commit
                }
                Group::Consumer(group) => {
                    group.measure_members(&self.catalog, members);
                    group.has_had_commit
                }
                Group::Streams(group) => {
                    group.measure_members(members);
                    group.has_had_commit
                }
                Group::Share(group) => {
                    group.measure(members);
                    false
                }
            };

            // A commit admits its group to the larger pool for offsets. If the group returned here
            // when it lost its offsets, its owner could exceed its allowance.
            let bytes = group_bytes(id, group.owner());
            if !has_had_commit && self.offsets.for_group(id).is_none() {
                members.add(group.owner(), bytes);
            }
            bytes
        })
    }

    pub fn join_growth(&self, holder: &Holder, group: &str, join: &JoinParams) -> MemberGrowth {
        match self.groups.get(group) {
            Some(Group::Classic(group)) => group.join_growth(holder, join),
            Some(Group::Consumer(group)) => group.join_growth(holder, join),
            Some(Group::Share(_)) => MemberGrowth::default(),
            Some(Group::Streams(_)) | None => MemberGrowth {
                state_bytes: group_bytes(group, holder.name())
                    + join.member_bytes(group)
                    + join.protocol_type.len(),
                record_bytes: 0,
            },
        }
    }

    pub fn sync_growth(&self, group: &str, sync: &SyncParams) -> usize {
        match self.groups.get(group) {
            Some(Group::Classic(group)) => group.sync_growth(sync),
            _ => sync.assignment_bytes(),
        }
    }

    pub fn heartbeat_growth(
        &self,
        holder: &Holder,
        group: &str,
        request: &HeartbeatParams,
    ) -> MemberGrowth {
        match self.groups.get(group) {
            Some(Group::Consumer(group)) => group.heartbeat_growth(holder, &self.catalog, request),
            _ if request.epoch == JOIN_EPOCH => {
                let empty = ConsumerGroup::new(group.into(), holder.name().clone());
                let mut growth = empty.heartbeat_growth(holder, &self.catalog, request);
                growth.state_bytes += group_bytes(group, holder.name());
                growth
            }
            _ => MemberGrowth::default(),
        }
    }

    /// Returns how much a commit would add to the holder's part of [`Self::measure_offsets`].
    pub fn commit_growth(
        &self,
        holder: &Holder,
        group: &str,
        partitions: &[CommitPartition],
    ) -> usize {
        let topics = self.offsets.for_group(group);
        let growth = |entry: &CommitPartition| {
            let metadata = entry.metadata.as_deref().unwrap_or_default();
            match topics.and_then(|topics| topics.get(&entry.topic)?.get(&entry.partition)) {
                Some(committed) if !holder.pays_to_take_from(&committed.owner) => {
                    metadata.len().saturating_sub(committed.metadata.len())
                }
                _ => entry.bytes(group, holder.name()),
            }
        };
        let new_group = topics.map_or(group_bytes(group, holder.name()), |_| 0);
        new_group + partitions.iter().map(growth).sum::<usize>()
    }
}
