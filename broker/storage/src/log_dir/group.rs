//! The storage state of one raft group in a log directory.

use crate::error::Error;
use crate::group_log::GroupLog;
use crate::log::{Position, Record, RecordLocation};
use crate::purge::PurgeState;
use crate::rows::{Applied, CleanupState, GroupRow, SealedRun};
use crate::runs::{RunLimits, RunList};
use crate::seal::Checkpoint;
use bytes::Bytes;
use millrace_common::entry::StateBase;
use millrace_common::ids::Offset;
use millrace_common::ports::{BOOTSTRAP_TERM, Index, PeerId, RaftGroupId, Term};
use parking_lot::{Mutex, MutexGuard, ReentrantMutex, ReentrantMutexGuard};
use raft::eraftpb::{ConfState, HardState};

/// A group's log and its sealed state.
pub struct GroupStorage {
    pub(crate) log: GroupLog,
    pub(crate) sealed: Mutex<SealedState>,
    /// Held while the group's runs or its checkpoint change. See `runs/locks.rs`.
    pub(crate) run_lock: ReentrantMutex<()>,
    pub(crate) limits: Mutex<RunLimits>,
}

/// The in-memory view of the part of a group that is stored in the column families.
pub(crate) struct SealedState {
    /// The group row as last written.
    pub row: GroupRow,
    pub runs: RunList,
    pub purges: PurgeState,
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
    /// Set if `state_machine` is complete only with the base from [`LogDir::start_state_and_base`].
    pub base_end: Option<Offset>,
}

impl GroupStorage {
    pub fn id(&self) -> RaftGroupId {
        self.log.id()
    }

    /// Applies the limits of the group's topic to its later runs. Never waits for the disk.
    pub fn set_limits(&self, limits: RunLimits) {
        *self.limits.lock() = limits;
    }

    /// Keeps the group's runs and its stored checkpoint from changing until the guard is dropped.
    pub fn lock_runs(&self) -> ReentrantMutexGuard<'_, ()> {
        self.run_lock.lock()
    }

    /// Returns the last entry that this replica knows to be committed.
    pub fn committed_index(&self) -> Index {
        let applied = self.sealed.lock().row.applied.index();
        let committed = Index(self.log.hard_state().commit).max(applied);
        committed.min(self.log.last_index())
    }

    /// Returns the current runs. Later changes do not affect the result.
    pub(crate) fn runs(&self) -> RunList {
        self.sealed.lock().runs.clone()
    }

    /// Returns the offset below which retention and erasure have removed all sealed records.
    pub fn stored_from(&self) -> Offset {
        let sealed = self.sealed.lock();
        let oldest = sealed.runs.first().map(|run| run.base_offset);
        oldest
            .unwrap_or_default()
            .max(sealed.row.cleanup.trimmed_to)
    }

    /// Returns the offset below which records were [dropped early](crate::retention::drop_early).
    pub fn dropped_to(&self) -> Offset {
        self.sealed.lock().row.cleanup.dropped_to
    }

    /// Returns the first offset that the group must store, if its state is `checkpoint`.
    pub(crate) fn needed_from(&self, checkpoint: &Checkpoint) -> Offset {
        checkpoint.log_start().max(self.dropped_to())
    }

    /// Returns the run that contains `from`, or else the next one. Fails if the record at `from`
    /// was dropped early, because a run that was trimmed for that reason would just seem compacted.
    pub(crate) fn run_from(&self, from: Offset) -> Result<Option<SealedRun>, Error> {
        let sealed = self.sealed.lock();
        let end = sealed.row.cleanup.dropped_to;
        if from < end {
            let group = self.id();
            return Err(Error::Hole { group, end });
        }
        Ok(sealed.runs.from(from).first().cloned())
    }

    /// Returns the current runs that start below `offset`.
    pub fn runs_starting_below(&self, offset: Offset) -> Vec<SealedRun> {
        self.runs().between(Offset(0), offset).to_vec()
    }

    /// Locks the sealed state, and fails if the group has been deleted. A reader must call this
    /// after it has read files or rows. A concurrent deletion removes both, which the reader would
    /// otherwise take for corruption, or for a lack of aborted transactions.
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
        let is_listed = self.lock_unless_deleted()?.runs.current(run).is_some();
        is_listed.then_some(scanned).transpose()
    }

    pub(crate) fn new(log: GroupLog, row: GroupRow, runs: Vec<SealedRun>) -> GroupStorage {
        GroupStorage {
            log,
            run_lock: ReentrantMutex::new(()),
            limits: Mutex::default(),
            sealed: Mutex::new(SealedState {
                purges: PurgeState::default(),
                row,
                runs: RunList::new(runs),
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
        let oldest = sealed.runs.oldest_indexed_segment();
        // `SalvageFiles` keeps the segments of a quarantined group.
        oldest.filter(|_| !sealed.row.is_quarantined())
    }

    pub(crate) fn stored_checkpoint(&self) -> Checkpoint {
        let row = &self.sealed.lock().row;
        Checkpoint {
            group: self.log.id(),
            applied: row.applied.index(),
            conf_state: row.conf_state.clone(),
            state_machine: row.state_machine.clone(),
            base: row
                .base_end
                .map_or(StateBase::None, |end| StateBase::Stored { end }),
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
        [] => (Index::ZERO, Term::ZERO),
        _ => (Index(1), BOOTSTRAP_TERM),
    };
    GroupRow {
        hard_state: HardState {
            term: term.0,
            vote: 0,
            commit: start.0,
            ..HardState::default()
        },
        hard_state_from: position,
        truncated_index: start,
        truncated_term: term,
        next_offset: Offset(0),
        entries_from: position,
        conf_state: ConfState {
            voters: voters.iter().map(|voter| voter.0).collect(),
            ..ConfState::default()
        },
        cleanup: CleanupState::default(),
        applied: Applied::Through(start),
        state_machine: Bytes::new(),
        base_end: None,
    }
}
