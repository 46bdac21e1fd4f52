//! What a broker owes to a partition, by what the metadata says and by what the broker has. It decides only: `follow.rs` does it.

use millrace_metadata::{BrokerId, Image, Partition};
use millrace_common::ports::{GroupId, PeerId};
use std::collections::HashSet;

/// What a broker has on its disks.
pub trait Stock {
    /// Whether a replica of the group is here, running or not.
    fn has(&self, group: GroupId) -> bool;

    /// Whether the replica that is here was made for another raft peer than `peer`.
    fn is_of_another_peer(&self, group: GroupId, peer: PeerId) -> bool;

    /// Whether what is here of the group, if only a part that cannot be read, is not to be trusted.
    fn is_damaged(&self, _group: GroupId) -> bool {
        false
    }

    /// Whether what is not found is nowhere, and not in a directory that could not be opened.
    fn is_whole(&self) -> bool;
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Duty {
    /// None: the replicas are elsewhere.
    Nothing,
    /// It was never made. These are the first voters; who joins others, and learns from them who they are, has none.
    Make(Vec<PeerId>),
    /// It was made, and is lost with its disk. It may have voted, so another peer takes its place: made anew as the same one it would vote
    /// again, begin at offset 0, and take the place of what clients were promised.
    Replace,
    /// It was made, and is in a directory that may come back, or was the only one.
    Miss,
    /// What is here was another raft peer's, whose place was taken: it is damaged, or this broker was away.
    Clear,
    /// It is damaged: whether another peer takes its place is for `cluster/reseed.rs` to find out.
    Spare,
    /// It is made, and the metadata has yet to hear of it; only then it takes part. One that voted and was then lost would else be made a
    /// second time, and vote again.
    Mark,
    Run,
}

impl Duty {
    /// Whether the replica may take part, when the metadata has heard of all that was to be marked or has not.
    pub fn may_run(&self, is_marked: bool) -> bool {
        match self {
            Duty::Run => true,
            Duty::Mark => is_marked,
            _ => false,
        }
    }
}

pub fn duty(partition: &Partition, broker: BrokerId, stock: &impl Stock) -> Duty {
    let Some(peer) = partition.peer_of(broker) else {
        return Duty::Nothing;
    };
    let group = partition.group;
    let is_damaged = stock.is_damaged(group);
    match (stock.has(group), partition.made.contains(&broker)) {
        (_, true) if is_damaged => Duty::Spare,
        (true, true) => Duty::Run,
        (is_here, false) if (is_here || is_damaged) && stock.is_of_another_peer(group, peer) => {
            Duty::Clear
        }
        (true, false) => Duty::Mark,
        (false, true) if partition.replicas.len() > 1 && stock.is_whole() => Duty::Replace,
        (false, true) => Duty::Miss,
        (false, false) if partition.is_original => Duty::Make(partition.peers.clone()),
        (false, false) => Duty::Make(Vec::new()),
    }
}

/// Those of the groups `here` that `broker` is to have no replica of.
pub fn unwanted(
    image: &Image,
    broker: BrokerId,
    here: impl IntoIterator<Item = GroupId>,
) -> Vec<GroupId> {
    let partitions = image.topics.values().flat_map(|topic| &topic.partitions);
    let wanted: HashSet<GroupId> = partitions
        .filter(|partition| partition.replicas.contains(&broker))
        .map(|partition| partition.group)
        .collect();
    let here = here.into_iter();
    here.filter(|group| !wanted.contains(group)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    struct Disks {
        /// For which peer the replica that is here was made.
        has: Option<PeerId>,
        is_damaged: bool,
        is_whole: bool,
    }

    impl Stock for Disks {
        fn has(&self, _: GroupId) -> bool {
            self.has.is_some()
        }

        fn is_of_another_peer(&self, _: GroupId, peer: PeerId) -> bool {
            self.has != Some(peer)
        }

        fn is_damaged(&self, _: GroupId) -> bool {
            self.is_damaged
        }

        fn is_whole(&self) -> bool {
            self.is_whole
        }
    }

    /// On brokers 7, 8 and 9, as peers 1, 2 and 3.
    fn partition(made: &[BrokerId]) -> Partition {
        Partition {
            group: GroupId(4),
            replicas: vec![7, 8, 9],
            peers: vec![1, 2, 3],
            last_peer: 3,
            adding: Vec::new(),
            removing: Vec::new(),
            is_original: true,
            made: made.to_vec(),
        }
    }

    #[track_caller]
    fn check(partition: &Partition, has: Option<PeerId>, is_whole: bool, expected: Duty) {
        let disks = Disks {
            has,
            is_damaged: false,
            is_whole,
        };
        assert_eq!(duty(partition, 8, &disks), expected);
    }

    #[test]
    fn a_replica_is_made_marked_and_run() {
        check(&partition(&[7]), None, true, Duty::Make(vec![1, 2, 3]));
        check(&partition(&[7]), Some(2), true, Duty::Mark);
        check(&partition(&[7, 8]), Some(2), true, Duty::Run);
        let may_run = |is_marked| {
            [Duty::Make(vec![]), Duty::Clear, Duty::Mark, Duty::Run]
                .map(|duty| duty.may_run(is_marked))
        };
        assert_eq!(may_run(false), [false, false, false, true]);
        assert_eq!(may_run(true), [false, false, true, true]);
    }

    #[test]
    fn one_that_was_made_and_is_lost_comes_back_as_another_peer() {
        let mut partition = partition(&[7, 8]);
        check(&partition, None, true, Duty::Replace);
        check(&partition, None, false, Duty::Miss);
        partition.peers = vec![1, 4, 3];
        partition.made = vec![7];
        partition.is_original = false;
        check(&partition, None, true, Duty::Make(Vec::new()));
        check(&partition, Some(2), true, Duty::Clear);
        check(&partition, Some(4), true, Duty::Mark);
    }

    #[test]
    fn a_damaged_one_waits_until_another_peer_has_its_place() {
        let mut partition = partition(&[7, 8]);
        let duty_of = |partition: &Partition, has| {
            let disks = Disks {
                has,
                is_damaged: true,
                is_whole: true,
            };
            duty(partition, 8, &disks)
        };
        assert_eq!(duty_of(&partition, Some(2)), Duty::Spare);
        assert_eq!(duty_of(&partition, None), Duty::Spare, "not to be read");
        partition.peers = vec![1, 4, 3];
        partition.made = vec![7];
        assert_eq!(duty_of(&partition, Some(2)), Duty::Clear);
        assert_eq!(duty_of(&partition, None), Duty::Clear);
    }

    #[test]
    fn the_only_replica_is_never_made_a_second_time() {
        let mut partition = partition(&[8]);
        (partition.replicas, partition.peers) = (vec![8], vec![1]);
        check(&partition, None, true, Duty::Miss);
    }

    #[test]
    fn what_is_elsewhere_is_nobodys_duty() {
        let mut partition = partition(&[]);
        partition.replicas = vec![7, 1, 9];
        check(&partition, Some(2), true, Duty::Nothing);
    }
}
