//! Sealing: moves committed entries from the raft logs into sealed runs.
//!
//! A crash is safe after any of these steps:
//!
//! 1. Select entries that are committed and persisted (`batch.rs`).
//! 2. Write them to a file, sync it and ingest it (`copy.rs`). For an
//!    [indexed run](crate::indexed), append their locations to the shared log and sync it instead.
//! 3. Write the run row, truncation point, commit index and state machine as one update, and flush
//!    (`row_update.rs`).
//! 4. Advance `first_index` in memory.
//! 5. Recycle the log segment, unless an indexed run needs it.
//!
//! A crash between steps 2 and 3 leaves an orphaned file, which is swept before the partition is
//! sealed again. The commit index becomes durable together with the truncation point, so raft never
//! starts with a commit index below `first_index - 1`.

mod batch;
mod copy;
mod row_update;

pub use copy::Throttle;
pub(crate) use copy::{PlannedRun, copy_runs};
pub(crate) use row_update::{RowUpdate, write_rows};

use super::error::Error;
use super::log_dir::{DirectoryLog, GroupStorage, LogDir};
use batch::{SealBatch, SealMethod};
use bytes::Bytes;
use millrace_common::aborted::AbortedTransaction;
use millrace_common::entry::SnapshotHeader;
use millrace_common::ids::Offset;
use millrace_common::ports::{Index, RaftGroupId};
use raft::eraftpb::ConfState;
use std::sync::Arc;

/// Runs totaling about this size for each sealing thread share one row update.
pub(super) const MAX_SEAL_BATCH_BYTES: u64 = 32 << 20;

/// The most groups in one row update. Preparing the update blocks appends.
pub(super) const MAX_SEAL_BATCH_GROUPS: usize = 4096;

/// A point-in-time copy of a group's state machine, taken by the worker that owns the group.
#[derive(Clone, Debug)]
pub struct Checkpoint {
    pub group: RaftGroupId,
    pub applied: Index,
    /// The membership as of `applied`.
    pub conf_state: ConfState,
    /// The state machine snapshot. It starts with a [`SnapshotHeader`].
    pub state_machine: Bytes,
    /// The aborted transactions in the state machine, ordered by marker.
    pub aborted: Vec<AbortedTransaction>,
}

impl Checkpoint {
    pub fn log_start(&self) -> Offset {
        SnapshotHeader::decode(&self.state_machine).map_or(Offset(0), |header| header.log_start)
    }
}

/// The part of the replayed log that a sealing round covers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SealScope {
    All,
    /// When all groups are busy, this frees space in half the time, and slightly lagging followers
    /// still find their entries in the log.
    OlderHalf,
    /// For a full disk. Needs the least space to release a segment, and may use the space reserve.
    OldestSegment,
}

/// The result of one call to [`committed`].
#[derive(Clone, Debug, Default)]
pub struct SealReport {
    pub groups: u64,
    /// The number of groups whose log was truncated. Entries below the log start offset are
    /// truncated without creating a run.
    pub truncated: u64,
    pub runs: u64,
    pub bytes: u64,
    /// The number of groups that could not be truncated because their newest entries are still
    /// being written, or because their checkpoint is outdated.
    pub busy: u64,
    /// The groups whose records could not be sealed, with the error. Their records stay in the log.
    pub corrupt: Vec<(RaftGroupId, Error)>,
}

/// Returns the groups whose raft logs need the oldest segment that a restart would replay.
pub fn groups_pinning_oldest_segment(log_dir: &LogDir) -> Vec<RaftGroupId> {
    let oldest = log_dir.log.replay_start();
    let pins_oldest =
        |group: &Arc<GroupStorage>| group.oldest_needed().is_some_and(|at| at.segment <= oldest);
    log_dir
        .groups
        .all()
        .iter()
        .filter(|group| pins_oldest(group))
        .map(|group| group.log.id())
        .collect()
}

/// Returns an upper bound on the bytes that one round seals for `groups` groups.
pub fn max_bytes(log_dir: &LogDir, groups: usize, scope: SealScope) -> u64 {
    let options = &log_dir.options;
    let in_scope = match scope {
        SealScope::All => log_dir.log.replayed_bytes(),
        SealScope::OlderHalf => log_dir.log.replayed_bytes() / 2,
        SealScope::OldestSegment => options.log.segment_bytes,
    };
    in_scope.min(options.max_run_bytes * (groups * options.seal_threads) as u64)
}

/// Returns about how many bytes of records are copied before one row update makes them durable.
pub(super) fn max_batch_bytes(log_dir: &LogDir) -> u64 {
    MAX_SEAL_BATCH_BYTES * log_dir.options.seal_threads as u64
}

/// Returns the last segment that a round with this scope covers.
fn last_segment_in_scope(log: &DirectoryLog, scope: SealScope) -> u64 {
    let oldest = log.replay_start();
    match scope {
        SealScope::All => u64::MAX,
        SealScope::OldestSegment => oldest,
        SealScope::OlderHalf => oldest + log.lock().active_segment().saturating_sub(oldest + 1) / 2,
    }
}

/// Seals committed entries, creating at most one run per group and sealing thread.
///
/// A group whose records are corrupt is listed in the report and does not block the others.
pub fn committed(log_dir: &LogDir, checkpoints: &[Checkpoint]) -> Result<SealReport, Error> {
    throttled(log_dir, checkpoints, SealScope::All, &mut |_| ())
}

/// Like [`committed`], but limited to `scope` and paced by `throttle`.
pub fn throttled(
    log_dir: &LogDir,
    checkpoints: &[Checkpoint],
    scope: SealScope,
    throttle: Throttle<'_>,
) -> Result<SealReport, Error> {
    let report = seal(log_dir, checkpoints, scope, SealMethod::Copy, throttle)?;
    log_dir.counters.sealed(report.runs, report.bytes);
    Ok(report)
}

/// Like [`throttled`], but creates [indexed runs](crate::indexed), and so copies no records.
pub fn in_place(
    log_dir: &LogDir,
    checkpoints: &[Checkpoint],
    scope: SealScope,
) -> Result<SealReport, Error> {
    let report = seal(log_dir, checkpoints, scope, SealMethod::Index, &mut |_| ())?;
    log_dir.counters.indexed(report.bytes);
    Ok(report)
}

fn seal(
    log_dir: &LogDir,
    checkpoints: &[Checkpoint],
    scope: SealScope,
    method: SealMethod,
    throttle: Throttle<'_>,
) -> Result<SealReport, Error> {
    let last_segment = last_segment_in_scope(&log_dir.log, scope);
    let mut report = SealReport::default();
    let mut checkpoints = checkpoints.iter().peekable();
    while checkpoints.peek().is_some() {
        // Retention and log compaction get their turns between two batches.
        let _updates = log_dir.runs.lock_updates();
        let _placement = log_dir.runs.lock_placement();
        let mut batch = SealBatch::new(log_dir, method, last_segment);
        while let Some(checkpoint) = checkpoints.next_if(|_| !batch.is_full()) {
            batch.add(checkpoint, &mut report)?;
        }
        if scope == SealScope::OldestSegment {
            batch.ensure_space();
        }
        batch.write(throttle, &mut report)?;
    }
    Ok(report)
}
