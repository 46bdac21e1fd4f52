//! Restores the cluster metadata from a backup onto a stopped broker whose directories are
//! formatted and hold no metadata.
//!
//! [`MetadataImage::rewind`] skips the IDs that were allocated after the backup was taken. The
//! brokers keep the replicas that the backup does not account for as strays.

use crate::recover::{OfflineLogDirs, metadata_copy};
use millrace_common::ports::{EntryId, PeerId, RaftGroupId, StateMachine as _};
use millrace_metadata::backup::Backup;
use millrace_metadata::{GROUP, MetadataImage, RewindMode};
use millrace_process::clock;
use millrace_storage::log_dir::rewrite;
use raft::eraftpb::ConfState;
use std::collections::BTreeSet;

pub fn restore(
    log_dirs: &OfflineLogDirs,
    backup: &Backup,
    mode: RewindMode,
) -> Result<String, String> {
    let header = &backup.header;
    let meta = &log_dirs.meta;
    if header.cluster_id != meta.cluster_id {
        return Err(format!(
            "the backup is from cluster {}, but the directories belong to cluster {}; format them \
             with -t {}",
            header.cluster_id, meta.cluster_id, header.cluster_id
        ));
    }

    let (path, first) = log_dirs.first()?;
    // `millrace accept-data-loss` leaves an empty replica next to records that must be kept.
    let has_empty_replica = log_dirs.find(GROUP).is_some_and(|(index, start)| {
        index == 0 && start.log.last_index() == 0 && start.log.conf_state().voters.is_empty()
    });
    if !has_empty_replica {
        ensure_no_metadata(log_dirs)?;
    }

    let mut state_machine = backup.state_machine()?;
    let local: BTreeSet<RaftGroupId> = log_dirs
        .dirs
        .iter()
        .flat_map(|(_, log_dir)| {
            let corrupt = log_dir.groups.corrupt().into_keys();
            log_dir.groups.ids().into_iter().chain(corrupt)
        })
        .filter(|group| *group != GROUP)
        .collect();
    if mode == RewindMode::RecreateEmpty && !local.is_empty() {
        return Err(format!(
            "the directories still hold {} partitions; omit --without-records to keep using them",
            local.len()
        ));
    }

    let now_ms = clock::now_ms().unsigned_abs();
    state_machine.amend(|image| {
        image.rewind(mode, PeerId(meta.metadata_replica), header.index, now_ms);
        image.last_rewind.expects_fenced_brokers = mode == RewindMode::KeepRecords;
    });
    let image = state_machine.image();
    let snapshot = state_machine
        .snapshot()
        .map_err(|fault| fault.to_string())?;
    let single_voter = ConfState {
        voters: vec![meta.metadata_replica],
        ..ConfState::default()
    };
    let last_entry = EntryId {
        term: image.last_rewind.term.max(header.term),
        index: image.last_rewind.index,
    };

    log_dirs.reset_positions()?;
    if has_empty_replica {
        let deleted = first.delete(GROUP);
        deleted.map_err(|error| format!("{}: {error}", path.display()))?;
    }
    let created = rewrite::create_at(first, GROUP, last_entry, single_voter, snapshot);
    created.map_err(|error| format!("{}: {error}", path.display()))?;

    if !image.remote.directory.is_empty() {
        eprintln!(
            "Warning: this cluster will write and delete in the directory {} of the bucket for \
             tiered storage. Do not start it if the original cluster still runs. To rehearse, use \
             --without-records.",
            image.remote.directory
        );
    }
    Ok(format!(
        "Restored the metadata of cluster {} as of entry {} to {}: {} topics with {} partitions. \
         This broker's directories hold {} replicas.",
        header.cluster_id,
        header.index,
        path.display(),
        image.topics.len(),
        groups(&image).count(),
        local.len()
    ))
}

/// Lets a broker join as a new member of the metadata quorum, and keep its partitions. Its metadata
/// replica is created if it was lost, and otherwise gets a new peer ID.
pub fn join(log_dirs: &OfflineLogDirs) -> Result<String, String> {
    let (path, first) = log_dirs.first()?;
    if log_dirs.find(GROUP).is_none() {
        let created = first.create(&[(GROUP, Vec::new())]);
        created.map_err(|error| format!("{}: {error}", path.display()))?;
    } else if let Some(copy) = metadata_copy(log_dirs)? {
        let own_replica = BTreeSet::from([PeerId(log_dirs.meta.metadata_replica)]);
        if copy
            .memberships
            .iter()
            .any(|membership| membership.voters == own_replica)
        {
            return Err(format!(
                "{} already has metadata and is its only voter, so there is no quorum to join; \
                 just start the broker",
                path.display()
            ));
        }
        log_dirs.renew_metadata_replica()?;
    }

    Ok(format!(
        "{} is ready to join. The broker will fetch the metadata from the other brokers when it \
         starts.",
        path.display()
    ))
}

fn ensure_no_metadata(log_dirs: &OfflineLogDirs) -> Result<(), String> {
    match log_dirs.find(GROUP) {
        Some((index, _)) => Err(format!(
            "{} already has metadata, which is never overwritten; if `millrace metadata join` or \
             `millrace accept-data-loss` has prepared it to join, just start the broker; to start \
             over, move it aside, because it may hold records, and format an empty directory",
            log_dirs.dirs[index].0.display()
        )),
        None => Ok(()),
    }
}

fn groups(image: &MetadataImage) -> impl Iterator<Item = RaftGroupId> + '_ {
    image
        .topics
        .values()
        .flat_map(|topic| &topic.partitions)
        .map(|partition| partition.group)
}
