//! How the metadata's group stands, as its leader knows it.

use super::hub::{STANDING, decode, encode};
use super::{Cluster, Inner};
use millrace_metadata::BrokerId;
use millrace_raft::Role;
use millrace_common::ports::PeerId;
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// How long the leader may take to say.
const PATIENCE: Duration = Duration::from_secs(2);

/// What the leader of the metadata says.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Standing {
    pub leader: BrokerId,
    pub term: u64,
    pub commit: u64,
    pub replicas: Vec<Standpoint>,
}

/// One replica of the metadata.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Standpoint {
    pub replica: PeerId,
    /// `None` of one that nobody has claimed.
    pub broker: Option<BrokerId>,
    pub is_voter: bool,
    /// The last entry that it is known to have.
    pub matched: u64,
    pub is_up: bool,
}

/// The metadata's group as this broker's replica knows it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Quorum {
    pub leads: bool,
    pub term: u64,
    // applied <= commit
    pub commit: u64,
    pub applied: u64,
    pub voters: usize,
    /// Those of them whose brokers are there.
    pub voters_up: usize,
}

impl Cluster {
    /// `None` when this broker's replica cannot say.
    pub async fn quorum(&self) -> Option<Quorum> {
        let metadata = self.inner.metadata.get()?;
        let status = metadata.status().await?;
        let voters = status.membership.voters.iter().copied();
        let there = voters.filter(|peer| *peer == status.peer || self.inner.is_connected(*peer));
        Some(Quorum {
            leads: status.role == Role::Leader,
            term: status.term,
            commit: status.commit,
            applied: status.applied,
            voters: status.membership.voters.len(),
            voters_up: there.count(),
        })
    }

    /// `None` while nobody leads, or who does cannot be asked.
    pub async fn metadata_standing(&self) -> Option<Standing> {
        let metadata = self.inner.metadata.get()?;
        let status = metadata.status().await?;
        if status.role == Role::Leader {
            return self.inner.standing().await;
        }
        let leader = self.inner.broker_of(status.leader)?;
        let answer = self
            .peers()
            .ask(leader, STANDING, encode(&()), PATIENCE)
            .await;
        decode::<Option<Standing>>(leader, &answer.ok()?)?
    }
}

impl Inner {
    pub(super) async fn standing(&self) -> Option<Standing> {
        let status = self.metadata.get()?.status().await?;
        if status.role != Role::Leader {
            return None;
        }
        let replicas = status.progress.iter().map(|one| {
            let broker = self.broker_of(one.peer);
            Standpoint {
                replica: one.peer,
                broker,
                is_voter: one.is_voter,
                matched: one.matched,
                is_up: broker.is_some_and(|id| self.is_up(id)),
            }
        });
        Some(Standing {
            leader: self.me,
            term: status.term,
            commit: status.commit,
            replicas: replicas.collect(),
        })
    }
}
