//! Rebuilds the members and assignments of a streams group from its records.

use super::record::FIRST_STATE_CODE;
use super::{Endpoint, StreamsGroup, StreamsProcess, TaskKey, TaskRole, Tasks};
use crate::StepContext;
use crate::classic::ClientInfo;
use crate::consumer::record::name;
use crate::membership::{CurrentAssignment, EpochsBy, MemberMetadata, MemberState};
use millrace_wire::group_records::streams_group_current_member_assignment_value::TaskIds;
use millrace_wire::group_records::{
    GroupRecord, StreamsGroupCurrentMemberAssignmentValue, StreamsGroupMemberMetadataValue,
    StreamsGroupTargetAssignmentMemberValue,
};
use millrace_wire::owner_tag;

impl StreamsGroup {
    /// Returns the group ID of a record that [`Self::replay`] applies.
    pub(crate) fn group_id_of(record: &GroupRecord) -> Option<&str> {
        let id = match record {
            GroupRecord::StreamsGroupMetadata(key, _) => &key.group_id,
            GroupRecord::StreamsGroupMemberMetadata(key, _) => &key.group_id,
            GroupRecord::StreamsGroupTargetAssignmentMetadata(key, _) => &key.group_id,
            GroupRecord::StreamsGroupTargetAssignmentMember(key, _) => &key.group_id,
            GroupRecord::StreamsGroupCurrentMemberAssignment(key, _) => &key.group_id,
            _ => return None,
        };
        Some(id.as_str())
    }

    /// Applies one of this group's records. After compaction, a member's records have any order.
    pub(crate) fn replay(&mut self, record: &GroupRecord) {
        match record {
            GroupRecord::StreamsGroupMetadata(_, Some(value)) => {
                self.epoch = value.epoch;
                self.metadata_hash = value.metadata_hash;
                self.owner = owner_tag::read(&value.unknown_tagged_fields);
            }
            GroupRecord::StreamsGroupTargetAssignmentMetadata(_, Some(value)) => {
                self.target.epoch = value.assignment_epoch;
                self.target.computed_at_ms = value.assignment_timestamp;
            }
            GroupRecord::StreamsGroupMemberMetadata(key, None) => {
                self.remove_member(&name(&key.member_id));
            }
            GroupRecord::StreamsGroupMemberMetadata(key, Some(value)) => {
                let id = name(&key.member_id);
                if let Some(instance) = &value.instance_id {
                    self.instances.insert(name(instance), id.clone());
                }
                self.get_or_create_member(&id).metadata = decode_metadata(value);
            }
            GroupRecord::StreamsGroupTargetAssignmentMember(key, Some(value)) => {
                self.target
                    .members
                    .insert(name(&key.member_id), decode_target(value));
            }
            GroupRecord::StreamsGroupCurrentMemberAssignment(key, Some(value)) => {
                let id = name(&key.member_id);
                self.get_or_create_member(&id);
                self.set_current_assignment(&id, decode_assignment(value));
            }
            // The other tombstones are written only together with that of their member or group.
            _ => {}
        }
    }

    /// Starts the timers, and rebuilds the state that is not stored.
    pub(crate) fn resume_after_replay(&mut self, ctx: &mut StepContext<'_>) {
        self.resume(ctx);
        self.refresh_layout(ctx);
        self.restore_task_charge();

        // Counting from 0 again would repeat epochs that members have from the last coordinator.
        self.protocol.endpoints_epoch = (ctx.now.wall_ms % i64::from(i32::MAX)) as i32 + 1;
    }
}

fn decode_metadata(value: &StreamsGroupMemberMetadataValue) -> MemberMetadata {
    MemberMetadata {
        instance_id: value.instance_id.as_ref().map(name),
        rack_id: value.rack_id.as_ref().map(name),
        client: ClientInfo {
            id: name(&value.client_id),
            host: name(&value.client_host),
            owner: owner_tag::read(&value.unknown_tagged_fields),
        },
        rebalance_timeout_ms: value.rebalance_timeout_ms,
        process: StreamsProcess {
            id: name(&value.process_id),
            topology_epoch: value.topology_epoch,
            endpoint: value.user_endpoint.as_ref().map(|endpoint| Endpoint {
                host: name(&endpoint.host),
                port: endpoint.port,
            }),
            tags: value
                .client_tags
                .iter()
                .map(|tag| (name(&tag.key), name(&tag.value)))
                .collect(),
        },
        ..MemberMetadata::default()
    }
}

fn decode_target(value: &StreamsGroupTargetAssignmentMemberValue) -> Tasks {
    let mut tasks = Tasks::new();
    for (role, entries) in [
        (TaskRole::Active, &value.active_tasks),
        (TaskRole::Standby, &value.standby_tasks),
    ] {
        for entry in entries {
            let partitions = entry.partitions.iter().copied().collect();
            tasks.insert(role.key(&entry.subtopology_id), partitions);
        }
    }
    tasks
}

fn decode_assignment(
    value: &StreamsGroupCurrentMemberAssignmentValue,
) -> CurrentAssignment<TaskKey> {
    let state = MemberState::from_code(value.state.saturating_sub(FIRST_STATE_CODE));
    CurrentAssignment {
        state: state.unwrap_or(MemberState::Unreleased),
        epoch: value.member_epoch,
        previous_epoch: value.previous_member_epoch,
        assigned: decode_tasks(&value.active_tasks, &value.standby_tasks),
        revoking: decode_tasks(
            &value.active_tasks_pending_revocation,
            &value.standby_tasks_pending_revocation,
        ),
    }
}

fn decode_tasks(active: &[TaskIds], standby: &[TaskIds]) -> EpochsBy<TaskKey> {
    let mut tasks = EpochsBy::new();
    for (role, entries) in [(TaskRole::Active, active), (TaskRole::Standby, standby)] {
        for entry in entries {
            let epochs = entry.assignment_epochs.iter().flatten().copied();
            let partitions = entry.partitions.iter().copied().zip(epochs).collect();
            tasks.insert(role.key(&entry.subtopology_id), partitions);
        }
    }
    tasks
}
