//! Tests of heartbeats in a group with many learners.

use std::assert_matches;
use std::collections::BTreeSet;

use millrace_common::ports::PeerId;
use raft::eraftpb::ConfChangeType;

use super::network::{Cluster, GROUP};

const LEARNER: PeerId = PeerId(4);

/// Returns three voters led by peer 1, and `learners` that were added in one change.
fn cluster(learners: usize) -> Cluster {
    let learners = Vec::from_iter((LEARNER.0..).take(learners));
    let mut cluster = Cluster::new(&[1, 2, 3], &learners);
    cluster.elect(PeerId(1));
    let add = |id: &u64| (ConfChangeType::AddLearnerNode, PeerId(*id));
    let changed = cluster.change(PeerId(1), &Vec::from_iter(learners.iter().map(add)));
    cluster.tick(20);
    assert_matches!(changed.get(), Some(Ok(_)));
    cluster
}

/// Returns the replicas to which a tick sends a heartbeat or a probe, during 20 ticks.
fn recipients(cluster: &mut Cluster) -> BTreeSet<u64> {
    let mut recipients = BTreeSet::new();
    for _ in 0..20 {
        for node in cluster.nodes.values_mut() {
            node.worker.tick();
            while node.worker.run_ready() {}
        }
        recipients.extend(cluster.wire.sent.borrow().iter().map(|(_, sent)| sent.to));
        cluster.settle();
    }
    recipients
}

#[test]
fn caught_up_learners_get_heartbeats_only_if_they_are_few() {
    assert_eq!(recipients(&mut cluster(2)), [2, 3, 4, 5].into());
    assert_eq!(recipients(&mut cluster(20)), [2, 3].into());
}

#[test]
fn learner_that_missed_an_entry_catches_up() {
    let mut cluster = cluster(20);
    cluster.partitioned.insert(LEARNER);
    cluster.append(PeerId(1), "a", 2);
    cluster.tick(5);
    cluster.partitioned.clear();
    cluster.tick(5);
    assert_eq!(cluster.ledger(LEARNER).commands(), ["a"]);
    assert_eq!(recipients(&mut cluster), [2, 3].into());
}

#[test]
fn learner_finds_the_leader_again_after_a_restart_or_a_disconnect() {
    let mut cluster = cluster(20);
    cluster.crash(LEARNER);
    cluster.worker(LEARNER + 1).leader_lost(GROUP, PeerId(1));
    // The first requests are lost.
    cluster.partitioned.extend([LEARNER, LEARNER + 1]);
    cluster.tick(7);
    cluster.partitioned.clear();
    cluster.tick(25);
    for peer in [LEARNER, LEARNER + 1] {
        let status = cluster.status(peer);
        assert_eq!(
            (status.leader, status.commit),
            (PeerId(1), cluster.status(PeerId(1)).commit)
        );
    }
    assert_eq!(recipients(&mut cluster), [2, 3].into());
}
