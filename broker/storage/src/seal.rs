//! Sealing: moves committed entries from the shared log into sealed runs in the column families.
//!
//! A crash is safe after any of these steps:
//!
//! 1. Select entries that are committed and persisted.
//! 2. Write them to a file, sync it and ingest it.
//! 3. Write the run row, truncation point, commit index and state machine as one update, and flush.
//! 4. Advance `first_index` in memory.
//! 5. Recycle the log segment.
//!
//! A crash between steps 2 and 3 leaves an orphaned file, which is swept before the partition is
//! sealed again. The commit index becomes durable together with the truncation point, so raft never
//! starts with a commit index below `first_index - 1`.

use super::column_families::RowChange;
use super::error::Error;
use super::group_log::{EntryData, EntryRef, SealableEntries, TruncationPoint};
use super::keys;
use super::log::Position;
use super::log_dir::{DirectoryLog, GroupStorage, LogDir, PackedRows, Row, RunStore};
use super::rows::{GroupRow, SealedRun};
use bytes::Bytes;
use millrace_common::aborted::AbortedTransaction;
use millrace_common::entry::SnapshotHeader;
use millrace_common::ids::Offset;
use millrace_common::ports::GroupId;
use raft::eraftpb::ConfState;
use std::sync::Arc;

/// Runs totaling about this size share one row update, and the small ones share one file. This
/// bounds the memory that one call uses.
pub(super) const MAX_SEAL_BATCH_BYTES: u64 = 32 << 20;

/// The most groups in one row update. Preparing the update blocks appends.
pub(super) const MAX_SEAL_BATCH_GROUPS: usize = 4096;

/// A large run is read in chunks of this size, so that the data is still in the CPU cache when it
/// is written.
const READ_CHUNK_BYTES: u64 = 256 << 10;

/// A point-in-time copy of a group's state machine, taken by the worker that owns the group.
#[derive(Clone, Debug)]
pub struct Checkpoint {
    pub group: GroupId,
    pub applied: u64,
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

/// The part of the log that a sealing round covers.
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
    /// being written.
    pub busy: u64,
    /// The groups whose records could not be sealed, with the error. Their records stay in the log.
    pub corrupt: Vec<(GroupId, Error)>,
}

/// A pending update of one group's metadata rows.
pub(super) struct RowUpdate<'a> {
    pub group: Arc<GroupStorage>,
    pub checkpoint: &'a Checkpoint,
    /// The log is truncated through this index. A value at or below the group's truncated index
    /// leaves the log unchanged.
    pub through_index: u64,
    pub added: Vec<SealedRun>,
    pub removed: Vec<SealedRun>,
    /// Deletes the aborted transactions of `removed`.
    pub aborted_removals: Vec<RowChange>,
}

/// Returns the groups that prevent the oldest log segment from being recycled.
pub fn groups_pinning_oldest_segment(log_dir: &LogDir) -> Vec<GroupId> {
    let oldest = log_dir.log.lock().oldest_segment();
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
    let in_scope = match scope {
        SealScope::All => log_dir.log.bytes(),
        SealScope::OlderHalf => log_dir.log.bytes() / 2,
        SealScope::OldestSegment => log_dir.options.log.segment_bytes,
    };
    in_scope.min(log_dir.options.max_run_bytes * groups as u64)
}

/// Returns the last segment that a round with this scope covers.
fn last_segment_in_scope(log: &DirectoryLog, scope: SealScope) -> u64 {
    match scope {
        SealScope::All => u64::MAX,
        SealScope::OldestSegment => log.lock().oldest_segment(),
        SealScope::OlderHalf => {
            let log = log.lock();
            let (oldest, active) = (log.oldest_segment(), log.active_segment());
            oldest + (active - oldest).saturating_sub(1) / 2
        }
    }
}

/// Seals committed entries, creating at most one run per group.
///
/// A group whose records are corrupt is listed in the report and does not block the others.
pub fn committed(log_dir: &LogDir, checkpoints: &[Checkpoint]) -> Result<SealReport, Error> {
    throttled(log_dir, checkpoints, SealScope::All, &mut |_| ())
}

