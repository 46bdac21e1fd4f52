use super::MembershipStep::{EndReassignment, Idle, RefreshMetadata, TransferLeadership};
use super::WaitReason::{CatchingUp, DiskUnhealthy, Down, NotResponding, ShuttingDown};
use super::*;
use crate::members::delays_shutdown;
use millrace_common::ports::{Index, PeerId, RaftGroupId, Term};
use millrace_raft::{PeerProgress, RaftRole};
use raft::eraftpb::ConfState;

/// A group that peer 1 leads. Each broker's ID is also the peer ID of its replica.
struct TestGroup {
    planner: MembershipPlanner,
    status: RaftStatus,
    partition: Partition,
    problems: BTreeMap<BrokerId, WaitReason>,
}

/// Returns a group whose members have all caught up, on its way from brokers `1..=replicas` to
/// `target`.
fn group(replicas: u8, target: &[BrokerId], voters: &[u64], learners: &[u64]) -> TestGroup {
    let partition = Partition {
        group: RaftGroupId(1),
        replicas: (1..=replicas.into()).collect(),
        peers: (1..=replicas.into()).map(PeerId).collect(),
        last_peer: PeerId(replicas.into()),
        adding: Vec::new(),
        removing: Vec::new(),
        is_original: true,
        unclean_elections: Vec::new(),
        created: Vec::new(),
    };
    let progress = voters.iter().chain(learners).map(|peer| PeerProgress {
        peer: PeerId(*peer),
        is_voter: voters.contains(peer),
        matched: Index(50),
        is_active: true,
        is_offline: false,
    });
    let mut planner = MembershipPlanner::default();
    planner.metadata_refreshed();
    TestGroup {
        planner,
        status: RaftStatus {
            peer: PeerId(1),
            role: RaftRole::Leader,
            term: Term(2),
            leader: PeerId(1),
            commit: Index(50),
            applied: Index(50),
            persisted: Index(50),
            last_index: Index(50),
            membership: ConfState::from((voters.to_vec(), learners.to_vec())).into(),
            is_membership_durable: true,
            progress: progress.collect(),
        },
        partition: partition.with_reassignment(target),
        problems: BTreeMap::new(),
    }
}

impl TestGroup {
    fn with(mut self, broker: BrokerId, problem: WaitReason) -> TestGroup {
        match problem {
            CatchingUp => self.progress(PeerId(broker as u64)).matched = Index(49),
            NotResponding => self.progress(PeerId(broker as u64)).is_active = false,
            _ => drop(self.problems.insert(broker, problem)),
        }
        self
    }

    fn progress(&mut self, peer: PeerId) -> &mut PeerProgress {
        self.status
            .progress
            .iter_mut()
            .find(|replica| replica.peer == peer)
            .expect("a member")
    }

    fn step(&mut self) -> MembershipStep {
        let problem = |broker| self.problems.get(&broker).copied();
        self.planner
            .next_step(&self.status, &self.partition, problem)
    }
}

fn wait(broker: BrokerId, reason: WaitReason) -> MembershipStep {
    MembershipStep::Wait(ReassignmentWait { broker, reason })
}

fn peers(ids: &[u64]) -> Vec<PeerId> {
    ids.iter().copied().map(PeerId).collect()
}

fn add_learners(ids: &[u64]) -> MembershipStep {
    propose(&[(AddLearnerNode, &peers(ids))])
}

fn swap(new: &[u64], old: &[u64]) -> MembershipStep {
    propose(&[(AddNode, &peers(new)), (RemoveNode, &peers(old))])
}

#[test]
fn assigned_membership_needs_no_change() {
    assert_eq!(
        group(3, &[1, 2, 3], &[1, 2, 3], &[]).with(3, Down).step(),
        Idle
    );
}

#[test]
fn new_replica_catches_up_as_a_learner_before_replacing_the_old() {
    let moving = |voters, learners| group(3, &[1, 2, 4], voters, learners);
    assert_eq!(moving(&[1, 2, 3], &[]).step(), add_learners(&[4]));
    assert_eq!(
        moving(&[1, 2, 3], &[4]).with(4, CatchingUp).step(),
        wait(4, CatchingUp)
    );
    assert_eq!(moving(&[1, 2, 3], &[4]).step(), swap(&[4], &[3]));
    assert_eq!(
        moving(&[1, 2, 3], &[4]).with(2, Down).step(),
        swap(&[4], &[3])
    );
    assert_eq!(moving(&[1, 2, 4], &[]).step(), EndReassignment);
}

