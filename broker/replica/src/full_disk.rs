//! Maintenance of a log directory while it, or the directory of a follower, lacks space. It frees
//! the space of deleted records now, instead of at the next retention check or when the log is over
//! budget.

use super::log_dir_host::LogDirHost;
use super::maintenance::{PARTITIONS_PER_SLICE, enforce_retention, run_retention};
use super::sealing::Sealer;
use super::shared::SharedPartition;
use millrace_common::ids::Offset;
use millrace_common::ports::RaftGroupId;
use millrace_storage::erase::trim_for_space;
use millrace_storage::indexed;
use millrace_storage::log_dir::{LogDir, LogDirOptions};
use millrace_storage::retention::{self, EarlyDrop};
use millrace_storage::runs::sweep;
use millrace_storage::seal::{self, SealScope};
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// The free space that RocksDB gets for opening: new manifests, option files and logs.
pub(super) const OPEN_BYTES: u64 = 16 << 20;

/// A round yields to other maintenance after this many sealing steps.
const MAX_SEAL_STEPS: usize = 16;

/// A round punches holes into this many segments of the log.
const MAX_PUNCHED_SEGMENTS: u64 = 64;

/// The space that copying out a segment can cost for each partition, beyond its records.
const COPY_OVERHEAD_BYTES: u64 = 4 << 10;

/// A round stops trimming runs once it has copied this many bytes.
const MAX_TRIM_BYTES: u64 = 1 << 30;

/// Returns the size of the space reserve. It covers a new log segment, sealing the records of an
/// old one, and opening RocksDB twice. A small `millrace.min.free.bytes` limits it.
pub(super) fn reserve_bytes(options: &LogDirOptions) -> u64 {
    (2 * (options.log.segment_bytes + OPEN_BYTES)).min(options.min_free_bytes)
}

/// The work that reports about full disks have left for a directory's maintenance thread. Each set
/// has at most one entry for each replica.
#[derive(Default)]
pub(super) struct SpaceWork {
    /// Includes the replicas that are paused, or have dropped records early.
    watched: Mutex<BTreeSet<RaftGroupId>>,
    early_drops: Mutex<BTreeMap<RaftGroupId, EarlyDrop>>,
    /// The partitions that are led here, and have a follower that lacks space.
    due_retention: Mutex<BTreeSet<RaftGroupId>>,
    /// The followers that receive a snapshot transfer, which may be larger than the free space.
    importing: Mutex<BTreeSet<RaftGroupId>>,
    punching: Mutex<PunchProgress>,
}

/// The state of the walks that punch holes into the indexed segments, newest first.
#[derive(Default)]
struct PunchProgress {
    /// The current walk has yet to visit the segments below this one.
    below: u64,
    /// The size of the dead parts of the indexed segments that earlier walks have covered.
    dead_bytes: u64,
    /// The size of all holes that the current or last walk has passed.
    hole_bytes: u64,
}

impl SpaceWork {
    pub fn watch(&self, group: RaftGroupId) {
        self.watched.lock().insert(group);
    }

    pub fn note_import(&self, group: RaftGroupId) {
        self.importing.lock().insert(group);
    }

    pub fn take_importing(&self) -> BTreeSet<RaftGroupId> {
        std::mem::take(&mut *self.importing.lock())
    }

    pub fn request_drop(&self, drop: EarlyDrop) {
        self.early_drops.lock().insert(drop.group.id(), drop);
    }

    pub fn request_retention(&self, group: RaftGroupId) {
        self.due_retention.lock().insert(group);
    }
}

impl LogDirHost {
    /// Returns the replicas that are paused, or have dropped records early.
    pub(super) fn watched_replicas(&self) -> Vec<Arc<SharedPartition>> {
        let mut replicas = Vec::new();
        self.space_work.watched.lock().retain(|group| {
            let Some(shared) = self.find(*group).filter(|shared| shared.awaits_leader()) else {
                return false;
            };
            replicas.push(shared);
            true
        });
        replicas
    }

    pub(super) fn paused_replicas(&self) -> Vec<Arc<SharedPartition>> {
        let mut replicas = self.watched_replicas();
        replicas.retain(|shared| shared.space.is_paused());
        replicas
    }
}

