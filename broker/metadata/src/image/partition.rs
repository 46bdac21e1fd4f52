//! A partition's replica assignment, and the states that it passes through in a reassignment.

use crate::change::PartitionRecord;
use crate::{BrokerId, MetadataFault, UncleanElection};
use millrace_common::ports::{PeerId, RaftGroupId};
use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Partition {
    pub group: RaftGroupId,
    /// The assigned brokers, preferred leader first.
    pub replicas: Vec<BrokerId>,
    /// The raft peer ID of each of `replicas`. A broker that is assigned the partition again gets a
    /// new ID.
    pub peers: Vec<PeerId>,
    /// The highest peer ID ever assigned in this partition. IDs are never reused.
    pub last_peer: PeerId,
    /// The members of `replicas` that a reassignment in progress is adding and removing. A replica
    /// is in both lists if it was added for a target that has since been changed or cancelled.
    pub adding: Vec<BrokerId>,
    pub removing: Vec<BrokerId>,
    /// Whether the partition still has its initial replicas. If so, a broker that creates its
    /// replica knows the voters. Otherwise it learns them from the leader.
    pub is_original: bool,
    /// The brokers that have created their replica.
    pub created: Vec<BrokerId>,
    /// The latest unclean elections, oldest first.
    pub unclean_elections: Vec<UncleanElection>,
}

impl Partition {
    pub(super) fn from_record(record: &PartitionRecord) -> Result<Partition, MetadataFault> {
        if record.peers.len() != record.replicas.len() {
            return Err(MetadataFault(format!(
                "group {} does not have one peer ID for each replica",
                record.group
            )));
        }
        Ok(Partition {
            group: RaftGroupId(record.group),
            replicas: record.replicas.clone(),
            peers: record.peers.iter().copied().map(PeerId).collect(),
            last_peer: PeerId(record.last_peer),
            adding: record.adding.clone(),
            removing: record.removing.clone(),
            is_original: record.is_original,
            created: record.created.clone(),
            unclean_elections: record.unclean_elections.iter().map(Into::into).collect(),
        })
    }

    /// Returns the raft peer ID and broker of each replica.
    pub fn members(&self) -> impl Iterator<Item = (PeerId, BrokerId)> + '_ {
        self.peers
            .iter()
            .copied()
            .zip(self.replicas.iter().copied())
    }

    pub fn peer_of(&self, broker: BrokerId) -> Option<PeerId> {
        self.members()
            .find_map(|(peer, of)| (of == broker).then_some(peer))
    }

    pub fn broker_of(&self, peer: PeerId) -> Option<BrokerId> {
        self.members()
            .find_map(|(of, broker)| (of == peer).then_some(broker))
    }

    pub fn is_reassigning(&self) -> bool {
        !self.adding.is_empty() || !self.removing.is_empty()
    }

    /// Returns whether the reassignment in progress only undoes an earlier, unfinished one.
    pub fn is_cancelled(&self) -> bool {
        self.is_reassigning() && self.adding == self.removing
    }

    /// Returns the new replicas that remain once the reassignment completes.
    pub fn incoming_replicas(&self) -> impl Iterator<Item = BrokerId> {
        self.adding
            .iter()
            .copied()
            .filter(|broker| !self.removing.contains(broker))
    }

    /// Returns the number of replicas before or after the reassignment, whichever is lower. It caps
    /// `min.insync.replicas`, so that a reassignment does not make the partition reject writes.
    pub fn replication_factor(&self) -> usize {
        self.replicas.len() - self.adding.len().max(self.removing.len())
    }

    /// Returns the replicas from before the current reassignment, which are restored if it is
    /// cancelled.
    pub fn original_replicas(&self) -> Vec<BrokerId> {
        let mut original = self.replicas.clone();
        original.retain(|id| !self.adding.contains(id));
        original
    }

    /// Returns the partition with a reassignment to `target` in progress. Replicas being removed
    /// stay until the new ones have caught up.
    pub fn with_reassignment(&self, target: &[BrokerId]) -> Partition {
        let original = self.original_replicas();
        let mut next = Partition {
            replicas: Vec::new(),
            peers: Vec::new(),
            is_original: false,
            ..self.clone()
        };
        for broker in target {
            let peer = self.peer_of(*broker).unwrap_or_else(|| {
                next.last_peer += 1;
                next.last_peer
            });
            next.replicas.push(*broker);
            next.peers.push(peer);
        }
        for (peer, broker) in self.members() {
            if !target.contains(&broker) {
                next.replicas.push(broker);
                next.peers.push(peer);
            }
        }
        let all = next.replicas.iter().copied();
        next.removing = all.clone().filter(|id| !target.contains(id)).collect();
        next.adding = all.filter(|id| !original.contains(id)).collect();
        // Skipping a peer ID invalidates any `EndReassignment` that was sent for an earlier target.
        if self.is_reassigning() {
            next.last_peer = next.last_peer.max(self.last_peer + 1);
        }
        next
    }

    /// Returns the members that remain once the reassignment completes.
    pub fn target_members(&self) -> impl Iterator<Item = (PeerId, BrokerId)> {
        self.members()
            .filter(|(_, broker)| !self.removing.contains(broker))
    }

    /// Returns the partition as it will be once the reassignment completes.
    pub fn with_reassignment_completed(&self) -> Partition {
        let (peers, replicas) = self.target_members().unzip();
        Partition {
            replicas,
            peers,
            adding: Vec::new(),
            removing: Vec::new(),
            ..self.clone()
        }
    }

    /// Returns whether the partition can be reassigned. New replicas are filled by existing ones,
    /// so a partition that was never created would never get a leader on other brokers.
    pub fn can_be_reassigned(&self) -> bool {
        !self.is_original || self.has_quorum()
    }

    /// Returns whether enough replicas have been created to elect a leader.
    pub fn has_quorum(&self) -> bool {
        let created = self.replicas.iter().filter(|id| self.created.contains(id));
        created.count() > self.replicas.len() / 2
    }

    pub(crate) fn record(&self) -> PartitionRecord {
        PartitionRecord {
            group: self.group.0,
            replicas: self.replicas.clone(),
            created: self.created.clone(),
            peers: self.peers.iter().map(|peer| peer.0).collect(),
            last_peer: self.last_peer.0,
            adding: self.adding.clone(),
            removing: self.removing.clone(),
            is_original: self.is_original,
            unclean_elections: self.unclean_elections.iter().map(Into::into).collect(),
        }
    }
}
