//! The sealing thread of a log directory, which keeps the shared log within its budget.
//!
//! When the replayed log exceeds its budget, a round seals its older half. The records of a
//! short-lived partition become indexed runs, and all others are appended to their open runs.
//! When the whole log exceeds its budget, the oldest indexed runs are copied too.
//!
//! Segments are recycled in order, so one small indexed run keeps all later segments on disk.
//! Records are therefore indexed, and stay indexed, only if they are a substantial part of the log.
//!
//! - `sealer.rs`: the rounds, which the maintenance thread also runs on demand.
//! - `lifetime.rs`: which partitions count as short-lived.
//! - `budget.rs`: the sizes of the log that depend on its load.
//! - `pace.rs`: the history of that load.

mod budget;
mod lifetime;
mod pace;
mod sealer;

pub(super) use sealer::Sealer;

use super::log_dir_host::LogDirHost;
use super::shared::SharedPartition;
use lifetime::{IndexingLimits, PartitionLoad};
use millrace_common::ports::RaftGroupId;
use millrace_storage::log_dir::LogDir;
use millrace_storage::seal::{self, SealScope};
use millrace_storage::{erase, indexed};
use pace::{LogPace, PaceSample};
use parking_lot::{Mutex, MutexGuard};
use sealer::NoProgress;
use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::time::{Duration, Instant};

/// How often the log size is checked.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The delay before sealing is retried after a failure. It limits a full disk to one log line per
/// second.
const RETRY_BACKOFF: Duration = Duration::from_secs(1);

/// How often the thread looks for indexed segments whose runs have expired or were deleted, and
/// adapts the budgets.
const RELEASE_INTERVAL: Duration = Duration::from_secs(1);

/// The rate at which a corrupt segment and its predecessors are emptied. Until that is done, the
/// broker could not start again.
const VACATE_BYTES_PER_SECOND: u64 = 64 << 20;

/// Freeing many files at once would stall the disk's syncs.
const MAX_SPARES_PER_INTERVAL: usize = 2;

/// A round indexes short-lived records only if they are at least the replayed log divided by this.
const MIN_SHORT_LIVED_DIVISOR: u64 = 4;

/// Indexed runs are copied out once they are less than the indexed segments divided by this. It
/// exceeds [`MIN_SHORT_LIVED_DIVISOR`], so that a steady load is not indexed only to be copied.
const MIN_INDEXED_DIVISOR: u64 = 8;

/// The state that the sealing thread shares with the directory's other threads.
#[derive(Default)]
pub(super) struct SealingState {
    round: Mutex<()>,
    growth_steps: AtomicU64,
    /// The backlog at the end of the last round, which the next one takes over.
    carried_backlog_bytes: AtomicU64,
    is_erasure_late: AtomicBool,
    share_written_twice: Mutex<Option<f64>>,
}

impl SealingState {
    /// Waits for the current round, and keeps others from starting.
    pub fn lock(&self) -> MutexGuard<'_, ()> {
        self.round.lock()
    }

    /// Returns a number that changes when the log has grown enough that indexed runs should be
    /// checked for expiry. Waiting for the regular intervals could mean that they have to be
    /// copied.
    pub fn growth_steps(&self) -> u64 {
        self.growth_steps.load(Ordering::Relaxed)
    }

    /// While this is set, every round leaves producers only a small part of the disk.
    pub fn set_erasure_late(&self, is_late: bool) {
        self.is_erasure_late.store(is_late, Ordering::Relaxed);
    }

    /// Returns the part of the recent writes that was also copied, if there were enough.
    pub fn share_written_twice(&self) -> Option<f64> {
        *self.share_written_twice.lock()
    }
}

