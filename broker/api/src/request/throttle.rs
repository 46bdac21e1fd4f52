//! Charges requests against client quotas and throttles clients that exceed them (KIP-219).
//!
//! The response is sent immediately with the throttle time. The connection is then muted (not read
//! from) for that long, whether or not the client backs off.
//!
//! If no quotas are set, the cost per request is a few atomic loads.

use super::observe;
use crate::{Broker, RequestContext, ResponseFuture};
use futures_util::future::poll_immediate;
use millrace_process::clock;
use millrace_quota::activity::RequestCounts;
use millrace_quota::{ClientIdentity, Pacing, PacingQueue, QuotaKind, QuotaLimiter};
use millrace_serving::ApiError;
use millrace_wire::ErrorCode;
use millrace_wire::messages as m;
use parking_lot::Mutex;
use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};
use tokio_util::sync::CancellationToken;

/// A request that was admitted in excess of the request quota waits for the quota again after this
/// much thread time. Otherwise one ListOffsets could decompress a batch of every partition.
const ADMITTED_THREAD_TIME: Duration = Duration::from_millis(20);

/// A broker's quota limiter, and the clock that it uses.
#[derive(Debug)]
pub struct Quotas {
    pub limiter: QuotaLimiter,
    started: Instant,
}

impl Quotas {
    pub fn new(limiter: QuotaLimiter) -> Quotas {
        Quotas {
            limiter,
            started: Instant::now(),
        }
    }

    pub fn now_ms(&self) -> u64 {
        u64::try_from(self.started.elapsed().as_millis()).unwrap_or(u64::MAX)
    }
}

/// The time until which a connection is not read from, on the [`Quotas`] clock.
#[derive(Clone, Debug, Default)]
pub struct Mute(Arc<AtomicU64>);

impl Mute {
    fn extend_to(&self, at_ms: u64) {
        self.0.fetch_max(at_ms, Ordering::AcqRel);
    }

    /// Returns the remaining mute time, if any.
    pub fn remaining(&self, quotas: &Quotas) -> Option<Duration> {
        match self.0.load(Ordering::Acquire) {
            0 => None,
            until_ms => {
                let remaining_ms = until_ms.saturating_sub(quotas.now_ms());
                (remaining_ms > 0).then(|| Duration::from_millis(remaining_ms))
            }
        }
    }
}

/// Measures the thread time spent on a request, excluding the time that it waits.
#[derive(Debug, Default)]
pub struct ThreadTimer(Mutex<TimerState>);

#[derive(Debug, Default)]
struct TimerState {
    accumulated: Duration,
    running_since: Option<Instant>,
    charged: Duration,
}

impl ThreadTimer {
    /// Runs `work` and adds its duration to the total.
    pub fn measure<T>(&self, work: impl FnOnce() -> T) -> T {
        self.0.lock().running_since = Some(Instant::now());
        let result = work();
        let mut state = self.0.lock();
        if let Some(running_since) = state.running_since.take() {
            state.accumulated += running_since.elapsed();
        }
        result
    }

    /// Returns the time since the previous call.
    fn take_uncharged(&self) -> Duration {
        let elapsed = self.elapsed();
        elapsed.saturating_sub(std::mem::replace(&mut self.0.lock().charged, elapsed))
    }

    fn elapsed(&self) -> Duration {
        let state = self.0.lock();
        state.accumulated
            + state
                .running_since
                .map_or(Duration::ZERO, |running_since| running_since.elapsed())
    }
}

/// Wraps `future` so that each poll is added to `timer`.
pub fn timed(timer: Arc<ThreadTimer>, mut future: ResponseFuture) -> ResponseFuture {
    Box::pin(poll_fn(move |context| {
        timer.measure(|| future.as_mut().poll(context))
    }))
}

/// The throttling state of one request.
#[derive(Debug, Default)]
pub struct RequestThrottle {
    /// The longest throttle time so far, in milliseconds, and the quota that caused it.
    longest: Mutex<Option<(QuotaKind, u64)>>,
    /// Present only while a request time quota is configured.
    timer: Option<Arc<ThreadTimer>>,
    time_charged: AtomicBool,
    /// Present once the request has entered a work pool in excess of the quota. It holds the thread
    /// time up to which the request may start further turns without waiting for the quota again.
    admitted_until: Mutex<Option<Duration>>,
}

impl RequestThrottle {
    /// Creates the state for a request that starts now.
    pub fn new(broker: &Broker) -> RequestThrottle {
        let is_timed = broker.quotas.limiter.is_enabled(QuotaKind::Request);
        RequestThrottle {
            longest: Mutex::default(),
            timer: is_timed.then(Arc::default),
            time_charged: AtomicBool::new(false),
            admitted_until: Mutex::default(),
        }
    }

