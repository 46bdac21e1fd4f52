//! [`PartitionView`], a cheap handle for reading a partition's offsets and waiting for them to
//! advance (long polling).

use super::aborted::{AbortedIndex, AbortedTransaction};
use super::command::PartitionRejection;
use super::committed::CommittedState;
use super::epochs::{LeaderEpochs, leader_epoch_of};
use super::mirror::{MirrorStatus, SourceReport};
use super::producer::{ProducerBatch, is_ahead};
use super::producers::active::PartitionProducers;
use super::signals::MaintenanceSignals;
use super::verification::Verifications;
use millrace_common::ids::Offset;
use millrace_common::invariant;
use millrace_common::invariant::Violation;
use millrace_common::ports::{PeerId, RaftGroupId, Term};
use millrace_limits::{Holder, Ledger};
use millrace_raft::RaftError;
use millrace_share::{ShareCommand, ShareState, ShareStates};
use millrace_tiered::{EpochRecord, Manifest};
use parking_lot::{Mutex, MutexGuard};
use std::collections::{BTreeMap, BTreeSet};
use std::pin::pin;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};
use tokio::sync::Notify;

/// How long a retry of a rejected batch is expected. It matches the time producers wait for a
/// response before retrying (`request.timeout.ms`).
pub const RETRY_WINDOW: Duration = Duration::from_secs(30);

/// The maximum number of deferred producers that are tracked for each tenant.
pub(super) const MAX_DEFERRED_PRODUCERS: usize = 1_000;

/// Keeps a producer's later batches from overtaking an earlier batch that was rejected with a
/// retriable error or lost in a leader change (KAFKA-14359).
#[derive(Debug, Default)]
struct RetryOrderGuard {
    /// When a batch was last rejected with a retriable error.
    last_rejection: Option<Instant>,
    /// The same by tenant, for rejections that concern only that tenant's producers.
    tenant_rejections: BTreeMap<Arc<str>, Instant>,
    /// The deferred producers by tenant. Administrators share the key `None`.
    deferred: BTreeMap<Option<Arc<str>>, DeferredProducers>,
}

/// By producer id and epoch: the first sequence that the producer was told to retry, and when.
type DeferredProducers = BTreeMap<(i64, i16), (i32, Instant)>;

impl RetryOrderGuard {
    /// Returns true if `batch` must be rejected so that an earlier batch is retried first.
    fn defer(&mut self, batch: &ProducerBatch, holder: Option<&Holder>, now: Instant) -> bool {
        let producer = (batch.producer_id, batch.epoch);
        let first_sequence = batch.first_sequence;
        let is_recent = |at: &Instant| now.saturating_duration_since(*at) < RETRY_WINDOW;
        let tenant = tenant_name(holder);

        if let Some(deferred) = self.deferred.get(&tenant)
            && let Some((first, at)) = deferred.get(&producer)
            && is_recent(at)
            && is_ahead(first_sequence, *first)
        {
            // This applies even if the partition's retry window expired between the two batches.
            return true;
        }

        let own_rejection = holder.and_then(|holder| self.tenant_rejections.get(holder.name()));
        if !self
            .last_rejection
            .iter()
            .chain(own_rejection)
            .any(is_recent)
        {
            if let Some(deferred) = self.deferred.get_mut(&tenant) {
                deferred.remove(&producer);
            }
            return false;
        }

        self.expect_retry(tenant, producer, first_sequence, now);
        true
    }

    /// Defers the producer's batches that follow `first_sequence`, unless they leave no gap.
    fn expect_retry(
        &mut self,
        tenant: Option<Arc<str>>,
        producer: (i64, i16),
        first_sequence: i32,
        now: Instant,
    ) {
        let is_recent = |at: &Instant| now.saturating_duration_since(*at) < RETRY_WINDOW;
        if !self.deferred.contains_key(&tenant) {
            let is_in_use = |other: &DeferredProducers| other.values().any(|(_, at)| is_recent(at));
            self.deferred.retain(|_, other| is_in_use(other));
        }
        let deferred = self.deferred.entry(tenant).or_default();
        if deferred.len() >= MAX_DEFERRED_PRODUCERS {
            deferred.retain(|_, (_, at)| is_recent(at));
        }
        if deferred.len() < MAX_DEFERRED_PRODUCERS || deferred.contains_key(&producer) {
            deferred.insert(producer, (first_sequence, now));
        }
    }
}

