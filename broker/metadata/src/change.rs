//! The stored format of the metadata log's entries and snapshots. It uses protobuf so that later
//! releases can add fields.

use super::acls::{AclRecord, AclsChanged};
pub use super::broker_state::BrokerStateRecord;
use super::deleted::{Deletion, KeptTopicsMeasured, KeptTopicsRemoved, TopicUndeleted};
use super::features::{HAS_TEST_LEVEL, LevelRange, MillraceVersion, TEST_LEVEL, TEST_LEVEL_TOPIC};
use super::owners::OwnerRecord;
use super::quotas::{EntityQuotas, QuotasChanged};
use super::remote::{self, RemoteChanged, RemoteStorageState, RemoteTopic};
use super::scram::ScramChanged;
use super::tokens::{DelegationToken, TokensChanged};
use super::{
    BrokerId, BucketSource, PromotionRecord, Requester, RewindRecord, UncleanElectionRecord,
};
use std::collections::BTreeMap;

/// One entry of the metadata log. It was validated before being proposed, so applying it cannot be
/// rejected.
#[derive(Clone, PartialEq, prost::Message)]
pub struct MetadataChange {
    #[prost(
        oneof = "ChangeKind",
        tags = "1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 20, 21, 22, 23, 24, 25, 26, 27, 28, 29, 30, 31, 32, 33, 34"
    )]
    pub kind: Option<ChangeKind>,
    #[prost(message, optional, tag = "100")]
    pub requester: Option<Requester>,
    /// The kept topics that are removed first, to make room for the change.
    #[prost(message, optional, tag = "101")]
    pub evicted: Option<KeptTopicsRemoved>,
}

#[derive(Clone, PartialEq, prost::Oneof)]
pub enum ChangeKind {
    #[prost(message, tag = "1")]
    BrokerRegistered(BrokerRecord),
    #[prost(message, tag = "2")]
    TopicCreated(TopicRecord),
    #[prost(message, tag = "3")]
    TopicDeleted(TopicDeleted),
    #[prost(message, tag = "4")]
    PartitionsAdded(PartitionsAdded),
    #[prost(message, tag = "5")]
    ConfigsChanged(ConfigsChanged),
    #[prost(message, tag = "6")]
    ProducerIdsAllocated(ProducerIdsAllocated),
    #[prost(message, tag = "7")]
    ReplicasCreated(ReplicasCreated),
    /// A broker lost these replicas and will recreate them with new raft peer IDs.
    #[prost(message, tag = "8")]
    ReplicasReplaced(ReplicasCreated),
    /// A partition reassignment started, was cancelled or completed.
    #[prost(message, tag = "9")]
    PartitionReassigned(PartitionReassigned),
    #[prost(message, tag = "10")]
    VotingExclusionChanged(VotingExclusionChanged),
    #[prost(message, tag = "20")]
    QuotasChanged(QuotasChanged),
    #[prost(message, tag = "21")]
    FeaturesChanged(FeaturesChanged),
    #[prost(message, tag = "22")]
    BrokerUnregistered(BrokerUnregistered),
    /// An unclean election replaced the partition's whole assignment, including its `created` list.
    #[prost(message, tag = "23")]
    UncleanLeaderElected(PartitionElected),
    #[prost(message, tag = "24")]
    AclsChanged(AclsChanged),
    #[prost(message, tag = "25")]
    ScramChanged(ScramChanged),
    #[prost(message, tag = "26")]
    BrokerStatesChanged(BrokerStatesChanged),
    #[prost(message, tag = "27")]
    TopicPinChanged(TopicPinChanged),
    #[prost(message, tag = "28")]
    RemoteChanged(RemoteChanged),
    #[prost(message, tag = "29")]
    TokensChanged(TokensChanged),
    #[prost(message, tag = "30")]
    PromotionChanged(PromotionRecord),
    #[prost(message, tag = "31")]
    DemotionsChanged(DemotionsChanged),
    #[prost(message, tag = "32")]
    TopicUndeleted(TopicUndeleted),
    #[prost(message, tag = "33")]
    KeptTopicsMeasured(KeptTopicsMeasured),
    #[prost(message, tag = "34")]
    KeptTopicsRemoved(KeptTopicsRemoved),
}

impl ChangeKind {
    pub(crate) fn enables_tiering(&self) -> bool {
        match self {
            ChangeKind::TopicCreated(topic) => {
                topic.remote.is_some() || remote::is_enabled_in(&topic.configs)
            }
            ChangeKind::ConfigsChanged(record) => remote::is_enabled_in(&record.set),
            _ => false,
        }
    }

