//! AlterPartitionReassignments: moves a partition's replicas to other brokers.
//!
//! The target assignment is recorded in the metadata immediately and carried out in the background:
//! new replicas catch up, then become voters, and then the old replicas are removed.

use crate::{Reply, RequestContext, code, text};
use futures_util::future::join_all;
use millrace_metadata::{MetadataCommand, MetadataImage, Partition, check_assignment};
use millrace_serving::ApiError;
use millrace_wire::ErrorCode;
use millrace_wire::messages::alter_partition_reassignments_request::{
    ReassignablePartition, ReassignableTopic,
};
use millrace_wire::messages::alter_partition_reassignments_response::{
    ReassignablePartitionResponse, ReassignableTopicResponse,
};
use millrace_wire::messages::{
    AlterPartitionReassignmentsRequest, AlterPartitionReassignmentsResponse, BrokerId,
};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use uuid::Uuid;

/// Maximum wait for a new partition to be created, or for a canceled reassignment to be rolled
/// back.
const MAX_PARTITION_WAIT: Duration = Duration::from_secs(10);

pub async fn handle(
    ctx: &RequestContext,
    request: AlterPartitionReassignmentsRequest,
) -> Reply<AlterPartitionReassignmentsResponse> {
    let mut response = AlterPartitionReassignmentsResponse::default();
    if request.topics.is_empty() {
        return Reply::Response(response);
    }
    let may_change_factor = request.allow_replication_factor_change;
    response.allow_replication_factor_change = may_change_factor;
    response.error_message = None;
    let deadline = ctx.deadline(request.timeout_ms);
    let responses = request
        .topics
        .into_iter()
        .map(|topic| reassign_topic(ctx, topic, may_change_factor, deadline));
    response.responses = join_all(responses).await;
    Reply::Response(response)
}

async fn reassign_topic(
    ctx: &RequestContext,
    requested: ReassignableTopic,
    may_change_factor: bool,
    deadline: Instant,
) -> ReassignableTopicResponse {
    let reassign = async |partition: &ReassignablePartition| {
        let mut result_entry = ReassignablePartitionResponse::default();
        result_entry.partition_index = partition.partition_index;
        result_entry.error_message = None;
        let result =
            reassign_partition(ctx, &requested.name, partition, may_change_factor, deadline).await;
        if let Err(api_error) = result {
            result_entry.error_code = code(api_error.code);
            result_entry.error_message = Some(api_error.message)
                .filter(|message| !message.is_empty())
                .map(text);
        }
        result_entry
    };
    let mut response = ReassignableTopicResponse::default();
    response.partitions = join_all(requested.partitions.iter().map(reassign)).await;
    response.name = requested.name.clone();
    response
}

async fn reassign_partition(
    ctx: &RequestContext,
    topic: &str,
    requested: &ReassignablePartition,
    may_change_factor: bool,
    deadline: Instant,
) -> Result<(), ApiError> {
    let image = ctx.broker.metadata.image();
    let partition = find_partition(&image, topic, requested.partition_index)?;
    let replicas = target_replicas(
        &image,
        partition,
        requested.replicas.as_deref(),
        may_change_factor,
    )?;
    let id = image.topic(topic).map(|topic| topic.id).unwrap_or_default();
    let command = MetadataCommand::Reassign {
        id,
        partition: requested.partition_index.unsigned_abs(),
        replicas,
    };
    let is_cancellation = requested.replicas.is_none();
    let index = requested.partition_index;
    wait_for_partition(ctx, &id, index, deadline, Partition::can_be_reassigned).await;
    ctx.change_metadata(command, deadline).await?;
    if is_cancellation {
        // Cancellation is immediate in Kafka, so wait for it before responding.
        let is_settled = |partition: &Partition| !partition.is_reassigning();
        wait_for_partition(ctx, &id, index, deadline, is_settled).await;
    }
    Ok(())
}