/// Runs one round. It costs almost nothing while no disk lacks space.
pub(super) fn reclaim_space(host: &LogDirHost, urgent: &AtomicBool) {
    drop_early(host);
    punch_holes(host, urgent);
    let due = std::mem::take(&mut *host.space_work.due_retention.lock());
    if !host.log_dir.space.has_free_space() {
        return reclaim_all(host, urgent);
    }

    let led = Vec::from_iter(due.into_iter().filter_map(|group| host.find(group)));
    enforce_retention(host, &led);

    // A paused replica needs room for its whole backlog, which is more than the minimum.
    let paused = host.paused_replicas();
    if !paused.is_empty() {
        trim_oldest_runs(host, paused, urgent);
        vacate_segments(host, urgent, || !is_log_mostly_deleted(host));
    }
}

/// Drops the records that the leaders of this directory's followers no longer need.
fn drop_early(host: &LogDirHost) {
    let requested = std::mem::take(&mut *host.space_work.early_drops.lock());
    let drops = Vec::from_iter(requested.into_values());

    for slice in drops.chunks(PARTITIONS_PER_SLICE) {
        if let Err(error) = retention::drop_early(&host.log_dir, slice) {
            host.report_fault("cannot drop expired records", &error);
        }
        for drop in slice {
            host.space_work.watch(drop.group.id());
        }
    }
}

/// Frees deleted records among the indexed runs. A walk begins on a full disk after records have
/// been deleted, and goes on when there is room again, because the first holes give only a little.
fn punch_holes(host: &LogDirHost, urgent: &AtomicBool) {
    let log_dir = &host.log_dir;
    let log = &log_dir.log;
    let oldest = log.oldest_segment().unwrap_or(0);
    let mut progress = host.space_work.punching.lock();

    if progress.below <= oldest {
        if log_dir.space.has_free_space() {
            *progress = PunchProgress::default();
            return;
        }

        let dead_bytes = dead_indexed_bytes(log_dir);
        if dead_bytes < progress.dead_bytes + log_dir.options().log.segment_bytes {
            progress.dead_bytes = progress.dead_bytes.min(dead_bytes);
            return;
        }
        *progress = PunchProgress {
            below: log.replay_start(),
            dead_bytes,
            hole_bytes: 0,
        };
    }

    let first = progress.below.saturating_sub(MAX_PUNCHED_SEGMENTS);
    let _sealer = Sealer::lock(host, urgent);
    match indexed::punch_holes(log_dir, first..progress.below) {
        Ok(bytes) => {
            tracing::info!(path = host.path, bytes, "freed deleted records in the log");
            progress.hole_bytes += bytes;
        }
        Err(error) => host.report_fault("cannot free deleted records in the log", &error),
    }
    progress.below = first;
}

/// Returns the size of the indexed segments, without the records of their runs.
fn dead_indexed_bytes(log_dir: &LogDir) -> u64 {
    let segment_bytes = log_dir.log.indexed_segment_bytes();
    segment_bytes.saturating_sub(indexed::totals(log_dir).bytes)
}

/// Turns the replayed segments into indexed ones while they have deleted records, so that holes can
/// free those. Sealing could release them only after all older segments.
fn index_replayed_segments(host: &LogDirHost, urgent: &AtomicBool) {
    let log_dir = &host.log_dir;
    let log = &log_dir.log;
    let sealer = Sealer::lock(host, urgent);

    for _ in 0..MAX_SEAL_STEPS {
        let dead_bytes = log.filled_bytes().saturating_sub(unsealed_bytes(host));
        if dead_bytes < log_dir.options().log.segment_bytes || urgent.load(Ordering::Relaxed) {
            return;
        }

        let before = log.replay_start();
        let (indexed, copied) = seal::groups_pinning_oldest_segment(log_dir)
            .into_iter()
            .partition(|group| host.find(*group).is_some());
        let Ok(round) = sealer.seal_or_index(copied, indexed, SealScope::OldestSegment) else {
            return;
        };
        let has_advanced = round.shortened > 0 || log.replay_start() > before;
        if !has_advanced
            && !sealer
                .unpin(&round.stuck)
                .is_ok_and(|unpinned| unpinned > 0)
        {
            return;
        }
    }
}

/// Returns whether copying out all indexed segments would free more space than it takes. If not, it
/// would only use up the reserve, which is needed once records are deleted.
fn is_copy_worthwhile(host: &LogDirHost) -> bool {
    let log_dir = &host.log_dir;
    let hole_bytes = host.space_work.punching.lock().hole_bytes;
    let freed_bytes = dead_indexed_bytes(log_dir).saturating_sub(hole_bytes);

    let segments = log_dir.log.indexed_segment_bytes() / log_dir.options().log.segment_bytes;
    let partitions = log_dir.groups.count() as u64;
    freed_bytes > segments * partitions * COPY_OVERHEAD_BYTES
}

