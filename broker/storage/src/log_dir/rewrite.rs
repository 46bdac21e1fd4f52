//! Offline changes to a group that bypass raft, for recovery tools. They are needed after a
//! majority of replicas is lost. No broker may be running on the directory.

use super::LogDir;
use super::group::initial_row;
use crate::error::Error;
use crate::keys;
use crate::rows::{Applied, GroupRow};
use bytes::Bytes;
use millrace_common::ports::{EntryId, Index, RaftGroupId, Term};
use raft::eraftpb::{ConfState, HardState};

/// A forced reconfiguration: a new state replaces the group's log, with a later term and a new
/// membership. It is allowed only if no entry holds records.
pub struct GroupRewrite {
    pub group: RaftGroupId,
    pub term: Term,
    /// The index as of which `state_machine` holds. The log skips to it.
    pub applied: Index,
    pub conf_state: ConfState,
    pub state_machine: Bytes,
}

/// Applies `change` in one durable update. The in-memory state is not updated, so the directory
/// must be reopened afterward.
pub fn reconfigure(log_dir: &LogDir, change: &GroupRewrite) -> Result<(), Error> {
    let group = log_dir.groups.get(change.group)?;
    let group_error = |reason: String| Error::Group {
        group: change.group,
        reason,
    };
    let last = group.log.last_index();
    let applied = change.applied;
    if applied < last {
        let reason =
            format!("its log ends at index {last}, but the new state is as of index {applied}");
        return Err(group_error(reason));
    }

    // The row supersedes all entries and hard states in the log.
    let position = log_dir.log.lock().position();
    let row = GroupRow {
        hard_state: HardState {
            term: change.term.0,
            commit: applied.0,
            ..HardState::default()
        },
        hard_state_from: position,
        truncated_index: applied,
        truncated_term: group
            .log
            .term_of(last)
            .map_err(|error| group_error(error.to_string()))?,
        next_offset: group.log.next_offset_at(last),
        entries_from: position,
        conf_state: change.conf_state.clone(),
        applied: Applied::from_index(applied),
        state_machine: change.state_machine.clone(),
        base_end: None,
        cleanup: group.sealed.lock().row.cleanup,
    };
    let changes = [(keys::group(change.group), Some(row.encode()))];
    log_dir.rows.lock()?.commit(&changes)
}

/// Durably resets a group to an empty replica that waits for a leader to add it. Fails if the
/// group has sealed runs. The directory must be reopened afterward.
pub fn reset(log_dir: &LogDir, id: RaftGroupId) -> Result<(), Error> {
    let group = log_dir.groups.get(id)?;
    let position = log_dir.log.lock().position();
    let _rows = log_dir.rows.lock()?;
    if !group.sealed.lock().runs.is_empty() {
        return Err(Error::Group {
            group: id,
            reason: "cannot be reset because it holds records".to_owned(),
        });
    }
    let row = initial_row(&[], position);
    log_dir.rows.put(&[(keys::group(id), Some(row.encode()))])?;
    Ok(log_dir.rows.flush()?)
}

/// Durably creates a group with membership `conf_state` and state `state_machine`, whose log
/// starts after the entry `last_applied`.
pub fn create_at(
    log_dir: &LogDir,
    id: RaftGroupId,
    last_applied: EntryId,
    conf_state: ConfState,
    state_machine: Bytes,
) -> Result<(), Error> {
    if log_dir.groups.exists(id) {
        return Err(Error::GroupExists(id));
    }
    let position = log_dir.log.lock().position();
    let EntryId {
        term,
        index: applied,
    } = last_applied;
    let row = GroupRow {
        hard_state: HardState {
            term: term.0,
            commit: applied.0,
            ..HardState::default()
        },
        truncated_index: applied,
        truncated_term: term,
        conf_state,
        applied: Applied::from_index(applied),
        state_machine,
        ..initial_row(&[], position)
    };
    log_dir.rows.put(&[(keys::group(id), Some(row.encode()))])?;
    Ok(log_dir.rows.flush()?)
}