#[test]
fn no_change_is_proposed_while_the_majority_is_down() {
    let moving = || group(3, &[4], &[1, 2, 3], &[4]).with(2, Down);
    assert_eq!(moving().step(), swap(&[4], &[1, 2, 3]));
    assert_eq!(moving().with(3, Down).step(), Idle);
}

#[test]
fn learners_are_promoted_individually_only_when_no_member_is_removed() {
    let moving = |target| group(1, target, &[1], &[2, 3]);
    assert_eq!(moving(&[1, 2, 3]).with(3, Down).step(), swap(&[2], &[]));
    assert_eq!(moving(&[2, 3]).with(3, Down).step(), wait(3, Down));
    assert_eq!(moving(&[2, 3]).step(), swap(&[2, 3], &[1]));
}

#[test]
fn voter_stays_while_the_remaining_voters_have_no_ready_majority() {
    for problem in [Down, ShuttingDown, DiskUnhealthy, CatchingUp] {
        for target in [&[1, 3][..], &[3]] {
            let step = group(3, target, &[1, 2, 3], &[]).with(3, problem).step();
            assert_eq!(step, wait(3, problem), "{target:?}");
        }
    }
}

#[test]
fn lowering_the_replication_factor_does_not_leave_the_partition_under_replicated() {
    let step = group(4, &[1, 2, 3], &[1, 2, 3, 4], &[])
        .with(3, Down)
        .step();
    assert_eq!(step, wait(3, Down));
}

#[test]
fn remaining_voters_of_an_idle_group_must_persist_a_probe() {
    let mut group = group(3, &[1, 2, 3], &[1, 2, 3], &[]);
    assert_eq!(group.step(), Idle);
    group.partition = group.partition.with_reassignment(&[1, 3]);
    assert_eq!(group.step(), swap(&[1], &[]));
    assert_eq!(group.step(), swap(&[1], &[]), "the first was dropped");
    (group.status.last_index, group.status.commit) = (Index(51), Index(51));
    assert_eq!(group.step(), wait(3, CatchingUp));
    group.progress(PeerId(3)).matched = Index(51);
    assert_eq!(group.step(), swap(&[], &[2]));
}

#[test]
fn learner_whose_broker_restarted_is_probed_before_its_promotion() {
    let mut group = group(1, &[2], &[1], &[2]).with(2, Down);
    assert_eq!(group.step(), wait(2, Down));
    group.problems.clear();
    assert_eq!(group.step(), swap(&[1], &[]));
}

#[test]
fn silent_replica_becomes_a_blocker() {
    let mut group = group(1, &[2], &[1], &[2]).with(2, NotResponding);
    for _ in 1..MAX_SILENT_CHECKS {
        assert_eq!(group.step(), wait(2, CatchingUp));
    }
    assert_eq!(group.step(), wait(2, NotResponding));
}

#[test]
fn move_ends_although_a_replica_that_it_keeps_is_stopped() {
    assert_eq!(
        group(2, &[3, 2], &[1], &[2, 3]).with(2, Down).step(),
        swap(&[3], &[1])
    );
    let mut moved = group(2, &[3, 2], &[3], &[2]).with(2, Down);
    moved.status.peer = PeerId(3);
    assert_eq!(moved.step(), EndReassignment);
}

#[test]
fn cancellation_ends_although_a_replica_is_stopped() {
    let mut group = group(2, &[1, 3], &[1], &[2, 3]).with(2, Down).with(3, Down);
    group.partition = group.partition.with_reassignment(&[1, 2]);
    assert_eq!(group.step(), swap(&[], &[3]));
}

#[test]
fn lost_voter_is_removed_together_with_the_promotion_of_its_replacement() {
    let rebuilding = || group(3, &[1, 2, 3], &[1, 2, 9], &[3]);
    assert_eq!(rebuilding().with(3, CatchingUp).step(), Idle);
    assert_eq!(rebuilding().step(), swap(&[3], &[9]));
}

#[test]
fn lost_voter_is_replaced_although_a_move_is_blocked() {
    let mut moving = group(3, &[1, 3, 4], &[1, 2, 9], &[3, 4]).with(4, Down);
    assert_eq!(moving.step(), swap(&[3], &[9]));
}

