//! Maintenance of a log directory that is rejecting records for lack of space. It frees the space
//! of deleted records now, instead of at the next retention check or when the log is over budget.

use super::log_dir_host::LogDirHost;
use super::maintenance::{PARTITIONS_PER_SLICE, run_retention};
use super::sealing::Sealer;
use millrace_common::ids::Offset;
use millrace_storage::erase::trim_for_space;
use millrace_storage::log_dir::LogDirOptions;
use millrace_storage::runs::sweep;
use millrace_storage::seal::SealScope;
use std::sync::atomic::{AtomicBool, Ordering};

/// The free space that RocksDB gets for opening: new manifests, option files and logs.
pub(super) const OPEN_BYTES: u64 = 16 << 20;

/// A round yields to other maintenance after this many sealing steps.
const MAX_SEAL_STEPS: usize = 16;

/// A round stops trimming runs once it has copied this many bytes.
const MAX_TRIM_BYTES: u64 = 1 << 30;

/// Returns the size of the space reserve. It covers a new log segment, sealing the records of an
/// old one, and opening RocksDB twice. A small `millrace.min.free.bytes` limits it.
pub(super) fn reserve_bytes(options: &LogDirOptions) -> u64 {
    (2 * (options.log.segment_bytes + OPEN_BYTES)).min(options.min_free_bytes)
}

/// Runs one round, which ends early once the directory accepts records again.
pub(super) fn reclaim_space(host: &LogDirHost, urgent: &AtomicBool) {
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
        trim_oldest_runs(host, urgent);
    }

    // Deleted records share their segments with live ones, which must be sealed first. Each step
    // seals only one segment, so that it frees at least as much as it takes. The lock keeps the
    // sealing thread from using that space between the steps.
    let sealer = Sealer::lock(host, urgent);
    for _ in 0..MAX_SEAL_STEPS {
        log_dir.space.restore_reserve();
        let is_done = log_dir.space.has_free_space() || !log_dir.log.has_closed_segments();
        if is_done || urgent.load(Ordering::Relaxed) {
            return;
        }
        let vacated = sealer.vacate_oldest_segment(SealScope::OldestSegment);
        if !vacated.is_ok_and(|(has_shrunk, _)| has_shrunk) {
            return;
        }
    }
}

/// Frees the removed records that share a run with live ones. It continues after the directory
/// accepts records again, so that the first new records do not fill it once more.
fn trim_oldest_runs(host: &LogDirHost, urgent: &AtomicBool) {
    let mut partitions = host.partitions();
    partitions.retain(|shared| shared.view.positions().local_start > Offset(0));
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
