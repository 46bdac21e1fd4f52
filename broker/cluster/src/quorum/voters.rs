//! Pure functions that choose the voters of the metadata quorum.

use crate::members::{has_live_majority, single};
use millrace_common::ports::PeerId;
use millrace_metadata::BrokerId;
use raft::eraftpb::{ConfChangeSingle, ConfChangeType};
use std::collections::{BTreeMap, BTreeSet};

/// More voters would slow down every change, and most clusters need no more fault tolerance than
/// five provide.
const MAX_VOTERS: usize = 5;

/// The state reported by one of the initial controllers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ControllerState {
    /// It has not responded, or cannot tell yet.
    Unknown,
    InCluster,
    /// It knows of no cluster. The value is the id of its metadata replica.
    Empty(PeerId),
}

/// The next action of the broker that chooses the initial voters.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum BootstrapDecision {
    /// Wait for these brokers.
    Wait(Vec<BrokerId>),
    /// Join the existing cluster.
    Join,
    /// Bootstrap a new cluster with these voters.
    Bootstrap(Vec<PeerId>),
}

/// Decides whether to bootstrap a cluster. `own` is this broker's replica, and `others` has the
/// states of all other initial controllers.
pub(crate) fn decide_bootstrap(
    own: PeerId,
    others: &BTreeMap<BrokerId, ControllerState>,
) -> BootstrapDecision {
    if others
        .values()
        .any(|state| *state == ControllerState::InCluster)
    {
        return BootstrapDecision::Join;
    }
    let mut voters = vec![own];
    let mut missing = Vec::new();
    for (broker, state) in others {
        match state {
            ControllerState::Empty(replica) => voters.push(*replica),
            _ => missing.push(*broker),
        }
    }
    if missing.is_empty() {
        BootstrapDecision::Bootstrap(voters)
    } else {
        BootstrapDecision::Wait(missing)
    }
}

/// Returns the changes that add `replica` as a learner and remove the broker's `previous` replica.
pub(crate) fn admit(
    members: &BTreeSet<PeerId>,
    replica: PeerId,
    previous: Option<PeerId>,
) -> Vec<ConfChangeSingle> {
    let mut changes = vec![single(ConfChangeType::AddLearnerNode, replica)];
    let previous = previous.filter(|previous| members.contains(previous));
    changes.extend(previous.map(|previous| single(ConfChangeType::RemoveNode, previous)));
    changes
}

/// Returns the changes that add the replicas of new nodes as learners along with `replica`.
/// Membership changes run one at a time, and each needs a new snapshot, so nodes that start
/// together are admitted together.
pub(crate) fn admit_together(
    members: &BTreeSet<PeerId>,
    replica: PeerId,
    new_nodes: Vec<PeerId>,
) -> Vec<ConfChangeSingle> {
    let replicas = BTreeSet::from_iter(new_nodes.into_iter().chain([replica]));
    let add = |replica: &PeerId| single(ConfChangeType::AddLearnerNode, *replica);
    replicas.difference(members).map(add).collect()
}

/// The rack of each metadata replica whose broker is registered with one.
pub(crate) type Racks<'a> = BTreeMap<PeerId, &'a str>;

/// Returns the changes that grow the voters to the largest possible odd number and replace `lost`
/// voters with `ready` learners, preferring racks that have few voters. Replaced voters are demoted
/// instead of removed. A voter that returns with its data still considers itself a member and does
/// not ask to join, so it would never be contacted again.
pub(crate) fn plan_voter_changes(
    voters: &[PeerId],
    lost: &[PeerId],
    ready: &[PeerId],
    racks: &Racks<'_>,
) -> Vec<ConfChangeSingle> {
    let replaced = &lost[..lost.len().min(ready.len())];
    let more = match voters.len() % 2 {
        0 => 1,
        _ => 2,
    };
    let can_grow = ready.len() >= replaced.len() + more && voters.len() + more <= MAX_VOTERS;
    let promotions = replaced.len() + if can_grow { more } else { 0 };
    let demote = |old: &PeerId| single(ConfChangeType::AddLearnerNode, *old);
    let mut changes: Vec<ConfChangeSingle> = replaced.iter().map(demote).collect();
    let mut chosen = voters.to_vec();
    chosen.retain(|voter| !lost.contains(voter));
    for _ in 0..promotions {
        let candidates = ready.iter().filter(|peer| !chosen.contains(peer));
        if let Some(new) = candidates.min_by_key(|peer| voters_in_rack(&chosen, **peer, racks)) {
            changes.push(single(ConfChangeType::AddNode, *new));
            chosen.push(*new);
        }
    }
    changes
}

