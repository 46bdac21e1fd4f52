//! AlterMirrors (a Millrace extension): makes partitions mirrors, and stops, empties or promotes
//! them.

use super::helpers::{authorized_leader, await_end};
use crate::handlers::transactions::init_producer_id::skip_to_unique_ids;
use crate::{Reply, RequestContext, code, text};
use millrace_common::ids::Offset;
use millrace_metadata::MetadataCommand;
use millrace_metadata::acls::{Operation, ResourceType};
use millrace_partition::mirror::{MirrorChange, MirrorCommand, MirrorState};
use millrace_process::clock;
use millrace_security::AuditedChange;
use millrace_serving::ApiError;
use millrace_serving::topics::{self, LocalReplica};
use millrace_wire::ErrorCode;
use millrace_wire::messages::alter_mirrors_request::AlterMirrorsPartition;
use millrace_wire::messages::alter_mirrors_response::AlterMirrorsResult;
use millrace_wire::messages::{AlterMirrorsRequest, AlterMirrorsResponse};
use millrace_wire::mirror::MirrorAction;
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep, timeout_at};

/// The expected end offset of a forced promotion.
const ANY_END: Offset = Offset(-1);

const ELECTION_POLL_INTERVAL: Duration = Duration::from_millis(5);

/// A change that the leader has accepted, with the log end offset after it. A discard is already
/// done, and any other change is pending until raft commits it.
enum Submitted {
    Pending(oneshot::Receiver<Result<Offset, ApiError>>),
    Done(Offset),
}

pub async fn handle(
    ctx: &RequestContext,
    request: AlterMirrorsRequest,
) -> Reply<AlterMirrorsResponse> {
    let deadline = ctx.deadline(request.timeout_ms);
    let mut submissions = Vec::with_capacity(request.partitions.len());
    for partition in &request.partitions {
        submissions.push(submit(ctx, partition, deadline).await);
    }

    let mut response = AlterMirrorsResponse::default();
    for (partition, submission) in request.partitions.into_iter().zip(submissions) {
        let outcome = await_change(ctx, &partition, submission, deadline).await;
        let result = AlterMirrorsResult::default()
            .with_topic(partition.topic)
            .with_partition(partition.partition);
        let result = match outcome {
            Ok(end) => result.with_end_offset(end.0),
            Err(error) => result
                .with_error_code(code(error.code))
                .with_error_message(Some(text(error.message))),
        };
        response.partitions.push(result);
    }
    Reply::Response(response)
}

async fn submit(
    ctx: &RequestContext,
    partition: &AlterMirrorsPartition,
    deadline: Instant,
) -> Result<Submitted, ApiError> {
    let name: &str = &partition.topic;
    let leader = authorized_leader(ctx, name, partition.partition)?;
    let handle = &leader.handle;
    let change = parse(partition)?;
    match change {
        MirrorChange::Follow { .. } | MirrorChange::Reverse { .. } => {
            skip_to_unique_ids(&ctx.broker, deadline).await?;
        }
        MirrorChange::Discard { .. } => {
            ctx.authorize(Operation::Delete, ResourceType::Topic, name)?;
            let topic = &leader.topic.topic;
            topic.check_discardable(&topic.partitions[partition.partition as usize])?;
        }
        _ => {}
    }

    // A tenant can repeat a change that has no effect, so its audit line is rate-limited.
    let now_ms = clock::now_ms();
    let current = handle.view().mirror().map(|status| status.state);
    let log_end = handle.positions().log_end;
    let description = describe(&change, partition.partition);
    let next = change.next_state(current.as_ref(), &handle.config(), log_end, now_ms);
    if let Ok(Some(next)) = &next {
        record_promotion(ctx, name, &change, next, deadline).await?;
    }
    let slot = ctx
        .broker
        .replica_access
        .reserve_raft_command(&ctx.memory_holder, deadline)
        .await?;
    let started = match next {
        Ok(Some(_)) => Some(ctx.start_change(ResourceType::Topic, name, &description)),
        Ok(None) => {
            let repeated = AuditedChange::new(ResourceType::Topic, name, description);
            ctx.caller
                .audit
                .without_effect(&ctx.requester(), &repeated, None);
            None
        }
        Err(rejection) => {
            let error = ApiError::from(rejection);
            ctx.audit_rejection(ResourceType::Topic, name, &description, error.code);
            return Err(error);
        }
    };

    let (sender, committed) = oneshot::channel();
    handle.submit_mirror(MirrorCommand::Change { change, now_ms }, 1, move |result| {
        let _ = sender.send(result.map_err(ApiError::from));
    });

    // A task audits the outcome, also after the client has disconnected.
    let (sender, audited) = oneshot::channel();
    tokio::spawn(async move {
        let Ok(result) = committed.await else { return };
        drop(slot);
        if let Some(started) = started {
            started.finish(result.as_ref().err().map(|error| error.code));
        }
        let _ = sender.send(result);
    });

    if partition.action == MirrorAction::Discard as i8 {
        let end = await_end(Ok(audited), deadline).await?;
        replace_with_empty(ctx, &leader, partition.partition, deadline).await?;
        return Ok(Submitted::Done(end));
    }
    Ok(Submitted::Pending(audited))
}

