//! Administrative operations, implemented as methods on [`Client`](crate::Client).
//!
//! Retriable errors are retried until `api_timeout` expires. Results are per topic, partition or
//! resource wherever the protocol reports them that way.

mod acl_types;
mod acls;
mod appends;
mod authorized;
mod balancer;
mod batch;
mod cluster;
mod configs;
mod delegation_tokens;
pub(crate) mod group_offsets;
pub(crate) mod groups;
mod mirrors;
mod offsets;
pub mod placement;
mod principals;
mod producers;
pub(crate) mod quorum;
mod quotas;
mod replicas;
mod restore_points;
mod scram;
mod share_groups;
mod streams_groups;
#[cfg(test)]
mod tests;
mod topics;
mod transactions;
mod undo;

pub use acl_types::{
    AclBinding, AclEntry, AclFilter, AclOperation, AclPermission, AclResourceType, PatternType,
    ResourcePattern,
};
pub use authorized::AuthorizedOperations;
pub use balancer::{BalancerDescription, BalancerNode, BrokerState, PlannedMove};
pub use cluster::{ClusterDescription, DescribedBroker, LogDir, LogDirReplica};
pub use configs::{
    AlterConfig, ConfigEntry, ConfigResource, ConfigSource, ConfigSynonym, ResourceType,
};
pub use delegation_tokens::{DelegationToken, KafkaPrincipal};
pub use group_offsets::CommittedOffset;
pub use groups::{
    ConsumerGroupEpochs, ConsumerMember, Coordinator, DescribedGroup, GroupFilter, GroupMember,
    GroupState, ListedGroup, MemberRef,
};
pub use mirrors::{DescribedMirror, MirrorAppend, MirrorChange, are_different_topics};
pub use offsets::{FoundOffset, OffsetSpec};
pub use principals::DescribedCaller;
pub use producers::{AbortMarker, ActiveProducer};
pub use quorum::{Feature, Features, Quorum, QuorumReplica, RaftVoter, UpgradeType, VoterEndpoint};
pub use quotas::{QuotaChange, QuotaEntity, QuotaMatch};
pub use replicas::{ElectionType, Reassignment};
pub use restore_points::{RestorePoint, RestorePoints};
pub use scram::{ScramChange, ScramIterations};
pub use share_groups::{DescribedShareGroup, SHARE_GROUP_TYPE, ShareOffset, ShareOffsets};
pub use streams_groups::{
    DescribedStreamsGroup, STREAMS_GROUP_TYPE, StreamsMember, TaskAssignment, TaskSet,
};
pub use topics::{NewPartitions, NewTopic, TopicRef};
pub use transactions::{DescribedTransaction, ListedTransaction, TransactionFilter};
pub use undo::{DeletedTopic, DeletedTopics, OffsetSave, SaveCause};

use crate::Error;
use crate::client::{Client, TopicSelection};
use crate::connection::Connection;
use std::time::Duration;

impl Client {
    /// Returns a connection to the broker that the metadata names as controller, which may forward
    /// requests to the real one. Falls back to any broker if none is named.
    async fn controller(&self) -> Result<Connection, Error> {
        if self.metadata().controller.is_none() {
            self.refresh(TopicSelection::None, false).await?;
        }
        match self.metadata().controller {
            Some(id) => self.broker(id).await,
            None => self.any_broker().await,
        }
    }
}

/// Converts a timeout to the protocol's 32-bit milliseconds, saturating.
pub(crate) fn millis(timeout: Duration) -> i32 {
    i32::try_from(timeout.as_millis()).unwrap_or(i32::MAX)
}