/// Returns the changes that replace one voter with a `ready` learner, if that spreads the voters
/// more evenly across racks. The `leader` and replicas without a rack keep their roles.
pub(crate) fn plan_rack_swap(
    voters: &[PeerId],
    leader: PeerId,
    ready: &[PeerId],
    racks: &Racks<'_>,
) -> Vec<ConfChangeSingle> {
    let with_count = |peer: &PeerId| {
        let has_rack = racks.contains_key(peer);
        has_rack.then(|| (voters_in_rack(voters, *peer, racks), *peer))
    };
    let old = voters
        .iter()
        .filter(|voter| **voter != leader)
        .filter_map(with_count)
        .max();
    let new = ready.iter().filter_map(with_count).min();
    match old.zip(new) {
        Some(((most, old), (fewest, new))) if most >= fewest + 2 => vec![
            single(ConfChangeType::AddLearnerNode, old),
            single(ConfChangeType::AddNode, new),
        ],
        _ => Vec::new(),
    }
}

/// The next step in taking the votes of draining nodes away.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum VoteHandover {
    Change(Vec<ConfChangeSingle>),
    TransferLeadership(PeerId),
}

/// Demotes one `draining` voter at a time, and replaces it with a `ready` learner if there is one.
/// Waits if the remaining voters that are up would not be a majority.
pub(crate) fn plan_handover(
    voters: &[PeerId],
    leader: PeerId,
    draining: &[PeerId],
    ready: &[PeerId],
    is_up: impl Fn(PeerId) -> bool,
    racks: &Racks<'_>,
) -> Option<VoteHandover> {
    let (leaving, staying): (Vec<PeerId>, Vec<PeerId>) =
        voters.iter().partition(|voter| draining.contains(voter));
    let new = ready
        .iter()
        .copied()
        .min_by_key(|peer| voters_in_rack(&staying, *peer, racks));
    let promotion = new.map(|new| single(ConfChangeType::AddNode, new));
    let followers = leaving.iter().copied().filter(|voter| *voter != leader);
    let Some(old) = followers.min_by_key(|voter| is_up(*voter)) else {
        leaving.first()?;
        return match staying.into_iter().find(|voter| is_up(*voter)) {
            Some(successor) => Some(VoteHandover::TransferLeadership(successor)),
            None => Some(VoteHandover::Change(vec![promotion?])),
        };
    };
    let after = Vec::from_iter(
        voters
            .iter()
            .copied()
            .filter(|voter| *voter != old)
            .chain(new),
    );
    let has_majority = has_live_majority(&after, is_up);
    let changes = std::iter::once(single(ConfChangeType::AddLearnerNode, old)).chain(promotion);
    has_majority.then(|| VoteHandover::Change(changes.collect()))
}

