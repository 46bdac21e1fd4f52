//! The metadata image: the cluster metadata as of one log index.

use super::acls::{Acls, AclsChanged};
use super::change::{
    BrokerRecord, BrokerStateRecord, ChangeKind, ConfigsChanged, EndpointRecord, MetadataChange,
    MetadataSnapshot, ObservedProgress, PartitionReassigned, PartitionRecord, ReplicasCreated,
    ResourceRecord, TopicRecord,
};
use super::deleted_topics::DeletedTopics;
use super::features::{self, SupportedFeatures};
use super::machine::MetadataFault;
use super::quotas::{self, EntityQuotas, Quotas};
use super::scram::{ScramChanged, ScramCredentials};
use super::usage::{self, ImageUsage};
use super::{BrokerId, ChunkedVec, Rewind, Topics, UncleanElection};
use millrace_common::ports::{GroupId, PeerId};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use uuid::Uuid;

/// The cluster metadata at one point in time. Brokers, topics and configs are behind `Arc`s, so a
/// clone does not copy them.
#[derive(Clone, Debug)]
pub struct MetadataImage {
    /// The log index of the last applied change.
    pub version: u64,
    pub brokers: BTreeMap<BrokerId, Arc<Broker>>,
    /// The brokers that are not active.
    pub(super) broker_states: BTreeMap<BrokerId, BrokerStateRecord>,
    pub topics: Topics,
    /// Configs of all resources except topics, whose configs are in `Topic`.
    configs: BTreeMap<ConfigResource, Arc<BTreeMap<String, String>>>,
    /// The recorded feature levels. See [`MetadataImage::level`].
    pub(super) features: BTreeMap<String, i16>,
    pub next_producer_id: i64,
    pub next_group: u64,
    /// Quotas of users, client IDs and IP addresses.
    pub quotas: Quotas,
    pub acls: Acls,
    pub scram: ScramCredentials,
    deleted_topics: DeletedTopics,
    /// The totals that [`super::MetadataLimits`] apply to. They are derived, and not stored.
    pub usage: ImageUsage,
    /// Metadata replicas that may never rejoin: those of decommissioned brokers, and those that a
    /// cluster recovery abandoned, which may hold entries that it discarded.
    pub fenced_replicas: BTreeSet<PeerId>,
    /// Brokers that an operator removed from the metadata voters. They only vote again when an
    /// operator adds them back.
    pub excluded_from_voting: BTreeSet<BrokerId>,
    /// How much of the metadata log each replica was observed to have. A replica that restarts with
    /// less has a stale (rolled-back) disk.
    pub replica_progress: BTreeMap<PeerId, ObservedProgress>,
    pub last_rewind: Rewind,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Broker {
    pub id: BrokerId,
    pub endpoints: Vec<Endpoint>,
    pub rack: Option<String>,
    /// The broker's inter-broker endpoint. `None` for a standalone broker.
    pub peer: Option<Endpoint>,
    /// The raft peer ID of the broker's metadata replica.
    pub metadata_replica: PeerId,
    /// The ID of the log directory that holds the metadata replica, by which Kafka's tools identify
    /// it.
    pub metadata_directory: Uuid,
    /// The feature levels that the broker supports.
    pub features: SupportedFeatures,
    /// The node has only the controller role, and so holds no partitions.
    pub is_dedicated_controller: bool,
    /// All of the broker's log directories are in `cordoned.log.dirs`.
    pub is_cordoned: bool,
}

/// An advertised listener of a broker.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Endpoint {
    pub listener: String,
    pub protocol: String,
    pub host: String,
    pub port: u16,
}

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
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Partition {
    pub group: GroupId,
    /// The assigned brokers, preferred leader first.
    pub replicas: Vec<BrokerId>,
    /// The raft peer ID of each of `replicas`. A broker that is assigned the partition again gets a
    /// new ID.
    pub peers: Vec<PeerId>,
    /// The highest peer ID ever assigned in this partition. IDs are never reused.
    pub last_peer: PeerId,
    /// The members of `replicas` that a reassignment in progress is adding and removing. A replica
    /// is in both lists if it was added for a target that has since been changed or cancelled.
    pub adding: Vec<BrokerId>,
    pub removing: Vec<BrokerId>,
    /// Whether the partition still has its initial replicas. If so, a broker that creates its
    /// replica knows the voters. Otherwise it learns them from the leader.
    pub is_original: bool,
    /// The brokers that have created their replica.
    pub created: Vec<BrokerId>,
    pub unclean_election: Option<UncleanElection>,
}

