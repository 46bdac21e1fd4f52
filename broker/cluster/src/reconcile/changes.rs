//! Finds the partitions that a reconciliation must look at, at a cost that follows the changes
//! since the previous one.

use super::topic::{HostedTopic, HostedTopics};
use millrace_common::ports::RaftGroupId;
use millrace_config::{BrokerConfig, TopicConfig, TopicSettings};
use millrace_metadata::{MetadataImage, Partition, Topic};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use uuid::Uuid;

#[derive(Default)]
pub struct Changes {
    pub updated: Vec<UpdatedTopic>,
    pub deleted: Vec<Arc<Topic>>,
}

pub struct UpdatedTopic {
    pub topic: Arc<Topic>,
    pub config: TopicConfig,
    indexes: BTreeSet<usize>,
}

impl UpdatedTopic {
    /// Returns the partitions to look at, in ascending order of their indexes.
    pub fn partitions(&self) -> impl Iterator<Item = (usize, &Partition)> {
        self.indexes
            .iter()
            .map(|index| (*index, &self.topic.partitions[*index]))
    }
}

impl Changes {
    /// Compares `image` with `hosted`, and adds the groups in `retried`. With `is_full`, every
    /// partition counts as changed.
    pub fn find(
        image: &MetadataImage,
        hosted: &HostedTopics,
        broker: &BrokerConfig,
        retried: &BTreeSet<RaftGroupId>,
        is_full: bool,
    ) -> Changes {
        let ids = image
            .topics
            .changed_since(hosted.version)
            .filter(|_| !is_full);
        let ids = ids.unwrap_or_else(|| {
            let before = hosted.stored().map(|hosted| &hosted.topic);
            before
                .chain(image.topics.stored())
                .map(|topic| topic.id)
                .collect()
        });
        let mut topics: BTreeMap<Uuid, BTreeSet<usize>> =
            ids.into_iter().map(|id| (id, BTreeSet::new())).collect();
        for (topic, index) in retried
            .iter()
            .filter_map(|group| image.topics.locate(*group))
        {
            topics.entry(topic.id).or_default().insert(index);
        }

        let mut changes = Changes::default();
        for (id, mut indexes) in topics {
            let mut before = hosted.stored_topic(&id);
            let topic = image.stored_topic(&id).cloned();

            // A repeated restore replaces a kept topic with one of the same ID.
            let is_gone = |before: &mut &Arc<HostedTopic>| {
                topic
                    .as_ref()
                    .is_none_or(|topic| first_group(topic) != first_group(&before.topic))
            };
            if let Some(gone) = before.take_if(is_gone) {
                changes.deleted.push(gone.topic.clone());
            }
            let Some(topic) = topic else {
                continue;
            };

            let config =
                match before.filter(|before| !is_full && before.topic.configs == topic.configs) {
                    Some(before) => {
                        indexes.extend(topic.partitions.changed_since(&before.topic.partitions));
                        before.config.clone()
                    }
                    None => {
                        indexes = (0..topic.partitions.len()).collect();
                        topic_config(&topic, broker)
                    }
                };
            changes.updated.push(UpdatedTopic {
                topic,
                config,
                indexes,
            });
        }
        changes
    }

    /// Returns the raft groups of all updated partitions and deleted topics.
    pub fn groups(&self) -> impl Iterator<Item = RaftGroupId> {
        let updated = self
            .updated
            .iter()
            .flat_map(UpdatedTopic::partitions)
            .map(|(_, partition)| partition);
        let deleted = self.deleted.iter().flat_map(|topic| &topic.partitions);
        updated.chain(deleted).map(|partition| partition.group)
    }
}

fn first_group(topic: &Topic) -> Option<RaftGroupId> {
    topic.partitions.first().map(|partition| partition.group)
}

fn topic_config(topic: &Topic, broker: &BrokerConfig) -> TopicConfig {
    let pairs = topic
        .configs
        .iter()
        .map(|(name, value)| (name.as_str(), value.as_str()));
    let (settings, skipped) = TopicSettings::from_stored(pairs);
    for error in skipped {
        tracing::warn!(topic = topic.name, %error, "skipping an invalid stored topic setting");
    }
    TopicConfig::new(&settings, broker)
}
