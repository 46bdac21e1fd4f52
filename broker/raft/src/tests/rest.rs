//! Groups at which nothing happens.

use super::network::{Cluster, GROUP};
use crate::Role;

const PEERS: [u64; 3] = [1, 2, 3];

/// Longer than the slowest time-out.
const LONG: usize = 32 * 25;

/// Three replicas on brokers that see each other, led by the first.
fn cluster() -> Cluster {
    let mut cluster = Cluster::new(&PEERS, &[]);
    cluster.wire.1.borrow_mut().extend(PEERS);
    cluster.elect(1);
    cluster
}

fn dozing(cluster: &Cluster) -> Vec<u64> {
    let dozes = |peer: &u64| cluster.nodes[peer].worker.dozing() == 1;
    PEERS.into_iter().filter(dozes).collect()
}

/// Lets time pass, and counts the messages on the way.
fn messages_in(cluster: &mut Cluster, ticks: usize) -> usize {
    let mut messages = 0;
    for _ in 0..ticks {
        for node in cluster.nodes.values_mut() {
            node.worker.tick();
            while node.worker.run_ready() {}
        }
        messages += cluster.wire.0.borrow().len();
        cluster.settle();
    }
    messages
}

#[test]
fn a_group_at_which_nothing_happens_dozes_and_keeps_its_leader() {
    let mut cluster = cluster();
    let term = cluster.status(1).term;
    cluster.tick(20);
    assert_eq!(dozing(&cluster), PEERS);
    let messages = messages_in(&mut cluster, LONG);
    // A heartbeat to each other replica, each second tick that comes.
    assert!((20..=30).contains(&messages), "{messages} messages");
    assert_eq!(dozing(&cluster), PEERS);
    assert_eq!((cluster.leaders(), cluster.status(1).term), (vec![1], term));
    assert!(cluster.worker(1).standing(GROUP, false).is_none());
    assert!(cluster.worker(1).standing(GROUP, true).is_some());
}

#[test]
fn who_is_not_seen_by_others_does_not_let_them_doze() {
    let mut cluster = Cluster::new(&PEERS, &[]);
    cluster.elect(1);
    cluster.tick(50);
    assert!(dozing(&cluster).is_empty());
}

#[test]
fn a_command_rouses_and_is_committed_everywhere_before_all_doze_again() {
    let mut cluster = cluster();
    cluster.tick(20);
    let answer = cluster.append(1, "a", 3);
    cluster.settle();
    assert!(dozing(&cluster).is_empty());
    assert_eq!(answer.get(), Some(Ok("a".to_owned())));
    cluster.tick(20);
    assert_eq!(dozing(&cluster), PEERS);
    for peer in PEERS {
        assert_eq!(cluster.ledger(peer).commands(), ["a"]);
    }
}

#[test]
fn who_lags_keeps_the_leader_awake_until_it_has_all() {
    let mut cluster = cluster();
    cluster.cut_off.insert(3);
    cluster.append(1, "a", 2);
    cluster.tick(50);
    assert!(dozing(&cluster).is_empty());
    cluster.cut_off.clear();
    cluster.tick(50);
    assert_eq!(cluster.ledger(3).commands(), ["a"]);
    assert_eq!(dozing(&cluster), PEERS);
}

#[test]
fn who_is_gone_is_not_waited_for_and_gets_what_it_missed_when_it_is_back() {
    let mut cluster = cluster();
    cluster.cut_off.insert(3);
    cluster.wire.1.borrow_mut().remove(&3);
    cluster.append(1, "a", 2);
    cluster.tick(50);
    assert_eq!(dozing(&cluster), [1, 2]);
    cluster.cut_off.clear();
    cluster.wire.1.borrow_mut().insert(3);
    for peer in PEERS {
        cluster.worker(peer).rouse([GROUP]);
    }
    cluster.tick(50);
    assert_eq!(cluster.ledger(3).commands(), ["a"]);
    assert_eq!(dozing(&cluster), PEERS);
    assert_eq!(cluster.leaders(), [1]);
}

#[test]
fn a_leader_that_loses_its_majority_in_its_sleep_steps_down() {
    let mut cluster = cluster();
    cluster.tick(20);
    cluster.cut_off.extend([2, 3]);
    cluster.wire.1.borrow_mut().clear();
    cluster.worker(1).rouse([GROUP]);
    cluster.tick(25);
    assert!(!cluster.leaders().contains(&1));
}

#[test]
fn those_whose_leader_is_lost_elect_another_as_soon_as_they_are_told() {
    let mut cluster = cluster();
    cluster.tick(20);
    cluster.cut_off.insert(1);
    cluster.wire.1.borrow_mut().remove(&1);
    for peer in [2, 3] {
        cluster.worker(peer).rouse([GROUP]);
        cluster.worker(peer).leader_lost(GROUP, 1);
    }
    cluster.tick(25);
    assert!(cluster.leaders().iter().any(|leader| *leader != 1));
}

#[test]
fn those_that_nobody_tells_of_their_loss_elect_another_in_their_sleep() {
    let mut cluster = cluster();
    cluster.tick(20);
    cluster.cut_off.insert(1);
    cluster.tick(LONG);
    assert!(cluster.leaders().iter().any(|leader| *leader != 1));
}

#[test]
fn a_leader_whose_replica_fails_does_not_let_the_others_doze_on() {
    let mut cluster = cluster();
    cluster.tick(20);
    cluster.worker(1).take_offline(GROUP, "damaged");
    cluster.settle();
    assert!(dozing(&cluster).is_empty());
    cluster.tick(25);
    assert!(matches!(cluster.status(1).role, Role::Offline(_)));
    assert_eq!(cluster.leaders().len(), 1);
}

#[test]
fn a_follower_that_did_not_hear_the_invitation_does_not_depose_the_leader() {
    let mut cluster = cluster();
    let term = cluster.status(1).term;
    // It still counts as there: what was sent to it is lost.
    while dozing(&cluster) != [1, 2] {
        for node in cluster.nodes.values_mut() {
            node.worker.tick();
        }
        let was_dozing = cluster.nodes[&1].worker.dozing() == 1;
        if was_dozing {
            cluster.cut_off.insert(3);
        }
        cluster.settle();
    }
    cluster.cut_off.clear();
    cluster.tick(100);
    assert_eq!(dozing(&cluster), PEERS);
    assert_eq!((cluster.leaders(), cluster.status(1).term), (vec![1], term));
}
