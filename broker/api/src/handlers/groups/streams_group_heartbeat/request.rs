//! Validates a heartbeat and converts it for the coordinator. All strings are copied, so that a
//! group does not keep the request's frame in memory.

use crate::handlers::groups::helpers::{client, name, optional_name};
use crate::{RequestContext, text};
use millrace_group::consumer::{JOIN_EPOCH, STATIC_LEAVE_EPOCH};
use millrace_group::streams::{Endpoint, StreamsHeartbeat, TaskRole, Tasks, Topology};
use millrace_wire::group_records::streams_group_topology_value as stored;
use millrace_wire::messages::streams_group_heartbeat_request::{Subtopology, TopicInfo};
use millrace_wire::messages::{StrBytes, StreamsGroupHeartbeatRequest, TopicName};
use std::sync::Arc;

/// The most tags that a member may have. Every heartbeat compares them under a lock.
const MAX_CLIENT_TAGS: usize = 100;

/// Rejects requests that are invalid regardless of the group's state.
pub(super) fn validate(request: &StreamsGroupHeartbeatRequest) -> Result<(), &'static str> {
    let is_blank = |text: &str| text.trim().is_empty();
    if is_blank(&request.member_id) || is_blank(&request.group_id) {
        return Err("This request requires a non-empty GroupId and MemberId.");
    }
    if request.instance_id.as_deref().is_some_and(is_blank) {
        return Err("InstanceId is an empty string; send a name or null.");
    }
    if request.rack_id.as_deref().is_some_and(is_blank) {
        return Err("RackId is an empty string; send a name or null.");
    }
    if request.client_tags.as_ref().map_or(0, Vec::len) > MAX_CLIENT_TAGS {
        return Err("A member may have at most 100 ClientTags.");
    }

    let task_counts = [
        &request.active_tasks,
        &request.standby_tasks,
        &request.warmup_tasks,
    ]
    .map(|tasks| tasks.as_ref().map(Vec::len));
    if task_counts.contains(&None) && task_counts.iter().any(Option::is_some) {
        return Err("Send all of ActiveTasks, StandbyTasks and WarmupTasks, or none.");
    }

    if request.topology.is_some() != (request.member_epoch == JOIN_EPOCH) {
        return Err("Topology must be set when a member joins, and null otherwise.");
    }
    let has_pattern = request
        .topology
        .iter()
        .flat_map(|topology| &topology.subtopologies)
        .any(|subtopology| !subtopology.source_topic_regex.is_empty());
    if has_pattern {
        return Err("Streams groups cannot read a topic pattern; use group.protocol=classic.");
    }

    match request.member_epoch {
        JOIN_EPOCH if request.rebalance_timeout_ms == -1 => {
            Err("A joining member must set RebalanceTimeoutMs.")
        }
        JOIN_EPOCH if task_counts != [Some(0); 3] => {
            Err("A joining member owns no tasks, so it must send three empty task lists.")
        }
        STATIC_LEAVE_EPOCH if request.instance_id.is_none() => {
            Err("Only static members can leave temporarily (epoch -2), so InstanceId is required.")
        }
        ..STATIC_LEAVE_EPOCH => Err("MemberEpoch must be -2 or greater."),
        _ => Ok(()),
    }
}

pub(super) fn heartbeat(
    ctx: &RequestContext,
    request: &StreamsGroupHeartbeatRequest,
) -> StreamsHeartbeat {
    let topology = request.topology.as_ref().map(|topology| {
        let subtopologies = topology.subtopologies.iter().map(subtopology).collect();
        Arc::new(Topology::new(topology.epoch, subtopologies))
    });

    StreamsHeartbeat {
        member_id: name(&request.member_id),
        epoch: request.member_epoch,
        client: client(ctx),
        instance_id: optional_name(request.instance_id.as_ref()),
        rack_id: optional_name(request.rack_id.as_ref()),
        rebalance_timeout_ms: Some(request.rebalance_timeout_ms).filter(|ms| *ms != -1),
        topology,
        owned: owned_tasks(request),
        process_id: optional_name(request.process_id.as_ref()),
        endpoint: request.user_endpoint.as_ref().map(|endpoint| Endpoint {
            host: name(&endpoint.host),
            port: endpoint.port,
        }),
        tags: request.client_tags.as_ref().map(|tags| {
            tags.iter()
                .map(|tag| (name(&tag.key), name(&tag.value)))
                .collect()
        }),
        endpoints_epoch: request.endpoint_information_epoch,
        requests_shutdown: request.shutdown_application,
    }
}

fn owned_tasks(request: &StreamsGroupHeartbeatRequest) -> Option<Tasks> {
    let mut tasks = Tasks::new();
    for (role, entries) in [
        (TaskRole::Active, request.active_tasks.as_ref()?),
        (TaskRole::Standby, request.standby_tasks.as_ref()?),
    ] {
        for entry in entries.iter().filter(|entry| !entry.partitions.is_empty()) {
            tasks
                .entry(role.key(&entry.subtopology_id))
                .or_default()
                .extend(&entry.partitions);
        }
    }
    Some(tasks)
}

fn subtopology(sent: &Subtopology) -> stored::Subtopology {
    let copartition_groups = sent.copartition_groups.iter().map(|group| {
        stored::CopartitionGroup::default()
            .with_source_topics(group.source_topics.clone())
            .with_repartition_source_topics(group.repartition_source_topics.clone())
    });
    stored::Subtopology::default()
        .with_subtopology_id(text(sent.subtopology_id.as_str()))
        .with_source_topics(topic_names(&sent.source_topics))
        .with_repartition_sink_topics(topic_names(&sent.repartition_sink_topics))
        .with_repartition_source_topics(sent.repartition_source_topics.iter().map(topic).collect())
        .with_state_changelog_topics(sent.state_changelog_topics.iter().map(topic).collect())
        .with_copartition_groups(copartition_groups.collect())
}

fn topic_names(topics: &[TopicName]) -> Vec<StrBytes> {
    topics.iter().map(|topic| text(topic.as_str())).collect()
}

fn topic(sent: &TopicInfo) -> stored::TopicInfo {
    let configs = sent.topic_configs.iter().map(|config| {
        stored::TopicConfig::default()
            .with_key(text(config.key.as_str()))
            .with_value(text(config.value.as_str()))
    });
    stored::TopicInfo::default()
        .with_name(text(sent.name.as_str()))
        .with_partitions(sent.partitions)
        .with_replication_factor(sent.replication_factor)
        .with_topic_configs(configs.collect())
}
