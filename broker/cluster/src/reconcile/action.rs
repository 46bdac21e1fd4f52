//! Decides what a broker must do for a partition, based on the metadata and the replicas on its
//! disks. The reconciler carries out the action, unless the local replica is a stray (see
//! [`super::evidence`]).

use millrace_common::ports::{PeerId, RaftGroupId};
use millrace_metadata::{BrokerId, MetadataImage, Partition, UncleanElection};

/// The replicas stored on a broker's disks.
pub(crate) trait LocalReplicas {
    /// Returns true if a replica of the group exists, whether or not it is running.
    fn has_replica(&self, group: RaftGroupId) -> bool;

    /// Returns true if the local replica was created for a raft peer other than `peer`.
    fn belongs_to_another_peer(&self, group: RaftGroupId, peer: PeerId) -> bool;

    /// Returns the raft peer as which the local replica runs.
    fn running_peer(&self, group: RaftGroupId) -> Option<PeerId>;

    /// Returns true if the group's local replica is faulty, even if all that exists is an
    /// unreadable part.
    fn is_faulty(&self, group: RaftGroupId) -> bool;

    /// Returns true if the local replica belongs to the raft group from before `election`.
    fn predates(&self, group: RaftGroupId, election: &UncleanElection) -> bool;

    /// Returns true if all directories are readable, so that a replica that is not found does not
    /// exist.
    fn is_complete(&self) -> bool;
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ReplicaAction {
    /// The partition has no replica on this broker.
    NotAssigned,
    /// Create the replica with these initial voters. The list is empty for a replica that joins an
    /// existing group and learns the membership from its leader.
    Create(Vec<PeerId>),
    /// The replica was lost with its disk, so request a new peer id. Recreated under its old id, it
    /// could vote twice in a term, restart at offset 0 and overwrite acknowledged records.
    Replace,
    /// The replica is missing and stays offline, because its directory may come back or it was the
    /// only replica.
    StayOffline,
    /// Delete the local data. It belongs to a raft peer that was replaced because it was corrupt,
    /// while this broker was down, or by an unclean election.
    DeleteStale,
    /// The replica is faulty. The rebuild task decides whether a new peer replaces it.
    AwaitRebuild,
    /// Record in the metadata that the replica was created. It must not run before that, or a
    /// replica that voted and was then lost could be created again and vote twice.
    MarkCreated,
    /// An unclean election chose this replica. Run it under its new peer id, as the only voter.
    TakeOver,
    Run,
}

impl ReplicaAction {
    /// Returns true if the replica may run. `is_marked` tells whether all pending creations were
    /// recorded in the metadata.
    pub(crate) fn may_run(&self, is_marked: bool) -> bool {
        match self {
            ReplicaAction::Run | ReplicaAction::TakeOver => true,
            ReplicaAction::MarkCreated => is_marked,
            _ => false,
        }
    }
}

/// Returns the action that `broker` must take for `partition`.
pub(crate) fn replica_action(
    partition: &Partition,
    broker: BrokerId,
    local: &impl LocalReplicas,
) -> ReplicaAction {
    let Some(peer) = partition.peer_of(broker) else {
        return ReplicaAction::NotAssigned;
    };
    let group = partition.group;
    let is_faulty = local.is_faulty(group);

    // This does not depend on `created`, which a late command from the old replica may have set.
    if let Some(election) = partition.last_election()
        && local.predates(group, election)
    {
        let is_survivor = peer == election.peer && election.previous_peer.is_some();
        return match (is_survivor, is_faulty) {
            (true, false) => ReplicaAction::TakeOver,
            (true, true) => ReplicaAction::AwaitRebuild,
            (false, _) => ReplicaAction::DeleteStale,
        };
    }

    match (
        local.has_replica(group),
        partition.created.contains(&broker),
    ) {
        (_, true) if is_faulty => ReplicaAction::AwaitRebuild,
        // The broker was removed and added again, and a late command marked the old replica.
        (true, true)
            if local
                .running_peer(group)
                .is_some_and(|running| running < peer) =>
        {
            ReplicaAction::DeleteStale
        }
        (true, true) => ReplicaAction::Run,
        (exists, false) if (exists || is_faulty) && local.belongs_to_another_peer(group, peer) => {
            ReplicaAction::DeleteStale
        }
        (true, false) => ReplicaAction::MarkCreated,
        (false, true) if partition.replicas.len() > 1 && local.is_complete() => {
            ReplicaAction::Replace
        }
        (false, true) => ReplicaAction::StayOffline,
        (false, false) if partition.is_original => ReplicaAction::Create(partition.peers.clone()),
        (false, false) if partition.election_won_by(peer).is_some() => {
            ReplicaAction::Create(vec![peer])
        }
        (false, false) => ReplicaAction::Create(Vec::new()),
    }
}

/// Returns the groups in `local_groups` that are not assigned to `broker`.
pub(crate) fn unassigned(
    image: &MetadataImage,
    broker: BrokerId,
    local_groups: impl IntoIterator<Item = RaftGroupId>,
) -> Vec<RaftGroupId> {
    let is_assigned = |group: &RaftGroupId| {
        image
            .partition_of(*group)
            .is_some_and(|it| it.replicas.contains(&broker))
    };
    local_groups
        .into_iter()
        .filter(|group| !is_assigned(group))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use millrace_common::ports::Term;

    struct Disks {
        /// The peer id for which the local replica was created, if it exists.
        stored_peer: Option<PeerId>,
        is_faulty: bool,
        is_complete: bool,
    }

    impl LocalReplicas for Disks {
        fn has_replica(&self, _: RaftGroupId) -> bool {
            self.stored_peer.is_some()
        }

        fn belongs_to_another_peer(&self, _: RaftGroupId, peer: PeerId) -> bool {
            self.stored_peer != Some(peer)
        }

        fn running_peer(&self, _: RaftGroupId) -> Option<PeerId> {
            self.stored_peer
        }

        fn predates(&self, _: RaftGroupId, election: &UncleanElection) -> bool {
            self.stored_peer.is_some_and(|peer| peer < election.peer)
        }

        fn is_faulty(&self, _: RaftGroupId) -> bool {
            self.is_faulty
        }

        fn is_complete(&self) -> bool {
            self.is_complete
        }
    }

    /// Returns a partition on brokers 7, 8 and 9, with peer ids 1, 2 and 3.
    fn partition(created: &[BrokerId]) -> Partition {
        Partition {
            group: RaftGroupId(4),
            replicas: vec![7, 8, 9],
            peers: vec![PeerId(1), PeerId(2), PeerId(3)],
            last_peer: PeerId(3),
            adding: Vec::new(),
            removing: Vec::new(),
            is_original: true,
            unclean_elections: Vec::new(),
            created: created.to_vec(),
        }
    }

    #[track_caller]
    fn check(
        partition: &Partition,
        stored_peer: Option<PeerId>,
        is_complete: bool,
        expected: ReplicaAction,
    ) {
        let disks = Disks {
            stored_peer,
            is_faulty: false,
            is_complete,
        };
        assert_eq!(replica_action(partition, 8, &disks), expected);
    }

    #[test]
    fn replica_is_created_then_marked_then_run() {
        check(
            &partition(&[7]),
            None,
            true,
            ReplicaAction::Create(vec![PeerId(1), PeerId(2), PeerId(3)]),
        );
        check(
            &partition(&[7]),
            Some(PeerId(2)),
            true,
            ReplicaAction::MarkCreated,
        );
        check(
            &partition(&[7, 8]),
            Some(PeerId(2)),
            true,
            ReplicaAction::Run,
        );
        let may_run = |is_marked| {
            [
                ReplicaAction::Create(vec![]),
                ReplicaAction::DeleteStale,
                ReplicaAction::MarkCreated,
                ReplicaAction::Run,
            ]
            .map(|action| action.may_run(is_marked))
        };
        assert_eq!(may_run(false), [false, false, false, true]);
        assert_eq!(may_run(true), [false, false, true, true]);
    }

    #[test]
    fn lost_replica_returns_with_a_new_peer_id() {
        let mut partition = partition(&[7, 8]);
        check(&partition, None, true, ReplicaAction::Replace);
        check(&partition, None, false, ReplicaAction::StayOffline);
        partition.peers = vec![PeerId(1), PeerId(4), PeerId(3)];
        partition.created = vec![7];
        partition.is_original = false;
        check(&partition, None, true, ReplicaAction::Create(Vec::new()));
        check(
            &partition,
            Some(PeerId(2)),
            true,
            ReplicaAction::DeleteStale,
        );
        check(
            &partition,
            Some(PeerId(4)),
            true,
            ReplicaAction::MarkCreated,
        );
        partition.created = vec![7, 8];
        check(
            &partition,
            Some(PeerId(2)),
            true,
            ReplicaAction::DeleteStale,
        );
    }

    #[test]
    fn corrupt_replica_is_kept_until_it_is_replaced() {
        let mut partition = partition(&[7, 8]);
        let action_of = |partition: &Partition, stored_peer| {
            let disks = Disks {
                stored_peer,
                is_faulty: true,
                is_complete: true,
            };
            replica_action(partition, 8, &disks)
        };
        assert_eq!(
            action_of(&partition, Some(PeerId(2))),
            ReplicaAction::AwaitRebuild
        );
        assert_eq!(
            action_of(&partition, None),
            ReplicaAction::AwaitRebuild,
            "the replica is unreadable"
        );
        partition.peers = vec![PeerId(1), PeerId(4), PeerId(3)];
        partition.created = vec![7];
        assert_eq!(
            action_of(&partition, Some(PeerId(2))),
            ReplicaAction::DeleteStale
        );
        assert_eq!(action_of(&partition, None), ReplicaAction::DeleteStale);
    }

    #[test]
    fn only_the_survivor_keeps_its_data_after_an_unclean_election() {
        let mut partition = partition(&[8]);
        partition.unclean_elections.push(UncleanElection {
            peer: PeerId(4),
            term: Term(9),
            previous_peer: Some(PeerId(2)),
            ..UncleanElection::default()
        });
        partition.peers = vec![PeerId(5), PeerId(4), PeerId(6)];
        check(&partition, Some(PeerId(2)), true, ReplicaAction::TakeOver);
        check(&partition, Some(PeerId(4)), true, ReplicaAction::Run);
        // Broker 7 survived, and the old replica on broker 8 was marked as created too late.
        (partition.peers, partition.created) = ([4, 5, 6].map(PeerId).into(), vec![7, 8]);
        check(
            &partition,
            Some(PeerId(2)),
            true,
            ReplicaAction::DeleteStale,
        );
        check(&partition, Some(PeerId(5)), true, ReplicaAction::Run);
    }

    #[test]
    fn election_without_a_survivor_creates_one_voter() {
        let mut partition = partition(&[]);
        partition.is_original = false;
        partition.peers = vec![PeerId(5), PeerId(4), PeerId(6)];
        partition.unclean_elections.push(UncleanElection {
            peer: PeerId(4),
            ..UncleanElection::default()
        });
        check(
            &partition,
            Some(PeerId(2)),
            true,
            ReplicaAction::DeleteStale,
        );
        check(
            &partition,
            None,
            true,
            ReplicaAction::Create(vec![PeerId(4)]),
        );

        partition.peers = vec![PeerId(4), PeerId(5), PeerId(6)];
        check(&partition, None, true, ReplicaAction::Create(Vec::new()));
    }

    #[test]
    fn only_replica_is_never_recreated() {
        let mut partition = partition(&[8]);
        (partition.replicas, partition.peers) = (vec![8], vec![PeerId(1)]);
        check(&partition, None, true, ReplicaAction::StayOffline);
    }

    #[test]
    fn unassigned_partition_needs_no_action() {
        let mut partition = partition(&[]);
        partition.replicas = vec![7, 1, 9];
        check(
            &partition,
            Some(PeerId(2)),
            true,
            ReplicaAction::NotAssigned,
        );
    }
}
