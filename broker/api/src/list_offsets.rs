//! ListOffsets: looks up offsets by timestamp. Negative timestamps select special offsets, such as
//! the earliest or latest.

use super::api_error::ApiError;
use super::topics::{self, LocalReplica};
use super::work::Executor;
use super::{Reply, RequestContext, code};
use millrace_common::ids::Offset;
use millrace_metadata::acls::Operation;
use millrace_partition::FetchIsolation;
use millrace_replica::ReadError;
use millrace_wire::ErrorCode;
use millrace_wire::messages::list_offsets_request::ListOffsetsPartition;
use millrace_wire::messages::list_offsets_response::{
    ListOffsetsPartitionResponse, ListOffsetsTopicResponse,
};
use millrace_wire::messages::{ListOffsetsRequest, ListOffsetsResponse, TopicName};

const LATEST: i64 = -1;
const EARLIEST: i64 = -2;
const MAX_TIMESTAMP: i64 = -3;
const EARLIEST_LOCAL: i64 = -4;
const LATEST_TIERED: i64 = -5;
const EARLIEST_PENDING_UPLOAD: i64 = -6;

/// The first version that supports each special timestamp.
const SPECIAL_TIMESTAMP_VERSIONS: [(i64, i16); 4] = [
    (MAX_TIMESTAMP, 7),
    (EARLIEST_LOCAL, 8),
    (LATEST_TIERED, 9),
    (EARLIEST_PENDING_UPLOAD, 11),
];

const READ_COMMITTED: i8 = 1;

/// The debugging replica ID, which may query followers as well as the leader.
const DEBUGGING_REPLICA_ID: i32 = -2;

/// The first version whose response has a leader epoch.
const FIRST_VERSION_WITH_LEADER_EPOCH: i16 = 4;

/// The result of an offset lookup.
struct OffsetLookup {
    offset: i64,
    timestamp_ms: i64,
    leader_epoch: i32,
}

/// The result when no record matches.
const NOT_FOUND: OffsetLookup = OffsetLookup {
    offset: -1,
    timestamp_ms: -1,
    leader_epoch: -1,
};

pub async fn handle(
    ctx: &RequestContext,
    request: ListOffsetsRequest,
) -> Reply<ListOffsetsResponse> {
    let hosting = ctx.broker.replicas.hosted();
    let mark = match request.isolation_level {
        READ_COMMITTED => FetchIsolation::LastStable,
        _ => FetchIsolation::HighWatermark,
    };
    let named = request.topics.iter().flat_map(|topic| {
        let partitions = topic.partitions.iter();
        partitions.map(|partition| (topic.name.clone(), partition.partition_index))
    });
    let duplicated = topics::duplicates(named);
    let mut response = ListOffsetsResponse::default();
    for topic in request.topics {
        let found = ctx.find_topic(Operation::Describe, &hosting, &topic.name);
        let mut topic_response = ListOffsetsTopicResponse::default();
        for partition in &topic.partitions {
            let (index, epoch) = (partition.partition_index, partition.current_leader_epoch);
            let replica = found.and_then(|topic| match request.replica_id.0 {
                DEBUGGING_REPLICA_ID => {
                    let cluster = ctx.broker.replicas.cluster();
                    topics::readable_replica(cluster, topic, index, epoch)
                }
                _ => topics::leader_replica(topic, index, epoch),
            });
            let result = match replica {
                Err(error @ ErrorCode::TopicAuthorizationFailed) => Err(error.into()),
                _ if duplicated.contains(&(topic.name.clone(), index)) => {
                    Err(ErrorCode::InvalidRequest.into())
                }
                Ok(replica) => find(ctx, replica, partition.timestamp, mark, ctx.version).await,
                Err(error) => Err(error.into()),
            };
            topic_response
                .partitions
                .push(entry(&topic.name, partition, result, ctx.version));
        }
        topic_response.name = topic.name;
        response.topics.push(topic_response);
    }
    Reply::Response(response)
}