/// A resource that can have its own configs.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum ConfigResource {
    Topic(Uuid),
    Broker(BrokerId),
    /// The cluster-wide default for all brokers.
    AllBrokers,
    Group(String),
    /// A client metrics subscription (KIP-714).
    ClientMetrics(String),
}

impl Default for MetadataImage {
    fn default() -> MetadataImage {
        MetadataImage {
            version: 0,
            brokers: BTreeMap::new(),
            broker_states: BTreeMap::new(),
            topics: Topics::default(),
            configs: BTreeMap::new(),
            features: BTreeMap::new(),
            next_producer_id: 0,
            next_group: super::GROUP.0 + 1,
            quotas: Quotas::default(),
            acls: Acls::default(),
            scram: ScramCredentials::default(),
            deleted_topics: DeletedTopics::default(),
            usage: ImageUsage::default(),
            fenced_replicas: BTreeSet::new(),
            excluded_from_voting: BTreeSet::new(),
            replica_progress: BTreeMap::new(),
            last_rewind: Rewind::default(),
        }
    }
}

impl MetadataImage {
    pub fn topic(&self, name: &str) -> Option<&Arc<Topic>> {
        self.topics.get(name)
    }

    pub fn topic_by_id(&self, id: &Uuid) -> Option<&Arc<Topic>> {
        self.topics.by_id(id)
    }

    /// Returns the name of a topic that exists or was deleted recently.
    pub fn topic_name(&self, id: &Uuid) -> Option<&str> {
        let current = self.topic_by_id(id).map(|topic| topic.name.as_str());
        current.or_else(|| self.deleted_topics.name(id))
    }

    pub fn partition_of(&self, group: GroupId) -> Option<&Partition> {
        self.locate_group(group).map(|(.., partition)| partition)
    }

    /// Returns the topic ID, partition index and partition of a raft group.
    pub fn locate_group(&self, group: GroupId) -> Option<(Uuid, u32, &Partition)> {
        let (topic, index) = self.topics.locate(group)?;
        Some((topic.id, index as u32, &topic.partitions[index]))
    }

    /// Returns the configs set directly on `resource`.
    pub fn configs(&self, resource: &ConfigResource) -> Option<&BTreeMap<String, String>> {
        match resource {
            ConfigResource::Topic(id) => self.topic_by_id(id).map(|topic| &topic.configs),
            other => self.configs.get(other).map(|configs| &**configs),
        }
    }

    /// Returns the configs of individual consumer groups, by group ID.
    pub fn group_configs(&self) -> impl Iterator<Item = (&str, &BTreeMap<String, String>)> {
        // Skip the resource types that sort after groups.
        let groups = self.configs.range(ConfigResource::Group(String::new())..);
        groups.filter_map(|(resource, configs)| match resource {
            ConfigResource::Group(group) => Some((&**group, &**configs)),
            _ => None,
        })
    }

    /// Returns the client metrics subscriptions by name.
    pub fn client_metrics(&self) -> impl Iterator<Item = (&str, &BTreeMap<String, String>)> {
        let all = self
            .configs
            .range(ConfigResource::ClientMetrics(String::new())..);
        all.filter_map(|(resource, configs)| match resource {
            ConfigResource::ClientMetrics(name) => Some((&**name, &**configs)),
            _ => None,
        })
    }

    /// Returns a feature's current level.
    pub fn level(&self, feature: &str) -> i16 {
        let recorded = self.features.get(feature).copied();
        recorded.unwrap_or_else(|| features::lowest_level(feature))
    }

    /// Fails if this release does not support a level. The broker then stops here, before it
    /// reaches any record of that level.
    fn change_features(&mut self, levels: &BTreeMap<String, i32>) -> Result<(), MetadataFault> {
        features::check_release(levels).map_err(MetadataFault)?;
        for (feature, level) in levels {
            let level = i16::try_from(*level).map_err(|_| {
                MetadataFault(format!(
                    "level {level} of feature {feature} is out of range"
                ))
            })?;
            self.features.insert(feature.clone(), level);
        }
        Ok(())
    }

