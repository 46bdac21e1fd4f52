//! The cleaner thread of a log directory, which runs log compaction. A round over a large partition
//! can take hours, so it has its own thread and delays neither retention nor erasure.

use super::log_dir_host::{LogDirHost, random_salt};
use super::maintenance::{MaintenanceOptions, PARTITIONS_PER_SLICE, POLL_INTERVAL, due};
use super::sealing::Sealer;
use super::shared::SharedPartition;
use crate::cleanup_plan;
use crate::compaction::{self, CompactionReport};
use millrace_common::append_times::AppendTimes;
use millrace_partition::Positions;
use millrace_process::clock::{self, now_ms};
use millrace_storage::{aborted, damage};
use parking_lot::Mutex;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender};
use std::time::{Duration, Instant};

/// The rate limit is enforced each time this many bytes were read or written.
const THROTTLE_STEP_BYTES: u64 = 64 << 10;

/// The state through which other threads control the cleaner, also during a round.
pub(super) struct CleanerControl {
    pub options: Mutex<MaintenanceOptions>,
    pub is_stopping: AtomicBool,
}

impl CleanerControl {
    fn is_stopping(&self) -> bool {
        self.is_stopping.load(Ordering::Relaxed)
    }
}

/// Enforces `log.cleaner.io.max.bytes.per.second`.
struct CleanerThrottle<'a> {
    control: &'a CleanerControl,
    /// The bytes since `step_start`.
    bytes: u64,
    step_start: Instant,
}

impl CleanerThrottle<'_> {
    /// Sleeps while the cleaner is ahead of its rate. Returns false if it must stop.
    fn pace(&mut self, bytes: u64) -> bool {
        self.bytes += bytes;
        while self.bytes >= THROTTLE_STEP_BYTES && !self.control.is_stopping() {
            let rate = self.control.options.lock().cleaner_bytes_per_second;
            let step = Duration::from_secs_f64(self.bytes as f64 / rate.max(1.0));
            match step.checked_sub(self.step_start.elapsed()) {
                Some(left) => std::thread::sleep(left.min(POLL_INTERVAL)),
                None => {
                    self.bytes = 0;
                    self.step_start = Instant::now();
                }
            }
        }
        !self.control.is_stopping()
    }
}

/// Runs until the sender of `requests` is dropped. A request starts a round at once, and is
/// signaled when that has ended.
pub(super) fn run(host: &LogDirHost, control: &CleanerControl, requests: &Receiver<Sender<()>>) {
    let mut throttle = CleanerThrottle {
        control,
        bytes: 0,
        step_start: Instant::now(),
    };
    let mut checked_at = Instant::now();
    let mut has_backlog = false;

    loop {
        let request = requests.recv_timeout(POLL_INTERVAL);
        if matches!(request, Err(RecvTimeoutError::Disconnected)) {
            return;
        }

        let options = control.options.lock().clone();
        let is_due =
            request.is_ok() || has_backlog || due(&mut checked_at, options.cleaner_backoff);
        if is_due && !host.log_thread.has_failed() && clock::is_trusted() {
            has_backlog = compact_all(host, &options, &mut throttle);
        }
        if let Ok(done) = request {
            let _ = done.send(());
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
        load_factor: options.cleaner_load_factor,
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
fn compact_all(
    host: &LogDirHost,
    options: &MaintenanceOptions,
    throttle: &mut CleanerThrottle<'_>,
) -> bool {
    let mut has_backlog = false;
    let partitions = host.compacted_partitions();
    let slices = partitions.chunks(PARTITIONS_PER_SLICE);
    for shared in slices.flat_map(|slice| due_for_compaction(host, slice, options)) {
        if throttle.control.is_stopping() {
            return false;
        }

        match compact_partition(host, shared, options, throttle) {
            Ok(Some(report)) => {
                has_backlog |= report.is_complete && report.is_map_full;
                record_round(shared, &report);
            }
            Ok(None) => {}
            Err(error) if error.is_interruption() => {}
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

fn compact_partition(
    host: &LogDirHost,
    shared: &Arc<SharedPartition>,
    options: &MaintenanceOptions,
    throttle: &mut CleanerThrottle<'_>,
) -> Result<Option<CompactionReport>, compaction::Error> {
    let log_dir = &host.log_dir;
    let group = shared.group;
    let config = shared.config.read().clone();
    if !config.cleanup_policy.is_compact() || shared.corruption.get().is_some() {
        return Ok(None);
    }

    // A damaged block may hold values whose tombstones a round would purge.
    let is_damaged = || damage::affects(log_dir, group);
    let Some(_no_repair) = shared.compaction_lock.try_lock().filter(|_| !is_damaged()) else {
        return Ok(None);
    };

    // Query again, because the rounds of earlier partitions may have taken long.
    let Some(state) = host
        .cleanup_states(std::slice::from_ref(shared))
        .remove(&group)
    else {
        return Ok(None);
    };
    let mut params = compaction_params(shared, state, options);
    if !shared.begin_compaction(params.last_stable) {
        return Ok(None);
    }

    // Ignore errors: a failure is already logged, or the partition was deleted. The runs that are
    // already sealed can still be compacted.
    let control = throttle.control;
    let mut seal_more = || {
        let round = Sealer::seal_early(host, vec![group], &control.is_stopping);
        round.is_ok_and(|round| round.shortened > 0) && !control.is_stopping()
    };
    params.is_overdue =
        cleanup_plan::seal_tail_if_due(log_dir, group, &config, &params, &mut seal_more)
            .unwrap_or(false);

    let Some(producers) = host.last_producer_batches(group) else {
        return Ok(None);
    };
    let aborted = |from, to| {
        let recent = shared.view.aborted_in(from, to);
        aborted::in_range(log_dir, group, from, to, recent)
    };

    // A long round must not remove more records after compaction was turned off.
    let is_compacted = || shared.config.read().cleanup_policy.is_compact();
    let mut pace = |bytes| throttle.pace(bytes) && is_compacted() && !is_damaged();
    compaction::compact(
        log_dir, group, &config, &params, &producers, &aborted, &mut pace,
    )
}

fn record_round(shared: &SharedPartition, report: &CompactionReport) {
    if report.is_complete {
        shared
            .delete_horizon_ms
            .store(report.delete_horizon_ms, Ordering::Relaxed);
    }
    tracing::info!(
        group = %shared.group,
        bytes_before = report.bytes_before,
        bytes_after = report.bytes_after,
        cleaned_to = %report.cleaned_to,
        is_complete = report.is_complete,
        "compacted"
    );
}
