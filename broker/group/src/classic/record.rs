//! Converts a classic group to and from its `GroupMetadata` record.

use super::state::{ClassicGroup, ClassicGroupState};
use super::{ClientInfo, Member};
use crate::{Name, StepContext};
use bytes::Bytes;
use millrace_wire::group_records::group_metadata_value::MemberMetadata;
use millrace_wire::group_records::{
    GroupMetadataKey, GroupMetadataValue, GroupRecord, NEEDS_REBALANCE_TAG,
};
use millrace_wire::messages::StrBytes;
use millrace_wire::owner_tag;
use std::collections::HashMap;

fn text(name: &str) -> StrBytes {
    StrBytes::from_string(name.to_owned())
}

fn name(text: &StrBytes) -> Name {
    Name::from(&**text)
}

/// Returns the tombstone that deletes a group from the log.
pub fn tombstone(group: &str) -> GroupRecord {
    GroupRecord::GroupMetadata(GroupMetadataKey::default().with_group(text(group)), None)
}

impl ClassicGroup {
    pub(crate) fn record(&self, assignments: &HashMap<Name, Bytes>, wall_ms: i64) -> GroupRecord {
        let member = |member: &Member| {
            let mut value = MemberMetadata::default()
                .with_member_id(text(&member.id))
                .with_group_instance_id(member.instance_id.as_deref().map(text))
                .with_client_id(text(&member.client.id))
                .with_client_host(text(&member.client.host))
                .with_rebalance_timeout(member.rebalance_timeout_ms)
                .with_session_timeout(member.session_timeout_ms)
                .with_subscription(self.metadata_of(member))
                .with_assignment(assignments.get(&member.id).cloned().unwrap_or_default());
            owner_tag::write(&mut value.unknown_tagged_fields, &member.client.owner);
            value
        };
        let mut value = GroupMetadataValue::default()
            .with_protocol_type(text(self.protocol_type.as_deref().unwrap_or_default()))
            .with_generation(self.generation)
            .with_protocol(self.protocol.as_deref().map(text))
            .with_leader(self.leader.as_deref().map(text))
            .with_current_state_timestamp(wall_ms)
            .with_members(self.members.values().map(member).collect());
        owner_tag::write(&mut value.unknown_tagged_fields, &self.owner);
        if self.state == ClassicGroupState::PreparingRebalance {
            value
                .unknown_tagged_fields
                .insert(NEEDS_REBALANCE_TAG, Bytes::new());
        }
        let key = GroupMetadataKey::default().with_group(text(&self.id));
        GroupRecord::GroupMetadata(key, Some(value))
    }

    /// Returns each member's assignment, as submitted by the leader.
    pub(super) fn assignments(&self) -> HashMap<Name, Bytes> {
        self.members
            .values()
            .map(|member| (member.id.clone(), member.assignment.clone()))
            .collect()
    }

    /// Restores a group from its record.
    pub fn from_record(id: Name, value: &GroupMetadataValue) -> ClassicGroup {
        let owner = owner_tag::read(&value.unknown_tagged_fields);
        let mut group = ClassicGroup::new(id, owner, value.current_state_timestamp);
        group.generation = value.generation;
        group.protocol_type = Some(name(&value.protocol_type)).filter(|kind| !kind.is_empty());
        group.protocol = value.protocol.as_ref().map(name);
        group.leader = value.leader.as_ref().map(name);

        let protocol = group.protocol.clone().unwrap_or_default();
        for member in &value.members {
            let id = name(&member.member_id);
            let instance_id = member.group_instance_id.as_ref().map(name);
            if let Some(instance) = &instance_id {
                group.instances.insert(instance.clone(), id.clone());
            }
            // The oldest record version has only a session timeout.
            let rebalance_timeout_ms = match member.rebalance_timeout {
                ..0 => member.session_timeout,
                known => known,
            };
            let member = Member {
                id: id.clone(),
                instance_id,
                client: ClientInfo {
                    id: name(&member.client_id),
                    host: name(&member.client_host),
                    owner: owner_tag::read(&member.unknown_tagged_fields),
                },
                rebalance_timeout_ms,
                session_timeout_ms: member.session_timeout,
                protocols: vec![(protocol.clone(), member.subscription.clone())],
                assignment: member.assignment.clone(),
                is_new: false,
                awaiting_join: None,
                awaiting_sync: None,
            };
            group.members.insert(id, member);
        }

        if !group.members.is_empty() {
            group.state = if value
                .unknown_tagged_fields
                .contains_key(&NEEDS_REBALANCE_TAG)
            {
                ClassicGroupState::PreparingRebalance
            } else {
                ClassicGroupState::Stable
            };
        }
        group
    }

    /// Starts all session timers after the log has been replayed, and rebalances a group that was
    /// stored during a rebalance or is oversized.
    pub fn resume(&mut self, ctx: &mut StepContext<'_>) {
        let ids: Vec<Name> = self.members.keys().cloned().collect();
        for id in &ids {
            self.reset_session_timer(ctx, id);
        }
        if self.state == ClassicGroupState::PreparingRebalance || ids.len() > ctx.settings.max_size
        {
            self.prepare_rebalance(ctx);
        }
    }
}
