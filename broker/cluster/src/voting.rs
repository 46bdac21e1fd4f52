//! Who votes on the metadata, where it is said by hand (KIP-853). All else is `founding.rs`'s to choose.
//!
//! A broker is known by its id and that of the directory that holds its replica of the metadata, as Kafka knows a controller: so nobody takes a vote
//! from a broker that has a new disk, and means the old one. **Invariant:** who was removed by hand is not chosen again before it is added by hand; that is
//! written down before its vote is taken.

use super::hub::{VOTERS, decode, encode};
use super::members::{is_close, single};
use super::{Cluster, Inner};
use millrace_metadata::{self as metadata, Broker, BrokerId, Command};
use millrace_common::ports::PeerId;
use millrace_raft::{ChangeRefusal, Failure, Role, Status};
use raft::eraftpb::ConfChangeType;
use serde::{Deserialize, Serialize};
use std::time::Duration;
use tokio::time::Instant;
use uuid::Uuid;

/// How long what cannot be done yet is tried: Kafka tries it once.
const TRYING: Duration = Duration::from_secs(10);

/// How long who leads may take for one try, and how long is waited for the next.
const PATIENCE: Duration = Duration::from_secs(5);
const AGAIN: Duration = Duration::from_millis(100);

/// A replica of the metadata, as Kafka knows it.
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
pub enum VoterRefusal {
    #[error("broker {0} votes already")]
    Duplicate(BrokerId),
    #[error("broker {broker} with directory {directory} is none of the voters, which are {voters}")]
    NotFound {
        broker: BrokerId,
        directory: String,
        voters: String,
    },
    #[error("{0}")]
    Invalid(String),
    /// It may be done later.
    #[error("{0}")]
    NotNow(String),
    #[error("nobody leads the metadata, or who does cannot be asked")]
    NotLeader,
}

impl Cluster {
    /// Returns when the change is made, or cannot be; what can only not be made yet is tried for a while, until `deadline` at most.
    pub async fn change_voters(
        &self,
        change: VoterChange,
        deadline: Instant,
    ) -> Result<(), VoterRefusal> {
        let deadline = deadline.min(Instant::now() + TRYING);
        loop {
            let refusal = match self.ask_for_voters(change).await {
                Err(refusal @ (VoterRefusal::NotNow(_) | VoterRefusal::NotLeader)) => refusal,
                done => return done,
            };
            if Instant::now() + AGAIN >= deadline {
                return Err(refusal);
            }
            tokio::time::sleep(AGAIN).await;
        }
    }

    async fn ask_for_voters(&self, change: VoterChange) -> Result<(), VoterRefusal> {
        let metadata = self.inner.metadata.get().ok_or(VoterRefusal::NotLeader)?;
        let status = metadata.status().await.ok_or(VoterRefusal::NotLeader)?;
        if status.role == Role::Leader {
            return self.inner.change_voters(change).await;
        }
        let leader = self.inner.broker_of(status.leader);
        let leader = leader.ok_or(VoterRefusal::NotLeader)?;
        let answer = self
            .peers()
            .ask(leader, VOTERS, encode(&change), PATIENCE)
            .await;
        let answer = answer.map_err(|_| VoterRefusal::NotLeader)?;
        decode(leader, &answer).unwrap_or(Err(VoterRefusal::NotLeader))
    }
}

impl Inner {
    /// Where this broker's replica leads the metadata.
    pub(super) async fn change_voters(&self, change: VoterChange) -> Result<(), VoterRefusal> {
        let metadata = self.metadata.get().ok_or(VoterRefusal::NotLeader)?;
        let status = metadata.status().await;
        let status = status.filter(|status| status.role == Role::Leader);
        let status = status.ok_or(VoterRefusal::NotLeader)?;
        let image = metadata.image();
        let voters = status.membership.voters.iter();
        let voters = voters.filter_map(|peer| {
            let mut brokers = image.brokers.values();
            let broker = brokers.find(|broker| broker.metadata_replica == *peer)?;
            Some((*peer, key(broker)))
        });
        let voters: Vec<(PeerId, VoterKey)> = voters.collect();
        let (broker, is_kept, single) = match change {
            VoterChange::Add(new) => {
                if voters.iter().any(|(_, voter)| voter.broker == new.broker) {
                    return Err(VoterRefusal::Duplicate(new.broker));
                }
                let known = image.brokers.get(&new.broker);
                let replica = self.able_to_vote(known.map(|known| &**known), new, &status)?;
                let single = single(ConfChangeType::AddNode, replica);
                (new.broker, false, single)
            }
            VoterChange::Remove(old) => {
                let replica = voter_to_remove(&voters, old, status.membership.voters.len())?;
                // It goes on learning, as all brokers do.
                let single = single(ConfChangeType::AddLearnerNode, replica);
                (old.broker, true, single)
            }
        };
        let keep = Command::KeepFromVoting { broker, is_kept };
        metadata.submit(keep).await.map_err(not_written)?;
        self.change_members(vec![single]).await.map_err(not_made)?;
        tracing::info!(?change, "who votes on the metadata was changed by hand");
        Ok(())
    }

