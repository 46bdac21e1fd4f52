//! The maintenance thread of a log directory. It runs retention, log compaction and erasure,
//! imports runs from other brokers, and expires idle producers. The
//! [sealing thread](super::sealing) keeps the shared log within its budget meanwhile.
//!
//! It makes no decision that replicas must agree on. A new log start is proposed through raft, and
//! each replica drops the records below it after applying the entry.

use super::catch_up::process_imports;
use super::erasure::ErasureTask;
use super::full_disk::reclaim_space;
use super::log_dir_host::{LogDirHost, random_salt};
use super::sealing::{self, Sealer};
use super::share;
use super::shared::SharedPartition;
use crate::cleanup_plan;
use crate::compaction;
use millrace_common::append_times::AppendTimes;
use millrace_common::ports::{Ack, RaftGroupId};
use millrace_partition::signals::MAX_RECENT_ABORTED;
use millrace_partition::{Positions, Role};
use millrace_process::clock::now_ms;
use millrace_storage as storage;
use millrace_storage::aborted;
use millrace_storage::retention;
use millrace_storage::seal::{Checkpoint, SealScope};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

/// The pause between two attempts to free space on a full disk.
const RECLAIM_INTERVAL: Duration = Duration::from_secs(1);

/// How often RocksDB is checked for a failed background flush or compaction.
const BACKGROUND_ERROR_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// How long retention waits for the proposed log starts of one slice to be applied.
const LOG_START_TIMEOUT: Duration = Duration::from_secs(5);
/// The timeout for the rest of a round after one slice has timed out. Commits usually hang in many
/// slices at once, and nothing is dropped during the wait.
const SHORT_LOG_START_TIMEOUT: Duration = Duration::from_millis(100);

/// Limits for one retention step, which is a single metadata row update: roughly this many bytes
/// from at most `EXPIRE_STEP_GROUPS` partitions.
const EXPIRE_STEP_BYTES: u64 = 1 << 30;
const EXPIRE_STEP_GROUPS: usize = 256;
/// The maximum number of consecutive steps that find every partition busy.
const MAX_BUSY_EXPIRE_STEPS: usize = 16;

/// Retention and log compaction look at this many partitions at a time. It also bounds the log
/// starts that retention has in the workers' queues.
const PARTITIONS_PER_SLICE: usize = 1024;

/// How often the thread checks whether any work is due.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The pause before another retention step, if every partition was busy.
const BUSY_EXPIRE_PAUSE: Duration = Duration::from_millis(20);

#[derive(Clone, Debug)]
pub struct MaintenanceOptions {
    /// `log.initial.task.delay.ms`: the delay before the first retention round, capped at the check
    /// interval. It keeps the disk from filling on a broker that restarts often.
    pub initial_delay: Duration,
    /// `log.retention.check.interval.ms`
    pub retention_check_interval: Duration,
    /// `log.cleaner.backoff.ms`: how often compacted topics are checked.
    pub cleaner_backoff: Duration,
    /// `log.cleaner.dedupe.buffer.size`
    pub cleaner_buffer_bytes: usize,
    /// The bytes that one compaction step rewrites and holds in memory.
    pub cleaner_step_bytes: u64,
    /// `producer.id.expiration.check.interval.ms`
    pub producer_expiry_check_interval: Duration,
    /// `millrace.erase.delay.ms`
    pub erase_delay: Duration,
}

impl Default for MaintenanceOptions {
    fn default() -> Self {
        MaintenanceOptions {
            initial_delay: Duration::from_secs(30),
            retention_check_interval: Duration::from_secs(300),
            cleaner_backoff: Duration::from_secs(15),
            cleaner_buffer_bytes: 128 << 20,
            cleaner_step_bytes: 64 << 20,
            producer_expiry_check_interval: Duration::from_secs(600),
            erase_delay: Duration::from_secs(6 * 60 * 60),
        }
    }
}

/// On-demand work for the maintenance thread. The sender in a request is signaled when the work is
/// done.
pub(super) enum MaintenanceRequest {
    /// Seals all committed records.
    SealAll(Sender<()>),
    /// Tries to seal one run of a group.
    Seal(RaftGroupId, Sender<()>),
    /// One round of retention.
    Retention(Sender<()>),
    /// One round of log compaction.
    Compaction(Sender<()>),
    /// Imports from other brokers are queued.
    Import,
    /// The dynamic broker settings have changed.
    SetOptions(MaintenanceOptions),
    Stop,
}

