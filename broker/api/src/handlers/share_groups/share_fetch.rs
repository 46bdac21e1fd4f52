//! ShareFetch: acknowledges records, and acquires further ones for a member of a share group.

use super::request::{requested_ranges, session_key};
use super::response::fill_response;
use crate::handlers::records::fetch::{
    MAX_WAIT, PARTITION_BYTES, reserve_wait, wait_unless_stopping,
};
use crate::{FramePart, Reply, RequestContext, text};
use futures_util::future::join;
use millrace_common::recent::RecordTraffic;
use millrace_delivery::{
    FINAL_EPOCH, FetchResults, INITIAL_EPOCH, MAX_FETCH_STATE_BYTES, PartitionId,
    PendingAcknowledgements, ShareFetch, ShareSession,
};
use millrace_quota::QuotaKind;
use millrace_serving::ApiError;
use millrace_share::{AcquireLimits, AcquiredRange};
use millrace_wire::ErrorCode;
use millrace_wire::messages::share_fetch_response::{
    AcquiredRecords, NodeEndpoint, PartitionData, ShareFetchableTopicResponse,
};
use millrace_wire::messages::{ShareFetchRequest, ShareFetchResponse};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// The acquire mode in which MaxRecords is exact (KIP-1206).
const RECORD_LIMIT_MODE: i8 = 1;

/// The longest delay of SHARE_SESSION_LIMIT_REACHED. A slot can become free at any moment, so a
/// client with a long MaxWaitMs must not wait that long for its next attempt.
const MAX_SESSION_LIMIT_DELAY: Duration = Duration::from_millis(500);

/// A request whose changes to the session and whose acknowledgements have been applied.
struct StartedRequest {
    session: Arc<ShareSession>,
    /// The partitions to fetch.
    ids: Vec<PartitionId>,
    pending: PendingAcknowledgements,
}

pub async fn handle(ctx: &RequestContext, request: ShareFetchRequest) -> Reply<ShareFetchResponse> {
    // ShareFetch has no field for the rack.
    ctx.set_consumer_rack("");

    let is_initial = request.share_session_epoch == INITIAL_EPOCH;
    let mut wait = Duration::from_millis(non_negative(request.max_wait_ms)).min(MAX_WAIT);
    let min_bytes = non_negative(request.min_bytes);
    let max_bytes = non_negative(request.max_bytes.min(ctx.broker.config().fetch_max_bytes))
        .min(ctx.max_bytes(QuotaKind::Fetch).unwrap_or(u64::MAX));
    let mut limits = AcquireLimits {
        max_records: request.max_records.into(),
        batch_size: request.batch_size.into(),
        is_record_limit: request.share_acquire_mode == RECORD_LIMIT_MODE,
        max_state_bytes: MAX_FETCH_STATE_BYTES,
    };

    let started = start(ctx, &request);
    ctx.release_request(request);
    let StartedRequest {
        session,
        ids,
        pending,
    } = match started {
        Ok(started) => started,
        Err(error) => return fail(ctx, error, wait).await,
    };

    let bytes = PARTITION_BYTES * (ids.len() + pending.partition_count());
    let _waiting = match reserve_wait(ctx, bytes, size_of_val(&ids[..]), &mut wait).await {
        Ok(waiting) => waiting,
        Err(error) => return error.into(),
    };

    let config = ctx.broker.share.group_config(&session.key.group);
    if let Some(max_records) = config.fetch_max_records {
        limits.max_records = limits.max_records.min(max_records.get().into());
        limits.is_record_limit = true;
    }

    // Withholding acquired records would use up a delivery, so the quota is checked beforehand.
    ctx.charge_bytes(QuotaKind::Fetch, 0);
    if ctx.is_throttled() {
        limits.max_records = 0;
    }

    let fetch = ShareFetch {
        service: &ctx.broker.share,
        request: ctx,
        session: &session,
        min_bytes,
        max_bytes,
        limits,
        received_at: ctx.received_at,
        deadline: Instant::now() + wait,
    };
    let (acknowledged, fetched) = join(pending.wait(), fetch.run(&ids)).await;

    // Only the first response of a session lists the partitions that have nothing to report.
    let mut partitions: BTreeMap<PartitionId, PartitionData> = BTreeMap::new();
    if is_initial {
        partitions.extend(ids.iter().map(|id| (*id, PartitionData::default())));
    }
    for (id, result) in acknowledged {
        let data = partitions.entry(id).or_default();
        if let Err(error) = result {
            data.acknowledge_error_code = error.code.code();
            data.acknowledge_error_message = Some(text(error.message));
        }
    }
    build_response(ctx, &session.key.group, partitions, fetched)
}