/// Like [`committed`], but limited to `scope`. Calls `throttle` with a byte count before
/// writing those bytes. `throttle` may block.
pub fn throttled(
    log_dir: &LogDir,
    checkpoints: &[Checkpoint],
    scope: SealScope,
    throttle: &mut dyn FnMut(u64),
) -> Result<SealReport, Error> {
    let _placement = log_dir.runs.lock_placement();
    let last_segment = last_segment_in_scope(&log_dir.log, scope);
    let mut report = SealReport::default();
    let mut batch = SealBatch::default();
    let mut truncations = Vec::new();
    for checkpoint in checkpoints {
        if truncations.len() >= MAX_SEAL_BATCH_GROUPS {
            write_rows(log_dir, std::mem::take(&mut truncations), &mut report)?;
        }
        let Ok(group) = log_dir.groups.get(checkpoint.group) else {
            continue;
        };
        if group.is_quarantined() {
            continue;
        }
        // Saves only the checkpoint and hard state, which may also be pinning the segment.
        let mut skip_corrupt = |error| {
            report.corrupt.push((checkpoint.group, error));
            RowUpdate::new(group.clone(), checkpoint)
        };
        match log_dir.sweep_orphans(&group) {
            Err(error) if error.is_corruption() => {
                truncations.push(skip_corrupt(error));
                continue;
            }
            swept => swept?,
        }
        let sealable = group.log.sealable(
            checkpoint.applied,
            checkpoint.log_start(),
            log_dir.options.max_run_bytes,
            last_segment,
        );
        let mut update = RowUpdate::new(group.clone(), checkpoint);
        let Some(mut sealable) = sealable else {
            // There is nothing to seal, but the group's hard state may be pinning the segment.
            truncations.push(update);
            continue;
        };
        let mut sealed = group.sealed.lock();
        // Skip entries that an import has already stored in a run.
        let sealed_to = sealed.sealed_end_offset();
        sealable.refs.entries.retain(|(base, _)| *base >= sealed_to);
        update.through_index = sealable.through_index;
        if sealable.refs.entries.is_empty() {
            truncations.push(update);
            continue;
        }
        let bytes = sealable.bytes;
        let placement = log_dir
            .runs
            .choose_placement(checkpoint.group, bytes, &sealed.excluded);
        sealed.swept = false;
        drop(sealed);
        if scope == SealScope::OldestSegment {
            log_dir.space.ensure_for_runs(batch.bytes + bytes);
        }
        let result = match placement {
            Ok(Some(packed)) => batch.add_run(&group, &sealable, packed),
            Ok(None) => write_run(&log_dir.runs, &group, &sealable, throttle)?,
            Err(error) => Err(error),
        };
        let run = match result {
            Ok(run) => run,
            Err(error) if error.is_corruption() => {
                truncations.push(skip_corrupt(error));
                continue;
            }
            Err(error) => return Err(error),
        };
        report.bytes += bytes;
        update.added.push(run);
        batch.updates.push(update);
        batch.bytes += bytes;
        if batch.bytes >= MAX_SEAL_BATCH_BYTES || batch.updates.len() >= MAX_SEAL_BATCH_GROUPS {
            write_batch(log_dir, std::mem::take(&mut batch), &mut report, throttle)?;
        }
    }
    write_batch(log_dir, batch, &mut report, throttle)?;
    write_rows(log_dir, truncations, &mut report)?;
    log_dir.counters.sealed(report.runs, report.bytes);
    Ok(report)
}

/// Streams a run from the log into a dedicated file. The outer error comes from the column
/// family. The inner error comes from reading the log, and leaves an orphaned file.
fn write_run(
    runs: &RunStore,
    group: &GroupStorage,
    sealable: &SealableEntries,
    throttle: &mut dyn FnMut(u64),
) -> Result<Result<SealedRun, Error>, Error> {
    let (mut bytes, mut read_error) = (0, None);
    let rows = chunks(&sealable.refs.entries)
        .map_while(|chunk| {
            read_rows(group, chunk)
                .map_err(|error| read_error = Some(error))
                .ok()
        })
        .flatten()
        .inspect(|(_, data)| bytes += data.len() as u64);
    let family = keys::record_family(group.log.id());
    runs.ingest(family, rows, throttle)?;
    Ok(read_error.map_or(Ok(new_run(sealable, bytes, None)), Err))
}

