//! Restores the cluster metadata from a backup onto a stopped broker whose directories are
//! formatted and hold no metadata.
//!
//! IDs allocated after the backup was taken must not be reused, so producer IDs, raft group IDs and
//! peer IDs skip far ahead. The metadata replicas listed in the backup are fenced, so that none of
//! them can run alongside the restored one.

use super::file::Backup;
use crate::recover::OfflineLogDirs;
use millrace_common::ports::{GroupId, StateMachine as _};
use millrace_metadata::{BrokerId, GROUP, MetadataImage, Partition};
use raft::eraftpb::ConfState;
use std::collections::BTreeSet;

/// How far each counter skips ahead: more than a cluster uses between two backups.
const SKIPPED_GROUPS: u64 = 1_000_000;
const SKIPPED_PRODUCER_IDS: i64 = 1_000_000_000;
const SKIPPED_PEERS: u64 = 1_000;
const SKIPPED_TERMS: u64 = 1_000;

/// How a restore treats the partitions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RestoreMode {
    /// Keep the partitions. Their replicas are in the surviving log directories.
    KeepRecords,
    /// Recreate the partitions empty.
    RecreateEmpty,
}

pub fn restore(
    log_dirs: &OfflineLogDirs,
    backup: &Backup,
    mode: RestoreMode,
) -> Result<String, String> {
    let (header, meta) = (&backup.header, &log_dirs.meta);
    if header.cluster_id != meta.cluster_id {
        return Err(format!(
            "the backup is from cluster {}, but the directories belong to cluster {}; format them \
             with -t {}",
            header.cluster_id, meta.cluster_id, header.cluster_id
        ));
    }
    let (path, first) = log_dirs.first()?;
    ensure_no_metadata(log_dirs)?;
    let mut state_machine = backup.state_machine()?;
    let image = state_machine.image();
    let known: BTreeSet<GroupId> = match mode {
        RestoreMode::KeepRecords => groups(&image).collect(),
        RestoreMode::RecreateEmpty => BTreeSet::new(),
    };
    let local = log_dirs.dirs.iter().flat_map(|(_, log_dir)| {
        let corrupt = log_dir.corrupt_groups().into_keys();
        log_dir.group_ids().into_iter().chain(corrupt)
    });
    let local: BTreeSet<GroupId> = local.collect();
    let unknown = local.difference(&known).count();
    if unknown > 0 {
        return Err(match mode {
            RestoreMode::KeepRecords => format!(
                "the directories hold {unknown} partitions that were created after the backup, \
                 which the broker would delete; use a later backup, or move the directories away"
            ),
            RestoreMode::RecreateEmpty => format!(
                "the directories still hold {unknown} partitions; omit --without-records to keep \
                 using them"
            ),
        });
    }
    state_machine.amend(|image| amend(image, mode));
    let image = state_machine.image();
    let snapshot = state_machine
        .snapshot()
        .map_err(|fault| fault.to_string())?;
    let single_voter = ConfState {
        voters: vec![meta.replica()],
        ..ConfState::default()
    };
    let last_entry = (
        header.term + SKIPPED_TERMS,
        header.index.max(image.version).max(1),
    );
    let created = first.create_at(GROUP, last_entry, single_voter, snapshot);
    created.map_err(|error| format!("{}: {error}", path.display()))?;
    Ok(format!(
        "Restored the metadata of cluster {} as of entry {} to {}: {} topics with {} partitions, \
         of which {} are in this broker's directories.",
        header.cluster_id,
        header.index,
        path.display(),
        image.topics.len(),
        groups(&image).count(),
        local.len()
    ))
}

/// Creates an empty metadata replica on a broker that lost its own, to be filled from the other
/// brokers.
pub fn join(log_dirs: &OfflineLogDirs) -> Result<String, String> {
    let (path, first) = log_dirs.first()?;
    ensure_no_metadata(log_dirs)?;
    let created = first.create(&[(GROUP, Vec::new())]);
    created.map_err(|error| format!("{}: {error}", path.display()))?;
    Ok(format!(
        "{} is ready to join. The broker will fetch the metadata from the other brokers when it \
         starts.",
        path.display()
    ))
}

fn ensure_no_metadata(log_dirs: &OfflineLogDirs) -> Result<(), String> {
    match log_dirs.find(GROUP) {
        Some((index, _)) => Err(format!(
            "{} already has metadata, which is never overwritten; format an empty directory to \
             start over",
            log_dirs.dirs[index].0.display()
        )),
        None => Ok(()),
    }
}

fn groups(image: &MetadataImage) -> impl Iterator<Item = GroupId> + '_ {
    let partitions = image.topics.values().flat_map(|topic| &topic.partitions);
    partitions.map(|partition| partition.group)
}

fn amend(image: &mut MetadataImage, mode: RestoreMode) {
    image.next_producer_id = image.next_producer_id.saturating_add(SKIPPED_PRODUCER_IDS);
    image.next_group += SKIPPED_GROUPS;
    let replicas = image.brokers.values().map(|broker| broker.metadata_replica);
    image.fenced_replicas.extend(replicas.collect::<Vec<_>>());
    let mut next_group = image.next_group;
    image.amend_partitions(|partition| match mode {
        RestoreMode::KeepRecords => partition.last_peer += SKIPPED_PEERS,
        RestoreMode::RecreateEmpty => {
            recreate(partition, next_group);
            next_group += 1;
        }
    });
}

/// Resets a partition to a new raft group, so that leftovers of the old group are never mistaken
/// for it.
fn recreate(partition: &mut Partition, group: u64) {
    let replicas: Vec<BrokerId> = partition
        .target_members()
        .map(|(_, broker)| broker)
        .collect();
    *partition = Partition {
        group: GroupId(group),
        peers: (1..=replicas.len() as u64).collect(),
        last_peer: replicas.len() as u64,
        replicas,
        adding: Vec::new(),
        removing: Vec::new(),
        is_original: true,
        unclean_election: None,
        created: Vec::new(),
    };
}
