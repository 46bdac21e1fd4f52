//! Manual changes to the voters of the metadata quorum (KIP-853). Otherwise the active controller
//! chooses the voters automatically.
//!
//! As in Kafka, a voter is identified by its broker id and the id of its metadata directory. A
//! request aimed at a broker's old disk therefore cannot remove the replica on its new disk.
//!
//! **Invariant:** a manually removed voter is not promoted automatically until it is added manually
//! again. The exclusion is written to the metadata before the voter is demoted.

use super::Quorum;
use crate::members::{has_live_majority, is_caught_up, single};
use millrace_common::ports::PeerId;
use millrace_metadata::{self as metadata, Broker, BrokerId, MetadataCommand};
use millrace_raft::{MembershipChangeError, RaftError, RaftRole, RaftStatus};
use millrace_rpc::{Request, kinds};
use raft::eraftpb::ConfChangeType;
use serde::{Deserialize, Serialize};
use std::time::Duration;
use tokio::time::Instant;
use uuid::Uuid;

/// How long a change that fails temporarily is retried. Kafka tries only once.
const RETRY_TIMEOUT: Duration = Duration::from_secs(10);

/// The timeout for one attempt, and the delay before the next.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
const RETRY_BACKOFF: Duration = Duration::from_millis(100);

/// Identifies a metadata replica the way Kafka does.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct VoterKey {
    pub broker: BrokerId,
    pub directory: Uuid,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum VoterChange {
    Add(VoterKey),
    Remove(VoterKey),
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error, Serialize, Deserialize)]
pub enum VoterChangeError {
    #[error("broker {0} is already a voter")]
    Duplicate(BrokerId),
    #[error("broker {broker} with directory {directory} is not a voter; the voters are {voters}")]
    NotFound {
        broker: BrokerId,
        directory: String,
        voters: String,
    },
    #[error("{0}")]
    Invalid(String),
    /// A temporary failure. The change may succeed later.
    #[error("{0}")]
    Retriable(String),
    #[error("no active controller, or it is unreachable")]
    NotLeader,
}

/// Asks the active controller to add or remove a voter.
#[derive(Serialize, Deserialize)]
#[serde(transparent)]
pub(crate) struct ChangeVotersRequest {
    pub change: VoterChange,
}

impl Request for ChangeVotersRequest {
    const KIND: u16 = kinds::CHANGE_VOTERS;
    type Response = Result<(), VoterChangeError>;
}

impl Quorum {
    /// Adds or removes a voter. Temporary failures are retried for a while, but not past
    /// `deadline`.
    pub async fn change_voters(
        &self,
        change: VoterChange,
        deadline: Instant,
    ) -> Result<(), VoterChangeError> {
        let deadline = deadline.min(Instant::now() + RETRY_TIMEOUT);
        loop {
            let rejection = match self.try_change_voters(change).await {
                Err(rejection @ (VoterChangeError::Retriable(_) | VoterChangeError::NotLeader)) => {
                    rejection
                }
                result => return result,
            };
            if Instant::now() + RETRY_BACKOFF >= deadline {
                return Err(rejection);
            }
            tokio::time::sleep(RETRY_BACKOFF).await;
        }
    }

    async fn try_change_voters(&self, change: VoterChange) -> Result<(), VoterChangeError> {
        let metadata = &self.context.metadata;
        let status = metadata.status().await.ok_or(VoterChangeError::NotLeader)?;
        if status.role == RaftRole::Leader {
            return self.change_voters_as_leader(change).await;
        }
        let leader = self
            .routes
            .broker_of(status.leader)
            .ok_or(VoterChangeError::NotLeader)?;
        let response = self
            .context
            .peers
            .call(leader, &ChangeVotersRequest { change }, REQUEST_TIMEOUT)
            .await;
        response.unwrap_or(Err(VoterChangeError::NotLeader))
    }

    /// Applies a voter change. Fails unless this broker is the active controller.
    pub(crate) async fn change_voters_as_leader(
        &self,
        change: VoterChange,
    ) -> Result<(), VoterChangeError> {
        let metadata = &self.context.metadata;
        let status = metadata
            .status()
            .await
            .filter(|status| status.role == RaftRole::Leader)
            .ok_or(VoterChangeError::NotLeader)?;

        let image = metadata.image();
        let voters: Vec<(PeerId, VoterKey)> = status
            .membership
            .voters
            .iter()
            .filter_map(|peer| {
                let mut brokers = image.brokers.values();
                let broker = brokers.find(|broker| broker.metadata_replica == *peer)?;
                Some((*peer, key(broker)))
            })
            .collect();

        let (broker, is_excluded, single) = match change {
            VoterChange::Add(new) => {
                if voters.iter().any(|(_, voter)| voter.broker == new.broker) {
                    return Err(VoterChangeError::Duplicate(new.broker));
                }
                if image.broker_state(new.broker) == metadata::BrokerState::Draining {
                    let reason =
                        format!("broker {} is being drained: cancel that first", new.broker);
                    return Err(VoterChangeError::Invalid(reason));
                }
                let registered = image.brokers.get(&new.broker);
                let replica =
                    self.check_can_vote(registered.map(|registered| &**registered), new, &status)?;
                let single = single(ConfChangeType::AddNode, replica);
                (new.broker, false, single)
            }
            VoterChange::Remove(old) => {
                let replica = voter_to_remove(&voters, old, status.membership.voters.len())?;
                self.check_majority_without(replica, old.broker, &status)?;
                // The replica stays a learner, like that of every other broker.
                let single = single(ConfChangeType::AddLearnerNode, replica);
                (old.broker, true, single)
            }
        };

        let command = MetadataCommand::ExcludeFromVoting {
            broker,
            is_excluded,
        };
        metadata
            .submit(command)
            .await
            .map_err(from_metadata_error)?;
        self.change_members(vec![single])
            .await
            .map_err(from_membership_error)?;
        tracing::info!(?change, "metadata quorum voters changed manually");
        Ok(())
    }

