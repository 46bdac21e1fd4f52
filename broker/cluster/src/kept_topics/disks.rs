//! The local replicas of kept topics, and the space that they take. These functions may block.

use super::rules::{self, StoredTopic};
use crate::reconcile::{HostedTopic, HostedTopics, Replicas};
use millrace_metadata::BrokerId;
use millrace_metadata::deleted::{Deletion, KeptTopics, TopicSize};
use millrace_partition::Role;
use millrace_replica::{LogDirStatus, PartitionHandle};
use std::collections::BTreeMap;
use uuid::Uuid;

/// The margin above the minimum free space is at least this fraction of a directory's size, so that
/// a large broker that fills quickly has time to react.
const MARGIN_DIVISOR: u64 = 50;

/// Returns the topics that are kept both in the metadata and in `hosted`. This broker accepts no more
/// records for them.
fn kept<'a>(replicas: &Replicas, hosted: &'a HostedTopics) -> Vec<(&'a HostedTopic, &'a Deletion)> {
    let image = replicas.cluster().context().metadata.image();
    image
        .topics
        .kept()
        .filter_map(|(topic, _)| hosted.stored_topic(&topic.id))
        .filter_map(|hosted| Some((&**hosted, hosted.topic.deletion.as_deref()?)))
        .collect()
}

/// Returns the kept topics whose removal would bring each directory back above its margin. While
/// earlier victims are `is_releasing` their space, only a full directory gets more.
pub(super) fn victims(replicas: &Replicas, min_free_bytes: u64, is_releasing: bool) -> KeptTopics {
    let hosted = replicas.hosted();
    let mut victims = KeptTopics::new();
    for directory in replicas.engine().directories() {
        let missing_bytes = missing_bytes(&directory, min_free_bytes);
        if missing_bytes == 0 || (is_releasing && directory.has_free_space) {
            continue;
        }

        let stored = kept(replicas, &hosted)
            .into_iter()
            .map(|(topic, deletion)| StoredTopic {
                id: topic.topic.id,
                deletion,
                bytes: local_bytes(topic, &directory.path),
            });
        victims.extend(rules::oldest_covering(stored.collect(), missing_bytes));
    }
    victims
}

/// Returns how far a directory's free space is below its margin.
fn missing_bytes(directory: &LogDirStatus, min_free_bytes: u64) -> u64 {
    let Some(free_bytes) = directory.free_bytes.filter(|_| !directory.has_failed) else {
        return 0;
    };

    let used_bytes = directory.log_bytes + directory.column_family_bytes.unwrap_or(0);
    let margin = min_free_bytes.max(used_bytes / MARGIN_DIVISOR);
    let wanted = min_free_bytes
        .saturating_add(margin)
        .saturating_add(directory.paused_backlog_bytes);
    wanted.saturating_sub(free_bytes + directory.trash_bytes)
}

fn local_bytes(topic: &HostedTopic, directory: &str) -> u64 {
    let replicas = topic.partitions.iter().flatten();
    replicas
        .filter(|replica| replica.directory().is_some_and(|own| own == directory))
        .flat_map(PartitionHandle::size_bytes)
        .sum()
}

/// Returns this broker's part of the size of each kept topic that waits for it.
pub(super) fn unreported_sizes(replicas: &Replicas) -> BTreeMap<Uuid, (u64, TopicSize)> {
    let me = replicas.cluster().me();
    let hosted = replicas.hosted();
    let mut sizes = BTreeMap::new();
    for (topic, deletion) in kept(replicas, &hosted) {
        if deletion.unmeasured_brokers.contains(&me)
            && let Some(size) = local_part(topic, me)
        {
            sizes.insert(topic.topic.id, (deletion.version, size));
        }
    }
    sizes
}

/// Returns `None` while a replica cannot know its records. Each replica counts for its share of one
/// copy.
fn local_part(topic: &HostedTopic, me: BrokerId) -> Option<TopicSize> {
    let mut size = TopicSize::default();
    for (partition, replica) in topic.topic.partitions.iter().zip(&topic.partitions) {
        if !partition.replicas.contains(&me) {
            continue;
        }
        let replica = replica.as_ref().filter(|replica| !replica.is_offline())?;
        let positions = replica.positions();
        if !positions.is_serving_leader() && !matches!(positions.role, Role::Follower { .. }) {
            return None;
        }

        // A follower may have records that it has not applied yet. Those show only in its size.
        let local_bytes = replica.retained_bytes().ok()?;
        size.has_records |= positions.log_end > positions.log_start || local_bytes > 0;

        let manifest = replica.view().manifest();
        let remote_bytes = manifest.map_or(0, |manifest| manifest.stored_bytes());
        size.bytes += local_bytes.max(remote_bytes) / partition.replicas.len() as u64;
    }
    Some(size)
}
