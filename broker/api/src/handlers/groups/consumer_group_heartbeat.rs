//! ConsumerGroupHeartbeat: the single RPC with which a member joins or leaves a consumer group and
//! receives its assignment (KIP-848).

use super::helpers::{
    admission_rejection, admit_member, client, message, name, optional_name, string,
};
use crate::request::work::Executor;
use crate::{Reply, RequestContext, code};
use millrace_group::consumer::{
    HeartbeatParams, HeartbeatResult, JOIN_EPOCH, LEAVE_EPOCH, LeaveParams, Partitions,
    STATIC_LEAVE_EPOCH,
};
use millrace_group::{GroupRejection, Name};
use millrace_limits::{Pattern, WorkBudget};
use millrace_metadata::acls::{Operation, ResourceType};
use millrace_wire::ErrorCode;
use millrace_wire::messages::consumer_group_heartbeat_response::{Assignment, TopicPartitions};
use millrace_wire::messages::{
    ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse, StrBytes,
};

/// The first version in which clients generate their own member ID (KIP-1082).
const FIRST_VERSION_WITH_CLIENT_MEMBER_ID: i16 = 1;

pub async fn handle(
    ctx: &RequestContext,
    request: ConsumerGroupHeartbeatRequest,
) -> Reply<ConsumerGroupHeartbeatResponse> {
    Reply::Response(match process(ctx, &request).await {
        Ok(result) => response(result),
        Err(rejection) => {
            let mut response = ConsumerGroupHeartbeatResponse::default();
            response.error_code = code(rejection.code);
            response.error_message = message(rejection);
            response
        }
    })
}

async fn process(
    ctx: &RequestContext,
    request: &ConsumerGroupHeartbeatRequest,
) -> Result<HeartbeatResult, GroupRejection> {
    let protocols = &ctx
        .broker
        .static_config
        .group_coordinator_rebalance_protocols;
    if !protocols.iter().any(|protocol| protocol == "consumer") {
        let message = "The consumer group protocol is disabled on this broker; add 'consumer' to \
             group.coordinator.rebalance.protocols.";
        return Err(GroupRejection::new(ErrorCode::UnsupportedVersion, message));
    }
    ctx.broker
        .check_consumer_protocol_enabled()
        .map_err(|api_error| GroupRejection::new(api_error.code, api_error.message))?;

    for topic in request.subscribed_topic_names.iter().flatten() {
        ctx.authorize(Operation::Describe, ResourceType::Topic, topic)?;
    }
    validate(request, ctx.version)
        .map_err(|reason| GroupRejection::new(ErrorCode::InvalidRequest, reason))?;

    let group = request.group_id.as_str();
    let coordinator = ctx.broker.groups.coordinator_for(group).await?;
    // The cost of these changes grows with the size of the group.
    ctx.offload_if(
        request.member_epoch <= JOIN_EPOCH
            || request.subscribed_topic_names.is_some()
            || request.subscribed_topic_regex.is_some()
            || request.rack_id.is_some()
            || request.server_assignor.is_some(),
    )
    .await;

    if request.member_epoch < JOIN_EPOCH {
        let leave = LeaveParams {
            member_id: name(&request.member_id),
            instance_id: optional_name(request.instance_id.as_ref()),
            epoch: request.member_epoch,
        };
        return coordinator
            .step(|state_machine, now, effects| {
                state_machine.consumer_leave(now, effects, group, &leave)
            })
            .await?;
    }

    ctx.check_group_id(group)
        .map_err(|error| GroupRejection::new(error.code, error.message))?;
    let mut input = heartbeat(ctx, request);
    if let Some(query) = coordinator.inspect(|groups| groups.pattern_query(group, &input)) {
        // The ACLs are read after the topic catalog, so they are never older than it.
        let is_visible = |topic: &str| ctx.may(Operation::Describe, ResourceType::Topic, topic);
        let budget = WorkBudget::new(Pattern::SCAN_STEPS);
        let matches = ctx.run_in(Executor::RequestPool, || query.run(&budget, is_visible));
        input.matches = Some(matches.await?);
    }

    let owner = ctx.state_owner();
    let growth = || coordinator.inspect(|groups| groups.heartbeat_growth(&owner, group, &input));
    admit_member(ctx, &owner, growth)
        .await
        .map_err(admission_rejection)?;

    coordinator
        .step(|state_machine, now, effects| {
            state_machine.consumer_heartbeat(now, effects, group, &input)
        })
        .await?
}