fn tenant_name(holder: Option<&Holder>) -> Option<Arc<str>> {
    holder
        .filter(|holder| !holder.is_administrator())
        .map(|tenant| tenant.name().clone())
}

/// The current raft role of this replica.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Role {
    Leader,
    Follower {
        leader: PeerId,
    },
    /// No leader is known.
    #[default]
    Leaderless,
}

/// The offsets and leadership state of a replica. `log_start <= local_start <= last_stable <=
/// high_watermark <= log_end` always holds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Positions {
    pub log_start: Offset,
    /// The first offset on the replicas' disks. Earlier records are only in the bucket.
    pub local_start: Offset,
    /// The offset after the last record in the bucket, or 0.
    pub tiered_end: Offset,
    /// The highest offset that DeleteRecords was given, or 0.
    pub deleted_to: Offset,
    /// Every transaction below this offset has ended. read_committed consumers stop here.
    pub last_stable: Offset,
    /// Every record below this offset is committed. Consumers stop here.
    pub high_watermark: Offset,
    /// On the leader, the end of the proposed entries. On any other replica, the high watermark.
    pub log_end: Offset,
    pub role: Role,
    pub term: Term,
    /// True if this replica is the leader and has committed an entry in its own term, so it knows
    /// that every acknowledged record is committed. Until then, a new leader's high watermark may
    /// be below offsets that consumers have already read.
    pub has_committed_in_term: bool,
}

impl Positions {
    /// Returns true if this replica is the leader and may serve clients.
    pub fn is_serving_leader(&self) -> bool {
        self.role == Role::Leader && self.has_committed_in_term
    }

    /// Returns the leader epoch of the current term, even if the leader is unknown, or -1 before
    /// the first leader.
    pub fn leader_epoch(&self) -> i32 {
        leader_epoch_of(self.term).unwrap_or(-1)
    }

    pub fn at(&self, isolation: FetchIsolation) -> Offset {
        match isolation {
            FetchIsolation::LastStable => self.last_stable,
            FetchIsolation::HighWatermark => self.high_watermark,
            FetchIsolation::LogEnd => self.log_end,
        }
    }

    /// Returns the first offset that has yet to be uploaded.
    pub fn upload_start(&self) -> Offset {
        self.tiered_end.max(self.log_start)
    }

    /// Returns true if the record at `offset` can only be read from the bucket.
    pub fn is_remote(&self, offset: Offset) -> bool {
        (self.log_start..self.local_start).contains(&offset)
    }

    pub(super) fn set_committed(&mut self, committed: &CommittedState) {
        self.log_start = committed.log_start;
        self.local_start = committed.local_start;
        self.tiered_end = committed.tiered_end();
        self.deleted_to = committed.deleted_to;
        self.last_stable = committed.last_stable();
        self.high_watermark = committed.high_watermark;
    }

    fn check_order(&self) -> Result<(), Violation> {
        invariant!(
            Offset(0) <= self.log_start
                && self.log_start <= self.local_start
                && self.local_start <= self.upload_start()
                && self.local_start <= self.last_stable
                && self.last_stable <= self.high_watermark
                && self.high_watermark <= self.log_end,
            "the offsets of a partition are out of order: {self:?}"
        );
        Ok(())
    }

    /// Checks that no deleted record returns, and that no record which was readable is withdrawn.
    fn check_follows(&self, before: &Positions) -> Result<(), Violation> {
        invariant!(
            self.log_start >= before.log_start
                && self.last_stable >= before.last_stable
                && self.high_watermark >= before.high_watermark,
            "the offsets of a partition went back from {before:?} to {self:?}"
        );
        self.check_order()
    }
}

/// The isolation level of a fetch, which selects the offset it reads up to and waits on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FetchIsolation {
    LastStable,
    HighWatermark,
    LogEnd,
}

/// The reason a wait ended before the offset advanced.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum WaitError {
    #[error("the partition's leader or term changed")]
    LeaderChanged,
    #[error("the partition is closed")]
    Closed,
}

/// State that rarely changes and is rarely read. Its lock is held only long enough to copy data.
#[derive(Debug, Default)]
struct History {
    /// On the leader, this includes the current epoch.
    epochs: LeaderEpochs,
    aborted: AbortedIndex,
    /// `aborted` has every transaction whose marker is at or above this offset.
    aborted_from: Offset,
    manifest: Option<Arc<Manifest>>,
    mirror: Option<Box<MirrorStatus>>,
    /// The signals of the log directory that hosts this replica.
    maintenance: Option<(RaftGroupId, Arc<MaintenanceSignals>)>,
}

