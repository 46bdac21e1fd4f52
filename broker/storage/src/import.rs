//! Bulk catch-up: records exported by another replica are appended directly to sealed runs.
//!
//! The records are imported first, oldest first. The imports of many groups share their syncs and
//! one row update. Then the snapshot is installed in one step, as part of the write that carries
//! it. A crash between steps leaves committed records, which the next attempt need not fetch again,
//! and possibly an uncommitted tail in the log, which the snapshot or the leader's entries replace.
//! A replica that wins an unclean election in that state [finishes](finish) the transfer itself.
//!
//! **Invariant:** imported records are committed, so a run may extend past the start or even the
//! end of this replica's own log. Records that are already in a run are not sealed again.

use super::aborted;
use super::error::Error;
use super::log_dir::{GroupStorage, LogDir};
use super::read::{self, ReadRange};
use super::rows::SealedRun;
use super::runs::{self, FileBatch, RunEnd, RunEntries, RunWriter};
use super::seal::{self, RowUpdate, SealReport};
use bytes::Bytes;
use millrace_common::aborted::AbortedTransaction;
use millrace_common::entry::SnapshotHeader;
use millrace_common::ids::Offset;
use millrace_common::ports::{GroupLog as _, GroupWrite, Index, RaftGroupId};
use millrace_wire::batch::{BatchHeader, headers};
use raft::eraftpb::Snapshot;
use std::ops::Range;
use std::sync::Arc;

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

    // Such a snapshot is outdated, or has another history and is refused when it is staged. Its
    // records must not get into the runs.
    let committed = Index(group.log.hard_state().commit);
    if header.next_offset < group.log.next_offset_at(committed) {
        return Ok(None);
    }

    let sealed_to = group.sealed.lock().runs.end_offset();
    let from = sealed_to.max(header.log_start);
    Ok((from < header.next_offset).then_some(from))
}

/// Imported records that the group's log does not contain, because their transfer was interrupted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnfinishedImport {
    /// The offsets that the runs cover without a gap, up to the end of the import.
    pub offsets: Range<Offset>,
    /// Whether the runs skip records of the log, because the leader no longer had them.
    pub has_gap: bool,
    /// The leader epoch of the last batch, unless log compaction has left none.
    pub last_epoch: Option<i32>,
}

/// Returns true if imported runs extend past the entries that the log knows to be committed.
pub(crate) fn is_ahead_of_commit(group: &GroupStorage) -> bool {
    group.runs().end_offset() > group.log.next_offset_at(group.committed_index())
}

/// Describes the group's interrupted transfer, if it has one. Until a leader has completed that, or
/// [`finish`] has, no other record may be appended: sealing would take it for an imported one.
pub fn unfinished(log_dir: &LogDir, id: RaftGroupId) -> Result<Option<UnfinishedImport>, Error> {
    let group = log_dir.groups.get(id)?;
    if !is_ahead_of_commit(&group) {
        return Ok(None);
    }
    let runs = group.runs();
    let end = runs.end_offset();

    // The stored commit index lags, so the log may have caught up with the import since.
    let last_batch = last_batch(log_dir, id, &runs)?;
    if end <= group.log.log_end() && log_contains(log_dir, &group, last_batch.as_ref())? {
        return Ok(None);
    }

    let gap = runs
        .windows(2)
        .rfind(|pair| pair[0].next_offset < pair[1].base_offset);
    let start = gap.map_or(&runs[0], |pair| &pair[1]).base_offset;
    Ok(Some(UnfinishedImport {
        offsets: start..end,
        has_gap: start > group.log.tail_start(),
        last_epoch: last_batch.map(|header| header.leader_epoch),
    }))
}

fn last_batch(
    log_dir: &LogDir,
    id: RaftGroupId,
    runs: &[SealedRun],
) -> Result<Option<BatchHeader>, Error> {
    let Some(run) = runs.iter().rfind(|run| run.bytes > 0) else {
        return Ok(None);
    };

    // Log compaction may have removed the run's last offsets, and the search then finds nothing.
    for from in [run.next_offset + -1, run.base_offset] {
        let entries = RunEntries::new(log_dir, id, std::slice::from_ref(run), from);
        if let Some((_, batches)) = entries.last().transpose()? {
            return Ok(headers(&batches).last());
        }
    }
    Ok(None)
}

/// Returns true if the log has the imported batch, and so all that precede it (Log Matching).
fn log_contains(
    log_dir: &LogDir,
    group: &GroupStorage,
    imported: Option<&BatchHeader>,
) -> Result<bool, Error> {
    let Some(imported) = imported.filter(|batch| batch.base_offset >= group.log.tail_start().0)
    else {
        return Ok(true);
    };
    let range = ReadRange {
        from: Offset(imported.base_offset),
        upto: group.log.log_end(),
        max_bytes: 1,
    };
    let own = read::records(log_dir, group.id(), range)?;
    Ok(headers(&own).next().is_some_and(|own| {
        own.base_offset == imported.base_offset && own.leader_epoch == imported.leader_epoch
    }))
}