/// Rejects requests that are invalid regardless of the group's state.
fn validate(request: &ConsumerGroupHeartbeatRequest, version: i16) -> Result<(), &'static str> {
    let is_empty = |text: &Option<StrBytes>| text.as_ref().is_some_and(|text| text.is_empty());
    let epoch = request.member_epoch;
    let needs_id = version >= FIRST_VERSION_WITH_CLIENT_MEMBER_ID
        || epoch > JOIN_EPOCH
        || epoch == LEAVE_EPOCH;
    if needs_id && request.member_id.is_empty() {
        return Err("This request requires a non-empty MemberId.");
    }
    if request.group_id.is_empty() {
        return Err("This request requires a non-empty GroupId.");
    }
    if is_empty(&request.instance_id) {
        return Err("InstanceId is an empty string; send a name or null.");
    }
    if is_empty(&request.rack_id) {
        return Err("RackId is an empty string; send a name or null.");
    }

    match epoch {
        JOIN_EPOCH if request.rebalance_timeout_ms == -1 => {
            Err("A joining member must set RebalanceTimeoutMs.")
        }
        JOIN_EPOCH
            if request
                .topic_partitions
                .as_ref()
                .is_none_or(|owned| !owned.is_empty()) =>
        {
            Err(
                "A joining member owns no partitions, so it must send an empty TopicPartitions \
                 list.",
            )
        }
        JOIN_EPOCH
            if request.subscribed_topic_names.is_none()
                && request.subscribed_topic_regex.is_none() =>
        {
            Err("A joining member must set SubscribedTopicNames or SubscribedTopicRegex.")
        }
        STATIC_LEAVE_EPOCH if request.instance_id.is_none() => {
            Err("Only static members can leave temporarily (epoch -2), so InstanceId is required.")
        }
        ..STATIC_LEAVE_EPOCH => Err("MemberEpoch must be -2 or greater."),
        _ => Ok(()),
    }
}

fn heartbeat(ctx: &RequestContext, request: &ConsumerGroupHeartbeatRequest) -> HeartbeatParams {
    let member_id = match request.member_id.as_str() {
        "" => uuid::Uuid::new_v4().to_string().into(),
        id => Name::from(id),
    };
    let topics = request.subscribed_topic_names.as_ref();
    let owned = request.topic_partitions.as_ref().map(|owned| {
        let mut partitions = Partitions::new();
        for topic in owned.iter().filter(|topic| !topic.partitions.is_empty()) {
            partitions
                .entry(topic.topic_id)
                .or_default()
                .extend(&topic.partitions);
        }
        partitions
    });
    HeartbeatParams {
        member_id,
        epoch: request.member_epoch,
        client: client(ctx),
        instance_id: optional_name(request.instance_id.as_ref()),
        rack_id: optional_name(request.rack_id.as_ref()),
        rebalance_timeout_ms: Some(request.rebalance_timeout_ms).filter(|ms| *ms != -1),
        topics: topics.map(|topics| topics.iter().map(|topic| name(topic)).collect()),
        pattern: optional_name(request.subscribed_topic_regex.as_ref()),
        matches: None,
        assignor: optional_name(request.server_assignor.as_ref()),
        owned,
    }
}

fn response(result: HeartbeatResult) -> ConsumerGroupHeartbeatResponse {
    let mut response = ConsumerGroupHeartbeatResponse::default();
    response.member_id = Some(string(&result.member_id));
    response.member_epoch = result.epoch;
    response.heartbeat_interval_ms =
        i32::try_from(result.heartbeat_interval_ms).unwrap_or(i32::MAX);
    response.assignment = result.assignment.map(|assignment| {
        let topics = assignment.into_iter().map(|(topic, partitions)| {
            TopicPartitions::default()
                .with_topic_id(topic)
                .with_partitions(partitions.into_iter().collect())
        });
        Assignment::default().with_topic_partitions(topics.collect())
    });
    response
}

#[cfg(test)]
mod tests {
    use super::*;

    fn joining() -> ConsumerGroupHeartbeatRequest {
        ConsumerGroupHeartbeatRequest::default()
            .with_group_id(millrace_wire::messages::GroupId(StrBytes::from_static_str(
                "g",
            )))
            .with_member_id(StrBytes::from_static_str("m"))
            .with_rebalance_timeout_ms(1000)
            .with_instance_id(None)
            .with_rack_id(None)
            .with_subscribed_topic_names(Some(Vec::new()))
            .with_topic_partitions(Some(Vec::new()))
    }

    #[test]
    fn join_requires_all_fields_and_no_owned_partitions() {
        assert_eq!(validate(&joining(), 1), Ok(()));
        for (bad, part) in [
            (
                joining().with_rebalance_timeout_ms(-1),
                "RebalanceTimeoutMs",
            ),
            (joining().with_topic_partitions(None), "TopicPartitions"),
            (
                joining()
                    .with_subscribed_topic_names(None)
                    .with_subscribed_topic_regex(None),
                "SubscribedTopicNames or SubscribedTopicRegex",
            ),
            (joining().with_member_id(StrBytes::default()), "MemberId"),
            (joining().with_rack_id(Some(StrBytes::default())), "RackId"),
            (
                joining().with_member_epoch(STATIC_LEAVE_EPOCH),
                "InstanceId",
            ),
            (joining().with_member_epoch(-3), "MemberEpoch"),
        ] {
            let reason = validate(&bad, 1).expect_err(part);
            assert!(reason.contains(part), "{reason}");
        }
    }

    #[test]
    fn version_0_join_may_omit_member_id() {
        let request = joining().with_member_id(StrBytes::default());
        assert_eq!(validate(&request, 0), Ok(()));
        assert!(validate(&request.with_member_epoch(1), 0).is_err());
    }
}