/// Asks the controller to replace the replicas of a partition whose log `leader` has frozen.
async fn replace_with_empty(
    ctx: &RequestContext,
    leader: &LocalReplica,
    index: i32,
    deadline: Instant,
) -> Result<(), ApiError> {
    let command = MetadataCommand::DiscardPartition {
        id: leader.topic.topic.id,
        partition: index.cast_unsigned(),
        leader: leader.handle.peer(),
        term: leader.positions.term,
    };
    ctx.change_metadata(command, deadline).await.map(drop)
}

/// Updates the cluster's memory of the topic's promotion. That comes before the change itself, so
/// that a topic is never writable while a copier could mirror it again after its deletion.
async fn record_promotion(
    ctx: &RequestContext,
    topic: &str,
    change: &MirrorChange,
    next: &MirrorState,
    deadline: Instant,
) -> Result<(), ApiError> {
    // The metadata keeps a limited number of promotions. To keep a tenant from evicting those of
    // others, a promotion counts only if a copier has reached the partition, or if the caller has
    // a copier's permission on the cluster.
    let is_trusted = next.source_end.is_some() || ctx.may_on_cluster(Operation::Create);
    let source_id = match change {
        MirrorChange::Promote { .. } if !is_trusted => return Ok(()),
        MirrorChange::Promote { .. } => Some(next.source_id),
        MirrorChange::Follow { .. }
        | MirrorChange::Reverse { .. }
        | MirrorChange::Discard { .. } => None,
        MirrorChange::Stop { .. } | MirrorChange::Verified { .. } => return Ok(()),
    };

    let image = ctx.broker.metadata.image();
    if image.promotions.is_changed_by(topic, source_id) {
        let topic = topic.to_owned();
        let command = MetadataCommand::SetPromotion { topic, source_id };
        ctx.change_metadata(command, deadline).await?;
    }
    Ok(())
}

/// Returns the end of the log once the change is in effect. A new mirror and a promotion cause an
/// election, before which the partition accepts no records.
async fn await_change(
    ctx: &RequestContext,
    partition: &AlterMirrorsPartition,
    submission: Result<Submitted, ApiError>,
    deadline: Instant,
) -> Result<Offset, ApiError> {
    let end = match submission? {
        Submitted::Done(end) => return Ok(end),
        Submitted::Pending(committed) => await_end(Ok(committed), deadline).await?,
    };

    let index = partition.partition;
    let hosting = ctx.broker.replicas.hosted();
    let topic = topics::find(&hosting, &partition.topic, &Default::default(), false)?;
    let mirror = topics::local_replica(topic, index, -1)?
        .handle
        .view()
        .mirror();
    let first_epoch = mirror.map_or(0, |mirror| mirror.state.first_epoch);

    let leader_epoch = || match topics::leader_replica(topic, index, -1) {
        Ok(leader) => Some(leader.epoch()),
        Err(_) => topics::leader_elsewhere(ctx.broker.replicas.cluster(), topic, index)
            .map(|(_, epoch)| epoch),
    };
    let election = async {
        while leader_epoch().is_none_or(|epoch| epoch < first_epoch) {
            sleep(ELECTION_POLL_INTERVAL).await;
        }
    };
    timeout_at(deadline, election).await?;
    Ok(end)
}

fn parse(partition: &AlterMirrorsPartition) -> Result<MirrorChange, ApiError> {
    let Some(action) = MirrorAction::from_code(partition.action) else {
        let reason = format!("Action {} is unknown; expected 0 to 5.", partition.action);
        return Err(ApiError::new(ErrorCode::InvalidRequest, reason));
    };

    let source_id = partition.source_topic_id;
    let source_start = Offset(partition.source_log_start_offset);
    let expected_end = Offset(partition.expected_end_offset);
    Ok(match action {
        MirrorAction::Follow => MirrorChange::Follow {
            source_id,
            source_start,
        },
        MirrorAction::Reverse => MirrorChange::Reverse {
            source_id,
            source_start,
            expected_end,
        },
        MirrorAction::Stop => MirrorChange::Stop {
            source_id,
            reason: partition.stop_reason.to_string(),
        },
        MirrorAction::Verified => MirrorChange::Verified {
            source_id,
            end: expected_end,
        },
        MirrorAction::Discard => MirrorChange::Discard { expected_end },
        MirrorAction::Promote => MirrorChange::Promote {
            expected_end: Some(expected_end).filter(|end| *end != ANY_END),
        },
    })
}

fn describe(change: &MirrorChange, index: i32) -> String {
    let verb = match change {
        MirrorChange::Follow { .. } => "start",
        MirrorChange::Reverse { .. } => "reverse",
        MirrorChange::Stop { .. } => "stop",
        MirrorChange::Verified { .. } => "verify",
        MirrorChange::Discard { .. } => "discard",
        MirrorChange::Promote { expected_end: None } => "forcibly promote",
        MirrorChange::Promote { .. } => "promote",
    };
    format!("{verb} the mirror of partition {index}")
}
