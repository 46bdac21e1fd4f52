//! The maintenance thread of a log directory. It runs retention and expires idle producers.
//! [Sealing](super::sealing), [imports](super::catch_up), [erasure](super::erasure), the
//! [cleaner](super::cleaner) and the [scrub](super::scrub) have their own threads, so that none of
//! them waits for another.
//!
//! It makes no decision that replicas must agree on. A new log start is proposed through raft, and
//! each replica drops the records below it after applying the entry.

use super::catch_up::run_imports;
use super::cleaner::{self, CleanerControl};
use super::erasure;
use super::full_disk::reclaim_space;
use super::log_dir_host::LogDirHost;
use super::producer_eviction::{self, ProducerLimit};
use super::scrub::{self, ScrubSchedule};
use super::sealing::{self, Sealer};
use super::share;
use super::shared::SharedPartition;
use crate::cleanup_plan;
use millrace_common::ports::{Ack, RaftGroupId};
use millrace_partition::Role;
use millrace_partition::signals::MAX_RECENT_ABORTED;
use millrace_process::clock::{self, now_ms};
use millrace_storage::retention;
use millrace_storage::runs::close;
use millrace_storage::seal::Checkpoint;
use parking_lot::Mutex;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

/// The pause between two attempts to free space on a full disk.
const RECLAIM_INTERVAL: Duration = Duration::from_secs(1);

/// How often RocksDB is checked for a failed background flush or compaction.
const BACKGROUND_ERROR_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// How often the eviction of producers is logged while it lasts.
const EVICTION_WARNING_INTERVAL: Duration = Duration::from_secs(3600);

/// How long retention waits for the proposed log starts of one slice to be applied.
const LOG_START_TIMEOUT: Duration = Duration::from_secs(5);
/// The timeout for the rest of a round after one slice has timed out. Commits usually hang in many
/// slices at once, and nothing is dropped during the wait.
const SHORT_LOG_START_TIMEOUT: Duration = Duration::from_millis(100);

/// Limits for one retention step, which is a single metadata row update: roughly this many bytes
/// from at most `EXPIRE_STEP_GROUPS` partitions.
const EXPIRE_STEP_BYTES: u64 = 16 << 30;
const EXPIRE_STEP_GROUPS: usize = 256;
/// The maximum number of consecutive steps that find every partition busy.
const MAX_BUSY_EXPIRE_STEPS: usize = 16;

/// Retention and log compaction look at this many partitions at a time. It also bounds the log
/// starts that retention has in the workers' queues.
pub(super) const PARTITIONS_PER_SLICE: usize = 1024;

/// How often the thread checks whether any work is due.
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(100);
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
    /// `log.cleaner.io.buffer.load.factor`
    pub cleaner_load_factor: f64,
    /// This directory's part of `log.cleaner.io.max.bytes.per.second`.
    pub cleaner_bytes_per_second: f64,
    /// The bytes that one compaction step rewrites.
    pub cleaner_step_bytes: u64,
    /// `producer.id.expiration.check.interval.ms`
    pub producer_expiry_check_interval: Duration,
    /// The producer states that the replicas keep, unless more are active.
    pub producer_limit: ProducerLimit,
    /// `millrace.erase.delay.ms`
    pub erase_delay: Duration,
    /// `millrace.scrub.interval.ms`
    pub scrub_interval: Duration,
}

impl Default for MaintenanceOptions {
    fn default() -> Self {
        MaintenanceOptions {
            initial_delay: Duration::from_secs(30),
            retention_check_interval: Duration::from_secs(300),
            cleaner_backoff: Duration::from_secs(15),
            cleaner_buffer_bytes: 128 << 20,
            cleaner_load_factor: 0.9,
            cleaner_bytes_per_second: f64::MAX,
            cleaner_step_bytes: 64 << 20,
            producer_expiry_check_interval: Duration::from_secs(600),
            producer_limit: ProducerLimit::new(usize::MAX),
            erase_delay: Duration::from_secs(6 * 60 * 60),
            scrub_interval: Duration::from_hours(30 * 24),
        }
    }
}

