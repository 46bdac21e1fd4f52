//! A JSON report of the raft state in one broker's log directories, to be copied to the other
//! surviving brokers.

use millrace_common::ports::{Index, PeerId, Term};
use millrace_metadata::BrokerId;
use raft::eraftpb::ConfState;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

pub const FORMAT: u32 = 1;

/// A report of 30,000 replicas takes a few tens of MiB at most.
const MAX_FILE_BYTES: u64 = 256 << 20;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BrokerReport {
    pub format: u32,
    pub cluster_id: String,
    pub broker: BrokerId,
    pub metadata_replica: PeerId,
    /// The local metadata replica.
    pub metadata: Option<ReplicaReport>,
    /// The brokers with their metadata peer IDs, and all partitions, according to the local
    /// metadata.
    pub brokers: BTreeMap<BrokerId, PeerId>,
    pub partitions: Vec<PartitionReport>,
    /// The local partition replicas, by raft group ID.
    pub replicas: BTreeMap<u64, ReplicaReport>,
    /// The replicas that cannot be read, each with the reason.
    pub damaged: Vec<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PartitionReport {
    pub group: u64,
    pub topic: String,
    pub partition: u32,
    /// The raft peer ID and broker of each replica.
    pub replicas: Vec<(PeerId, BrokerId)>,
}

/// The state of one replica, according to its log.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReplicaReport {
    pub peer: PeerId,
    pub term: Term,
    pub last_term: Term,
    pub last_index: Index,
    /// The durable commit index. Later entries may also be committed.
    pub committed_index: Index,
    pub log_start: i64,
    /// The end offset of the records known to be committed, and the log end offset.
    pub committed: i64,
    pub end: i64,
    /// The group's membership as of the applied state, and after each later change in the log.
    pub memberships: Vec<Membership>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Membership {
    pub voters: BTreeSet<PeerId>,
    /// The previous voters, during a joint configuration change.
    pub outgoing: BTreeSet<PeerId>,
    pub learners: BTreeSet<PeerId>,
}

impl Membership {
    pub fn from_conf_state(state: &ConfState) -> Membership {
        Membership {
            voters: state.voters.iter().copied().map(PeerId).collect(),
            outgoing: state.voters_outgoing.iter().copied().map(PeerId).collect(),
            learners: state
                .learners
                .iter()
                .chain(&state.learners_next)
                .copied()
                .map(PeerId)
                .collect(),
        }
    }

    pub fn all(&self) -> impl Iterator<Item = PeerId> + '_ {
        let all = [&self.voters, &self.outgoing, &self.learners];
        all.into_iter().flatten().copied()
    }

    /// Returns whether the surviving peers form a quorum.
    pub fn has_majority(&self, survives: impl Fn(PeerId) -> bool) -> bool {
        let has_quorum = |voters: &BTreeSet<PeerId>| {
            let surviving = voters.iter().filter(|peer| survives(**peer)).count();
            voters.is_empty() || surviving * 2 > voters.len()
        };
        !self.voters.is_empty() && has_quorum(&self.voters) && has_quorum(&self.outgoing)
    }
}

impl ReplicaReport {
    /// Returns whether the replica has ever been a member of its group. A replica that was created
    /// but never received data has not.
    pub fn is_member(&self) -> bool {
        let mut all = self.memberships.iter().flat_map(Membership::all);
        all.any(|peer| peer == self.peer)
    }

    pub fn is_voter(&self) -> bool {
        let last = self.memberships.last();
        last.is_some_and(|last| last.voters.contains(&self.peer))
    }
}

impl BrokerReport {
    pub fn read(path: &Path) -> Result<BrokerReport, String> {
        let display_path = path.display();
        let size = std::fs::metadata(path).map_err(|error| format!("{display_path}: {error}"))?;
        if size.len() > MAX_FILE_BYTES {
            return Err(format!(
                "{display_path} has {} bytes, which is too large for a report from `millrace \
                 recover --json`",
                size.len()
            ));
        }
        let text = std::fs::read(path).map_err(|error| format!("{display_path}: {error}"))?;
        let report: BrokerReport = serde_json::from_slice(&text).map_err(|error| {
            format!("{display_path} is not a report from `millrace recover --json`: {error}")
        })?;
        match report.format {
            FORMAT => Ok(report),
            other => Err(format!(
                "{display_path} has format {other}, but this release reads format {FORMAT}"
            )),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn membership(voters: &[PeerId], outgoing: &[PeerId]) -> Membership {
        Membership {
            voters: voters.iter().copied().collect(),
            outgoing: outgoing.iter().copied().collect(),
            learners: BTreeSet::new(),
        }
    }

    #[test]
    fn majority_is_required_of_both_incoming_and_outgoing_voters() {
        let has = |voters: &[PeerId], outgoing: &[PeerId], surviving: &[PeerId]| {
            membership(voters, outgoing).has_majority(|peer| surviving.contains(&peer))
        };
        assert!(has(
            &[PeerId(1), PeerId(2), PeerId(3)],
            &[],
            &[PeerId(1), PeerId(2)]
        ));
        assert!(!has(&[PeerId(1), PeerId(2), PeerId(3)], &[], &[PeerId(1)]));
        assert!(!has(&[PeerId(1), PeerId(2)], &[], &[PeerId(1)]));
        assert!(has(&[PeerId(1)], &[], &[PeerId(1)]));
        assert!(!has(&[], &[], &[PeerId(1)]));
        assert!(!has(
            &[PeerId(1), PeerId(2), PeerId(4)],
            &[PeerId(1), PeerId(2), PeerId(3), PeerId(5), PeerId(6)],
            &[PeerId(1), PeerId(2)]
        ));
        assert!(has(
            &[PeerId(1), PeerId(2), PeerId(4)],
            &[PeerId(1), PeerId(2), PeerId(3)],
            &[PeerId(1), PeerId(2)]
        ));
    }
}
