//! Tests of the memory that a quiesced group keeps.

use super::network::{Cluster, GROUP};
use millrace_common::ports::PeerId;

const PEERS: [PeerId; 3] = [PeerId(1), PeerId(2), PeerId(3)];

/// Returns the capacity of raft's buffers for unstable entries and in-flight appends.
fn buffer_capacity(cluster: &mut Cluster, peer: PeerId) -> usize {
    let raft = &cluster.worker(peer).node(GROUP).unwrap().raft;
    let in_flight = raft
        .prs()
        .iter()
        .map(|(_, progress)| progress.ins.buffer_capacity());
    raft.raft_log.unstable.entries.capacity() + in_flight.sum::<usize>()
}

#[test]
fn quiesced_group_releases_its_buffers() {
    let mut cluster = Cluster::new(&[1, 2, 3], &[]);
    cluster.wire.up.borrow_mut().extend(PEERS);
    cluster.elect(PeerId(1));
    for command in ["a", "b"] {
        let response = cluster.append(PeerId(1), command, 3);
        cluster.settle();
        assert_eq!(response.get(), Some(Ok(command.to_owned())));
        assert!(
            !PEERS
                .map(|peer| buffer_capacity(&mut cluster, peer))
                .contains(&0)
        );
        cluster.tick(20);
        assert_eq!(
            PEERS.map(|peer| buffer_capacity(&mut cluster, peer)),
            [0; 3]
        );
    }
}
