//! Tests of a follower that drops the entries of its leader, as it does on a full disk.

use super::network::Cluster;
use crate::mark_paused_follower;
use millrace_common::ports::PeerId;
use raft::eraftpb::MessageType;

const LEADER: PeerId = PeerId(1);
const PAUSED: PeerId = PeerId(3);

/// Runs `ticks` ticks in which [`PAUSED`] drops its appends, and returns the number of those.
fn count_dropped_appends(cluster: &mut Cluster, ticks: usize, marks_responses: bool) -> usize {
    let mut dropped = 0;
    for _ in 0..ticks {
        cluster.worker(LEADER).tick();
        cluster.settle_with(|message| {
            if marks_responses && message.from == PAUSED.0 {
                mark_paused_follower(message);
            }
            let is_dropped =
                message.to == PAUSED.0 && message.get_msg_type() == MessageType::MsgAppend;
            dropped += usize::from(is_dropped);
            !is_dropped
        });
    }
    dropped
}

#[test]
fn leader_resends_nothing_until_the_follower_resumes() {
    let mut cluster = Cluster::new(&[1, 2, 3], &[]);
    cluster.elect(LEADER);
    cluster.append(LEADER, "a", 2);

    assert!(count_dropped_appends(&mut cluster, 20, false) > 1);
    assert_eq!(count_dropped_appends(&mut cluster, 20, true), 0);
    assert!(cluster.ledger(PAUSED).commands().is_empty());

    cluster.tick(5);
    assert_eq!(cluster.ledger(PAUSED).commands(), ["a"]);
}