/// Waits until the partition satisfies `condition` or is deleted. A timeout is not an error, since
/// the wait may depend on a replica that is down.
async fn wait_for_partition(
    ctx: &RequestContext,
    id: &Uuid,
    index: i32,
    deadline: Instant,
    condition: impl Fn(&Partition) -> bool,
) {
    let is_done = |image: &Arc<MetadataImage>| {
        image
            .topic_by_id(id)
            .map(|topic| &topic.partitions)
            .and_then(|all| all.get(usize::try_from(index).ok()?))
            .is_none_or(&condition)
    };
    let mut images = ctx.broker.metadata.watch();
    let deadline = deadline.min(Instant::now() + MAX_PARTITION_WAIT);
    let _ = tokio::time::timeout_at(deadline, images.wait_for(is_done)).await;
}

fn find_partition<'a>(
    image: &'a MetadataImage,
    topic: &str,
    index: i32,
) -> Result<&'a Partition, ApiError> {
    let unknown = |reason: String| ApiError::new(ErrorCode::UnknownTopicOrPartition, reason);
    let known = image
        .topic(topic)
        .ok_or_else(|| unknown(format!("Topic '{topic}' does not exist.")))?;
    usize::try_from(index)
        .ok()
        .and_then(|index| known.partitions.get(index))
        .ok_or_else(|| unknown(format!("Topic '{topic}' has no partition {index}.")))
}

/// Validates and returns the target replicas. `None` cancels the reassignment in progress.
fn target_replicas(
    image: &MetadataImage,
    partition: &Partition,
    replicas: Option<&[BrokerId]>,
    may_change_factor: bool,
) -> Result<Option<Vec<i32>>, ApiError> {
    let Some(replicas) = replicas else {
        // Kafka sends no error message in this case.
        let none = || ApiError::new(ErrorCode::NoReassignmentInProgress, "");
        return partition.is_reassigning().then_some(None).ok_or_else(none);
    };
    let target: Vec<i32> = replicas.iter().map(|id| id.0).collect();
    check_assignment(image, &target).map_err(|rejection| {
        ApiError::new(ErrorCode::InvalidReplicaAssignment, rejection.to_string())
    })?;
    let (before, after) = (partition.original_replicas().len(), target.len());
    if before != after && !may_change_factor {
        let reason = format!(
            "This assignment would change the replication factor from {before} to {after}, which \
             the request does not allow."
        );
        return Err(ApiError::new(ErrorCode::InvalidReplicationFactor, reason));
    }
    Ok(Some(target))
}

#[cfg(test)]
mod tests {
    use super::*;
    use millrace_common::ports::{PeerId, RaftGroupId};
    use millrace_metadata::Broker;

    #[test]
    fn target_requires_known_brokers_and_same_replication_factor() {
        let mut image = MetadataImage::default();
        for id in [1, 2] {
            let broker = Broker {
                id,
                ..Broker::default()
            };
            image.brokers.insert(id, broker.into());
        }
        let partition = Partition {
            peers: vec![PeerId(1)],
            last_peer: PeerId(1),
            adding: Vec::new(),
            removing: Vec::new(),
            is_original: true,
            unclean_elections: Vec::new(),
            group: RaftGroupId(1),
            replicas: vec![1],
            created: vec![1],
        };
        let validate = |replicas: Option<&[i32]>, may_change_factor: bool| {
            let replicas: Option<Vec<BrokerId>> =
                replicas.map(|ids| ids.iter().map(|id| BrokerId(*id)).collect());
            target_replicas(&image, &partition, replicas.as_deref(), may_change_factor)
                .map_err(|api_error| api_error.code)
        };
        assert_eq!(validate(Some(&[2]), false), Ok(Some(vec![2])));
        assert_eq!(validate(Some(&[2, 1]), true), Ok(Some(vec![2, 1])));
        let invalid = Err(ErrorCode::InvalidReplicaAssignment);
        for replicas in [&[][..], &[1, 1], &[3], &[-1]] {
            assert_eq!(validate(Some(replicas), true), invalid, "{replicas:?}");
        }
        let factor = Err(ErrorCode::InvalidReplicationFactor);
        assert_eq!(validate(Some(&[1, 2]), false), factor);
        assert_eq!(
            validate(None, true),
            Err(ErrorCode::NoReassignmentInProgress)
        );
    }
}