/// Runs until the sender of `stop` is dropped.
pub(super) fn run(
    host: &LogDirHost,
    erase_delay: Duration,
    stop: &Receiver<()>,
    urgent: &AtomicBool,
) {
    let log_dir = &host.log_dir;
    let mut wait = POLL_INTERVAL;
    let max_lifetime = erase::max_indexed_lifetime(erase_delay);
    let mut pace = LogPace::new(sample(log_dir), erase::max_indexed_lifetime(Duration::MAX));
    let mut released_at = Instant::now();
    let mut written_at_step = 0;
    let mut reported_segment = None;
    budget::count_live_bytes(host, max_lifetime);

    while stop.recv_timeout(wait) == Err(RecvTimeoutError::Timeout) {
        wait = POLL_INTERVAL;
        if host.log_thread.has_failed() {
            continue;
        }

        let mut result = Ok(false);
        if log_dir.log.over_budget() {
            result = seal_older_half(host, &pace, max_lifetime, urgent);
            budget::count_live_bytes(host, max_lifetime);
        }

        if log_dir.log.has_indexed_segments() {
            let written = log_dir.log.written_bytes();
            if written - written_at_step >= log_dir.log_budget().expiry_step_bytes() {
                written_at_step = written;
                host.sealing.growth_steps.fetch_add(1, Ordering::Relaxed);
            }
            // On a full disk, `reclaim_space` copies the runs instead.
            if log_dir.log.bytes() > log_dir.log_budget_bytes() && log_dir.space.has_free_space() {
                result = result
                    .and(Sealer::lock(host, urgent).copy_out(SealScope::All))
                    .map(|()| true);
            }
        }

        if let Some((segment, error)) = log_dir.log.corrupt_replayed_segment() {
            if reported_segment != Some(segment) {
                reported_segment = Some(segment);
                let path = &host.path;
                tracing::warn!(path, %error, "shared log is corrupt; vacating the segment");
            }
            let sealer = Sealer::lock(host, urgent).with_min_rate(VACATE_BYTES_PER_SECOND);
            result = sealer.vacate_corrupt_segment(segment).map(|()| true);
        }

        if released_at.elapsed() >= RELEASE_INTERVAL {
            released_at = Instant::now();
            // Errors have been logged, and the next interval retries.
            let _ = release_unused_files(&Sealer::lock(host, urgent), log_dir);
            follow_load(host, &mut pace, max_lifetime);
        }

        match result {
            Ok(true) => wait = Duration::ZERO,
            Ok(false) => {}
            Err(NoProgress) => wait = RETRY_BACKOFF,
        }
    }
}

fn sample(log_dir: &LogDir) -> PaceSample {
    let stats = log_dir.stats();
    PaceSample {
        at: Instant::now(),
        written_bytes: stats.log_bytes,
        sealed_bytes: stats.sealed_bytes,
    }
}

fn follow_load(host: &LogDirHost, pace: &mut LogPace, max_lifetime: Duration) {
    let log_dir = &host.log_dir;
    let now = sample(log_dir);
    pace.record(now);
    let replayed_bytes = log_dir.log.bounds().budget_bytes;
    *host.sealing.share_written_twice.lock() = pace.share_written_twice(now, replayed_bytes);

    budget::size_replayed_log(log_dir, pace.bytes_in(budget::REPLAYED_TIME, now));
    if log_dir.log.has_indexed_segments() {
        budget::count_live_bytes(host, max_lifetime);
    }
}

fn release_unused_files(sealer: &Sealer<'_>, log_dir: &LogDir) -> Result<(), NoProgress> {
    if log_dir.log.has_indexed_segments() {
        sealer.release_segments()?;
    }

    for _ in 0..MAX_SPARES_PER_INTERVAL {
        if !sealer.remove_excess_spare()? {
            break;
        }
    }

    // On a full disk, `reclaim_space` copies the runs instead.
    if has_sparse_indexed_segments(log_dir) && log_dir.space.has_free_space() {
        sealer.copy_out(SealScope::All)?;
    }
    Ok(())
}

/// Returns whether the indexed segments consist mostly of records that were deleted or copied.
fn has_sparse_indexed_segments(log_dir: &LogDir) -> bool {
    let segment_bytes = log_dir.log.indexed_segment_bytes();
    segment_bytes > 0 && indexed::totals(log_dir).bytes < segment_bytes / MIN_INDEXED_DIVISOR
}

