//! Decides when a run is closed, and closes the runs that no append will.
//!
//! Large runs keep the number of files low. But retention removes only whole runs, and RocksDB sees
//! only closed ones, so a run stays a small part of its partition, by size and by time.

use super::{FileBatch, LockQueue, RunEnd, RunList, RunWriter};
use crate::error::Error;
use crate::log_dir::{GroupStorage, LogDir, LogDirOptions};
use crate::rows::SealedRun;
use crate::seal::{self, RowUpdate, SealReport};
use millrace_common::ids::Offset;
use millrace_common::ports::RaftGroupId;
use std::sync::Arc;

/// A run may grow to the size of its partition divided by this.
const PARTITION_SIZE_DIVISOR: u64 = 4;

/// A run is *small* below the base size divided by this, which is 1 MiB by default. Time closes no
/// small run, so that a trickle of records does not leave a file for each day.
const SMALL_RUN_DIVISOR: u64 = 32;

/// A run that holds half of its partition is closed once its first record has this age.
const MAX_DOMINANT_RUN_AGE_MS: u64 = 60 * 60 * 1000;

/// The most groups whose runs are closed with one row update.
const MAX_GROUPS_PER_BATCH: usize = 64;

/// The limits that a topic's settings put on its runs. The defaults apply to a stopped replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RunLimits {
    /// `segment.bytes`
    pub max_bytes: u64,
    /// The longest time that a run should cover. It is also how long an expired record may wait for
    /// the rest of its run before erasure rewrites the run.
    pub max_span_ms: Option<i64>,
    /// The runs of a compacted topic keep the base size, because the cleaner rewrites them whole.
    pub is_compacted: bool,
}

impl Default for RunLimits {
    fn default() -> RunLimits {
        RunLimits {
            max_bytes: 1 << 30,
            max_span_ms: None,
            is_compacted: false,
        }
    }
}

/// Returns the size at which a group's runs are closed now.
pub(super) fn max_run_bytes(options: &LogDirOptions, group: &GroupStorage) -> u64 {
    let limits = *group.limits.lock();
    let mut bytes = options.base_run_bytes;
    if !limits.is_compacted {
        bytes = bytes.max(group.sealed.lock().runs.bytes() / PARTITION_SIZE_DIVISOR);
    }
    bytes.min(limits.max_bytes)
}

pub(crate) fn is_small(options: &LogDirOptions, run: &SealedRun) -> bool {
    run.bytes < options.base_run_bytes / SMALL_RUN_DIVISOR
}

/// Returns the timestamp from which records no longer belong in `run`, if there is one.
pub(super) fn end_of_span_ms(
    options: &LogDirOptions,
    group: &GroupStorage,
    run: &SealedRun,
) -> Option<i64> {
    if is_small(options, run) {
        return None;
    }
    let max_span_ms = group.limits.lock().max_span_ms?;
    run.file()?.first_timestamp_ms().checked_add(max_span_ms)
}

/// Closes the open runs of `ids` that are old and hold half of their partition, or that cannot grow
/// because a later run has a file.
pub fn overdue(log_dir: &LogDir, ids: &[RaftGroupId], now_ms: i64) -> Result<SealReport, Error> {
    close_selected(log_dir, ids, |runs, run| {
        let next = runs.from(run.next_offset).first();
        if next.is_some_and(|next| next.index_location().is_none()) {
            return true;
        }

        let is_dominant = !is_small(&log_dir.options, run) && run.bytes >= runs.bytes() / 2;
        is_dominant
            && run.file().is_some_and(|file| {
                now_ms.abs_diff(file.first_timestamp_ms()) >= MAX_DOMINANT_RUN_AGE_MS
            })
    })
}

/// Closes a group's open runs that start below `offset`, so that no append outdates their rewrite.
pub fn below(log_dir: &LogDir, id: RaftGroupId, offset: Offset) -> Result<(), Error> {
    let mut report = close_selected(log_dir, &[id], |_, run| run.base_offset < offset)?;
    report.corrupt.pop().map_or(Ok(()), |(_, error)| Err(error))
}

fn close_selected(
    log_dir: &LogDir,
    ids: &[RaftGroupId],
    is_selected: impl Fn(&RunList, &SealedRun) -> bool,
) -> Result<SealReport, Error> {
    let selected_runs = |group: &GroupStorage| {
        let runs = group.runs();
        // A damaged run is about to be replaced, and its index may be unreadable.
        let is_intact = |run: &SealedRun| !log_dir.runs.damaged.contains(run.id(group.id()));
        let selected = runs
            .open()
            .filter(|run| is_selected(&runs, run) && is_intact(run));
        Vec::from_iter(selected.cloned())
    };
    let mut groups = log_dir.groups.existing(ids);
    groups.retain(|group| !selected_runs(group).is_empty());

    let mut report = SealReport::default();
    let mut queue = LockQueue::new(groups.iter().map(|group| (&**group, group)));
    while queue.start_batch() {
        let locked = std::iter::from_fn(|| queue.lock_next()).take(MAX_GROUPS_PER_BATCH);
        let locked = Vec::from_iter(locked);

        let files = FileBatch::begin(log_dir)?;
        let mut updates = Vec::new();
        for group in locked {
            let closed = close_files(&files, group, &selected_runs(group));
            updates.extend(report.isolate_corruption(group, closed)?);
        }

        files.sync()?;
        seal::write_rows(log_dir, updates, &mut report)?;
    }
    Ok(report)
}

fn close_files(
    files: &FileBatch<'_>,
    group: &Arc<GroupStorage>,
    runs: &[SealedRun],
) -> Result<RowUpdate<'static>, Error> {
    let mut update = RowUpdate::new(group.clone());
    for run in runs {
        let writer = RunWriter::after(files, group.id(), run, 0)?;
        update
            .written
            .extend(writer.finish(run.next_offset, RunEnd::Closed)?);
    }
    Ok(update)
}