fn start(ctx: &RequestContext, request: &ShareFetchRequest) -> Result<StartedRequest, ApiError> {
    let key = session_key(ctx, request.group_id.as_ref(), request.member_id.as_ref())?;
    let epoch = request.share_session_epoch;
    let mut requested = requested_ranges!(request);
    let has_acknowledgements = requested.values().any(|ranges| !ranges.is_empty());
    validate(request, has_acknowledgements)?;

    let service = &ctx.broker.share;
    let session = match epoch {
        INITIAL_EPOCH => service.open_session(&ctx.holder(), &ctx.caller.closing, key)?,
        _ => service.continue_session(&key, epoch)?,
    };
    let forgotten = request.forgotten_topics_data.iter().flat_map(|forgotten| {
        let topic = forgotten.topic_id;
        forgotten
            .partitions
            .iter()
            .map(move |&index| PartitionId { topic, index })
    });
    let mut ids = session.update_partitions(service, requested.keys().copied(), forgotten)?;
    if epoch == FINAL_EPOCH || request.is_renew_ack {
        ids = Vec::new();
    }

    // As in Kafka, one acknowledgement gives every listed partition a result.
    if !has_acknowledgements {
        requested.clear();
    }
    let pending = PendingAcknowledgements::apply(
        service,
        ctx,
        &session,
        epoch,
        requested,
        request.is_renew_ack,
    );
    Ok(StartedRequest {
        session,
        ids,
        pending,
    })
}

fn validate(request: &ShareFetchRequest, has_acknowledgements: bool) -> Result<(), ApiError> {
    let limits = [
        request.max_wait_ms,
        request.min_bytes,
        request.max_bytes,
        request.max_records,
    ];
    let reason = if request.is_renew_ack && limits != [0; 4] {
        "With IsRenewAck, the fields MaxWaitMs, MinBytes, MaxBytes and MaxRecords must be 0."
    } else if request.share_session_epoch == INITIAL_EPOCH && has_acknowledgements {
        "The request that opens a share session cannot acknowledge records."
    } else {
        return Ok(());
    };
    Err(ApiError::new(ErrorCode::InvalidRequest, reason))
}

async fn fail(ctx: &RequestContext, error: ApiError, wait: Duration) -> Reply<ShareFetchResponse> {
    // Clients retry this error without a backoff, so Kafka delays it too.
    if error.code == ErrorCode::ShareSessionLimitReached {
        let delay = sleep(wait.min(MAX_SESSION_LIMIT_DELAY));
        wait_unless_stopping(ctx, ctx.caller.closing.run_until_cancelled(delay)).await;
    }
    let response = ShareFetchResponse::default()
        .with_error_code(error.code.code())
        .with_error_message(Some(text(error.message)));
    Reply::Response(response)
}

fn build_response(
    ctx: &RequestContext,
    group: &str,
    mut partitions: BTreeMap<PartitionId, PartitionData>,
    fetched: FetchResults,
) -> Reply<ShareFetchResponse> {
    let mut records = BTreeMap::new();
    for (id, result) in fetched {
        let data = partitions.entry(id).or_default();
        match result {
            Ok(acquired) => {
                ctx.charge_bytes(QuotaKind::Fetch, acquired.records.len());
                count_fetched(ctx, id, acquired.records.len());
                data.acquired_records = acquired.ranges.iter().map(acquired_records).collect();
                records.insert(id, FramePart::Ready(acquired.records));
            }
            Err(error) => {
                data.error_code = error.code.code();
                data.error_message = Some(text(error.message));
            }
        }
    }
    let parts = partitions
        .keys()
        .map(|id| records.remove(id).unwrap_or_default())
        .collect();

    let config = ctx.broker.share.group_config(group);
    let mut response = ShareFetchResponse::default();
    response.acquisition_lock_timeout_ms = config.record_lock_duration_ms as i32;
    fill_response!(
        ctx,
        response,
        ShareFetchableTopicResponse,
        NodeEndpoint,
        partitions,
        error_code,
        acknowledge_error_code
    );
    Reply::WithRecords(response, parts)
}

fn count_fetched(ctx: &RequestContext, id: PartitionId, bytes: usize) {
    let hosted = ctx.broker.replicas.hosted();
    if let Some(topic) = hosted.topic_by_id(&id.topic)
        && let Some(replica) = topic.partition(id.index)
    {
        ctx.count_traffic(topic, replica, RecordTraffic::fetched(bytes));
    }
}

fn acquired_records(range: &AcquiredRange) -> AcquiredRecords {
    AcquiredRecords::default()
        .with_first_offset(range.offsets.start.0)
        .with_last_offset(range.offsets.end.0 - 1)
        .with_delivery_count(range.delivery_count)
}

fn non_negative(value: i32) -> u64 {
    u64::try_from(value).unwrap_or(0)
}