    /// Returns the `millrace.version` that must be finalized before this record is written. See
    /// [`MillraceVersion`] for when a record needs a new level.
    pub fn required_level(&self) -> i16 {
        match self {
            ChangeKind::TopicCreated(topic) if HAS_TEST_LEVEL && topic.name == TEST_LEVEL_TOPIC => {
                TEST_LEVEL
            }
            ChangeKind::ConfigsChanged(record) => match record.resource {
                Some(
                    ResourceRecord::Topic(_)
                    | ResourceRecord::Broker(_)
                    | ResourceRecord::AllBrokers(_)
                    | ResourceRecord::Group(_)
                    | ResourceRecord::ClientMetrics(_),
                )
                | None => MillraceVersion::Base.level(),
            },
            ChangeKind::BrokerRegistered(_)
            | ChangeKind::TopicCreated(_)
            | ChangeKind::TopicDeleted(_)
            | ChangeKind::TopicUndeleted(_)
            | ChangeKind::KeptTopicsMeasured(_)
            | ChangeKind::KeptTopicsRemoved(_)
            | ChangeKind::PartitionsAdded(_)
            | ChangeKind::ProducerIdsAllocated(_)
            | ChangeKind::ReplicasCreated(_)
            | ChangeKind::ReplicasReplaced(_)
            | ChangeKind::PartitionReassigned(_)
            | ChangeKind::QuotasChanged(_)
            | ChangeKind::FeaturesChanged(_)
            | ChangeKind::BrokerUnregistered(_)
            | ChangeKind::VotingExclusionChanged(_)
            | ChangeKind::UncleanLeaderElected(_)
            | ChangeKind::AclsChanged(_)
            | ChangeKind::ScramChanged(_)
            | ChangeKind::TokensChanged(_)
            | ChangeKind::BrokerStatesChanged(_)
            | ChangeKind::DemotionsChanged(_)
            | ChangeKind::TopicPinChanged(_)
            | ChangeKind::PromotionChanged(_)
            | ChangeKind::RemoteChanged(_) => MillraceVersion::Base.level(),
        }
    }
}

/// New feature levels by name. Features that are not listed are unchanged.
#[derive(Clone, PartialEq, prost::Message)]
pub struct FeaturesChanged {
    #[prost(btree_map = "string, int32", tag = "1")]
    pub levels: BTreeMap<String, i32>,
}

#[derive(Clone, PartialEq, prost::Message)]
pub struct BrokerUnregistered {
    #[prost(int32, tag = "1")]
    pub id: BrokerId,
    /// The broker was drained first. Its metadata replica is fenced, so that it cannot return with
    /// its old disk.
    #[prost(bool, tag = "2")]
    pub is_decommissioned: bool,
}

#[derive(Clone, PartialEq, prost::Message)]
pub struct BrokerStatesChanged {
    #[prost(message, repeated, tag = "1")]
    pub brokers: Vec<BrokerStateRecord>,
}

#[derive(Clone, PartialEq, prost::Message)]
pub struct TopicPinChanged {
    #[prost(bytes = "vec", tag = "1")]
    pub id: Vec<u8>,
    #[prost(bool, tag = "2")]
    pub is_pinned: bool,
}

#[derive(Clone, PartialEq, prost::Message)]
pub struct BrokerRecord {
    #[prost(int32, tag = "1")]
    pub id: BrokerId,
    #[prost(message, repeated, tag = "2")]
    pub endpoints: Vec<EndpointRecord>,
    #[prost(string, optional, tag = "3")]
    pub rack: Option<String>,
    /// The broker's inter-broker endpoint. `None` for a standalone broker.
    #[prost(message, optional, tag = "4")]
    pub peer: Option<EndpointRecord>,
    /// The raft peer ID of the broker's metadata replica.
    #[prost(uint64, tag = "5")]
    pub metadata_replica: u64,
    /// The 16-byte ID of the log directory that holds the metadata replica.
    #[prost(bytes = "vec", tag = "6")]
    pub metadata_directory: Vec<u8>,
    /// The feature levels that the broker supports.
    #[prost(btree_map = "string, message", tag = "9")]
    pub features: BTreeMap<String, LevelRange>,
    #[prost(bool, tag = "10")]
    pub is_dedicated_controller: bool,
    #[prost(bool, tag = "11")]
    pub is_cordoned: bool,
    /// The node's `millrace.memory.bytes`.
    #[prost(uint64, tag = "12")]
    pub memory_bytes: u64,
    #[prost(bool, tag = "13")]
    pub has_authorizer: bool,
}

#[derive(Clone, PartialEq, prost::Message)]
pub struct DemotionsChanged {
    #[prost(int32, repeated, tag = "1")]
    pub brokers: Vec<BrokerId>,
    #[prost(bool, tag = "2")]
    pub is_demoted: bool,
}

