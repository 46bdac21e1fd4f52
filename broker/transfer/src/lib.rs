//! Snapshot transfer: sends a lagging follower the records that are no longer in its leader's raft
//! log.
//!
//! ```text
//! leader                                      follower
//! raft emits MsgSnapshot; it is held back
//! Probe (the snapshot's offset range)     ->  replies with the first missing offset
//! Begin (the bytes to reserve)            ->  reserves memory, and replies likewise
//! Chunk, Chunk, ... (one transfer batch)  ->  buffers the chunks
//! Import                                  ->  makes the batch durable, and replies
//!                                             with the next missing offset
//! ... repeated until nothing is missing
//! MsgSnapshot, unchanged                  ->  installs the snapshot
//! ```
//!
//! A partition snapshot refers to records but does not contain them. The leader sends it only after
//! the follower has the records, and the follower checks again before installing it. Either check
//! alone would be enough. `sender/` is the leader side, `receiver.rs` and `incoming.rs` are the
//! follower side, and `protocol.rs` defines the messages. `limits.rs` bounds the memory.
//! `progress.rs` detects followers that do not catch up, and `pacing.rs` slows their producers.
//!
//! **Invariants:**
//!
//! - Only committed records are transferred, so a leader change during a transfer is harmless.
//! - Transfer batches are imported without gaps and end on entry boundaries.
//! - Records that were imported are sent again only if the leader has purged later tombstones.
//! - Every step has a timeout, and raft retries a failed transfer.

mod incoming;
mod limits;
mod pacing;
mod progress;
mod protocol;
mod rate_limit;
mod receiver;
mod sender;
mod transport;

#[cfg(test)]
mod tests;

pub use progress::StallReason;
pub use protocol::{MalformedRequest, decode_with_data, encode_with_data, pack, unpack};
pub use transport::{ResponseFuture, SnapshotTransferRequest, SnapshotTransport};

use incoming::IncomingTransfers;
use limits::{MAX_CONCURRENT_READS, TransferLimits};
use millrace_common::ports::RaftGroupId;
use millrace_metadata::BrokerId;
use millrace_process::log_limiter::LogLimiter;
use millrace_replica::{Engine, PartitionHandle};
use pacing::ProducerPacing;
use parking_lot::Mutex;
use progress::CatchUps;
use raft::eraftpb::{Message, MessageType};
use rate_limit::{RateLimiter, ReplicationThrottle};
use sender::{SendWindows, TransferQueue};
use std::collections::HashSet;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::sync::Semaphore;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

/// How far transfers may run ahead of the limit on backlogs. Without this, the time for reading a
/// batch would add to the time that the limit allows for sending it.
const BACKLOG_BURST: Duration = Duration::from_millis(100);

#[derive(Clone, Copy, Debug)]
pub struct TransferSettings {
    /// The rate limit for the backlogs of all outgoing transfers together.
    pub bytes_per_second: u64,
    /// How long one follower may slow the producers of its partition.
    pub max_backpressure: Duration,
    limits: TransferLimits,
}

impl TransferSettings {
    pub fn new(bytes_per_second: u64, max_backpressure: Duration) -> TransferSettings {
        TransferSettings {
            bytes_per_second,
            max_backpressure,
            limits: TransferLimits::DEFAULT,
        }
    }
}

/// A rate in bytes per second, and the partitions that share it.
pub type ThrottleSpec = (u64, HashSet<RaftGroupId>);

/// The replication throttles for outgoing and incoming transfers.
#[derive(Clone, Debug, Default)]
pub struct ReplicationThrottles {
    pub sent: ThrottleSpec,
    pub received: ThrottleSpec,
    /// The replicas being added to this broker. It applies to those that `received` lacks.
    pub reassigned: ThrottleSpec,
}