impl History {
    fn signal_aborted(&self) {
        if let Some((group, signals)) = &self.maintenance {
            signals.note_aborted(*group, self.aborted.entries().len());
        }
    }
}

/// The set of partitions whose role has changed. Its size is bounded by the number of partitions.
#[derive(Debug, Default)]
pub struct RoleChanges {
    changed: Mutex<BTreeSet<RaftGroupId>>,
    notify: Notify,
}

impl RoleChanges {
    fn insert(&self, group: RaftGroupId) {
        self.changed.lock().insert(group);
        self.notify.notify_one();
    }

    /// Waits until the set is not empty. Supports only one waiter.
    pub async fn wait(&self) {
        while self.changed.lock().is_empty() {
            self.notify.notified().await;
        }
    }

    /// Removes and returns the partitions that changed since the last call.
    pub fn take(&self) -> BTreeSet<RaftGroupId> {
        std::mem::take(&mut *self.changed.lock())
    }
}

#[derive(Debug)]
struct Shared {
    positions: Mutex<Positions>,
    /// Signaled when the positions change or the partition is closed. A connection waits here at
    /// most once, so the limit and the allowances of connections also bound the waiters.
    moved: Notify,
    /// Whether a reader has fetched or waited since the last change of role or term.
    has_had_reader: AtomicBool,
    /// Whether a reader has ever waited for the log end. Otherwise a change of only that position
    /// wakes no reader.
    has_had_log_end_waiter: AtomicBool,
    history: Mutex<History>,
    shares: Mutex<ShareStates>,
    is_closed: AtomicBool,
    /// The subscriber to role changes.
    role_changes: OnceLock<(RaftGroupId, Arc<RoleChanges>)>,
    retry_guard: Mutex<RetryOrderGuard>,
    active_producers: Mutex<PartitionProducers>,
    producer_count: AtomicUsize,
    proposed_start: AtomicI64,
    verifications: Verifications,
    /// The first violation of an invariant, for which the raft worker takes the replica offline.
    violation: OnceLock<Violation>,
}

/// A shared handle to one partition. Readers block the raft worker only for as long as it takes to
/// copy a value.
#[derive(Clone, Debug)]
pub struct PartitionView {
    shared: Arc<Shared>,
}

impl PartitionView {
    pub(super) fn new(
        positions: Positions,
        epochs: LeaderEpochs,
        aborted: AbortedIndex,
    ) -> PartitionView {
        let violation = match positions.check_order() {
            Ok(()) => OnceLock::new(),
            Err(violation) => OnceLock::from(violation),
        };
        PartitionView {
            shared: Arc::new(Shared {
                positions: Mutex::new(positions),
                moved: Notify::new(),
                has_had_reader: AtomicBool::new(false),
                has_had_log_end_waiter: AtomicBool::new(false),
                history: Mutex::new(History {
                    epochs,
                    aborted,
                    aborted_from: positions.high_watermark,
                    manifest: None,
                    mirror: None,
                    maintenance: None,
                }),
                shares: Mutex::default(),
                is_closed: AtomicBool::new(false),
                role_changes: OnceLock::new(),
                retry_guard: Mutex::default(),
                active_producers: Mutex::default(),
                producer_count: AtomicUsize::new(0),
                proposed_start: AtomicI64::new(0),
                verifications: Verifications::default(),
                violation,
            }),
        }
    }

    /// Reports this replica to `role_changes` now and whenever its role changes.
    pub fn subscribe_role_changes(&self, group: RaftGroupId, role_changes: &Arc<RoleChanges>) {
        let _ = self.shared.role_changes.set((group, role_changes.clone()));
        role_changes.insert(group);
    }

    /// Returns the local start offset that this replica will have once its uncommitted entries are
    /// committed. Only a leader counts those.
    pub fn proposed_start(&self) -> Offset {
        let proposed = Offset(self.shared.proposed_start.load(Ordering::Relaxed));
        proposed.max(self.positions().local_start)
    }

    pub(super) fn publish_proposed_start(&self, offset: Offset) {
        self.shared
            .proposed_start
            .store(offset.0, Ordering::Relaxed);
    }

