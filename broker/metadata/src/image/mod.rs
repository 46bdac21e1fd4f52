//! The metadata image: the cluster metadata as of one log index.
//!
//! This file defines the image and its queries. `apply` advances it by one change, and `snapshot`
//! converts it to and from a raft snapshot. Each kind of entity has a file with its conversions to
//! and from the records in [`crate::change`].

mod apply;
mod broker;
mod config_resource;
mod partition;
mod snapshot;
mod topic;

pub use broker::{Broker, Endpoint};
pub use config_resource::ConfigResource;
pub use partition::Partition;
pub use topic::{INTERNAL_TOPICS, Topic, is_internal};

use crate::acls::Acls;
use crate::change::{BrokerStateRecord, ReplacedReplicas};
use crate::remote::RemoteStorageState;
use crate::tokens::DelegationTokens;
use crate::{
    BrokerId, ImageUsage, MetadataFault, Owners, Promotions, Quotas, Rewind, ScramCredentials,
    Topics, features,
};
use millrace_common::ports::{Index, PeerId, RaftGroupId};
use rpds::RedBlackTreeMapSync;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use uuid::Uuid;

/// The cluster metadata at one point in time. Brokers, topics and configs are behind `Arc`s, so a
/// clone does not copy them.
///
/// Every node builds its image by applying the committed entries of the metadata log in order. The
/// active controller makes all choices, such as the placement of replicas, before it writes an
/// entry, so all nodes reach the same image.
///
/// # Example
///
/// A topic with two partitions is created and deleted. Each partition is a raft group, whose ID
/// comes from `next_group`, which is 5 at first.
///
/// ```text
/// Index | Change                     | Image afterward
/// ------|----------------------------|-----------------------------------------------
///   20  | TopicCreated "orders"      | version 20, next_group 7
///       |                            | orders-0: group 5, replicas [1, 2], created []
///       |                            | orders-1: group 6, replicas [2, 3], created []
///   21  | ReplicasCreated, broker 2  | version 21, both partitions have created [2]
///   22  | a new leader's empty entry | unchanged, still version 21
///   23  | TopicDeleted "orders"      | version 23, no topic "orders", next_group 7
/// ```
///
/// A reader that took the image at version 21 still sees the topic, because an image that is in use
/// is copied before it changes. Unlike Kafka's image, this one has no partition leaders and no
/// ISRs: each partition's raft group elects its own leader.
#[derive(Clone, Debug)]
pub struct MetadataImage {
    /// The log index of the last applied change.
    pub version: Index,
    pub brokers: BTreeMap<BrokerId, Arc<Broker>>,
    /// The brokers that are not active.
    pub(crate) broker_states: BTreeMap<BrokerId, BrokerStateRecord>,
    pub topics: Topics,
    /// Configs of all resources except topics, whose configs are in `Topic`.
    configs: RedBlackTreeMapSync<ConfigResource, BTreeMap<String, String>>,
    /// The recorded feature levels. See [`MetadataImage::level`].
    pub(crate) features: BTreeMap<String, i16>,
    pub next_producer_id: i64,
    pub next_group: u64,
    /// Quotas of users, client IDs and IP addresses.
    pub quotas: Quotas,
    pub acls: Acls,
    pub scram: ScramCredentials,
    pub tokens: DelegationTokens,
    pub promotions: Promotions,
    /// The totals that [`super::MetadataLimits`] apply to. They are derived, and not stored.
    pub usage: ImageUsage,
    pub owners: Owners,
    /// Metadata replicas that may never rejoin: those of decommissioned brokers, and those that a
    /// cluster recovery abandoned, which may hold entries that it discarded.
    pub fenced_replicas: BTreeSet<PeerId>,
    /// Brokers that an operator removed from the metadata voters. They only vote again when an
    /// operator adds them back.
    pub excluded_from_voting: BTreeSet<BrokerId>,
    /// Brokers that an administrator has demoted. They lead only where no other replica can.
    pub demoted_brokers: BTreeSet<BrokerId>,
    replaced_replicas: BTreeMap<BrokerId, ReplacedReplicas>,
    pub last_rewind: Rewind,
    pub remote: Arc<RemoteStorageState>,
}

