//! Executes a recovery plan on one broker. The plan is recorded first, and each step is idempotent
//! and durable before the next one starts:
//!
//! 1. Record the recovery as started.
//! 2. Rewrite the replicas that become sole voters.
//! 3. Delete the replicas that will be rebuilt, and reset the metadata replica if it is one of
//!    them.
//! 4. Write a reset metadata replica's new ID to `meta.properties`. Its old ID is fenced, so it
//!    could not rejoin with that.
//! 5. Record the recovery as done.
//!
//! The broker refuses to start between the first step and the last.

use super::survey::{OfflineLogDirs, for_each_entry};
use millrace_common::ports::{Index, PeerId, RaftGroupId, StateMachine as _};
use millrace_metadata::{self as metadata, MetadataStateMachine, Rewind, RewindMode};
use millrace_partition::{Partition, TopicConfig};
use millrace_process::clock;
use millrace_server::recovery::{Recovery, RecoveryAction, RecoveryStage, RecoveryStep};
use millrace_storage::log_dir::rewrite;
use millrace_storage::log_dir::{GroupRewrite, GroupStartState};
use raft::eraftpb::{ConfState, EntryType};
use std::collections::BTreeSet;
use std::path::Path;

/// The entry size limit for the partition state machine. It only affects appends, which recovery
/// never makes.
const MAX_ENTRY_BYTES: usize = 1 << 20;

pub fn execute(
    log_dirs: OfflineLogDirs,
    mut recovery: Recovery,
    directory: &Path,
) -> Result<(), String> {
    let failed = |error: &dyn std::fmt::Display| error.to_string();
    recovery.write(directory).map_err(|error| failed(&error))?;

    // Rewrite the replicas that become sole voters, with one update for each directory.
    let mut rewrites: Vec<Vec<GroupRewrite>> = log_dirs.dirs.iter().map(|_| Vec::new()).collect();
    // A replica without objects needs its recovery recorded too, because lost leaders may have
    // uploaded some. Metadata that cannot be read is rebuilt from another broker.
    let state_machine = log_dirs.metadata().ok().flatten();
    let uses_bucket = state_machine.is_some_and(|it| !it.image().remote.directory.is_empty());
    for order in &recovery.steps {
        let group = RaftGroupId(order.group);
        if let (RecoveryAction::ForceSoleVoter { .. }, Some((index, start))) =
            (&order.action, log_dirs.find(group))
        {
            let rewrite = rewrite(&log_dirs, order, &start, uses_bucket);
            rewrites[index].extend(rewrite.map_err(|error| format!("{}: {error}", order.name))?);
        }
    }
    for ((path, log_dir), rewrites) in log_dirs.dirs.iter().zip(rewrites) {
        let rewritten = rewrite::reconfigure(log_dir, &rewrites);
        rewritten.map_err(|error| format!("{}: {error}", path.display()))?;
    }

    for order in &recovery.steps {
        let group = RaftGroupId(order.group);
        let Some((index, _)) = log_dirs.find(group) else {
            continue;
        };
        let (path, log_dir) = &log_dirs.dirs[index];
        let result = match order.action {
            RecoveryAction::ForceSoleVoter { .. } => Ok(()),
            RecoveryAction::Delete => log_dir.delete(group),
            RecoveryAction::Rejoin { .. } => rewrite::reset(log_dir, group),
        };
        result.map_err(|error| format!("{}: {}: {error}", path.display(), order.name))?;
    }

    for order in &recovery.steps {
        if let RecoveryAction::Rejoin { metadata_replica } = order.action {
            let mut meta = log_dirs.meta.clone();
            meta.metadata_replica = metadata_replica.0;
            meta.write(directory).map_err(|error| failed(&error))?;
        }
    }

    recovery.stage = RecoveryStage::Applied;
    recovery.write(directory).map_err(|error| failed(&error))
}

/// Builds the rewrite that makes a replica the sole voter. Returns `None` if it has already been
/// applied.
fn rewrite(
    log_dirs: &OfflineLogDirs,
    order: &RecoveryStep,
    start: &GroupStartState,
    uses_bucket: bool,
) -> Result<Option<GroupRewrite>, String> {
    let RecoveryAction::ForceSoleVoter {
        peer,
        term,
        last_term,
        last_index,
        fenced_replicas: fenced,
        ..
    } = &order.action
    else {
        return Ok(None);
    };

    let log = &start.log;
    // Only this recovery can take a replica to that term, so the step is already done. The broker
    // may have run since.
    if log.hard_state().term >= *term {
        return Ok(None);
    }
    let found = (
        log.term_of(log.last_index()).unwrap_or_default(),
        log.last_index(),
    );
    if found != (*last_term, *last_index) {
        return Err(format!(
            "the log now ends at entry {} of term {}, but ended at entry {last_index} of term \
             {last_term} when the plan was made",
            found.1, found.0
        ));
    }

    let is_metadata = order.group == metadata::GROUP.0;
    let (state_machine, rewind) = if is_metadata {
        rewound_metadata(log_dirs, fenced, *last_index)?
    } else {
        let mut partition = replay_partition(log_dirs, RaftGroupId(order.group))?;
        if uses_bucket || partition.view().manifest().is_some() {
            partition.note_recovery(*term);
        }
        let snapshot = partition.snapshot().map_err(|fault| fault.to_string())?;
        (snapshot, Rewind::default())
    };

    Ok(Some(GroupRewrite {
        group: RaftGroupId(order.group),
        term: rewind.term.max(*term),
        applied: rewind.index.max(*last_index),
        conf_state: single_voter(*peer),
        state_machine,
        discard_entries: is_metadata,
    }))
}

pub(super) fn single_voter(peer: PeerId) -> ConfState {
    ConfState {
        voters: vec![peer.0],
        ..ConfState::default()
    }
}

pub(super) fn rewound_metadata(
    log_dirs: &OfflineLogDirs,
    fenced: &BTreeSet<PeerId>,
    last_index: Index,
) -> Result<(bytes::Bytes, Rewind), String> {
    let state_machine: Option<MetadataStateMachine> = log_dirs.metadata()?;
    let mut state_machine = state_machine.ok_or("the metadata replica is missing")?;
    let survivor = PeerId(log_dirs.meta.metadata_replica);
    let now_ms = clock::now_ms().unsigned_abs();
    state_machine.amend(|image| {
        image.fenced_replicas.extend(fenced);
        image.rewind(RewindMode::KeepRecords, survivor, last_index, now_ms);
    });
    let snapshot = state_machine
        .snapshot()
        .map_err(|fault| fault.to_string())?;
    Ok((snapshot, state_machine.image().last_rewind))
}

fn replay_partition(log_dirs: &OfflineLogDirs, group: RaftGroupId) -> Result<Partition, String> {
    let (index, _) = log_dirs.find(group).ok_or("the replica is missing")?;
    let (_, log_dir) = &log_dirs.dirs[index];
    let (start, base) = &log_dir
        .start_state_and_base(group)
        .map_err(|error| error.to_string())?;

    let config = TopicConfig::default();
    let mut state_machine = if start.state_machine.is_empty() {
        Partition::new(config, MAX_ENTRY_BYTES)
    } else {
        Partition::from_checkpoint(config, MAX_ENTRY_BYTES, &start.state_machine, base)
            .map_err(|fault| fault.to_string())?
    };
    for_each_entry(start, |entry| match entry.get_entry_type() {
        EntryType::EntryNormal => state_machine
            .apply(entry)
            .map_err(|fault| fault.to_string()),
        EntryType::EntryConfChange | EntryType::EntryConfChangeV2 => Ok(()),
    })?;
    Ok(state_machine)
}