    /// Applies a committed or proposed change.
    pub(super) fn apply(
        &mut self,
        index: u64,
        change: &MetadataChange,
    ) -> Result<(), MetadataFault> {
        let unknown = || {
            MetadataFault(format!(
                "metadata entry {index} has a type that this release does not support"
            ))
        };
        match change.kind.as_ref().ok_or_else(unknown)? {
            ChangeKind::BrokerRegistered(record) => {
                let broker = Arc::new(Broker::from_record(record)?);
                let before = self.brokers.insert(record.id, broker);
                if let Some(before) = before
                    && before.metadata_replica != record.metadata_replica
                {
                    self.replica_progress.remove(&before.metadata_replica);
                }
            }
            ChangeKind::VotingExclusionChanged(record) => {
                if record.is_excluded {
                    self.excluded_from_voting.insert(record.broker);
                } else {
                    self.excluded_from_voting.remove(&record.broker);
                }
            }
            ChangeKind::ProgressRecorded(record) => self.record_progress(&record.progress),
            ChangeKind::TopicCreated(record) => self.insert(index, Topic::from_record(record)?),
            ChangeKind::TopicDeleted(record) => {
                if let Some(topic) = self.topics.remove(index, &id(&record.id)?, &mut self.usage) {
                    self.deleted_topics.insert(topic.id, &topic.name, index);
                }
            }
            ChangeKind::PartitionsAdded(record) => {
                let added = record.partitions.iter().map(Partition::from_record);
                let added = added.collect::<Result<Vec<_>, _>>()?;
                self.change_topic(index, &id(&record.id)?, |topic| {
                    topic.partitions.extend(added);
                    topic.is_pinned |= record.is_manual;
                })
            }
            ChangeKind::TopicPinChanged(record) => {
                self.change_topic(index, &id(&record.id)?, |topic| {
                    topic.is_pinned = record.is_pinned
                });
            }
            ChangeKind::ConfigsChanged(record) => self.change_configs(index, record)?,
            ChangeKind::ProducerIdsAllocated(record) => self.next_producer_id = record.next,
            ChangeKind::ReplicasCreated(record) => self.mark_created(index, record)?,
            ChangeKind::ReplicasReplaced(record) => self.replace(index, record)?,
            ChangeKind::PartitionReassigned(record) => {
                self.assign(index, record, |before, next| {
                    next.created.clone_from(&before.created);
                    next.created.retain(|broker| next.replicas.contains(broker));
                })?
            }
            ChangeKind::UncleanLeaderElected(record) => self.assign(index, record, |_, _| ())?,
            ChangeKind::BrokerStatesChanged(record) => {
                self.change_broker_states(&record.brokers)?
            }
            ChangeKind::QuotasChanged(record) => self.change_quotas(&record.entities)?,
            ChangeKind::AclsChanged(record) => self.change_acls(record)?,
            ChangeKind::ScramChanged(record) => self.change_scram(record),
            ChangeKind::FeaturesChanged(record) => self.change_features(&record.levels)?,
            ChangeKind::BrokerUnregistered(record) => {
                if let Some(removed) = self.brokers.remove(&record.id) {
                    self.replica_progress.remove(&removed.metadata_replica);
                    if record.is_decommissioned {
                        self.fenced_replicas.insert(removed.metadata_replica);
                        self.remove_configs(&ConfigResource::Broker(record.id));
                    }
                }
                self.broker_states.remove(&record.id);
                self.excluded_from_voting.remove(&record.id);
            }
        }
        self.version = index;
        Ok(())
    }

    fn record_progress(&mut self, replica_progress: &[ObservedProgress]) {
        let replica_progress = replica_progress
            .iter()
            .map(|progress| (progress.replica, progress.clone()));
        self.replica_progress.extend(replica_progress);
    }

    #[cfg(any(test, feature = "test-util"))]
    pub fn with(topic: Topic) -> MetadataImage {
        let mut image = MetadataImage::default();
        image.insert(0, topic);
        image
    }

    /// Modifies every partition without a log entry. Only offline recovery may do this.
    pub fn amend_partitions(&mut self, mut change: impl FnMut(&mut Partition)) {
        for id in Vec::from_iter(self.topics.values().map(|topic| topic.id)) {
            if let Some(topic) = self.topics.remove(self.version, &id, &mut self.usage) {
                let mut topic = Arc::unwrap_or_clone(topic);
                (0..topic.partitions.len()).for_each(|at| change(&mut topic.partitions[at]));
                self.insert(self.version, topic);
            }
        }
    }

