//! OffsetCommit: stores a group's consumed offsets.

use super::helpers::{code, optional_name, resolve_topic};
use crate::{Reply, RequestContext};
use millrace_coordinator::coordinator::Coordinator;
use millrace_group::classic::MemberIdentity;
use millrace_group::effects::Effects;
use millrace_group::offsets::ConnectionId;
use millrace_group::state_machine::{CommitParams, CommitPartition, GroupStateMachine};
use millrace_metadata::acls::{Operation, ResourceType};
use millrace_wire::ErrorCode;
use millrace_wire::group_records::GroupRecord;
use millrace_wire::messages::offset_commit_response::{
    OffsetCommitResponsePartition, OffsetCommitResponseTopic,
};
use millrace_wire::messages::{OffsetCommitRequest, OffsetCommitResponse, StrBytes};
use std::collections::{BTreeMap, HashMap};
use std::hash::{DefaultHasher, Hash as _, Hasher as _};

/// The first version that identifies topics by ID.
const FIRST_VERSION_WITH_TOPIC_IDS: i16 = 10;

/// The maximum size of the records of one commit. Each record repeats the group ID.
const MAX_COMMIT_BYTES: usize = 16 << 20;

pub async fn handle(
    ctx: &RequestContext,
    request: OffsetCommitRequest,
) -> Reply<OffsetCommitResponse> {
    let mut response = OffsetCommitResponse::default();
    // The position in the response of each partition that passed validation, and its index in
    // `partitions`. If a partition is repeated, its last offset is committed.
    let mut positions = Vec::new();
    let mut partitions = Vec::new();
    let mut indexes = HashMap::new();
    let hosting = ctx.broker.replicas.hosted();

    for topic in &request.topics {
        let by_id = ctx.version >= FIRST_VERSION_WITH_TOPIC_IDS;
        let found = ctx
            .authorize_topic(Operation::Read, &topic.name, &topic.topic_id, by_id)
            .and_then(|()| resolve_topic(&hosting, &topic.name, &topic.topic_id, by_id));
        let mut topic_response = OffsetCommitResponseTopic::default();
        match ctx.version {
            FIRST_VERSION_WITH_TOPIC_IDS.. => topic_response.topic_id = topic.topic_id,
            _ => topic_response.name = topic.name.clone(),
        }
        for requested in &topic.partitions {
            let mut entry = OffsetCommitResponsePartition::default();
            entry.partition_index = requested.partition_index;
            match &found {
                Err(error) => entry.error_code = error.code(),
                Ok((name, known))
                    if usize::try_from(requested.partition_index)
                        .is_ok_and(|index| index < known.partitions.len()) =>
                {
                    let key = (known.id, requested.partition_index);
                    let index = *indexes.entry(key).or_insert(partitions.len());
                    positions.push((
                        response.topics.len(),
                        topic_response.partitions.len(),
                        index,
                    ));
                    let partition = CommitPartition {
                        topic: name.clone(),
                        topic_id: known.id,
                        partition: requested.partition_index,
                        offset: requested.committed_offset,
                        leader_epoch: requested.committed_leader_epoch,
                        metadata: requested
                            .committed_metadata
                            .as_ref()
                            .map(|text| StrBytes::from_string(text.as_str().to_owned())),
                    };
                    match partitions.get_mut(index) {
                        Some(earlier) => *earlier = partition,
                        None => partitions.push(partition),
                    }
                }
                Ok(_) => entry.error_code = ErrorCode::UnknownTopicOrPartition.code(),
            }
            topic_response.partitions.push(entry);
        }
        response.topics.push(topic_response);
    }

    // Commit the valid partitions, and fill in their entries of the response.
    let results = if positions.is_empty() {
        Ok(Vec::new())
    } else {
        commit(ctx, &request, partitions).await
    };
    for (topic, partition, index) in positions {
        let error = match &results {
            Ok(results) => results.get(index).copied().flatten(),
            Err(error) => Some(*error),
        };
        response.topics[topic].partitions[partition].error_code = code(error);
    }
    Reply::Response(response)
}

async fn commit(
    ctx: &RequestContext,
    request: &OffsetCommitRequest,
    partitions: Vec<CommitPartition>,
) -> Result<Vec<Option<ErrorCode>>, ErrorCode> {
    let group = request.group_id.as_str();
    let instance_id = optional_name(request.group_instance_id.as_ref());
    let coordinator = ctx.broker.groups.coordinator_for(group).await?;
    admit(ctx, &coordinator, group, &partitions).await?;
    let commit = CommitParams {
        connection: Some(connection_id(ctx)),
        owner: ctx.state_owner().name().clone(),
        identity: MemberIdentity {
            member_id: &request.member_id,
            instance_id: instance_id.as_deref(),
            generation: request.generation_id_or_member_epoch,
        },
        version: ctx.version,
        retention_ms: request.retention_time_ms,
        partitions,
    };

    // A commit that causes a save is a reset, which belongs in the audit log.
    let mut started = None;
    let result = coordinator.step(|state_machine, now, effects| {
        let results = state_machine.commit(now, effects, group, commit)?;
        if effects.has_save() {
            let description = describe_reset(effects);
            started = Some(ctx.start_change(ResourceType::Group, group, &description));
        }
        Ok(results)
    });
    let result = result.await.flatten();
    if let Some(started) = started {
        started.finish(result.as_ref().err().copied());
    }
    result
}

/// No two open connections of a listener have the same client address.
fn connection_id(ctx: &RequestContext) -> ConnectionId {
    let mut hasher = DefaultHasher::new();
    (&ctx.caller.listener, ctx.caller.address).hash(&mut hasher);
    ConnectionId::new(hasher.finish()).unwrap_or(ConnectionId::MIN)
}

fn describe_reset(effects: &Effects) -> String {
    let mut offsets: BTreeMap<&str, BTreeMap<i32, i64>> = BTreeMap::new();
    for record in &effects.records {
        if let GroupRecord::OffsetCommit(key, Some(value)) = record {
            offsets
                .entry(&key.topic)
                .or_default()
                .insert(key.partition, value.offset);
        }
    }
    format!("set the offsets {offsets:?}")
}

/// Reserves memory for the records of a commit, and checks that its offsets fit in the memory for
/// groups. Returns the size of the records.
pub(crate) async fn admit(
    ctx: &RequestContext,
    coordinator: &Coordinator<GroupStateMachine>,
    group: &str,
    partitions: &[CommitPartition],
) -> Result<usize, ErrorCode> {
    ctx.check_group_id(group).map_err(|error| error.code)?;
    let owner = ctx.state_owner();
    // Each record also names the group's creator, if that is another principal.
    let creator = coordinator.inspect(|groups| groups.creator_or(group, owner.name()));
    let creator_bytes = if creator == *owner.name() {
        0
    } else {
        creator.len()
    };
    let record_bytes = |entry: &CommitPartition| entry.bytes(group, owner.name()) + creator_bytes;
    let bytes: usize = partitions.iter().map(record_bytes).sum();
    if bytes > MAX_COMMIT_BYTES || ctx.reserve_response(bytes).await.is_err() {
        return Err(ErrorCode::InvalidCommitOffsetSize);
    }
    let growth = coordinator.inspect(|groups| groups.commit_growth(&owner, group, partitions));
    ctx.broker.groups.admit_offsets(&owner, growth)?;
    Ok(bytes)
}
