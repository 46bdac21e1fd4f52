//! Commits changes to the metadata rows in RocksDB. One atomic update has, for each group, its
//! changed runs, and optionally a checkpoint of its state machine with its raft log's new start.

use super::invariants::{check_row, check_runs};
use super::{Checkpoint, SealReport};
use crate::column_families::RowChange;
use crate::error::Error;
use crate::group_log::TruncationPoint;
use crate::keys;
use crate::log::Position;
use crate::log_dir::{GroupStorage, LogDir};
use crate::reserve::ReserveUse;
use crate::rows::{Applied, CleanupUpdate, GroupRow, Placement, SealedRun};
use crate::runs;
use millrace_common::entry::StateBase;
use millrace_common::ports::{Index, RaftGroupId};
use std::sync::Arc;

/// A pending update of one group's metadata rows.
pub(crate) struct RowUpdate<'a> {
    pub group: Arc<GroupStorage>,
    pub checkpoint: Option<&'a Checkpoint>,
    /// With a checkpoint, the log is truncated through this index. A value at or below the group's
    /// truncated index leaves the log unchanged.
    pub through_index: Index,
    /// New runs, and the new state of existing ones. Their files are already durable.
    pub written: Vec<SealedRun>,
    /// The update is rejected if one of these runs has grown or gone.
    pub removed: Vec<SealedRun>,
    /// The changes to the index of aborted transactions.
    pub aborted: Vec<RowChange>,
    pub cleanup: CleanupUpdate,
}

/// An update that the group's current state permits.
struct AcceptedUpdate<'a> {
    update: RowUpdate<'a>,
    cut: Option<TruncationPoint>,
    row: GroupRow,
}

/// Writes the rows of distinct groups in one durable update, then updates the in-memory state and
/// the set of files. Returns the groups whose updates were rejected.
pub(crate) fn write_rows(
    log_dir: &LogDir,
    updates: Vec<RowUpdate<'_>>,
    report: &mut SealReport,
) -> Result<Vec<RaftGroupId>, Error> {
    if updates.is_empty() {
        return Ok(Vec::new());
    }
    let groups = Vec::from_iter(updates.iter().map(|update| update.group.clone()));
    let run_locks = runs::lock_all(&groups);

    // Find where the raft logs can be cut, while no append is in progress.
    let log = log_dir.log.lock();
    let position = log.position();
    let synced = log.synced_position();
    let cuts = Vec::from_iter(updates.iter().map(|update| update.cut(synced)));
    drop(log);

    // No group is deleted or frozen, and no snapshot is installed, while the rows are locked.
    let mut rows = log_dir.rows.lock()?;
    let mut accepted = Vec::with_capacity(updates.len());
    let mut rejected = Vec::new();
    for (update, cut) in updates.into_iter().zip(cuts) {
        report.busy += u64::from(update.checkpoint.is_some() && cut.is_none());
        match update.checked_row(cut.as_ref(), position) {
            Some(row) => accepted.push(AcceptedUpdate { update, cut, row }),
            None => rejected.push(update.group.id()),
        }
    }
    let changes = Vec::from_iter(accepted.iter().flat_map(AcceptedUpdate::changes));
    rows.commit_for(ReserveUse::Reclaiming, &changes)?;

    let mut closed = Vec::new();
    let mut removed = Vec::new();
    for accepted in accepted {
        let update = &accepted.update;
        let id = |run: &SealedRun| run.id(update.group.id());
        let is_closed = |run: &&SealedRun| matches!(run.placement, Placement::Closed(_));
        closed.extend(update.written.iter().filter(is_closed).map(id));
        removed.extend(update.removed.iter().map(id));
        accepted.apply(report);
    }
    drop(rows);
    drop(run_locks);

    log_dir.runs.remove(&removed);
    log_dir.runs.ingest(&closed);
    Ok(rejected)
}