/// Owns the maintenance thread and the sealing thread.
pub(super) struct MaintenanceThread {
    requests: Sender<MaintenanceRequest>,
    /// Set while a caller is waiting. It disables throttling of the current work.
    urgent: Arc<AtomicBool>,
    /// Dropping this stops the sealing thread.
    keep_sealing: Option<Sender<()>>,
    threads: Vec<JoinHandle<()>>,
}

impl MaintenanceThread {
    pub fn spawn(
        host: Arc<LogDirHost>,
        mut options: MaintenanceOptions,
    ) -> std::io::Result<MaintenanceThread> {
        let (requests, receiver) = channel();
        host.imports.set_waker(requests.clone());
        let (keep_sealing, stop_sealing) = channel();
        let mut spawned = MaintenanceThread {
            requests,
            urgent: Arc::default(),
            keep_sealing: Some(keep_sealing),
            threads: Vec::new(),
        };
        let thread = |name| std::thread::Builder::new().name(format!("{name} {}", host.path));
        let sealing_thread = thread("seal");
        let maintenance_thread = thread("keep");
        let sealed_host = host.clone();
        let urgent = spawned.urgent.clone();
        let erase_delay = options.erase_delay;
        let seal = move || sealing::run(&sealed_host, erase_delay, &stop_sealing, &urgent);
        spawned.threads.push(sealing_thread.spawn(seal)?);
        let urgent = spawned.urgent.clone();
        let maintain = move || run(&host, &mut options, &receiver, &urgent);
        spawned.threads.push(maintenance_thread.spawn(maintain)?);
        Ok(spawned)
    }

    /// Returns the request channel, for callers that need their own way of waiting.
    pub fn requests(&self) -> Sender<MaintenanceRequest> {
        self.requests.clone()
    }

    /// Submits a request and waits until it is done.
    pub fn run_and_wait(&self, request: impl FnOnce(Sender<()>) -> MaintenanceRequest) {
        let (done, wait) = channel();
        let request = request(done);
        if matches!(request, MaintenanceRequest::SealAll(_)) {
            self.urgent.store(true, Ordering::Relaxed);
        }
        if self.requests.send(request).is_ok() {
            let _ = wait.recv();
        }
    }
}

impl Drop for MaintenanceThread {
    fn drop(&mut self) {
        self.urgent.store(true, Ordering::Relaxed);
        let _ = self.requests.send(MaintenanceRequest::Stop);
        self.keep_sealing = None;
        for thread in self.threads.drain(..) {
            let _ = thread.join();
        }
    }
}

