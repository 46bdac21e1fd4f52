//! Tests of leadership confirmation with the read index.

use super::network::{Cluster, GROUP};
use crate::RaftError;
use millrace_common::ports::PeerId;

const PEERS: [PeerId; 3] = [PeerId(1), PeerId(2), PeerId(3)];

fn cluster() -> Cluster {
    let mut cluster = Cluster::new(&[1, 2, 3], &[]);
    cluster.elect(PeerId(1));
    cluster
}

#[test]
fn a_leader_is_confirmed_by_a_majority() {
    let mut cluster = cluster();
    cluster.partitioned.insert(PeerId(3));
    let response = cluster.confirm_leadership(PeerId(1));
    assert_eq!(response.get(), None, "no heartbeat has been sent yet");
    cluster.settle();
    assert_eq!(response.get(), Some(Ok(())));
}

#[test]
fn a_leader_that_was_replaced_without_noticing_is_not_confirmed() {
    let mut cluster = cluster();
    cluster.partitioned.insert(PeerId(1));
    for peer in [2, 3] {
        cluster.worker(PeerId(peer)).leader_lost(GROUP, PeerId(1));
    }
    cluster.worker(PeerId(2)).campaign(GROUP);
    cluster.settle();
    assert_eq!(cluster.leaders(), [1, 2]);
    let old = cluster.confirm_leadership(PeerId(1));
    let new = cluster.confirm_leadership(PeerId(2));
    cluster.settle();
    assert_eq!((old.get(), new.get()), (None, Some(Ok(()))));
    cluster.partitioned.clear();
    cluster.tick(2);
    assert_eq!(
        old.get(),
        Some(Err(RaftError::NotLeader { leader: PeerId(2) }))
    );
}

#[test]
fn lost_read_index_request_is_retried() {
    let mut cluster = cluster();
    cluster.partitioned.insert(PeerId(1));
    let first = cluster.confirm_leadership(PeerId(1));
    cluster.settle();
    // The second request needs its own round, because the in-flight round started before it.
    let second = cluster.confirm_leadership(PeerId(1));
    cluster.settle();
    assert_eq!((first.get(), second.get()), (None, None));
    cluster.partitioned.clear();
    cluster.tick(2);
    assert_eq!((first.get(), second.get()), (Some(Ok(())), Some(Ok(()))));
}

#[test]
fn read_index_request_wakes_quiesced_group() {
    let mut cluster = Cluster::new(&[1, 2, 3], &[]);
    cluster.wire.up.borrow_mut().extend(PEERS);
    cluster.elect(PeerId(1));
    cluster.tick(50);
    assert_eq!(cluster.nodes[&PeerId(1)].worker.quiesced(), 1);
    let response = cluster.confirm_leadership(PeerId(1));
    cluster.settle();
    assert_eq!(response.get(), Some(Ok(())));
}

#[test]
fn follower_rejects_confirmation_and_names_the_leader() {
    let mut cluster = cluster();
    let response = cluster.confirm_leadership(PeerId(3));
    assert_eq!(
        response.get(),
        Some(Err(RaftError::NotLeader { leader: PeerId(1) }))
    );
}

#[test]
fn sole_voter_confirms_its_own_leadership() {
    let mut cluster = Cluster::new(&[1], &[]);
    cluster.settle();
    let response = cluster.confirm_leadership(PeerId(1));
    cluster.settle();
    assert_eq!(response.get(), Some(Ok(())));
}