impl Default for MetadataImage {
    fn default() -> MetadataImage {
        MetadataImage {
            version: Index::ZERO,
            brokers: BTreeMap::new(),
            broker_states: BTreeMap::new(),
            topics: Topics::default(),
            configs: RedBlackTreeMapSync::default(),
            features: BTreeMap::new(),
            next_producer_id: 0,
            next_group: super::GROUP.0 + 1,
            quotas: Quotas::default(),
            acls: Acls::default(),
            scram: ScramCredentials::default(),
            tokens: DelegationTokens::default(),
            promotions: Promotions::default(),
            usage: ImageUsage::default(),
            owners: Owners::default(),
            fenced_replicas: BTreeSet::new(),
            excluded_from_voting: BTreeSet::new(),
            demoted_brokers: BTreeSet::new(),
            replaced_replicas: BTreeMap::new(),
            last_rewind: Rewind::default(),
            remote: Arc::default(),
        }
    }
}

impl MetadataImage {
    pub fn topic(&self, name: &str) -> Option<&Arc<Topic>> {
        self.topics.get(name)
    }

    /// Returns a live topic. Use this for whatever clients can see.
    pub fn topic_by_id(&self, id: &Uuid) -> Option<&Arc<Topic>> {
        self.stored_topic(id).filter(|topic| !topic.is_kept())
    }

    /// Returns a topic that has replicas, which is a live or a [kept](crate::deleted) one.
    pub fn stored_topic(&self, id: &Uuid) -> Option<&Arc<Topic>> {
        self.topics.by_id(id)
    }

    pub fn partition_of(&self, group: RaftGroupId) -> Option<&Partition> {
        self.locate_group(group).map(|(.., partition)| partition)
    }

    /// Returns the topic ID, partition index and partition of a raft group.
    pub fn locate_group(&self, group: RaftGroupId) -> Option<(Uuid, u32, &Partition)> {
        let (topic, index) = self.topics.locate(group)?;
        Some((topic.id, index as u32, &topic.partitions[index]))
    }

    /// Returns how often another directory has recently taken the place of a broker's metadata
    /// replica.
    pub fn times_replaced(&self, broker: BrokerId, replica: PeerId) -> usize {
        let replaced = self.replaced_replicas.get(&broker);
        replaced.map_or(0, |replaced| {
            replaced
                .replicas
                .iter()
                .filter(|replaced| **replaced == replica.0)
                .count()
        })
    }

    /// Returns the configs set directly on `resource`.
    pub fn configs(&self, resource: &ConfigResource) -> Option<&BTreeMap<String, String>> {
        match resource {
            ConfigResource::Topic(id) => self.topic_by_id(id).map(|topic| &topic.configs),
            other => self.configs.get(other),
        }
    }

    /// Returns true if no configs other than those of topics have been written between the images.
    pub fn shares_configs_with(&self, other: &MetadataImage) -> bool {
        self.configs.ptr_eq(&other.configs)
    }

    /// Returns the configs of individual consumer groups, by group ID.
    pub fn group_configs(&self) -> impl Iterator<Item = (&str, &BTreeMap<String, String>)> {
        // Skip the resource types that sort after groups.
        let groups = self.configs.range(ConfigResource::Group(String::new())..);
        groups.filter_map(|(resource, configs)| match resource {
            ConfigResource::Group(group) => Some((&**group, configs)),
            _ => None,
        })
    }

    /// Returns the client metrics subscriptions by name.
    pub fn client_metrics(&self) -> impl Iterator<Item = (&str, &BTreeMap<String, String>)> {
        let all = self
            .configs
            .range(ConfigResource::ClientMetrics(String::new())..);
        all.filter_map(|(resource, configs)| match resource {
            ConfigResource::ClientMetrics(name) => Some((&**name, configs)),
            _ => None,
        })
    }

    /// Returns a feature's current level.
    pub fn level(&self, feature: &str) -> i16 {
        self.features
            .get(feature)
            .copied()
            .unwrap_or_else(|| features::lowest_level(feature))
    }
}

pub(crate) fn decode_uuid(bytes: &[u8]) -> Result<Uuid, MetadataFault> {
    Uuid::from_slice(bytes).map_err(|_| {
        MetadataFault(format!(
            "a UUID in the metadata has {} bytes instead of 16",
            bytes.len()
        ))
    })
}
