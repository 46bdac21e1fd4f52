//! Tests of the lists in which a partition appears in the cluster's health.

use super::report::{BrokerReport, LeaderlessReplica};
use super::tests::{ORDERS, TestCluster};
use super::{ClusterHealth, ClusterReport};
use millrace_common::ports::{Index, PeerId, RaftGroupId};
use millrace_metadata::{BrokerId, MetadataImage, Partition, Topic};

/// Returns a partition whose replicas have the peer IDs 1, 2 and so on.
fn partition(replicas: &[BrokerId]) -> Partition {
    let last_peer = PeerId(replicas.len() as u64);
    Partition {
        group: ORDERS,
        replicas: replicas.to_vec(),
        peers: PeerId(1).through(last_peer).collect(),
        last_peer,
        adding: Vec::new(),
        removing: Vec::new(),
        is_original: true,
        created: replicas.to_vec(),
        unclean_elections: Vec::new(),
    }
}

fn health(cluster: &TestCluster, partitions: impl IntoIterator<Item = Partition>) -> ClusterHealth {
    let image = MetadataImage::with(Topic {
        id: uuid::Uuid::from_u128(7),
        name: "orders".to_owned(),
        partitions: partitions.into_iter().collect(),
        is_pinned: false,
        remote: None,
        deletion: None,
        configs: Default::default(),
    });
    ClusterReport::new(cluster.reports.clone()).health(1, &image)
}

/// Checks that there is one entry for each of `expected`, which begins with it.
#[track_caller]
fn check(cluster: &TestCluster, partition: &Partition, expected: &[&str]) {
    let health = health(cluster, [partition.clone()]);
    let mut lines = Vec::new();
    for (kind, list) in [
        ("offline", health.offline),
        ("rebuilding", health.rebuilding),
        ("under", health.under_replicated),
    ] {
        lines.extend(
            list.iter()
                .map(|entry| format!("{kind} {}: {}", entry.topic, entry.reason)),
        );
    }
    assert_eq!(lines.len(), expected.len(), "{lines:?}");
    for (line, expected) in lines.iter().zip(expected) {
        assert!(line.starts_with(expected), "{line}");
    }
}

fn set_leaderless(report: &mut BrokerReport, applied: Index, voters: &[PeerId]) {
    let voters = [voters.to_vec(), Vec::new()];
    report.led.clear();
    report.leaderless = vec![(ORDERS, LeaderlessReplica { applied, voters })];
}

#[test]
fn lost_replica_is_rebuilding_at_every_stage() {
    let mut cluster = TestCluster::new(&[3, 4, 5]);
    let orders = partition(&[3, 4, 5]);
    let rebuilding = "rebuilding orders: broker 5 is";
    check(&cluster, &orders, &[]);
    // The leader still has the match index of the lost replica.
    cluster.report(5).rebuilding.push(ORDERS);
    check(&cluster, &orders, &[rebuilding]);
    assert!(!cluster.impact(&[4]).safe);
    // The lost voter has been removed.
    cluster.orders().voters.pop();
    check(&cluster, &orders, &[rebuilding]);
    // The broker has restarted, so only the leader knows of the loss.
    cluster.report(5).rebuilding.clear();
    cluster.orders().lost = 1;
    check(&cluster, &orders, &[rebuilding]);
    check(
        &cluster,
        &orders.with_reassignment(&[3, 2, 5]),
        &[rebuilding],
    );
    cluster.report(5).rebuilding.push(ORDERS);
    cluster.report(3).led.clear();
    check(
        &cluster,
        &orders,
        &["offline orders: it is electing", rebuilding],
    );
}

#[test]
fn remaining_bytes_are_the_difference_to_the_leader() {
    let mut cluster = TestCluster::new(&[3, 4]);
    let bytes = |cluster: &TestCluster| health(cluster, [partition(&[3, 4])]).rebuilding_bytes;
    assert_eq!(bytes(&cluster), Some(0));
    cluster.report(4).rebuilding.push(ORDERS);
    assert_eq!(bytes(&cluster), None);
    cluster.report(3).sizes.push((ORDERS, 100));
    cluster.report(4).sizes.push((ORDERS, 30));
    assert_eq!(bytes(&cluster), Some(70));
}

