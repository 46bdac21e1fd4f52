//! Produce: appends one record batch to each partition in the request.
//!
//! All appends of a request are submitted to the replica engine before
//! [`RequestContext::mark_started`] is called. Pipelined requests on a connection are therefore
//! appended in order, even while several of them wait for the disk. Transactional batches
//! that must wait for their coordinator are the exception: see `transactional.rs`.

mod early_batches;
mod records;
mod rejection;
mod single_batch;
mod transactional;

pub use early_batches::EarlyBatches;
pub use transactional::DeferredAppends;

use crate::request::work::Executor;
use crate::{Broker, Reply, RequestContext};
use bytes::Bytes;
use millrace_cluster::reconcile::HostedTopic;
use millrace_common::ports::Ack;
use millrace_common::recent::RecordTraffic;
use millrace_limits::Holder;
use millrace_metadata::acls::{Operation, ResourceType};
use millrace_metadata::is_internal;
use millrace_partition::{AppendInfo, AppendOrigin, TransactionGuard};
use millrace_process::clock;
use millrace_quota::QuotaKind;
use millrace_raft::RaftError;
use millrace_replica::{AppendError, Backpressure, MAX_BACKPRESSURE_DELAY};
use millrace_serving::RAFT_SLOT_TIMEOUT;
use millrace_serving::topics::{self, LocalReplica};
use millrace_wire::batch;
use millrace_wire::batch::NO_TIMESTAMP;
use millrace_wire::messages::produce_request::{PartitionProduceData, TopicProduceData};
use millrace_wire::messages::produce_response::{
    LeaderIdAndEpoch, NodeEndpoint, PartitionProduceResponse, TopicProduceResponse,
};
use millrace_wire::messages::{BrokerId, ProduceRequest, ProduceResponse, TopicName, Uuid};
use millrace_wire::{Batch, ErrorCode};
use records::{BatchPolicy, BatchValidator};
use rejection::ProduceRejection;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::time::Instant;
use transactional::{TransactionalAppends, TransactionalBatch};

/// The first version that identifies topics by ID.
const FIRST_VERSION_WITH_TOPIC_IDS: i16 = 13;

/// Maximum wait for the new leader to be known after a leadership change, which takes a few
/// milliseconds. A client that gets a leader hint retries there at once. Without one, it backs off
/// for longer and refreshes its metadata.
const NEW_LEADER_WAIT_TIMEOUT: Duration = Duration::from_millis(250);

/// The maximum number of invalid records that one response lists, over all partitions. Their
/// messages fit in the part of a response that needs no reservation.
const MAX_RECORD_ERRORS: usize = 100;

/// The state of one partition's append: rejected, or submitted and awaiting its result.
enum AppendState {
    Rejected {
        rejected: ProduceRejection,
        log_start: Option<i64>,
    },
    Submitted {
        leader_replica: Box<LocalReplica>,
        completion: oneshot::Receiver<Result<AppendInfo, AppendError>>,
        /// When to stop waiting for replication.
        deadline: Option<Instant>,
    },
    /// A transactional batch, which gets one of the other states once it is verified.
    Deferred(oneshot::Receiver<AppendState>),
}

