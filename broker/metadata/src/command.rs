//! Metadata commands, their outputs and their rejections.

use super::acls::{Acl, AclFilter};
use super::deleted::{KeptTopics, RemovalCause, SoftDeletion, TopicSize};
use super::features::FeatureUpdate;
use super::image::{Broker, ConfigResource, Partition, Topic};
use super::quotas::QuotaAlteration;
use super::remote::{RemoteChange, RemoteTopic};
use super::scram::ScramChanged;
use super::tokens::TokenCommand;
use super::{Adoption, BrokerId, BrokerState, ElectionRequest, Requester, placement};
use millrace_common::ports::{PeerId, Term};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use uuid::Uuid;

/// Replicas of one broker: the peer ID of each, by topic ID and partition. A command about them may
/// be delayed until a partition has another replica on that broker, to which it must not apply.
pub type ReplicasByTopic = BTreeMap<Uuid, BTreeMap<u32, PeerId>>;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum MetadataCommand {
    /// Registers a broker and its endpoints. Idempotent.
    RegisterBroker(Broker),
    /// Rejected while the broker holds replicas.
    UnregisterBroker(BrokerId),
    SetBrokerStates {
        brokers: BTreeSet<BrokerId>,
        state: BrokerState,
    },
    /// Sets whether brokers lead only where no other replica can.
    SetDemotions {
        brokers: BTreeSet<BrokerId>,
        is_demoted: bool,
    },
    /// Records whether all log directories of a broker are cordoned.
    SetLogDirsCordoned {
        broker: BrokerId,
        is_cordoned: bool,
    },
    /// Sets whether a broker only becomes a metadata voter when an operator requests it.
    ExcludeFromVoting {
        broker: BrokerId,
        is_excluded: bool,
    },
    /// Records the initial feature levels if there are none. Every broker submits it before it
    /// registers.
    BootstrapFeatures(BTreeMap<String, i32>),
    UpdateFeatures {
        /// The broker to name in error messages.
        controller: BrokerId,
        updates: Vec<FeatureUpdate>,
    },
    CreateTopic(NewTopic),
    /// Deletes a live topic without keeping it.
    DeleteTopic(Uuid),
    SoftDeleteTopic(SoftDeletion),
    /// Removes a topic together with its objects in the bucket. `is_kept` says whether the caller
    /// expects a deleted topic or a live one. A mismatch is rejected, so that a purge cannot hit a
    /// topic that has just been undeleted.
    PurgeTopic {
        id: Uuid,
        is_kept: bool,
    },
    UndeleteTopic {
        id: Uuid,
        name: String,
        /// The topic to delete in the same step, if it still has the name.
        replaced: Option<SoftDeletion>,
    },
    /// Reports a broker's part of each kept topic's size, with the version of its deletion.
    MeasureKeptTopics {
        broker: BrokerId,
        sizes: BTreeMap<Uuid, (u64, TopicSize)>,
    },
    RemoveKeptTopics {
        topics: KeptTopics,
        cause: RemovalCause,
    },
    AddPartitions {
        id: Uuid,
        /// The new total number of partitions.
        total: u32,
        placement: Placement,
    },
    ChangeConfigs {
        resource: ConfigResource,
        /// `None` removes the setting.
        changes: BTreeMap<String, Option<String>>,
    },
    /// Records that a broker has created these replicas. From then on, a missing replica is treated
    /// as lost rather than new.
    MarkCreated {
        broker: BrokerId,
        topics: ReplicasByTopic,
    },
    /// Records that a broker has permanently lost these replicas. It creates new ones, which join
    /// their groups and are rebuilt from the other replicas.
    ReplaceReplicas {
        broker: BrokerId,
        topics: ReplicasByTopic,
    },
    /// Reassigns a partition to these brokers, preferred leader first. `None` cancels the
    /// reassignment in progress.
    Reassign {
        id: Uuid,
        partition: u32,
        replicas: Option<Vec<BrokerId>>,
    },
    /// A reassignment by the balancer. It does not pin the topic, and is rejected unless the
    /// partition's replicas and the topic's pin are still as they were when it was planned.
    MovePartition {
        id: Uuid,
        partition: u32,
        is_pinned: bool,
        from: Vec<BrokerId>,
        to: Vec<BrokerId>,
    },
    SetTopicPin {
        id: Uuid,
        is_pinned: bool,
    },
    /// Records that a topic was promoted from the source's topic with this ID. `None` forgets the
    /// promotion, because the topic follows a source again.
    SetPromotion {
        topic: String,
        source_id: Option<Uuid>,
    },
    /// Completes a reassignment once the partition's raft group consists of the target `peers`.
    EndReassignment {
        id: Uuid,
        partition: u32,
        peers: Vec<PeerId>,
        /// The partition's `last_peer` as its leader saw it. A delayed command thus has no effect
        /// after the target has changed, even if it has changed back.
        last_peer: PeerId,
    },
    /// Gives a partition one voter, and replaces all its other replicas. Rejected unless the
    /// partition is still as it was `surveyed`.
    ElectUncleanLeader {
        surveyed: Box<Partition>,
        election: Box<ElectionRequest>,
    },
    /// Replaces all replicas of a mirror's partition with empty ones, whose terms exceed `term`.
    /// Rejected unless `leader`, the peer that has frozen the log, is still one of them.
    DiscardPartition {
        id: Uuid,
        partition: u32,
        leader: PeerId,
        term: Term,
    },
    /// Makes a stray replica the only voter of its partition, and replaces all other replicas.
    AdoptStray(Box<Adoption>),
    /// Allocates a block of [`super::PRODUCER_ID_BLOCK`] unique producer IDs.
    AllocateProducerIds,
    /// Applies all of the alterations atomically.
    ChangeQuotas(Vec<QuotaAlteration>),
    /// Adds the ACLs that do not exist yet.
    CreateAcls(Vec<Acl>),
    DeleteAcls(Vec<AclFilter>),
    ChangeScram(ScramChanged),
    /// Creates the cluster's first users. It has no effect if the cluster has ever had one, so
    /// restarting or reformatting a broker never restores a deleted user.
    BootstrapScram(ScramChanged),
    ChangeTokens(TokenCommand),
    /// Creates a topic whose records come from the bucket.
    RestoreTopic(NewTopic, Box<RemoteTopic>),
    ChangeRemote(RemoteChange),
    /// Continues the producer IDs at this value or later, so that they differ from those in a
    /// restored cluster's records.
    SkipProducerIds(i64),
    /// A command on behalf of a client.
    Requested(Box<Requester>, Box<MetadataCommand>),
}

