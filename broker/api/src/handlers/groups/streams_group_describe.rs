//! StreamsGroupDescribe: reports the topologies of streams groups, and their members' tasks.

use super::helpers::{message, require_group_id, string};
use crate::{Reply, RequestContext, code, text};
use millrace_group::streams::{ASSIGNOR_NAME, Layout, StreamsGroup, TaskKey, TaskRole, Tasks};
use millrace_group::{GroupRejection, membership};
use millrace_metadata::acls::{Operation, ResourceType};
use millrace_wire::group_records::streams_group_topology_value as stored;
use millrace_wire::messages::streams_group_describe_response::{
    Assignment, DescribedGroup, Endpoint, KeyValue, Member, Subtopology, TaskIds, TopicInfo,
    Topology,
};
use millrace_wire::messages::{
    GroupId, StrBytes, StreamsGroupDescribeRequest, StreamsGroupDescribeResponse, TopicName,
};

/// The status of a group without a description of its processors. Kafka stores these descriptions
/// only through a plugin.
const DESCRIPTION_NOT_STORED: i8 = 1;

pub async fn handle(
    ctx: &RequestContext,
    request: StreamsGroupDescribeRequest,
) -> Reply<StreamsGroupDescribeResponse> {
    let mut response = StreamsGroupDescribeResponse::default();
    for id in request.group_ids {
        let mut group = describe(ctx, &id).await.unwrap_or_else(|rejection| {
            DescribedGroup::default()
                .with_error_code(code(rejection.code))
                .with_error_message(message(rejection))
        });
        if request.include_authorized_operations && group.error_code == 0 {
            group.authorized_operations = ctx.operations(ResourceType::Group, &id);
        }
        if request.include_topology_description && group.error_code == 0 {
            group.topology_description_status = DESCRIPTION_NOT_STORED;
        }

        group.group_id = id;
        if let Err(error) = ctx.count_entry(&group).await {
            return error.into();
        }
        response.groups.push(group);
    }
    Reply::Response(response)
}

async fn describe(ctx: &RequestContext, id: &GroupId) -> Result<DescribedGroup, GroupRejection> {
    ctx.broker.check_streams_groups_enabled()?;
    ctx.authorize(Operation::Describe, ResourceType::Group, id)?;
    let id = require_group_id(id)?;

    let coordinator = ctx.broker.groups.coordinator_for(id).await?;
    let (entry, topology) = coordinator
        .read(|groups| {
            groups
                .streams_group(id)
                .map(|group| (group_entry(group), group.topology().clone()))
        })
        .await??;

    // The whole group is denied if one of its topics is hidden from the caller.
    for topic in topology.topics() {
        ctx.authorize(Operation::Describe, ResourceType::Topic, topic)?;
    }
    Ok(entry)
}

fn group_entry(group: &StreamsGroup) -> DescribedGroup {
    let subtopologies = group
        .topology()
        .subtopologies
        .iter()
        .map(|subtopology| subtopology_entry(subtopology, group.layout()));
    let topology = Topology::default()
        .with_epoch(group.topology().epoch)
        .with_subtopologies(Some(subtopologies.collect()));
    let members = group.members().map(|member| member_entry(group, member));

    DescribedGroup::default()
        .with_group_state(text(group.state_name()))
        .with_group_epoch(group.epoch())
        .with_assignment_epoch(group.assignment_epoch())
        .with_assignor_name(Some(text(ASSIGNOR_NAME)))
        .with_topology(Some(topology))
        .with_members(members.collect())
}

fn subtopology_entry(subtopology: &stored::Subtopology, layout: &Layout) -> Subtopology {
    let names = |topics: &[StrBytes]| Vec::from_iter(topics.iter().cloned().map(TopicName));
    let entries = |topics: &[stored::TopicInfo]| {
        Vec::from_iter(topics.iter().map(|topic| topic_entry(topic, layout)))
    };
    Subtopology::default()
        .with_subtopology_id(subtopology.subtopology_id.clone())
        .with_source_topics(names(&subtopology.source_topics))
        .with_repartition_sink_topics(names(&subtopology.repartition_sink_topics))
        .with_repartition_source_topics(entries(&subtopology.repartition_source_topics))
        .with_state_changelog_topics(entries(&subtopology.state_changelog_topics))
}

fn topic_entry(topic: &stored::TopicInfo, layout: &Layout) -> TopicInfo {
    // Until the group is ready, the topic is reported as the application declared it.
    let partitions = layout
        .partition_counts
        .get(topic.name.as_str())
        .filter(|_| layout.problem.is_none());
    let configs = topic.topic_configs.iter().map(|config| {
        KeyValue::default()
            .with_key(config.key.clone())
            .with_value(config.value.clone())
    });

    TopicInfo::default()
        .with_name(TopicName(topic.name.clone()))
        .with_partitions(partitions.copied().unwrap_or(topic.partitions))
        .with_replication_factor(topic.replication_factor)
        .with_topic_configs(configs.collect())
}

fn member_entry(group: &StreamsGroup, member: &membership::Member<TaskKey>) -> Member {
    let metadata = &member.metadata;
    let process = &metadata.process;
    let endpoint = process.endpoint.as_ref().map(|endpoint| {
        Endpoint::default()
            .with_host(string(&endpoint.host))
            .with_port(endpoint.port)
    });
    let tags = process.tags.iter().map(|(key, value)| {
        KeyValue::default()
            .with_key(string(key))
            .with_value(string(value))
    });

    Member::default()
        .with_member_id(string(&member.id))
        .with_member_epoch(member.current.epoch)
        .with_instance_id(metadata.instance_id.as_ref().map(string))
        .with_rack_id(metadata.rack_id.as_ref().map(string))
        .with_client_id(string(&metadata.client.id))
        .with_client_host(string(&metadata.client.host))
        .with_topology_epoch(process.topology_epoch)
        .with_process_id(string(&process.id))
        .with_user_endpoint(endpoint)
        .with_client_tags(tags.collect())
        .with_assignment(assignment(member.current.assignment()))
        .with_target_assignment(assignment(group.target_tasks(&member.id)))
}

fn assignment(tasks: Tasks) -> Assignment {
    let mut assignment = Assignment::default();
    for (key, partitions) in tasks {
        let entry = TaskIds::default()
            .with_subtopology_id(string(&key.subtopology))
            .with_partitions(partitions.into_iter().collect());
        match key.role {
            TaskRole::Active => assignment.active_tasks.push(entry),
            TaskRole::Standby => assignment.standby_tasks.push(entry),
        }
    }
    assignment
}