/// Counts the voters in the rack of `peer`.
fn voters_in_rack(voters: &[PeerId], peer: PeerId, racks: &Racks<'_>) -> usize {
    let is_same = |voter: &&PeerId| racks.get(*voter) == racks.get(&peer);
    voters.iter().filter(is_same).count()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn peers(ids: &[u64]) -> Vec<PeerId> {
        ids.iter().copied().map(PeerId).collect()
    }

    /// Plans for a cluster without racks.
    fn plan_voter_changes(voters: &[u64], lost: &[u64], ready: &[u64]) -> Vec<ConfChangeSingle> {
        super::plan_voter_changes(&peers(voters), &peers(lost), &peers(ready), &Racks::new())
    }

    /// Replicas 1 to 3 are in rack a, 4 to 6 in rack b, and 7 to 9 in rack c.
    fn racks() -> Racks<'static> {
        (1..)
            .map(PeerId)
            .zip(["a", "a", "a", "b", "b", "b", "c", "c", "c"])
            .collect()
    }

    #[test]
    fn new_voters_come_from_the_racks_with_the_fewest_voters() {
        let plan = |voters, lost, ready| {
            super::plan_voter_changes(&peers(voters), &peers(lost), &peers(ready), &racks())
        };
        let grown = plan(&[1], &[], &[2, 3, 4, 5, 7]);
        assert_eq!(kinds(&grown), [(true, 4), (true, 7)]);
        let replaced = plan(&[1, 4, 7], &[7], &[2, 8]);
        assert_eq!(kinds(&replaced), [(false, 7), (true, 8)]);
    }

    #[test]
    fn voters_are_swapped_until_racks_are_even() {
        let swap = |voters, ready| {
            kinds(&plan_rack_swap(
                &peers(voters),
                PeerId(3),
                &peers(ready),
                &racks(),
            ))
        };
        assert_eq!(swap(&[1, 2, 3, 4, 5], &[6, 7]), [(false, 2), (true, 7)]);
        assert_eq!(swap(&[1, 3, 4, 5, 7], &[2, 6, 8]), []);
        assert_eq!(swap(&[1, 2, 3], &[10]), [], "replica 10 has no rack");
    }

    #[test]
    fn draining_voters_hand_over_without_losing_the_majority() {
        let step = |voters: &[u64], draining: &[u64], ready: &[u64], down: u64| match plan_handover(
            &peers(voters),
            PeerId(1),
            &peers(draining),
            &peers(ready),
            |peer| peer != down,
            &Racks::new(),
        ) {
            Some(VoteHandover::Change(changes)) => format!("{:?}", kinds(&changes)),
            other => format!("{other:?}"),
        };
        assert_eq!(step(&[1, 2, 3], &[], &[4], 0), "None");
        assert_eq!(step(&[1, 2, 3], &[3], &[4], 0), "[(false, 3), (true, 4)]");
        assert_eq!(step(&[1, 2, 3, 4, 5], &[4, 5], &[], 5), "[(false, 5)]");
        assert_eq!(
            step(&[1, 2, 3], &[3], &[], 2),
            "None",
            "one of two voters would be up"
        );
        assert_eq!(
            step(&[1, 2, 3], &[1], &[], 2),
            "Some(TransferLeadership(3))"
        );
        assert_eq!(step(&[1], &[1], &[4], 0), "[(true, 4)]");
        assert_eq!(step(&[1], &[1], &[], 0), "None");
    }

    fn kinds(changes: &[ConfChangeSingle]) -> Vec<(bool, u64)> {
        let adds = |change: &ConfChangeSingle| change.get_change_type() == ConfChangeType::AddNode;
        changes
            .iter()
            .map(|change| (adds(change), change.node_id))
            .collect()
    }

    #[test]
    fn bootstrap_requires_all_initial_controllers_to_be_empty() {
        use ControllerState::{Empty, InCluster, Unknown};
        let decide_bootstrap = |others: &[(BrokerId, ControllerState)]| {
            decide_bootstrap(PeerId(10), &others.iter().copied().collect())
        };
        assert_eq!(
            decide_bootstrap(&[]),
            BootstrapDecision::Bootstrap(vec![PeerId(10)])
        );
        let all = [(2, Empty(PeerId(20))), (3, Empty(PeerId(30)))];
        assert_eq!(
            decide_bootstrap(&all),
            BootstrapDecision::Bootstrap(peers(&[10, 20, 30]))
        );
        let some = [(2, Empty(PeerId(20))), (3, Unknown)];
        assert_eq!(decide_bootstrap(&some), BootstrapDecision::Wait(vec![3]));
        let late = [(2, Unknown), (3, InCluster)];
        assert_eq!(decide_bootstrap(&late), BootstrapDecision::Join);
    }

    #[test]
    fn reformatted_broker_replaces_its_previous_replica() {
        let members = BTreeSet::from([1, 2, 3].map(PeerId));
        let admitted = |previous| {
            let changes = admit(&members, PeerId(9), previous);
            changes
                .iter()
                .map(|change| (change.get_change_type(), change.node_id))
                .collect::<Vec<_>>()
        };
        use ConfChangeType::{AddLearnerNode, RemoveNode};
        assert_eq!(admitted(None), [(AddLearnerNode, 9)]);
        assert_eq!(admitted(Some(PeerId(7))), [(AddLearnerNode, 9)]);
        assert_eq!(
            admitted(Some(PeerId(2))),
            [(AddLearnerNode, 9), (RemoveNode, 2)]
        );
    }

    #[test]
    fn new_nodes_are_admitted_in_one_change_that_demotes_no_member() {
        let changes = admit_together(&[1, 2].map(PeerId).into(), PeerId(9), peers(&[2, 7, 9]));
        assert_eq!(kinds(&changes), [(false, 7), (false, 9)]);
    }

    #[test]
    fn voters_are_odd_and_at_most_five() {
        assert_eq!(kinds(&plan_voter_changes(&[1], &[], &[2])), []);
        assert_eq!(
            kinds(&plan_voter_changes(&[1], &[], &[2, 3])),
            [(true, 2), (true, 3)]
        );
        assert_eq!(kinds(&plan_voter_changes(&[1, 2], &[], &[3])), [(true, 3)]);
        assert_eq!(
            kinds(&plan_voter_changes(&[1, 2, 3], &[], &[4, 5, 6])),
            [(true, 4), (true, 5)]
        );
        assert_eq!(
            kinds(&plan_voter_changes(&[1, 2, 3, 4, 5], &[], &[6, 7])),
            []
        );
    }

    #[test]
    fn lost_voter_is_replaced_by_a_ready_learner() {
        assert_eq!(kinds(&plan_voter_changes(&[1, 2, 3], &[2], &[])), []);
        let changes = plan_voter_changes(&[1, 2, 3], &[2], &[9]);
        assert_eq!(kinds(&changes), [(false, 2), (true, 9)]);
        assert_eq!(
            changes[0].get_change_type(),
            ConfChangeType::AddLearnerNode,
            "the replaced voter stays a learner, so it catches up when it returns"
        );
    }
}