/// Returns the short-lived partitions, or none if their records are a small part of the log.
///
/// It measures the whole replayed log. A round covers only the partitions with entries in the
/// oldest segment, which can be few even if all records are short-lived.
fn groups_to_index(
    host: &LogDirHost,
    pace: &LogPace,
    max_lifetime: Duration,
) -> BTreeSet<RaftGroupId> {
    let log_dir = &host.log_dir;
    let options = log_dir.options();
    let available_bytes = log_dir.available_bytes();
    let budget = log_dir.log_budget_for(available_bytes);
    if budget.max_bytes / 2 < log_dir.log.bounds().budget_bytes
        || indexed::totals(log_dir).runs >= options.max_indexed_runs
    {
        return BTreeSet::new();
    }

    let partitions = host.partitions();
    let loads = Vec::from_iter(partitions.iter().map(|shared| load_of(log_dir, shared)));
    let is_budget_fixed = options.max_log_budget_bytes < options.log_budget_bytes;
    let short_lived = if is_budget_fixed {
        // An administrator has set a large budget, which asks for records to stay in the log.
        let uncompacted = loads
            .iter()
            .filter(|load| !load.config.cleanup_policy.is_compact());
        uncompacted.map(|load| load.group).collect()
    } else {
        let now = sample(log_dir);
        let limits = IndexingLimits {
            budget_after_freeing: &|bytes| log_dir.log_budget_for(available_bytes + bytes),
            max_lifetime,
            max_runs: options.max_indexed_runs,
            round_bytes: log_dir.log.bounds().budget_bytes / 2,
            bytes_in: &|duration| pace.bytes_in(duration, now),
        };
        lifetime::short_lived(&loads, &limits)
    };

    let live_bytes: u64 = partitions
        .iter()
        .filter(|shared| short_lived.contains(&shared.group))
        .filter_map(|shared| {
            let local_start = shared.view.positions().local_start;
            log_dir
                .groups
                .tail_bytes_from(shared.group, local_start)
                .ok()
        })
        .sum();
    if live_bytes < log_dir.log.filled_bytes() / MIN_SHORT_LIVED_DIVISOR {
        return BTreeSet::new();
    }
    short_lived
}

fn load_of(log_dir: &LogDir, shared: &SharedPartition) -> PartitionLoad {
    let groups = &log_dir.groups;
    let group = shared.group;
    let config = shared.config.read().clone();
    let pending_upload_bytes = match config.tiering {
        Some(_) => groups.sealed_bytes_from(group, shared.view.positions().upload_start()),
        None => 0,
    };

    PartitionLoad {
        group,
        config,
        tail_bytes: groups.tail_bytes(group).unwrap_or(0),
        tail_entries: groups.tail_entries(group),
        file_bytes: groups.run_file_bytes(group),
        pending_upload_bytes,
    }
}

/// Runs one round. Returns false if it found nothing to seal.
fn seal_older_half(
    host: &LogDirHost,
    pace: &LogPace,
    max_lifetime: Duration,
    urgent: &AtomicBool,
) -> Result<bool, NoProgress> {
    let sealer = Sealer::lock(host, urgent);
    let log_dir = &host.log_dir;
    let before = log_dir.log.replay_start();

    let to_index = groups_to_index(host, pace, max_lifetime);
    let (indexed, copied) = seal::groups_pinning_oldest_segment(log_dir)
        .into_iter()
        .partition(|group| to_index.contains(group));
    let round = sealer.seal_or_index(copied, indexed, SealScope::OlderHalf)?;

    let unpinned = if log_dir.log.over_budget() {
        sealer.unpin(&round.stuck)?
    } else {
        0
    };
    let has_advanced = log_dir.log.replay_start() > before;
    if round.groups > 0 && round.shortened + unpinned == 0 && !has_advanced {
        return Err(NoProgress);
    }
    Ok(round.groups + unpinned > 0)
}