fn write_batch(
    log_dir: &LogDir,
    batch: SealBatch,
    report: &mut SealReport,
    throttle: &mut dyn FnMut(u64),
) -> Result<(), Error> {
    log_dir.runs.ingest_packed(batch.rows, throttle)?;
    write_rows(log_dir, batch.updates, report)
}

/// Writes the rows of all these groups in one durable update, then updates the in-memory state.
pub(super) fn write_rows(
    log_dir: &LogDir,
    updates: Vec<RowUpdate<'_>>,
    report: &mut SealReport,
) -> Result<(), Error> {
    if updates.is_empty() {
        return Ok(());
    }
    let mut changes = Vec::with_capacity(updates.len() * 2);
    let mut ready = Vec::with_capacity(updates.len());
    let mut busy = Vec::new();
    {
        let log = log_dir.log.lock();
        let (position, synced) = (log.position(), log.synced_position());
        for update in updates {
            match update
                .group
                .log
                .truncation_point(update.through_index, synced)
            {
                Some(cut) => ready.push((update.row(&cut, position), cut, update)),
                None => busy.push(update),
            }
        }
    }
    report.busy += busy.len() as u64;
    let mut rows = log_dir.rows.lock()?;
    let (ready, stale): (Vec<_>, Vec<_>) = ready
        .into_iter()
        .partition(|(row, _, update)| update.add_changes(row, &mut changes));
    rows.commit(&changes)?;
    for (row, cut, update) in ready {
        report.groups += 1;
        report.runs += update.added.len() as u64;
        let group = update.group.clone();
        // Publish the new runs before truncating the log, so that readers can always find the
        // records.
        update.apply(row);
        report.truncated += u64::from(group.log.truncate_through(cut.through, &cut.hard_state));
    }
    for update in stale.into_iter().map(|(_, _, update)| update).chain(busy) {
        let is_deleted = update.group.sealed.lock().deleted;
        if is_deleted {
            log_dir.drop_late_ingest(update.group.log.id())?;
        }
    }
    Ok(())
}

/// Runs whose rows are not yet written, and the records of the small runs, which will share a file.
#[derive(Default)]
struct SealBatch<'a> {
    rows: PackedRows,
    updates: Vec<RowUpdate<'a>>,
    bytes: u64,
}

impl SealBatch<'_> {
    fn add_run(
        &mut self,
        group: &GroupStorage,
        sealable: &SealableEntries,
        packed: u8,
    ) -> Result<SealedRun, Error> {
        let rows = read_rows(group, &sealable.refs.entries)?;
        let bytes = rows.iter().map(|(_, data)| data.len() as u64).sum();
        let run = new_run(sealable, bytes, Some(packed));
        let family = keys::column_family(group.log.id(), &run);
        self.rows.entry(family).or_default().extend(rows);
        Ok(run)
    }
}

