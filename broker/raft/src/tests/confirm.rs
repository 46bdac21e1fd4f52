//! Leaders that are asked whether they still lead.

use super::network::{Cluster, GROUP};
use crate::Failure;

const PEERS: [u64; 3] = [1, 2, 3];

fn cluster() -> Cluster {
    let mut cluster = Cluster::new(&PEERS, &[]);
    cluster.elect(1);
    cluster
}

#[test]
fn a_leader_is_confirmed_by_a_majority() {
    let mut cluster = cluster();
    cluster.cut_off.insert(3);
    let answer = cluster.confirm_lead(1);
    assert_eq!(answer.get(), None, "nobody was asked yet");
    cluster.settle();
    assert_eq!(answer.get(), Some(Ok(())));
}

#[test]
fn a_leader_that_was_replaced_without_noticing_is_not_confirmed() {
    let mut cluster = cluster();
    cluster.cut_off.insert(1);
    for peer in [2, 3] {
        cluster.worker(peer).leader_lost(GROUP, 1);
    }
    cluster.worker(2).campaign(GROUP);
    cluster.settle();
    assert_eq!(cluster.leaders(), [1, 2]);
    let (old, new) = (cluster.confirm_lead(1), cluster.confirm_lead(2));
    cluster.settle();
    assert_eq!((old.get(), new.get()), (None, Some(Ok(()))));
    cluster.cut_off.clear();
    cluster.tick(2);
    assert_eq!(old.get(), Some(Err(Failure::NotLeader { leader: 2 })));
}

#[test]
fn a_question_that_was_lost_is_asked_again() {
    let mut cluster = cluster();
    cluster.cut_off.insert(1);
    let first = cluster.confirm_lead(1);
    cluster.settle();
    // It waits for its own round: the one under way began before it.
    let second = cluster.confirm_lead(1);
    cluster.settle();
    assert_eq!((first.get(), second.get()), (None, None));
    cluster.cut_off.clear();
    cluster.tick(2);
    assert_eq!((first.get(), second.get()), (Some(Ok(())), Some(Ok(()))));
}

#[test]
fn a_group_that_dozes_is_roused_by_the_question() {
    let mut cluster = Cluster::new(&PEERS, &[]);
    cluster.wire.1.borrow_mut().extend(PEERS);
    cluster.elect(1);
    cluster.tick(50);
    assert_eq!(cluster.nodes[&1].worker.dozing(), 1);
    let answer = cluster.confirm_lead(1);
    cluster.settle();
    assert_eq!(answer.get(), Some(Ok(())));
}

#[test]
fn who_does_not_lead_says_who_does() {
    let mut cluster = cluster();
    let answer = cluster.confirm_lead(3);
    assert_eq!(answer.get(), Some(Err(Failure::NotLeader { leader: 1 })));
}

#[test]
fn a_sole_voter_needs_nobody() {
    let mut cluster = Cluster::new(&[1], &[]);
    cluster.settle();
    let answer = cluster.confirm_lead(1);
    cluster.settle();
    assert_eq!(answer.get(), Some(Ok(())));
}
