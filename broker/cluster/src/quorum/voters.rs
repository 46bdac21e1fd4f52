//! Pure functions that choose the voters of the metadata quorum.

use crate::isr::members::single;
use millrace_common::ports::PeerId;
use millrace_metadata::BrokerId;
use raft::eraftpb::{ConfChangeSingle, ConfChangeType};
use std::collections::{BTreeMap, BTreeSet};

/// More voters would slow down every change, and most clusters need no more fault tolerance than
/// five provide.
const MAX_VOTERS: usize = 5;

/// The state reported by one of the initial controllers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ControllerState {
    /// It has not responded, or cannot tell yet.
    Unknown,
    InCluster,
    /// It knows of no cluster. The value is the id of its metadata replica.
    Empty(PeerId),
}

/// The next action of the broker that chooses the initial voters.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BootstrapDecision {
    /// Wait for these brokers.
    Wait(Vec<BrokerId>),
    /// Join the existing cluster.
    Join,
    /// Bootstrap a new cluster with these voters.
    Bootstrap(Vec<PeerId>),
}

/// Decides whether to bootstrap a cluster. `own` is this broker's replica, and `others` has the
/// states of all other initial controllers.
pub fn decide_bootstrap(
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
    match missing.is_empty() {
        true => BootstrapDecision::Bootstrap(voters),
        false => BootstrapDecision::Wait(missing),
    }
}

/// Returns the changes that add `replica` as a learner and remove the broker's `previous` replica.
pub fn admit(
    members: &BTreeSet<PeerId>,
    replica: PeerId,
    previous: Option<PeerId>,
) -> Vec<ConfChangeSingle> {
    let mut changes = vec![single(ConfChangeType::AddLearnerNode, replica)];
    let previous = previous.filter(|previous| members.contains(previous));
    changes.extend(previous.map(|previous| single(ConfChangeType::RemoveNode, previous)));
    changes
}

/// Returns the changes that grow the voters to the largest possible odd number and replace `lost`
/// voters with `ready` learners. Replaced voters are demoted instead of removed. A voter that
/// returns with its data still considers itself a member and does not ask to join, so it would
/// never be contacted again.
pub fn plan_voter_changes(
    voters: &[PeerId],
    lost: &[PeerId],
    ready: &[PeerId],
) -> Vec<ConfChangeSingle> {
    let replaced = lost.len().min(ready.len());
    let mut changes = Vec::new();
    for (old, new) in lost.iter().zip(ready) {
        changes.push(single(ConfChangeType::AddLearnerNode, *old));
        changes.push(single(ConfChangeType::AddNode, *new));
    }
    let left = &ready[replaced..];
    let more = match voters.len() % 2 {
        0 => 1,
        _ => 2,
    };
    if left.len() >= more && voters.len() + more <= MAX_VOTERS {
        let new = left[..more].iter();
        changes.extend(new.map(|peer| single(ConfChangeType::AddNode, *peer)));
    }
    changes
}

#[cfg(test)]
mod tests {
    use super::*;

    fn kinds(changes: &[ConfChangeSingle]) -> Vec<(bool, PeerId)> {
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
            decide_bootstrap(10, &others.iter().copied().collect())
        };
        assert_eq!(
            decide_bootstrap(&[]),
            BootstrapDecision::Bootstrap(vec![10])
        );
        let all = [(2, Empty(20)), (3, Empty(30))];
        assert_eq!(
            decide_bootstrap(&all),
            BootstrapDecision::Bootstrap(vec![10, 20, 30])
        );
        let some = [(2, Empty(20)), (3, Unknown)];
        assert_eq!(decide_bootstrap(&some), BootstrapDecision::Wait(vec![3]));
        let late = [(2, Unknown), (3, InCluster)];
        assert_eq!(decide_bootstrap(&late), BootstrapDecision::Join);
    }

    #[test]
    fn reformatted_broker_replaces_its_previous_replica() {
        let members = BTreeSet::from([1, 2, 3]);
        let admitted = |previous| {
            let changes = admit(&members, 9, previous);
            let changes = changes.iter();
            changes
                .map(|change| (change.get_change_type(), change.node_id))
                .collect::<Vec<_>>()
        };
        use ConfChangeType::{AddLearnerNode, RemoveNode};
        assert_eq!(admitted(None), [(AddLearnerNode, 9)]);
        assert_eq!(admitted(Some(7)), [(AddLearnerNode, 9)]);
        assert_eq!(admitted(Some(2)), [(AddLearnerNode, 9), (RemoveNode, 2)]);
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