#[derive(Clone, PartialEq, prost::Message)]
pub struct VotingExclusionChanged {
    #[prost(int32, tag = "1")]
    pub broker: BrokerId,
    /// Whether the broker only becomes a metadata voter when an operator requests it.
    #[prost(bool, tag = "2")]
    pub is_excluded: bool,
}

/// The metadata replicas that a broker has had before its current one, oldest first. A replica is
/// listed each time that it is replaced.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct ReplacedReplicas {
    #[prost(uint64, repeated, tag = "1")]
    pub replicas: Vec<u64>,
}

#[derive(Clone, PartialEq, prost::Message)]
pub struct EndpointRecord {
    #[prost(string, tag = "1")]
    pub listener: String,
    #[prost(string, tag = "2")]
    pub protocol: String,
    #[prost(string, tag = "3")]
    pub host: String,
    #[prost(uint32, tag = "4")]
    pub port: u32,
}

#[derive(Clone, PartialEq, prost::Message)]
pub struct TopicRecord {
    /// 16 bytes.
    #[prost(bytes = "vec", tag = "1")]
    pub id: Vec<u8>,
    #[prost(string, tag = "2")]
    pub name: String,
    #[prost(message, repeated, tag = "3")]
    pub partitions: Vec<PartitionRecord>,
    #[prost(btree_map = "string, string", tag = "4")]
    pub configs: BTreeMap<String, String>,
    #[prost(bool, tag = "5")]
    pub is_pinned: bool,
    #[prost(message, optional, boxed, tag = "6")]
    pub remote: Option<Box<RemoteTopic>>,
    #[prost(message, optional, boxed, tag = "7")]
    pub deletion: Option<Box<Deletion>>,
}

#[derive(Clone, PartialEq, prost::Message)]
pub struct PartitionRecord {
    #[prost(uint64, tag = "1")]
    pub group: u64,
    #[prost(int32, repeated, tag = "2")]
    pub replicas: Vec<BrokerId>,
    #[prost(int32, repeated, tag = "3")]
    pub created: Vec<BrokerId>,
    /// The raft peer ID of each of `replicas`.
    #[prost(uint64, repeated, tag = "4")]
    pub peers: Vec<u64>,
    /// The highest peer ID ever assigned in this partition.
    #[prost(uint64, tag = "5")]
    pub last_peer: u64,
    /// The members of `replicas` that a reassignment is adding and removing.
    #[prost(int32, repeated, tag = "6")]
    pub adding: Vec<BrokerId>,
    #[prost(int32, repeated, tag = "7")]
    pub removing: Vec<BrokerId>,
    /// Whether the partition still has its initial replicas.
    #[prost(bool, tag = "8")]
    pub is_original: bool,
    #[prost(message, repeated, tag = "9")]
    pub unclean_elections: Vec<UncleanElectionRecord>,
}

#[derive(Clone, PartialEq, prost::Message)]
pub struct ReplicasCreated {
    #[prost(int32, tag = "1")]
    pub broker: BrokerId,
    #[prost(message, repeated, tag = "2")]
    pub topics: Vec<TopicReplicas>,
}

#[derive(Clone, PartialEq, prost::Message)]
pub struct PartitionReassigned {
    #[prost(bytes = "vec", tag = "1")]
    pub id: Vec<u8>,
    #[prost(uint32, tag = "2")]
    pub partition: u32,
    /// The new assignment. A reassignment ignores its `created` list and keeps the existing one.
    #[prost(message, optional, tag = "3")]
    pub assignment: Option<PartitionRecord>,
    /// An administrator chose the brokers, which pins the topic.
    #[prost(bool, tag = "4")]
    pub is_manual: bool,
}

#[derive(Clone, PartialEq, prost::Message)]
pub struct PartitionElected {
    #[prost(bytes = "vec", tag = "1")]
    pub id: Vec<u8>,
    #[prost(uint32, tag = "2")]
    pub partition: u32,
    #[prost(message, optional, tag = "3")]
    pub assignment: Option<PartitionRecord>,
    /// Present if the partition continues from the bucket.
    #[prost(message, optional, tag = "4")]
    pub bucket: Option<BucketSource>,
}

#[derive(Clone, PartialEq, prost::Message)]
pub struct TopicReplicas {
    #[prost(bytes = "vec", tag = "1")]
    pub id: Vec<u8>,
    #[prost(uint32, repeated, tag = "2")]
    pub partitions: Vec<u32>,
}

#[derive(Clone, PartialEq, prost::Message)]
pub struct TopicDeleted {
    #[prost(bytes = "vec", tag = "1")]
    pub id: Vec<u8>,
    /// Present if the topic is kept.
    #[prost(message, optional, tag = "2")]
    pub deletion: Option<Deletion>,
    /// The topic's objects in the bucket may be deleted without the usual delay.
    #[prost(bool, tag = "3")]
    pub is_purge: bool,
}

