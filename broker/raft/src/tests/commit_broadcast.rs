//! Tests of when a follower learns that an entry is committed.

use super::network::{Cluster, GROUP};
use millrace_common::ports::PeerId;

fn set_has_no_reader(cluster: &mut Cluster, peer: PeerId, has_no_reader: bool) {
    let ledger = cluster.worker(peer).machine_mut(GROUP);
    ledger.expect("the replica exists").has_no_reader = has_no_reader;
}

#[test]
fn commit_index_is_sent_at_once_only_if_a_follower_waits_for_it() {
    let mut cluster = Cluster::new(&[1, 2, 3], &[]);
    (1..=3).for_each(|peer| set_has_no_reader(&mut cluster, PeerId(peer), true));
    cluster.elect(PeerId(1));
    cluster.append(PeerId(1), "a", 2);
    cluster.settle();
    assert_eq!(cluster.ledger(PeerId(1)).commands(), ["a"]);
    assert!(cluster.ledger(PeerId(2)).commands().is_empty());
    cluster.tick(2);
    assert_eq!(cluster.ledger(PeerId(2)).commands(), ["a"]);

    set_has_no_reader(&mut cluster, PeerId(3), false);
    for command in ["b", "c"] {
        cluster.append(PeerId(1), command, 2);
        cluster.settle();
    }
    assert_eq!(cluster.ledger(PeerId(3)).commands(), ["a", "b", "c"]);
}