/// Totals since startup.
#[derive(Debug, Default)]
struct Counters {
    sent_bytes: AtomicU64,
    received_bytes: AtomicU64,
    backpressure_events: AtomicU64,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SnapshotTransferStats {
    /// Record bytes sent to followers and received from leaders since startup.
    pub sent_bytes: u64,
    pub received_bytes: u64,
    /// How often producers were limited or paused for a follower.
    pub backpressure_events: u64,
    /// The number of outgoing transfers in progress.
    pub in_progress: u64,
    /// The number of followers that do not catch up, for each of [`StallReason::ALL`].
    pub stalled: [u64; 4],
}

/// A handle to the sending and receiving sides of snapshot transfer. It is cheap to clone.
#[derive(Clone)]
pub struct SnapshotTransfer {
    inner: Arc<Inner>,
}

struct Inner {
    transport: Box<dyn SnapshotTransport>,
    settings: TransferSettings,
    /// A weak reference, because the code that closes the engine must hold the last strong
    /// reference.
    engine: Weak<Engine>,
    queue: Mutex<TransferQueue>,
    catch_ups: Mutex<CatchUps>,
    windows: SendWindows,
    /// Permits for reading a transfer batch.
    reads: Semaphore,
    pacing: Mutex<ProducerPacing>,
    /// Followers on these brokers do not slow any producer.
    sick_brokers: Mutex<HashSet<BrokerId>>,
    incoming: IncomingTransfers,
    rate_limiter: RateLimiter,
    /// Additional limits for the throttled partitions, outgoing and incoming.
    throttled_out: ReplicationThrottle,
    throttled_in: ReplicationThrottle,
    reassigned_in: ReplicationThrottle,
    counters: Counters,
    warnings: LogLimiter,
    runtime: tokio::runtime::Handle,
    stop: CancellationToken,
    tasks: TaskTracker,
}

impl SnapshotTransfer {
    /// Must be called within a Tokio runtime.
    pub fn new(
        transport: Box<dyn SnapshotTransport>,
        engine: &Arc<Engine>,
        settings: TransferSettings,
        stop: CancellationToken,
        tasks: &TaskTracker,
    ) -> SnapshotTransfer {
        SnapshotTransfer {
            inner: Arc::new(Inner {
                transport,
                engine: Arc::downgrade(engine),
                queue: Mutex::new(TransferQueue::new(settings.limits)),
                catch_ups: Mutex::default(),
                windows: SendWindows::default(),
                reads: Semaphore::new(MAX_CONCURRENT_READS),
                pacing: Mutex::new(ProducerPacing::new(settings.max_backpressure)),
                sick_brokers: Mutex::default(),
                incoming: IncomingTransfers::new(settings.limits),
                rate_limiter: RateLimiter::new(settings.bytes_per_second).with_burst(BACKLOG_BURST),
                throttled_out: ReplicationThrottle::new(),
                throttled_in: ReplicationThrottle::new(),
                reassigned_in: ReplicationThrottle::new(),
                settings,
                counters: Counters::default(),
                warnings: LogLimiter::default(),
                runtime: tokio::runtime::Handle::current(),
                stop,
                tasks: tasks.clone(),
            }),
        }
    }

    /// Returns true for a raft snapshot, which must not be sent or installed before the follower
    /// has the records it refers to.
    pub fn is_snapshot(message: &Message) -> bool {
        message.get_msg_type() == MessageType::MsgSnapshot
    }

    pub fn set_throttles(&self, throttles: ReplicationThrottles) {
        let ReplicationThrottles {
            sent,
            received,
            reassigned,
        } = throttles;
        let (rate, groups) = sent;
        self.inner.throttled_out.set(rate, groups);
        let (rate, groups) = received;
        self.inner.throttled_in.set(rate, groups);
        let (rate, groups) = reassigned;
        self.inner.reassigned_in.set(rate, groups);
    }

    /// Records whether another broker reports that it is sick.
    pub fn set_sick(&self, broker: BrokerId, is_sick: bool) {
        let mut brokers = self.inner.sick_brokers.lock();
        if is_sick {
            brokers.insert(broker);
        } else {
            brokers.remove(&broker);
        }
    }

    /// Returns true if repeated transfers have brought a follower no closer to this leader.
    pub fn is_stalled(&self, group: RaftGroupId, follower: millrace_common::ports::PeerId) -> bool {
        self.inner
            .catch_ups
            .lock()
            .is_stalled((group, follower), Instant::now())
    }

    pub fn stats(&self) -> SnapshotTransferStats {
        let counters = &self.inner.counters;
        let in_progress = self.inner.queue.lock().in_progress() as u64;
        SnapshotTransferStats {
            sent_bytes: counters.sent_bytes.load(Ordering::Relaxed),
            received_bytes: counters.received_bytes.load(Ordering::Relaxed),
            backpressure_events: counters.backpressure_events.load(Ordering::Relaxed),
            in_progress,
            stalled: self.inner.catch_ups.lock().stalled(Instant::now()),
        }
    }
}

impl Inner {
    fn engine(&self) -> Option<Arc<Engine>> {
        self.engine.upgrade()
    }

    fn handle(&self, group: RaftGroupId) -> Option<PartitionHandle> {
        self.engine()?.partition(group)
    }
}

/// Runs disk I/O on a blocking thread. Returns `None` if it times out or panics.
async fn blocking<T: Send + 'static>(
    timeout: Duration,
    work: impl FnOnce() -> T + Send + 'static,
) -> Option<T> {
    let done = tokio::time::timeout(timeout, tokio::task::spawn_blocking(work)).await;
    done.ok()?.ok()
}
