//! DeleteRecords: advances a partition's log start offset, deleting the records below it.

use super::api_error::ApiError;
use super::topics::{self, LocalReplica};
use super::{Reply, RequestContext, code};
use futures_util::future::join_all;
use millrace_common::ids::Offset;
use millrace_metadata::acls::{Operation, ResourceType};
use millrace_metadata::is_internal;
use millrace_wire::ErrorCode;
use millrace_wire::messages::delete_records_request::DeleteRecordsPartition;
use millrace_wire::messages::delete_records_response::{
    DeleteRecordsPartitionResult, DeleteRecordsTopicResult,
};
use millrace_wire::messages::{DeleteRecordsRequest, DeleteRecordsResponse};
use tokio::time::Instant;

/// The offset that requests deletion up to the high watermark.
const HIGH_WATERMARK: i64 = -1;
/// The low watermark reported for a partition whose deletion failed.
const NO_LOW_WATERMARK: i64 = -1;

pub async fn handle(
    ctx: &RequestContext,
    request: DeleteRecordsRequest,
) -> Reply<DeleteRecordsResponse> {
    let deadline = ctx.deadline(request.timeout_ms);
    let hosting = ctx.broker.replicas.hosted();
    let mut response = DeleteRecordsResponse::default();
    for topic in request.topics {
        let found = ctx.find_topic(Operation::Delete, &hosting, &topic.name);
        let work = topic.partitions.iter().map(|partition| {
            let leader = found
                .and_then(|topic| topics::leader_replica(topic, partition.partition_index, -1));
            delete(ctx, leader, partition, deadline)
        });
        let results = join_all(work).await;
        let outcomes = topic.partitions.iter().zip(results);
        let mut topic_result = DeleteRecordsTopicResult::default();
        topic_result.partitions = outcomes
            .map(|(requested, result)| entry(requested, result))
            .collect();
        topic_result.name = topic.name;
        response.topics.push(topic_result);
    }
    Reply::Response(response)
}

async fn delete(
    ctx: &RequestContext,
    leader: Result<LocalReplica, ErrorCode>,
    requested: &DeleteRecordsPartition,
    deadline: Instant,
) -> Result<Offset, ApiError> {
    let leader = leader?;
    let name = &leader.topic.topic.name;
    if is_internal(name) {
        let reason = format!("Topic '{name}' is internal, so its records cannot be deleted.");
        return Err(ApiError::new(ErrorCode::InvalidTopicException, reason));
    }
    let before = match requested.offset {
        HIGH_WATERMARK => None,
        offset if offset < 0 => return Err(ErrorCode::OffsetOutOfRange.into()),
        offset => Some(Offset(offset)),
    };
    let deleted = tokio::time::timeout_at(deadline, leader.handle.delete_records(before)).await;
    let deleted = deleted.map_or(Err(ErrorCode::RequestTimedOut.into()), |it| {
        it.map_err(ApiError::from)
    });
    let (index, offset) = (requested.partition_index, requested.offset);
    let change = format!("delete the records of partition {index} before offset {offset}");
    ctx.audit(
        ResourceType::Topic,
        name,
        &change,
        deleted.as_ref().err().map(|error| error.code),
    );
    deleted
}

fn entry(
    requested: &DeleteRecordsPartition,
    result: Result<Offset, ApiError>,
) -> DeleteRecordsPartitionResult {
    let mut entry = DeleteRecordsPartitionResult::default();
    entry.partition_index = requested.partition_index;
    match result {
        Ok(log_start) => entry.low_watermark = log_start.0,
        Err(api_error) => {
            entry.low_watermark = NO_LOW_WATERMARK;
            entry.error_code = code(api_error.code);
        }
    }
    entry
}
