//! Writes a streams group as Kafka's `__consumer_offsets` records, and connects it to the shared
//! membership code.

use super::memory::TaskCharge;
use super::{StreamsGroup, StreamsProtocol, TaskKey, TaskRole, Tasks};
use crate::StepContext;
use crate::consumer::record::text;
use crate::membership::{CurrentAssignment, EpochsBy, Member, Protocol};
use crate::settings::{CoordinatorSettings, GroupTiming};
use millrace_wire::group_records::streams_group_current_member_assignment_value::TaskIds;
use millrace_wire::group_records::streams_group_member_metadata_value::{Endpoint, KeyValue};
use millrace_wire::group_records::streams_group_target_assignment_member_value as target_value;
use millrace_wire::group_records::{
    GroupRecord, StreamsGroupCurrentMemberAssignmentKey, StreamsGroupCurrentMemberAssignmentValue,
    StreamsGroupMemberMetadataKey, StreamsGroupMemberMetadataValue, StreamsGroupMetadataKey,
    StreamsGroupMetadataValue, StreamsGroupTargetAssignmentMemberKey,
    StreamsGroupTargetAssignmentMemberValue, StreamsGroupTargetAssignmentMetadataKey,
    StreamsGroupTargetAssignmentMetadataValue, StreamsGroupTopologyKey, StreamsGroupTopologyValue,
};
use millrace_wire::owner_tag;

/// Kafka numbers the member states of streams groups from 1, and those of consumer groups from 0.
pub(super) const FIRST_STATE_CODE: i8 = 1;

impl Protocol for StreamsProtocol {
    type Key = TaskKey;

    const MAX_SIZE_SETTING: &'static str = "group.streams.max.size";

    fn max_size(settings: &CoordinatorSettings) -> usize {
        settings.streams.max_size
    }

    fn timing(settings: &CoordinatorSettings, group: &str) -> GroupTiming {
        settings.streams_settings(group).timing
    }

    fn member_record(group: &str, member: &Member<TaskKey>) -> GroupRecord {
        let metadata = &member.metadata;
        let process = &metadata.process;
        let endpoint = process.endpoint.as_ref().map(|endpoint| {
            Endpoint::default()
                .with_host(text(&endpoint.host))
                .with_port(endpoint.port)
        });
        let tags = process.tags.iter().map(|(key, value)| {
            KeyValue::default()
                .with_key(text(key))
                .with_value(text(value))
        });

        let mut value = StreamsGroupMemberMetadataValue::default()
            .with_instance_id(metadata.instance_id.as_deref().map(text))
            .with_rack_id(metadata.rack_id.as_deref().map(text))
            .with_client_id(text(&metadata.client.id))
            .with_client_host(text(&metadata.client.host))
            .with_rebalance_timeout_ms(metadata.rebalance_timeout_ms)
            .with_topology_epoch(process.topology_epoch)
            .with_process_id(text(&process.id))
            .with_user_endpoint(endpoint)
            .with_client_tags(tags.collect());
        owner_tag::write(&mut value.unknown_tagged_fields, &metadata.client.owner);
        GroupRecord::StreamsGroupMemberMetadata(member_key(group, &member.id), Some(value))
    }

    fn target_record(group: &StreamsGroup, id: &str, target: &Tasks) -> GroupRecord {
        let mut value = StreamsGroupTargetAssignmentMemberValue::default();
        for (key, partitions) in target {
            let entry = target_value::TaskIds::default()
                .with_subtopology_id(text(&key.subtopology))
                .with_partitions(partitions.iter().copied().collect());
            match key.role {
                TaskRole::Active => value.active_tasks.push(entry),
                TaskRole::Standby => value.standby_tasks.push(entry),
            }
        }
        GroupRecord::StreamsGroupTargetAssignmentMember(target_key(&group.id, id), Some(value))
    }

    fn assignment_record(
        group: &StreamsGroup,
        id: &str,
        current: &CurrentAssignment<TaskKey>,
    ) -> GroupRecord {
        let value = StreamsGroupCurrentMemberAssignmentValue::default()
            .with_member_epoch(current.epoch)
            .with_previous_member_epoch(current.previous_epoch)
            .with_state(current.state.code() + FIRST_STATE_CODE)
            .with_active_tasks(encode(&current.assigned, TaskRole::Active))
            .with_standby_tasks(encode(&current.assigned, TaskRole::Standby))
            .with_active_tasks_pending_revocation(encode(&current.revoking, TaskRole::Active))
            .with_standby_tasks_pending_revocation(encode(&current.revoking, TaskRole::Standby));
        GroupRecord::StreamsGroupCurrentMemberAssignment(assignment_key(&group.id, id), Some(value))
    }