fn run(
    host: &LogDirHost,
    options: &mut MaintenanceOptions,
    requests: &Receiver<MaintenanceRequest>,
    urgent: &AtomicBool,
) {
    let start = Instant::now();
    let mut retention_at = start;
    let mut cleaner_at = start;
    let mut producers_at = start;
    let mut checked_at = start;
    let mut reclaimed_at = start;
    let mut retention_wait = options.initial_delay.min(options.retention_check_interval);
    // The log's growth steps at the last retention round, once the initial delay has passed.
    let mut retention_growth = None;
    let mut wait = POLL_INTERVAL;
    let mut erasure = ErasureTask::new(host, options.erase_delay);
    let mut has_cleaner_backlog = false;

    loop {
        // Sealing logs its errors, and the sealing thread retries it.
        match requests.recv_timeout(std::mem::replace(&mut wait, POLL_INTERVAL)) {
            Ok(MaintenanceRequest::Stop) | Err(RecvTimeoutError::Disconnected) => return,
            Ok(MaintenanceRequest::SealAll(done)) => {
                let _ = Sealer::lock(host, urgent).seal_all();
                urgent.store(false, Ordering::Relaxed);
                let _ = done.send(());
            }
            Ok(MaintenanceRequest::Seal(group, done)) => {
                let _ = Sealer::lock(host, urgent).seal(vec![group], SealScope::All);
                let _ = done.send(());
            }
            Ok(MaintenanceRequest::Retention(done)) => {
                run_retention(host);
                let _ = done.send(());
            }
            Ok(MaintenanceRequest::Compaction(done)) => {
                compact(host, options, urgent);
                let _ = done.send(());
            }
            Ok(MaintenanceRequest::SetOptions(changed)) => *options = changed,
            Ok(MaintenanceRequest::Import) | Err(RecvTimeoutError::Timeout) => {}
        }

        process_imports(host);
        if host.log_thread.has_failed() {
            continue;
        }

        if due(&mut checked_at, BACKGROUND_ERROR_CHECK_INTERVAL) {
            host.column_families.check_background_errors();
            seal_aborted(host, urgent);
            share::seal_long_logs(host, share::MAX_UNSEALED_ENTRIES, urgent);
        }
        if !host.log_dir.space.has_free_space() && reclaimed_at.elapsed() >= RECLAIM_INTERVAL {
            reclaim_space(host, urgent);
            reclaimed_at = Instant::now();
        }

        let growth = host.sealing.growth_steps();
        let has_grown = retention_growth.is_some_and(|before| before != growth);
        if due(&mut retention_at, retention_wait) {
            // Keep the short initial interval until partitions have started, which may take longer
            // in a cluster.
            if host.partition_count() > 0 {
                retention_wait = options.retention_check_interval;
            }
            retention_growth = Some(growth);
            run_retention(host);
        } else if has_grown {
            retention_growth = Some(growth);
            let mut partitions = host.partitions();
            partitions.retain(|shared| host.log_dir.groups.has_indexed_runs(shared.group));
            enforce_retention(host, &partitions);
        }

        if due(&mut cleaner_at, options.cleaner_backoff) || has_cleaner_backlog {
            has_cleaner_backlog = compact(host, options, urgent);
        }
        if erasure.poll(host, urgent) {
            wait = Duration::ZERO;
        }

        if due(&mut producers_at, options.producer_expiry_check_interval) {
            let now_ms = now_ms();
            let ids = host.log_dir.groups.ids();
            host.query(&ids, move |_, visit| visit.machine.expire_producers(now_ms));
        }
    }
}

/// Seals the partitions that have many aborted transactions in memory, which moves those to disk.
fn seal_aborted(host: &LogDirHost, urgent: &AtomicBool) {
    let aborted_count = |group| {
        host.find(group)
            .map_or(0, |shared| shared.view.aborted_count())
    };
    let mut ids = Vec::from_iter(host.signals.take_many_aborted());
    ids.retain(|group| aborted_count(*group) >= MAX_RECENT_ABORTED);
    if ids.is_empty() {
        return;
    }
    // `seal` logs its errors, and the next check retries.
    let _ = Sealer::lock(host, urgent).seal(ids.clone(), SealScope::All);
    for group in ids {
        host.signals.note_aborted(group, aborted_count(group));
    }
}

fn due(last: &mut Instant, interval: Duration) -> bool {
    let due = last.elapsed() >= interval;
    if due {
        *last = Instant::now();
    }
    due
}

/// Iterates over `partitions` in slices, and writes the queued imports between them.
fn slices<'a>(
    host: &'a LogDirHost,
    partitions: &'a [Arc<SharedPartition>],
) -> impl Iterator<Item = &'a [Arc<SharedPartition>]> {
    partitions
        .chunks(PARTITIONS_PER_SLICE)
        .inspect(|_| process_imports(host))
}

pub(super) fn run_retention(host: &LogDirHost) {
    enforce_retention(host, &host.partitions());
    if let Err(error) = host.log_dir.runs.reset_quarantined_families() {
        host.report_fault("cannot recreate a packed column family", &error);
    }
}

fn enforce_retention(host: &LogDirHost, partitions: &[Arc<SharedPartition>]) {
    let mut led = partitions.to_vec();
    led.retain(|shared| shared.view.positions().role == Role::Leader);
    let mut timeout = LOG_START_TIMEOUT;
    for slice in slices(host, &led) {
        let applied = propose_log_starts(host, slice, now_ms());
        timeout = wait_for_log_starts(&applied, timeout);
    }
    let local_start = |shared: &SharedPartition| shared.view.positions().local_start;
    let expired: Vec<RaftGroupId> = partitions
        .iter()
        .filter(|p| {
            host.log_dir
                .groups
                .has_expired_runs(p.group, local_start(p))
        })
        .map(|shared| shared.group)
        .collect();
    for ids in expired.chunks(EXPIRE_STEP_GROUPS) {
        expire_all(host, ids.to_vec());
    }
}