/// On-demand work for the maintenance thread. The sender in a request is signaled when the work is
/// done.
pub(super) enum MaintenanceRequest {
    /// Seals all committed records.
    SealAll(Sender<()>),
    /// Tries to seal the oldest records of a group.
    Seal(RaftGroupId, Sender<()>),
    /// One round of retention.
    Retention(Sender<()>),
    /// One round of log compaction.
    Compaction(Sender<()>),
    /// The dynamic broker settings have changed.
    SetOptions(MaintenanceOptions),
    Stop,
}

/// Owns the maintenance thread, and the threads for sealing, imports, erasure, the cleaner and the
/// scrub.
pub(super) struct MaintenanceThread {
    host: Arc<LogDirHost>,
    cleaner: Arc<CleanerControl>,
    requests: Sender<MaintenanceRequest>,
    /// Set while a caller is waiting. It disables throttling of the current work.
    urgent: Arc<AtomicBool>,
    /// Dropping these stops the threads for sealing, erasure and the scrub.
    keep_running: Vec<Sender<()>>,
    threads: Vec<JoinHandle<()>>,
}

impl MaintenanceThread {
    pub fn spawn(
        host: Arc<LogDirHost>,
        options: MaintenanceOptions,
    ) -> std::io::Result<MaintenanceThread> {
        let (requests, receiver) = channel();
        let (keep_sealing, stop_sealing) = channel();
        let (keep_erasing, stop_erasing) = channel();
        let (keep_scrubbing, stop_scrubbing) = channel();
        let (compactions, compaction_requests) = channel();
        let mut spawned = MaintenanceThread {
            host,
            requests,
            urgent: Arc::default(),
            cleaner: Arc::new(CleanerControl {
                options: Mutex::new(options.clone()),
                is_stopping: AtomicBool::new(false),
            }),
            keep_running: vec![keep_sealing, keep_erasing, keep_scrubbing],
            threads: Vec::new(),
        };

        let schedule = ScrubSchedule {
            initial_delay: options.initial_delay,
            interval: options.scrub_interval,
        };
        spawned.start("scrub", move |host| {
            scrub::run(host, schedule, &stop_scrubbing)
        })?;

        let urgent = spawned.urgent.clone();
        let control = spawned.cleaner.clone();
        let erase_delay = options.erase_delay;
        spawned.start("keep", move |host| {
            run(host, options, &receiver, &urgent, &control, &compactions)
        })?;

        let control = spawned.cleaner.clone();
        spawned.start("clean", move |host| {
            cleaner::run(host, &control, &compaction_requests)
        })?;

        let urgent = spawned.urgent.clone();
        spawned.start("seal", move |host| {
            sealing::run(host, erase_delay, &stop_sealing, &urgent)
        })?;

        let urgent = spawned.urgent.clone();
        spawned.start("erase", move |host| {
            erasure::run(host, erase_delay, &stop_erasing, &urgent)
        })?;
        spawned.start("import", run_imports)?;
        Ok(spawned)
    }

    fn start(
        &mut self,
        name: &str,
        run: impl FnOnce(&LogDirHost) + Send + 'static,
    ) -> std::io::Result<()> {
        let host = self.host.clone();
        let builder = std::thread::Builder::new().name(format!("{name} {}", host.path));
        self.threads.push(builder.spawn(move || run(&host))?);
        Ok(())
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
        self.keep_running.clear();
        self.cleaner.is_stopping.store(true, Ordering::Relaxed);
        self.host.imports.close();

        for thread in self.threads.drain(..) {
            let _ = thread.join();
        }
    }
}

