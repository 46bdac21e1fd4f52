//! Writes the labels on which [`super::evidence`] relies.

use super::changes::UpdatedTopic;
use super::directory_jobs::DirectoryJobs;
use super::evidence::{group_ranges, is_in_history};
use millrace_common::ports::RaftGroupId;
use millrace_metadata::{BrokerId, MetadataImage, Partition};
use millrace_replica::Engine;
use millrace_storage::log_dir::ReplicaLabel;
use std::collections::BTreeSet;

/// Returns new labels for the replicas in `changed` that may run and have no current label.
pub fn assigned_labels(
    image: &MetadataImage,
    history_id: u64,
    broker: BrokerId,
    engine: &Engine,
    changed: &[UpdatedTopic],
    may_run: impl Fn(&Partition) -> bool,
) -> Vec<(RaftGroupId, ReplicaLabel)> {
    let mut labels = Vec::new();
    for updated @ UpdatedTopic { topic, .. } in changed {
        let mut ranges = None;
        for (index, partition) in updated.partitions() {
            let (group, Some(peer)) = (partition.group, partition.peer_of(broker)) else {
                continue;
            };
            let is_current = engine.label(group).is_some_and(|label| {
                label.peer == peer && is_in_history(image, history_id, group, &label)
            });
            if !is_current && may_run(partition) {
                let label = ReplicaLabel {
                    topic_id: topic.id,
                    topic: topic.name.clone(),
                    partition: index as u32,
                    peer,
                    assigned_at: Some(image.version),
                    history_id,
                    rewind_index: image.last_rewind.index,
                    group_ranges: ranges.get_or_insert_with(|| group_ranges(topic)).clone(),
                };
                labels.push((group, label));
            }
        }
    }
    labels
}

/// Returns the label that marks a replica as a stray, unless it has that label. The mark keeps any
/// later image from being mistaken for evidence.
pub fn stray_label(engine: &Engine, group: RaftGroupId) -> Option<(RaftGroupId, ReplicaLabel)> {
    let label = match engine.label(group) {
        Some(label) if label.assigned_at.is_none() => return None,
        Some(label) => ReplicaLabel {
            assigned_at: None,
            ..ReplicaLabel::clone(&label)
        },
        None => ReplicaLabel::default(),
    };
    Some((group, label))
}

/// Writes labels, and returns the groups for which that failed.
pub fn write(
    jobs: &mut DirectoryJobs,
    labels: Vec<(RaftGroupId, ReplicaLabel)>,
) -> BTreeSet<RaftGroupId> {
    let failed = jobs.run_by_directory(labels, write_in_directory);
    failed.into_iter().flatten().collect()
}

fn write_in_directory(
    engine: &Engine,
    labels: Vec<(RaftGroupId, ReplicaLabel)>,
) -> Vec<RaftGroupId> {
    let groups: Vec<RaftGroupId> = labels.iter().map(|(group, _)| *group).collect();
    match engine.set_labels(labels) {
        Ok(()) => Vec::new(),
        Err(error) => {
            tracing::error!(%error, replicas = groups.len(), "cannot label replicas");
            groups
        }
    }
}
