//! The hosted topics as seen by request handlers.

use millrace_common::metrics::TopicCounters;
use millrace_common::ports::{Index, RaftGroupId};
use millrace_config::TopicConfig;
use millrace_metadata::{self as metadata, ChunkedVec};
use millrace_partition::Role;
use millrace_replica as replica;
use rpds::HashTrieMapSync;
use std::collections::BTreeSet;
use std::sync::Arc;
use uuid::Uuid;

/// A point-in-time view of all topics. Clones share their contents.
#[derive(Clone, Default)]
pub struct HostedTopics {
    /// The version of the metadata image that this view reflects.
    pub version: Index,
    /// Whether that image was fully reconciled, apart from deferred changes.
    pub is_complete: bool,
    /// Whether changes to some replicas wait for a log directory that is not responding.
    pub has_deferred: bool,
    /// The local replicas that the metadata does not account for. See [`super::evidence`].
    pub strays: Arc<BTreeSet<RaftGroupId>>,
    /// The replicas that had not found a leader since they started, as of this view.
    pub(super) starting: Arc<[replica::PartitionHandle]>,
    /// The live topics, by name.
    pub topics: HashTrieMapSync<Arc<str>, Arc<HostedTopic>>,
    by_id: HashTrieMapSync<Uuid, Arc<HostedTopic>>,
}

pub struct HostedTopic {
    pub topic: Arc<metadata::Topic>,
    /// The effective configuration, including broker defaults.
    pub config: TopicConfig,
    /// The local replica of each partition. `None` if the partition has no replica here, or the
    /// replica is not created yet or is offline.
    pub partitions: ChunkedVec<Option<replica::PartitionHandle>>,
    pub counters: Arc<TopicCounters>,
}

/// Returns false once the replica is a serving leader or a follower, or is offline or deleted.
pub(super) fn awaits_leader(handle: &replica::PartitionHandle) -> bool {
    let positions = handle.positions();
    let follows = matches!(positions.role, Role::Follower { .. });
    !positions.is_serving_leader() && !follows && !handle.is_offline() && !handle.view().is_closed()
}

impl HostedTopics {
    pub fn topic(&self, name: &str) -> Option<&Arc<HostedTopic>> {
        self.topics.get(name)
    }

    /// Returns a live topic. Use this for whatever clients can see.
    pub fn topic_by_id(&self, id: &Uuid) -> Option<&Arc<HostedTopic>> {
        self.stored_topic(id)
            .filter(|hosted| !hosted.topic.is_kept())
    }

    /// Returns a live topic, or a deleted one that is kept.
    pub fn stored_topic(&self, id: &Uuid) -> Option<&Arc<HostedTopic>> {
        self.by_id.get(id)
    }

    /// Returns the live and the kept topics.
    pub fn stored(&self) -> impl Iterator<Item = &Arc<HostedTopic>> {
        self.by_id.values()
    }

    pub(super) fn insert(&mut self, hosted: HostedTopic) {
        self.release_name(&hosted.topic.id);

        let hosted = Arc::new(hosted);
        self.by_id.insert_mut(hosted.topic.id, hosted.clone());
        if !hosted.topic.is_kept() {
            self.topics
                .insert_mut(hosted.topic.name.as_str().into(), hosted);
        }
    }

    pub(super) fn remove(&mut self, id: &Uuid) {
        self.release_name(id);
        self.by_id.remove_mut(id);
    }

    /// Removes the topic's name, unless another topic has already taken it.
    fn release_name(&mut self, id: &Uuid) {
        if let Some(before) = self.by_id.get(id) {
            let name = before.topic.name.as_str();
            if self
                .topics
                .get(name)
                .is_some_and(|holder| holder.topic.id == *id)
            {
                self.topics.remove_mut(name);
            }
        }
    }
}

impl HostedTopic {
    pub fn partition(&self, index: i32) -> Option<&replica::PartitionHandle> {
        let index = usize::try_from(index).ok()?;
        self.partitions.get(index)?.as_ref()
    }

    /// Returns how many voters must have an append before it is acknowledged with `acks=all`:
    /// `min.insync.replicas`, capped at the partition's replication factor.
    pub fn required_voters(&self, index: i32) -> usize {
        let partition = usize::try_from(index)
            .ok()
            .and_then(|index| self.topic.partitions.get(index));
        let replicas = partition.map_or(usize::MAX, |partition| partition.replication_factor());
        replicas.min(self.config.min_insync_replicas as usize)
    }

    /// Returns true if the topic has this partition, on any broker.
    pub fn has_partition(&self, index: i32) -> bool {
        usize::try_from(index).is_ok_and(|index| index < self.topic.partitions.len())
    }
}
