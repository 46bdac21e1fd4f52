//! A replica's part in an unclean leader election: continuing as the only voter if it is chosen.
//!
//! The survivor writes nothing special to its disk. Each time it starts, it derives its membership
//! and term from the election in the metadata, so a crash at any point only repeats that step. If
//! it was receiving a snapshot transfer, it first installs a snapshot of what had arrived.

use super::log_dir_host::LoadedReplica;
use super::replay::{self, ReplayError};
use super::{Engine, Error, ReplicaSpec};
use bytes::Bytes;
use millrace_common::ports::{
    GroupLog as _, Index, RaftGroupId, StateMachine as _, Term, all_members,
};
use millrace_metadata::UncleanElection;
use millrace_partition::epochs::term_of;
use millrace_process::clock;
use millrace_storage::GroupLog;
use millrace_storage::import::{self, UnfinishedImport};
use millrace_storage::log_dir::{LogDir, ReplicaLabel};
use millrace_storage::runs::RunEntries;
use raft::eraftpb::{ConfState, HardState, Snapshot};
use std::sync::Arc;

#[derive(Debug, thiserror::Error)]
pub(super) enum SurvivorError {
    #[error(
        "the replica began a snapshot transfer after it was chosen by an unclean election, and \
         lacks records that are in the bucket: repeat the election"
    )]
    LacksBucketRecords,
    #[error("cannot continue after the records of an interrupted snapshot transfer: {0}")]
    Import(#[from] ReplayError),
}

impl Engine {
    /// Returns true if the local replica belongs to the raft group from before `election`.
    pub fn predates(&self, group: RaftGroupId, election: &UncleanElection) -> bool {
        if let Some(handle) = self.partition(group) {
            return handle.peer() < election.peer;
        }
        // Without a survivor, even an empty replica that has run must make room for a new one.
        let has_older_label = |label: Arc<ReplicaLabel>| label.last_peer() < election.peer;
        if election.previous_peer.is_none() && self.label(group).is_some_and(has_older_label) {
            return true;
        }

        let host = self.dormant.read().get(&group).cloned();
        let start = host.and_then(|host| host.log_dir.groups.start_state(group).ok());
        start.is_some_and(|start| {
            // The replicas of an emptied partition are created in term 1, with the new voters.
            let is_new = all_members(&start.log.conf_state()).any(|peer| peer >= election.peer);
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
        let mut state = Some(LoadedReplica {
            machine: released.machine,
            applied: released.status.applied,
            log: released.log,
        });
        let started = host.start_with(vec![(group, spec)], |_, _| state.take().ok_or_else(busy));
        self.register_handles(&started);
        started
            .into_iter()
            .try_for_each(|(_, handle)| handle.map(drop))
    }
}

/// Returns the membership with which the survivor of `election` starts, given the stored one.
pub fn survivor_membership(stored: ConfState, election: &UncleanElection) -> ConfState {
    if all_members(&stored).any(|peer| peer >= election.peer) {
        return stored;
    }
    ConfState {
        voters: vec![election.peer.0],
        ..ConfState::default()
    }
}

/// Prepares the survivor for raft. Returns the index of the old group's last entry: all entries up
/// to it count as committed, and the membership changes among them must be skipped.
pub(super) fn prepare_survivor(
    log_dir: &LogDir,
    replica: &mut LoadedReplica,
    election: &UncleanElection,
) -> Result<Index, SurvivorError> {
    let group = replica.log.id();
    if replica.log.hard_state().term < election.term {
        finish_import(log_dir, replica, election)?;
        tracing::warn!(
            %group,
            log_end = %replica.log.log_end(),
            "continuing as the only voter after an unclean election; records that other replicas \
             acknowledged from this log's end on are lost"
        );
        let state = replica.log.hard_state();
        replica.log.note_commit(&HardState {
            term: election.term.0,
            vote: 0,
            ..state
        });
    }

    let log = &mut replica.log;
    let last_old_index = last_index_before(log, election.term);
    let membership = survivor_membership(log.conf_state(), election);
    log.set_conf_state(last_old_index, &membership);
    Ok(last_old_index)
}

fn last_index_before(log: &GroupLog, term: Term) -> Index {
    // An entry without a term was sealed meanwhile, so it is already applied.
    let is_older = |index: &Index| !log.term_of(*index).is_ok_and(|own| own >= term);
    let older = log
        .first_index()
        .through(log.last_index())
        .take_while(is_older);
    older.last().unwrap_or(log.first_index() - 1)
}

/// Makes the records of an interrupted snapshot transfer part of the log. They are committed, and
/// this may be their last copy.
fn finish_import(
    log_dir: &LogDir,
    replica: &mut LoadedReplica,
    election: &UncleanElection,
) -> Result<(), SurvivorError> {
    let id = replica.log.id();
    let group = log_dir.groups.get(id).map_err(ReplayError::from)?;
    let _runs = group.lock_runs();
    let Some(import) = import::unfinished(log_dir, id).map_err(ReplayError::from)? else {
        return Ok(());
    };

    // The later entries of the log may conflict with the import, and are replaced by it.
    let committed = group.committed_index().max(replica.applied);
    let mut snapshot = Snapshot::default();
    snapshot.data =
        state_after(log_dir, id, committed, &import)?.ok_or(SurvivorError::LacksBucketRecords)?;

    let own_term = replica.log.term_of(committed).unwrap_or_default();
    let imported_term = import.last_epoch.map_or(own_term, term_of);
    let metadata = snapshot.mut_metadata();
    metadata.index = replica.log.last_index().0 + 1;
    metadata.term = own_term
        .max(imported_term)
        .clamp(Term(1), election.term - 1)
        .0;
    metadata.set_conf_state(replica.log.conf_state());

    import::finish(log_dir, id, &snapshot).map_err(ReplayError::from)?;
    replica
        .machine
        .restore(&snapshot)
        .map_err(ReplayError::from)?;
    replica.applied = Index(snapshot.get_metadata().index);
    Ok(())
}

fn state_after(
    log_dir: &LogDir,
    id: RaftGroupId,
    committed: Index,
    import: &UnfinishedImport,
) -> Result<Option<Bytes>, ReplayError> {
    let (runs, _) = log_dir.groups.sealed_runs(id)?;
    let entries_from = |from| RunEntries::new(log_dir, id, &runs, from).map(|entry| Ok(entry?.1));

    let partition = replay::partition(log_dir, id, committed)?;
    partition.snapshot_after_import(import.offsets.clone(), clock::now_ms(), entries_from)
}
