//! MirrorAppend (a Millrace extension): appends another cluster's batches at their own offsets.
//!
//! Like Produce, the requests of a connection are pipelined and take effect in order.

use super::helpers::{Submission, authorized_leader, await_end};
use crate::{Reply, RequestContext, code, text};
use millrace_common::ids::Offset;
use millrace_common::recent::RecordTraffic;
use millrace_metadata::acls::{Operation, ResourceType};
use millrace_partition::PartitionRejection;
use millrace_partition::mirror::{MirrorAppend, MirrorCommand, SourceLog};
use millrace_process::clock;
use millrace_quota::QuotaKind;
use millrace_raft::RaftError;
use millrace_replica::{Backpressure, MAX_BACKPRESSURE_DELAY};
use millrace_serving::{ApiError, RAFT_SLOT_TIMEOUT};
use millrace_wire::batch;
use millrace_wire::messages::mirror_append_request::MirrorAppendPartition;
use millrace_wire::messages::mirror_append_response::MirrorAppendResult;
use millrace_wire::messages::{MirrorAppendRequest, MirrorAppendResponse};
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep_until};

pub async fn handle(
    ctx: &RequestContext,
    request: MirrorAppendRequest,
) -> Reply<MirrorAppendResponse> {
    ctx.charge_bytes(QuotaKind::Produce, ctx.request_bytes);
    let deadline = ctx.deadline(request.timeout_ms);

    wait_for(ctx, &ctx.caller.backpressure).await;
    let mut submissions = Vec::with_capacity(request.partitions.len());
    for partition in &request.partitions {
        submissions.push(submit(ctx, partition).await);
    }
    ctx.mark_started();

    let mut response = MirrorAppendResponse::default();
    for (partition, submission) in request.partitions.into_iter().zip(submissions) {
        let result = MirrorAppendResult::default()
            .with_topic(partition.topic)
            .with_partition(partition.partition);
        let result = match await_end(submission, deadline).await {
            Ok(end) => result.with_end_offset(end.0),
            Err(error) => result
                .with_error_code(code(error.code))
                .with_error_message(Some(text(error.message))),
        };
        response.partitions.push(result);
    }
    Reply::Response(response)
}

async fn wait_for(ctx: &RequestContext, backpressure: &Backpressure) {
    if let Some(resume_at) = backpressure.resume_at(std::time::Instant::now) {
        let latest = ctx.received_at + MAX_BACKPRESSURE_DELAY;
        sleep_until(Instant::from_std(resume_at).min(latest)).await;
    }
}

async fn submit(ctx: &RequestContext, partition: &MirrorAppendPartition) -> Submission {
    // Any append can move the log start, which deletes records.
    ctx.authorize(Operation::Delete, ResourceType::Topic, &partition.topic)?;
    let leader = authorized_leader(ctx, &partition.topic, partition.partition)?;

    // The batches are not decompressed, so they bypass the limits that protect the cleaner from a
    // producer. A tenant that only administers its own topics must therefore not append.
    ctx.authorize_cluster(Operation::Create)?;

    // Wait as a producer does, for a follower that is catching up and for the raft worker's queue.
    wait_for(ctx, leader.handle.backpressure()).await;
    let slot = ctx
        .broker
        .replica_access
        .reserve_raft_command(&ctx.memory_holder, ctx.received_at + RAFT_SLOT_TIMEOUT)
        .await?;

    let batches = partition.records.clone().unwrap_or_default();
    let bytes = batches.len();
    let records: u64 = batch::headers(&batches)
        .map(|header| u64::from(header.record_count))
        .sum();
    let batch_count = batch::headers(&batches).count() as u64;
    let source = SourceLog {
        topic_id: partition.source_topic_id,
        start: Offset(partition.source_log_start_offset),
        end: Offset(partition.source_end_offset),
    };
    let expected_end = Offset(partition.expected_end_offset);
    let mut append = MirrorAppend::new(source, expected_end, batches, clock::now_ms())
        .map_err(RaftError::<PartitionRejection>::Rejected)?;
    append.needs_verification = partition.needs_verification;

    let (sender, receiver) = oneshot::channel();
    let counters = leader.topic.counters.clone();
    let voters = leader.topic.required_voters(partition.partition);
    let traffic = RecordTraffic {
        produced_batches: batch_count,
        ..RecordTraffic::produced(bytes, records)
    };
    ctx.count_traffic(&leader.topic, &leader.handle, traffic);
    leader.handle.count_produced(bytes);
    leader
        .handle
        .charge_for_backlog(&ctx.caller.backpressure, bytes);
    leader
        .handle
        .submit_mirror(MirrorCommand::Append(append), voters, move |result| {
            drop(slot);
            if result.is_ok() && bytes > 0 {
                counters.produced(bytes, records);
            }
            // The receiver is gone after a timeout.
            let _ = sender.send(result.map_err(ApiError::from));
        });
    Ok(receiver)
}
