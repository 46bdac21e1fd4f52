//! The target's copy of a group while the source still owns it: the copied runs and the *arriving*
//! marker.

use crate::column_families::{ColumnFamily, RowChange};
use crate::error::Error;
use crate::log_dir::{GroupStorage, LogDir, PackedRows};
use crate::rows::{MoveId, Placement, SealedRun};
use crate::{aborted, keys};
use bytes::Bytes;
use millrace_common::aborted::AbortedTransaction;
use millrace_common::ids::Offset;
use millrace_common::ports::RaftGroupId;
use std::sync::Arc;

/// The approximate amount that one step copies and holds in memory. A run is always copied whole.
const COPY_STEP_BYTES: u64 = 8 << 20;

/// The state of a group that is being copied into this log directory.
pub(crate) struct IncomingCopy {
    pub move_id: MoveId,
    /// The copied runs, oldest first. They equal the source's runs, except for their placement.
    pub runs: Vec<SealedRun>,
    /// Column families that could not be checked for orphans because of corruption.
    pub excluded: Vec<ColumnFamily>,
    /// Whether orphans from a failed step have been removed.
    pub swept: bool,
    /// Set while the rest of the group's log is written here, so that those segments are not
    /// recycled.
    pub group: Option<Arc<GroupStorage>>,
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
    log_dir.runs.drop_all(id)?;
    let mut changes = log_dir.rows.run_removals(id)?;
    // Clear any deletion marker. Otherwise the next open would finish that deletion and drop
    // the copied data.
    changes.push((keys::deleting(id), None));
    changes.push((keys::arriving(id), Some(move_id.encode())));
    rows.commit(&changes)?;
    let arrival = IncomingCopy {
        move_id,
        runs: Vec::new(),
        excluded: Vec::new(),
        swept: true,
        group: None,
    };
    log_dir.groups.insert_incoming(id, arrival);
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
    let (source_runs, _) = from.groups.sealed_runs(id)?;
    let copied_runs = log_dir
        .groups
        .with_incoming(id, |arrival| arrival.runs.clone())?;

    let obsolete = runs_not_in(&copied_runs, &source_runs);
    if !obsolete.is_empty() {
        drop_copied_runs(log_dir, id, &obsolete)?;
        return Ok(CopyStep::Partial(0));
    }

    let missing = runs_not_in(&source_runs, &copied_runs);
    if missing.is_empty() {
        return Ok(CopyStep::Complete);
    }

    let mut step = Vec::new();
    let mut aborted = Vec::new();
    let mut bytes = 0;
    for run in missing {
        if bytes >= COPY_STEP_BYTES {
            break;
        }
        // Read these first, so that they are complete if the run still exists afterward.
        aborted::scan(from, id, run.base_offset, run.next_offset, &mut |entry| {
            aborted.push(entry);
            true
        })?;
        match read_whole_run(from, id, &run)? {
            Some(entries) => step.push((run, entries)),
            // Retention or log compaction has just dropped the run.
            None => break,
        }
        bytes += run.bytes;
    }

    store_runs(log_dir, id, step, &aborted, throttle)?;
    Ok(CopyStep::Partial(bytes))
}

/// Reads all entries of a run. Returns `None` if the run no longer exists.
fn read_whole_run(
    log_dir: &LogDir,
    id: RaftGroupId,
    run: &SealedRun,
) -> Result<Option<Vec<(Offset, Bytes)>>, Error> {
    let mut entries = Vec::new();
    let mut bytes = 0;
    let scanned = log_dir.runs.scan(id, run, &mut |base, data| {
        bytes += data.len() as u64;
        entries.push((base, Bytes::copy_from_slice(data)));
        true
    });
    if log_dir
        .groups
        .get(id)?
        .if_still_listed(run, scanned)?
        .is_none()
    {
        return Ok(None);
    }
    if bytes == run.bytes {
        Ok(Some(entries))
    } else {
        Err(Error::Group {
            group: id,
            reason: format!(
                "the run at offset {} holds {bytes} bytes, but its row records {}",
                run.base_offset, run.bytes
            ),
        })
    }
}

