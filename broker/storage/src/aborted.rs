//! The stored index of aborted transactions.
//!
//! **Invariant:** the index holds every transaction whose abort marker is in a sealed run. A row is
//! written in the same update as its markers, and deleted with the run that has its last marker.
//! Newer transactions are in the partition's state machine. Log compaction keeps abort markers, so
//! it does not change the index.

use crate::column_families::RowChange;
use crate::error::Error;
use crate::keys;
use crate::log_dir::LogDir;
use crate::rows::{SealedRun, decode_aborted, encode_aborted};
use millrace_common::aborted::AbortedTransaction;
use millrace_common::ids::Offset;
use millrace_common::ports::RaftGroupId;
use std::ops::Range;

const ENTRIES_PER_ROW: usize = 128;

/// Returns the rows for those of `aborted` whose markers are in `offsets`.
pub(crate) fn rows(
    id: RaftGroupId,
    offsets: &Range<Offset>,
    aborted: &[AbortedTransaction],
) -> Vec<RowChange> {
    let index_of = |offset| aborted.partition_point(|entry| entry.last_offset < offset);
    let selected = &aborted[index_of(offsets.start)..index_of(offsets.end)];
    let row = |entries: &[AbortedTransaction]| {
        let last = entries[entries.len() - 1].last_offset;
        (keys::aborted(id, last), Some(encode_aborted(entries)))
    };
    selected.chunks(ENTRIES_PER_ROW).map(row).collect()
}

/// Returns the aborted transactions with records in `from..to`, ordered by marker.
///
/// `recent` is the state machine's result for the same range. It must be taken before this
/// call, because entries move from the state machine to the stored index.
pub fn in_range(
    log_dir: &LogDir,
    id: RaftGroupId,
    from: Offset,
    to: Offset,
    recent: Vec<AbortedTransaction>,
) -> Result<Vec<AbortedTransaction>, Error> {
    let group = log_dir.groups.get(id)?;
    let sealed_end = group.lock_unless_deleted()?.runs.end_offset();
    let mut found = Vec::new();
    scan(log_dir, id, from, sealed_end, &mut |entry| {
        found.extend(Some(entry).filter(|entry| entry.first_offset < to));
        // After that, no entry can have records below `to`.
        entry.last_stable < to
    })?;
    // If the group was deleted during the scan, rows may be missing. Fail instead of returning a
    // partial list, which would let a `read_committed` consumer see aborted records.
    drop(group.lock_unless_deleted()?);
    found.extend(
        recent
            .into_iter()
            .filter(|entry| entry.last_offset >= sealed_end),
    );
    Ok(found)
}

/// Visits the stored entries with markers in `from..to`, until `visit` returns false.
pub(crate) fn scan(
    log_dir: &LogDir,
    id: RaftGroupId,
    from: Offset,
    to: Offset,
    visit: &mut dyn FnMut(AbortedTransaction) -> bool,
) -> Result<(), Error> {
    if from >= to {
        return Ok(());
    }
    // A row's key is its last marker, so the row that contains `to` has a larger key.
    let (start, end) = (keys::aborted(id, from), keys::aborted_of(id).1);
    let mut result = Ok(());
    log_dir.rows.scan(
        &start,
        &end,
        &mut |key, value| match decode_aborted(value) {
            Ok(entries) => entries
                .into_iter()
                .filter(|entry| entry.last_offset >= from)
                .all(|entry| entry.last_offset < to && visit(entry)),
            Err(error) => {
                let key = key.to_vec();
                result = Err(Error::Row { key, error });
                false
            }
        },
    )?;
    result
}

/// Returns the changes that delete the entries of `runs`.
pub(crate) fn removals(
    log_dir: &LogDir,
    id: RaftGroupId,
    runs: &[SealedRun],
) -> Result<Vec<RowChange>, Error> {
    let mut changes = Vec::new();
    for run in runs {
        let range = (
            keys::aborted(id, run.base_offset),
            keys::aborted(id, run.next_offset),
        );
        changes.extend(log_dir.rows.removals(range)?);
    }
    Ok(changes)
}