    /// Sends this replica's signals to a log directory, in place of any earlier one. Repeats those
    /// that the current state calls for, because the directory may not have acted on them.
    pub fn subscribe_maintenance(&self, group: RaftGroupId, signals: &Arc<MaintenanceSignals>) {
        let mut history = self.shared.history.lock();
        history.maintenance = Some((group, signals.clone()));
        history.signal_aborted();
        drop(history);
        if !self.shared.shares.lock().is_empty() {
            signals.note_share_writer(group);
        }
        if self.positions().local_start > Offset(0) {
            signals.note_log_start_moved();
        }
    }

    /// Records that a client's batch was, or may have been, rejected with a retriable error. For
    /// [`RETRY_WINDOW`], the producer's later batches cannot overtake it. Must be called before any
    /// later request on the same connection is processed.
    pub fn record_retriable_rejection(&self) {
        self.record_retriable_rejection_at(Instant::now());
    }

    /// Like [`PartitionView::record_retriable_rejection`], for a rejection that the client can cause
    /// itself. A tenant's rejection delays only its own producers. Otherwise it could block every
    /// producer that the partition has forgotten, for as long as it keeps being rejected.
    pub fn record_retriable_rejection_of(&self, holder: Option<&Holder>) {
        let Some(tenant) = holder.filter(|holder| !holder.is_administrator()) else {
            return self.record_retriable_rejection();
        };
        let rejections = &mut self.shared.retry_guard.lock().tenant_rejections;
        rejections.retain(|_, at| at.elapsed() < RETRY_WINDOW);
        rejections.insert(tenant.name().clone(), Instant::now());
    }

    /// Like [`PartitionView::record_retriable_rejection`], for one known batch. `producer` is its
    /// producer ID and epoch. Neither its retry nor other producers are delayed.
    pub fn record_rejected_batch(&self, producer: (i64, i16), sequence: i32, holder: &Holder) {
        let tenant = tenant_name(Some(holder));
        let mut guard = self.shared.retry_guard.lock();
        guard.expect_retry(tenant, producer, sequence, Instant::now());
    }

    /// Records a retriable rejection if `result` is one. Must be called before the client receives
    /// the response.
    pub fn record_result<T>(
        &self,
        result: &Result<T, RaftError<PartitionRejection>>,
        holder: Option<&Holder>,
    ) {
        match result {
            Ok(_) | Err(RaftError::Rejected(_)) => {}
            Err(RaftError::Overloaded) => self.record_retriable_rejection_of(holder),
            Err(_) => self.record_retriable_rejection(),
        }
    }

    pub(super) fn record_retriable_rejection_at(&self, at: Instant) {
        self.shared.retry_guard.lock().last_rejection = Some(at);
    }

    /// Returns true if `batch` must wait for the retry of an earlier batch. Call this only for a
    /// batch that is not next in its producer's sequence.
    pub(super) fn must_await_earlier_batch(
        &self,
        batch: &ProducerBatch,
        holder: Option<&Holder>,
    ) -> bool {
        let mut guard = self.shared.retry_guard.lock();
        guard.defer(batch, holder, Instant::now())
    }