pub async fn handle(ctx: &RequestContext, request: ProduceRequest) -> Reply<ProduceResponse> {
    // Charge the quota before any wait, because the connection may read its next request before
    // this one completes.
    ctx.charge_bytes(QuotaKind::Produce, ctx.request_bytes);

    let acks = request.acks;
    let hosting = ctx.broker.replicas.hosted();
    let mut now_ms = clock::now_ms();
    // As in Kafka, a timeout of zero or less expires immediately.
    let timeout = Duration::from_millis(u64::try_from(request.timeout_ms).unwrap_or(0));
    let mut record_errors_left = MAX_RECORD_ERRORS;

    // Without an authorized ID, every transactional batch is rejected.
    let transactional_id = request.transactional_id.as_deref().filter(|id| {
        ctx.authorize(Operation::Write, ResourceType::TransactionalId, id)
            .is_ok()
    });
    let access = if transactional_id.is_none() && transactional::has_transactional_batch(&request) {
        Err(ErrorCode::TransactionalIdAuthorizationFailed)
    } else {
        Ok(())
    };

    let mut transactional = TransactionalAppends::new(transactional_id, ctx.version);
    let by_id = ctx.version >= FIRST_VERSION_WITH_TOPIC_IDS;
    let mut validator = BatchValidator::new(&ctx.broker.memory.codecs, ctx.request_bytes);
    let executor = ctx.executor();
    let mut backpressure_deadline = None;
    // The connection reads no further request during such a wait, so it slows `acks=0` too.
    let mut wait_for = async |backpressure: &Backpressure| {
        let resume_at = backpressure.resume_at(std::time::Instant::now)?;
        let deadline = *backpressure_deadline
            .get_or_insert_with(|| Instant::now() + MAX_BACKPRESSURE_DELAY.min(timeout / 2));
        tokio::time::sleep_until(Instant::from_std(resume_at).min(deadline)).await;
        Some(clock::now_ms())
    };
    now_ms = wait_for(&ctx.caller.backpressure).await.unwrap_or(now_ms);
    let slot_deadline = Instant::now() + RAFT_SLOT_TIMEOUT;

    // Start every append before waiting for the result of any.
    let mut started = Vec::with_capacity(request.topic_data.len());
    for topic in request.topic_data {
        let TopicProduceData {
            name,
            topic_id,
            partition_data,
            ..
        } = topic;
        let found = access
            .and_then(|()| ctx.authorize_records(Operation::Write, &name, &topic_id, by_id))
            .and_then(|()| topics::find(&hosting, &name, &topic_id, by_id));
        let mut appends = Vec::with_capacity(partition_data.len());
        for data in partition_data {
            let index = data.index;
            let handle = found.ok().and_then(|topic| topic.partition(index));
            if let Some(handle) = handle {
                now_ms = wait_for(handle.backpressure()).await.unwrap_or(now_ms);
            }

            ctx.caller.early_batches.lock().track(
                name.as_str(),
                topic_id,
                &data,
                handle.map(|handle| handle.view()),
                &ctx.memory_holder,
            );

            let params = AppendParams {
                holder: ctx.memory_holder.clone(),
                acks,
                now_ms,
                timeout,
                slot_deadline,
            };
            let mut state =
                start_append(ctx, found, data, params, &mut validator, &mut transactional).await;
            if let AppendState::Rejected { rejected, .. } = &mut state {
                record_errors_left -= rejected.truncate_record_errors(record_errors_left);
            }
            appends.push((index, state));
        }
        started.push((name, topic_id, appends));
    }

    transactional.submit(ctx).await;
    ctx.move_to(executor).await;
    ctx.mark_started();
    if acks == 0 {
        return unacknowledged(started);
    }

    let mut response = ProduceResponse::default();
    let mut has_leader_hints = false;
    // One deadline is shared by all partitions.
    let hint_deadline = Instant::now() + NEW_LEADER_WAIT_TIMEOUT;
    for (name, topic_id, appends) in started {
        let mut topic = TopicProduceResponse::default();
        topic.partition_responses.reserve(appends.len());
        // Await the results in order. Later appends complete while the first is awaited, which
        // saves wakeups.
        for (index, state) in appends {
            topic
                .partition_responses
                .push(finish_append(index, state).await);
        }

        let misdirected = topic
            .partition_responses
            .iter_mut()
            .filter(|entry| entry.error_code == ErrorCode::NotLeaderOrFollower.code());
        for partition in misdirected {
            // Include the current leader, if known (KIP-951).
            let Ok(topic) = topics::find(&hosting, &name, &topic_id, by_id) else {
                continue;
            };
            let new_leader = topics::await_new_leader(
                ctx.broker.replicas.cluster(),
                topic,
                partition.index,
                hint_deadline,
            );
            if let Some((leader, epoch)) = new_leader.await {
                let mut current = LeaderIdAndEpoch::default();
                current.leader_id = BrokerId(leader);
                current.leader_epoch = epoch;
                partition.current_leader = current;
            }
        }
        has_leader_hints |= topic
            .partition_responses
            .iter()
            .any(|partition| partition.current_leader.leader_id.0 >= 0);

        match ctx.version {
            FIRST_VERSION_WITH_TOPIC_IDS.. => topic.topic_id = topic_id,
            _ => topic.name = name,
        }
        response.responses.push(topic);
    }

    if has_leader_hints && ctx.version >= 10 {
        response.node_endpoints = endpoints(ctx);
    }
    Reply::Response(response)
}

/// Completes an `acks=0` request, which has no response. If any batch was rejected, the connection
/// is closed to signal the failure.
fn unacknowledged(
    started: Vec<(TopicName, Uuid, Vec<(i32, AppendState)>)>,
) -> Reply<ProduceResponse> {
    for (name, _, appends) in started {
        for (partition, state) in appends {
            if let AppendState::Rejected { rejected, .. } = state {
                let ProduceRejection { code, reason, .. } = rejected;
                return Reply::Close(format!(
                    "records for {}-{partition} with acks=0 were rejected: {code}: {reason}",
                    &**name
                ));
            }
        }
    }
    Reply::NoResponse
}