#[test]
fn reassignment_is_healthy_before_and_after_its_switch() {
    for target in [&[3, 4, 2][..], &[3]] {
        let orders = partition(&[3, 4, 5]).with_reassignment(target);
        check(&TestCluster::new(&[3, 4, 5]), &orders, &[]);
        check(&TestCluster::new(target), &orders, &[]);
    }
}

#[test]
fn partition_is_not_healthy_until_it_can_lose_as_many_replicas_as_its_target() {
    let growing = partition(&[3]).with_reassignment(&[3, 4, 5]);
    check(&TestCluster::new(&[3]), &growing, &["under orders: 1 of 3"]);
    let mut cluster = TestCluster::new(&[3, 4, 5]);
    cluster.orders().lost = 1;
    let moving = partition(&[3, 4, 5]).with_reassignment(&[2, 4, 5]);
    check(&cluster, &moving, &["rebuilding orders: a lost replica"]);
}

#[test]
fn lagging_failed_or_demoted_replica_is_under_replicated() {
    let faults: [fn(&mut TestCluster); 4] = [
        |cluster| cluster.orders().behind.push(5),
        |cluster| cluster.orders().voters.truncate(1),
        |cluster| cluster.report(5).unhealthy.push(ORDERS),
        |cluster| cluster.take_down(5),
    ];
    for fault in faults {
        let mut cluster = TestCluster::new(&[4, 5]);
        fault(&mut cluster);
        let expected = "under orders: 1 of 2 replicas are in sync; broker 5";
        check(&cluster, &partition(&[4, 5]), &[expected]);
    }
}

#[test]
fn metadata_learner_is_rebuilding_only_if_it_replaces_a_voter() {
    let mut cluster = TestCluster::new(&[4]);
    let orders = partition(&[4]);
    cluster.report(1).led[0].voters = vec![1, 2];
    cluster.report(1).led[0].future_voters = vec![3];
    check(&cluster, &orders, &["under __cluster_metadata: 2 of 3"]);
    cluster.report(1).led[0].replacements = vec![3];
    check(&cluster, &orders, &["rebuilding __cluster_metadata"]);
    assert!(!cluster.impact(&[2]).safe);
    cluster.report(1).led.clear();
    check(&cluster, &orders, &["offline __cluster_metadata"]);
}

#[test]
fn offline_partition_names_its_cause() {
    let mut cluster = TestCluster::new(&[3, 4, 5]);
    let mut orders = partition(&[3, 4, 5]);
    orders.peers = vec![PeerId(1), PeerId(4), PeerId(5)];
    // Broker 3 has missed the replacement of the other two replicas.
    set_leaderless(
        cluster.report(3),
        Index(10),
        &[PeerId(1), PeerId(2), PeerId(3)],
    );
    set_leaderless(
        cluster.report(4),
        Index(20),
        &[PeerId(1), PeerId(4), PeerId(5)],
    );
    set_leaderless(
        cluster.report(5),
        Index(20),
        &[PeerId(1), PeerId(4), PeerId(5)],
    );
    check(&cluster, &orders, &["offline orders: it is electing"]);
    cluster.report(4).leaderless.clear();
    cluster.report(4).is_serving = false;
    set_leaderless(cluster.report(5), Index::ZERO, &[]);
    check(
        &cluster,
        &orders,
        &["offline orders: 1 of 3 replicas are available; broker 4 is down"],
    );
    set_leaderless(cluster.report(4), Index::ZERO, &[]);
    check(&cluster, &orders, &["offline orders: too many"]);
    cluster.report(3).leaderless.clear();
    check(&cluster, &orders, &["offline orders: too many"]);
    set_leaderless(cluster.report(3), Index::ZERO, &[]);
    check(&cluster, &orders, &["offline orders: all of its"]);
}

#[test]
fn lists_have_the_first_partitions_and_counts_have_all() {
    let partitions = (100..350).map(|id| Partition {
        group: RaftGroupId(id),
        ..partition(&[3])
    });
    let health = health(&TestCluster::new(&[3]), partitions);
    assert_eq!((health.partitions, health.offline_count), (250, 250));
    assert!(
        health
            .offline
            .iter()
            .map(|entry| entry.partition)
            .eq(0..100)
    );
}
