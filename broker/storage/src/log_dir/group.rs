//! The storage state of one raft group in a log directory.

use crate::column_families::ColumnFamily;
use crate::error::Error;
use crate::group_log::GroupLog;
use crate::log::{Position, Record, RecordLocation};
use crate::purge::PurgeState;
use crate::rows::{Applied, GroupRow, SealedRun};
use crate::seal::Checkpoint;
use bytes::Bytes;
use millrace_common::ids::Offset;
use millrace_common::ports::{BOOTSTRAP_TERM, Index, PeerId};
use parking_lot::{Mutex, MutexGuard};
use raft::eraftpb::{ConfState, HardState};

/// A group's log and its sealed state.
pub struct GroupStorage {
    pub(crate) log: GroupLog,
    pub(crate) sealed: Mutex<SealedState>,
}

/// The in-memory view of the part of a group that is stored in the column families.
pub(crate) struct SealedState {
    /// The group row as last written.
    pub row: GroupRow,
    /// The sealed runs, oldest first. They do not overlap.
    pub runs: Vec<SealedRun>,
    pub purges: PurgeState,
    /// Whether orphaned records have been removed since the directory was opened or an ingest
    /// failed.
    pub swept: bool,
    /// Column families that could not be checked for orphans because of corruption. No records of
    /// this group may be added to them.
    pub excluded: Vec<ColumnFamily>,
    /// Set when the group is deleted. Nothing more may be written.
    pub deleted: bool,
    /// Set while another directory takes the group over. Its rows and runs must not change.
    pub frozen: bool,
    /// Set when an entry that must leave its segment is unreadable, so that it is not read again.
    pub unreadable: Option<Box<Error>>,
}

/// The state from which a group starts after [`LogDir::open`] or [`LogDir::create`].
pub struct GroupStartState {
    pub log: GroupLog,
    pub applied: Index,
    /// The serialized state machine as of `applied`. Empty for a new group.
    pub state_machine: Bytes,
}

impl SealedState {
    /// Returns the run that contains `offset`, or else the first run after it.
    pub(crate) fn first_run_from(&self, offset: Offset) -> Option<SealedRun> {
        let at = self.runs.partition_point(|run| run.next_offset <= offset);
        self.runs.get(at).copied()
    }

    /// Returns the offset after the last run. Imported runs can extend past the start of the log.
    pub(crate) fn sealed_end_offset(&self) -> Offset {
        self.runs.last().map_or(Offset(0), |run| run.next_offset)
    }
}

impl GroupStorage {
    /// Locks the sealed state, and fails if the group has been deleted. A reader must call this
    /// after it has scanned a column family. A concurrent deletion drops the rows, which the reader
    /// would otherwise take for a gap that compaction left, or for a lack of aborted transactions.
    pub(crate) fn lock_unless_deleted(&self) -> Result<MutexGuard<'_, SealedState>, Error> {
        let sealed = self.sealed.lock();
        if sealed.deleted {
            return Err(Error::UnknownGroup(self.log.id()));
        }
        Ok(sealed)
    }

    /// Returns the result of a scan of `run`, or `None` if the run no longer exists. A run leaves
    /// the list before its records are dropped, so only the scan of a listed run is complete, and
    /// only its error is real.
    pub(crate) fn if_still_listed<T>(
        &self,
        run: &SealedRun,
        scanned: Result<T, Error>,
    ) -> Result<Option<T>, Error> {
        let is_listed = self.lock_unless_deleted()?.runs.contains(run);
        is_listed.then_some(scanned).transpose()
    }

    /// Even a new group starts unswept. A deleted group may have had the same ID, and a crash can
    /// restore its dropped records.
    pub(crate) fn new(log: GroupLog, row: GroupRow, runs: Vec<SealedRun>) -> GroupStorage {
        GroupStorage {
            log,
            sealed: Mutex::new(SealedState {
                purges: PurgeState::new(row.generation, &runs),
                row,
                runs,
                swept: false,
                excluded: Vec::new(),
                deleted: false,
                frozen: false,
                unreadable: None,
            }),
        }
    }

    /// Returns the oldest position in the shared log that this group's raft log still needs.
    pub(crate) fn oldest_needed(&self) -> Option<Position> {
        self.log.oldest_needed(&self.sealed.lock().row)
    }

    /// Returns the oldest segment that an indexed run still needs. Call it after
    /// [`GroupStorage::oldest_needed`], because entries move from the raft log to the runs.
    pub(crate) fn oldest_indexed_segment(&self) -> Option<u64> {
        let sealed = self.sealed.lock();
        let oldest = sealed
            .runs
            .iter()
            .filter_map(SealedRun::index_location)
            .map(|index| index.first_segment)
            .min();
        // `SalvageFiles` keeps the segments of a quarantined group.
        oldest.filter(|_| !sealed.row.is_quarantined())
    }

    pub(super) fn stored_checkpoint(&self) -> Checkpoint {
        let row = &self.sealed.lock().row;
        Checkpoint {
            group: self.log.id(),
            applied: row.applied.index(),
            conf_state: row.conf_state.clone(),
            state_machine: row.state_machine.clone(),
            aborted: Vec::new(),
        }
    }

    pub(crate) fn is_quarantined(&self) -> bool {
        let sealed = self.sealed.lock();
        sealed.row.is_quarantined()
    }

    pub(super) fn replay(&self, location: RecordLocation, record: Record) -> Result<(), String> {
        let sealed = self.sealed.lock();
        match record {
            Record::Entry { entry, .. } if location.position >= sealed.row.entries_from => {
                self.log.replay_entry(entry, location)
            }
            Record::HardState { state, .. } if location.position >= sealed.row.hard_state_from => {
                self.log.replay_hard_state(state, location.position);
                Ok(())
            }
            _ => Ok(()),
        }
    }
}

/// Returns the row of a new group. With `voters`, the group starts after an entry that no replica
/// stores, so a replica that joins later needs a snapshot, which also carries the membership.
/// Without voters, the group starts empty.
pub(super) fn initial_row(voters: &[PeerId], position: Position) -> GroupRow {
    let (start, term) = match voters {
        [] => (0, 0),
        _ => (1, BOOTSTRAP_TERM),
    };
    GroupRow {
        hard_state: HardState {
            term,
            vote: 0,
            commit: start,
            ..HardState::default()
        },
        hard_state_from: position,
        truncated_index: start,
        truncated_term: term,
        next_offset: Offset(0),
        entries_from: position,
        conf_state: ConfState {
            voters: voters.to_vec(),
            ..ConfState::default()
        },
        generation: 0,
        cleaned_to: Offset(0),
        applied: Applied::Through(start),
        state_machine: Bytes::new(),
    }
}
