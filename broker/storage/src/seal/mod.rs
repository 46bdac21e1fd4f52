//! Sealing: moves committed entries from the raft logs into sealed runs.
//!
//! A crash is safe after any of these steps:
//!
//! 1. Select entries that are committed and persisted (`batch.rs`).
//! 2. Append them to their groups' open runs, and sync the files (`copy.rs`). For an
//!    [indexed run](crate::indexed), append their locations to the shared log and sync it instead.
//! 3. Write the run row, truncation point, commit index and state machine as one update, and flush
//!    (`row_update.rs`).
//! 4. Advance `first_index` in memory.
//! 5. Recycle the log segment, unless an indexed run needs it.
//!
//! A crash between steps 2 and 3 leaves bytes that no row refers to, which the next start
//! removes. The commit index becomes durable together with the truncation point, so raft never
//! starts with a commit index below `first_index - 1`.

mod batch;
mod copy;
mod invariants;
mod row_update;

pub use copy::Throttle;
pub(crate) use copy::{SelectedEntries, copy_to_runs};
pub(crate) use row_update::{RowUpdate, write_rows};

use super::error::Error;
use super::log_dir::{DirectoryLog, GroupStorage, LogDir};
use super::rows::GroupRow;
use super::runs::LockQueue;
use batch::{SealBatch, SealMethod};
use bytes::Bytes;
use millrace_common::aborted::AbortedTransaction;
use millrace_common::entry::{SnapshotHeader, StateBase};
use millrace_common::ids::Offset;
use millrace_common::ports::{Index, RaftGroupId};
use raft::eraftpb::ConfState;
use std::sync::Arc;

/// Entries totaling about this size for each sealing thread share one row update.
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
    pub base: StateBase,
    /// The aborted transactions in the state machine, ordered by marker.
    pub aborted: Vec<AbortedTransaction>,
}

impl Checkpoint {
    pub fn log_start(&self) -> Offset {
        SnapshotHeader::decode(&self.state_machine).map_or(Offset(0), |header| header.log_start)
    }

    /// Returns true if `row` has a newer checkpoint, or no longer has this checkpoint's base.
    fn is_outdated_by(&self, row: &GroupRow) -> bool {
        let lacks_base =
            matches!(self.base, StateBase::Stored { end } if row.base_end != Some(end));
        lacks_base || row.applied.index() > self.applied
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
    /// The number of runs that were created or continued.
    pub runs: u64,
    pub bytes: u64,
    /// The number of groups that could not be truncated because their newest entries are still
    /// being written, or because their checkpoint is outdated.
    pub busy: u64,
    /// The groups whose records could not be sealed, with the error. Their records stay in the log.
    pub corrupt: Vec<(RaftGroupId, Error)>,
}

impl SealReport {
    /// Lists `group` as corrupt if `result` says so, and returns only the errors that affect other
    /// groups too. The files of a group that was deleted meanwhile are missing, but not corrupt.
    pub(crate) fn isolate_corruption<T>(
        &mut self,
        group: &GroupStorage,
        result: Result<T, Error>,
    ) -> Result<Option<T>, Error> {
        match result {
            Err(error) if error.is_bad_data() => {
                if !group.sealed.lock().deleted {
                    self.corrupt.push((group.id(), error));
                }
                Ok(None)
            }
            result => result.map(Some),
        }
    }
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
        .map(|group| group.id())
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
    in_scope.min(options.base_run_bytes * groups as u64)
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

/// Seals committed entries, at most [`crate::log_dir::LogDirOptions::base_run_bytes`] per group.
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

fn seal<'a>(
    log_dir: &LogDir,
    checkpoints: &'a [Checkpoint],
    scope: SealScope,
    method: SealMethod,
    throttle: Throttle<'_>,
) -> Result<SealReport, Error> {
    let last_segment = last_segment_in_scope(&log_dir.log, scope);
    let with_group =
        |checkpoint: &'a Checkpoint| Some((log_dir.groups.get(checkpoint.group).ok()?, checkpoint));
    let groups = Vec::from_iter(checkpoints.iter().filter_map(with_group));

    let mut report = SealReport::default();
    let mut queue = LockQueue::new(groups.iter().map(|work| (&*work.0, work)));
    while queue.start_batch() {
        let mut batch = SealBatch::new(log_dir, method, last_segment);
        while !batch.is_full()
            && let Some((group, checkpoint)) = queue.lock_next()
        {
            batch.add(group, checkpoint, &mut report);
        }

        if scope == SealScope::OldestSegment {
            batch.ensure_space();
        }
        batch.write(throttle, &mut report)?;
    }
    Ok(report)
}