#[test]
fn lost_voter_that_a_move_would_remove_is_replaced_only_if_the_move_is_blocked() {
    let moving = |learners| group(3, &[1, 2, 4], &[1, 2, 9], learners);
    assert_eq!(moving(&[4]).with(4, CatchingUp).step(), wait(4, CatchingUp));
    assert_eq!(moving(&[4]).with(4, Down).step(), add_learners(&[3]));
    assert_eq!(moving(&[3, 4]).with(4, Down).step(), swap(&[3], &[9]));
}

#[test]
fn replica_of_an_abandoned_move_does_not_replace_a_lost_voter() {
    let mut moving = group(3, &[1, 2, 4], &[1, 2, 9], &[3, 5]).with(3, CatchingUp);
    moving.partition = moving.partition.with_reassignment(&[1, 2, 5]);
    assert_eq!(moving.with(5, Down).step(), wait(5, Down));
}

#[test]
fn leaving_voter_of_two_is_demoted_until_it_returns_even_during_a_move() {
    let moving = |voters, learners| group(2, &[1, 3], voters, learners).with(3, CatchingUp);
    let mut leaving = moving(&[1, 2], &[3]).with(2, ShuttingDown);
    assert_eq!(leaving.step(), add_learners(&[2]));
    assert_eq!(leaving.with(1, ShuttingDown).step(), wait(3, CatchingUp));
    assert_eq!(
        moving(&[1], &[2, 3]).with(2, ShuttingDown).step(),
        wait(3, CatchingUp)
    );
    assert_eq!(moving(&[1], &[2, 3]).step(), swap(&[2], &[]));
    assert_eq!(
        group(3, &[1, 2, 3], &[1, 2, 3], &[])
            .with(2, ShuttingDown)
            .step(),
        Idle
    );
}

#[test]
fn shutdown_waits_while_a_membership_change_can_save_the_majority() {
    let delays = |group: TestGroup| delays_shutdown(&group.status, |peer| peer != 1);
    assert!(delays(group(2, &[2, 3], &[1, 2], &[3])));
    assert!(delays(group(2, &[1, 2], &[1], &[2])));
    assert!(!delays(group(2, &[2, 3], &[2], &[1, 3])));
    assert!(!delays(group(3, &[1, 2, 3], &[1, 2, 3], &[])));
    assert!(!delays(group(1, &[1], &[1], &[])));
}

#[test]
fn nothing_is_decided_while_a_change_is_in_progress() {
    let mut joint = group(3, &[1, 2, 4], &[1, 2, 4], &[]);
    joint.status.membership.voters_outgoing = peers(&[1, 2, 3]);
    assert_eq!(joint.step(), Idle);
    let mut pending = group(3, &[1, 2, 4], &[1, 2, 4], &[]);
    pending.status.is_membership_durable = false;
    assert_eq!(pending.step(), Idle);
}

#[test]
fn new_leader_refreshes_its_metadata_before_it_changes_the_members() {
    let mut stale = group(3, &[1, 2, 3], &[1, 2, 4], &[]);
    stale.planner = MembershipPlanner::default();
    assert_eq!(stale.step(), RefreshMetadata);
}

#[test]
fn leader_hands_over_to_a_ready_voter_before_it_is_removed() {
    let mut group = group(3, &[4, 2, 3], &[1, 2, 3], &[4]).with(2, CatchingUp);
    for _ in 0..MAX_HANDOVERS {
        assert_eq!(group.step(), TransferLeadership(PeerId(3)));
    }
    assert_eq!(group.step(), swap(&[4], &[1]));
}

#[test]
fn change_that_cannot_commit_names_the_voter_with_the_unhealthy_disk() {
    let pending = |mut group: TestGroup| {
        group.status.is_membership_durable = false;
        group.with(2, DiskUnhealthy).step()
    };
    assert_eq!(
        pending(group(2, &[1, 3], &[1, 2], &[])),
        wait(2, DiskUnhealthy)
    );
    assert_eq!(pending(group(3, &[1, 3, 4], &[1, 2, 3], &[])), Idle);
}

#[test]
fn leader_from_before_an_unclean_election_does_not_end_the_reassignment() {
    // The election chose broker 3, whose replica the end of the reassignment would delete.
    let mut replaced = group(3, &[1, 2], &[1, 2, 3], &[5, 6]);
    replaced.partition.peers = peers(&[5, 6, 4]);
    replaced.progress(PeerId(5)).matched = Index::ZERO;
    replaced.progress(PeerId(6)).matched = Index::ZERO;
    assert_eq!(replaced.step(), wait(2, CatchingUp));
}
