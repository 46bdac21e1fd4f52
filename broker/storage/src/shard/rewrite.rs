//! Changes of a group that nobody was asked about, for tools, in a directory that nobody runs on: after the loss of a majority there is
//! nobody left to ask.

use super::group::first_row;
use super::{LOCK, Shard};
use millrace_common::ports::GroupId;
use crate::error::Error;
use crate::keys;
use crate::rows::GroupRow;
use bytes::Bytes;
use raft::Storage as _;
use raft::eraftpb::{ConfState, HardState};

/// All that is in a group's log counts as committed, in a later term, and who belongs to it are others.
pub struct Rewrite {
    pub group: GroupId,
    pub term: u64,
    /// The last entry of its log; `machine` is as of it.
    pub applied: u64,
    pub conf_state: ConfState,
    pub machine: Bytes,
    /// Its entries are forgotten: `machine` is not what they make of it. Only where no entry holds records.
    pub forgets_entries: bool,
}

impl Shard {
    /// One durable step for all of them. The directory must be opened anew afterwards: what is in memory stays as it was.
    pub fn rewrite(&self, changes: &[Rewrite]) -> Result<(), Error> {
        let position = self.log.lock().expect(LOCK).position();
        let _rows = self.lock_rows()?;
        let mut rows = Vec::with_capacity(changes.len());
        for change in changes {
            let group = self.group(change.group)?;
            let refused = |reason: String| Error::Group {
                group: change.group,
                reason,
            };
            let (last, applied) = (group.log.last_index(), change.applied);
            if last != applied {
                let reason = format!("its log ends at {last}, and its state is as of {applied}");
                return Err(refused(reason));
            }
            let mut row = GroupRow {
                hard_state: HardState {
                    term: change.term,
                    commit: applied,
                    ..HardState::default()
                },
                // What the log says of votes is older.
                hard_state_from: position,
                conf_state: change.conf_state.clone(),
                applied,
                machine: change.machine.clone(),
                ..group.sealed.lock().expect(LOCK).row.clone()
            };
            if change.forgets_entries {
                row.next_offset = group.log.next_offset_at(applied);
                row.truncated_term = group
                    .log
                    .term(applied)
                    .map_err(|error| refused(error.to_string()))?;
                row.truncated_index = applied;
                row.entries_from = position;
            }
            rows.push((keys::group(change.group), Some(row.encode())));
        }
        self.families.put(&rows)?;
        Ok(self.families.flush()?)
    }

    /// One durable step: the group has nothing, and waits for whoever lets it in. Only where it holds no records. The directory must be opened anew
    /// afterwards.
    pub fn reset(&self, id: GroupId) -> Result<(), Error> {
        let group = self.group(id)?;
        let position = self.log.lock().expect(LOCK).position();
        let _rows = self.lock_rows()?;
        if !group.sealed.lock().expect(LOCK).runs.is_empty() {
            return Err(Error::Group {
                group: id,
                reason: "holds records".to_owned(),
            });
        }
        let row = first_row(&[], position);
        self.families
            .put(&[(keys::group(id), Some(row.encode()))])?;
        Ok(self.families.flush()?)
    }

    /// One durable step: a group of `conf_state` that begins behind entry `applied` with the state `machine`.
    pub fn create_at(
        &self,
        id: GroupId,
        (term, applied): (u64, u64),
        conf_state: ConfState,
        machine: Bytes,
    ) -> Result<(), Error> {
        if self.groups.read().expect(LOCK).contains_key(&id) || self.is_damaged(id) {
            return Err(Error::GroupExists(id));
        }
        let position = self.log.lock().expect(LOCK).position();
        let row = GroupRow {
            hard_state: HardState {
                term,
                commit: applied,
                ..HardState::default()
            },
            truncated_index: applied,
            truncated_term: term,
            conf_state,
            applied,
            machine,
            ..first_row(&[], position)
        };
        self.families
            .put(&[(keys::group(id), Some(row.encode()))])?;
        Ok(self.families.flush()?)
    }
}
