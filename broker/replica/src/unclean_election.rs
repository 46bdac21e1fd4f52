//! A replica's part in an unclean leader election: reporting its log, and continuing as the only
//! voter if it is chosen.
//!
//! The survivor writes nothing special to its disk. Each time it starts, it derives its membership
//! and term from the election in the metadata, so a crash at any point only repeats that step.

use super::{Engine, Error, ReplicaSpec};
use millrace_common::ids::Offset;
use millrace_common::ports::{
    GroupLog as _, Index, Members, PeerId, RaftGroupId, Term, all_members,
};
use millrace_metadata::UncleanElection;
use millrace_storage::GroupLog;
use millrace_storage::import;
use millrace_storage::log_dir::LogDir;
use raft::eraftpb::{ConfState, HardState};

/// The state of a running replica's log.
#[derive(Clone, Debug)]
pub struct LogSummary {
    pub peer: PeerId,
    pub term: Term,
    pub last_term: Term,
    pub last_index: Index,
    /// The offset up to which this replica knows the records to be committed.
    pub committed: Offset,
    pub log_end: Offset,
    pub membership: Members,
    /// See `import::is_unfinished`.
    pub has_unfinished_import: bool,
}

impl Engine {
    /// Describes the log of a running replica for an unclean election, and keeps the replica from
    /// starting a snapshot transfer meanwhile. May block on the directory's locks.
    pub fn log_summary(&self, group: RaftGroupId) -> Option<LogSummary> {
        let handle = self.partition(group)?;
        let host = handle.shared.host().ok()?;
        let is_candidate = || matches!(import::is_unfinished(&host.log_dir, group), Ok(false));
        host.imports
            .hold_for_election(group, handle.peer(), is_candidate);
        handle.shared.with_log_dir(|log_dir| {
            let start = log_dir.groups.start_state(group).ok()?;
            let log = &start.log;
            let last_index = start.log.last_index();
            let HardState { term, commit, .. } = log.hard_state();
            Some(LogSummary {
                peer: handle.peer(),
                term: Term(term),
                last_term: log.term_of(last_index).ok()?,
                last_index,
                committed: log.next_offset_at(Index(commit).max(start.applied)),
                log_end: log.log_end(),
                membership: log.conf_state().into(),
                has_unfinished_import: import::is_unfinished(log_dir, group).ok()?,
            })
        })
    }

    /// Returns true if the local replica belongs to the raft group from before `election`.
    pub fn predates(&self, group: RaftGroupId, election: UncleanElection) -> bool {
        if let Some(handle) = self.partition(group) {
            return handle.peer() < election.peer;
        }
        let host = self.dormant.read().get(&group).cloned();
        let start = host.and_then(|host| host.log_dir.groups.start_state(group).ok());
        start.is_some_and(|start| {
            // The replicas of an emptied partition are created in term 1, with the new voters.
            let is_new = all_members(&start.log.conf_state()).any(|peer| peer > election.peer);
            // A replica in term 0 has never heard from either group.
            !is_new && (1..election.term.0).contains(&start.log.hard_state().term)
        })
    }

    /// Restarts a running replica under the peer ID that an unclean election gave it. Fails while
    /// the replica has work in progress, and must then be retried.
    pub fn restart_as_survivor(&self, group: RaftGroupId, spec: ReplicaSpec) -> Result<(), Error> {
        let busy = || Error::Group {
            group,
            reason: "the replica is busy".to_owned(),
        };
        let _blocked = self.mover.block(group);
        let host = self.partition(group).ok_or_else(busy)?.shared.host()?;
        let _no_imports = host.imports.try_pause().ok_or_else(busy)?;
        // Keep the state machine. The stored one may be older than what a sealing round that is in
        // progress will leave in the log.
        let released = host.release(group).ok_or_else(busy)?;
        let mut state = Some((released.machine, released.status.applied, released.log));
        let started = host.start_with(vec![(group, spec)], |_, _| state.take().ok_or_else(busy));
        self.register_handles(&started);
        started
            .into_iter()
            .try_for_each(|(_, handle)| handle.map(drop))
    }
}

/// Returns the membership with which the survivor of `election` starts, given the stored one.
pub fn survivor_membership(stored: ConfState, election: UncleanElection) -> ConfState {
    if all_members(&stored).any(|peer| peer >= election.peer) {
        return stored;
    }
    ConfState {
        voters: vec![election.peer.0],
        ..ConfState::default()
    }
}

/// Prepares the survivor's log for raft. Returns the index of the old group's last entry: all
/// entries up to it count as committed, and the membership changes among them must be skipped.
pub(super) fn prepare_survivor(
    log_dir: &LogDir,
    log: &mut GroupLog,
    election: UncleanElection,
) -> Result<Index, String> {
    let group = log.id();
    let mut last_old_index = log.first_index() - 1;
    for index in log.first_index().through(log.last_index()) {
        // An entry without a term was sealed meanwhile, so it is already applied.
        if log.term_of(index).is_ok_and(|term| term >= election.term) {
            break;
        }
        last_old_index = index;
    }
    let state = log.hard_state();
    if state.term < election.term {
        if import::is_unfinished(log_dir, group).map_err(|error| error.to_string())? {
            return Err(
                "the replica began a snapshot transfer after it was chosen by an unclean \
                        election, and cannot continue the log: repeat the election"
                    .to_owned(),
            );
        }
        tracing::warn!(
            %group,
            log_end = %log.log_end(),
            "continuing as the only voter after an unclean election; records that other replicas \
             acknowledged from this log's end on are lost"
        );
        log.note_commit(&HardState {
            term: election.term.0,
            vote: 0,
            ..state
        });
    }
    let membership = survivor_membership(log.conf_state(), election);
    log.set_conf_state(last_old_index, &membership);
    Ok(last_old_index)
}
