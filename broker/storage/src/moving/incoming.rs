//! The target's copy of a group while the source still owns it: the copied runs and the *arriving*
//! marker.

use crate::error::Error;
use crate::keys::RunNumber;
use crate::log_dir::{GroupStorage, LogDir};
use crate::rows::{MoveId, SealedRun};
use crate::runs::{FileBatch, RunEnd, RunEntries, RunWriter};
use crate::{aborted, keys};
use millrace_common::ids::Offset;
use millrace_common::ports::RaftGroupId;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The copy of each run, by the number that the run has in the source. A copy starts at the same
/// offset, but may end earlier.
pub(super) type CopiedRuns = BTreeMap<RunNumber, SealedRun>;

/// The state of a group that is being copied into this log directory.
pub(crate) struct IncomingCopy {
    pub move_id: MoveId,
    pub runs: CopiedRuns,
    /// Set while the rest of the group's log is written here, so that those segments are not
    /// recycled.
    pub group: Option<Arc<GroupStorage>>,
}

impl IncomingCopy {
    pub fn progress(&self) -> CopyProgress {
        let ends = self.runs.values().map(|run| run.next_offset);
        CopyProgress {
            bytes: self.runs.values().map(|run| run.bytes).sum(),
            next_offset: ends.max().unwrap_or_default(),
        }
    }
}

/// The progress of an incoming copy.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CopyProgress {
    pub bytes: u64,
    /// The offset after the last copied run.
    pub next_offset: Offset,
}

/// The result of one call to [`copy_runs`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CopyStep {
    /// All runs have been copied.
    Complete,
    /// This many bytes were copied, and more work may remain.
    Partial(u64),
}

/// Starts an incoming copy of a group, and drops any leftovers of an earlier one.
pub fn begin_incoming(log_dir: &LogDir, id: RaftGroupId, move_id: MoveId) -> Result<(), Error> {
    let mut rows = log_dir.rows.lock()?;
    if log_dir.groups.exists(id) || log_dir.groups.copy_progress(id).is_some() {
        return Err(Error::GroupExists(id));
    }

    let mut changes = log_dir.rows.run_removals(id)?;
    changes.push((keys::arriving(id), Some(move_id.encode())));
    rows.commit(&changes)?;
    let arrival = IncomingCopy {
        move_id,
        runs: CopiedRuns::new(),
        group: None,
    };
    log_dir.groups.insert_incoming(id, arrival);
    drop(rows);

    log_dir.remove_files_of(&changes);
    Ok(())
}

/// Performs one step of synchronizing the copy's runs with those in `from`, including changes
/// that sealing, retention and log compaction have made there since the last step. Calls
/// `throttle` with a byte count before writing those bytes. Must not be called concurrently.
pub fn copy_runs(
    log_dir: &LogDir,
    from: &LogDir,
    id: RaftGroupId,
    throttle: &mut dyn FnMut(u64),
) -> Result<CopyStep, Error> {
    let source_runs = from.groups.get(id)?.runs();
    let copies = log_dir
        .groups
        .with_incoming(id, |arrival| arrival.runs.clone())?;

    let current = BTreeSet::from_iter(source_runs.iter().map(|run| run.number));
    let mut obsolete = copies.clone();
    obsolete.retain(|number, _| !current.contains(number));
    if !obsolete.is_empty() {
        drop_copies(log_dir, id, &obsolete)?;
        return Ok(CopyStep::Partial(0));
    }

    let Some(source) = source_runs.iter().find(|run| !is_copied(run, &copies)) else {
        return Ok(CopyStep::Complete);
    };
    match extend_copy(
        log_dir,
        from,
        id,
        source,
        copies.get(&source.number),
        throttle,
    ) {
        // Retention or log compaction has just dropped the run.
        Err(Error::RunsChanged(_)) => Ok(CopyStep::Partial(0)),
        result => result.map(CopyStep::Partial),
    }
}

/// Returns whether `copies` has all records of a run of the source.
pub(super) fn is_copied(source: &SealedRun, copies: &CopiedRuns) -> bool {
    let copy = copies.get(&source.number);
    copy.is_some_and(|copy| copy.next_offset == source.next_offset)
}

/// Durably appends the next part of `source` to its copy, and returns the size of that part.
fn extend_copy(
    log_dir: &LogDir,
    from: &LogDir,
    id: RaftGroupId,
    source: &SealedRun,
    copy: Option<&SealedRun>,
    throttle: &mut dyn FnMut(u64),
) -> Result<u64, Error> {
    let files = FileBatch::begin(log_dir)?;
    let mut writer = match copy {
        Some(copy) => RunWriter::after(&files, id, copy, source.bytes - copy.bytes)?,
        None => RunWriter::new(&files, id, source.base_offset, u64::MAX),
    };

    let mut offsets = copy.map_or(source.base_offset, |copy| copy.next_offset)..source.next_offset;
    let mut bytes = 0;
    for entry in RunEntries::new(from, id, std::slice::from_ref(source), offsets.start) {
        let (base, batches) = entry?;
        if bytes >= log_dir.options.base_run_bytes {
            offsets.end = base;
            break;
        }
        throttle(batches.len() as u64);
        writer.push(base, &batches)?;
        bytes += batches.len() as u64;
    }

    let may_grow = source.is_open() || offsets.end < source.next_offset;
    let end = if may_grow {
        RunEnd::Open
    } else {
        RunEnd::Closed
    };
    // The writer has no size limit, so it returns exactly one run.
    let copy = writer.finish(offsets.end, end)?.remove(0);
    files.sync()?;

    // If the run is dropped meanwhile, these may be incomplete, but then its copy is dropped too.
    let mut aborted = Vec::new();
    aborted::scan(from, id, offsets.start, offsets.end, &mut |entry| {
        aborted.push(entry);
        true
    })?;
    let mut changes = aborted::rows(id, &offsets, &aborted);
    changes.push(copy.row(id));
    log_dir.rows.lock()?.commit(&changes)?;

    if !may_grow {
        log_dir.runs.ingest(&[copy.id(id)]);
    }
    log_dir
        .groups
        .with_incoming(id, |arrival| arrival.runs.insert(source.number, copy))?;
    Ok(bytes)
}

/// Drops copied runs: first their rows, then their files.
fn drop_copies(log_dir: &LogDir, id: RaftGroupId, obsolete: &CopiedRuns) -> Result<(), Error> {
    let runs = Vec::from_iter(obsolete.values().cloned());
    let mut changes = aborted::removals(log_dir, id, &runs)?;
    changes.extend(runs.iter().map(|run| (keys::run(run.id(id)), None)));
    log_dir.rows.lock()?.commit(&changes)?;

    log_dir.remove_files_of(&changes);
    log_dir.erasure.note_removal();
    log_dir.groups.with_incoming(id, |arrival| {
        arrival
            .runs
            .retain(|number, _| !obsolete.contains_key(number));
    })
}
