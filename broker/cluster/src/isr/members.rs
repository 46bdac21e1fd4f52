//! Plans raft membership changes. A partition's leader moves its group toward the replica set in
//! the metadata. New replicas join as learners and become voters once they have caught up. Only
//! then are the old replicas removed.

use millrace_common::ports::PeerId;
use millrace_raft::{PeerProgress, RaftStatus};
use raft::eraftpb::{ConfChangeSingle, ConfChangeType, ConfChangeV2};
use std::collections::BTreeSet;

/// The maximum number of entries that a learner may lag and still be promoted to voter.
const MAX_PROMOTION_LAG: u64 = 1_000;

/// Returns true if a replica is close enough to the leader's log end to become a voter.
pub fn is_caught_up(replica: &PeerProgress, leader: &RaftStatus) -> bool {
    replica.matched + MAX_PROMOTION_LAG >= leader.last_index
}

/// Returns true if the voters are exactly `desired`, there are no learners, and the group no longer
/// depends on removed members.
pub fn is_converged(status: &RaftStatus, desired: &[PeerId]) -> bool {
    let current = &status.membership;
    let voters: BTreeSet<PeerId> = current.voters.iter().copied().collect();
    let is_settled = current.learners.is_empty()
        && current.voters_outgoing.is_empty()
        && current.learners_next.is_empty();
    is_settled && status.is_membership_durable && voters == desired.iter().copied().collect()
}

/// Returns the next membership change, or `None` if none is needed or a change is in progress.
/// `leaving` lists the peers whose brokers are shutting down.
pub fn next_change(
    status: &RaftStatus,
    desired: &[PeerId],
    leaving: &[PeerId],
) -> Option<ConfChangeV2> {
    let current = &status.membership;
    if !current.voters_outgoing.is_empty() || !current.learners_next.is_empty() {
        return None;
    }
    if let Some(peer) = voter_to_demote(status, leaving) {
        return Some(change(vec![single(ConfChangeType::AddLearnerNode, peer)]));
    }
    let desired: BTreeSet<PeerId> = desired.iter().copied().collect();
    let voters: BTreeSet<PeerId> = current.voters.iter().copied().collect();
    let learners: BTreeSet<PeerId> = current.learners.iter().copied().collect();
    let mut changes = Vec::new();
    let is_new = |peer: &&PeerId| !voters.contains(peer) && !learners.contains(peer);
    for peer in desired.iter().filter(is_new) {
        changes.push(single(ConfChangeType::AddLearnerNode, *peer));
    }
    if changes.is_empty() {
        let is_ready = |peer: &PeerId| {
            let mut progress = status.progress.iter();
            let is_promotable = |replica: &PeerProgress| {
                replica.is_active
                    && replica.matched > 0
                    && is_caught_up(replica, status)
                    && !leaving.contains(peer)
            };
            progress.any(|replica| replica.peer == *peer && is_promotable(replica))
        };
        let mut to_promote: Vec<PeerId> = learners.intersection(&desired).copied().collect();
        let members = voters.union(&learners);
        let to_remove: Vec<&PeerId> = members.filter(|peer| !desired.contains(peer)).collect();
        match to_remove.is_empty() {
            // Promote the learners that are ready without waiting for the others, because each
            // extra voter adds a copy of acknowledged data.
            true => to_promote.retain(is_ready),
            false if !to_promote.iter().all(is_ready) => return None,
            false => {}
        }
        let to_promote = to_promote.into_iter();
        changes.extend(to_promote.map(|peer| single(ConfChangeType::AddNode, peer)));
        let to_remove = to_remove.into_iter();
        changes.extend(to_remove.map(|peer| single(ConfChangeType::RemoveNode, *peer)));
    }
    (!changes.is_empty()).then(|| change(changes))
}

/// Returns the voter that should take over before `change` removes the leader. A leader that removes
/// itself often leaves its group without one for an election timeout.
pub fn successor(status: &RaftStatus, desired: &[PeerId], change: &ConfChangeV2) -> Option<PeerId> {
    let removes_leader = |it: &ConfChangeSingle| {
        it.node_id == status.peer && it.get_change_type() == ConfChangeType::RemoveNode
    };
    change.changes.iter().find(|it| removes_leader(it))?;
    let is_ready = |it: &PeerProgress| it.is_voter && it.is_active && is_caught_up(it, status);
    desired.iter().copied().find(|peer| {
        status
            .progress
            .iter()
            .any(|it| it.peer == *peer && is_ready(it))
    })
}

/// Returns the voter to demote, if any. A group with two voters needs both for a majority, so a
/// voter that is shutting down becomes a learner. It is promoted again when it has caught up.
fn voter_to_demote(status: &RaftStatus, leaving: &[PeerId]) -> Option<PeerId> {
    let voters = &status.membership.voters;
    let is_leader_leaving = leaving.contains(&status.peer);
    let mut leaving_voters = voters.iter().filter(|peer| leaving.contains(peer));
    let replica = leaving_voters
        .next()
        .filter(|_| voters.len() == 2 && !is_leader_leaving);
    replica.copied()
}

/// Combines `changes` into one atomic membership change.
pub fn change(changes: Vec<ConfChangeSingle>) -> ConfChangeV2 {
    let mut change = ConfChangeV2::default();
    change.set_changes(changes.into());
    change
}

pub fn single(kind: ConfChangeType, peer: PeerId) -> ConfChangeSingle {
    let mut single = ConfChangeSingle::default();
    single.set_change_type(kind);
    single.node_id = peer;
    single
}

#[cfg(test)]
mod tests {
    use super::*;
    use millrace_raft::RaftRole;
    use raft::eraftpb::ConfState;