    pub fn timer(&self) -> Option<Arc<ThreadTimer>> {
        self.timer.clone()
    }

    fn record(&self, kind: QuotaKind, ms: u64) {
        let mut longest = self.longest.lock();
        if ms > longest.map_or(0, |(_, ms)| ms) {
            *longest = Some((kind, ms));
        }
    }
}

impl RequestContext {
    fn client(&self) -> ClientIdentity<'_> {
        ClientIdentity {
            user: self.caller.access.principal().name(),
            client_id: self.client_id.as_deref().unwrap_or_default(),
            is_administrator: self.memory_holder.is_administrator(),
        }
    }

    /// Charges `bytes` against the quota, and mutes the connection immediately if the quota is
    /// exceeded.
    pub(crate) fn charge_bytes(&self, kind: QuotaKind, bytes: usize) {
        let quotas = &self.broker.quotas;
        if !quotas.limiter.is_enabled(kind) {
            return;
        }
        let now_ms = quotas.now_ms();
        let ms = quotas
            .limiter
            .charge(kind, self.client(), bytes as f64, now_ms);
        if ms > 0 {
            self.throttle.record(kind, ms);
            self.caller.mute.extend_to(now_ms.saturating_add(ms));
        }
    }

    pub(crate) fn refund_bytes(&self, kind: QuotaKind, bytes: usize) {
        let quotas = &self.broker.quotas;
        let now_ms = quotas.now_ms();
        quotas
            .limiter
            .refund(kind, self.client(), bytes as f64, now_ms);
    }

    /// Returns the largest response size that can fit within the quota.
    pub(crate) fn max_bytes(&self, kind: QuotaKind) -> Option<u64> {
        let max = self.broker.quotas.limiter.max_charge(kind, self.client())?;
        Some(max as u64)
    }

    /// Charges the request's thread time and records the throttle time for the response. Only the
    /// first call has an effect.
    pub(crate) fn charge_time(&self) {
        if self.throttle.timer.is_some()
            && !self.throttle.time_charged.swap(true, Ordering::Relaxed)
        {
            self.throttle
                .record(QuotaKind::Request, self.charge_elapsed());
        }
    }

    /// Charges the thread time that has not been charged yet, and returns the throttle time.
    pub(crate) fn charge_elapsed(&self) -> u64 {
        let Some(timer) = &self.throttle.timer else {
            return 0;
        };
        let quotas = &self.broker.quotas;
        let percent = timer.take_uncharged().as_secs_f64() * 100.0;
        if self.throttle.admitted_until.lock().is_some() {
            quotas
                .limiter
                .spend_allowance(self.client(), percent, quotas.now_ms());
        }
        quotas
            .limiter
            .charge(QuotaKind::Request, self.client(), percent, quotas.now_ms())
    }

    /// Waits until a tenant's request quota admits expensive work. Muting is not enough, because it
    /// affects only one connection. Administrators are exempt, so that they can change the quota.
    pub(super) async fn wait_for_request_quota(&self) {
        let Some(timer) = &self.throttle.timer else {
            return;
        };
        let admitted_until = *self.throttle.admitted_until.lock();
        if admitted_until.is_some_and(|until| timer.elapsed() < until)
            || self.memory_holder.is_administrator()
        {
            return;
        }
        let quotas = &self.broker.quotas;
        let Some(queue) = quotas.limiter.pacing_queue(self.client(), quotas.now_ms()) else {
            return;
        };
        let mut passed = pin!(self.pass_pacer(queue, timer));
        if poll_immediate(&mut passed).await.is_none() {
            let started = Instant::now();
            self.caller.waits_for_quota.send_replace(true);
            self.broker.stopping.run_until_cancelled(passed).await;
            self.caller.waits_for_quota.send_replace(false);
            self.record_wait(started.elapsed());
        }
    }

    async fn pass_pacer(&self, queue: PacingQueue, timer: &ThreadTimer) {
        // Only this principal's requests use the queue, so it may be locked in a work pool.
        let _first_in_queue = queue.lock().await;
        let quotas = &self.broker.quotas;
        let granted = loop {
            match quotas.limiter.pace(self.client(), quotas.now_ms()) {
                Pacing::WithinQuota => return,
                Pacing::Admitted => break ADMITTED_THREAD_TIME,
                Pacing::WithinAllowance => break Duration::ZERO,
                Pacing::Wait(wait) => tokio::time::sleep(wait).await,
            }
        };
        *self.throttle.admitted_until.lock() = Some(timer.elapsed() + granted);
    }

    /// Returns whether the request has exceeded a quota so far.
    pub(crate) fn is_throttled(&self) -> bool {
        self.throttle.longest.lock().is_some()
    }

    /// Charges the creation or deletion of `partitions` against the controller mutation quota. From
    /// version `first_strict_version`, an exceeded quota rejects the change. Earlier versions are
    /// only throttled.
    pub(crate) fn charge_mutations(
        &self,
        partitions: usize,
        first_strict_version: i16,
    ) -> Result<(), ApiError> {
        let quotas = &self.broker.quotas;
        let client = self.client();
        let amount = partitions as f64;
        let now_ms = quotas.now_ms();
        if self.version < first_strict_version {
            let ms = quotas
                .limiter
                .charge_mutations_permissive(client, amount, now_ms);
            self.throttle.record(QuotaKind::ControllerMutation, ms);
            return Ok(());
        }
        self.charge_mutations_strict(amount)
    }

    /// Charges the controller mutation quota, or fails while the client exceeds it.
    pub(crate) fn charge_mutations_strict(&self, amount: f64) -> Result<(), ApiError> {
        let quotas = &self.broker.quotas;
        quotas
            .limiter
            .charge_mutations_strict(self.client(), amount, quotas.now_ms())
            .map_err(|ms| {
                self.throttle.record(QuotaKind::ControllerMutation, ms);
                ErrorCode::ThrottlingQuotaExceeded.into()
            })
    }

    /// Returns whether any quota of this kind is configured.
    pub(crate) fn has_quota(&self, kind: QuotaKind) -> bool {
        self.broker.quotas.limiter.is_enabled(kind)
    }
}