impl<'a> RowUpdate<'a> {
    /// Creates an update that only saves the group's checkpoint.
    pub fn new(group: Arc<GroupStorage>, checkpoint: &'a Checkpoint) -> RowUpdate<'a> {
        RowUpdate {
            group,
            checkpoint,
            through_index: 0,
            added: Vec::new(),
            removed: Vec::new(),
            aborted_removals: Vec::new(),
        }
    }

    fn row(&self, cut: &TruncationPoint, position: Position) -> GroupRow {
        let mut hard_state = cut.hard_state.clone();
        // The row supersedes earlier hard states in the log, so it must keep the commit index. A
        // replica that lost it could forget a committed membership change.
        hard_state.commit = hard_state.commit.max(self.checkpoint.applied);
        GroupRow {
            hard_state,
            hard_state_from: position,
            truncated_index: cut.through,
            truncated_term: cut.term,
            next_offset: cut.next_offset,
            entries_from: cut.first_kept_position.unwrap_or(position),
            conf_state: self.checkpoint.conf_state.clone(),
            applied: self.checkpoint.applied,
            state_machine: self.checkpoint.state_machine.clone(),
            // These fields keep their current values, which are filled in later under the group's
            // lock.
            generation: 0,
            cleaned_to: Offset(0),
        }
    }

    /// Appends this update's row changes to `changes`. Returns false and adds nothing if the group
    /// was deleted, is being moved to another directory, or has advanced past this state because a
    /// snapshot was installed or staged.
    fn add_changes(&self, row: &GroupRow, changes: &mut Vec<RowChange>) -> bool {
        let sealed = self.group.sealed.lock();
        if sealed.deleted
            || sealed.frozen
            || row.truncated_index > row.applied
            // The checkpoint is from a replica that has since been deleted and recreated.
            || row.applied > self.group.log.last_index()
            || sealed.row.applied > row.applied
            || sealed.row.truncated_index > row.truncated_index
        {
            return false;
        }
        let id = self.group.log.id();
        let row = GroupRow {
            generation: sealed.row.generation,
            cleaned_to: sealed.row.cleaned_to,
            ..row.clone()
        };
        changes.push((keys::group(id), Some(row.encode())));
        changes.extend(self.removed.iter().map(|run| (keys::run(id, run), None)));
        changes.extend(
            self.added
                .iter()
                .map(|run| (keys::run(id, run), Some(run.encode()))),
        );
        changes.extend(self.aborted_removals.iter().cloned());
        for run in &self.added {
            changes.extend(crate::aborted::rows(id, run, &self.checkpoint.aborted));
        }
        true
    }

    /// Applies the update to the in-memory state, once its rows are durable.
    fn apply(self, row: GroupRow) {
        let mut sealed = self.group.sealed.lock();
        sealed.row = GroupRow {
            generation: sealed.row.generation,
            cleaned_to: sealed.row.cleaned_to,
            ..row
        };
        // Without a new run, orphans from an earlier failed update may still need to be swept.
        sealed.swept |= !self.added.is_empty();
        sealed.runs.retain(|run| !self.removed.contains(run));
        sealed.runs.extend(self.added);
        sealed.runs.sort_by_key(|run| run.base_offset);
    }
}

/// Splits entries into chunks of about [`READ_CHUNK_BYTES`]. A chunk exceeds that by at most one
/// entry.
fn chunks(entries: &[(Offset, EntryRef)]) -> impl Iterator<Item = &[(Offset, EntryRef)]> {
    let mut bytes = 0;
    entries.split_inclusive(move |(_, entry)| {
        bytes += entry.len();
        let is_enough = bytes >= READ_CHUNK_BYTES;
        bytes %= READ_CHUNK_BYTES;
        is_enough
    })
}

fn read_rows(group: &GroupStorage, entries: &[(Offset, EntryRef)]) -> Result<Vec<Row>, Error> {
    if EntryRef::are_large(entries) {
        // Each entry gets a buffer of its own, which needs no further copy.
        let read = |(base, entry): &(Offset, EntryRef)| {
            let key = keys::record(group.log.id(), 0, *base);
            Ok((key, group.log.read(entry)?))
        };
        return entries.iter().map(read).collect();
    }
    let mut rows = Vec::with_capacity(entries.len());
    group.log.read_all(entries, &mut |found| {
        let data = match found {
            EntryData::InMemory(data) => data.clone(),
            // Copy the data, because the read buffer also holds other groups' entries and must not
            // be retained.
            EntryData::Read(data) => Bytes::copy_from_slice(data),
        };
        rows.push((keys::record(group.log.id(), 0, entries[rows.len()].0), data));
        true
    })?;
    Ok(rows)
}

fn new_run(sealable: &SealableEntries, bytes: u64, packed: Option<u8>) -> SealedRun {
    let entries = &sealable.refs;
    SealedRun {
        generation: 0,
        base_offset: entries
            .entries
            .first()
            .map_or(entries.next_offset, |(base, _)| *base),
        next_offset: entries.next_offset,
        bytes,
        max_timestamp_ms: entries.max_timestamp_ms,
        packed_family: packed,
    }
}
