//! A topic, with its partitions and config overrides.

use super::{Partition, decode_uuid};
use crate::change::TopicRecord;
use crate::deleted::Deletion;
use crate::remote::RemoteTopic;
use crate::{ChunkedVec, MetadataFault};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::sync::Arc;
use uuid::Uuid;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Topic {
    pub id: Uuid,
    pub name: String,
    pub partitions: ChunkedVec<Partition>,
    /// The topic's own config overrides.
    pub configs: BTreeMap<String, String>,
    /// An administrator has placed replicas of this topic, so the balancer moves them only off
    /// draining and dead brokers.
    pub is_pinned: bool,
    /// Present once the topic may have objects in tiered storage.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub remote: Option<Arc<RemoteTopic>>,
    /// Present while the topic is deleted, but kept. See [`crate::deleted`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deletion: Option<Arc<Deletion>>,
}

impl Topic {
    pub(crate) fn from_record(record: &TopicRecord) -> Result<Topic, MetadataFault> {
        Ok(Topic {
            id: decode_uuid(&record.id)?,
            name: record.name.clone(),
            partitions: record
                .partitions
                .iter()
                .map(Partition::from_record)
                .collect::<Result<_, _>>()?,
            configs: record.configs.clone(),
            is_pinned: record.is_pinned,
            remote: record.remote.clone().map(Arc::from),
            deletion: record.deletion.clone().map(Arc::from),
        })
    }

    pub(super) fn record(&self) -> TopicRecord {
        TopicRecord {
            id: self.id.as_bytes().to_vec(),
            name: self.name.clone(),
            partitions: self.partitions.iter().map(Partition::record).collect(),
            configs: self.configs.clone(),
            is_pinned: self.is_pinned,
            remote: self.remote.as_deref().cloned().map(Box::new),
            deletion: self.deletion.as_deref().cloned().map(Box::new),
        }
    }

    /// Returns whether this is the internal topic for consumer groups, transactions or share
    /// groups. Clients may read those but not write to them.
    pub fn is_internal(&self) -> bool {
        is_internal(&self.name)
    }

    /// Checks that a request may delete the topic or some of its records.
    pub fn check_deletable(&self) -> Result<(), crate::MetadataRejection> {
        match self.configs.get(millrace_config::DELETION_PROTECTION) {
            Some(value) if value == "true" => Err(crate::MetadataRejection::DeletionProtected(
                self.name.clone(),
            )),
            _ => Ok(()),
        }
    }
}

/// The topics in which the coordinators store their state.
pub const INTERNAL_TOPICS: [&str; 3] = [
    "__consumer_offsets",
    "__transaction_state",
    "__share_group_state",
];

/// Returns whether `name` is an internal topic.
pub fn is_internal(name: &str) -> bool {
    INTERNAL_TOPICS.contains(&name)
}
