//! Tests of quiesced replicas that miss a change of leader. Periodic wake-ups are disabled, except
//! in the tests that are about them.

use super::liveness::{TIMEOUT_TICKS, quiesced_cluster};
use super::network::{Cluster, GROUP};
use crate::liveness::MAX_SILENT_TICKS;
use millrace_common::ports::PeerId;

const WAKE_UP_INTERVAL_TICKS: usize = 40;

fn enable_wake_ups(cluster: &mut Cluster) {
    for node in cluster.nodes.values_mut() {
        node.worker.settings_mut().wake_ups_per_tick = 1;
        node.worker.settings_mut().wake_up_interval_ticks = WAKE_UP_INTERVAL_TICKS;
    }
}

/// Elects replica 2, which cannot reach the leader, with the vote of replica 3.
fn elect_second_leader(cluster: &mut Cluster) {
    cluster
        .blocked
        .extend([(PeerId(1), PeerId(2)), (PeerId(2), PeerId(1))]);
    for peer in [2, 3] {
        cluster.worker(PeerId(peer)).leader_lost(GROUP, PeerId(1));
    }
    cluster.worker(PeerId(2)).campaign(GROUP);
    cluster.settle();
}

/// Returns a cluster whose first leader is partitioned, and has heard nothing of the second.
fn cluster_with_two_leaders() -> Cluster {
    let mut cluster = quiesced_cluster();
    cluster.partitioned.insert(PeerId(1));
    elect_second_leader(&mut cluster);
    cluster.tick(TIMEOUT_TICKS);
    assert_eq!(cluster.leaders(), [1, 2]);
    cluster
}

#[test]
fn leader_learns_of_an_unreachable_successor_from_a_follower() {
    let mut cluster = quiesced_cluster();
    elect_second_leader(&mut cluster);
    assert_eq!(cluster.leaders(), [2]);
}

#[test]
fn follower_learns_of_a_transfer_to_an_unreachable_replica() {
    let mut cluster = quiesced_cluster();
    cluster
        .blocked
        .extend([(PeerId(2), PeerId(3)), (PeerId(3), PeerId(2))]);
    cluster.worker(PeerId(1)).transfer_leader(GROUP, PeerId(2));
    cluster.settle();
    assert_eq!(cluster.status(PeerId(3)).leader, 0);

    let term = cluster.status(PeerId(2)).term;
    cluster.tick(4 * TIMEOUT_TICKS);
    assert_eq!(
        (cluster.leaders(), cluster.status(PeerId(2)).term),
        (vec![PeerId(2)], term)
    );
}

#[test]
fn transfer_completes_although_its_target_missed_the_first_message() {
    let mut cluster = quiesced_cluster();
    cluster.blocked.extend([(PeerId(1), PeerId(2))]);
    cluster.worker(PeerId(1)).transfer_leader(GROUP, PeerId(2));
    cluster.settle();
    assert_eq!(cluster.leaders(), [1]);

    cluster.blocked.clear();
    cluster.tick(1);
    assert_eq!(cluster.leaders(), [2]);
}

#[test]
fn leader_stays_awake_until_a_reconnected_follower_responds() {
    let mut cluster = cluster_with_two_leaders();
    cluster.worker(PeerId(1)).peer_reconnected(GROUP, PeerId(3));
    cluster.tick(TIMEOUT_TICKS);
    cluster.partitioned.clear();
    cluster.tick(5);
    assert_eq!(cluster.leaders(), [2]);
}

#[test]
fn followers_replace_a_leader_only_if_its_own_term_has_ended() {
    let mut cluster = quiesced_cluster();
    let term = cluster.status(PeerId(1)).term;
    cluster.partitioned.insert(PeerId(1));
    for (ended_term, is_replaced) in [(term - 1, false), (term, true)] {
        for node in cluster.nodes.values_mut() {
            node.worker.leadership_ended(GROUP, ended_term);
        }
        cluster.tick(TIMEOUT_TICKS);
        assert_eq!(cluster.leaders().len(), 1);
        assert_eq!(cluster.leaders() != [1], is_replaced);
    }
}

#[test]
fn periodic_wake_up_deposes_a_leader_that_has_missed_every_event() {
    let mut cluster = cluster_with_two_leaders();
    enable_wake_ups(&mut cluster);
    cluster.tick(WAKE_UP_INTERVAL_TICKS + MAX_SILENT_TICKS + TIMEOUT_TICKS);
    assert_eq!(cluster.leaders(), [2]);
}

#[test]
fn periodic_wake_up_replaces_a_leader_that_has_vanished() {
    let mut cluster = quiesced_cluster();
    cluster.nodes.remove(&PeerId(1));
    enable_wake_ups(&mut cluster);
    cluster.tick(WAKE_UP_INTERVAL_TICKS + MAX_SILENT_TICKS + TIMEOUT_TICKS);
    assert_eq!(cluster.leaders().len(), 1);
}

#[test]
fn late_responses_to_many_wake_ups_cause_no_election() {
    let mut cluster = quiesced_cluster();
    let term = cluster.status(PeerId(1)).term;
    enable_wake_ups(&mut cluster);

    // Each wake-up gets its responses just after a quorum check.
    let election_ticks = cluster.settings.election_ticks;
    for _ in 0..=MAX_SILENT_TICKS / election_ticks {
        let wakes_up = (0..WAKE_UP_INTERVAL_TICKS).any(|_| {
            cluster.tick(1);
            cluster.worker(PeerId(1)).quiesced() == 0
        });
        assert!(wakes_up);

        cluster.partitioned.insert(PeerId(1));
        cluster.tick(election_ticks + 1);
        cluster.partitioned.clear();
        cluster.tick(election_ticks);
        assert!(
            cluster
                .nodes
                .values()
                .all(|node| node.worker.quiesced() == 1)
        );
    }
    assert_eq!(
        (cluster.leaders(), cluster.status(PeerId(1)).term),
        (vec![PeerId(1)], term)
    );
}