    fn insert(&mut self, index: u64, topic: Topic) {
        // Group IDs increase with the partition index.
        if let Some(last) = topic.partitions.get(topic.partitions.len().wrapping_sub(1)) {
            self.next_group = self.next_group.max(last.group.0 + 1);
        }
        self.topics.insert(index, topic, &mut self.usage);
    }

    /// Does nothing if the topic has been deleted in the meantime.
    fn change_topic(&mut self, index: u64, id: &Uuid, change: impl FnOnce(&mut Topic)) {
        if let Some(mut topic) = self.topic_by_id(id).map(|topic| Topic::clone(topic)) {
            change(&mut topic);
            self.insert(index, topic);
        }
    }

    fn mark_created(&mut self, index: u64, record: &ReplicasCreated) -> Result<(), MetadataFault> {
        self.each_replica(index, record, |partition, broker| {
            if !partition.created.contains(&broker) {
                partition.created.push(broker);
            }
        })
    }

    fn replace(&mut self, index: u64, record: &ReplicasCreated) -> Result<(), MetadataFault> {
        self.each_replica(index, record, |partition, broker| {
            let at = partition.replicas.iter().position(|id| *id == broker);
            if let Some(at) = at.filter(|_| partition.created.contains(&broker)) {
                partition.is_original = false;
                partition.last_peer += 1;
                partition.peers[at] = partition.last_peer;
                partition.created.retain(|id| *id != broker);
            }
        })
    }

    /// Replaces a partition's assignment. `carry_over` copies what is kept from the old one.
    fn assign(
        &mut self,
        index: u64,
        record: &PartitionReassigned,
        carry_over: fn(&Partition, &mut Partition),
    ) -> Result<(), MetadataFault> {
        let next = record.assignment.as_ref().map(Partition::from_record);
        let next = next.transpose()?;
        self.change_topic(index, &id(&record.id)?, |topic| {
            let partition = topic.partitions.get_mut(record.partition as usize);
            if let (Some(partition), Some(mut next)) = (partition, next) {
                carry_over(partition, &mut next);
                *partition = next;
            }
            topic.is_pinned |= record.is_manual;
        });
        Ok(())
    }

    fn each_replica(
        &mut self,
        index: u64,
        record: &ReplicasCreated,
        change: impl Fn(&mut Partition, BrokerId),
    ) -> Result<(), MetadataFault> {
        for of in &record.topics {
            self.change_topic(index, &id(&of.id)?, |topic| {
                for at in &of.partitions {
                    if let Some(partition) = topic.partitions.get_mut(*at as usize) {
                        change(partition, record.broker);
                    }
                }
            });
        }
        Ok(())
    }

    fn change_configs(&mut self, index: u64, record: &ConfigsChanged) -> Result<(), MetadataFault> {
        let resource = ConfigResource::from_record(record.resource.as_ref())?;
        if let ConfigResource::Topic(id) = &resource {
            self.change_topic(index, id, |topic| record.apply_to(&mut topic.configs));
            return Ok(());
        }
        let configs = self.configs.entry(resource.clone()).or_default();
        let before = usage::resource_bytes(&resource, configs);
        record.apply_to(Arc::make_mut(configs));
        let after = usage::resource_bytes(&resource, configs);
        self.usage.resize(before, after);
        if configs.is_empty() {
            self.configs.remove(&resource);
        }
        Ok(())
    }

    fn remove_configs(&mut self, resource: &ConfigResource) {
        if let Some(configs) = self.configs.remove(resource) {
            self.usage
                .resize(usage::resource_bytes(resource, &configs), 0);
        }
    }

    fn change_quotas(&mut self, changed: &[EntityQuotas]) -> Result<(), MetadataFault> {
        let (before, after) = quotas::bytes_before_and_after(&self.quotas, changed);
        self.usage.resize(before, after);
        quotas::apply(&mut self.quotas, changed)
    }

    fn change_acls(&mut self, change: &AclsChanged) -> Result<(), MetadataFault> {
        let (before, after) = change.bytes_before_and_after();
        self.usage.resize(before, after);
        self.acls.apply(change)
    }

    fn change_scram(&mut self, change: &ScramChanged) {
        let (before, after) = self.scram.bytes_before_and_after(change);
        self.usage.resize(before, after);
        self.scram.apply(change);
    }