    pub(super) fn active_producers(&self) -> MutexGuard<'_, PartitionProducers> {
        self.shared.active_producers.lock()
    }

    /// Returns the number of producers that have recently written through this leader.
    pub fn active_producer_count(&self) -> usize {
        self.active_producers().count(Instant::now())
    }

    /// Returns those producers by principal, for metrics.
    pub fn active_producer_ledger(&self) -> Ledger {
        self.active_producers().ledger()
    }

    /// Returns the number of producers that this replica remembers.
    pub fn producer_count(&self) -> usize {
        self.shared.producer_count.load(Ordering::Relaxed)
    }

    pub(super) fn publish_producer_count(&self, count: usize) {
        self.shared.producer_count.store(count, Ordering::Relaxed);
    }

    /// Counts producers that were forgotten before they expired.
    pub(super) fn note_evicted_producers(&self, count: usize) {
        if count > 0
            && let Some((_, signals)) = &self.shared.history.lock().maintenance
        {
            signals.note_evicted_producers(count);
        }
    }

    /// Records that this replica has a reader. A follower then learns of each commit at once, and
    /// not only with the leader's next append or heartbeat.
    pub fn note_reader(&self) {
        self.shared.has_had_reader.store(true, Ordering::Relaxed);
    }

    pub(super) fn has_had_reader(&self) -> bool {
        self.shared.has_had_reader.load(Ordering::Relaxed)
    }

    pub fn positions(&self) -> Positions {
        *self.shared.positions.lock()
    }

    /// Returns the end of one of this log's epochs. See [`LeaderEpochs::end_offset_for`].
    pub fn end_offset_for(&self, epoch: i32) -> Option<(i32, Offset)> {
        let log_end = self.positions().log_end;
        self.shared
            .history
            .lock()
            .epochs
            .end_offset_for(epoch, log_end)
    }

    /// Returns the end of `epoch` for OffsetForLeaderEpoch. The consumer of a current or former
    /// mirror may have the epoch from the source.
    pub fn end_offset_for_consumer(&self, epoch: i32) -> Option<(i32, Offset)> {
        let log_end = self.positions().log_end;
        let history = self.shared.history.lock();
        match &history.mirror {
            Some(mirror) => mirror.state.end_offset_for(epoch, &history.epochs, log_end),
            None => history.epochs.end_offset_for(epoch, log_end),
        }
    }

    /// Returns the epoch of the record at `offset`.
    pub fn epoch_at(&self, offset: Offset) -> Option<i32> {
        self.shared.history.lock().epochs.epoch_at(offset)
    }

    /// Returns the leader epochs in the form that an object's footer stores.
    pub fn epoch_records(&self) -> Vec<EpochRecord> {
        let history = self.shared.history.lock();
        history
            .epochs
            .entries()
            .iter()
            .map(|entry| EpochRecord {
                epoch: entry.epoch,
                start_offset: entry.start.0,
            })
            .collect()
    }

    /// Returns the committed manifest. It is at least as recent as any positions read before.
    pub fn manifest(&self) -> Option<Arc<Manifest>> {
        self.shared.history.lock().manifest.clone()
    }

    /// Returns `None` if the partition has never been a mirror.
    pub fn mirror(&self) -> Option<MirrorStatus> {
        self.shared.history.lock().mirror.as_deref().cloned()
    }

    /// Returns the committed state of a share group. It includes every confirmed acknowledgement
    /// only if the positions read before are those of a serving leader.
    pub fn share_state(&self, group: &str) -> Option<ShareState> {
        self.shared.shares.lock().get(group).cloned()
    }

    /// Like [`PartitionView::share_state`], for all share groups.
    pub fn share_states(&self) -> ShareStates {
        self.shared.shares.lock().clone()
    }

    /// Returns the aborted transactions in memory that have records in `from..to`. The storage
    /// layer may have more.
    pub fn aborted_in(&self, from: Offset, to: Offset) -> Vec<AbortedTransaction> {
        self.shared.history.lock().aborted.overlapping(from, to)
    }

    /// Like [`PartitionView::aborted_in`], but returns `None` unless the result is complete.
    pub fn all_aborted_in(&self, from: Offset, to: Offset) -> Option<Vec<AbortedTransaction>> {
        let history = self.shared.history.lock();
        (from >= history.aborted_from).then(|| history.aborted.overlapping(from, to))
    }

    /// Returns the number of aborted transactions in memory.
    pub fn aborted_count(&self) -> usize {
        self.shared.history.lock().aborted.entries().len()
    }

    pub fn verifications(&self) -> &Verifications {
        &self.shared.verifications
    }

    /// Waits until the offset selected by `isolation` is above `offset`. Fails if the leader
    /// changes or the partition is closed. Dropping the future cancels the wait, and the caller is
    /// responsible for a timeout.
    pub async fn wait_past(
        &self,
        isolation: FetchIsolation,
        offset: Offset,
    ) -> Result<Positions, WaitError> {
        let before = self.positions();
        if before.at(isolation) > offset {
            return Ok(before);
        }
        self.note_reader();
        if isolation == FetchIsolation::LogEnd {
            // The lock on the positions orders this store before any later change.
            self.shared
                .has_had_log_end_waiter
                .store(true, Ordering::Relaxed);
        }
        loop {
            // Register for notifications before checking, so that no wakeup is lost.
            let mut moved = pin!(self.shared.moved.notified());
            moved.as_mut().enable();
            let now = self.positions();
            if now.at(isolation) > offset {
                return Ok(now);
            }
            if self.is_closed() {
                return Err(WaitError::Closed);
            }
            if (now.role, now.term) != (before.role, before.term) {
                return Err(WaitError::LeaderChanged);
            }
            moved.await;
        }
    }

    pub fn is_closed(&self) -> bool {
        self.shared.is_closed.load(Ordering::SeqCst)
    }

    /// Ends all current and future waits. Called before the replica is deleted from this broker.
    pub fn close(&self) {
        self.shared.is_closed.store(true, Ordering::SeqCst);
        self.shared.moved.notify_waiters();
    }

    pub(super) fn record_violation(&self, violation: Violation) {
        let _ = self.shared.violation.set(violation);
    }

    pub(super) fn check_invariants(&self) -> Result<(), Violation> {
        self.shared.violation.get().cloned().map_or(Ok(()), Err)
    }

    /// Changes the positions, and wakes the readers that wait for that. If the new offsets violate
    /// an invariant, readers keep the old ones.
    pub(super) fn publish(&self, change: impl FnOnce(&mut Positions)) {
        let mut positions = self.shared.positions.lock();
        let before = *positions;
        change(&mut positions);
        if let Err(violation) = positions.check_follows(&before) {
            self.record_violation(violation);

            // The role must still change, or the replica could not stop serving.
            *positions = Positions {
                role: positions.role,
                term: positions.term,
                has_committed_in_term: false,
                ..before
            };
        }

        let mut unchanged = before;
        if !self.shared.has_had_log_end_waiter.load(Ordering::Relaxed) {
            unchanged.log_end = positions.log_end;
        }
        let has_moved = *positions != unchanged;
        if (positions.role, positions.term) != (before.role, before.term) {
            // Every wait ends with this change, and a reader that stays sets the flag again.
            self.shared.has_had_reader.store(false, Ordering::Relaxed);
        }
        let leadership = |positions: &Positions| {
            (
                positions.role,
                positions.term,
                positions.has_committed_in_term,
            )
        };
        let role_changed = leadership(&positions) != leadership(&before);
        let has_log_start_moved = positions.local_start != before.local_start
            || positions.deleted_to != before.deleted_to;
        drop(positions);
        if has_log_start_moved && let Some((_, signals)) = &self.shared.history.lock().maintenance {
            signals.note_log_start_moved();
        }
        if role_changed && let Some((group, role_changes)) = self.shared.role_changes.get() {
            role_changes.insert(*group);
        }
        if has_moved {
            self.shared.moved.notify_waiters();
        }
    }

    pub(super) fn publish_epochs(&self, epochs: &LeaderEpochs) {
        self.shared.history.lock().epochs.clone_from(epochs);
    }

    pub(super) fn publish_manifest(&self, manifest: &Option<Arc<Manifest>>) {
        self.shared.history.lock().manifest.clone_from(manifest);
    }

    pub(super) fn publish_mirror(&self, committed: &CommittedState) {
        let mut history = self.shared.history.lock();
        let report = history.mirror.as_ref().and_then(|status| status.report);
        history.mirror = committed.mirror.as_deref().map(|state| {
            Box::new(MirrorStatus {
                state: state.clone(),
                end: committed.high_watermark,
                report: report.filter(|_| !state.is_promoted()),
            })
        });
    }

    pub(super) fn publish_source_report(&self, report: Option<SourceReport>) {
        if let Some(status) = &mut self.shared.history.lock().mirror {
            status.report = report;
        }
    }

    pub(super) fn publish_share(&self, command: &ShareCommand) {
        self.shared.shares.lock().apply(command);
        if let Some((group, signals)) = &self.shared.history.lock().maintenance {
            signals.note_share_writer(*group);
        }
    }

    pub(super) fn reset_shares(&self, shares: &ShareStates) {
        self.shared.shares.lock().clone_from(shares);
    }

    pub(super) fn publish_abort(&self, transaction: AbortedTransaction) {
        let mut history = self.shared.history.lock();
        history.aborted.push(transaction);
        history.signal_aborted();
    }

    pub(super) fn reset_aborted(&self, aborted: &AbortedIndex, complete_from: Offset) {
        let mut history = self.shared.history.lock();
        history.aborted.clone_from(aborted);
        history.aborted_from = complete_from;
        history.signal_aborted();
    }

    pub(super) fn trim_aborted(&self, start: Offset) {
        let mut history = self.shared.history.lock();
        history.aborted.truncate_from_start(start);
        history.aborted_from = history.aborted_from.max(start);
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use std::assert_matches;
    use std::future::Future;
    use std::pin::pin;
    use std::task::{Context, Poll, Wake, Waker};

    struct Wakes(AtomicUsize);

    impl Wake for Wakes {
        fn wake(self: Arc<Self>) {
            self.0.fetch_add(1, Ordering::SeqCst);
        }
    }

    fn view() -> PartitionView {
        PartitionView::new(
            Positions::default(),
            LeaderEpochs::default(),
            AbortedIndex::default(),
        )
    }

    fn commit(view: &PartitionView, offset: i64) {
        view.publish(|p| {
            p.log_end = Offset(offset);
            p.high_watermark = Offset(offset);
        });
    }

    #[test]
    fn readers_never_see_offsets_that_violate_an_invariant() {
        let changes: [fn(&mut Positions); 3] = [
            |positions| positions.high_watermark = Offset(6),
            |positions| positions.last_stable = Offset(6),
            |positions| positions.high_watermark = Offset(4),
        ];

        for change in changes {
            let view = view();
            commit(&view, 5);
            let before = view.positions();
            assert_eq!(view.check_invariants(), Ok(()));

            view.publish(change);
            assert_eq!(view.positions(), before);
            assert!(view.check_invariants().is_err());
        }
    }

    #[test]
    fn wait_ends_when_the_position_passes_the_offset() {
        let view = view();
        let wakes = Arc::new(Wakes(AtomicUsize::new(0)));
        let waker = Waker::from(wakes.clone());
        let mut context = Context::from_waker(&waker);
        let mut wait = pin!(view.wait_past(FetchIsolation::HighWatermark, Offset(5)));
        assert!(wait.as_mut().poll(&mut context).is_pending());
        commit(&view, 5);
        assert!(wait.as_mut().poll(&mut context).is_pending());
        let before = wakes.0.load(Ordering::SeqCst);
        commit(&view, 6);
        assert_eq!(wakes.0.load(Ordering::SeqCst), before + 1);
        let Poll::Ready(Ok(positions)) = wait.as_mut().poll(&mut context) else {
            panic!("the high watermark is past 5");
        };
        assert_eq!(positions.high_watermark, Offset(6));
        let mut stable = pin!(view.wait_past(FetchIsolation::LastStable, Offset(0)));
        assert!(stable.as_mut().poll(&mut context).is_pending());
    }

    #[test]
    fn a_position_already_past_needs_no_wait() {
        let view = view();
        commit(&view, 3);
        let mut context = Context::from_waker(Waker::noop());
        let mut wait = pin!(view.wait_past(FetchIsolation::LogEnd, Offset(2)));
        assert_matches!(wait.as_mut().poll(&mut context), Poll::Ready(Ok(_)));
    }

    #[test]
    fn leader_change_or_close_ends_waits() {
        let view = view();
        let mut context = Context::from_waker(Waker::noop());
        let mut wait = pin!(view.wait_past(FetchIsolation::HighWatermark, Offset(0)));
        assert!(wait.as_mut().poll(&mut context).is_pending());
        view.publish(|p| p.role = Role::Follower { leader: PeerId(2) });
        assert_eq!(
            wait.as_mut().poll(&mut context),
            Poll::Ready(Err(WaitError::LeaderChanged))
        );
        let mut wait = pin!(view.wait_past(FetchIsolation::HighWatermark, Offset(0)));
        assert!(wait.as_mut().poll(&mut context).is_pending());
        view.close();
        assert_eq!(
            wait.as_mut().poll(&mut context),
            Poll::Ready(Err(WaitError::Closed))
        );
        let mut wait = pin!(view.wait_past(FetchIsolation::HighWatermark, Offset(0)));
        assert_eq!(
            wait.as_mut().poll(&mut context),
            Poll::Ready(Err(WaitError::Closed))
        );
    }

    #[test]
    fn many_waiters_do_not_keep_another_from_waiting() {
        let view = view();
        let mut context = Context::from_waker(Waker::noop());
        let mut waits: Vec<_> = (0..20_000)
            .map(|_| Box::pin(view.wait_past(FetchIsolation::HighWatermark, Offset(0))))
            .collect();
        for wait in &mut waits {
            assert!(wait.as_mut().poll(&mut context).is_pending());
        }
        commit(&view, 1);
        for wait in &mut waits {
            assert_matches!(wait.as_mut().poll(&mut context), Poll::Ready(Ok(_)));
        }
    }
}
