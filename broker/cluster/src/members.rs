//! Who is a member of a group, and how that changes. A partition's leader sees to it that its group has the members that the metadata
//! says: those that are new learn first, and vote when they have caught up; only then the others go.

use millrace_common::ports::PeerId;
use millrace_raft::{Progress, Status};
use raft::eraftpb::{ConfChangeSingle, ConfChangeType, ConfChangeV2};
use std::collections::BTreeSet;

/// How far behind its leader a replica may be that is to vote.
const CLOSE_ENTRIES: u64 = 1_000;

/// Whether a replica has so much of its leader's log that it may vote.
pub fn is_close(one: &Progress, leader: &Status) -> bool {
    one.matched + CLOSE_ENTRIES >= leader.last_index
}

/// Whether the members are those that it is to have, all with a vote, and can do without those that were.
pub fn is_whole(status: &Status, wanted: &[PeerId]) -> bool {
    let now = &status.membership;
    let voters: BTreeSet<PeerId> = now.voters.iter().copied().collect();
    let is_settled =
        now.learners.is_empty() && now.voters_outgoing.is_empty() && now.learners_next.is_empty();
    is_settled && status.is_membership_kept && voters == wanted.iter().copied().collect()
}

/// The next step; `None` when there is none, or one is under way. `leaving` are those whose brokers are about to end.
pub fn mend(status: &Status, wanted: &[PeerId], leaving: &[PeerId]) -> Option<ConfChangeV2> {
    let now = &status.membership;
    if !now.voters_outgoing.is_empty() || !now.learners_next.is_empty() {
        return None;
    }
    if let Some(peer) = yielding(status, leaving) {
        return Some(change(vec![single(ConfChangeType::AddLearnerNode, peer)]));
    }
    let wanted: BTreeSet<PeerId> = wanted.iter().copied().collect();
    let voters: BTreeSet<PeerId> = now.voters.iter().copied().collect();
    let learners: BTreeSet<PeerId> = now.learners.iter().copied().collect();
    let mut changes = Vec::new();
    let is_new = |peer: &&PeerId| !voters.contains(peer) && !learners.contains(peer);
    for peer in wanted.iter().filter(is_new) {
        changes.push(single(ConfChangeType::AddLearnerNode, *peer));
    }
    if changes.is_empty() {
        let is_ready = |peer: &PeerId| {
            let mut progress = status.progress.iter();
            let is_there = |one: &Progress| {
                one.is_active && one.matched > 0 && is_close(one, status) && !leaving.contains(peer)
            };
            progress.any(|one| one.peer == *peer && is_there(one))
        };
        let mut to_vote: Vec<PeerId> = learners.intersection(&wanted).copied().collect();
        let members = voters.union(&learners);
        let to_go: Vec<&PeerId> = members.filter(|peer| !wanted.contains(peer)).collect();
        match to_go.is_empty() {
            // One that is not there keeps no other from voting: each vote more is one more disk that has what is acknowledged.
            true => to_vote.retain(is_ready),
            false if !to_vote.iter().all(is_ready) => return None,
            false => {}
        }
        let to_vote = to_vote.into_iter();
        changes.extend(to_vote.map(|peer| single(ConfChangeType::AddNode, peer)));
        let to_go = to_go.into_iter();
        changes.extend(to_go.map(|peer| single(ConfChangeType::RemoveNode, *peer)));
    }
    (!changes.is_empty()).then(|| change(changes))
}

/// Of two voters neither can do without the other: one that is about to end gives up its vote, and gets it back when it has caught up.
fn yielding(status: &Status, leaving: &[PeerId]) -> Option<PeerId> {
    let voters = &status.membership.voters;
    let is_alone = leaving.contains(&status.peer);
    let mut yielding = voters.iter().filter(|peer| leaving.contains(peer));
    let one = yielding.next().filter(|_| voters.len() == 2 && !is_alone);
    one.copied()
}

/// All of them at once.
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
    use millrace_raft::Role;
    use raft::eraftpb::ConfState;

    fn status(voters: &[PeerId], learners: &[PeerId], matched: &[(PeerId, u64)]) -> Status {
        let progress = |(peer, matched): &(PeerId, u64)| Progress {
            peer: *peer,
            is_voter: voters.contains(peer),
            matched: *matched,
            is_active: true,
            awaits_snapshot: false,
        };
        Status {
            peer: 1,
            role: Role::Leader,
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
            is_membership_kept: true,
            progress: matched.iter().map(progress).collect(),
        }
    }

    fn steps(status: &Status, wanted: &[PeerId]) -> Vec<(ConfChangeType, PeerId)> {
        ending(status, wanted, &[])
    }

    fn ending(
        status: &Status,
        wanted: &[PeerId],
        leaving: &[PeerId],
    ) -> Vec<(ConfChangeType, PeerId)> {
        let change = mend(status, wanted, leaving).unwrap_or_default();
        let changes = change.changes.iter();
        changes
            .map(|one| (one.get_change_type(), one.node_id))
            .collect()
    }

    #[test]
    fn what_is_as_it_should_be_is_left_alone() {
        let status = status(&[1, 2, 3], &[], &[(1, 5_000), (2, 5_000), (3, 0)]);
        assert_eq!(steps(&status, &[1, 2, 3]), []);
    }

    #[test]
    fn a_new_replica_learns_before_it_votes_and_the_old_one_goes_when_it_does() {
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
    fn where_nobody_goes_each_votes_as_soon_as_it_can() {
        use ConfChangeType::{AddNode, RemoveNode};
        let matched = [(1, 5_000), (4, 5_000), (5, 0)];
        let alone = status(&[1], &[4, 5], &matched);
        assert_eq!(steps(&alone, &[1, 4, 5]), [(AddNode, 4)]);
        let both = status(&[1], &[4, 5], &[(1, 5_000), (4, 5_000), (5, 4_900)]);
        assert_eq!(steps(&both, &[1, 4, 5]), [(AddNode, 4), (AddNode, 5)]);
        // Where one is to go, too, nothing is lost by waiting for all.
        assert_eq!(steps(&alone, &[4, 5]), []);
        assert_eq!(
            steps(&both, &[4, 5]),
            [(AddNode, 4), (AddNode, 5), (RemoveNode, 1)]
        );
    }

    #[test]
    fn one_of_two_that_ends_gives_up_its_vote_until_it_is_back() {
        use ConfChangeType::{AddLearnerNode, AddNode};
        let both = status(&[1, 2], &[], &[(1, 5_000), (2, 5_000)]);
        assert_eq!(ending(&both, &[1, 2], &[2]), [(AddLearnerNode, 2)]);
        let alone = status(&[1], &[2], &[(1, 5_000), (2, 5_000)]);
        assert_eq!(ending(&alone, &[1, 2], &[2]), []);
        assert_eq!(ending(&alone, &[1, 2], &[]), [(AddNode, 2)]);
        // Who leads ends, too, or is enough without it.
        assert_eq!(ending(&both, &[1, 2], &[1, 2]), []);
        let three = status(&[1, 2, 3], &[], &[(1, 5_000), (2, 5_000), (3, 5_000)]);
        assert_eq!(ending(&three, &[1, 2, 3], &[2]), []);
    }

    #[test]
    fn a_change_under_way_is_waited_for() {
        let mut joint = status(&[1, 2, 4], &[], &[(1, 5_000), (2, 5_000), (4, 5_000)]);
        joint.membership.voters_outgoing = vec![1, 2, 3];
        assert_eq!(steps(&joint, &[1, 2, 5]), []);
    }
}