/// Drops expired records in steps, until none remain or the remaining partitions stay busy. The
/// next round handles those.
fn expire_all(host: &LogDirHost, mut ids: Vec<RaftGroupId>) {
    let mut busy_steps = 0;
    while !ids.is_empty() && busy_steps < MAX_BUSY_EXPIRE_STEPS {
        // Take new checkpoints for each step, because sealing runs in between.
        let checkpoints = host.checkpoints(ids.clone());
        match retention::expire_groups(&host.log_dir, &checkpoints, EXPIRE_STEP_BYTES) {
            // Every remaining partition has log writes in flight, or was just sealed.
            Ok(0) => {
                busy_steps += 1;
                std::thread::sleep(BUSY_EXPIRE_PAUSE);
            }
            Ok(_) => busy_steps = 0,
            Err(error) => {
                host.report_fault("cannot drop expired records", &error);
                return;
            }
        }
        process_imports(host);
        let expired = |checkpoint: &Checkpoint| {
            host.log_dir
                .groups
                .has_expired_runs(checkpoint.group, checkpoint.log_start())
        };
        ids = checkpoints
            .iter()
            .filter(|checkpoint| expired(checkpoint))
            .map(|checkpoint| checkpoint.group)
            .collect();
        // Rotate, so that a partition that stays busy does not block the others.
        let next = 1.min(ids.len());
        ids.rotate_left(next);
    }
}

/// Proposes new log start offsets according to retention. The returned channel disconnects when all
/// have been applied or rejected. The workers are queried first, and answer in order, so the
/// proposals of several slices never add up in a worker's queue.
fn propose_log_starts(
    host: &LogDirHost,
    partitions: &[Arc<SharedPartition>],
    now_ms: i64,
) -> Receiver<()> {
    let (applied_tx, applied_rx) = channel();
    let mut states = host.cleanup_states(partitions);
    for shared in partitions {
        let config = shared.config.read().clone();
        let Some(state) = states.remove(&shared.group) else {
            continue;
        };
        let group = shared.group;
        let command = cleanup_plan::retention_command(&host.log_dir, group, &config, state, now_ms);
        if let Ok(Some(command)) = command {
            tracing::info!(%group, ?command, "advancing log start for retention");
            let applied_tx = applied_tx.clone();
            shared.command(command, Ack::Committed { voters: 1 }, move |result| {
                if let Err(error) = result {
                    tracing::debug!(%group, %error, "cannot advance log start");
                }
                let _ = applied_tx.send(());
            });
        }
    }
    applied_rx
}

/// Waits for the log starts of one slice, and returns the timeout for the next slice. Log starts
/// that are applied later are handled in the next round.
fn wait_for_log_starts(applied: &Receiver<()>, timeout: Duration) -> Duration {
    let deadline = Instant::now() + timeout;
    loop {
        match applied.recv_timeout(deadline.saturating_duration_since(Instant::now())) {
            Ok(()) => {}
            Err(RecvTimeoutError::Disconnected) => return timeout,
            Err(RecvTimeoutError::Timeout) => return SHORT_LOG_START_TIMEOUT,
        }
    }
}

fn compaction_params(
    shared: &SharedPartition,
    (positions, append_times): (Positions, AppendTimes),
    options: &MaintenanceOptions,
) -> compaction::CompactionParams {
    compaction::CompactionParams {
        now_ms: now_ms(),
        log_start: positions.local_start,
        last_stable: positions.last_stable,
        append_times,
        delete_horizon_ms: shared.delete_horizon_ms.load(Ordering::Relaxed),
        buffer_bytes: options.cleaner_buffer_bytes,
        step_bytes: options.cleaner_step_bytes,
        hash_key: [random_salt(), random_salt()],
        is_overdue: false,
    }
}

