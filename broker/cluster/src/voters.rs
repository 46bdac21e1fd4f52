//! Who is to vote on the metadata.

use super::members::single;
use millrace_metadata::BrokerId;
use millrace_common::ports::PeerId;
use raft::eraftpb::{ConfChangeSingle, ConfChangeType};
use std::collections::{BTreeMap, BTreeSet};

/// More voters make changes slower, and bear the loss of no broker more than five do in most clusters.
const MAX_VOTERS: usize = 5;

/// What one of the first controllers says.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Heard {
    /// Nothing yet, or that it cannot say.
    Nothing,
    KnowsACluster,
    /// It knows of no cluster; that is what its replica of the metadata is called.
    IsNew(PeerId),
}

/// What the broker does that decides who the first voters are.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Beginning {
    /// For these.
    Wait(Vec<BrokerId>),
    /// The cluster that there is already.
    Join,
    /// A cluster of these voters.
    Found(Vec<PeerId>),
}

/// `own` is the replica of the broker that asks, `others` are all the other first controllers.
pub fn begin(own: PeerId, others: &BTreeMap<BrokerId, Heard>) -> Beginning {
    if others.values().any(|heard| *heard == Heard::KnowsACluster) {
        return Beginning::Join;
    }
    let mut voters = vec![own];
    let mut missing = Vec::new();
    for (broker, heard) in others {
        match heard {
            Heard::IsNew(replica) => voters.push(*replica),
            _ => missing.push(*broker),
        }
    }
    match missing.is_empty() {
        true => Beginning::Found(voters),
        false => Beginning::Wait(missing),
    }
}

/// Makes a broker's replica a learner of the metadata; `before`, which the broker had until now, is no member any more.
pub fn admit(
    members: &BTreeSet<PeerId>,
    replica: PeerId,
    before: Option<PeerId>,
) -> Vec<ConfChangeSingle> {
    let mut changes = vec![single(ConfChangeType::AddLearnerNode, replica)];
    let before = before.filter(|before| members.contains(before));
    changes.extend(before.map(|before| single(ConfChangeType::RemoveNode, before)));
    changes
}

/// An odd number of voters, as many as there can be; those that are lost give way to those that are ready. They go on as learners: one that
/// comes back with all it had takes itself for a voter, so it does not ask to be let in, and would hear of nobody.
pub fn better_voters(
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
        let adds = |one: &ConfChangeSingle| one.get_change_type() == ConfChangeType::AddNode;
        changes.iter().map(|one| (adds(one), one.node_id)).collect()
    }

    #[test]
    fn a_cluster_begins_once_and_with_all() {
        use Heard::{IsNew, KnowsACluster, Nothing};
        let begin = |others: &[(BrokerId, Heard)]| begin(10, &others.iter().copied().collect());
        assert_eq!(begin(&[]), Beginning::Found(vec![10]));
        let all = [(2, IsNew(20)), (3, IsNew(30))];
        assert_eq!(begin(&all), Beginning::Found(vec![10, 20, 30]));
        let some = [(2, IsNew(20)), (3, Nothing)];
        assert_eq!(begin(&some), Beginning::Wait(vec![3]));
        let late = [(2, Nothing), (3, KnowsACluster)];
        assert_eq!(begin(&late), Beginning::Join);
    }

    #[test]
    fn who_comes_with_a_new_directory_takes_the_place_of_what_it_was() {
        let members = BTreeSet::from([1, 2, 3]);
        let admitted = |before| {
            let changes = admit(&members, 9, before);
            let changes = changes.iter();
            changes
                .map(|one| (one.get_change_type(), one.node_id))
                .collect::<Vec<_>>()
        };
        use ConfChangeType::{AddLearnerNode, RemoveNode};
        assert_eq!(admitted(None), [(AddLearnerNode, 9)]);
        assert_eq!(admitted(Some(7)), [(AddLearnerNode, 9)]);
        assert_eq!(admitted(Some(2)), [(AddLearnerNode, 9), (RemoveNode, 2)]);
    }

    #[test]
    fn voters_are_odd_and_at_most_five() {
        assert_eq!(kinds(&better_voters(&[1], &[], &[2])), []);
        assert_eq!(
            kinds(&better_voters(&[1], &[], &[2, 3])),
            [(true, 2), (true, 3)]
        );
        assert_eq!(kinds(&better_voters(&[1, 2], &[], &[3])), [(true, 3)]);
        assert_eq!(
            kinds(&better_voters(&[1, 2, 3], &[], &[4, 5, 6])),
            [(true, 4), (true, 5)]
        );
        assert_eq!(kinds(&better_voters(&[1, 2, 3, 4, 5], &[], &[6, 7])), []);
    }

    #[test]
    fn a_lost_voter_gives_way_to_one_that_is_ready() {
        assert_eq!(kinds(&better_voters(&[1, 2, 3], &[2], &[])), []);
        let changes = better_voters(&[1, 2, 3], &[2], &[9]);
        assert_eq!(kinds(&changes), [(false, 2), (true, 9)]);
        assert_eq!(
            changes[0].get_change_type(),
            ConfChangeType::AddLearnerNode,
            "it hears of what happens when it is back"
        );
    }
}
