//! The leader side of snapshot transfer: the queue of followers that need records, and the transfer
//! to each.

use super::pacing::AcceptedBatch;
use super::progress::{CatchUps, RoundOutcome, Target};
use super::protocol::{Begin, Chunk, TransferRequest, TransferResponse, pack};
use super::{Inner, MAX_OUTGOING_TRANSFERS, SnapshotTransfer, blocking};
use bytes::Bytes;
use millrace_common::entry::SnapshotHeader;
use millrace_common::ids::Offset;
use millrace_common::ports::{PeerId, RaftGroupId};
use millrace_metadata::BrokerId;
use millrace_partition::{Role, TieredCommand};
use millrace_replica::PartitionHandle;
use millrace_rpc::RpcError;
use millrace_storage as storage;
use millrace_storage::import::ImportBatch;
use millrace_storage::purge::PurgeMark;
use parking_lot::Mutex;
use raft::eraftpb::Message;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::time::Instant;

/// How long the follower may take to respond to `Begin` or to a chunk.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(15);
/// The timeout for a batch's last chunk, whose import waits for other work on the follower's disk.
const IMPORT_TIMEOUT: Duration = Duration::from_secs(90);
/// How long reading a transfer batch may take.
const READ_TIMEOUT: Duration = Duration::from_secs(60);

/// How long a transfer waits for a new local start offset to be committed.
const LOCAL_START_TIMEOUT: Duration = Duration::from_secs(2);
/// How long to keep retrying a follower that is busy with other transfers, and how often.
const BUSY_TIMEOUT: Duration = Duration::from_secs(60);
const BUSY_RETRY_INTERVAL: Duration = Duration::from_millis(250);
/// How long to keep retrying when the send queue to a broker is full.
const QUEUE_FULL_TIMEOUT: Duration = Duration::from_secs(10);
const QUEUE_FULL_RETRY_INTERVAL: Duration = Duration::from_millis(50);
/// The delay before a failure is reported to raft. Raft retries on the next heartbeat, so without
/// it a failing transfer would restart many times per second.
const FAILURE_BACKOFF: Duration = Duration::from_secs(1);
/// How long purges are postponed for one transfer batch, and after a transfer for the next one.
const BATCH_PURGE_HOLD_MS: i64 = 600_000;
const FINAL_PURGE_HOLD_MS: i64 = 10_000;
/// Transfers at least this large or this slow are logged.
const LARGE_TRANSFER_BYTES: u64 = 64 << 20;
const SLOW_TRANSFER_THRESHOLD: Duration = Duration::from_secs(5);

/// The queue of outgoing transfers. Each follower is queued at most once, with its newest snapshot,
/// which bounds the size.
#[derive(Default)]
pub(super) struct TransferQueue {
    state: Mutex<QueueState>,
}

#[derive(Default)]
struct QueueState {
    order: VecDeque<Target>,
    waiting: BTreeMap<Target, Message>,
    in_progress: BTreeSet<Target>,
    /// The number of tasks consuming the queue.
    workers: usize,
    catch_ups: CatchUps,
}

impl TransferQueue {
    /// Queues a snapshot. Returns true if the caller must spawn another worker.
    fn add(&self, target: Target, message: Message) -> bool {
        let mut state = self.state.lock();
        let is_further_round = state.catch_ups.on_queued(target, Instant::now());
        if state.waiting.insert(target, message).is_none() {
            // A snapshot ages while it waits. If every round waited behind all other followers, the
            // log could move past each one, and no follower would ever catch up.
            if is_further_round {
                state.order.push_front(target)
            } else {
                state.order.push_back(target)
            }
        }
        let needs_worker = state.workers < MAX_OUTGOING_TRANSFERS;
        state.workers += usize::from(needs_worker);
        needs_worker
    }

    /// Returns the next target that has no transfer in progress. On `None`, the calling worker must
    /// exit.
    fn next(&self) -> Option<(Target, Message)> {
        let mut state = self.state.lock();
        let is_free = |target: &Target| !state.in_progress.contains(target);
        let at = state.order.iter().position(is_free);
        let target = at.and_then(|at| state.order.remove(at));
        let next = target.and_then(|target| Some((target, state.waiting.remove(&target)?)));
        match &next {
            Some((target, _)) => {
                state.in_progress.insert(*target);
            }
            None => state.workers -= 1,
        }
        next
    }

