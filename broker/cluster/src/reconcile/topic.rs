//! The hosted topics as seen by request handlers.

use millrace_common::metrics::TopicCounters;
use millrace_config::TopicConfig;
use millrace_metadata as metadata;
use millrace_replica as replica;
use std::collections::HashMap;
use std::sync::Arc;
use uuid::Uuid;

/// A point-in-time view of all topics.
#[derive(Clone, Default)]
pub struct HostedTopics {
    /// The version of the metadata image that this view reflects.
    pub version: u64,
    /// Whether that image was fully reconciled, apart from deferred changes.
    pub is_complete: bool,
    /// Whether changes to some replicas wait for a log directory that is not responding.
    pub has_deferred: bool,
    pub topics: HashMap<Arc<str>, Arc<HostedTopic>>,
    pub(super) names: HashMap<Uuid, Arc<str>>,
}

pub struct HostedTopic {
    pub topic: Arc<metadata::Topic>,
    /// The effective configuration, including broker defaults.
    pub config: TopicConfig,
    /// The local replica of each partition. `None` if the partition has no replica here, or the
    /// replica is not created yet or is offline.
    pub partitions: Vec<Option<replica::PartitionHandle>>,
    pub counters: Arc<TopicCounters>,
}

impl HostedTopics {
    pub fn topic(&self, name: &str) -> Option<&Arc<HostedTopic>> {
        self.topics.get(name)
    }

    pub fn topic_by_id(&self, id: &Uuid) -> Option<&Arc<HostedTopic>> {
        self.names.get(id).and_then(|name| self.topics.get(name))
    }
}

impl HostedTopic {
    pub fn partition(&self, index: i32) -> Option<&replica::PartitionHandle> {
        let index = usize::try_from(index).ok()?;
        self.partitions.get(index)?.as_ref()
    }

    /// Returns true if the topic has this partition, on any broker.
    pub fn has_partition(&self, index: i32) -> bool {
        usize::try_from(index).is_ok_and(|index| index < self.topic.partitions.len())
    }
}
