//! Makes the runs' files agree with their rows, after a crash or a failed operation. It compares
//! names and lengths, and reads no records.
//!
//! A file without a row is an *orphan*: its row was deleted, or was never committed. The cluster
//! metadata plays no part, because strays and incoming copies have rows. The files of a corrupt
//! group are left as they are.

use crate::error::Error;
use crate::keys::{self, RunId};
use crate::log_dir::{GroupStorage, LogDir};
use crate::rows::Placement;
use std::collections::BTreeSet;

/// Removes orphans, ingests the closed runs that RocksDB lacks, and records the runs without a file
/// as damaged.
pub fn files(log_dir: &LogDir) -> Result<(), Error> {
    let files = &log_dir.runs.files;
    let mut unlisted = files.list_runs();

    let mut listed = Vec::new();
    let mut closed = Vec::new();
    for group in log_dir.groups.all() {
        for run in group.runs().iter() {
            let id = run.id(group.id());
            listed.push(id);
            if matches!(run.placement, Placement::Closed(_)) {
                closed.push(id);
            }
        }
    }

    // List the files again, because runs may have been written since the first listing.
    let existing = BTreeSet::from_iter(files.list_runs());
    for id in closed.iter().filter(|id| !existing.contains(id)) {
        let reason = format!("the file of {id} is missing");
        log_dir.runs.damaged.insert(*id, &reason);
    }

    listed.sort_unstable();
    unlisted.retain(|id| listed.binary_search(id).is_err());

    let removed = remove_orphans(log_dir, unlisted);
    log_dir.runs.ingest(&closed);
    removed
}

/// Removes those of `candidates` that have no row, and that no writer is about to commit.
pub(super) fn remove_orphans(log_dir: &LogDir, mut candidates: Vec<RunId>) -> Result<(), Error> {
    // A writer commits its rows while its files still count as uncommitted, so checking in this
    // order misses neither.
    let has_no_row = |id: &RunId| matches!(log_dir.rows.get(&keys::run(*id)), Ok(None));
    candidates.retain(|id| !log_dir.runs.uncommitted.lock().contains(id));
    candidates.retain(|id| has_no_row(id) && !log_dir.groups.is_corrupt(id.group));
    if candidates.is_empty() {
        return Ok(());
    }

    // Only while the rows are locked is the absence of a row known to be durable.
    let rows = log_dir.rows.lock()?;
    candidates.retain(has_no_row);
    drop(rows);

    tracing::info!(
        files = candidates.len(),
        "removing files that belong to no run"
    );
    Ok(log_dir.runs.files.remove_runs(&candidates)?)
}

/// Cuts the files of a group's open runs to their committed lengths. On a nearly full disk, that
/// also releases the space that was allocated ahead.
pub fn open_runs(log_dir: &LogDir, group: &GroupStorage) -> Result<(), Error> {
    let _run_lock = group.run_lock.lock();
    let runs = group.runs();
    if runs.open().next().is_none() {
        return Ok(());
    }

    // This completes any rollback, and keeps the group from being deleted.
    let _rows = log_dir.rows.lock()?;
    if group.sealed.lock().deleted {
        return Ok(());
    }
    log_dir.runs.truncate_open_runs(group)
}
