//! Tests of replicas that are late, or have failed, on brokers that are up.

use super::network::{Cluster, GROUP, open};
use crate::RaftRole;
use crate::liveness::MAX_SILENT_TICKS;
use millrace_common::ports::{PeerId, RaftGroupId};
use std::assert_matches;

const PEERS: [PeerId; 3] = [PeerId(1), PeerId(2), PeerId(3)];

/// Longer than the longest election timeout.
pub(super) const TIMEOUT_TICKS: usize = 25;

/// Returns three replicas led by peer 1, with all brokers reported as alive.
pub(super) fn cluster() -> Cluster {
    let mut cluster = Cluster::new(&[1, 2, 3], &[]);
    cluster.wire.up.borrow_mut().extend(PEERS);
    cluster.elect(PeerId(1));
    cluster
}

pub(super) fn quiesced_cluster() -> Cluster {
    let mut cluster = cluster();
    cluster.tick(20);
    cluster
}

fn has_other_leader(cluster: &Cluster) -> bool {
    cluster.leaders().iter().any(|leader| *leader != 1)
}

fn report_hung(cluster: &mut Cluster, peer: PeerId) {
    cluster.wire.hung.borrow_mut().insert(peer);
    for peer in PEERS {
        cluster.worker(peer).liveness_changed();
    }
}

#[test]
fn silence_on_a_responsive_broker_is_excused_for_a_limited_time() {
    let mut cluster = cluster();
    cluster.partitioned.insert(PeerId(1));
    cluster.append(PeerId(1), "a", 2);
    cluster.tick(MAX_SILENT_TICKS - TIMEOUT_TICKS);
    assert_eq!(cluster.leaders(), [1]);
    assert_eq!(PEERS.map(|peer| cluster.status(peer).leader), [1; 3]);
    cluster.tick(3 * TIMEOUT_TICKS);
    assert!(has_other_leader(&cluster) && !cluster.leaders().contains(&PeerId(1)));
    assert_eq!(cluster.worker(PeerId(1)).stats().step_downs, 1);
}

#[test]
fn leader_that_gets_no_ticks_keeps_its_followers_by_answering_probes() {
    let mut cluster = cluster();
    let term = cluster.status(PeerId(1)).term;
    for _ in 0..2 * MAX_SILENT_TICKS {
        cluster.worker(PeerId(2)).tick();
        cluster.worker(PeerId(3)).tick();
        cluster.settle();
    }
    assert_eq!(
        (cluster.leaders(), cluster.status(PeerId(2)).term),
        (vec![PeerId(1)], term)
    );
}

#[test]
fn quiesced_followers_replace_a_leader_whose_worker_hangs() {
    let mut cluster = quiesced_cluster();
    cluster.partitioned.insert(PeerId(1));
    report_hung(&mut cluster, PeerId(1));
    cluster.tick(TIMEOUT_TICKS);
    assert!(has_other_leader(&cluster));
}

#[test]
fn opening_a_replica_does_not_hide_a_liveness_change_from_other_groups() {
    let mut cluster = quiesced_cluster();
    cluster.partitioned.insert(PeerId(1));
    report_hung(&mut cluster, PeerId(1));
    for peer in [2, 3] {
        let node = cluster.node(PeerId(peer));
        open(&mut node.worker, &node.disk, RaftGroupId(8), PeerId(peer));
    }
    cluster.tick(TIMEOUT_TICKS);
    assert!(has_other_leader(&cluster));
}

#[test]
fn follower_is_inactive_if_its_broker_returns_without_it() {
    let mut cluster = cluster();
    // The leader is awake when the broker goes down, and quiesces before its next quorum check.
    cluster.nodes.remove(&PeerId(3));
    cluster.wire.up.borrow_mut().remove(&PeerId(3));
    cluster.worker(PeerId(1)).liveness_changed();
    cluster.tick(TIMEOUT_TICKS);
    assert_eq!(cluster.worker(PeerId(1)).quiesced(), 1);
    cluster.wire.up.borrow_mut().insert(PeerId(3));
    cluster.worker(PeerId(1)).liveness_changed();
    cluster.tick(TIMEOUT_TICKS);
    assert!(!cluster.status(PeerId(1)).progress[2].is_active);
}

#[test]
fn leader_stays_if_another_worker_of_its_broker_hangs() {
    let mut cluster = quiesced_cluster();
    let term = cluster.status(PeerId(1)).term;
    report_hung(&mut cluster, PeerId(1));
    cluster.tick(4 * TIMEOUT_TICKS);
    assert_eq!(
        (cluster.leaders(), cluster.status(PeerId(2)).term),
        (vec![PeerId(1)], term)
    );
}

#[test]
fn offline_leader_is_replaced_at_once() {
    let mut cluster = quiesced_cluster();
    cluster.worker(PeerId(1)).take_offline(GROUP, "damaged");
    cluster.settle();
    assert_matches!(cluster.status(PeerId(1)).role, RaftRole::Offline(_));
    assert!(has_other_leader(&cluster));
    assert_eq!(cluster.worker(PeerId(1)).stats().awake_groups, 0);
}

#[test]
fn leader_of_a_failed_worker_repeats_a_lost_notice() {
    let mut cluster = quiesced_cluster();
    cluster.partitioned.insert(PeerId(1));
    cluster
        .worker(PeerId(1))
        .persisted(0, Err("the disk failed"));
    cluster.tick(100);
    cluster.partitioned.clear();
    cluster.tick(TIMEOUT_TICKS);
    assert!(has_other_leader(&cluster));
}