    /// Marks a transfer as finished. Returns true if raft has since produced a newer snapshot for
    /// the target.
    fn done(&self, target: Target) -> bool {
        let mut state = self.state.lock();
        state.in_progress.remove(&target);
        state.waiting.contains_key(&target)
    }

    fn has_newer(&self, target: Target) -> bool {
        self.state.lock().waiting.contains_key(&target)
    }

    pub fn is_stalled(&self, target: Target) -> bool {
        self.state
            .lock()
            .catch_ups
            .is_stalled(target, Instant::now())
    }

    pub fn stalled(&self) -> [u64; 4] {
        self.state.lock().catch_ups.stalled(Instant::now())
    }

    pub fn in_progress(&self) -> usize {
        self.state.lock().in_progress.len()
    }
}

#[derive(Debug, thiserror::Error)]
enum TransferError {
    #[error("the broker is shutting down")]
    Stopped,
    #[error("this replica is no longer the leader")]
    NotLeader,
    #[error("the snapshot has no header")]
    NoHeader,
    #[error("the follower's broker is unknown")]
    NoBroker,
    #[error(transparent)]
    Request(#[from] RpcError),
    #[error("the follower's broker rejected the transfer: {0}")]
    Rejected(String),
    #[error("the follower's broker sent an invalid response")]
    InvalidResponse,
    #[error("timed out while the follower's broker was busy with other transfers")]
    Busy,
    #[error("the follower requested offset {requested} after a batch from offset {previous}")]
    NoProgress { requested: Offset, previous: Offset },
    #[error("log compaction removed tombstones during the transfer")]
    Purged,
    #[error("the log start has passed offset {0}")]
    LogStartAdvanced(Offset),
    #[error("cannot read the records: {0}")]
    Storage(#[from] storage::Error),
    #[error("timed out reading the records")]
    ReadTimeout,
}

impl TransferError {
    /// Returns true if the error deserves a warning. Leader changes, shutdowns and disconnects are
    /// logged elsewhere.
    fn is_unexpected(&self) -> bool {
        use RpcError::{ConnectionLost, NotConnected};
        !matches!(
            self,
            TransferError::Stopped
                | TransferError::NotLeader
                | TransferError::Purged
                | TransferError::LogStartAdvanced(_)
                | TransferError::Request(NotConnected | ConnectionLost)
        )
    }
}

/// The result of a completed transfer.
struct SentRecords {
    /// The follower's broker.
    broker: BrokerId,
    bytes: u64,
}

/// One snapshot transfer in progress.
struct OutgoingTransfer<'a> {
    inner: &'a Inner,
    id: u64,
    group: RaftGroupId,
    from: PeerId,
    to: PeerId,
    header: SnapshotHeader,
    /// Records from this offset onward were produced during the catch-up.
    backlog_end: Offset,
    broker: BrokerId,
    sent: u64,
    /// The leader's purges, as announced to the follower.
    mark: PurgeMark,
    /// The offset from which this transfer has postponed purges.
    held_from: Option<Offset>,
    /// The time that the current batch has waited for replication throttles, and for the limit on
    /// backlogs.
    throttled: Duration,
    rate_limited: Duration,
}

impl SnapshotTransfer {
    /// Queues a partition snapshot from raft for transfer. Never blocks.
    pub fn enqueue(&self, group: RaftGroupId, message: Message) {
        let inner = &self.inner;
        if inner.stop.is_cancelled() {
            return;
        }
        let target = (group, message.to);
        if inner.queue.add(target, message) {
            let inner = inner.clone();
            let tasks = inner.tasks.clone();
            let runtime = inner.runtime.clone();
            tasks.spawn_on(async move { inner.run_worker().await }, &runtime);
        }
    }
}

impl Inner {
    async fn run_worker(self: &Arc<Self>) {
        while let Some((target, message)) = self.queue.next() {
            let started_at = Instant::now();
            let stopped = self.stop.cancelled();
            let result = tokio::select! {
                () = stopped => Err(TransferError::Stopped),
                result = self.transfer_records(target.0, &message) => result,
            };
            self.record_round(target, &result);
            let has_newer = self.queue.done(target);
            match result {
                // Raft is now waiting for the newer snapshot.
                _ if has_newer => {}
                Ok(SentRecords { broker, bytes }) => {
                    let took = started_at.elapsed();
                    if bytes >= LARGE_TRANSFER_BYTES || took >= SLOW_TRANSFER_THRESHOLD {
                        tracing::info!(
                            group = %target.0,
                            broker,
                            bytes,
                            ?took,
                            "snapshot transfer to a follower completed"
                        );
                    }
                    self.transport.send_raft_message(broker, target.0, message);
                }
                Err(error) => self.report_failure(target, &error),
            }
        }
    }

