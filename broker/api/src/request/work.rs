//! Moves expensive requests off the runtime's threads. See docs/design/work.md.
//!
//! A request starts on the runtime. After [`RequestContext::move_to`], each poll of its future is a
//! job in a [`WorkPool`], so decoding, the handler and encoding all run in the caller's turn.
//!
//! **Invariant:** a request in a pool holds no asynchronous lock that other principals need, because
//! it can wait behind all other jobs of its own principal.

use crate::{RequestContext, RequestOutcome, ResponseFuture};
use millrace_limits::{WorkPool, WorkStats};
use millrace_wire::ApiKey;
use parking_lot::Mutex;
use std::future::poll_fn;
use std::sync::Arc;
use std::task::Poll;

/// The largest request that is checked against its schema on the runtime. The limit for Produce
/// covers the clients' default `max.request.size`, because the check skips the records.
const MAX_INLINE_BYTES: usize = 128 << 10;
const MAX_INLINE_PRODUCE_BYTES: usize = 1088 << 10;

/// The largest memory estimate of a request that is handled on the runtime. It allows about 2,000
/// partitions in a Fetch request, which take about a millisecond.
const MAX_INLINE_COST: usize = 2 << 20;

/// For a client that exceeds its request quota, the limits above are divided by this. Otherwise it
/// could fill the runtime with requests just below them, on many connections.
const OVER_QUOTA_DIVISOR: usize = 32;

/// Each lookup may hold a decompressed batch, so this also bounds their memory.
const LOOKUP_THREADS: usize = 4;

/// The broker's pools. They are separate, so that neither a hung disk nor clients without a login
/// can occupy the threads that handle requests.
pub struct WorkPools {
    requests: WorkPool,
    pub(crate) lookups: WorkPool,
    pub(crate) logins: WorkPool,
}

impl Default for WorkPools {
    fn default() -> WorkPools {
        WorkPools {
            requests: WorkPool::default(),
            lookups: WorkPool::new(LOOKUP_THREADS),
            logins: WorkPool::default(),
        }
    }
}

impl WorkPools {
    pub fn stats(&self) -> [(&'static str, WorkStats); 3] {
        [
            ("requests", self.requests.stats()),
            ("lookups", self.lookups.stats()),
            ("logins", self.logins.stats()),
        ]
    }
}

/// The threads that poll a request.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Executor {
    #[default]
    Runtime,
    RequestPool,
    /// For work that reads from disk.
    LookupPool,
}

/// Returns whether a small request of this API stays on the runtime. Producers and consumers send
/// these all the time, and their handlers move to a pool themselves before any expensive step.
fn is_inline(api: ApiKey) -> bool {
    matches!(
        api,
        ApiKey::AddOffsetsToTxn
            | ApiKey::AddPartitionsToTxn
            | ApiKey::ApiVersions
            | ApiKey::ConsumerGroupHeartbeat
            | ApiKey::EndTxn
            | ApiKey::Fetch
            | ApiKey::FindCoordinator
            | ApiKey::Heartbeat
            | ApiKey::JoinGroup
            | ApiKey::ListOffsets
            | ApiKey::Metadata
            | ApiKey::MirrorAppend
            | ApiKey::OffsetCommit
            | ApiKey::OffsetForLeaderEpoch
            | ApiKey::Produce
            | ApiKey::SaslHandshake
            | ApiKey::ShareAcknowledge
            | ApiKey::ShareFetch
            | ApiKey::SyncGroup
            | ApiKey::TxnOffsetCommit
    )
}

impl RequestContext {
    pub(crate) fn executor(&self) -> Executor {
        *self.executor.lock()
    }

    /// Continues the request on `executor`. In a pool, this starts a new turn, and waits if the
    /// caller has exceeded its request quota.
    pub(crate) async fn move_to(&self, executor: Executor) {
        let previous = std::mem::replace(&mut *self.executor.lock(), executor);
        if (previous, executor) == (Executor::Runtime, Executor::Runtime) {
            return;
        }
        // The time is charged before this turn ends, and the quota is checked once the next has
        // begun, so requests that were queued together see each other's cost.
        self.charge_elapsed();
        tokio::task::yield_now().await;
        if executor != Executor::Runtime {
            self.wait_for_request_quota().await;
        }
    }

    /// Runs `work` in a turn of its own, and returns to the current executor.
    pub(crate) async fn run_in<T>(&self, pool: Executor, work: impl FnOnce() -> T) -> T {
        let previous = self.executor();
        self.move_to(pool).await;
        let result = work();
        self.move_to(previous).await;
        result
    }

    pub(crate) async fn offload_if(&self, is_expensive: bool) {
        if is_expensive {
            self.move_to(Executor::RequestPool).await;
        }
    }

    async fn offload_above(&self, limit: usize, amount: usize) {
        let is_over_quota = amount > limit / OVER_QUOTA_DIVISOR && self.charge_elapsed() > 0;
        self.offload_if(amount > limit || is_over_quota).await;
    }

    /// Moves to the pool if the request is about to process this many bytes of structs.
    pub(crate) async fn offload_by_cost(&self, bytes: usize) {
        self.offload_above(MAX_INLINE_COST, bytes).await;
    }

    pub(crate) async fn offload_by_size(&self) {
        let max_bytes = match self.api {
            ApiKey::Produce | ApiKey::MirrorAppend => MAX_INLINE_PRODUCE_BYTES,
            _ => MAX_INLINE_BYTES,
        };
        self.offload_above(max_bytes, self.request_bytes).await;
    }

    pub(crate) async fn offload_by_api(&self) {
        self.offload_if(!is_inline(self.api)).await;
    }
}

/// Starts a request, and polls it on whichever executor it has moved to.
pub(crate) fn schedule(
    ctx: RequestContext,
    start: impl FnOnce(RequestContext) -> ResponseFuture,
) -> impl Future<Output = RequestOutcome> + Send {
    let broker = ctx.broker.clone();
    let caller = ctx.caller.clone();
    let executor = ctx.executor.clone();
    let mut future = start(ctx);
    async move {
        loop {
            let pool = match *executor.lock() {
                Executor::Runtime => None,
                Executor::RequestPool => Some(&broker.work.requests),
                Executor::LookupPool => Some(&broker.work.lookups),
            };
            let stage = run_until_moved(future, executor.clone());
            let result = match pool {
                None => stage.await,
                Some(pool) => pool.drive(&caller.holder(&broker), stage).await,
            };
            match result {
                Ok(outcome) => return outcome,
                Err(moved) => future = moved,
            }
        }
    }
}

/// Returns the request's outcome, or the request itself once it has moved to another executor.
async fn run_until_moved(
    mut future: ResponseFuture,
    executor: Arc<Mutex<Executor>>,
) -> Result<RequestOutcome, ResponseFuture> {
    let current = *executor.lock();
    let outcome = poll_fn(|context| match future.as_mut().poll(context) {
        Poll::Pending if *executor.lock() != current => Poll::Ready(None),
        poll => poll.map(Some),
    });
    outcome.await.ok_or(future)
}
