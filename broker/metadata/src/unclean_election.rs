//! The metadata of an unclean leader election: a partition that has lost its majority continues
//! from one surviving replica.
//!
//! The election gives *every* replica a new raft peer ID, including the survivor. The old and the
//! new raft group therefore have no member in common, and neither accepts the other's messages. See
//! `docs/design/unclean-election.md`.

use super::image::Partition;
use super::{BrokerId, MetadataRejection};
use millrace_common::ports::PeerId;
use serde::{Deserialize, Serialize};

/// A partition's latest unclean election.
#[derive(Clone, Copy, PartialEq, Eq, prost::Message, Serialize, Deserialize)]
pub struct UncleanElection {
    /// The survivor's new peer ID. All replicas from before the election have lower IDs, and all
    /// later ones have higher IDs.
    #[prost(uint64, tag = "1")]
    pub peer: PeerId,
    /// A term above all terms of the old group, and below those of the new group's leaders.
    #[prost(uint64, tag = "2")]
    pub term: u64,
    /// The survivor's peer ID before the election, which distinguishes it from other copies that its
    /// broker may have. It is 0 for an adopted stray that had no label.
    #[prost(uint64, tag = "3")]
    pub previous_peer: PeerId,
}

impl Partition {
    /// Returns the latest unclean election if it chose the replica `peer`.
    pub fn election_won_by(&self, peer: PeerId) -> Option<UncleanElection> {
        self.unclean_election
            .filter(|election| election.peer == peer)
    }
}

/// Returns the partition after electing `survivor`, or `None` if that has already happened.
/// `surveyed` is the partition whose replicas were compared to choose the survivor.
pub(super) fn decide(
    current: &Partition,
    surveyed: &Partition,
    survivor: BrokerId,
    previous_peer: PeerId,
    term: u64,
) -> Result<Option<Partition>, MetadataRejection> {
    let election = UncleanElection {
        peer: surveyed.last_peer + 1,
        term,
        previous_peer,
    };
    if current.unclean_election == Some(election)
        && current.peer_of(survivor) == Some(election.peer)
    {
        return Ok(None);
    }

    let is_later = current
        .unclean_election
        .is_none_or(|before| before.term < term);
    if current != surveyed || !current.created.contains(&survivor) || !is_later {
        return Err(MetadataRejection::PartitionChanged);
    }

    let mut last_peer = election.peer;
    let peers = current
        .replicas
        .iter()
        .map(|broker| {
            if *broker == survivor {
                election.peer
            } else {
                last_peer += 1;
                last_peer
            }
        })
        .collect();
    Ok(Some(Partition {
        peers,
        last_peer,
        is_original: false,
        created: vec![survivor],
        unclean_election: Some(election),
        ..current.clone()
    }))
}