fn entry(
    topic: &TopicName,
    partition: &ListOffsetsPartition,
    result: Result<OffsetLookup, ApiError>,
    version: i16,
) -> ListOffsetsPartitionResponse {
    let mut entry = ListOffsetsPartitionResponse::default();
    entry.partition_index = partition.partition_index;
    let found = result.unwrap_or_else(|api_error| {
        if api_error.code == ErrorCode::KafkaStorageError {
            tracing::error!(
                topic = &***topic,
                partition = partition.partition_index,
                reason = api_error.message,
                "failed to look up offset"
            );
        }
        entry.error_code = code(api_error.code);
        NOT_FOUND
    });
    entry.offset = found.offset;
    entry.timestamp = found.timestamp_ms;
    if version >= FIRST_VERSION_WITH_LEADER_EPOCH {
        entry.leader_epoch = found.leader_epoch;
    }
    entry
}

async fn find(
    ctx: &RequestContext,
    replica: LocalReplica,
    timestamp: i64,
    mark: FetchIsolation,
    version: i16,
) -> Result<OffsetLookup, ApiError> {
    let first_version = SPECIAL_TIMESTAMP_VERSIONS
        .iter()
        .find(|(special, _)| *special == timestamp);
    if first_version.is_some_and(|(_, first_version)| version < *first_version) {
        return Err(ErrorCode::UnsupportedVersion.into());
    }
    let at = |offset: Offset, leader_epoch: i32| OffsetLookup {
        offset: offset.0,
        timestamp_ms: -1,
        leader_epoch,
    };
    let positions = replica.positions;
    match timestamp {
        LATEST => Ok(at(positions.at(mark), replica.epoch())),
        EARLIEST | EARLIEST_LOCAL => {
            let epoch = replica.handle.view().epoch_at(positions.log_start);
            Ok(at(
                positions.log_start,
                epoch.unwrap_or_else(|| replica.epoch()),
            ))
        }
        // There is no tiered storage, so nothing is uploaded or pending.
        LATEST_TIERED | EARLIEST_PENDING_UPLOAD => Ok(NOT_FOUND),
        MAX_TIMESTAMP => look_up_timestamp(ctx, replica, None, mark).await,
        0.. => look_up_timestamp(ctx, replica, Some(timestamp), mark).await,
        other => {
            let message = format!(
                "Timestamp {other} is negative and is not one of the special values -1 to -6."
            );
            Err(ApiError::new(ErrorCode::UnsupportedVersion, message))
        }
    }
}

/// Looks up a timestamp, which reads from disk and decompresses a batch. `None` selects the largest
/// timestamp.
async fn look_up_timestamp(
    ctx: &RequestContext,
    replica: LocalReplica,
    timestamp: Option<i64>,
    mark: FetchIsolation,
) -> Result<OffsetLookup, ApiError> {
    let lookup = ctx.run_in(Executor::LookupPool, || -> Result<_, ReadError> {
        if let Some(timestamp) = timestamp {
            return replica.handle.offset_for_timestamp(timestamp);
        }
        let mut largest = replica.handle.max_timestamp()?;
        while let Some(target) = largest {
            if let Some(found) = replica.handle.offset_for_timestamp(target)? {
                return Ok(Some(found));
            }
            // The record may have been removed between the two reads.
            largest = replica.handle.max_timestamp()?.filter(|new| *new != target);
        }
        Ok(None)
    });
    let found = lookup.await?;
    // Read the limit last, because the lookup sees records committed since the request arrived.
    let limit = replica.handle.positions().at(mark);
    Ok(match found {
        Some(found) if found.offset < limit => OffsetLookup {
            offset: found.offset.0,
            timestamp_ms: found.timestamp_ms,
            leader_epoch: found.leader_epoch,
        },
        _ => NOT_FOUND,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::text;

    #[test]
    fn error_entry_has_minus_one_in_all_fields() {
        let partition = ListOffsetsPartition::default();
        let topic = TopicName(text("t"));
        let api_error = Err(ErrorCode::FencedLeaderEpoch.into());
        let entry = entry(
            &topic,
            &partition,
            api_error,
            FIRST_VERSION_WITH_LEADER_EPOCH,
        );
        assert_eq!(entry.error_code, code(ErrorCode::FencedLeaderEpoch));
        assert_eq!(
            (entry.offset, entry.timestamp, entry.leader_epoch),
            (-1, -1, -1)
        );
    }
}