/// Ingests copied runs, then writes their rows.
fn store_runs(
    log_dir: &LogDir,
    id: RaftGroupId,
    step: Vec<(SealedRun, Vec<(Offset, Bytes)>)>,
    aborted: &[AbortedTransaction],
    throttle: &mut dyn FnMut(u64),
) -> Result<(), Error> {
    let _placement = log_dir.runs.lock_placement();
    sweep_incoming(log_dir, id)?;
    let excluded = log_dir.groups.with_incoming(id, |arrival| {
        arrival.swept = false;
        arrival.excluded.clone()
    })?;
    let mut packs = PackedRows::new();
    let mut added = Vec::with_capacity(step.len());
    for (run, entries) in step {
        let placement = log_dir.runs.choose_placement(id, run.bytes, &excluded)?;
        let run = SealedRun { placement, ..run };
        let key = |base| keys::record(id, run.generation, base);
        let rows = entries.into_iter().map(|(base, data)| (key(base), data));
        log_dir
            .runs
            .ingest_or_pack((id, placement), rows, &mut packs, throttle)?;
        added.push(run);
    }
    log_dir.runs.ingest_packed(packs, throttle)?;
    let _rows = log_dir.rows.lock()?;
    let row = |run: &SealedRun| (keys::run(id, run), Some(run.encode()));
    let mut changes: Vec<RowChange> = added.iter().map(row).collect();
    changes.extend(added.iter().flat_map(|run| aborted::rows(id, run, aborted)));
    log_dir.rows.put(&changes)?;
    log_dir.rows.flush()?;
    log_dir.groups.with_incoming(id, |arrival| {
        arrival.swept = true;
        arrival.runs.extend(added);
        arrival.runs.sort_by_key(|run| run.base_offset);
    })
}

/// Drops copied runs: first their rows, then their files.
fn drop_copied_runs(
    log_dir: &LogDir,
    id: RaftGroupId,
    obsolete: &[SealedRun],
) -> Result<(), Error> {
    let _rows = log_dir.rows.lock()?;
    let mut changes = aborted::removals(log_dir, id, obsolete)?;
    changes.extend(obsolete.iter().map(|run| (keys::run(id, run), None)));
    log_dir.rows.put(&changes)?;
    log_dir.rows.flush()?;
    log_dir.groups.with_incoming(id, |arrival| {
        arrival.runs.retain(|run| !obsolete.contains(run));
        arrival.swept = false;
    })?;
    log_dir.erasure.note_removal();
    sweep_incoming(log_dir, id)
}

fn sweep_incoming(log_dir: &LogDir, id: RaftGroupId) -> Result<(), Error> {
    let runs = log_dir
        .groups
        .with_incoming(id, |arrival| (!arrival.swept).then(|| arrival.runs.clone()))?;
    if let Some(runs) = runs {
        let excluded = log_dir.runs.drop_orphans(id, &runs)?;
        log_dir.groups.with_incoming(id, |arrival| {
            arrival.excluded = excluded;
            arrival.swept = true;
        })?;
    }
    Ok(())
}

/// Returns true if two runs of a group are equal apart from their placement.
fn is_same(a: &SealedRun, b: &SealedRun) -> bool {
    let without_placement = |run: &SealedRun| SealedRun {
        placement: Placement::Dedicated,
        ..*run
    };
    without_placement(a) == without_placement(b)
}

/// Returns the runs that are not in `others`.
pub(super) fn runs_not_in(runs: &[SealedRun], others: &[SealedRun]) -> Vec<SealedRun> {
    let missing = |run: &&SealedRun| !others.iter().any(|other| is_same(run, other));
    runs.iter().filter(missing).copied().collect()
}
