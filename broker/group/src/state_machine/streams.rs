//! The requests of streams groups.

use super::{Group, GroupStateMachine, not_found};
use crate::effects::Effects;
use crate::memory::{MemberGrowth, group_bytes};
use crate::streams::{StreamsGroup, StreamsHeartbeat, StreamsHeartbeatResult, Topology};
use crate::{GroupRejection, Name, Now, classic};
use millrace_limits::Holder;
use millrace_wire::group_records::GroupRecord;
use millrace_wire::{ErrorCode, owner_tag};
use std::sync::Arc;

impl GroupStateMachine {
    pub fn streams_group(&self, id: &str) -> Result<&StreamsGroup, GroupRejection> {
        match self.groups.get(id) {
            Some(Group::Streams(group)) => Ok(group),
            Some(_) => Err(not_streams_group(id)),
            None => Err(not_found(id)),
        }
    }

    pub fn streams_heartbeat(
        &mut self,
        now: Now,
        effects: &mut Effects,
        id: &str,
        request: &StreamsHeartbeat,
    ) -> Result<StreamsHeartbeatResult, GroupRejection> {
        // A new group always admits its first member, so no unused group is left behind.
        if let Some(group) = self.new_streams_group(id, request) {
            if matches!(self.groups.get(id), Some(Group::Classic(_))) {
                effects.records.push(classic::tombstone(id));
            }
            effects.records.push(group.topology_record());
            self.groups.insert(group.id.clone(), Group::Streams(group));
        }

        match self.group_with_context(now, effects, id) {
            Some((Group::Streams(group), mut ctx)) => group.heartbeat(&mut ctx, request),
            Some(_) => Err(not_streams_group(id)),
            None => Err(not_found(id)),
        }
    }

    pub fn streams_heartbeat_growth(
        &self,
        holder: &Holder,
        id: &str,
        request: &StreamsHeartbeat,
    ) -> MemberGrowth {
        let Some(group) = self.new_streams_group(id, request) else {
            return match self.groups.get(id) {
                Some(Group::Streams(group)) => {
                    group.heartbeat_growth(holder, &self.catalog, request)
                }
                _ => MemberGrowth::default(),
            };
        };

        let mut growth = group.heartbeat_growth(holder, &self.catalog, request);
        growth.state_bytes += group_bytes(id, holder.name()) + group.topology().bytes();
        growth.record_bytes += group.topology().bytes();
        growth
    }

    /// Returns the group that a join creates if its ID is unused, or names an empty classic group
    /// or an empty streams group with another topology. Offsets are stored by group ID, so the new
    /// group takes them over.
    fn new_streams_group(&self, id: &str, request: &StreamsHeartbeat) -> Option<StreamsGroup> {
        let topology = request.topology.clone()?;
        let is_available = self.groups.get(id).is_none_or(|group| match group {
            Group::Classic(_) => group.is_empty(),
            Group::Streams(streams) => group.is_empty() && *streams.topology() != topology,
            _ => false,
        });
        let sender = request.client.owner.clone();
        let creator = self.creator_or(id, &sender);
        is_available.then(|| StreamsGroup::with_topology(id.into(), creator, topology, sender))
    }

    /// Applies a record if it belongs to a streams group. The topology is written first and is
    /// deleted last, so its record resets the group, and its tombstone removes the group.
    pub(super) fn replay_streams(&mut self, record: &GroupRecord) {
        if let GroupRecord::StreamsGroupTopology(key, value) = record {
            let id = Name::from(key.group_id.as_str());
            if let Some(value) = value {
                let topology = Arc::new(Topology::new(value.epoch, value.subtopologies.clone()));
                let owner = owner_tag::read(&value.unknown_tagged_fields);
                let group =
                    StreamsGroup::with_topology(id.clone(), Name::default(), topology, owner);
                self.groups.insert(id, Group::Streams(group));
            } else if self.streams_group(&id).is_ok() {
                self.groups.remove(&id);
            }
        } else if let Some(id) = StreamsGroup::group_id_of(record)
            && let Some(Group::Streams(group)) = self.groups.get_mut(id)
        {
            group.replay(record);
        }
    }
}

fn not_streams_group(id: &str) -> GroupRejection {
    let message =
        format!("Group {id} is not a streams group. Only an empty classic group converts.");
    GroupRejection::new(ErrorCode::GroupIdNotFound, message)
}

/// Rejects a request for another type of group that names a streams group.
pub(super) fn streams_group_rejection(id: &str) -> GroupRejection {
    let message = format!("Group {id} is a streams group; use kafka-streams-groups.sh.");
    GroupRejection::new(ErrorCode::GroupIdNotFound, message)
}