/// Charges the encoding of the response, and requests that were malformed or abandoned.
impl Drop for RequestContext {
    fn drop(&mut self) {
        self.charge_elapsed();
    }
}

/// Completes a request: charges its thread time, sets the response's throttle time, and mutes the
/// connection for that long.
pub fn finish(ctx: &RequestContext, response: &mut impl Throttled) {
    ctx.charge_time();
    let ms = mute(ctx);
    if ms > 0 {
        response.set_throttle_time_ms(i32::try_from(ms).unwrap_or(i32::MAX));
    }
}

/// Mutes the connection if the request exceeded a quota, and returns the throttle time in
/// milliseconds. Called directly for requests without a response.
pub fn mute(ctx: &RequestContext) -> u64 {
    let Some((kind, ms)) = *ctx.throttle.longest.lock() else {
        return 0;
    };
    let broker = &ctx.broker;
    // The clock rounds down, and the mute must not be shorter than the reported throttle time.
    let until_ms = (broker.quotas.now_ms() + 1).saturating_add(ms);
    ctx.caller.mute.extend_to(until_ms);

    broker.metrics.throttles.throttled(kind as usize, ms);
    if let Some(client) = &ctx.tracked_client {
        let counts = RequestCounts {
            throttled_ms: ms,
            ..RequestCounts::default()
        };
        client.count(clock::now_ms(), counts);
    }
    tracing::debug!(
        quota = kind.name(),
        ms,
        client_id = observe::truncate_client_id(ctx.client_id.as_ref()),
        address = %ctx.caller.address,
        "client throttled"
    );
    ms
}

/// Applies quota changes from the metadata until `stop` is canceled.
pub async fn watch_quotas(broker: Arc<Broker>, stop: CancellationToken) {
    let mut images = broker.metadata.watch();
    loop {
        let quotas = images.borrow_and_update().quotas.clone();
        broker.quotas.limiter.update(&quotas);
        tokio::select! {
            () = stop.cancelled() => return,
            changed = images.changed() => if changed.is_err() {
                return;
            },
        }
    }
}

/// A response that reports a throttle time, in the versions that have the field.
pub trait Throttled {
    fn set_throttle_time_ms(&mut self, ms: i32);
}

/// Implements [`Throttled`] for responses that have no throttle time field.
macro_rules! unthrottled {
    ($($response:ident),*) => {
        $(impl Throttled for m::$response {
            fn set_throttle_time_ms(&mut self, _: i32) {}
        })*
    };
}

unthrottled!(
    DescribeQuorumResponse,
    SaslAuthenticateResponse,
    SaslHandshakeResponse,
    WriteTxnMarkersResponse
);

