//! TxnOffsetCommit: stores a group's consumed offsets inside a transaction (KIP-447).

use super::helpers;
use crate::handlers::groups::helpers::{code, require_group_id, resolve_topic};
use crate::handlers::groups::offset_commit;
use crate::{Reply, RequestContext, text};
use millrace_coordinator::{OFFSETS_TOPIC, TransactionalWrite};
use millrace_group::classic::MemberIdentity;
use millrace_group::placement::partition_of;
use millrace_group::state_machine::{CommitParams, CommitPartition};
use millrace_metadata::acls::Operation;
use millrace_transaction::Protocol;
use millrace_wire::ErrorCode;
use millrace_wire::messages::txn_offset_commit_response::{
    TxnOffsetCommitResponsePartition, TxnOffsetCommitResponseTopic,
};
use millrace_wire::messages::{TxnOffsetCommitRequest, TxnOffsetCommitResponse};

const FIRST_VERSION_WITH_ABORTABLE: i16 = 4;
const FIRST_V2_VERSION: i16 = 5;
/// This version also has the error codes of the consumer group protocol (KIP-1319).
const FIRST_VERSION_WITH_TOPIC_IDS: i16 = 6;

pub async fn handle(
    ctx: &RequestContext,
    request: TxnOffsetCommitRequest,
) -> Reply<TxnOffsetCommitResponse> {
    let hosting = ctx.broker.replicas.hosted();
    let by_id = ctx.version >= FIRST_VERSION_WITH_TOPIC_IDS;
    let mut response = TxnOffsetCommitResponse::default();
    let mut partitions = Vec::new();

    for topic in &request.topics {
        let found = ctx
            .authorize_topic(Operation::Read, &topic.name, &topic.topic_id, by_id)
            .and_then(|()| resolve_topic(&hosting, &topic.name, &topic.topic_id, by_id));
        let entries = topic.partitions.iter().map(|requested| {
            let index = requested.partition_index;
            let error = match &found {
                Err(error) => Some(*error),
                Ok((name, known))
                    if usize::try_from(index).is_ok_and(|it| it < known.partitions.len()) =>
                {
                    partitions.push(CommitPartition {
                        topic: name.clone(),
                        topic_id: known.id,
                        partition: index,
                        offset: requested.committed_offset,
                        leader_epoch: requested.committed_leader_epoch,
                        metadata: requested.committed_metadata.as_deref().map(text),
                    });
                    None
                }
                Ok(_) => Some(ErrorCode::UnknownTopicOrPartition),
            };
            TxnOffsetCommitResponsePartition::default()
                .with_partition_index(index)
                .with_error_code(code(error))
        });
        let entry = TxnOffsetCommitResponseTopic::default()
            .with_name(topic.name.clone())
            .with_topic_id(topic.topic_id)
            .with_partitions(entries.collect());
        response.topics.push(entry);
    }

    // The entries without an error correspond, in order, to the partitions to commit.
    if !partitions.is_empty() {
        let results = commit(ctx, &request, partitions).await;
        let entries = response
            .topics
            .iter_mut()
            .flat_map(|topic| &mut topic.partitions);
        for (at, entry) in entries.filter(|entry| entry.error_code == 0).enumerate() {
            let error = results
                .as_ref()
                .map_or_else(|error| Some(*error), |results| results[at]);
            entry.error_code = code(error.map(|error| for_version(error, ctx.version)));
        }
    }
    Reply::Response(response)
}

async fn commit(
    ctx: &RequestContext,
    request: &TxnOffsetCommitRequest,
    partitions: Vec<CommitPartition>,
) -> Result<Vec<Option<ErrorCode>>, ErrorCode> {
    let broker = &ctx.broker;
    let group = require_group_id(&request.group_id)?;
    let coordinator = broker.groups.coordinator_for(group).await?;
    let bytes = offset_commit::admit(ctx, &coordinator, group, &partitions).await?;
    let owner = ctx.state_owner();
    broker.groups.admit_pending_offsets(&owner, bytes)?;

    let write = TransactionalWrite {
        transactional_id: request.transactional_id.as_str().into(),
        producer: helpers::producer(request.producer_id, request.producer_epoch),
        protocol: Protocol::of(ctx.version, FIRST_V2_VERSION),
    };
    let hosting = broker.replicas.hosted();
    let topic = hosting
        .topic(OFFSETS_TOPIC)
        .ok_or(ErrorCode::NotCoordinator)?;
    let index = partition_of(group, topic.partitions.len());
    let handle = topic.partition(index).ok_or(ErrorCode::NotCoordinator)?;
    broker
        .transactions
        .verify(&owner, &write, &[(&*topic.topic, index, handle)])
        .await[0]?;

    let commit = CommitParams {
        connection: None,
        owner: owner.name().clone(),
        identity: MemberIdentity {
            member_id: &request.member_id,
            instance_id: request.group_instance_id.as_deref(),
            generation: request.generation_id_or_member_epoch,
        },
        version: i16::MAX,
        retention_ms: -1,
        partitions,
    };
    coordinator
        .commit_in_transaction(group, commit, write.producer)
        .await
}

/// Replaces the error codes that a client of this version does not know.
fn for_version(error: ErrorCode, version: i16) -> ErrorCode {
    match error {
        ErrorCode::TransactionAbortable if version < FIRST_VERSION_WITH_ABORTABLE => {
            ErrorCode::InvalidTxnState
        }
        ErrorCode::GroupIdNotFound | ErrorCode::StaleMemberEpoch
            if version < FIRST_VERSION_WITH_TOPIC_IDS =>
        {
            ErrorCode::IllegalGeneration
        }
        error => error,
    }
}