    pub(super) fn to_snapshot(&self) -> MetadataSnapshot {
        let configs = self
            .configs
            .iter()
            .map(|(resource, configs)| ConfigsChanged {
                resource: Some(resource.record()),
                set: (**configs).clone(),
                removed: Vec::new(),
            });
        MetadataSnapshot {
            format: MetadataSnapshot::FORMAT,
            brokers: self
                .brokers
                .values()
                .map(|broker| broker.record())
                .collect(),
            topics: self.topics.values().map(|topic| topic.record()).collect(),
            configs: configs.collect(),
            next_producer_id: self.next_producer_id,
            next_group: self.next_group,
            version: self.version,
            quotas: quotas::records(&self.quotas),
            acls: self.acls.records(),
            scram: Some(self.scram.to_record()).filter(|record| *record != ScramChanged::default()),
            deleted_topics: self.deleted_topics.records(),
            features: self
                .features
                .iter()
                .map(|(feature, level)| (feature.clone(), i32::from(*level)))
                .collect(),
            fenced_replicas: self.fenced_replicas.iter().copied().collect(),
            excluded_from_voting: self.excluded_from_voting.iter().copied().collect(),
            replica_progress: self.replica_progress.values().cloned().collect(),
            broker_states: self.broker_states.values().cloned().collect(),
            last_rewind: self.was_rewound().then_some(self.last_rewind),
        }
    }

    pub(super) fn from_snapshot(
        snapshot: &MetadataSnapshot,
    ) -> Result<MetadataImage, MetadataFault> {
        let mut image = MetadataImage::default();
        // Check the levels first, because they explain why the rest may be unreadable.
        image.change_features(&snapshot.features)?;
        if snapshot.format != MetadataSnapshot::FORMAT {
            return Err(MetadataFault(format!(
                "the metadata snapshot has format {}, but this release only reads format {}",
                snapshot.format,
                MetadataSnapshot::FORMAT
            )));
        }
        for record in &snapshot.brokers {
            image
                .brokers
                .insert(record.id, Arc::new(Broker::from_record(record)?));
        }
        for record in &snapshot.topics {
            image.insert(snapshot.version, Topic::from_record(record)?);
        }
        for record in &snapshot.configs {
            image.change_configs(snapshot.version, record)?;
        }
        image.next_producer_id = snapshot.next_producer_id;
        image.next_group = image.next_group.max(snapshot.next_group);
        image.version = snapshot.version;
        image.last_rewind = snapshot.last_rewind.unwrap_or_default();
        image.topics.restart_journal(snapshot.version);
        image.change_broker_states(&snapshot.broker_states)?;
        image.change_quotas(&snapshot.quotas)?;
        image.change_acls(&AclsChanged {
            added: snapshot.acls.clone(),
            removed: Vec::new(),
        })?;
        if let Some(record) = &snapshot.scram {
            image.change_scram(record);
        }
        for record in &snapshot.deleted_topics {
            image
                .deleted_topics
                .insert(id(&record.id)?, &record.name, record.index);
        }
        image.fenced_replicas.extend(&snapshot.fenced_replicas);
        image
            .excluded_from_voting
            .extend(&snapshot.excluded_from_voting);
        image.record_progress(&snapshot.replica_progress);
        Ok(image)
    }
}

fn id(bytes: &[u8]) -> Result<Uuid, MetadataFault> {
    Uuid::from_slice(bytes).map_err(|_| {
        MetadataFault(format!(
            "a UUID in the metadata has {} bytes instead of 16",
            bytes.len()
        ))
    })
}

impl Broker {
    fn from_record(record: &BrokerRecord) -> Result<Broker, MetadataFault> {
        let endpoints = record.endpoints.iter().map(Endpoint::from_record);
        Ok(Broker {
            id: record.id,
            endpoints: endpoints.collect::<Result<_, MetadataFault>>()?,
            rack: record.rack.clone(),
            peer: record
                .peer
                .as_ref()
                .map(Endpoint::from_record)
                .transpose()?,
            metadata_replica: record.metadata_replica,
            metadata_directory: id(&record.metadata_directory)?,
            features: record.features.clone(),
            is_dedicated_controller: record.is_dedicated_controller,
            is_cordoned: record.is_cordoned,
        })
    }