/// The request parameters that apply to all partitions.
struct AppendParams {
    holder: Holder,
    acks: i16,
    now_ms: i64,
    timeout: Duration,
    /// When to stop waiting for the holder's allowance of the raft commands.
    slot_deadline: Instant,
}

async fn start_append(
    ctx: &RequestContext,
    topic: Result<&Arc<HostedTopic>, ErrorCode>,
    data: PartitionProduceData,
    params: AppendParams,
    validator: &mut BatchValidator<'_>,
    transactional: &mut TransactionalAppends,
) -> AppendState {
    let index = data.index;
    let (leader_replica, batch, ack) = match check(ctx, topic, data, params.acks) {
        Ok(checked) => checked,
        Err(rejected) => {
            let retriable = [ErrorCode::NotLeaderOrFollower, ErrorCode::NotEnoughReplicas];
            if retriable.contains(&rejected.code)
                && let Some(handle) = topic.ok().and_then(|topic| topic.partition(index))
            {
                handle.view().record_retriable_rejection();
            }
            return AppendState::Rejected {
                rejected,
                log_start: None,
            };
        }
    };

    let policy = BatchPolicy::for_topic(
        &leader_replica.topic.config,
        params.now_ms,
        clock::system_ms(),
    );
    let producer = batch.as_ref().ok().and_then(transactional::producer_of);
    let offload = ctx.move_to(Executor::RequestPool);
    let validated = match batch {
        Ok(batch) => {
            validator
                .validate(batch, policy, &ctx.memory_holder, offload)
                .await
        }
        Err(rejected) => Err(rejected),
    };
    if validated
        .as_ref()
        .is_err_and(|rejected| rejected.code == ErrorCode::RequestTimedOut)
    {
        leader_replica
            .handle
            .view()
            .record_retriable_rejection_of(Some(&params.holder));
    }

    if let Ok(batch) = &validated {
        let handle = &leader_replica.handle;
        handle.charge_for_backlog(&ctx.caller.backpressure, batch.len());
    }

    // A client is shown with what it sends, and a partition with what it accepts.
    if let (Ok(batch), Some(client)) = (&validated, &ctx.tracked_client) {
        let records = batch::headers(batch).map(|header| u64::from(header.record_count));
        let traffic = RecordTraffic::produced(batch.len(), records.sum());
        client.count_traffic(params.now_ms, &leader_replica.topic.topic.name, traffic);
    }

    match validated {
        Err(rejected) => AppendState::Rejected {
            rejected,
            log_start: Some(leader_replica.handle.positions().log_start.0),
        },
        Ok(batch) => match producer {
            None => {
                let guard = TransactionGuard::None;
                append(&ctx.broker, leader_replica, batch, ack, params, guard).await
            }
            Some(producer) => transactional.add(
                producer,
                TransactionalBatch {
                    leader_replica,
                    index,
                    batch,
                    ack,
                    params,
                },
            ),
        },
    }
}

/// Submits a batch to the replica engine.
async fn append(
    broker: &Broker,
    leader_replica: LocalReplica,
    batch: Bytes,
    ack: Ack,
    params: AppendParams,
    guard: TransactionGuard,
) -> AppendState {
    let slot = broker
        .replica_access
        .reserve_raft_command(&params.holder, params.slot_deadline);
    let slot = match slot.await {
        Ok(slot) => slot,
        Err(failure) => {
            leader_replica
                .handle
                .view()
                .record_retriable_rejection_of(Some(&params.holder));
            return AppendState::Rejected {
                rejected: AppendError::Failed(failure).into(),
                log_start: None,
            };
        }
    };

    let (sender, completion) = oneshot::channel();
    let counters = leader_replica.topic.counters.clone();
    let recent = leader_replica.handle.recent_traffic().clone();
    let bytes = batch.len();
    leader_replica.handle.count_produced(bytes);
    let is_replicated = leader_replica.handle.members().len() > 1;
    leader_replica.handle.submit_append(
        AppendOrigin::Client,
        batch,
        params.now_ms,
        ack,
        |append| {
            append
                .with_guard(guard)
                .charged_to(params.holder, broker.active_producers.clone())
                .holding_while_queued(slot)
        },
        move |result| {
            if let Ok(appended) = &result {
                let records = appended.last_offset.0 - appended.base_offset.0 + 1;
                counters.produced(bytes, records.unsigned_abs());
                let traffic = RecordTraffic::produced(bytes, records.unsigned_abs());
                recent.lock().add(clock::now_ms(), traffic);
            }
            // The receiver is gone with `acks=0` or after the request timed out.
            let _ = sender.send(result);
        },
    );

    // As in Kafka, the timeout bounds the wait for other replicas, not the local disk write.
    let deadline = match ack {
        Ack::Committed { .. } if is_replicated => Some(Instant::now() + params.timeout),
        Ack::Committed { .. } | Ack::Persisted | Ack::Proposed => None,
    };
    AppendState::Submitted {
        leader_replica: Box::new(leader_replica),
        completion,
        deadline,
    }
}

