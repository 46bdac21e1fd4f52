//! The externally visible status of a raft replica.

use std::sync::Arc;

use raft::eraftpb::ConfState;

use millrace_common::ports::PeerId;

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
    pub matched: u64,
    /// Whether the replica has responded since the last quorum check. Always true for the leader.
    pub is_active: bool,
    /// Whether a snapshot is being sent to the replica, which pauses appends.
    pub awaits_snapshot: bool,
}

#[derive(Clone, Debug)]
pub struct RaftStatus {
    pub peer: PeerId,
    pub role: RaftRole,
    pub term: u64,
    /// 0 when unknown.
    pub leader: PeerId,
    // applied <= commit <= last_index, applied <= persisted <= last_index
    pub commit: u64,
    pub applied: u64,
    pub persisted: u64,
    pub last_index: u64,
    pub membership: ConfState,
    /// Whether this replica is the leader, has no membership change in flight, and a majority has
    /// persisted that the current membership is committed. Former members are then not needed.
    pub is_membership_durable: bool,
    /// Sorted by peer ID. Empty unless this replica is the leader.
    pub progress: Vec<PeerProgress>,
}
