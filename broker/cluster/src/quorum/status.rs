//! The status of the metadata quorum, as seen locally and by the active controller.

use super::Quorum;
use millrace_common::ports::{Index, PeerId, Term};
use millrace_metadata::BrokerId;
use millrace_raft::RaftRole;
use millrace_rpc::{Request, kinds};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::time::Duration;

/// How long the active controller may take to respond.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);

/// Asks for the view of the active controller. Any other node responds with `None`.
#[derive(Serialize, Deserialize)]
pub(crate) struct DescribeQuorumRequest;

impl Request for DescribeQuorumRequest {
    const KIND: u16 = kinds::DESCRIBE_QUORUM;
    type Response = Option<QuorumDescription>;
}

/// The active controller's view of the metadata quorum.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct QuorumDescription {
    pub leader: BrokerId,
    pub term: Term,
    pub commit: Index,
    pub replicas: Vec<QuorumReplica>,
}

/// The status of one metadata replica.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct QuorumReplica {
    pub replica: PeerId,
    /// `None` if no known broker hosts the replica.
    pub broker: Option<BrokerId>,
    pub is_voter: bool,
    /// The last log index that the replica is known to have.
    pub matched: Index,
    pub is_up: bool,
}

/// The local replica's view of the metadata quorum.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LocalQuorumStatus {
    pub is_leader: bool,
    pub term: Term,
    // applied <= commit
    pub commit: Index,
    pub applied: Index,
    pub voters: usize,
    /// The number of voters whose brokers are up.
    pub voters_up: usize,
    /// The estimate that `millrace.metadata.max.bytes` limits.
    pub image_bytes: usize,
}

impl Quorum {
    /// Returns the local view of the quorum, or `None` if the local replica's status is
    /// unavailable.
    pub async fn local_quorum_status(&self) -> Option<LocalQuorumStatus> {
        let metadata = &self.context.metadata;
        let status = metadata.status().await?;
        let voters = status.membership.voters.iter().copied();
        let alive =
            voters.filter(|peer| *peer == status.peer || self.liveness.is_replica_connected(*peer));
        Some(LocalQuorumStatus {
            is_leader: status.role == RaftRole::Leader,
            term: status.term,
            commit: status.commit,
            applied: status.applied,
            voters: status.membership.voters.len(),
            voters_up: alive.count(),
            image_bytes: metadata.image().usage.bytes(),
        })
    }

    /// Returns the active controller, as far as the local replica knows.
    pub async fn known_leader(&self) -> Option<BrokerId> {
        let status = self.context.metadata.status().await?;
        self.routes.broker_of(status.leader)
    }

    /// Returns the active controller's view of the quorum, or `None` if there is no active
    /// controller or it is unreachable.
    pub async fn describe_quorum(&self) -> Option<QuorumDescription> {
        let metadata = &self.context.metadata;
        let status = metadata.status().await?;
        if status.role == RaftRole::Leader {
            return self.describe_quorum_as_leader().await;
        }
        let leader = self.routes.broker_of(status.leader)?;
        let response = self
            .context
            .peers
            .call(leader, &DescribeQuorumRequest, REQUEST_TIMEOUT)
            .await;
        response.ok()?
    }

    pub(crate) async fn describe_quorum_as_leader(&self) -> Option<QuorumDescription> {
        let status = self.context.metadata.status().await?;
        if status.role != RaftRole::Leader {
            return None;
        }
        let hosts = BTreeMap::from_iter(self.routes.members());
        let replicas = status.progress.iter().map(|progress| {
            let broker = hosts.get(&progress.peer).copied();
            QuorumReplica {
                replica: progress.peer,
                broker,
                is_voter: progress.is_voter,
                matched: progress.matched,
                is_up: broker.is_some_and(|id| self.liveness.is_up(id)),
            }
        });
        Some(QuorumDescription {
            leader: self.context.me,
            term: status.term,
            commit: status.commit,
            replicas: replicas.collect(),
        })
    }
}