#[derive(Clone, PartialEq, prost::Message)]
pub struct PartitionsAdded {
    #[prost(bytes = "vec", tag = "1")]
    pub id: Vec<u8>,
    #[prost(message, repeated, tag = "2")]
    pub partitions: Vec<PartitionRecord>,
    /// An administrator chose the brokers, which pins the topic.
    #[prost(bool, tag = "3")]
    pub is_manual: bool,
}

#[derive(Clone, PartialEq, prost::Message)]
pub struct ConfigsChanged {
    #[prost(oneof = "ResourceRecord", tags = "1, 2, 3, 4, 20")]
    pub resource: Option<ResourceRecord>,
    #[prost(btree_map = "string, string", tag = "5")]
    pub set: BTreeMap<String, String>,
    #[prost(string, repeated, tag = "6")]
    pub removed: Vec<String>,
}

impl ConfigsChanged {
    pub(super) fn apply_to(&self, configs: &mut BTreeMap<String, String>) {
        for name in &self.removed {
            configs.remove(name);
        }
        configs.extend(self.set.clone());
    }
}

#[derive(Clone, PartialEq, prost::Oneof)]
pub enum ResourceRecord {
    /// The id of a topic.
    #[prost(bytes = "vec", tag = "1")]
    Topic(Vec<u8>),
    #[prost(int32, tag = "2")]
    Broker(BrokerId),
    /// The cluster-wide default for all brokers.
    #[prost(bool, tag = "3")]
    AllBrokers(bool),
    #[prost(string, tag = "4")]
    Group(String),
    /// A client metrics subscription (KIP-714).
    #[prost(string, tag = "20")]
    ClientMetrics(String),
}

#[derive(Clone, PartialEq, prost::Message)]
pub struct ProducerIdsAllocated {
    #[prost(int64, tag = "1")]
    pub next: i64,
}

/// A snapshot of the whole metadata image.
#[derive(Clone, PartialEq, prost::Message)]
pub struct MetadataSnapshot {
    /// The value of [`MetadataSnapshot::FORMAT`] in the release that wrote it.
    #[prost(uint32, tag = "1")]
    pub format: u32,
    #[prost(message, repeated, tag = "2")]
    pub brokers: Vec<BrokerRecord>,
    #[prost(message, repeated, tag = "3")]
    pub topics: Vec<TopicRecord>,
    /// Configs of all resources except topics, whose configs are in their `TopicRecord`.
    #[prost(message, repeated, tag = "4")]
    pub configs: Vec<ConfigsChanged>,
    #[prost(int64, tag = "5")]
    pub next_producer_id: i64,
    #[prost(uint64, tag = "6")]
    pub next_group: u64,
    #[prost(uint64, tag = "7")]
    pub version: u64,
    #[prost(message, repeated, tag = "20")]
    pub quotas: Vec<EntityQuotas>,
    #[prost(btree_map = "string, int32", tag = "21")]
    pub features: BTreeMap<String, i32>,
    #[prost(message, repeated, tag = "22")]
    pub acls: Vec<AclRecord>,
    #[prost(message, optional, tag = "23")]
    pub scram: Option<ScramChanged>,
    /// The objects that each tenant owns, by principal.
    #[prost(btree_map = "string, message", tag = "25")]
    pub owners: BTreeMap<String, OwnerRecord>,
    #[prost(message, repeated, tag = "26")]
    pub tokens: Vec<DelegationToken>,
    #[prost(message, repeated, tag = "27")]
    pub promotions: Vec<PromotionRecord>,
    /// Metadata replicas that a cluster recovery declared permanently lost. They may never rejoin.
    #[prost(uint64, repeated, tag = "40")]
    pub fenced_replicas: Vec<u64>,
    /// Brokers that only become metadata voters when an operator requests it.
    #[prost(int32, repeated, tag = "41")]
    pub excluded_from_voting: Vec<BrokerId>,
    #[prost(btree_map = "int32, message", tag = "42")]
    pub replaced_replicas: BTreeMap<BrokerId, ReplacedReplicas>,
    /// The brokers that are not active.
    #[prost(message, repeated, tag = "43")]
    pub broker_states: Vec<BrokerStateRecord>,
    #[prost(int32, repeated, tag = "44")]
    pub demoted_brokers: Vec<BrokerId>,
    #[prost(message, optional, tag = "50")]
    pub last_rewind: Option<RewindRecord>,
    #[prost(message, optional, tag = "51")]
    pub remote: Option<RemoteStorageState>,
}

impl MetadataSnapshot {
    pub const FORMAT: u32 = 3;
}