    fn status(voters: &[PeerId], learners: &[PeerId], matched: &[(PeerId, u64)]) -> RaftStatus {
        let progress = |(peer, matched): &(PeerId, u64)| PeerProgress {
            peer: *peer,
            is_voter: voters.contains(peer),
            matched: *matched,
            is_active: true,
            awaits_snapshot: false,
        };
        RaftStatus {
            peer: 1,
            role: RaftRole::Leader,
            term: 2,
            leader: 1,
            commit: 5_000,
            applied: 5_000,
            persisted: 5_000,
            last_index: 5_000,
            membership: ConfState {
                voters: voters.to_vec(),
                learners: learners.to_vec(),
                ..ConfState::default()
            },
            is_membership_durable: true,
            progress: matched.iter().map(progress).collect(),
        }
    }

    fn steps(status: &RaftStatus, desired: &[PeerId]) -> Vec<(ConfChangeType, PeerId)> {
        steps_when_leaving(status, desired, &[])
    }

    fn steps_when_leaving(
        status: &RaftStatus,
        desired: &[PeerId],
        leaving: &[PeerId],
    ) -> Vec<(ConfChangeType, PeerId)> {
        let change = next_change(status, desired, leaving).unwrap_or_default();
        let changes = change.changes.iter();
        changes
            .map(|replica| (replica.get_change_type(), replica.node_id))
            .collect()
    }

    #[test]
    fn desired_membership_needs_no_change() {
        let status = status(&[1, 2, 3], &[], &[(1, 5_000), (2, 5_000), (3, 0)]);
        assert_eq!(steps(&status, &[1, 2, 3]), []);
    }

    #[test]
    fn new_replica_catches_up_as_a_learner_before_replacing_the_old() {
        use ConfChangeType::{AddLearnerNode, AddNode, RemoveNode};
        let matched = [(1, 5_000), (2, 5_000), (3, 100)];
        let before = status(&[1, 2, 3], &[], &matched);
        assert_eq!(steps(&before, &[1, 2, 4]), [(AddLearnerNode, 4)]);
        let behind = status(
            &[1, 2, 3],
            &[4],
            &[(1, 5_000), (2, 5_000), (3, 100), (4, 3_000)],
        );
        assert_eq!(steps(&behind, &[1, 2, 4]), []);
        let close = status(
            &[1, 2, 3],
            &[4],
            &[(1, 5_000), (2, 5_000), (3, 100), (4, 4_500)],
        );
        assert_eq!(steps(&close, &[1, 2, 4]), [(AddNode, 4), (RemoveNode, 3)]);
        let nothing_yet = status(&[1, 2, 3], &[4], &[(1, 900), (2, 900), (3, 900), (4, 0)]);
        assert_eq!(steps(&nothing_yet, &[1, 2, 4]), []);
    }

    #[test]
    fn learners_are_promoted_individually_when_no_member_is_removed() {
        use ConfChangeType::{AddNode, RemoveNode};
        let matched = [(1, 5_000), (4, 5_000), (5, 0)];
        let alone = status(&[1], &[4, 5], &matched);
        assert_eq!(steps(&alone, &[1, 4, 5]), [(AddNode, 4)]);
        let both = status(&[1], &[4, 5], &[(1, 5_000), (4, 5_000), (5, 4_900)]);
        assert_eq!(steps(&both, &[1, 4, 5]), [(AddNode, 4), (AddNode, 5)]);
        // If a member is also being removed, waiting for all learners loses nothing.
        assert_eq!(steps(&alone, &[4, 5]), []);
        assert_eq!(
            steps(&both, &[4, 5]),
            [(AddNode, 4), (AddNode, 5), (RemoveNode, 1)]
        );
    }

    #[test]
    fn leaving_voter_of_two_is_demoted_until_it_returns() {
        use ConfChangeType::{AddLearnerNode, AddNode};
        let both = status(&[1, 2], &[], &[(1, 5_000), (2, 5_000)]);
        assert_eq!(
            steps_when_leaving(&both, &[1, 2], &[2]),
            [(AddLearnerNode, 2)]
        );
        let alone = status(&[1], &[2], &[(1, 5_000), (2, 5_000)]);
        assert_eq!(steps_when_leaving(&alone, &[1, 2], &[2]), []);
        assert_eq!(steps_when_leaving(&alone, &[1, 2], &[]), [(AddNode, 2)]);
        // No demotion if the leader is also shutting down, or if a majority remains without the
        // voter.
        assert_eq!(steps_when_leaving(&both, &[1, 2], &[1, 2]), []);
        let three = status(&[1, 2, 3], &[], &[(1, 5_000), (2, 5_000), (3, 5_000)]);
        assert_eq!(steps_when_leaving(&three, &[1, 2, 3], &[2]), []);
    }

    #[test]
    fn no_change_while_another_is_in_progress() {
        let mut joint = status(&[1, 2, 4], &[], &[(1, 5_000), (2, 5_000), (4, 5_000)]);
        joint.membership.voters_outgoing = vec![1, 2, 3];
        assert_eq!(steps(&joint, &[1, 2, 5]), []);
    }

    #[test]
    fn leader_hands_over_before_it_is_removed() {
        let status = status(
            &[1, 2, 3],
            &[4],
            &[(1, 5_000), (2, 1), (3, 5_000), (4, 5_000)],
        );
        let successor_for = |desired: &[PeerId]| {
            let change = next_change(&status, desired, &[]).expect("a change");
            successor(&status, desired, &change)
        };
        assert_eq!(
            successor_for(&[4, 2, 3]),
            Some(3),
            "4 is a learner, and 2 is behind"
        );
        assert_eq!(successor_for(&[1, 4, 3]), None);
    }
}
