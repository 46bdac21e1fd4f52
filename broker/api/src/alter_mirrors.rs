//! AlterMirrors (a Millrace extension): makes partitions mirrors, stops them or promotes them.

use super::api_error::ApiError;
use super::init_producer_id::skip_to_unique_ids;
use super::mirrors::{Submission, authorized_leader, await_end};
use super::{Reply, RequestContext, code, text, topics};
use millrace_common::ids::Offset;
use millrace_metadata::acls::ResourceType;
use millrace_partition::mirror::{MirrorChange, MirrorCommand};
use millrace_process::clock;
use millrace_security::AuditedChange;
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
) -> Submission {
    let name: &str = &partition.topic;
    let handle = authorized_leader(ctx, name, partition.partition)?.handle;
    let change = parse(partition)?;
    if matches!(
        change,
        MirrorChange::Follow { .. } | MirrorChange::Reverse { .. }
    ) {
        skip_to_unique_ids(&ctx.broker, deadline).await?;
    }

    let slot = ctx
        .broker
        .reserve_raft_command(&ctx.memory_holder, deadline)
        .await?;

    // A tenant can repeat a change that has no effect, so its audit line is rate-limited.
    let now_ms = clock::now_ms();
    let current = handle.view().mirror().map(|status| status.state);
    let log_end = handle.positions().log_end;
    let description = describe(&change, partition.partition);
    let started = match change.next_state(current.as_ref(), &handle.config(), log_end, now_ms) {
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
    Ok(audited)
}

/// Returns the end of the log once the change is in effect. A new mirror and a promotion cause an
/// election, before which the partition accepts no records.
async fn await_change(
    ctx: &RequestContext,
    partition: &AlterMirrorsPartition,
    submission: Submission,
    deadline: Instant,
) -> Result<Offset, ApiError> {
    let end = await_end(submission, deadline).await?;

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
        Err(_) => topics::leader_elsewhere(&ctx.broker, topic, index).map(|(_, epoch)| epoch),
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
        let reason = format!("Action {} is unknown; expected 0 to 3.", partition.action);
        return Err(ApiError::new(ErrorCode::InvalidRequest, reason));
    };

    let source_id = partition.source_topic_id;
    let expected_end = Offset(partition.expected_end_offset);
    Ok(match action {
        MirrorAction::Follow => MirrorChange::Follow {
            source_id,
            source_start: Offset(partition.source_log_start_offset),
        },
        MirrorAction::Reverse => MirrorChange::Reverse {
            source_id,
            expected_end,
        },
        MirrorAction::Stop => MirrorChange::Stop {
            source_id,
            reason: partition.stop_reason.to_string(),
        },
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
        MirrorChange::Promote { expected_end: None } => "forcibly promote",
        MirrorChange::Promote { .. } => "promote",
    };
    format!("{verb} the mirror of partition {index}")
}