macro_rules! throttled {
    ($($response:ident,)*) => {
        $(impl Throttled for m::$response {
            fn set_throttle_time_ms(&mut self, ms: i32) {
                self.throttle_time_ms = ms;
            }
        })*

        #[cfg(test)]
        mod tests {
            use millrace_wire::messages as m;
            use super::*;

            /// Older versions omit the field, and no version fails to encode it.
            #[test]
            fn throttle_time_encodes_in_every_response_version() {
                use m::traits::{Encodable as _, Message as _};
                $({
                    let mut response = m::$response::default();
                    response.set_throttle_time_ms(5);
                    let versions = m::$response::VERSIONS;
                    for version in versions.min..=versions.max {
                        let mut bytes = bytes::BytesMut::new();
                        let encoded = response.encode(&mut bytes, version);
                        assert!(encoded.is_ok(), "{} {version}: {encoded:?}", stringify!($response));
                    }
                })*
            }

            #[test]
            fn metric_labels_match_quota_kind_order() {
                for (index, name) in millrace_common::metrics::THROTTLE_KINDS.into_iter().enumerate() {
                    assert_eq!(QuotaKind::ALL[index].name(), name);
                }
            }

            #[test]
            fn mute_is_never_shortened() {
                let quotas = Quotas::new(QuotaLimiter::new(
                    millrace_quota::QuotaWindows::new(11, 1),
                    millrace_quota::QuotaWindows::new(11, 1),
10,
                    millrace_limits::AllowanceRule::DEFAULT,
                ));
                let mute = Mute::default();
                assert_eq!(mute.remaining(&quotas), None);
                mute.extend_to(1_000_000);
                mute.extend_to(10);
                assert!(mute.remaining(&quotas).is_some_and(|left| left.as_secs() > 900));
            }

            #[test]
            fn timer_counts_only_while_measuring() {
                let timer = ThreadTimer::default();
                let inside = timer.measure(|| {
                    std::thread::sleep(Duration::from_millis(2));
                    timer.elapsed()
                });
                assert!(inside >= Duration::from_millis(2));
                let after = timer.elapsed();
                assert!(after >= inside);
                assert_eq!(timer.elapsed(), after, "the timer is stopped");
            }
        }
    };
}

throttled! {
    AddOffsetsToTxnResponse,
    AddPartitionsToTxnResponse,
    AddRaftVoterResponse,
    AlterBrokerDemotionsResponse,
    AlterBrokerStatesResponse,
    AlterClientQuotasResponse,
    AlterConfigsResponse,
    AlterMirrorsResponse,
    AlterPartitionReassignmentsResponse,
    AlterReplicaLogDirsResponse,
    AlterShareGroupOffsetsResponse,
    AlterTopicPinResponse,
    AlterUserScramCredentialsResponse,
    ApiVersionsResponse,
    ConsumerGroupDescribeResponse,
    ConsumerGroupHeartbeatResponse,
    CreateAclsResponse,
    CreateDelegationTokenResponse,
    CreatePartitionsResponse,
    CreateRestorePointResponse,
    CreateTopicsResponse,
    DeleteAclsResponse,
    DeleteGroupsResponse,
    DeleteRecordsResponse,
    DeleteShareGroupOffsetsResponse,
    DeleteTopicsResponse,
    DescribeAclsResponse,
    DescribeBalancerResponse,
    DescribeCallerResponse,
    DescribeClientQuotasResponse,
    DescribeClientsResponse,
    DescribeClusterResponse,
    DescribeConfigsResponse,
    DescribeDelegationTokenResponse,
    DescribeGroupActivityResponse,
    DescribeGroupsResponse,
    DescribeLogDirsResponse,
    DescribeMirrorsResponse,
    DescribeProducersResponse,
    DescribeRestorePointsResponse,
    DescribeSavedOffsetsResponse,
    DescribeShareGroupOffsetsResponse,
    DescribeStorageResponse,
    DescribeTopicPartitionsResponse,
    DescribeTopicTrafficResponse,
    DescribeTransactionsResponse,
    DescribeUserScramCredentialsResponse,
    DiscardDamagedRecordsResponse,
    ElectLeadersResponse,
    EndTxnResponse,
    ExpireDelegationTokenResponse,
    FetchResponse,
    FindCoordinatorResponse,
    GetTelemetrySubscriptionsResponse,
    HeartbeatResponse,
    IncrementalAlterConfigsResponse,
    InitProducerIdResponse,
    JoinGroupResponse,
    LeaveGroupResponse,
    ListConfigResourcesResponse,
    ListDeletedTopicsResponse,
    ListGroupsResponse,
    ListOffsetsResponse,
    ListPartitionReassignmentsResponse,
    ListTransactionsResponse,
    MetadataResponse,
    MirrorAppendResponse,
    OffsetCommitResponse,
    OffsetDeleteResponse,
    OffsetFetchResponse,
    OffsetForLeaderEpochResponse,
    ProduceResponse,
    PurgeTopicResponse,
    PushTelemetryResponse,
    ReleasePrincipalResponse,
    RemoveRaftVoterResponse,
    RenewDelegationTokenResponse,
    ShareAcknowledgeResponse,
    ShareFetchResponse,
    ShareGroupDescribeResponse,
    ShareGroupHeartbeatResponse,
    StreamsGroupDescribeResponse,
    StreamsGroupHeartbeatResponse,
    SyncGroupResponse,
    TxnOffsetCommitResponse,
    UndeleteTopicResponse,
    UnregisterBrokerResponse,
    UpdateFeaturesResponse,
    UpdateRaftVoterResponse,
}