#[test]
fn quiesced_leader_steps_down_when_its_followers_go_offline() {
    let mut cluster = quiesced_cluster();
    cluster.worker(PeerId(2)).take_offline(GROUP, "damaged");
    cluster.tick(TIMEOUT_TICKS);
    assert_eq!(cluster.worker(PeerId(1)).quiesced(), 1);
    assert!(!cluster.status(PeerId(1)).progress[1].is_active);
    cluster.worker(PeerId(3)).take_offline(GROUP, "damaged");
    cluster.tick(TIMEOUT_TICKS);
    assert!(cluster.leaders().is_empty());
}

#[test]
fn offline_follower_is_reported_although_its_group_has_quiesced_again() {
    let mut cluster = quiesced_cluster();
    cluster.worker(PeerId(2)).take_offline(GROUP, "damaged");
    cluster.tick(TIMEOUT_TICKS);
    assert_eq!(cluster.worker(PeerId(1)).quiesced(), 1);
    let statuses = cluster.worker(PeerId(1)).awake_leader_statuses(&[]);
    let offline = statuses[0].1.progress.iter().map(|peer| peer.is_offline);
    assert_eq!(Vec::from_iter(offline), [false, true, false]);
    assert!(
        cluster
            .worker(PeerId(1))
            .awake_leader_statuses(&[])
            .is_empty()
    );
}

#[test]
fn offline_follower_repeats_a_lost_notice_for_a_limited_time() {
    let mut cluster = quiesced_cluster();
    cluster.partitioned.insert(PeerId(2));
    cluster
        .worker(PeerId(2))
        .persisted(0, Err("the disk failed"));
    cluster.tick(MAX_SILENT_TICKS);
    assert!(cluster.status(PeerId(1)).progress[1].is_active);
    cluster.partitioned.clear();
    cluster.tick(2 * TIMEOUT_TICKS);
    assert!(!cluster.status(PeerId(1)).progress[1].is_active);
    cluster.tick(MAX_SILENT_TICKS);
    let awake = PEERS.map(|peer| cluster.worker(peer).stats().awake_groups);
    assert_eq!(awake, [0; 3]);
}

#[test]
fn later_leader_learns_that_a_follower_is_offline() {
    let mut cluster = quiesced_cluster();
    cluster.worker(PeerId(3)).take_offline(GROUP, "damaged");
    cluster.worker(PeerId(1)).transfer_leader(GROUP, PeerId(2));
    cluster.tick(TIMEOUT_TICKS);
    assert_eq!(cluster.leaders(), [2]);
    // Replica 2 would keep leading if it excused the silence of replica 3.
    cluster.worker(PeerId(1)).take_offline(GROUP, "damaged");
    cluster.tick(TIMEOUT_TICKS);
    assert!(cluster.leaders().is_empty());
}

#[test]
fn write_makes_a_leader_step_down_if_its_followers_have_vanished() {
    let mut cluster = quiesced_cluster();
    cluster.worker(PeerId(2)).remove(GROUP);
    cluster.worker(PeerId(3)).remove(GROUP);
    let response = cluster.append(PeerId(1), "a", 2);
    cluster.tick(MAX_SILENT_TICKS + TIMEOUT_TICKS);
    assert_matches!(response.get(), Some(Err(_)));
    assert_eq!(cluster.worker(PeerId(1)).stats().step_downs, 1);
}

#[test]
fn quiesced_followers_vote_when_their_leader_campaigns_after_a_restart() {
    let mut cluster = quiesced_cluster();
    cluster.crash(PeerId(1));
    cluster.elect(PeerId(1));
}

#[test]
fn followers_of_a_closed_leader_do_not_stay_quiesced() {
    for is_leader_awake in [false, true] {
        let mut cluster = quiesced_cluster();
        if is_leader_awake {
            cluster.worker(PeerId(1)).wake([GROUP]);
        }
        cluster.worker(PeerId(1)).remove(GROUP);
        cluster.nodes.remove(&PeerId(1));
        cluster.tick(MAX_SILENT_TICKS + TIMEOUT_TICKS);
        assert!(has_other_leader(&cluster), "awake: {is_leader_awake}");
    }
}

#[test]
fn restarted_learner_finds_its_quiesced_leader() {
    let mut cluster = cluster();
    cluster.change(
        PeerId(1),
        &[(raft::eraftpb::ConfChangeType::AddLearnerNode, PeerId(3))],
    );
    cluster.tick(20);
    cluster.crash(PeerId(3));
    cluster.tick(TIMEOUT_TICKS);
    assert_eq!(
        (
            cluster.status(PeerId(3)).leader,
            cluster.worker(PeerId(3)).quiesced()
        ),
        (PeerId(1), 1)
    );
}

#[test]
fn two_survivors_that_campaign_at_once_do_not_split_the_vote() {
    let mut cluster = quiesced_cluster();
    cluster.partitioned.insert(PeerId(1));
    for peer in [2, 3] {
        cluster.worker(PeerId(peer)).leader_lost(GROUP, PeerId(1));
        cluster.worker(PeerId(peer)).campaign(GROUP);
    }
    cluster.settle();
    assert!(cluster.leaders().contains(&PeerId(2)));
}