impl MetadataCommand {
    pub fn requested_by(self, requester: Requester) -> MetadataCommand {
        MetadataCommand::Requested(Box::new(requester), Box::new(self))
    }

    /// Returns the command that completes the reassignment which `current` has in progress.
    pub fn end_reassignment(id: Uuid, partition: u32, current: &Partition) -> MetadataCommand {
        MetadataCommand::EndReassignment {
            id,
            partition,
            peers: current.target_members().map(|(peer, _)| peer).collect(),
            last_peer: current.last_peer,
        }
    }
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct NewTopic {
    pub name: String,
    /// Generated by the caller, because the state machine must be deterministic.
    pub id: Uuid,
    pub partitions: u32,
    pub placement: Placement,
    pub configs: BTreeMap<String, String>,
}

/// How the replicas of new partitions are assigned to brokers.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Placement {
    /// The controller assigns them. When partitions are added to a topic, `seed` chooses the first
    /// broker.
    Automatic {
        replicas: u16,
        seed: u64,
        /// Brokers that are down. They only get a replica if there are too few other brokers, and
        /// are never the preferred leader.
        down: BTreeSet<BrokerId>,
    },
    /// The caller lists the replicas of each partition, preferred leader first.
    Manual(Vec<Vec<BrokerId>>),
}

impl Placement {
    pub fn automatic(replicas: u16, seed: u64) -> Placement {
        Placement::Automatic {
            replicas,
            seed,
            down: BTreeSet::new(),
        }
    }
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum MetadataOutput {
    Done,
    Topic(Arc<Topic>),
    /// The first ID of the allocated block.
    ProducerIds(i64),
    /// The ACLs that each filter matched.
    DeletedAcls(Vec<Vec<Acl>>),
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error, Serialize, Deserialize)]
pub enum MetadataRejection {
    #[error("this replica is not the leader in term {term}")]
    NotLeader { term: Term },
    #[error("Topic '{0}' already exists.")]
    TopicExists(String),
    #[error(
        "topic name '{name}' collides with the existing topic '{other}', because metric names do \
         not distinguish '.' from '_'"
    )]
    TopicCollides { name: String, other: String },
    #[error("the topic or partition does not exist")]
    UnknownTopic,
    #[error("the partition is not being reassigned")]
    NoReassignment,
    #[error("the partition's replicas changed during the election: try again")]
    PartitionChanged,
    #[error("the partition cannot be copied again, because {0}")]
    CannotDiscard(String),
    /// Replicas created after a reassignment wait to be filled by the existing ones, so a majority
    /// must exist first.
    #[error("the partition has not been created on a majority of its brokers yet: {0:?}")]
    NotCreated(Vec<BrokerId>),
    #[error("{0}")]
    InvalidPartitions(String),
    #[error(transparent)]
    Placement(#[from] placement::PlacementRejection),
    #[error("broker {0} is not registered")]
    UnknownBroker(BrokerId),
    #[error(
        "broker {broker} still holds {replicas} replica(s): run millrace-balancer.sh drain --brokers \
         {broker} first"
    )]
    HoldsReplicas { broker: BrokerId, replicas: usize },
    #[error(
        "node {broker} holds {replicas} replica(s), so it cannot become a dedicated controller: \
         restore its broker role, and drain it first"
    )]
    NeedsBrokerRole { broker: BrokerId, replicas: usize },
    #[error(
        "broker {0} was fenced when it was removed from the cluster: reformat its log directories"
    )]
    Fenced(BrokerId),
    #[error("{0}")]
    Feature(String),
    #[error(
        "this operation needs millrace.version level {required}, but the cluster is at level \
         {finalized}: upgrade all brokers, then run kafka-features.sh upgrade --feature \
         millrace.version={required}"
    )]
    FeatureNotFinalized { required: i16, finalized: i16 },
    #[error("the active controller runs an older release: upgrade it first")]
    ControllerTooOld,
    #[error("all producer IDs have been allocated")]
    ProducerIdsExhausted,
    /// The command is too large, or would grow the image beyond its limits.
    #[error("{0}")]
    LimitExceeded(String),
    #[error("topics cannot be deleted: delete.topic.enable is false on the active controller")]
    TopicDeletionDisabled,
    #[error("the delegation token does not exist")]
    UnknownToken,
    #[error("the delegation token has expired")]
    TokenExpired,
    #[error("the credential with which this connection logged in has been deleted")]
    RequesterRevoked,
    #[error(
        "topic '{0}' is protected from deletion; remove its setting {setting} first",
        setting = millrace_config::DELETION_PROTECTION
    )]
    DeletionProtected(String),
}