    fn member_tombstones(group: &StreamsGroup, id: &str) -> [GroupRecord; 3] {
        [
            GroupRecord::StreamsGroupCurrentMemberAssignment(assignment_key(&group.id, id), None),
            GroupRecord::StreamsGroupTargetAssignmentMember(target_key(&group.id, id), None),
            GroupRecord::StreamsGroupMemberMetadata(member_key(&group.id, id), None),
        ]
    }

    fn after_removal(group: &mut StreamsGroup, ctx: &mut StepContext<'_>) {
        group.bump_epoch(ctx);

        // An empty group has nothing to assign, so its assignment is already up to date.
        if group.members.is_empty() {
            group.target.epoch = group.epoch;
            group.target.computed_at_ms = 0;
            group.protocol.task_charge = TaskCharge::default();
            ctx.effects.records.push(group.target_epoch_record());
        }
    }
}

impl StreamsGroup {
    pub(super) fn record(&self) -> GroupRecord {
        let mut value = StreamsGroupMetadataValue::default()
            .with_epoch(self.epoch)
            .with_metadata_hash(self.metadata_hash);
        if self.layout().problem.is_none() {
            value.validated_topology_epoch = self.topology().epoch;
        }
        owner_tag::write(&mut value.unknown_tagged_fields, &self.owner);
        GroupRecord::StreamsGroupMetadata(group_key(&self.id), Some(value))
    }

    pub(crate) fn topology_record(&self) -> GroupRecord {
        let mut value = StreamsGroupTopologyValue::default()
            .with_epoch(self.topology().epoch)
            .with_subtopologies(self.topology().subtopologies.clone());
        owner_tag::write(
            &mut value.unknown_tagged_fields,
            &self.protocol.topology_owner,
        );
        GroupRecord::StreamsGroupTopology(topology_key(&self.id), Some(value))
    }

    pub(super) fn target_epoch_record(&self) -> GroupRecord {
        let value = StreamsGroupTargetAssignmentMetadataValue::default()
            .with_assignment_epoch(self.target.epoch)
            .with_assignment_timestamp(self.target.computed_at_ms);
        GroupRecord::StreamsGroupTargetAssignmentMetadata(target_epoch_key(&self.id), Some(value))
    }

    /// Returns the tombstones that delete a group without members from the log.
    pub(crate) fn tombstones(&self) -> Vec<GroupRecord> {
        vec![
            GroupRecord::StreamsGroupTargetAssignmentMetadata(target_epoch_key(&self.id), None),
            GroupRecord::StreamsGroupMetadata(group_key(&self.id), None),
            GroupRecord::StreamsGroupTopology(topology_key(&self.id), None),
        ]
    }
}

fn encode(tasks: &EpochsBy<TaskKey>, role: TaskRole) -> Vec<TaskIds> {
    tasks
        .iter()
        .filter(|(key, _)| key.role == role)
        .map(|(key, epochs)| {
            TaskIds::default()
                .with_subtopology_id(text(&key.subtopology))
                .with_partitions(epochs.keys().copied().collect())
                .with_assignment_epochs(Some(epochs.values().copied().collect()))
        })
        .collect()
}

fn group_key(group: &str) -> StreamsGroupMetadataKey {
    StreamsGroupMetadataKey::default().with_group_id(text(group))
}

fn topology_key(group: &str) -> StreamsGroupTopologyKey {
    StreamsGroupTopologyKey::default().with_group_id(text(group))
}

fn target_epoch_key(group: &str) -> StreamsGroupTargetAssignmentMetadataKey {
    StreamsGroupTargetAssignmentMetadataKey::default().with_group_id(text(group))
}

fn member_key(group: &str, member: &str) -> StreamsGroupMemberMetadataKey {
    StreamsGroupMemberMetadataKey::default()
        .with_group_id(text(group))
        .with_member_id(text(member))
}

fn target_key(group: &str, member: &str) -> StreamsGroupTargetAssignmentMemberKey {
    StreamsGroupTargetAssignmentMemberKey::default()
        .with_group_id(text(group))
        .with_member_id(text(member))
}

fn assignment_key(group: &str, member: &str) -> StreamsGroupCurrentMemberAssignmentKey {
    StreamsGroupCurrentMemberAssignmentKey::default()
        .with_group_id(text(group))
        .with_member_id(text(member))
}
