//! The cluster metadata: brokers, topics, configs, producer ID blocks, quotas, ACLs, SCRAM
//! credentials and delegation tokens, replicated by a dedicated raft group (the metadata quorum).
//!
//! The active controller validates each [`MetadataCommand`] against its state, including
//! uncommitted proposals, and turns it into a [`change::MetadataChange`]. Every replica applies
//! that change to its [`MetadataImage`]. Readers hold an immutable image and never block.
//!
//! This layer knows nothing about Kafka requests. Callers validate config values before they submit
//! a command.

pub mod acls;
mod adoption;
pub mod backup;
mod broker_state;
pub mod change;
pub mod chunked_vec;
mod command;
mod controller_settings;
mod decide;
pub mod deleted;
pub mod features;
mod handle;
mod image;
mod limits;
mod machine;
mod owners;
mod placement;
mod promotions;
mod quotas;
pub mod remote;
mod requester;
mod rewind;
mod scram;
mod tokens;
mod topics;
mod unclean_election;
mod usage;

pub use adoption::Adoption;
pub use broker_state::BrokerState;
pub use chunked_vec::ChunkedVec;
pub use command::{
    MetadataCommand, MetadataOutput, MetadataRejection, NewTopic, Placement, ReplicasByTopic,
};
pub use controller_settings::{ControllerSettings, MisplacedSetting};
pub use decide::preview;
pub use handle::{CommandResponse, ForwardFn, MetadataError, MetadataHandle, StatusFn, SubmitFn};
pub use image::{Broker, ConfigResource, Endpoint, MetadataImage, Partition, Topic};
pub use image::{INTERNAL_TOPICS, is_internal};
pub use limits::{MAX_COMMAND_BYTES, MetadataLimits};
pub use machine::{MetadataFault, MetadataStateMachine};
pub use millrace_config::PREFERRED_LEADER_RACKS;
pub use owners::{OwnedUsage, Owners};
pub use placement::PlacementRejection;
pub use placement::check_one as check_assignment;
pub use placement::preferred_leader_racks;
pub use promotions::{PromotionRecord, Promotions};
pub use quotas::{EntityQuotas, NameRecord as QuotaNameRecord};
pub use quotas::{QuotaAlteration, QuotaEntity, QuotaName, QuotaValues, Quotas};
pub use requester::{CommitObserver, CommittedChange, Requester};
pub use rewind::{Rewind, RewindMode, RewindRecord, first_producer_id_after, first_term_after};
pub use scram::{ScramChanged, ScramCredentials, ScramLogin, ScramRecord};
pub use tokens::{DelegationToken, DelegationTokens, TokenCommand, TokensChanged};
pub use topics::Topics;
pub use unclean_election::{
    BucketSource, ElectionRequest, ElectionSource, UncleanElection, UncleanElectionRecord,
    shared_end,
};
pub use usage::ImageUsage;

use millrace_common::ports::RaftGroupId;

/// The ID of the metadata raft group. Partition groups are numbered from 1.
pub const GROUP: RaftGroupId = RaftGroupId(0);

/// The name of Kafka's metadata topic. It is reserved and cannot be used for a regular topic.
pub const TOPIC: &str = "__cluster_metadata";

/// A broker's `node.id`. Zero is a valid ID.
pub type BrokerId = i32;

/// The number of producer IDs that a broker allocates at a time, the same as in Kafka.
pub const PRODUCER_ID_BLOCK: i64 = 1_000;
