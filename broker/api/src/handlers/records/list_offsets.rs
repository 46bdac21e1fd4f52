//! ListOffsets: looks up offsets by timestamp. Negative timestamps select special offsets, such as
//! the earliest or latest.

use super::list_offsets_timestamps::TimestampSearch;
use crate::request::duplicates::duplicates;
use crate::{Reply, RequestContext, code};
use futures_util::future::join_all;
use millrace_cluster::reconcile::HostedTopic;
use millrace_common::ids::Offset;
use millrace_metadata::acls::Operation;
use millrace_partition::FetchIsolation;
use millrace_partition::timestamps::TimestampAndOffset;
use millrace_serving::ApiError;
use millrace_serving::topics::{self, LocalReplica};
use millrace_wire::ErrorCode;
use millrace_wire::messages::list_offsets_request::ListOffsetsPartition;
use millrace_wire::messages::list_offsets_response::{
    ListOffsetsPartitionResponse, ListOffsetsTopicResponse,
};
use millrace_wire::messages::{ListOffsetsRequest, ListOffsetsResponse};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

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

/// How many partitions of a request download a block from the bucket at once.
const CONCURRENT_PREFETCHES: usize = 8;

/// Limits how long a request holds its memory while the bucket does not respond.
const MAX_REMOTE_WAIT: Duration = Duration::from_secs(120);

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
        topic
            .partitions
            .iter()
            .map(|partition| (topic.name.clone(), partition.partition_index))
    });
    let duplicated = duplicates(named);

    // Only a search in the bucket has a timeout (KIP-1075).
    let max_wait_ms = ctx.broker.config().remote_list_offsets_request_timeout_ms;
    let wait_ms = u64::try_from(request.timeout_ms).ok().filter(|ms| *ms > 0);
    let wait = Duration::from_millis(wait_ms.unwrap_or(max_wait_ms));
    let deadline = Instant::now() + wait.min(MAX_REMOTE_WAIT);

    let mut response = ListOffsetsResponse::default();
    for topic in request.topics {
        let found = ctx.find_topic(Operation::Describe, &hosting, &topic.name);
        let is_duplicate = |index| duplicated.contains(&(topic.name.clone(), index));
        let mut topic_response = ListOffsetsTopicResponse::default();
        for (position, partition) in topic.partitions.iter().enumerate() {
            if let Ok(hosted) = found
                && hosted.config.tiering.is_enabled
                && position.is_multiple_of(CONCURRENT_PREFETCHES)
            {
                let end = topic.partitions.len().min(position + CONCURRENT_PREFETCHES);
                let valid = topic.partitions[position..end]
                    .iter()
                    .filter(|partition| !is_duplicate(partition.partition_index));
                prefetch(ctx, hosted, Vec::from_iter(valid), deadline).await;
            }

            let index = partition.partition_index;
            let epoch = partition.current_leader_epoch;
            let replica = found.and_then(|topic| match request.replica_id.0 {
                DEBUGGING_REPLICA_ID => {
                    let cluster = ctx.broker.replicas.cluster();
                    topics::readable_replica(cluster, topic, index, epoch)
                }
                _ => topics::leader_replica(topic, index, epoch),
            });
            let result = match replica {
                Err(error @ ErrorCode::TopicAuthorizationFailed) => Err(error.into()),
                _ if is_duplicate(index) => Err(ErrorCode::InvalidRequest.into()),
                Ok(replica) => find(ctx, replica, partition.timestamp, mark, deadline).await,
                Err(error) => Err(error.into()),
            };
            if let Err(api_error) = &result
                && api_error.code == ErrorCode::KafkaStorageError
                && !api_error.message.is_empty()
                && let Some(suppressed) = ctx.broker.log_limiter.try_acquire()
            {
                tracing::error!(
                    topic = &**topic.name,
                    partition = index,
                    reason = api_error.message,
                    suppressed,
                    "failed to look up offset"
                );
            }

            let entry = entry(partition, result, ctx.version);
            topic_response.partitions.push(entry);
        }
        topic_response.name = topic.name;
        response.topics.push(topic_response);
    }
    Reply::Response(response)
}

