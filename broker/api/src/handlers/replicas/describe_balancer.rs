//! DescribeBalancer (a Millrace extension): returns each node's state and load, and optionally the
//! moves that the balancer would make.

use crate::{Reply, RequestContext, code, text};
use millrace_cluster::balancing::{BalancerReport, Move};
use millrace_metadata::{Broker, BrokerId, BrokerState, MetadataImage};
use millrace_serving::ApiError;
use millrace_wire::messages::describe_balancer_response::{BalancerMove, BalancerNode};
use millrace_wire::messages::{DescribeBalancerRequest, DescribeBalancerResponse};

pub async fn handle(
    ctx: &RequestContext,
    request: DescribeBalancerRequest,
) -> Reply<DescribeBalancerResponse> {
    Reply::Response(
        describe(ctx, request.include_plan)
            .await
            .unwrap_or_else(|error| {
                DescribeBalancerResponse::default()
                    .with_error_code(code(error.code))
                    .with_error_message(Some(text(error.message)))
            }),
    )
}

async fn describe(
    ctx: &RequestContext,
    include_plan: bool,
) -> Result<DescribeBalancerResponse, ApiError> {
    let report = ctx
        .broker
        .replicas
        .cluster()
        .balancer()
        .describe(include_plan, ctx.deadline(0))
        .await?;
    let image = ctx.broker.metadata.image();
    let pinned = image.topics.values().filter(|topic| topic.is_pinned);
    let mut response = DescribeBalancerResponse::default();
    response.is_enabled = report.is_enabled;
    response.reassignments = count(image.topics.reassigning().count());
    response.nodes = image
        .brokers
        .values()
        .map(|broker| node(&image, &report, broker))
        .collect();
    response.pinned_topics = pinned.map(|topic| text(&*topic.name)).collect();
    let blocked = report.plan.blocked_reassignments.values();
    response.blocked_reassignments = blocked.map(|blocked| text(&*blocked.explanation)).collect();
    let warnings = report.plan.warnings.iter();
    response.warnings = warnings.map(|warning| text(warning.as_str())).collect();
    response.moves = report
        .plan
        .moves
        .iter()
        .filter_map(|it| planned_move(&image, it))
        .collect();
    Ok(response)
}

fn node(image: &MetadataImage, report: &BalancerReport, broker: &Broker) -> BalancerNode {
    let id = broker.id;
    let totals = report.plan.totals.get(&id).copied().unwrap_or_default();
    let mut node = BalancerNode::default();
    node.node_id = id;
    node.rack = broker.rack.as_deref().map(text);
    node.state = (image.broker_state(id) as i8).max(broker.is_cordoned.into());
    node.is_up = report.up.contains(&id);
    node.is_broker = !broker.is_dedicated_controller;
    node.is_voter = report.voters.contains(&id);
    node.replicas = count(image.usage.replicas(id));
    node.replicas_at_drain_start = count(image.replicas_at_state_change(id).unwrap_or(0));
    node.preferred_leaders = count(totals.leaders);
    node.size_bytes = size(totals.bytes);
    node.write_bytes_per_second = size(totals.write_rate);
    node.blocker = report
        .plan
        .blocked
        .get(&id)
        .map(|blocker| text(&*blocker.reason));
    if node.replicas == 0 && node.is_voter && image.broker_state(id) == BrokerState::Draining {
        node.blocker = vote_blocker(report, id).map(text);
    }
    node
}

/// Names the voters that are down, if they keep an emptied node from leaving the metadata quorum.
fn vote_blocker(report: &BalancerReport, id: BrokerId) -> Option<String> {
    let remaining = report.voters.iter().filter(|voter| **voter != id);
    let down = remaining.clone().filter(|voter| !report.up.contains(voter));
    let down = Vec::from_iter(down.map(ToString::to_string));
    let lacks_majority = !down.is_empty() && down.len() * 2 >= remaining.count();
    lacks_majority.then(|| {
        format!(
            "the metadata quorum would have no majority without node {id}; start node(s) {}",
            down.join(", ")
        )
    })
}

fn planned_move(image: &MetadataImage, planned: &Move) -> Option<BalancerMove> {
    let mut entry = BalancerMove::default();
    entry.topic = text(&*image.stored_topic(&planned.topic_id)?.name);
    entry.partition = count(planned.partition);
    entry.replicas = planned.from.clone();
    entry.target_replicas = planned.to.clone();
    entry.size_bytes = size(planned.bytes);
    entry.reason = text(planned.goal.name());
    Some(entry)
}

fn count(count: impl TryInto<i32>) -> i32 {
    count.try_into().unwrap_or(i32::MAX)
}

fn size(bytes: u64) -> i64 {
    bytes.try_into().unwrap_or(i64::MAX)
}