/// Ends an interrupted transfer without a leader, by installing a `snapshot` of the state after the
/// imported records. It replaces the log, and is durable on return. The replica must not be
/// running.
pub fn finish(log_dir: &LogDir, id: RaftGroupId, snapshot: &Snapshot) -> Result<(), Error> {
    let mut log = log_dir.groups.get(id)?.log.clone();
    let metadata = snapshot.get_metadata();
    let mut hard_state = log.hard_state();
    hard_state.term = hard_state.term.max(metadata.term);
    hard_state.commit = metadata.index;

    let write = GroupWrite {
        snapshot: Some(snapshot.clone()),
        hard_state: Some(hard_state),
        entries: Vec::new(),
    };
    log.stage(&write).map_err(|violation| Error::Group {
        group: id,
        reason: violation.to_string(),
    })?;
    log_dir.append(&[(id, write)])
}

/// The records that one group imports.
pub struct GroupImport {
    pub group: Arc<GroupStorage>,
    pub batch: ImportBatch,
    /// The source may have removed tombstones or transaction markers below this offset.
    pub purged_to: Option<Offset>,
}

/// Stores the imports of distinct groups, durable on return, and skips records that are already
/// sealed. Returns a result for each import, in the same order.
pub fn store(log_dir: &LogDir, imports: &[GroupImport]) -> Vec<Result<(), Error>> {
    store_together(log_dir, imports).unwrap_or_else(|error| vec![Err(error); imports.len()])
}

fn store_together(
    log_dir: &LogDir,
    imports: &[GroupImport],
) -> Result<Vec<Result<(), Error>>, Error> {
    let groups = Vec::from_iter(imports.iter().map(|import| import.group.clone()));
    let _run_locks = runs::lock_all(&groups);

    let files = FileBatch::begin(log_dir)?;
    let mut updates = Vec::new();
    let mut results = Vec::new();
    for import in imports {
        results.push(append(&files, import).map(|update| updates.extend(update)));
    }
    files.sync()?;
    let rejected = seal::write_rows(log_dir, updates, &mut SealReport::default())?;

    for (group, result) in groups.iter().zip(&mut results) {
        let id = group.id();
        log_dir.erasure.note_import(id);
        if group.sealed.lock().deleted {
            *result = Err(Error::UnknownGroup(id));
        } else if rejected.contains(&id) {
            *result = Err(Error::Moving(id));
        }
    }
    Ok(results)
}

/// Appends the records that are not sealed yet. Returns `None` if there are none.
fn append(
    files: &FileBatch<'_>,
    import: &GroupImport,
) -> Result<Option<RowUpdate<'static>>, Error> {
    let GroupImport {
        group,
        batch,
        purged_to,
    } = import;
    let id = group.id();
    let sealed_to = group.sealed.lock().runs.end_offset();
    let offsets = batch.base_offset.max(sealed_to)..batch.next_offset;
    if offsets.is_empty() {
        return Ok(None);
    }
    validate(id, batch, offsets.start)?;

    let entries = batch
        .entries
        .iter()
        .filter(|(base, _)| offsets.contains(base));
    let bytes = entries
        .clone()
        .map(|(_, batches)| batches.len() as u64)
        .sum();
    let mut writer = RunWriter::at(files, group, offsets.start, bytes)?;
    for (base, batches) in entries {
        writer.push(*base, batches)?;
    }

    let mut update = RowUpdate::new(group.clone());
    update.written = writer.finish(offsets.end, RunEnd::Open)?;
    update.aborted = aborted::rows(id, &offsets, &batch.aborted);
    update.cleanup.purged_to = *purged_to;
    Ok(Some(update))
}

/// Checks that the entries are whole batches in order, and that none straddles `start`.
fn validate(group: RaftGroupId, import: &ImportBatch, start: Offset) -> Result<(), Error> {
    let mut end = import.base_offset;
    for (base, batches) in &import.entries {
        let malformed = |reason: &str| Error::Group {
            group,
            reason: format!("imported entry at offset {base} {reason}"),
        };
        if *base < end || *base >= import.next_offset {
            return Err(malformed("is out of order"));
        }

        let mut rest = &batches[..];
        while !rest.is_empty() {
            let header =
                BatchHeader::decode(rest).map_err(|_| malformed("is not a valid record batch"))?;
            end = Offset(header.next_offset());
            rest = &rest[header.size_bytes..];
        }

        if end > import.next_offset {
            return Err(malformed("extends past the end of its run"));
        }
        if *base < start && end > start {
            return Err(malformed("partly overlaps an existing run"));
        }
    }
    Ok(())
}
