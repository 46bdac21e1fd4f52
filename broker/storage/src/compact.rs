//! Storage support for log compaction: reading sealed runs and replacing them with rewritten ones.
//!
//! The caller decides which records to keep. This module ingests a new generation of runs next to
//! the old one, then switches to it with one durable row update. Reads in progress finish on the
//! old generation, whose files exist until the last iterator on them is dropped.

use super::column_families::RowChange;
use super::error::Error;
use super::keys;
use super::log_dir::{GroupStorage, LogDir, PackedRows};
use super::rows::{GroupRow, Placement, SealedRun};
use bytes::Bytes;
use millrace_common::ids::Offset;
use millrace_common::ports::RaftGroupId;
use std::sync::Arc;

/// The records of one raft entry in a sealed run.
#[derive(Clone, Debug)]
pub struct RunEntry {
    pub base: Offset,
    pub batches: Bytes,
    pub max_timestamp_ms: i64,
}

/// A change to one group's runs. See [`replace_runs`].
pub(super) struct RunReplacement {
    pub group: Arc<GroupStorage>,
    pub old: Vec<SealedRun>,
    pub entries: Vec<RunEntry>,
    pub cleaned_to: Offset,
    pub purged_to: Option<Offset>,
}

/// Replaces the runs `old` with `entries`, their compacted contents. Offsets are preserved, and
/// the new runs cover the same range. `purged_to` records, in the same step, that tombstones or
/// transaction markers below that offset were removed.
///
/// Returns false and changes nothing if the group changed concurrently: retention dropped one
/// of the runs, or the group was deleted or is being moved.
pub fn replace_runs(
    log_dir: &LogDir,
    id: RaftGroupId,
    old: &[SealedRun],
    entries: Vec<RunEntry>,
    cleaned_to: Offset,
    purged_to: Option<Offset>,
) -> Result<bool, Error> {
    if old.is_empty() {
        return Ok(false);
    }
    let replacement = RunReplacement {
        group: log_dir.groups.get(id)?,
        old: old.to_vec(),
        entries,
        cleaned_to,
        purged_to,
    };
    Ok(replace_runs_of_groups(log_dir, vec![replacement])?.is_empty())
}

/// Like [`replace_runs`] for several distinct groups, which share one row update and
/// the files of their small runs. Returns the groups that changed concurrently.
pub(super) fn replace_runs_of_groups(
    log_dir: &LogDir,
    mut replacements: Vec<RunReplacement>,
) -> Result<Vec<RaftGroupId>, Error> {
    let _updates = log_dir.runs.lock_updates();
    let _placement = log_dir.runs.lock_placement();
    drop(log_dir.rows.lock()?);
    let mut packed_rows = PackedRows::new();
    let mut added = Vec::new();
    for replacement in &mut replacements {
        added.push(write_generation(log_dir, replacement, &mut packed_rows)?);
    }
    log_dir.runs.ingest_packed(packed_rows, &mut |_| ())?;
    switch_generations(log_dir, &replacements, added)
}

/// Turns a replacement's entries into runs. Ingests the large ones, and adds the records of the
/// small ones to `packed_rows`.
fn write_generation(
    log_dir: &LogDir,
    replacement: &mut RunReplacement,
    packed_rows: &mut PackedRows,
) -> Result<Vec<SealedRun>, Error> {
    let entries = std::mem::take(&mut replacement.entries);
    let (Some(first), Some(last)) = (replacement.old.first(), replacement.old.last()) else {
        return Ok(Vec::new());
    };

    let id = replacement.group.log.id();
    let sealed = replacement.group.sealed.lock();
    // The records under a deleted group's ID may belong to its successor.
    if sealed.deleted {
        return Ok(Vec::new());
    }
    let generation = sealed.row.generation + 1;
    let excluded = log_dir.runs.drop_orphans(id, &sealed.runs)?;
    drop(sealed);

    let mut added = Vec::new();
    let mut chunks = split_into_runs(entries, log_dir.options.max_run_bytes)
        .into_iter()
        .peekable();
    let mut base = first.base_offset;
    while let Some(chunk) = chunks.next() {
        // Keep the runs contiguous although records were removed, so that every offset belongs
        // to a run.
        let next = chunks
            .peek()
            .and_then(|chunk| chunk.first())
            .map_or(last.next_offset, |entry| entry.base);
        let bytes = chunk.iter().map(|entry| entry.batches.len() as u64).sum();
        let max_timestamp_ms = chunk
            .iter()
            .map(|entry| entry.max_timestamp_ms)
            .max()
            .unwrap_or(-1);

        let placement = log_dir.runs.choose_placement(id, bytes, &excluded)?;
        let run = SealedRun {
            generation,
            base_offset: base,
            next_offset: next,
            bytes,
            max_timestamp_ms,
            placement,
        };
        let rows = chunk
            .into_iter()
            .map(|entry| (keys::record(id, generation, entry.base), entry.batches));
        log_dir
            .runs
            .ingest_or_pack((id, placement), rows, packed_rows, &mut |_| ())?;
        added.push(run);
        base = next;
    }

    // If no record is left, an empty run covers the offsets.
    if added.is_empty() {
        added.push(SealedRun {
            generation,
            base_offset: base,
            next_offset: last.next_offset,
            bytes: 0,
            max_timestamp_ms: -1,
            placement: Placement::Dedicated,
        });
    }
    Ok(added)
}