type CheckedAppend = (LocalReplica, Result<Batch, ProduceRejection>, Ack);

/// Validates everything except the records. A batch error is returned inside the result, so that
/// topic and partition errors take precedence.
fn check(
    ctx: &RequestContext,
    topic: Result<&Arc<HostedTopic>, ErrorCode>,
    data: PartitionProduceData,
    acks: i16,
) -> Result<CheckedAppend, ProduceRejection> {
    let is_denied = matches!(topic, Err(ErrorCode::TopicAuthorizationFailed));
    if !is_denied && !(-1..=1).contains(&acks) {
        return Err(ErrorCode::InvalidRequiredAcks.into());
    }

    let topic = topic?;
    let leader_replica = topics::leader_replica(topic, data.index, -1)?;
    let batch = single_batch::decode_single_batch(ctx.version, data.records.unwrap_or_default());
    if is_internal(&topic.topic.name) {
        let reason = format!(
            "Topic '{}' is internal, so clients cannot produce to it.",
            topic.topic.name
        );
        return Err(ProduceRejection::without_log_start(
            ErrorCode::InvalidTopicException,
            reason,
        ));
    }

    let partition = &topic.topic.partitions[data.index as usize];
    let min_isr = topic.required_voters(data.index);
    if acks == -1 && min_isr > 1 {
        let announced = ctx.broker.replicas.cluster().leaders().get(partition.group);
        let in_sync = announced.map_or(1, |lead| lead.in_sync.len());
        if in_sync < min_isr {
            let reason = format!(
                "{in_sync} replica(s) are in sync, but min.insync.replicas requires {min_isr} for \
                 partition {}-{}.",
                topic.topic.name, data.index
            );
            return Err(ProduceRejection::without_log_start(
                ErrorCode::NotEnoughReplicas,
                reason,
            ));
        }
    }

    let ack = match acks {
        0 => Ack::Proposed,
        1 => Ack::Persisted,
        // `min_isr` is capped at the replica count, or the append would wait forever.
        _ => Ack::Committed { voters: min_isr },
    };
    Ok((leader_replica, batch, ack))
}

async fn finish_append(index: i32, mut state: AppendState) -> PartitionProduceResponse {
    if let AppendState::Deferred(verified) = &mut state
        && let Ok(verified) = verified.await
    {
        state = verified;
    }
    let (leader_replica, completion, deadline) = match state {
        // The broker is shutting down.
        AppendState::Deferred(_) => {
            return ProduceRejection::from(ErrorCode::NotLeaderOrFollower)
                .into_response(index, None);
        }
        AppendState::Rejected {
            rejected,
            log_start,
        } => return rejected.into_response(index, log_start),
        AppendState::Submitted {
            leader_replica,
            completion,
            deadline,
        } => (leader_replica, completion, deadline),
    };
    let completion = match deadline {
        None => Ok(completion.await),
        Some(deadline) => tokio::time::timeout_at(deadline, completion).await,
    };
    let rejected = match completion {
        Ok(Ok(Ok(appended))) => return success_response(index, &appended),
        Ok(Ok(Err(error))) => ProduceRejection::from(error),
        Ok(Err(_)) => AppendError::Failed(RaftError::Stopped).into(),
        Err(_) => ErrorCode::RequestTimedOut.into(),
    };
    let positions = leader_replica.handle.positions();
    rejected.into_response(index, Some(positions.log_start.0))
}

fn success_response(index: i32, appended: &AppendInfo) -> PartitionProduceResponse {
    let mut response = PartitionProduceResponse::default();
    response.index = index;
    response.base_offset = appended.base_offset.0;
    response.log_append_time_ms = appended.log_append_time_ms.unwrap_or(NO_TIMESTAMP);
    response.log_start_offset = appended.log_start.0;
    response
}

fn endpoints(ctx: &RequestContext) -> Vec<NodeEndpoint> {
    let brokers = crate::handlers::topics::metadata::brokers(ctx);
    let endpoint = |broker: millrace_wire::messages::metadata_response::MetadataResponseBroker| {
        let mut endpoint = NodeEndpoint::default();
        endpoint.node_id = broker.node_id;
        endpoint.host = broker.host;
        endpoint.port = broker.port;
        endpoint.rack = broker.rack;
        endpoint
    };
    brokers.into_iter().map(endpoint).collect()
}
