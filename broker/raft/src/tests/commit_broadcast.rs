//! Tests of when a follower learns that an entry is committed.

use super::network::{Cluster, GROUP};

fn set_has_no_reader(cluster: &mut Cluster, peer: u64, has_no_reader: bool) {
    let ledger = cluster.worker(peer).machine_mut(GROUP);
    ledger.expect("the replica exists").has_no_reader = has_no_reader;
}

#[test]
fn commit_index_is_sent_at_once_only_if_a_follower_waits_for_it() {
    let mut cluster = Cluster::new(&[1, 2, 3], &[]);
    (1..=3).for_each(|peer| set_has_no_reader(&mut cluster, peer, true));
    cluster.elect(1);
    cluster.append(1, "a", 2);
    cluster.settle();
    assert_eq!(cluster.ledger(1).commands(), ["a"]);
    assert!(cluster.ledger(2).commands().is_empty());
    cluster.tick(2);
    assert_eq!(cluster.ledger(2).commands(), ["a"]);

    set_has_no_reader(&mut cluster, 3, false);
    for command in ["b", "c"] {
        cluster.append(1, command, 2);
        cluster.settle();
    }
    assert_eq!(cluster.ledger(3).commands(), ["a", "b", "c"]);
}
