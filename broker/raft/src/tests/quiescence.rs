//! Tests of quiescence.

use super::liveness::cluster;
use super::network::{Cluster, GROUP};
use millrace_common::ports::PeerId;

const PEERS: [PeerId; 3] = [PeerId(1), PeerId(2), PeerId(3)];

fn quiesced(cluster: &Cluster) -> Vec<PeerId> {
    let is_quiesced = |peer: &PeerId| cluster.nodes[peer].worker.quiesced() == 1;
    PEERS.into_iter().filter(is_quiesced).collect()
}

/// Runs `ticks` ticks and counts the messages sent.
fn messages_in(cluster: &mut Cluster, ticks: usize) -> usize {
    let mut messages = 0;
    for _ in 0..ticks {
        for node in cluster.nodes.values_mut() {
            node.worker.tick();
            while node.worker.run_ready() {}
        }
        messages += cluster.wire.sent.borrow().len();
        cluster.settle();
    }
    messages
}

#[test]
fn idle_group_quiesces_and_keeps_its_leader() {
    let mut cluster = cluster();
    let term = cluster.status(PeerId(1)).term;
    cluster.tick(20);
    assert_eq!(quiesced(&cluster), PEERS);
    assert_eq!(messages_in(&mut cluster, 1_000), 0);
    assert_eq!(
        PEERS.map(|peer| cluster.worker(peer).stats().awake_groups),
        [0; 3]
    );
    assert_eq!(quiesced(&cluster), PEERS);
    assert_eq!(
        (cluster.leaders(), cluster.status(PeerId(1)).term),
        (vec![PeerId(1)], term)
    );
    assert!(
        cluster
            .worker(PeerId(1))
            .leader_status(GROUP, false)
            .is_none()
    );
    assert!(
        cluster
            .worker(PeerId(1))
            .leader_status(GROUP, true)
            .is_some()
    );
    assert_eq!(
        cluster.worker(PeerId(1)).awake_leader_statuses(&[]).len(),
        0
    );
    assert_eq!(
        cluster
            .worker(PeerId(1))
            .awake_leader_statuses(&[GROUP])
            .len(),
        1
    );
}

#[test]
fn group_stays_active_without_broker_liveness() {
    let mut cluster = Cluster::new(&[1, 2, 3], &[]);
    cluster.elect(PeerId(1));
    cluster.tick(50);
    assert!(quiesced(&cluster).is_empty());
}

#[test]
fn command_wakes_group_until_committed_everywhere() {
    let mut cluster = cluster();
    cluster.tick(20);
    let response = cluster.append(PeerId(1), "a", 3);
    cluster.settle();
    assert!(quiesced(&cluster).is_empty());
    assert_eq!(response.get(), Some(Ok("a".to_owned())));
    cluster.tick(20);
    assert_eq!(quiesced(&cluster), PEERS);
    for peer in PEERS {
        assert_eq!(cluster.ledger(peer).commands(), ["a"]);
    }
}

#[test]
fn lagging_follower_keeps_leader_active() {
    let mut cluster = cluster();
    cluster.partitioned.insert(PeerId(3));
    cluster.append(PeerId(1), "a", 2);
    cluster.tick(50);
    assert!(quiesced(&cluster).is_empty());
    cluster.partitioned.clear();
    cluster.tick(50);
    assert_eq!(cluster.ledger(PeerId(3)).commands(), ["a"]);
    assert_eq!(quiesced(&cluster), PEERS);
}

#[test]
fn down_follower_does_not_block_quiescence_and_catches_up_later() {
    let mut cluster = cluster();
    cluster.partitioned.insert(PeerId(3));
    cluster.wire.up.borrow_mut().remove(&PeerId(3));
    cluster.append(PeerId(1), "a", 2);
    cluster.tick(50);
    assert_eq!(quiesced(&cluster), [1, 2]);
    cluster.partitioned.clear();
    cluster.wire.up.borrow_mut().insert(PeerId(3));
    for peer in PEERS {
        cluster.worker(peer).liveness_changed();
    }
    cluster.tick(50);
    assert_eq!(cluster.ledger(PeerId(3)).commands(), ["a"]);
    assert_eq!(quiesced(&cluster), PEERS);
    assert_eq!(cluster.leaders(), [1]);
}

#[test]
fn quiesced_leader_steps_down_after_losing_its_majority() {
    let mut cluster = cluster();
    cluster.tick(20);
    cluster.partitioned.extend([2, 3].map(PeerId));
    cluster.wire.up.borrow_mut().clear();
    cluster.worker(PeerId(1)).liveness_changed();
    cluster.tick(25);
    assert!(!cluster.leaders().contains(&PeerId(1)));
}

#[test]
fn followers_elect_new_leader_promptly_after_leader_lost() {
    let mut cluster = cluster();
    cluster.tick(20);
    cluster.partitioned.insert(PeerId(1));
    cluster.wire.up.borrow_mut().remove(&PeerId(1));
    for peer in [2, 3] {
        cluster.worker(PeerId(peer)).liveness_changed();
        cluster.worker(PeerId(peer)).leader_lost(GROUP, PeerId(1));
    }
    cluster.tick(25);
    assert!(cluster.leaders().iter().any(|leader| *leader != 1));
}

#[test]
fn follower_that_missed_quiesce_request_does_not_depose_leader() {
    let mut cluster = cluster();
    let term = cluster.status(PeerId(1)).term;
    // Replica 3 is still reported as alive, but the messages sent to it are lost.
    while quiesced(&cluster) != [1, 2] {
        for node in cluster.nodes.values_mut() {
            node.worker.tick();
        }
        let was_quiesced = cluster.nodes[&PeerId(1)].worker.quiesced() == 1;
        if was_quiesced {
            cluster.partitioned.insert(PeerId(3));
        }
        cluster.settle();
    }
    cluster.partitioned.clear();
    cluster.tick(100);
    assert_eq!(quiesced(&cluster), PEERS);
    assert_eq!(
        (cluster.leaders(), cluster.status(PeerId(1)).term),
        (vec![PeerId(1)], term)
    );
}