    pub(super) fn record(&self) -> BrokerRecord {
        BrokerRecord {
            id: self.id,
            endpoints: self.endpoints.iter().map(Endpoint::record).collect(),
            rack: self.rack.clone(),
            peer: self.peer.as_ref().map(Endpoint::record),
            metadata_replica: self.metadata_replica,
            metadata_directory: self.metadata_directory.as_bytes().to_vec(),
            features: self.features.clone(),
            is_dedicated_controller: self.is_dedicated_controller,
            is_cordoned: self.is_cordoned,
        }
    }

    /// Returns this broker's endpoint for clients of `listener`.
    pub fn endpoint(&self, listener: &str) -> Option<&Endpoint> {
        self.endpoints
            .iter()
            .find(|endpoint| endpoint.listener == listener)
    }
}

impl Endpoint {
    fn from_record(record: &EndpointRecord) -> Result<Endpoint, MetadataFault> {
        Ok(Endpoint {
            listener: record.listener.clone(),
            protocol: record.protocol.clone(),
            host: record.host.clone(),
            port: u16::try_from(record.port).map_err(|_| {
                MetadataFault(format!("broker port {} is out of range", record.port))
            })?,
        })
    }

    fn record(&self) -> EndpointRecord {
        EndpointRecord {
            listener: self.listener.clone(),
            protocol: self.protocol.clone(),
            host: self.host.clone(),
            port: self.port.into(),
        }
    }
}

impl Topic {
    pub(super) fn from_record(record: &TopicRecord) -> Result<Topic, MetadataFault> {
        Ok(Topic {
            id: id(&record.id)?,
            name: record.name.clone(),
            partitions: record
                .partitions
                .iter()
                .map(Partition::from_record)
                .collect::<Result<_, _>>()?,
            configs: record.configs.clone(),
            is_pinned: record.is_pinned,
        })
    }

    fn record(&self) -> TopicRecord {
        TopicRecord {
            id: self.id.as_bytes().to_vec(),
            name: self.name.clone(),
            partitions: self.partitions.iter().map(Partition::record).collect(),
            configs: self.configs.clone(),
            is_pinned: self.is_pinned,
        }
    }

    /// Returns whether this is the internal topic for consumer groups, transactions or share
    /// groups. Clients may read those but not write to them.
    pub fn is_internal(&self) -> bool {
        is_internal(&self.name)
    }
}

/// Returns whether `name` is an internal topic.
pub fn is_internal(name: &str) -> bool {
    matches!(
        name,
        "__consumer_offsets" | "__transaction_state" | "__share_group_state"
    )
}

impl Partition {
    fn from_record(record: &PartitionRecord) -> Result<Partition, MetadataFault> {
        if record.peers.len() != record.replicas.len() {
            return Err(MetadataFault(format!(
                "group {} does not have one peer ID for each replica",
                record.group
            )));
        }
        Ok(Partition {
            group: GroupId(record.group),
            replicas: record.replicas.clone(),
            peers: record.peers.clone(),
            last_peer: record.last_peer,
            adding: record.adding.clone(),
            removing: record.removing.clone(),
            is_original: record.is_original,
            created: record.created.clone(),
            unclean_election: record.unclean_election,
        })
    }

