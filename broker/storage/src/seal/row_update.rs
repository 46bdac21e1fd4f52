//! Writes the result of sealing or retention to the metadata rows in RocksDB. One atomic update has
//! each group's state machine checkpoint, its raft log's new start, and its added or removed runs.

use super::{Checkpoint, SealReport};
use crate::column_families::RowChange;
use crate::error::Error;
use crate::group_log::TruncationPoint;
use crate::keys;
use crate::log::Position;
use crate::log_dir::{GroupStorage, LogDir};
use crate::rows::{Applied, GroupRow, SealedRun};
use millrace_common::ids::Offset;
use millrace_common::ports::Index;
use std::sync::Arc;

/// A pending update of one group's metadata rows.
pub(crate) struct RowUpdate<'a> {
    pub group: Arc<GroupStorage>,
    pub checkpoint: &'a Checkpoint,
    /// The log is truncated through this index. A value at or below the group's truncated index
    /// leaves the log unchanged.
    pub through_index: Index,
    pub added: Vec<SealedRun>,
    pub removed: Vec<SealedRun>,
    /// Deletes the aborted transactions of `removed`.
    pub aborted_removals: Vec<RowChange>,
}

/// Writes the rows of all these groups in one durable update, then updates the in-memory state.
/// The caller holds the update lock.
pub(crate) fn write_rows(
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
        let position = log.position();
        let synced = log.synced_position();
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
            applied: Applied::from_index(self.checkpoint.applied),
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
            || row.truncated_index > row.applied.index()
            // The checkpoint is from a replica that has since been deleted and recreated.
            || row.applied.index() > self.group.log.last_index()
            || sealed.row.applied.index() > row.applied.index()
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