    fn record_round(&self, target: Target, result: &Result<SentRecords, TransferError>) {
        let (group, replica) = target;
        let outcome = match result {
            Ok(sent) => RoundOutcome::Sent {
                bytes: sent.bytes,
                is_throttled: self.throttled_out.applies_to(group),
            },
            Err(TransferError::LogStartAdvanced(_)) => RoundOutcome::LogStartAdvanced,
            Err(_) => RoundOutcome::Failed,
        };
        let now = Instant::now();
        let stall = self
            .queue
            .state
            .lock()
            .catch_ups
            .on_ended(target, outcome, now);
        if let Some(reason) = stall {
            tracing::warn!(
                %group,
                replica,
                reason = reason.explanation(),
                error = result.as_ref().err().map(tracing::field::display),
                "follower is not catching up"
            );
        }
    }

    fn report_failure(self: &Arc<Self>, target: Target, error: &TransferError) {
        let (group, to) = target;
        if error.is_unexpected() && self.warnings.try_acquire().is_some() {
            tracing::warn!(
                %group,
                replica = to,
                %error,
                "snapshot transfer to a follower failed"
            )
        } else {
            tracing::debug!(
                %group,
                replica = to,
                %error,
                "snapshot transfer to a follower stopped"
            )
        }
        let inner = self.clone();
        self.tasks.spawn(async move {
            tokio::select! {
                () = inner.stop.cancelled() => return,
                () = tokio::time::sleep(FAILURE_BACKOFF) => {}
            }
            if !inner.queue.has_newer(target)
                && let Some(engine) = inner.engine()
            {
                engine.snapshot_sent(group, to, false);
            }
        });
    }

    /// Transfers all records that the snapshot refers to.
    async fn transfer_records(
        &self,
        group: RaftGroupId,
        message: &Message,
    ) -> Result<SentRecords, TransferError> {
        let header = SnapshotHeader::decode(&message.get_snapshot().data);
        let broker = self
            .leader_handle(group, message.from)?
            .broker_of(message.to)
            .ok_or(TransferError::NoBroker)?;
        let header = header.ok_or(TransferError::NoHeader)?;
        let target = (group, message.to);
        let end = header.next_offset;
        let backlog_end = self.queue.state.lock().catch_ups.on_started(target, end);
        let handle = self.leader_handle(group, message.from)?;
        let mark = blocking(READ_TIMEOUT, move || handle.purge_mark())
            .await
            .ok_or(TransferError::ReadTimeout)??;
        let mut transfer = OutgoingTransfer {
            inner: self,
            id: uuid::Uuid::new_v4().as_u64_pair().0,
            group,
            from: message.from,
            to: message.to,
            header,
            backlog_end,
            broker,
            sent: 0,
            mark,
            held_from: None,
            throttled: Duration::ZERO,
            rate_limited: Duration::ZERO,
        };
        let result = transfer.run().await;
        transfer.finish(&result).await;
        result.map(|()| SentRecords {
            broker,
            bytes: transfer.sent,
        })
    }