    fn able_to_vote(
        &self,
        known: Option<&Broker>,
        new: VoterKey,
        status: &Status,
    ) -> Result<PeerId, VoterRefusal> {
        let VoterKey { broker, directory } = new;
        let not_now = |why: String| Err(VoterRefusal::NotNow(why));
        let Some(known) = known.filter(|known| key(known) == new) else {
            let directory = millrace_wire::uuid::to_text(directory);
            return not_now(format!(
                "no broker {broker} with directory {directory} has joined the cluster: start it first"
            ));
        };
        let replica = known.metadata_replica;
        let is_controller = match self.up().get(&broker) {
            Some(about) => about.is_controller,
            None if broker == self.me => self.is_controller,
            None => return not_now(format!("broker {broker} is down")),
        };
        if !is_controller {
            return Err(VoterRefusal::Invalid(format!(
                "broker {broker} has no role to vote: write process.roles=broker,controller in its settings"
            )));
        }
        let progress = status.progress.iter().find(|one| one.peer == replica);
        match progress.is_some_and(|one| is_close(one, status)) {
            true => Ok(replica),
            false => not_now(format!(
                "broker {broker} does not know yet what the voters know"
            )),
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
) -> Result<PeerId, VoterRefusal> {
    let text = |key: &VoterKey| {
        let directory = millrace_wire::uuid::to_text(key.directory);
        format!("{} with directory {directory}", key.broker)
    };
    match voters.iter().find(|(_, voter)| *voter == old) {
        Some(_) if count == 1 => Err(VoterRefusal::Invalid(format!(
            "broker {} is the only voter: add another one first",
            old.broker
        ))),
        Some((replica, _)) => Ok(*replica),
        None => {
            let voters: Vec<String> = voters.iter().map(|(_, voter)| text(voter)).collect();
            Err(VoterRefusal::NotFound {
                broker: old.broker,
                directory: millrace_wire::uuid::to_text(old.directory),
                voters: voters.join(", "),
            })
        }
    }
}

fn not_written(error: metadata::Error) -> VoterRefusal {
    match error {
        Failure::Refused(refusal) => VoterRefusal::Invalid(refusal.to_string()),
        Failure::NotLeader { .. } | Failure::Transferring { .. } => VoterRefusal::NotLeader,
        other => VoterRefusal::NotNow(other.to_string()),
    }
}

fn not_made(error: Failure<ChangeRefusal>) -> VoterRefusal {
    match error {
        Failure::Refused(ChangeRefusal::Invalid(why)) => VoterRefusal::Invalid(why),
        Failure::NotLeader { .. } | Failure::Transferring { .. } => VoterRefusal::NotLeader,
        other => VoterRefusal::NotNow(other.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(broker: BrokerId, directory: u128) -> VoterKey {
        let directory = Uuid::from_u128(directory);
        VoterKey { broker, directory }
    }

    #[test]
    fn a_voter_is_known_by_its_id_and_its_directory() {
        let voters = [(70, key(1, 7)), (80, key(2, 8))];
        assert_eq!(voter_to_remove(&voters, key(2, 8), 2), Ok(80));
        for unknown in [key(2, 7), key(3, 8)] {
            let refused = voter_to_remove(&voters, unknown, 2);
            assert!(matches!(refused, Err(VoterRefusal::NotFound { .. })));
        }
    }

    #[test]
    fn the_last_voter_stays() {
        let refused = voter_to_remove(&[(70, key(1, 7))], key(1, 7), 1);
        assert!(matches!(refused, Err(VoterRefusal::Invalid(_))));
    }
}
