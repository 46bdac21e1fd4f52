//! ShareGroupHeartbeat: the request with which a member joins or leaves a share group and receives
//! its assignment (KIP-932).

use crate::handlers::groups::helpers::{
    admission_rejection, admit_member, client, message, name, optional_name, string,
};
use crate::{Reply, RequestContext, code};
use millrace_group::GroupRejection;
use millrace_group::consumer::{HeartbeatResult, JOIN_EPOCH, LEAVE_EPOCH};
use millrace_group::share::ShareHeartbeat;
use millrace_metadata::acls::{Operation, ResourceType};
use millrace_wire::ErrorCode;
use millrace_wire::messages::share_group_heartbeat_response::{Assignment, TopicPartitions};
use millrace_wire::messages::{ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse};
use std::time::Duration;

/// How long a heartbeat waits for the delivery state of new partitions. If that takes longer, a
/// later heartbeat assigns them.
const INITIALIZATION_TIMEOUT: Duration = Duration::from_secs(1);

pub async fn handle(
    ctx: &RequestContext,
    request: ShareGroupHeartbeatRequest,
) -> Reply<ShareGroupHeartbeatResponse> {
    Reply::Response(match process(ctx, &request).await {
        Ok(response) => response,
        Err(rejection) => ShareGroupHeartbeatResponse::default()
            .with_error_code(code(rejection.code))
            .with_error_message(message(rejection)),
    })
}

async fn process(
    ctx: &RequestContext,
    request: &ShareGroupHeartbeatRequest,
) -> Result<ShareGroupHeartbeatResponse, GroupRejection> {
    ctx.broker
        .check_share_groups_enabled()
        .map_err(|error| error.code)?;
    for topic in request.subscribed_topic_names.iter().flatten() {
        ctx.authorize(Operation::Describe, ResourceType::Topic, topic)?;
    }
    validate(request).map_err(|reason| GroupRejection::new(ErrorCode::InvalidRequest, reason))?;

    let group = request.group_id.as_str();
    let coordinator = ctx.broker.groups.coordinator_for(group).await?;
    if request.member_epoch == LEAVE_EPOCH {
        coordinator
            .step(|groups, now, effects| {
                groups.share_leave(now, effects, group, &request.member_id)
            })
            .await??;
        return Ok(ShareGroupHeartbeatResponse::default()
            .with_member_id(Some(request.member_id.clone()))
            .with_member_epoch(LEAVE_EPOCH));
    }

    let input = heartbeat(ctx, request);
    let owner = ctx.state_owner();
    let growth =
        || coordinator.inspect(|groups| groups.share_heartbeat_growth(&owner, group, &input));
    admit_member(ctx, &owner, growth)
        .await
        .map_err(admission_rejection)?;

    let has_new_partitions = coordinator
        .step(|groups, now, effects| groups.share_heartbeat(now, effects, group, &input))
        .await??;
    if has_new_partitions {
        // The coordinator retries in the background whatever fails here.
        let initialization = ctx.broker.groups.send_share_changes(group);
        let _ = tokio::time::timeout(INITIALIZATION_TIMEOUT, initialization).await;
    }

    coordinator
        .step(|groups, now, effects| groups.share_assignment(now, effects, group, &input))
        .await?
        .map(response)
}

/// Rejects requests that are invalid regardless of the group's state.
fn validate(request: &ShareGroupHeartbeatRequest) -> Result<(), &'static str> {
    let is_blank = |text: &str| text.trim().is_empty();
    if is_blank(&request.member_id) {
        return Err("This request requires a non-empty MemberId.");
    }
    if is_blank(&request.group_id) {
        return Err("This request requires a non-empty GroupId.");
    }
    if request.rack_id.as_deref().is_some_and(is_blank) {
        return Err("RackId is an empty string; send a name or null.");
    }

    let topics = request.subscribed_topic_names.as_ref();
    match request.member_epoch {
        JOIN_EPOCH if topics.is_none_or(Vec::is_empty) => {
            Err("A joining member must name a topic in SubscribedTopicNames.")
        }
        epoch if epoch < LEAVE_EPOCH => Err("MemberEpoch must be -1 or greater."),
        _ => Ok(()),
    }
}

fn heartbeat(ctx: &RequestContext, request: &ShareGroupHeartbeatRequest) -> ShareHeartbeat {
    let topics = request.subscribed_topic_names.as_ref();
    ShareHeartbeat {
        member_id: name(&request.member_id),
        epoch: request.member_epoch,
        client: client(ctx),
        rack_id: optional_name(request.rack_id.as_ref()),
        topics: topics.map(|topics| topics.iter().map(|topic| name(topic)).collect()),
    }
}

fn response(result: HeartbeatResult) -> ShareGroupHeartbeatResponse {
    let assignment = result.assignment.map(|assignment| {
        let topics = assignment.into_iter().map(|(topic, partitions)| {
            TopicPartitions::default()
                .with_topic_id(topic)
                .with_partitions(partitions.into_iter().collect())
        });
        Assignment::default().with_topic_partitions(topics.collect())
    });
    ShareGroupHeartbeatResponse::default()
        .with_member_id(Some(string(&result.member_id)))
        .with_member_epoch(result.epoch)
        .with_heartbeat_interval_ms(i32::try_from(result.heartbeat_interval_ms).unwrap_or(i32::MAX))
        .with_assignment(assignment)
}