/// Returns the `partitions` that log compaction has work for. It queries them all at once, so that
/// an idle partition costs no round trip to its worker.
fn due_for_compaction<'a>(
    host: &'a LogDirHost,
    partitions: &'a [Arc<SharedPartition>],
    options: &'a MaintenanceOptions,
) -> Vec<&'a Arc<SharedPartition>> {
    let mut states = host.cleanup_states(partitions);
    let due = partitions.iter().filter(|shared| {
        // Removing a local tombstone would bring back its key's value from the bucket.
        let is_local = |(at, _): &(Positions, AppendTimes)| at.tiered_end <= at.log_start;
        let state = states.remove(&shared.group).filter(is_local);
        state.is_some_and(|state| {
            let config = shared.config.read().clone();
            let params = compaction_params(shared, state, options);
            cleanup_plan::is_compaction_due(&host.log_dir, shared.group, &config, &params)
        })
    });
    due.collect()
}

/// Runs a compaction round on each partition where one is due. Returns true if a full key map left
/// work that should continue without the backoff.
fn compact(host: &LogDirHost, options: &MaintenanceOptions, urgent: &AtomicBool) -> bool {
    let mut has_backlog = false;
    let partitions = host.compacted_partitions();
    let slices = slices(host, &partitions);
    for shared in slices.flat_map(|slice| due_for_compaction(host, slice, options)) {
        let config = shared.config.read().clone();
        if !config.cleanup_policy.is_compact() || shared.corruption.get().is_some() {
            continue;
        }

        let group = shared.group;
        // Query again, because the rounds of earlier partitions may have taken long.
        let Some(state) = host
            .cleanup_states(std::slice::from_ref(shared))
            .remove(&group)
        else {
            continue;
        };
        let mut params = compaction_params(shared, state, options);

        // Ignore errors: a failure is already logged, or the partition was deleted. The runs that
        // are already sealed can still be compacted.
        let mut seal_run = || {
            let round = Sealer::lock(host, urgent).seal(vec![group], SealScope::All);
            round.is_ok_and(|round| round.shortened > 0) && !urgent.load(Ordering::Relaxed)
        };
        params.is_overdue =
            cleanup_plan::seal_tail_if_due(&host.log_dir, group, &config, &params, &mut seal_run)
                .unwrap_or(false);

        // Check for shutdown between steps, so that it need not wait for a large partition.
        let mut should_continue = || {
            process_imports(host);
            !urgent.load(Ordering::Relaxed)
        };
        if !should_continue() {
            return false;
        }

        let Some(producers) = host.last_producer_batches(shared.group) else {
            continue;
        };
        let aborted = |from, to| {
            let recent = shared.view.aborted_in(from, to);
            aborted::in_range(&host.log_dir, shared.group, from, to, recent)
        };

        match compaction::compact(
            &host.log_dir,
            shared.group,
            &config,
            &params,
            &producers,
            &aborted,
            &mut should_continue,
        ) {
            Ok(Some(report)) => {
                let compaction::CompactionReport {
                    bytes_before,
                    bytes_after,
                    cleaned_to,
                    is_complete,
                    is_map_full,
                    delete_horizon_ms,
                } = report;
                if is_complete {
                    has_backlog |= is_map_full;
                    shared
                        .delete_horizon_ms
                        .store(delete_horizon_ms, Ordering::Relaxed);
                }
                tracing::info!(
                    group = %shared.group,
                    bytes_before,
                    bytes_after,
                    %cleaned_to,
                    is_complete,
                    "compacted"
                );
            }
            // Nothing to compact, the partition was deleted, or an indexed run was copied out.
            Ok(None)
            | Err(compaction::Error::Storage(
                storage::Error::UnknownGroup(_)
                | storage::Error::Log(storage::log::Error::SegmentReleased { .. }),
            )) => {}
            Err(error) => {
                tracing::error!(group = %shared.group, %error, "cannot compact");
                if let compaction::Error::Storage(error) = &error {
                    shared.check_corruption(error);
                }
            }
        }
    }
    has_backlog
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hanging_commit_shortens_the_wait_for_all_later_slices() {
        let (_uncommitted, hanging) = channel();
        let (_, finished) = channel();
        let wait = wait_for_log_starts;
        assert_eq!(wait(&finished, LOG_START_TIMEOUT), LOG_START_TIMEOUT);
        let timeout = wait(&hanging, Duration::ZERO);
        assert_eq!(timeout, SHORT_LOG_START_TIMEOUT);
        assert_eq!(wait(&finished, timeout), SHORT_LOG_START_TIMEOUT);
    }
}
