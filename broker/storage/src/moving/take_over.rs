//! The final step of a move, in which the target directory takes ownership of a group. The caller
//! must have stopped the group, so that there are no concurrent writes.

use super::incoming::{CopiedRuns, is_copied};
use crate::error::Error;
use crate::group_log::GroupLog;
use crate::log_dir::{GroupStartState, GroupStorage, LogDir, ReplicaLabel};
use crate::rows::{Applied, GroupRow, MoveId, SealedRun};
use crate::seal::Checkpoint;
use crate::{column_families, keys};
use millrace_common::ports::{GroupLog as _, GroupWrite, RaftGroupId};
use std::sync::Arc;

/// The reason why a takeover failed.
#[derive(Clone, Debug, thiserror::Error)]
pub enum TakeOverError {
    /// The source has changed since it was copied. The group resumes in the source.
    #[error("the copy is out of date")]
    CopyOutdated,
    /// The takeover failed before its commit point. The group resumes in the source.
    #[error(transparent)]
    Aborted(#[from] Error),
    /// The ownership change may or may not be durable. The group stays offline until the next
    /// startup finds out.
    #[error("the replica's log directory is unknown until the broker restarts: {0}")]
    OutcomeUnknown(Error),
}

/// The state to transfer from the source to complete a move.
struct TransferState {
    row: GroupRow,
    runs: Vec<SealedRun>,
    write: GroupWrite,
}

/// Makes this directory the owner of a group, durable on return. The runs must already be
/// copied, and this call copies the log entries from `from`. Afterward, the caller deletes the
/// group in `from`.
///
/// `checkpoint` is the applied state at the time the group was stopped, and has no base. If the
/// group resumes in `from` instead, call [`cancel_leaving`] there.
pub fn take_over(
    log_dir: &LogDir,
    from: &LogDir,
    checkpoint: &Checkpoint,
) -> Result<GroupStartState, TakeOverError> {
    let id = checkpoint.group;
    debug_assert_eq!(checkpoint.base.end(), None);
    let source = from.groups.get(id)?;
    let (move_id, copied_runs) = log_dir
        .groups
        .with_incoming(id, |arrival| (arrival.move_id, arrival.runs.clone()))?;
    let result = freeze_source(from, &source, checkpoint, &copied_runs)
        .and_then(|transfer| receive(log_dir, from, &source, checkpoint, transfer, move_id));
    if let Err(TakeOverError::CopyOutdated | TakeOverError::Aborted(_)) = &result {
        source.sealed.lock().frozen = false;
        let _ = log_dir
            .groups
            .with_incoming(id, |arrival| arrival.group = None);
    }
    result
}

fn receive(
    log_dir: &LogDir,
    from: &LogDir,
    source: &GroupStorage,
    checkpoint: &Checkpoint,
    transfer: TransferState,
    move_id: MoveId,
) -> Result<GroupStartState, TakeOverError> {
    let id = checkpoint.group;
    let (row, group, batch) = {
        let mut log = log_dir.log.lock();
        let position = log.position();
        let row = GroupRow {
            hard_state_from: position,
            entries_from: position,
            ..transfer.row
        };
        let mut group_log = GroupLog::from_row(id, &row, log_dir.log.reader());
        let is_staged = group_log.stage(&transfer.write).is_ok();
        let is_complete = group_log.last_index() == source.log.last_index()
            && group_log.log_end() == source.log.log_end();
        if !is_staged || !is_complete {
            let reason = "the copied log does not match the source".to_owned();
            return Err(TakeOverError::Aborted(Error::Group { group: id, reason }));
        }
        let group = Arc::new(GroupStorage::new(group_log, row.clone(), transfer.runs));
        // Register the group before appending, so that the segments with its entries are not
        // recycled.
        log_dir
            .groups
            .with_incoming(id, |arrival| arrival.group = Some(group.clone()))?;
        log_dir
            .log
            .append_writes(&mut log, &[(&group, &transfer.write)])?;
        (row, group, [(id, transfer.write)])
    };

    log_dir.log.sync()?;
    mark_leaving(from, id, move_id)?;
    let label = from.groups.label(id);
    commit_move(log_dir, id, &row, label.as_deref())?;
    log_dir.groups.cache_label(id, label);

    let start = GroupStartState {
        log: group.log.clone(),
        applied: row.applied.index(),
        state_machine: row.state_machine,
        base_end: None,
    };
    log_dir.groups.extend([(id, group)]);
    log_dir.groups.remove_incoming(id);
    log_dir.cache_entries(&batch);
    log_dir.erasure.inherit(&from.erasure);
    log_dir.erasure.note_import(id);
    Ok(start)
}

fn mark_leaving(log_dir: &LogDir, id: RaftGroupId, move_id: MoveId) -> Result<(), Error> {
    let mut rows = log_dir.rows.lock()?;
    rows.commit(&[(keys::leaving(id), Some(move_id.encode()))])
}

/// Commits the move with one durable row update.
fn commit_move(
    log_dir: &LogDir,
    id: RaftGroupId,
    row: &GroupRow,
    label: Option<&ReplicaLabel>,
) -> Result<(), TakeOverError> {
    let _rows = log_dir.rows.lock().map_err(TakeOverError::Aborted)?;
    let changes = [
        (keys::group(id), Some(row.encode())),
        (keys::label(id), label.map(ReplicaLabel::encode)),
        (keys::arriving(id), None),
        // A leaving marker left by an earlier move would indicate that another directory is the
        // owner.
        (keys::leaving(id), None),
    ];
    match log_dir.rows.put(&changes) {
        Ok(()) => {}
        Err(error @ column_families::Error::Full { .. }) => {
            return Err(TakeOverError::Aborted(error.into()));
        }
        Err(error) => return Err(TakeOverError::OutcomeUnknown(error.into())),
    }
    let flushed = log_dir.rows.flush();
    flushed.map_err(|error| TakeOverError::OutcomeUnknown(error.into()))
}

/// Durably removes the leaving marker of a group whose move was abandoned. The target must keep
/// its copy until this returns.
pub fn cancel_leaving(log_dir: &LogDir, id: RaftGroupId) -> Result<(), Error> {
    let mut rows = log_dir.rows.lock()?;
    rows.commit(&[(keys::leaving(id), None)])
}

/// Checks that the copy is current, freezes the source's rows and runs, and returns the state to
/// transfer.
fn freeze_source(
    from: &LogDir,
    source: &GroupStorage,
    checkpoint: &Checkpoint,
    copied_runs: &CopiedRuns,
) -> Result<TransferState, TakeOverError> {
    let _rows = from.rows.lock().map_err(TakeOverError::Aborted)?;
    let mut sealed = source.sealed.lock();
    if sealed.deleted {
        return Err(TakeOverError::Aborted(Error::UnknownGroup(source.log.id())));
    }

    let row = &sealed.row;
    let same_runs = copied_runs.len() == sealed.runs.len()
        && sealed.runs.iter().all(|run| is_copied(run, copied_runs));
    // A snapshot that is staged but not yet installed also counts as a change.
    let same_truncation = source.log.first_index() == row.truncated_index + 1;
    let checkpoint_is_current =
        checkpoint.applied >= row.applied.index() && checkpoint.applied <= source.log.last_index();
    if !same_runs || !same_truncation || !checkpoint_is_current {
        return Err(TakeOverError::CopyOutdated);
    }

    let mut hard_state = source.log.hard_state();
    // This commit index is safe, because all entries are synced before the row is written.
    hard_state.commit = hard_state
        .commit
        .clamp(checkpoint.applied.0, source.log.last_index().0);
    let row = GroupRow {
        hard_state,
        conf_state: checkpoint.conf_state.clone(),
        applied: Applied::Through(checkpoint.applied),
        state_machine: checkpoint.state_machine.clone(),
        base_end: None,
        ..row.clone()
    };

    sealed.frozen = true;
    drop(sealed);
    let entries = source.log.tail_entries().map_err(Error::from)?;
    Ok(TransferState {
        row,
        runs: copied_runs.values().cloned().collect(),
        write: GroupWrite {
            entries,
            ..GroupWrite::default()
        },
    })
}
