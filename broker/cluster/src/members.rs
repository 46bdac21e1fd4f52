//! Building blocks of raft membership changes, shared by the partitions and the metadata quorum.

use millrace_common::ports::PeerId;
use millrace_raft::{PeerProgress, RaftStatus};
use raft::eraftpb::{ConfChangeSingle, ConfChangeType, ConfChangeV2};
use std::collections::BTreeSet;

/// The maximum number of entries that a learner may lag and still be promoted to voter.
const MAX_PROMOTION_LAG: u64 = 1_000;

/// Returns true if a replica is close enough to the leader's log end to become a voter.
pub(crate) fn is_caught_up(replica: &PeerProgress, leader: &RaftStatus) -> bool {
    replica.matched + MAX_PROMOTION_LAG >= leader.last_index
}

/// Returns true if the voters are exactly `desired`, there are no learners, and the group no longer
/// depends on removed members.
pub(crate) fn is_converged(status: &RaftStatus, desired: &[PeerId]) -> bool {
    let current = &status.membership;
    let voters: BTreeSet<PeerId> = current.voters.iter().copied().collect();
    let is_settled = current.learners.is_empty()
        && current.voters_outgoing.is_empty()
        && current.learners_next.is_empty();
    is_settled && status.is_membership_durable && voters == desired.iter().copied().collect()
}

/// Returns true if more than half of `voters` are live. Every change that takes a vote away checks
/// this for the voters that would remain.
pub(crate) fn has_live_majority(voters: &[PeerId], is_live: impl Fn(PeerId) -> bool) -> bool {
    voters.iter().filter(|voter| is_live(**voter)).count() > voters.len() / 2
}

/// Returns true if the group loses its majority when `leaving` stops as a voter, but keeps it if
/// `leaving` is demoted first. That is the case for one of two voters, and for one of four while
/// another is down. `is_staying` tells whether a peer is up and not shutting down.
pub(crate) fn needs_demotion(
    voters: &[PeerId],
    leaving: PeerId,
    is_staying: impl Fn(PeerId) -> bool,
) -> bool {
    let others = Vec::from_iter(voters.iter().copied().filter(|voter| *voter != leaving));
    !has_live_majority(voters, &is_staying) && has_live_majority(&others, &is_staying)
}

/// Returns true if a broker that is shutting down should keep the replica with this `status`
/// running, because the group needs it for a membership change after which it can do without it.
pub(crate) fn delays_shutdown(status: &RaftStatus, is_staying: impl Fn(PeerId) -> bool) -> bool {
    let membership = &status.membership;
    let can_take_over = |replica: &PeerProgress| {
        is_staying(replica.peer) && replica.matched > 0 && is_caught_up(replica, status)
    };
    !membership.voters_outgoing.is_empty()
        || needs_demotion(&membership.voters, status.peer, &is_staying)
        || (membership.voters == [status.peer] && status.progress.iter().any(can_take_over))
}

/// Combines `changes` into one atomic membership change.
pub(crate) fn change(changes: Vec<ConfChangeSingle>) -> ConfChangeV2 {
    let mut change = ConfChangeV2::default();
    change.set_changes(changes.into());
    change
}

pub(crate) fn single(kind: ConfChangeType, peer: PeerId) -> ConfChangeSingle {
    let mut single = ConfChangeSingle::default();
    single.set_change_type(kind);
    single.node_id = peer.0;
    single
}
