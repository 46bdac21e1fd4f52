//! StreamsGroupHeartbeat: the request with which a thread of a Kafka Streams application joins or
//! leaves its group and receives its tasks (KIP-1071).

mod internal_topics;
mod request;

use super::helpers::{admission_rejection, admit_member, string};
use crate::{Reply, RequestContext, code, text};
use millrace_config::topic_name;
use millrace_group::consumer::JOIN_EPOCH;
use millrace_group::membership::PartitionsBy;
use millrace_group::streams::{StreamsHeartbeatResult, TaskRole, Tasks, Topology};
use millrace_group::{GroupRejection, Name};
use millrace_metadata::acls::{Operation, ResourceType};
use millrace_wire::ErrorCode;
use millrace_wire::messages::streams_group_heartbeat_response::{
    Endpoint, EndpointToPartitions, Status, TaskIds, TopicPartition,
};
use millrace_wire::messages::{
    StreamsGroupHeartbeatRequest, StreamsGroupHeartbeatResponse, TopicName,
};

/// The settings for warm-up tasks. No such task is assigned, so clients get Kafka's defaults.
const TASK_OFFSET_INTERVAL_MS: i32 = 60_000;
const ACCEPTABLE_RECOVERY_LAG: i64 = 10_000;

const FIRST_VERSION_WITH_RECOVERY_LAG: i16 = 1;

pub async fn handle(
    ctx: &RequestContext,
    request: StreamsGroupHeartbeatRequest,
) -> Reply<StreamsGroupHeartbeatResponse> {
    let response = match process(ctx, &request).await {
        Ok(result) => response(result, ctx.version).with_member_id(request.member_id.clone()),
        Err(rejection) => {
            // Kafka omits a message that only repeats the error code.
            let has_message = rejection.message != rejection.code.message();
            StreamsGroupHeartbeatResponse::default()
                .with_error_code(code(rejection.code))
                .with_error_message(has_message.then(|| text(rejection.message)))
        }
    };

    // The endpoints describe the whole group, so the response can be far larger than the request.
    if let Err(error) = ctx.count_entry(&response).await {
        return error.into();
    }
    Reply::Response(response)
}

async fn process(
    ctx: &RequestContext,
    request: &StreamsGroupHeartbeatRequest,
) -> Result<StreamsHeartbeatResult, GroupRejection> {
    ctx.broker.check_streams_groups_enabled()?;
    let input = request::heartbeat(ctx, request);
    if let Some(topology) = &input.topology {
        check_topics(ctx, topology)?;
    }
    request::validate(request)
        .map_err(|reason| GroupRejection::new(ErrorCode::InvalidRequest, reason))?;
    if let Some(topology) = &input.topology {
        topology.validate()?;
    }

    let group = request.group_id.as_str();
    let coordinator = ctx.broker.groups.coordinator_for(group).await?;
    let owner = ctx.state_owner();
    let growth =
        || coordinator.inspect(|groups| groups.streams_heartbeat_growth(&owner, group, &input));
    admit_member(ctx, &owner, growth)
        .await
        .map_err(admission_rejection)?;

    let mut result = coordinator
        .step(|groups, now, effects| groups.streams_heartbeat(now, effects, group, &input))
        .await??;
    internal_topics::create_missing(ctx, &mut result).await;
    Ok(result)
}

/// Checks that the topology names only ordinary topics that the caller may describe.
fn check_topics(ctx: &RequestContext, topology: &Topology) -> Result<(), GroupRejection> {
    let topics = topology.topics();
    for topic in &topics {
        if millrace_metadata::is_internal(topic) || topic_name::check(topic).is_err() {
            let message = format!("The topology's topic name '{topic}' is invalid or reserved.");
            return Err(GroupRejection::new(
                ErrorCode::StreamsInvalidTopology,
                message,
            ));
        }
    }
    for topic in topics {
        ctx.authorize(Operation::Describe, ResourceType::Topic, topic)?;
    }
    Ok(())
}

fn response(result: StreamsHeartbeatResult, version: i16) -> StreamsGroupHeartbeatResponse {
    let statuses = result.statuses.into_iter().map(|status| {
        Status::default()
            .with_status_code(status.code as i8)
            .with_status_detail(text(status.detail))
    });
    let mut response = StreamsGroupHeartbeatResponse::default()
        .with_member_epoch(result.epoch)
        .with_heartbeat_interval_ms(i32::try_from(result.heartbeat_interval_ms).unwrap_or(i32::MAX))
        .with_status(Some(statuses.collect()))
        .with_endpoint_information_epoch(result.endpoints_epoch);
    if result.epoch > JOIN_EPOCH {
        response.task_offset_interval_ms = TASK_OFFSET_INTERVAL_MS;
        if version >= FIRST_VERSION_WITH_RECOVERY_LAG {
            response.acceptable_recovery_lag = ACCEPTABLE_RECOVERY_LAG;
        }
    }

    if let Some(tasks) = &result.assignment {
        response.active_tasks = Some(task_ids(tasks, TaskRole::Active));
        response.standby_tasks = Some(task_ids(tasks, TaskRole::Standby));
        response.warmup_tasks = Some(Vec::new());
    }

    if let Some(endpoints) = result.endpoints {
        let entries = endpoints.into_iter().map(|(endpoint, hosted)| {
            let endpoint = Endpoint::default()
                .with_host(string(&endpoint.host))
                .with_port(endpoint.port);
            EndpointToPartitions::default()
                .with_user_endpoint(endpoint)
                .with_active_partitions(topic_partitions(hosted.active))
                .with_standby_partitions(topic_partitions(hosted.standby))
        });
        response.partitions_by_user_endpoint = Some(entries.collect());
    }
    response
}

fn task_ids(tasks: &Tasks, role: TaskRole) -> Vec<TaskIds> {
    tasks
        .iter()
        .filter(|(key, _)| key.role == role)
        .map(|(key, partitions)| {
            TaskIds::default()
                .with_subtopology_id(string(&key.subtopology))
                .with_partitions(partitions.iter().copied().collect())
        })
        .collect()
}

fn topic_partitions(topics: PartitionsBy<Name>) -> Vec<TopicPartition> {
    topics
        .into_iter()
        .map(|(topic, partitions)| {
            TopicPartition::default()
                .with_topic(TopicName(string(&topic)))
                .with_partitions(partitions.into_iter().collect())
        })
        .collect()
}
