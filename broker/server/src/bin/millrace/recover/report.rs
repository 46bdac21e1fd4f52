//! What the directories of one broker hold of each group, in a form that can be carried to the other survivors.

use millrace_metadata::BrokerId;
use millrace_common::ports::PeerId;
use raft::eraftpb::ConfState;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

pub const FORMAT: u32 = 1;

/// Of 30,000 replicas it has some ten MiB.
const MAX_FILE_BYTES: u64 = 256 << 20;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Report {
    pub format: u32,
    pub cluster_id: String,
    pub broker: BrokerId,
    pub metadata_replica: PeerId,
    /// The replica of the metadata here.
    pub metadata: Option<Replica>,
    /// As its metadata says: the brokers, with their replicas of the metadata, and all partitions.
    pub brokers: BTreeMap<BrokerId, PeerId>,
    pub partitions: Vec<Partition>,
    /// The replicas here, by their groups.
    pub replicas: BTreeMap<u64, Replica>,
    /// What cannot be read, and why.
    pub damaged: Vec<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Partition {
    pub group: u64,
    pub topic: String,
    pub partition: u32,
    /// The raft peer of each replica, and its broker.
    pub replicas: Vec<(PeerId, BrokerId)>,
}

/// One replica of one group, as its log says.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Replica {
    pub peer: PeerId,
    pub term: u64,
    pub last_term: u64,
    pub last_index: u64,
    /// What this replica durably knows to be committed. More may be.
    pub committed_index: u64,
    pub log_start: i64,
    /// The offset behind what is known to be committed, and behind the last record.
    pub committed: i64,
    pub end: i64,
    /// Who belongs to the group: as of its state, and as of each change in the log behind it.
    pub memberships: Vec<Membership>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Membership {
    pub voters: BTreeSet<PeerId>,
    /// While the voters change: those before.
    pub outgoing: BTreeSet<PeerId>,
    pub learners: BTreeSet<PeerId>,
}

impl Membership {
    pub fn of(state: &ConfState) -> Membership {
        Membership {
            voters: state.voters.iter().copied().collect(),
            outgoing: state.voters_outgoing.iter().copied().collect(),
            learners: state
                .learners
                .iter()
                .chain(&state.learners_next)
                .copied()
                .collect(),
        }
    }

    pub fn all(&self) -> impl Iterator<Item = PeerId> + '_ {
        let all = [&self.voters, &self.outgoing, &self.learners];
        all.into_iter().flatten().copied()
    }

    /// Whether those who are left can decide.
    pub fn has_majority(&self, is_left: impl Fn(PeerId) -> bool) -> bool {
        let decides = |voters: &BTreeSet<PeerId>| {
            let left = voters.iter().filter(|peer| is_left(**peer)).count();
            voters.is_empty() || left * 2 > voters.len()
        };
        !self.voters.is_empty() && decides(&self.voters) && decides(&self.outgoing)
    }
}

impl Replica {
    /// Whether it has ever been one of its group: one that was made and not filled yet is not.
    pub fn takes_part(&self) -> bool {
        let mut all = self.memberships.iter().flat_map(Membership::all);
        all.any(|peer| peer == self.peer)
    }

    pub fn is_voter(&self) -> bool {
        let last = self.memberships.last();
        last.is_some_and(|last| last.voters.contains(&self.peer))
    }
}

impl Report {
    pub fn read(path: &Path) -> Result<Report, String> {
        let shown = path.display();
        let size = std::fs::metadata(path).map_err(|error| format!("{shown}: {error}"))?;
        if size.len() > MAX_FILE_BYTES {
            return Err(format!(
                "{shown} has {} bytes, and is no report of `millrace recover --json`",
                size.len()
            ));
        }
        let text = std::fs::read(path).map_err(|error| format!("{shown}: {error}"))?;
        let report: Report = serde_json::from_slice(&text).map_err(|error| {
            format!("{shown} is no report of `millrace recover --json`: {error}")
        })?;
        match report.format {
            FORMAT => Ok(report),
            other => Err(format!(
                "{shown} has format {other}, this release reads {FORMAT}"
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
    fn more_than_half_of_the_voters_are_a_majority_and_of_those_before_them() {
        let has = |voters: &[PeerId], outgoing: &[PeerId], left: &[PeerId]| {
            membership(voters, outgoing).has_majority(|peer| left.contains(&peer))
        };
        assert!(has(&[1, 2, 3], &[], &[1, 2]));
        assert!(!has(&[1, 2, 3], &[], &[1]));
        assert!(!has(&[1, 2], &[], &[1]));
        assert!(has(&[1], &[], &[1]));
        assert!(!has(&[], &[], &[1]));
        assert!(!has(&[1, 2, 4], &[1, 2, 3, 5, 6], &[1, 2]));
        assert!(has(&[1, 2, 4], &[1, 2, 3], &[1, 2]));
    }
}
