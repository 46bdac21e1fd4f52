//! Bulk catch-up: records exported by another replica are stored directly as sealed runs.
//!
//! The runs are imported first, oldest first. Each is ingested and then made durable by its
//! metadata row. Then the snapshot is installed in one step, as part of the write that carries it.
//! A crash between steps leaves committed records, which the next attempt need not fetch again, and
//! possibly an uncommitted tail in the log, which the snapshot or the leader's entries replace.
//!
//! **Invariant:** imported records are committed, so a run may extend past the start or even the
//! end of this replica's own log. Records that are already in a run are not sealed again.

use super::error::Error;
use super::keys;
use super::log_dir::LogDir;
use super::rows::{GroupRow, SealedRun};
use bytes::Bytes;
use millrace_common::aborted::AbortedTransaction;
use millrace_common::entry::SnapshotHeader;
use millrace_common::ids::Offset;
use millrace_common::ports::RaftGroupId;
use millrace_wire::batch::BatchHeader;

/// Consecutive committed entries from another replica, where they may or may not be sealed.
#[derive(Clone, Debug)]
pub struct ImportBatch {
    pub base_offset: Offset,
    /// The offset after the last entry. Entries removed by log compaction leave gaps.
    pub next_offset: Offset,
    /// The entries with their base offsets, in ascending order.
    pub entries: Vec<(Offset, Bytes)>,
    /// The aborted transactions whose markers are among the entries, in ascending order.
    pub aborted: Vec<AbortedTransaction>,
}

/// Returns the first offset that must be imported before a snapshot with `header` can be
/// installed, or `None` if no records are missing.
pub fn start_offset(
    log_dir: &LogDir,
    group: RaftGroupId,
    header: &SnapshotHeader,
) -> Result<Option<Offset>, Error> {
    let group = log_dir.groups.get(group)?;
    let sealed_to = group.sealed.lock().sealed_end_offset();
    let from = sealed_to.max(header.log_start);
    Ok((from < header.next_offset).then_some(from))
}

/// Returns true if imported runs extend past the entries that the group's own log knows to be
/// committed, because a snapshot transfer was interrupted. Only a leader that has those records
/// may then continue the log.
pub fn is_unfinished(log_dir: &LogDir, group: RaftGroupId) -> Result<bool, Error> {
    let group = log_dir.groups.get(group)?;
    let sealed = group.sealed.lock();
    let sealed_to = sealed.sealed_end_offset();
    let applied = sealed.row.applied.index();
    drop(sealed);
    let committed = group.log.hard_state().commit.max(applied);
    Ok(sealed_to > group.log.next_offset_at(committed))
}

/// Stores `import` as one sealed run, durable on return. Skips records that are already sealed,
/// and returns false if all of them are. The source may have removed tombstones or transaction
/// markers below `purged_to`.
pub fn import_run(
    log_dir: &LogDir,
    id: RaftGroupId,
    import: ImportBatch,
    purged_to: Option<Offset>,
) -> Result<bool, Error> {
    let group = log_dir.groups.get(id)?;
    let _updates = log_dir.runs.lock_updates();
    let _placement = log_dir.runs.lock_placement();
    let sealed_to = group.sealed.lock().sealed_end_offset();
    if import.next_offset <= sealed_to {
        return Ok(false);
    }

    log_dir.erasure.note_import(id);
    log_dir.sweep_orphans(&group)?;
    // The generation is what records the purge across a restart.
    let generation = match purged_to {
        Some(_) => group.sealed.lock().row.generation + 1,
        None => 0,
    };
    let base = import.base_offset.max(sealed_to);

    // Validate the entries, and keep those that are not sealed yet.
    let mut rows = Vec::with_capacity(import.entries.len());
    let mut bytes = 0;
    let mut max_timestamp_ms = -1;
    let mut at = import.base_offset;
    for (entry, data) in import.entries {
        let malformed = |reason: &str| Error::Group {
            group: id,
            reason: format!("imported entry at offset {entry} {reason}"),
        };
        if entry < at || entry >= import.next_offset {
            return Err(malformed("is out of order"));
        }
        let mut rest = &data[..];
        while !rest.is_empty() {
            let header =
                BatchHeader::decode(rest).map_err(|_| malformed("is not a valid record batch"))?;
            max_timestamp_ms = max_timestamp_ms.max(header.max_timestamp_ms);
            at = Offset(header.next_offset());
            rest = &rest[header.size_bytes..];
        }
        if at > import.next_offset {
            return Err(malformed("extends past the end of its run"));
        }
        if entry >= base {
            bytes += data.len() as u64;
            rows.push((keys::record(id, generation, entry), data));
        } else if at > base {
            return Err(malformed("partly overlaps an existing run"));
        }
    }

    let excluded = group.sealed.lock().excluded.clone();
    let run = SealedRun {
        generation,
        base_offset: base,
        next_offset: import.next_offset,
        bytes,
        max_timestamp_ms,
        placement: log_dir.runs.choose_placement(id, bytes, &excluded)?,
    };
    if let Some(family) = keys::column_family(id, &run).filter(|_| !rows.is_empty()) {
        group.sealed.lock().swept = false;
        log_dir.runs.ingest(family, rows, &mut |_| ())?;
    }

    let mut rows = log_dir.rows.lock()?;
    let mut sealed = group.sealed.lock();
    if sealed.deleted {
        drop(sealed);
        log_dir.drop_late_ingest(id)?;
        return Err(Error::UnknownGroup(id));
    }
    if sealed.frozen {
        // The ingested records are now orphans. They are swept before the next run is created.
        return Err(Error::Moving(id));
    }

    let mut changes = crate::aborted::rows(id, &run, &import.aborted);
    changes.push((keys::run(id, &run), Some(run.encode())));
    if purged_to.is_some() {
        let row = GroupRow {
            generation,
            ..sealed.row.clone()
        };
        changes.push((keys::group(id), Some(row.encode())));
    }
    rows.commit(&changes)?;

    if let Some(purged_to) = purged_to {
        sealed.row.generation = generation;
        sealed.purges.record(generation, purged_to);
    }
    sealed.runs.push(run);
    sealed.swept = true;
    Ok(true)
}