/// Frees what it can in a full directory, and ends early once that accepts records again.
fn reclaim_all(host: &LogDirHost, urgent: &AtomicBool) {
    let log_dir = &host.log_dir;
    // Free the spare segments that the log keeps for reuse.
    let sealer = Sealer::lock(host, urgent);
    if sealer.release_segments().is_err() {
        return;
    }
    while sealer.remove_excess_spare().unwrap_or(false) {}
    drop(sealer);
    run_retention(host);

    // Free the space that open runs have allocated ahead, or that a failed append has left.
    for group in log_dir.groups.existing(&log_dir.groups.ids()) {
        if let Err(error) = sweep::open_runs(log_dir, &group) {
            host.check_corruption(group.id(), &error);
        }
    }

    if !log_dir.space.has_free_space() {
        trim_oldest_runs(host, host.partitions(), urgent);
    }

    let has_room = || {
        log_dir.space.restore_reserve();
        log_dir.space.has_free_space()
    };
    if log_dir.log.has_indexed_segments() && !has_room() {
        index_replayed_segments(host, urgent);
        punch_holes(host, urgent);
        if !is_copy_worthwhile(host) {
            return;
        }
    }
    vacate_segments(host, urgent, has_room);
}

/// Releases the oldest segments of the shared log until `is_done`.
///
/// Deleted records share their segments with live ones, which must be sealed first. Each step
/// seals only one segment, so that it frees at least as much as it takes. The lock keeps the
/// sealing thread from using that space between the steps.
fn vacate_segments(host: &LogDirHost, urgent: &AtomicBool, is_done: impl Fn() -> bool) {
    let sealer = Sealer::lock(host, urgent);
    for _ in 0..MAX_SEAL_STEPS {
        if is_done() || !host.log_dir.log.has_closed_segments() || urgent.load(Ordering::Relaxed) {
            return;
        }
        let Ok((has_shrunk, stuck)) = sealer.vacate_oldest_segment(SealScope::OldestSegment) else {
            return;
        };

        // An uncommitted tail cannot be sealed, and would keep all later segments too.
        if !has_shrunk && !sealer.unpin(&stuck).is_ok_and(|unpinned| unpinned > 0) {
            return;
        }
    }
}

/// Returns whether more than half of the shared log's closed segments is deleted records.
fn is_log_mostly_deleted(host: &LogDirHost) -> bool {
    let log_dir = &host.log_dir;
    let segment_bytes = log_dir.options().log.segment_bytes;
    let closed_bytes = log_dir.log.bytes().saturating_sub(segment_bytes);
    unsealed_bytes(host) + indexed::totals(log_dir).bytes < closed_bytes / 2
}

/// Returns the size of the records in the replayed log that have not been deleted.
fn unsealed_bytes(host: &LogDirHost) -> u64 {
    let groups = &host.log_dir.groups;
    let live_bytes_of = |shared: &Arc<SharedPartition>| {
        let bytes = groups.tail_bytes_from(shared.group, shared.needed_from());
        bytes.unwrap_or(0)
    };
    host.partitions().iter().map(live_bytes_of).sum()
}

/// Frees the removed records that share a run with live ones. It continues after the directory
/// accepts records again, so that the first new records do not fill it once more.
fn trim_oldest_runs(
    host: &LogDirHost,
    mut partitions: Vec<Arc<SharedPartition>>,
    urgent: &AtomicBool,
) {
    partitions.retain(|shared| shared.needed_from() > Offset(0));
    let checkpoints = partitions
        .chunks(PARTITIONS_PER_SLICE)
        .flat_map(|slice| host.checkpoints(slice.iter().map(|shared| shared.group).collect()));

    let mut copied_bytes = 0;
    for checkpoint in checkpoints {
        if copied_bytes >= MAX_TRIM_BYTES || urgent.load(Ordering::Relaxed) {
            return;
        }
        match trim_for_space(&host.log_dir, &checkpoint) {
            Ok(bytes) => copied_bytes += bytes.unwrap_or(0),
            Err(error) => host.check_corruption(checkpoint.group, &error),
        }
    }
}