impl<'a> RowUpdate<'a> {
    /// Creates an update that changes nothing yet.
    pub fn new(group: Arc<GroupStorage>) -> RowUpdate<'a> {
        RowUpdate {
            group,
            checkpoint: None,
            through_index: Index::ZERO,
            written: Vec::new(),
            removed: Vec::new(),
            aborted: Vec::new(),
            cleanup: CleanupUpdate::default(),
        }
    }

    /// Creates an update that only saves the group's checkpoint.
    pub fn with_checkpoint(group: Arc<GroupStorage>, checkpoint: &'a Checkpoint) -> RowUpdate<'a> {
        RowUpdate {
            checkpoint: Some(checkpoint),
            ..RowUpdate::new(group)
        }
    }

    fn cut(&self, synced: Position) -> Option<TruncationPoint> {
        self.checkpoint?;
        self.group.log.truncation_point(self.through_index, synced)
    }

    /// Returns the group row after this update, unless it is outdated or violates an invariant.
    fn checked_row(&self, cut: Option<&TruncationPoint>, position: Position) -> Option<GroupRow> {
        let row = self.new_row(cut, position)?;
        let sealed = self.group.sealed.lock();
        let checked = check_row(&sealed.row, &row)
            .and_then(|()| check_runs(&sealed.runs, &self.removed, &self.written));

        match checked {
            Ok(()) => Some(row),
            Err(violation) => {
                self.group.log.record_violation(violation);
                None
            }
        }
    }

    /// Returns the group row after this update. Returns `None` if the group was deleted, is being
    /// moved to another directory, has entries in flight, or has advanced past this state.
    fn new_row(&self, cut: Option<&TruncationPoint>, position: Position) -> Option<GroupRow> {
        let sealed = self.group.sealed.lock();
        let is_unchanged = |run: &SealedRun| {
            let current = sealed.runs.current(run);
            current.is_some_and(|current| current.next_offset == run.next_offset)
        };
        if sealed.deleted || sealed.frozen || !self.removed.iter().all(is_unchanged) {
            return None;
        }

        let cleanup = sealed.row.cleanup.updated(self.cleanup);
        let Some(checkpoint) = self.checkpoint else {
            return Some(GroupRow {
                cleanup,
                ..sealed.row.clone()
            });
        };

        let cut = cut?;
        if cut.through > checkpoint.applied
            // The checkpoint is from a replica that has since been deleted and recreated.
            || checkpoint.applied > self.group.log.last_index()
            || checkpoint.is_outdated_by(&sealed.row)
            || sealed.row.truncated_index > cut.through
        {
            return None;
        }

        // The row supersedes earlier hard states in the log, so it must keep the commit index. A
        // replica that lost it could forget a committed membership change.
        let mut hard_state = cut.hard_state.clone();
        hard_state.commit = hard_state.commit.max(checkpoint.applied.0);
        Some(GroupRow {
            hard_state,
            hard_state_from: position,
            truncated_index: cut.through,
            truncated_term: cut.term,
            next_offset: cut.next_offset,
            entries_from: cut.first_kept_position.unwrap_or(position),
            conf_state: checkpoint.conf_state.clone(),
            applied: Applied::from_index(checkpoint.applied),
            state_machine: checkpoint.state_machine.clone(),
            base_end: checkpoint.base.end(),
            cleanup,
        })
    }
}

impl AcceptedUpdate<'_> {
    fn changes(&self) -> Vec<RowChange> {
        let update = &self.update;
        let id = update.group.id();
        let mut changes = update.aborted.clone();
        changes.extend(
            update
                .removed
                .iter()
                .map(|run| (keys::run(run.id(id)), None)),
        );
        changes.extend(update.written.iter().map(|run| run.row(id)));

        if update.checkpoint.is_some() || update.cleanup != CleanupUpdate::default() {
            changes.push((keys::group(id), Some(self.row.encode())));
        }
        if let Some(checkpoint) = update.checkpoint
            && let StateBase::New { data, .. } = &checkpoint.base
        {
            changes.push((keys::state_base(id), Some(data.to_vec())));
        }
        changes
    }

    /// Applies the update to the in-memory state, once its rows are durable.
    fn apply(self, report: &mut SealReport) {
        let RowUpdate {
            group,
            written,
            removed,
            ..
        } = self.update;
        report.groups += 1;
        report.runs += written.len() as u64;

        let mut sealed = group.sealed.lock();
        sealed.row = self.row;
        removed.iter().for_each(|run| sealed.runs.remove(run));
        written.into_iter().for_each(|run| sealed.runs.insert(run));
        drop(sealed);

        // The runs are published first, so that readers can always find the records.
        if let Some(cut) = self.cut {
            report.truncated += u64::from(group.log.truncate_through(cut.through, &cut.hard_state));
        }
    }
}