    /// Returns the local replica if it is still the leader.
    fn leader_handle(
        &self,
        group: RaftGroupId,
        peer: PeerId,
    ) -> Result<PartitionHandle, TransferError> {
        let handle = self.handle(group).ok_or(TransferError::NotLeader)?;
        let is_leader = handle.positions().role == Role::Leader && handle.peer() == peer;
        is_leader.then_some(handle).ok_or(TransferError::NotLeader)
    }
}

impl OutgoingTransfer<'_> {
    async fn run(&mut self) -> Result<(), TransferError> {
        let mut previous = None;
        let mut reply = self.begin().await?;
        let started_at = Instant::now();

        loop {
            let requested = match reply {
                TransferResponse::Complete => return Ok(()),
                TransferResponse::Needs(offset) => Offset(offset),
                TransferResponse::Rejected(reason) => return Err(TransferError::Rejected(reason)),
                TransferResponse::More
                | TransferResponse::Busy
                | TransferResponse::Throttled { .. } => {
                    return Err(TransferError::InvalidResponse);
                }
            };

            match previous {
                // A follower that is pruning may use only the first part of a batch.
                Some(previous) if requested <= previous => {
                    return Err(TransferError::NoProgress {
                        requested,
                        previous,
                    });
                }
                Some(_) => {}
                None => {
                    self.skip_uploaded_records(requested).await?;
                    self.log_if_large(requested)?;
                    self.pause_producers()?;
                }
            }
            if requested >= self.header.next_offset {
                return Err(TransferError::InvalidResponse);
            }

            // A follower that accepts nothing must not postpone purges with each attempt.
            let is_failing = self
                .inner
                .queue
                .state
                .lock()
                .catch_ups
                .is_failing(self.target());
            self.held_from = (previous.is_some() || !is_failing).then_some(requested);
            previous = Some(requested);

            let read_at = Instant::now();
            let sent_before = self.sent;
            let batch = self.read(requested).await?;
            reply = self.send(&batch).await?;
            if matches!(
                reply,
                TransferResponse::Needs(_) | TransferResponse::Complete
            ) {
                let bytes = self.sent - sent_before;
                self.limit_producers(bytes, batch.next_offset, read_at, started_at)?;
            }
        }
    }

    fn target(&self) -> Target {
        (self.group, self.to)
    }

    /// Implements `follower.fetch.last.tiered.offset.enable` for a follower that needs the whole
    /// local log. All replicas share one local start, so this advances it and ends the transfer.
    /// The snapshot that raft sends next covers only the records that are not in the bucket.
    async fn skip_uploaded_records(&self, requested: Offset) -> Result<(), TransferError> {
        let handle = self.inner.leader_handle(self.group, self.from)?;
        let config = handle.config();
        let tiered_end = handle.positions().tiered_end;
        let is_wanted = config.fills_replicas_from_tiered_end && config.tiering.is_some();
        if is_wanted && requested == self.header.log_start && requested < tiered_end {
            let advanced = handle.submit_tiered(TieredCommand::SetLocalStart(tiered_end));
            // If the commit needs this very follower, the transfer continues unchanged.
            if let Ok(Ok(())) = tokio::time::timeout(LOCAL_START_TIMEOUT, advanced).await {
                return Err(TransferError::LogStartAdvanced(requested));
            }
        }
        Ok(())
    }

    /// Pauses the partition's producers if sealing has overtaken several short rounds.
    fn pause_producers(&self) -> Result<(), TransferError> {
        let handle = self.inner.leader_handle(self.group, self.from)?;
        let now = Instant::now().into_std();
        let pause = self
            .inner
            .pacing
            .lock()
            .on_round_started(self.target(), now);
        if let Some(pause) = pause {
            handle.backpressure().pause(now + pause);
            self.count_backpressure();
        }
        Ok(())
    }

    /// Updates the producers' rate limit after the follower accepted a batch that ends at `end`.
    fn limit_producers(
        &mut self,
        bytes: u64,
        end: Offset,
        read_at: Instant,
        round_started_at: Instant,
    ) -> Result<(), TransferError> {
        let handle = self.inner.leader_handle(self.group, self.from)?;
        let throttled = std::mem::take(&mut self.throttled);
        let waited = throttled + std::mem::take(&mut self.rate_limited);
        let batch = AcceptedBatch {
            bytes,
            busy: read_at.elapsed().saturating_sub(waited),
            throttled,
            remaining_bytes: handle.bytes_between(end, handle.positions().high_watermark, u64::MAX),
            round_time: round_started_at.elapsed(),
        };
        let now = Instant::now().into_std();
        let limit = self.inner.pacing.lock().on_batch(self.target(), batch, now);
        match limit {
            Some((rate, duration)) => {
                handle.backpressure().limit(self.to, rate, now + duration);
                self.count_backpressure();
            }
            None => handle.backpressure().lift(self.to),
        }
        Ok(())
    }

