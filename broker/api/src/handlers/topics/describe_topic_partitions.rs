//! DescribeTopicPartitions (KIP-966): describes topics and their partitions, paginated and ordered
//! by name.

use super::metadata::{ELECTION_WAIT_TIMEOUT, TopicMetadataBuilder};
use crate::{Reply, RequestContext, code, text};
use millrace_config::topic_name;
use millrace_metadata::Topic;
use millrace_metadata::acls::{Operation, ResourceType};
use millrace_wire::ErrorCode;
use millrace_wire::messages::describe_topic_partitions_response::{
    Cursor, DescribeTopicPartitionsResponsePartition, DescribeTopicPartitionsResponseTopic,
};
use millrace_wire::messages::{
    DescribeTopicPartitionsRequest, DescribeTopicPartitionsResponse, TopicName,
};
use std::collections::BTreeSet;
use std::sync::Arc;
use tokio::time::Instant;

pub async fn handle(
    ctx: &RequestContext,
    request: DescribeTopicPartitionsRequest,
) -> Reply<DescribeTopicPartitionsResponse> {
    let image = ctx.broker.metadata.image();
    let hosting = ctx.broker.replicas.hosted();
    let builder = TopicMetadataBuilder {
        ctx,
        image: &image,
        hosting: &hosting,
        cluster: ctx.broker.replicas.cluster(),
        with_operations: true,
        include_down_replicas: true,
    };

    let is_all = request.topics.is_empty();
    let is_visible = |name: &&str| ctx.may(Operation::Describe, ResourceType::Topic, name);
    let mut named: BTreeSet<&str> = if is_all {
        image
            .topics
            .keys()
            .map(String::as_str)
            .filter(is_visible)
            .collect()
    } else {
        request.topics.iter().map(|topic| &**topic.name).collect()
    };

    let (first, first_partition) = match &request.cursor {
        Some(cursor) => (&**cursor.topic_name, cursor.partition_index),
        None => ("", 0),
    };
    let is_cursor_invalid = request.cursor.is_some() && !is_all && !named.contains(first);
    if is_cursor_invalid || first_partition < 0 {
        return Reply::Response(invalid_cursor_response(&request));
    }

    let is_denied = |name: &&str| {
        !is_all
            && ctx
                .authorize(Operation::Describe, ResourceType::Topic, name)
                .is_err()
    };
    let denied: Vec<&str> = named.extract_if(first.., is_denied).collect();

    // Fill one page. If partitions remain, the cursor says where the next page starts.
    let limit = ctx.broker.config().max_request_partition_size_limit;
    let mut remaining = request.response_partition_limit.min(limit).max(1) as usize;
    let mut response = DescribeTopicPartitionsResponse::default();
    let started = Instant::now();
    for name in named.range(first..) {
        if remaining == 0 {
            response.next_cursor = Some(cursor(name, 0));
            break;
        }
        let Some(topic) = image.topic(name) else {
            if !is_all {
                response.topics.push(unknown_topic(ctx, name));
            }
            continue;
        };

        let from = if *name == first {
            first_partition as usize
        } else {
            0
        };
        let end = topic.partitions.len().min(from.saturating_add(remaining));
        let described = describe(&builder, topic, from..end, started + ELECTION_WAIT_TIMEOUT).await;
        remaining -= described.partitions.len();
        response.topics.push(described);

        if end < topic.partitions.len() {
            response.next_cursor = Some(cursor(name, end as i32));
            break;
        }
    }

    ctx.record_wait(started.elapsed());

    let deny = |name| failed_topic(name, ErrorCode::TopicAuthorizationFailed);
    response.topics.extend(denied.into_iter().map(deny));
    Reply::Response(response)
}

async fn describe(
    builder: &TopicMetadataBuilder<'_>,
    topic: &Arc<Topic>,
    indexes: std::ops::Range<usize>,
    election_deadline: Instant,
) -> DescribeTopicPartitionsResponseTopic {
    let mut response = DescribeTopicPartitionsResponseTopic::default();
    response.name = Some(TopicName(text(&*topic.name)));
    response.topic_id = topic.id;
    response.is_internal = topic.is_internal();
    response.topic_authorized_operations = builder.ctx.operations(ResourceType::Topic, &topic.name);

    for index in indexes {
        let mut known = builder.partition(topic, index as i32);
        builder
            .await_election(topic, &mut known, election_deadline)
            .await;

        let mut partition = DescribeTopicPartitionsResponsePartition::default();
        partition.partition_index = known.partition_index;
        partition.leader_id = known.leader_id;
        partition.leader_epoch = known.leader_epoch;
        partition.replica_nodes = known.replica_nodes;
        partition.isr_nodes = known.isr_nodes;
        partition.offline_replicas = known.offline_replicas;
        // Raft needs no eligible leader replicas, because the log determines which replicas can be
        // elected.
        partition.eligible_leader_replicas = Some(Vec::new());
        partition.last_known_elr = Some(Vec::new());
        response.partitions.push(partition);
    }
    response
}

fn unknown_topic(ctx: &RequestContext, name: &str) -> DescribeTopicPartitionsResponseTopic {
    let error = match topic_name::check(name) {
        Ok(()) => ErrorCode::UnknownTopicOrPartition,
        Err(_) => ErrorCode::InvalidTopicException,
    };
    failed_topic(name, error)
        .with_topic_authorized_operations(ctx.operations(ResourceType::Topic, name))
}

fn failed_topic(name: &str, error: ErrorCode) -> DescribeTopicPartitionsResponseTopic {
    DescribeTopicPartitionsResponseTopic::default()
        .with_error_code(code(error))
        .with_name(Some(TopicName(text(name))))
}

fn cursor(name: &str, partition: i32) -> Cursor {
    let mut cursor = Cursor::default();
    cursor.topic_name = TopicName(text(name));
    cursor.partition_index = partition;
    cursor
}

/// Builds the response to an invalid cursor: INVALID_REQUEST for every requested topic.
fn invalid_cursor_response(
    request: &DescribeTopicPartitionsRequest,
) -> DescribeTopicPartitionsResponse {
    let mut response = DescribeTopicPartitionsResponse::default();
    response.topics = request
        .topics
        .iter()
        .map(|topic| failed_topic(&topic.name, ErrorCode::InvalidRequest))
        .collect();
    response
}