fn run(
    host: &LogDirHost,
    mut options: MaintenanceOptions,
    requests: &Receiver<MaintenanceRequest>,
    urgent: &AtomicBool,
    cleaner: &CleanerControl,
    compactions: &Sender<Sender<()>>,
) {
    let start = Instant::now();
    let mut retention_at = start;
    let mut producers_at = start;
    let mut evicted_at = start;
    let mut warned_at: Option<Instant> = None;
    let mut checked_at = start;
    let mut reclaimed_at = start;
    let mut retention_wait = options.initial_delay.min(options.retention_check_interval);
    // The log's growth steps at the last retention round, once the initial delay has passed.
    let mut retention_growth = None;

    loop {
        // Sealing logs its errors, and the sealing thread retries it.
        match requests.recv_timeout(POLL_INTERVAL) {
            Ok(MaintenanceRequest::Stop) | Err(RecvTimeoutError::Disconnected) => return,
            Ok(MaintenanceRequest::SealAll(done)) => {
                let _ = Sealer::lock(host, urgent).seal_all();
                urgent.store(false, Ordering::Relaxed);
                let _ = done.send(());
            }
            Ok(MaintenanceRequest::Seal(group, done)) => {
                let _ = Sealer::seal_early(host, vec![group], urgent);
                let _ = done.send(());
            }
            Ok(MaintenanceRequest::Retention(done)) => {
                run_retention(host);
                let _ = done.send(());
            }
            Ok(MaintenanceRequest::Compaction(done)) => _ = compactions.send(done),
            Ok(MaintenanceRequest::SetOptions(changed)) => {
                cleaner.options.lock().clone_from(&changed);
                options = changed;
            }
            Err(RecvTimeoutError::Timeout) => {}
        }

        if host.log_thread.has_failed() {
            continue;
        }

        if due(&mut checked_at, BACKGROUND_ERROR_CHECK_INTERVAL) {
            host.column_families.check_background_errors();
            seal_aborted(host, urgent);
            share::seal_long_logs(host, share::MAX_UNSEALED_ENTRIES, urgent);
        }
        if reclaimed_at.elapsed() >= RECLAIM_INTERVAL {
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

        if clock::is_trusted() && due(&mut producers_at, options.producer_expiry_check_interval) {
            let now_ms = now_ms();
            let ids = host.log_dir.groups.ids();
            host.query(&ids, move |_, visit| visit.machine.expire_producers(now_ms));
        }
        if due(&mut evicted_at, producer_eviction::CHECK_INTERVAL)
            && producer_eviction::evict_beyond(host, &options.producer_limit, now_ms())
            && warned_at.is_none_or(|at| at.elapsed() >= EVICTION_WARNING_INTERVAL)
        {
            warned_at = Some(Instant::now());
            tracing::warn!(
                path = host.path,
                "too many producer states, so those that are idle for five minutes may be \
                 forgotten; reuse producers, or raise millrace.memory.bytes"
            );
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
    let _ = Sealer::seal_early(host, ids.clone(), urgent);
    for group in ids {
        host.signals.note_aborted(group, aborted_count(group));
    }
}

pub(super) fn due(last: &mut Instant, interval: Duration) -> bool {
    let due = last.elapsed() >= interval;
    if due {
        *last = Instant::now();
    }
    due
}

pub(super) fn run_retention(host: &LogDirHost) {
    let mut partitions = host.partitions();
    enforce_retention(host, &partitions);

    // The limits depend on what has moved the log start offset.
    for shared in &partitions {
        host.update_run_limits(shared);
    }

    // Closing a run needs space, and frees none.
    if !host.log_dir.space.has_free_space() {
        return;
    }
    partitions.retain(|shared| shared.corruption.get().is_none());
    let ids = Vec::from_iter(partitions.iter().map(|shared| shared.group));
    match close::overdue(&host.log_dir, &ids, now_ms()) {
        Ok(report) => {
            for (group, error) in report.corrupt {
                host.check_corruption(group, &error);
            }
        }
        Err(error) => host.report_fault("cannot close runs", &error),
    }
}

pub(super) fn enforce_retention(host: &LogDirHost, partitions: &[Arc<SharedPartition>]) {
    let mut led = partitions.to_vec();
    led.retain(|shared| shared.view.positions().role == Role::Leader);
    let mut timeout = LOG_START_TIMEOUT;
    for slice in led.chunks(PARTITIONS_PER_SLICE) {
        // At time 0 no record is old, and retention by size still applies.
        let now_ms = if clock::is_trusted() { now_ms() } else { 0 };
        let applied = propose_log_starts(host, slice, now_ms);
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
        // While commits hang, each round would otherwise repeat the proposal and wait for it.
        if let Ok(Some(command)) = command
            && cleanup_plan::start_of(&command) > shared.view.proposed_start()
        {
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