    fn count_backpressure(&self) {
        let events = &self.inner.counters.backpressure_events;
        events.fetch_add(1, Ordering::Relaxed);
    }

    /// Stops delaying producers and log compaction, except as far as the next round needs it.
    async fn finish(&self, result: &Result<(), TransferError>) {
        let Some(handle) = self.inner.handle(self.group) else {
            return;
        };
        match result {
            Ok(()) => {
                let now = Instant::now().into_std();
                self.inner
                    .pacing
                    .lock()
                    .on_round_completed(self.target(), now);
            }
            // The follower is not at fault, and raft retries.
            Err(TransferError::LogStartAdvanced(_) | TransferError::Purged) => {}
            Err(_) => handle.backpressure().lift(self.to),
        }
        if let Some(from) = self.held_from {
            let from = if result.is_ok() {
                self.header.next_offset
            } else {
                from
            };
            let to = self.to;
            // If this fails, the longer hold of the last batch expires by itself.
            let shorten = move || handle.hold_purges(to, from, FINAL_PURGE_HOLD_MS);
            let _ = blocking(READ_TIMEOUT, shorten).await;
        }
    }

    fn log_if_large(&self, from: Offset) -> Result<(), TransferError> {
        let handle = self.inner.leader_handle(self.group, self.from)?;
        let bytes = handle.bytes_between(from, self.header.next_offset, u64::MAX);
        if bytes >= LARGE_TRANSFER_BYTES {
            let group = self.group;
            let broker = self.broker;
            tracing::info!(
                %group,
                broker,
                %from,
                bytes,
                "follower is far behind; starting snapshot transfer"
            );
        }
        Ok(())
    }

    async fn begin(&self) -> Result<TransferResponse, TransferError> {
        let request = TransferRequest::Begin(Begin {
            transfer_id: self.id,
            group: self.group,
            from: self.from,
            to: self.to,
            next_offset: self.header.next_offset.0,
            log_start: self.header.log_start.0,
            purged_to: self.mark.purged_to.0,
            purge_generation: self.mark.generation,
        });
        let request = request.encode(&[]);
        let deadline = Instant::now() + BUSY_TIMEOUT;
        loop {
            let reply = self.call(request.clone(), RESPONSE_TIMEOUT).await?;
            if reply != TransferResponse::Busy {
                return Ok(reply);
            }
            if Instant::now() >= deadline {
                return Err(TransferError::Busy);
            }
            tokio::time::sleep(BUSY_RETRY_INTERVAL).await;
            self.inner.leader_handle(self.group, self.from)?;
        }
    }

    /// Reads the next transfer batch, starting at `from`.
    async fn read(&self, from: Offset) -> Result<ImportBatch, TransferError> {
        let handle = self.inner.leader_handle(self.group, self.from)?;
        let upto = self.header.next_offset;
        let max_bytes = self.inner.settings.batch_bytes;
        let to = self.to;
        let held_from = self.held_from;
        let export = move || -> Result<_, storage::Error> {
            if let Some(held_from) = held_from {
                handle.hold_purges(to, held_from, BATCH_PURGE_HOLD_MS)?;
            }
            // The mark is read last, so that it covers a purge during the export.
            Ok((handle.export(from, upto, max_bytes)?, handle.purge_mark()?))
        };
        let read = blocking(READ_TIMEOUT, export).await;
        let (batch, mark) = read.ok_or(TransferError::ReadTimeout)??;
        if mark != self.mark && mark.purged_to > from {
            return Err(TransferError::Purged);
        }
        batch.ok_or(TransferError::LogStartAdvanced(from))
    }

