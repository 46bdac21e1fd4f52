//! The externally visible status of a raft replica.

use std::sync::Arc;

use raft::StateRole;

use super::liveness::PeerLiveness;
use super::membership::Membership;
use super::node::Node;
use millrace_common::ports::{GroupLog, Index, Members, PeerId, Term};

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RaftRole {
    Leader,
    /// A follower or a learner. `RaftStatus::membership` tells them apart.
    Follower,
    Candidate,
    Offline(Arc<str>),
}

/// The leader's view of a replica's progress, including its own.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PeerProgress {
    pub peer: PeerId,
    pub is_voter: bool,
    /// The highest index known to be persisted on that replica.
    pub matched: Index,
    /// Whether the replica has responded since the last quorum check. Always true for the leader.
    pub is_active: bool,
    /// Whether the replica has reported that it is offline, although its broker may be up.
    pub is_offline: bool,
}

#[derive(Clone, Debug)]
pub struct RaftStatus {
    pub peer: PeerId,
    pub role: RaftRole,
    pub term: Term,
    /// [`PeerId::NONE`] when unknown.
    pub leader: PeerId,
    // applied <= commit <= last_index, applied <= persisted <= last_index
    pub commit: Index,
    pub applied: Index,
    pub persisted: Index,
    pub last_index: Index,
    pub membership: Members,
    /// Whether this replica is the leader, has no membership change in flight, and a majority has
    /// persisted that the current membership is committed. Former members are then not needed.
    pub is_membership_durable: bool,
    /// Sorted by peer ID. Empty unless this replica is the leader.
    pub progress: Vec<PeerProgress>,
}

impl RaftStatus {
    pub(super) fn new(
        node: &Node<impl GroupLog>,
        membership: &Membership,
        liveness: &PeerLiveness,
        fault: Option<&Arc<str>>,
    ) -> RaftStatus {
        let raft = &node.raft;
        let role = match (fault, raft.state) {
            (Some(fault), _) => RaftRole::Offline(fault.clone()),
            (None, StateRole::Leader) => RaftRole::Leader,
            (None, StateRole::Follower) => RaftRole::Follower,
            (None, StateRole::Candidate | StateRole::PreCandidate) => RaftRole::Candidate,
        };

        let mut progress: Vec<PeerProgress> = Vec::new();
        let is_leader = role == RaftRole::Leader;
        if is_leader {
            let voters = raft.prs().conf().voters();
            progress.extend(raft.prs().iter().map(|(peer, progress)| PeerProgress {
                peer: PeerId(*peer),
                is_voter: voters.contains(*peer),
                matched: Index(progress.matched),
                is_active: progress.recent_active || *peer == raft.id,
                is_offline: liveness.is_offline(PeerId(*peer)),
            }));
            progress.sort_unstable_by_key(|progress| progress.peer);
        }

        RaftStatus {
            peer: node.peer(),
            leader: match role {
                RaftRole::Offline(_) => PeerId::NONE,
                _ => node.leader(),
            },
            role,
            term: node.term(),
            commit: node.committed(),
            applied: node.applied(),
            persisted: node.persisted(),
            last_index: node.last_index(),
            membership: raft.prs().conf().to_conf_state().into(),
            is_membership_durable: is_leader && membership.is_confirmed(node),
            progress,
        }
    }
}