    /// Returns the raft peer ID and broker of each replica.
    pub fn members(&self) -> impl Iterator<Item = (PeerId, BrokerId)> + '_ {
        let peers = self.peers.iter().copied();
        peers.zip(self.replicas.iter().copied())
    }

    pub fn peer_of(&self, broker: BrokerId) -> Option<PeerId> {
        self.members()
            .find_map(|(peer, of)| (of == broker).then_some(peer))
    }

    pub fn broker_of(&self, peer: PeerId) -> Option<BrokerId> {
        self.members()
            .find_map(|(of, broker)| (of == peer).then_some(broker))
    }

    pub fn is_reassigning(&self) -> bool {
        !self.adding.is_empty() || !self.removing.is_empty()
    }

    /// Returns whether the reassignment in progress only undoes an earlier, unfinished one.
    pub fn is_cancelled(&self) -> bool {
        self.is_reassigning() && self.adding == self.removing
    }

    /// Returns the new replicas that remain once the reassignment completes.
    pub fn incoming_replicas(&self) -> impl Iterator<Item = BrokerId> {
        let added = self.adding.iter().copied();
        added.filter(|broker| !self.removing.contains(broker))
    }

    /// Returns the number of replicas before or after the reassignment, whichever is lower. It caps
    /// `min.insync.replicas`, so that a reassignment does not make the partition reject writes.
    pub fn replication_factor(&self) -> usize {
        self.replicas.len() - self.adding.len().max(self.removing.len())
    }

    /// Returns the replicas from before the current reassignment, which are restored if it is
    /// cancelled.
    pub fn original_replicas(&self) -> Vec<BrokerId> {
        let mut original = self.replicas.clone();
        original.retain(|id| !self.adding.contains(id));
        original
    }

    /// Returns the partition with a reassignment to `target` in progress. Replicas being removed
    /// stay until the new ones have caught up.
    pub fn with_reassignment(&self, target: &[BrokerId]) -> Partition {
        let original = self.original_replicas();
        let mut next = Partition {
            replicas: Vec::new(),
            peers: Vec::new(),
            is_original: false,
            ..self.clone()
        };
        for broker in target {
            let peer = self.peer_of(*broker).unwrap_or_else(|| {
                next.last_peer += 1;
                next.last_peer
            });
            next.replicas.push(*broker);
            next.peers.push(peer);
        }
        for (peer, broker) in self.members() {
            if !target.contains(&broker) {
                next.replicas.push(broker);
                next.peers.push(peer);
            }
        }
        let all = next.replicas.iter().copied();
        next.removing = all.clone().filter(|id| !target.contains(id)).collect();
        next.adding = all.filter(|id| !original.contains(id)).collect();
        // Skipping a peer ID invalidates any `EndReassignment` that was sent for an earlier target.
        if self.is_reassigning() {
            next.last_peer = next.last_peer.max(self.last_peer + 1);
        }
        next
    }

    /// Returns the members that remain once the reassignment completes.
    pub fn target_members(&self) -> impl Iterator<Item = (PeerId, BrokerId)> {
        self.members()
            .filter(|(_, broker)| !self.removing.contains(broker))
    }

    /// Returns the partition as it will be once the reassignment completes.
    pub fn with_reassignment_completed(&self) -> Partition {
        let (peers, replicas) = self.target_members().unzip();
        Partition {
            replicas,
            peers,
            adding: Vec::new(),
            removing: Vec::new(),
            ..self.clone()
        }
    }

    /// Returns whether the partition can be reassigned. New replicas are filled by existing ones,
    /// so a partition that was never created would never get a leader on other brokers.
    pub fn can_be_reassigned(&self) -> bool {
        !self.is_original || self.has_quorum()
    }

    /// Returns whether enough replicas have been created to elect a leader.
    pub fn has_quorum(&self) -> bool {
        let created = self.replicas.iter().filter(|id| self.created.contains(id));
        created.count() > self.replicas.len() / 2
    }

    pub(super) fn record(&self) -> PartitionRecord {
        PartitionRecord {
            group: self.group.0,
            replicas: self.replicas.clone(),
            created: self.created.clone(),
            peers: self.peers.clone(),
            last_peer: self.last_peer,
            adding: self.adding.clone(),
            removing: self.removing.clone(),
            is_original: self.is_original,
            unclean_election: self.unclean_election,
        }
    }
}

impl ConfigResource {
    pub(super) fn from_record(
        record: Option<&ResourceRecord>,
    ) -> Result<ConfigResource, MetadataFault> {
        match record {
            Some(ResourceRecord::Topic(bytes)) => Ok(ConfigResource::Topic(id(bytes)?)),
            Some(ResourceRecord::Broker(id)) => Ok(ConfigResource::Broker(*id)),
            Some(ResourceRecord::AllBrokers(_)) => Ok(ConfigResource::AllBrokers),
            Some(ResourceRecord::Group(group)) => Ok(ConfigResource::Group(group.clone())),
            Some(ResourceRecord::ClientMetrics(name)) => {
                Ok(ConfigResource::ClientMetrics(name.clone()))
            }
            None => Err(MetadataFault(
                "the metadata has configs for a resource type that this release does not support"
                    .to_owned(),
            )),
        }
    }

    pub(super) fn record(&self) -> ResourceRecord {
        match self {
            ConfigResource::Topic(id) => ResourceRecord::Topic(id.as_bytes().to_vec()),
            ConfigResource::Broker(id) => ResourceRecord::Broker(*id),
            ConfigResource::AllBrokers => ResourceRecord::AllBrokers(true),
            ConfigResource::Group(group) => ResourceRecord::Group(group.clone()),
            ConfigResource::ClientMetrics(name) => ResourceRecord::ClientMetrics(name.clone()),
        }
    }
}