    async fn send(&mut self, import: &ImportBatch) -> Result<TransferResponse, TransferError> {
        let batch = pack(import);
        let throttle = &self.inner.throttled_out;
        let mut at = 0;

        loop {
            let chunk_bytes = throttle.chunk_bytes(self.group, self.inner.settings.chunk_bytes);
            let data = batch.slice(at..batch.len().min(at + chunk_bytes));
            let is_last = at + data.len() == batch.len();
            let request = TransferRequest::Chunk(Chunk {
                transfer_id: self.id,
                group: self.group,
                base: import.base_offset.0,
                next: import.next_offset.0,
                batch_bytes: batch.len() as u64,
                at: at as u64,
            });

            let throttled_at = Instant::now();
            throttle.wait_for(self.group, data.len() as u64).await;
            self.throttled += throttled_at.elapsed();
            // Newer records are exempt, as they are for a follower that is in sync. Otherwise a
            // limit below the produce rate would keep the follower behind forever.
            if import.base_offset < self.backlog_end {
                let limited_at = Instant::now();
                self.inner.rate_limiter.wait_for(data.len() as u64).await;
                self.rate_limited += limited_at.elapsed();
            }

            self.inner.leader_handle(self.group, self.from)?;
            let timeout = if is_last {
                IMPORT_TIMEOUT
            } else {
                RESPONSE_TIMEOUT
            };
            let reply = self.call(request.encode(&data), timeout).await?;
            let reply = match reply {
                TransferResponse::Throttled { delay_ms, response } => {
                    self.throttled += Duration::from_millis(delay_ms.into());
                    *response
                }
                reply => reply,
            };

            self.sent += data.len() as u64;
            let sent = &self.inner.counters.sent_bytes;
            sent.fetch_add(data.len() as u64, Ordering::Relaxed);
            if is_last || reply != TransferResponse::More {
                return Ok(reply);
            }
            at += data.len();
        }
    }

    async fn call(
        &self,
        request: Bytes,
        timeout: Duration,
    ) -> Result<TransferResponse, TransferError> {
        let deadline = Instant::now() + QUEUE_FULL_TIMEOUT;
        let response = loop {
            let transport = &self.inner.transport;
            match transport
                .request(self.broker, request.clone(), timeout)
                .await
            {
                // The request was never sent, so retrying is safe.
                Err(RpcError::Busy) if Instant::now() < deadline => {
                    tokio::time::sleep(QUEUE_FULL_RETRY_INTERVAL).await;
                }
                result => break result?,
            }
        };
        TransferResponse::decode(&response).ok_or(TransferError::InvalidResponse)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn message(index: u64) -> Message {
        let mut message = Message::default();
        message.index = index;
        message
    }

    #[test]
    fn further_round_of_a_catch_up_skips_the_queue() {
        let queue = TransferQueue::default();
        let (a, b) = ((RaftGroupId(1), 2), (RaftGroupId(2), 2));
        queue.add(a, message(1));
        queue.add(b, message(1));
        assert_eq!(queue.next().map(|(target, _)| target), Some(a));
        queue.state.lock().catch_ups.on_started(a, Offset(10));
        queue.done(a);
        queue.add(a, message(2));
        assert_eq!(queue.next().map(|(target, _)| target), Some(a));
    }

    #[test]
    fn follower_is_queued_once_and_has_one_transfer_at_a_time() {
        let queue = TransferQueue::default();
        let (a, b) = ((RaftGroupId(1), 2), (RaftGroupId(1), 3));
        assert!(queue.add(a, message(1)), "spawns the first worker");
        assert!(queue.add(a, message(2)), "spawns the second worker");
        assert!(!queue.add(b, message(3)), "the worker limit is reached");
        let next = || {
            queue
                .next()
                .map(|(target, message)| (target, message.index))
        };
        assert_eq!(next(), Some((a, 2)));
        queue.add(a, message(4));
        assert_eq!(next(), Some((b, 3)));
        assert_eq!(queue.in_progress(), 2);
        assert!(!queue.done(b));
        assert_eq!(next(), None, "target a still has a transfer in progress");
        assert!(queue.done(a), "a newer snapshot is queued");
        assert_eq!(next(), Some((a, 4)));
        assert!(!queue.done(a));
        assert_eq!(next(), None);
        assert!(queue.add(b, message(5)), "exited workers are replaced");
    }
}