/// Switches each group to its `added` runs in one row update, and drops the old runs. Returns
/// the groups that changed concurrently, whose new runs are dropped instead.
fn switch_generations(
    log_dir: &LogDir,
    replacements: &[RunReplacement],
    added: Vec<Vec<SealedRun>>,
) -> Result<Vec<RaftGroupId>, Error> {
    // Only the holder of this lock may lock the sealed state of several groups.
    let mut rows = log_dir.rows.lock()?;

    let mut changes: Vec<RowChange> = Vec::new();
    let mut ready = Vec::new();
    let mut stale = Vec::new();
    for (replacement, added) in replacements.iter().zip(added) {
        let id = replacement.group.log.id();
        let old = &replacement.old;
        let sealed = replacement.group.sealed.lock();
        if sealed.deleted || sealed.frozen || !old.iter().all(|run| sealed.runs.contains(run)) {
            stale.push((id, sealed.deleted, sealed.runs.clone()));
            continue;
        }
        let row = GroupRow {
            generation: added
                .first()
                .map_or(sealed.row.generation, |run| run.generation),
            cleaned_to: replacement.cleaned_to,
            ..sealed.row.clone()
        };
        changes.push((keys::group(id), Some(row.encode())));
        changes.extend(old.iter().map(|run| (keys::run(id, run), None)));
        changes.extend(
            added
                .iter()
                .map(|run| (keys::run(id, run), Some(run.encode()))),
        );
        ready.push((id, replacement, sealed, row, added));
    }

    if !changes.is_empty() {
        rows.commit(&changes)?;
    }

    // The rows are durable, so the in-memory state can follow.
    let mut replaced = Vec::new();
    for (id, replacement, mut sealed, row, added) in ready {
        if let Some(purged_to) = replacement.purged_to {
            sealed.purges.record(row.generation, purged_to);
        }
        sealed.row = row;
        sealed.runs.retain(|run| !replacement.old.contains(run));
        sealed.runs.extend(added);
        sealed.runs.sort_by_key(|run| run.base_offset);
        replaced.extend(replacement.old.iter().map(|run| (id, *run)));
    }

    for (id, run) in replaced {
        log_dir.runs.drop_run(id, &run)?;
    }
    for (id, deleted, runs) in &stale {
        if *deleted {
            log_dir.drop_late_ingest(*id)?;
        } else {
            log_dir.runs.drop_orphans(*id, runs)?;
        }
    }
    Ok(stale.into_iter().map(|(id, ..)| id).collect())
}

fn split_into_runs(entries: Vec<RunEntry>, run_bytes: u64) -> Vec<Vec<RunEntry>> {
    let mut chunks: Vec<Vec<RunEntry>> = Vec::new();
    let mut size = u64::MAX;
    for entry in entries {
        let bytes = entry.batches.len() as u64;
        if size.saturating_add(bytes) > run_bytes {
            chunks.push(Vec::new());
            size = 0;
        }
        size += bytes;
        if let Some(chunk) = chunks.last_mut() {
            chunk.push(entry);
        }
    }
    chunks
}