fn entry(
    partition: &ListOffsetsPartition,
    result: Result<OffsetLookup, ApiError>,
    version: i16,
) -> ListOffsetsPartitionResponse {
    let mut entry = ListOffsetsPartitionResponse::default();
    entry.partition_index = partition.partition_index;
    let found = result.unwrap_or_else(|api_error| {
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
    deadline: Instant,
) -> Result<OffsetLookup, ApiError> {
    let first_version = SPECIAL_TIMESTAMP_VERSIONS
        .iter()
        .find(|(special, _)| *special == timestamp);
    if first_version.is_some_and(|(_, first_version)| ctx.version < *first_version) {
        return Err(ErrorCode::UnsupportedVersion.into());
    }

    let at = |offset: Offset, leader_epoch: i32| OffsetLookup {
        offset: offset.0,
        timestamp_ms: -1,
        leader_epoch,
    };
    let at_record = |offset: Offset| {
        let epoch = replica.handle.view().epoch_at(offset);
        at(offset, epoch.unwrap_or_else(|| replica.epoch()))
    };
    // The limit is read last, because a search sees records committed since the request arrived.
    let below = |found: Option<TimestampAndOffset>| match found {
        Some(found) if found.offset < replica.handle.positions().at(mark) => OffsetLookup {
            timestamp_ms: found.timestamp_ms,
            ..at(found.offset, found.leader_epoch)
        },
        _ => NOT_FOUND,
    };

    let search = TimestampSearch {
        ctx,
        handle: &replica.handle,
        deadline,
    };
    let positions = replica.positions;
    let is_tiered = replica.topic.config.tiering.is_enabled;
    match timestamp {
        LATEST => Ok(at(positions.at(mark), replica.epoch())),
        EARLIEST => Ok(at_record(positions.log_start)),
        EARLIEST_LOCAL => Ok(at_record(positions.local_start)),
        LATEST_TIERED if is_tiered && positions.tiered_end > Offset(0) => {
            let offset = positions.tiered_end + -1;
            let epoch = replica.handle.view().epoch_at(offset);
            Ok(at(offset, epoch.unwrap_or(-1)))
        }
        EARLIEST_PENDING_UPLOAD if is_tiered => Ok(at_record(positions.upload_start())),
        LATEST_TIERED | EARLIEST_PENDING_UPLOAD => Ok(NOT_FOUND),
        MAX_TIMESTAMP => Ok(below(search.find_latest().await?)),
        0.. => Ok(below(search.find(timestamp).await?)),
        other => {
            let message = format!(
                "Timestamp {other} is negative and is not one of the special values -1 to -6."
            );
            Err(ApiError::new(ErrorCode::UnsupportedVersion, message))
        }
    }
}

/// Downloads the blocks for the timestamps of several partitions at once, so that the latencies of
/// the bucket do not add up.
async fn prefetch(
    ctx: &RequestContext,
    topic: &Arc<HostedTopic>,
    partitions: Vec<&ListOffsetsPartition>,
    deadline: Instant,
) {
    let prefetches = partitions.into_iter().map(|partition| async move {
        let replica = topics::leader_replica(topic, partition.partition_index, -1);
        if let (Ok(replica), 0..) = (replica, partition.timestamp) {
            let search = TimestampSearch {
                ctx,
                handle: &replica.handle,
                deadline,
            };
            search.prefetch(partition.timestamp).await;
        }
    });
    join_all(prefetches).await;
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn error_entry_has_minus_one_in_all_fields() {
        let partition = ListOffsetsPartition::default();
        let api_error = Err(ErrorCode::FencedLeaderEpoch.into());
        let entry = entry(&partition, api_error, FIRST_VERSION_WITH_LEADER_EPOCH);
        assert_eq!(entry.error_code, code(ErrorCode::FencedLeaderEpoch));
        assert_eq!(
            (entry.offset, entry.timestamp, entry.leader_epoch),
            (-1, -1, -1)
        );
    }
}
