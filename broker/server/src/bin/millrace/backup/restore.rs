//! Begins a cluster's metadata anew from a backup, in the directories of a broker that does not run, formatted and without metadata.
//!
//! What was given out since the backup was taken must not be given out again: producer ids, groups' and peers' numbers go on far behind those of the
//! backup. The replicas of the metadata that the backup names are given up, so that none of them goes on beside the restored one.

use super::file::Backup;
use crate::recover::Opened;
use millrace_metadata::{BrokerId, GROUP, Image, Partition, Topic};
use millrace_common::ports::{GroupId, StateMachine as _};
use raft::eraftpb::ConfState;
use std::collections::BTreeSet;
use std::sync::Arc;

/// More of each than a cluster uses between two backups.
const SKIPPED_GROUPS: u64 = 1_000_000;
const SKIPPED_PRODUCER_IDS: i64 = 1_000_000_000;
const SKIPPED_PEERS: u64 = 1_000;
const SKIPPED_TERMS: u64 = 1_000;

/// What becomes of the partitions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Partitions {
    /// They are where they were, and their replicas are found in the directories that are left.
    Found,
    /// They begin anew, empty.
    Empty,
}

pub fn restore(opened: &Opened, backup: &Backup, partitions: Partitions) -> Result<String, String> {
    let (about, meta) = (&backup.about, &opened.meta);
    if about.cluster_id != meta.cluster_id {
        return Err(format!(
            "the backup is of cluster {}, and the directories of cluster {}: format them with -t {}",
            about.cluster_id, meta.cluster_id, about.cluster_id
        ));
    }
    let (path, first) = opened.first()?;
    no_metadata(opened)?;
    let mut machine = backup.machine()?;
    let image = machine.image();
    let known: BTreeSet<GroupId> = match partitions {
        Partitions::Found => groups(&image).collect(),
        Partitions::Empty => BTreeSet::new(),
    };
    let here = opened.shards.iter().flat_map(|(_, shard)| {
        let damaged = shard.damaged().into_keys();
        shard.group_ids().into_iter().chain(damaged)
    });
    let here: BTreeSet<GroupId> = here.collect();
    let unknown = here.difference(&known).count();
    if unknown > 0 {
        return Err(match partitions {
            Partitions::Found => format!(
                "the directories hold {unknown} partitions that the backup does not know, made after it was taken: the broker would delete them. Use a later backup, or move the directories away"
            ),
            Partitions::Empty => format!(
                "the directories hold {unknown} partitions: without --without-records they are used again"
            ),
        });
    }
    machine.amend(|image| amend(image, partitions));
    let image = machine.image();
    let snapshot = machine.snapshot().map_err(|fault| fault.to_string())?;
    let alone = ConfState {
        voters: vec![meta.replica()],
        ..ConfState::default()
    };
    let at = (
        about.term + SKIPPED_TERMS,
        about.index.max(image.version).max(1),
    );
    let made = first.create_at(GROUP, at, alone, snapshot);
    made.map_err(|error| format!("{}: {error}", path.display()))?;
    Ok(format!(
        "The metadata of cluster {} as of entry {} is restored to {}: {} topics with {} partitions, of which {} are in the directories here.",
        about.cluster_id,
        about.index,
        path.display(),
        image.topics.len(),
        groups(&image).count(),
        here.len()
    ))
}

/// Its metadata is lost, and that of the others is not.
pub fn join(opened: &Opened) -> Result<String, String> {
    let (path, first) = opened.first()?;
    no_metadata(opened)?;
    let made = first.create(&[(GROUP, Vec::new())]);
    made.map_err(|error| format!("{}: {error}", path.display()))?;
    Ok(format!(
        "{} waits for the metadata of the others, which is got when the broker starts.",
        path.display()
    ))
}

fn no_metadata(opened: &Opened) -> Result<(), String> {
    match opened.find(GROUP) {
        Some((at, _)) => Err(format!(
            "{} has metadata: it is not replaced. To begin anew, format an empty directory",
            opened.shards[at].0.display()
        )),
        None => Ok(()),
    }
}

fn groups(image: &Image) -> impl Iterator<Item = GroupId> + '_ {
    let partitions = image.topics.values().flat_map(|topic| &topic.partitions);
    partitions.map(|partition| partition.group)
}

fn amend(image: &mut Image, partitions: Partitions) {
    image.next_producer_id = image.next_producer_id.saturating_add(SKIPPED_PRODUCER_IDS);
    image.next_group += SKIPPED_GROUPS;
    let replicas = image.brokers.values().map(|broker| broker.metadata_replica);
    image.given_up.extend(replicas.collect::<Vec<_>>());
    for topic in image.topics.values_mut() {
        let topic: &mut Topic = Arc::make_mut(topic);
        for partition in &mut topic.partitions {
            match partitions {
                Partitions::Found => partition.last_peer += SKIPPED_PEERS,
                Partitions::Empty => {
                    begin_anew(partition, image.next_group);
                    image.next_group += 1;
                }
            }
        }
    }
}

/// Another group, so that nothing that is left of the old one is taken for it.
fn begin_anew(partition: &mut Partition, group: u64) {
    let replicas: Vec<BrokerId> = partition.wanted().map(|(_, broker)| broker).collect();
    *partition = Partition {
        group: GroupId(group),
        peers: (1..=replicas.len() as u64).collect(),
        last_peer: replicas.len() as u64,
        replicas,
        adding: Vec::new(),
        removing: Vec::new(),
        is_original: true,
        made: Vec::new(),
    };
}