    fn check_majority_without(
        &self,
        replica: PeerId,
        broker: BrokerId,
        status: &RaftStatus,
    ) -> Result<(), VoterChangeError> {
        let mut remaining = status.membership.voters.clone();
        remaining.retain(|voter| *voter != replica);
        let is_up = |peer| peer == status.peer || self.liveness.is_replica_connected(peer);
        if has_live_majority(&remaining, is_up) {
            return Ok(());
        }
        remaining.retain(|voter| !is_up(*voter));
        let down = remaining
            .iter()
            .filter_map(|voter| self.routes.broker_of(*voter));
        Err(VoterChangeError::Invalid(format!(
            "without the vote of broker {broker}, the metadata quorum would have no majority: \
             first start or remove the voters that are down, {:?}",
            Vec::from_iter(down)
        )))
    }

    fn check_can_vote(
        &self,
        registered: Option<&Broker>,
        new: VoterKey,
        status: &RaftStatus,
    ) -> Result<PeerId, VoterChangeError> {
        let VoterKey { broker, directory } = new;
        let retriable = |reason: String| Err(VoterChangeError::Retriable(reason));
        let Some(registered) = registered.filter(|registered| key(registered) == new) else {
            let directory = millrace_wire::uuid::to_text(directory);
            return retriable(format!(
                "no broker {broker} with directory {directory} has joined the cluster: start it \
                 first"
            ));
        };
        let replica = registered.metadata_replica;
        let Some(is_controller) = self.liveness.is_controller(broker) else {
            return retriable(format!("broker {broker} is down"));
        };
        if !is_controller {
            return Err(VoterChangeError::Invalid(format!(
                "broker {broker} lacks the controller role: set process.roles=broker,controller in \
                 its configuration"
            )));
        }
        let progress = status
            .progress
            .iter()
            .find(|replica_progress| replica_progress.peer == replica);
        if progress.is_some_and(|replica_progress| is_caught_up(replica_progress, status)) {
            Ok(replica)
        } else {
            retriable(format!(
                "broker {broker} has not caught up with the metadata log yet"
            ))
        }
    }
}

fn key(broker: &Broker) -> VoterKey {
    VoterKey {
        broker: broker.id,
        directory: broker.metadata_directory,
    }
}

fn voter_to_remove(
    voters: &[(PeerId, VoterKey)],
    old: VoterKey,
    count: usize,
) -> Result<PeerId, VoterChangeError> {
    let text = |key: &VoterKey| {
        let directory = millrace_wire::uuid::to_text(key.directory);
        format!("{} with directory {directory}", key.broker)
    };
    match voters.iter().find(|(_, voter)| *voter == old) {
        Some(_) if count == 1 => Err(VoterChangeError::Invalid(format!(
            "broker {} is the only voter: add another one first",
            old.broker
        ))),
        Some((replica, _)) => Ok(*replica),
        None => {
            let voters: Vec<String> = voters.iter().map(|(_, voter)| text(voter)).collect();
            Err(VoterChangeError::NotFound {
                broker: old.broker,
                directory: millrace_wire::uuid::to_text(old.directory),
                voters: voters.join(", "),
            })
        }
    }
}

fn from_metadata_error(error: metadata::MetadataError) -> VoterChangeError {
    match error {
        RaftError::Rejected(rejection) => VoterChangeError::Invalid(rejection.to_string()),
        RaftError::NotLeader { .. } | RaftError::Transferring { .. } => VoterChangeError::NotLeader,
        other => VoterChangeError::Retriable(other.to_string()),
    }
}

fn from_membership_error(error: RaftError<MembershipChangeError>) -> VoterChangeError {
    match error {
        RaftError::Rejected(MembershipChangeError::Invalid(reason)) => {
            VoterChangeError::Invalid(reason)
        }
        RaftError::NotLeader { .. } | RaftError::Transferring { .. } => VoterChangeError::NotLeader,
        other => VoterChangeError::Retriable(other.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::assert_matches;

    fn key(broker: BrokerId, directory: u128) -> VoterKey {
        let directory = Uuid::from_u128(directory);
        VoterKey { broker, directory }
    }

    #[test]
    fn voter_is_identified_by_id_and_directory() {
        let voters = [(PeerId(70), key(1, 7)), (PeerId(80), key(2, 8))];
        assert_eq!(voter_to_remove(&voters, key(2, 8), 2), Ok(PeerId(80)));
        for unknown in [key(2, 7), key(3, 8)] {
            let result = voter_to_remove(&voters, unknown, 2);
            assert_matches!(result, Err(VoterChangeError::NotFound { .. }));
        }
    }

    #[test]
    fn last_voter_cannot_be_removed() {
        let result = voter_to_remove(&[(PeerId(70), key(1, 7))], key(1, 7), 1);
        assert_matches!(result, Err(VoterChangeError::Invalid(_)));
    }
}
