//! The partitions that still need a transaction's marker.
//!
//! A marker goes to each topic ID that the transaction has recorded, even if that topic is deleted
//! but kept, or has another name by now. It also goes to whichever topic has the name, because an
//! internal topic has no recorded ID, and an adopted stray may have a new one.

use millrace_cluster::reconcile::{HostedTopic, HostedTopics};
use millrace_metadata::{MetadataImage, Topic};
use millrace_transaction::{Name, Partitions, TopicIds};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use uuid::Uuid;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct TargetTopic {
    pub name: Name,
    /// `None` stands for the live topic of that name.
    id: Option<Uuid>,
}

/// Partition indexes by topic. No set is empty.
pub(super) type MarkerTargets = BTreeMap<TargetTopic, BTreeSet<i32>>;

pub(super) fn targets(
    partitions: Partitions,
    topic_ids: &TopicIds,
    hosted: &HostedTopics,
) -> MarkerTargets {
    let mut targets = MarkerTargets::new();
    for (name, indexes) in partitions {
        let mut ids = Vec::from_iter(
            topic_ids
                .get(&name)
                .into_iter()
                .flatten()
                .copied()
                .map(Some),
        );
        let current_id = hosted.topic(&name).map(|current| current.topic.id);
        if current_id.is_none() || !ids.contains(&current_id) {
            ids.push(None);
        }

        for id in ids {
            let name = name.clone();
            targets.insert(TargetTopic { name, id }, indexes.clone());
        }
    }
    targets
}

impl TargetTopic {
    pub fn in_image<'a>(&self, image: &'a MetadataImage) -> Option<&'a Arc<Topic>> {
        match &self.id {
            Some(id) => image.stored_topic(id),
            None => image.topic(&self.name),
        }
    }

    pub fn in_hosted<'a>(&self, hosted: &'a HostedTopics) -> Option<&'a Arc<HostedTopic>> {
        match &self.id {
            Some(id) => hosted.stored_topic(id),
            None => hosted.topic(&self.name),
        }
    }
}
