//! Tests of which restarts are reported as safe.

use super::report::{BrokerReport, GroupReport};
use super::verdict::{ClusterReport, PartitionAssignment, RestartImpact};
use expect_test::{Expect, expect};
use millrace_common::ports::{Index, RaftGroupId, Term};
use millrace_metadata::{BrokerId, GROUP};
use proptest::prelude::*;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;

pub(super) const ORDERS: RaftGroupId = RaftGroupId(7);

fn led(group: RaftGroupId, voters: &[BrokerId]) -> GroupReport {
    GroupReport {
        group,
        term: Term(3),
        voters: voters.to_vec(),
        lost: 0,
        down: Vec::new(),
        behind: Vec::new(),
        future_voters: Vec::new(),
        replacements: Vec::new(),
    }
}

/// A cluster of five brokers with one partition. Brokers 1 to 3 are the metadata voters.
pub(super) struct TestCluster {
    pub(super) reports: BTreeMap<BrokerId, BrokerReport>,
    replicas: Vec<BrokerId>,
    min_in_sync: usize,
    has_lost_majority: bool,
}

impl TestCluster {
    /// Creates a healthy cluster.
    pub(super) fn new(replicas: &[BrokerId]) -> TestCluster {
        let serving = |broker| {
            let is_serving = true;
            (
                broker,
                BrokerReport {
                    is_serving,
                    version: Index(5),
                    ..BrokerReport::default()
                },
            )
        };
        let mut cluster = TestCluster {
            reports: (1..=5).map(serving).collect(),
            replicas: replicas.to_vec(),
            min_in_sync: 1,
            has_lost_majority: false,
        };
        cluster.report(1).led.push(led(GROUP, &[1, 2, 3]));
        cluster.report(replicas[0]).led.push(led(ORDERS, replicas));
        cluster
    }

    pub(super) fn report(&mut self, broker: BrokerId) -> &mut BrokerReport {
        self.reports.get_mut(&broker).expect("one of the five")
    }

    /// Returns the leader's report on the partition.
    pub(super) fn orders(&mut self) -> &mut GroupReport {
        let led = self.reports.values_mut().flat_map(|report| &mut report.led);
        let mut orders = led.filter(|led| led.group == ORDERS);
        orders.next().expect("the partition has a leader")
    }

    /// Marks a broker as down in every report.
    pub(super) fn take_down(&mut self, broker: BrokerId) {
        self.reports.remove(&broker);
        for led in self.reports.values_mut().flat_map(|report| &mut report.led) {
            led.down.push(broker);
        }
    }

    pub(super) fn impact(&self, requested: &[BrokerId]) -> RestartImpact {
        let orders = PartitionAssignment {
            topic: "orders",
            partition: 0,
            group: ORDERS,
            brokers: &self.replicas,
            replicas: self.replicas.len(),
            min_in_sync: self.min_in_sync,
            has_lost_majority: self.has_lost_majority,
        };
        let situation = ClusterReport::new(self.reports.clone());
        situation.impact(requested, &(1..=5).collect(), &[orders])
    }
}

/// Compares the verdict for each set of brokers with `expected`.
fn check(cluster: &TestCluster, requested: &[&[BrokerId]], expected: Expect) {
    let mut output = String::new();
    for requested in requested {
        let impact = cluster.impact(requested);
        assert_eq!(impact.safe, impact.restartable == *requested);
        let verdict = if impact.safe { "safe" } else { "not safe" };
        writeln!(output, "{requested:?} {verdict}").expect("writing to a String cannot fail");
        let lists = [
            ("blocked", &impact.blocked_by),
            ("unavailable", &impact.unavailable),
        ];
        for (kind, named) in lists {
            for entry in named {
                let broker = entry.broker;
                let topic = &entry.topic;
                let reason = &entry.reason;
                writeln!(output, "  {broker} {kind}: {topic}: {reason}")
                    .expect("writing to a String cannot fail");
            }
        }
    }
    expected.assert_eq(&output);
}

#[test]
fn one_of_three_replicas_may_restart_but_not_two() {
    let cluster = TestCluster::new(&[3, 4, 5]);
    check(
        &cluster,
        &[&[4], &[4, 5], &[1, 4], &[1, 2]],
        expect![[r#"
        [4] safe
        [4, 5] not safe
          5 blocked: orders: 1 of 3 replicas would be left, and 2 are needed
        [1, 4] safe
        [1, 2] not safe
          2 blocked: __cluster_metadata: 1 of 3 replicas would be left, and 2 are needed
    "#]],
    );
}

#[test]
fn follower_that_its_leader_cannot_reach_counts_as_missing() {
    let mut cluster = TestCluster::new(&[3, 4, 5]);
    cluster.orders().mark_unreachable(&BTreeSet::from([2, 5]));
    assert_eq!(cluster.orders().behind, [5]);
    assert_eq!(cluster.impact(&[3, 4, 5]).restartable_alone, [5]);
}

#[test]
fn brokers_that_share_nothing_restart_together() {
    let cluster = TestCluster::new(&[1, 4, 5]);
    assert_eq!(cluster.impact(&[1, 2, 3, 4, 5]).restartable, [1]);
    assert_eq!(cluster.impact(&[4, 2, 5, 3, 1]).restartable, [4, 2]);
}

#[test]
fn slow_broker_restarts_before_the_others() {
    let mut cluster = TestCluster::new(&[3, 4, 5]);
    cluster.report(5).is_slow = true;
    check(
        &cluster,
        &[&[4], &[5]],
        expect![[r#"
            [4] not safe
              4 blocked: orders: 1 of 3 replicas would be left, and 2 are needed; broker 5 is sick; see millracectl cluster health
            [5] safe
        "#]],
    );
}

#[test]
fn down_starting_stopping_or_lagging_replicas_count_as_missing() {
    let mut lost = TestCluster::new(&[3, 4, 5]);
    lost.take_down(5);
    check(
        &lost,
        &[&[4], &[5], &[2]],
        expect![[r#"
        [4] not safe
          4 blocked: orders: 1 of 3 replicas would be left, and 2 are needed; broker 5 is down
        [5] safe
        [2] safe
    "#]],
    );
    let mut starting = TestCluster::new(&[3, 4, 5]);
    starting.report(5).is_serving = false;
    check(
        &starting,
        &[&[4]],
        expect![[r#"
            [4] not safe
              4 blocked: orders: 1 of 3 replicas would be left, and 2 are needed; broker 5 is starting, stopping, or not responding
        "#]],
    );
    let mut behind = TestCluster::new(&[3, 4, 5]);
    behind.orders().behind.push(5);
    check(
        &behind,
        &[&[4], &[5]],
        expect![[r#"
        [4] not safe
          4 blocked: orders: 1 of 3 replicas would be left, and 2 are needed; broker 5 is behind
        [5] safe
    "#]],
    );
    let mut corrupt = TestCluster::new(&[3, 4, 5]);
    corrupt.report(5).unhealthy.push(ORDERS);
    check(
        &corrupt,
        &[&[4]],
        expect![[r#"
            [4] not safe
              4 blocked: orders: 1 of 3 replicas would be left, and 2 are needed; broker 5 has the replica offline, on a hung worker, or on a stalled or full disk
        "#]],
    );
    let mut replaced = TestCluster::new(&[3, 4]);
    replaced.replicas.push(5);
    replaced.orders().lost = 1;
    check(
        &replaced,
        &[&[4]],
        expect![[r#"
            [4] not safe
              4 blocked: orders: 1 of 3 replicas would be left, and 2 are needed; 1 are lost and awaiting replacement
        "#]],
    );
}

#[test]
fn unavoidable_outage_is_reported_but_does_not_block() {
    check(
        &TestCluster::new(&[4]),
        &[&[4], &[5]],
        expect![[r#"
        [4] safe
          4 unavailable: orders: 0 of 1 replicas would be left, and 1 are needed
        [5] safe
    "#]],
    );
    let mut two = TestCluster::new(&[4, 5]);
    check(
        &two,
        &[&[4]],
        expect![[r#"
        [4] safe
    "#]],
    );
    two.take_down(5);
    two.report(4).led.clear();
    check(
        &two,
        &[&[4]],
        expect![[r#"
            [4] safe
              4 unavailable: orders: it has no leader, or its leader does not know the ISR yet
        "#]],
    );
}

#[test]
fn min_isr_of_all_replicas_does_not_block_but_majority_loss_does() {
    let mut cluster = TestCluster::new(&[3, 4, 5]);
    cluster.min_in_sync = 3;
    check(
        &cluster,
        &[&[4], &[4, 5]],
        expect![[r#"
        [4] safe
          4 unavailable: orders: 2 of 3 replicas would be left, and acks=all needs 3 (min.insync.replicas)
        [4, 5] not safe
          5 blocked: orders: 1 of 3 replicas would be left, and 2 are needed
          4 unavailable: orders: 2 of 3 replicas would be left, and acks=all needs 3 (min.insync.replicas)
    "#]],
    );
    let mut five = TestCluster::new(&[1, 2, 3, 4, 5]);
    five.min_in_sync = 4;
    check(
        &five,
        &[&[4], &[4, 5]],
        expect![[r#"
        [4] safe
        [4, 5] not safe
          5 blocked: orders: 3 of 5 replicas would be left, and acks=all needs 4 (min.insync.replicas)
    "#]],
    );
}

#[test]
fn unknown_state_is_not_safe() {
    let mut leaderless = TestCluster::new(&[3, 4, 5]);
    leaderless.report(3).led.clear();
    check(
        &leaderless,
        &[&[4], &[2]],
        expect![[r#"
            [4] not safe
              4 blocked: orders: it has no leader, or its leader does not know the ISR yet
            [2] safe
        "#]],
    );
    let mut no_metadata = TestCluster::new(&[3, 4, 5]);
    no_metadata.report(1).led.clear();
    check(
        &no_metadata,
        &[&[4]],
        expect![[r#"
            [4] not safe
              4 blocked: __cluster_metadata: there is no active controller
        "#]],
    );
    check(
        &TestCluster::new(&[3, 4, 5]),
        &[&[4, 6]],
        expect![[r#"
        [4, 6] not safe
          6 blocked: __cluster_metadata: no broker with this id has joined the cluster
    "#]],
    );
}

#[test]
fn partition_that_is_offline_for_good_does_not_block() {
    let mut cluster = TestCluster::new(&[3, 4, 5]);
    cluster.report(3).led.clear();
    cluster.has_lost_majority = true;
    let impact = cluster.impact(&[4]);
    assert_eq!((impact.safe, impact.unavailable_count), (true, 1));
}

#[test]
fn unregistered_brokers_are_named_only_with_an_active_controller() {
    let mut cluster = TestCluster::new(&[3, 4, 5]);
    assert_eq!(cluster.impact(&[4, 6]).unregistered, [6]);
    cluster.report(1).led.clear();
    assert!(cluster.impact(&[4, 6]).unregistered.is_empty());
}

#[test]
fn report_with_the_highest_term_wins() {
    let mut cluster = TestCluster::new(&[3, 4, 5]);
    let mut deposed = led(ORDERS, &[3, 4, 5]);
    (deposed.term, deposed.down) = (Term(2), vec![3, 5]);
    cluster.report(4).led.push(deposed);
    assert!(cluster.impact(&[4]).safe);
    cluster.orders().term = Term(1);
    assert!(!cluster.impact(&[4]).safe);
}

#[test]
fn response_lists_some_partitions_and_counts_all() {
    let cluster = TestCluster::new(&[3, 4, 5]);
    let partition = |index| PartitionAssignment {
        topic: "orders",
        partition: index,
        group: RaftGroupId(100 + u64::from(index)),
        brokers: &[3, 4, 5],
        replicas: 3,
        min_in_sync: 1,
        has_lost_majority: false,
    };
    let partitions: Vec<PartitionAssignment<'_>> = (0..1_000).map(partition).collect();
    let situation = ClusterReport::new(cluster.reports);
    let impact = situation.impact(&[4], &(1..=5).collect(), &partitions);
    assert_eq!(
        (impact.blocked_by.len(), impact.blocked_by_count),
        (100, 1_000)
    );
}

/// The actual state of a partition, independent of what brokers report.
#[derive(Clone, Debug)]
struct PartitionState {
    voters: BTreeSet<BrokerId>,
    /// The voters that lack committed entries.
    behind: BTreeSet<BrokerId>,
    unable: BTreeSet<BrokerId>,
    min_in_sync: usize,
}

const BROKERS: BrokerId = 7;

fn broker_subset() -> impl Strategy<Value = BTreeSet<BrokerId>> {
    prop::collection::btree_set(1..=BROKERS, 0..3)
}

fn truth() -> impl Strategy<Value = PartitionState> {
    let voters = prop::collection::btree_set(1..=BROKERS, 1..=5);
    (voters, broker_subset(), broker_subset(), 1..=5_usize).prop_map(
        |(voters, behind, unable, min_in_sync)| PartitionState {
            voters,
            behind,
            unable,
            min_in_sync,
        },
    )
}

/// Builds the reports for these groups, of which the first is the metadata group. Brokers in `down`
/// send no report, and a group has a leader only if a majority is up.
fn situation(truths: &[PartitionState], down: &BTreeSet<BrokerId>) -> ClusterReport {
    let up = (1..=BROKERS).filter(|broker| !down.contains(broker));
    let serving = |broker| {
        let is_serving = true;
        (
            broker,
            BrokerReport {
                is_serving,
                ..BrokerReport::default()
            },
        )
    };
    let mut reports: BTreeMap<BrokerId, BrokerReport> = up.map(serving).collect();
    for (at, truth) in truths.iter().enumerate() {
        let group = RaftGroupId(GROUP.0 + at as u64);
        let voters: Vec<BrokerId> = truth.voters.iter().copied().collect();
        for broker in &truth.unable {
            if let Some(report) = reports.get_mut(broker) {
                report.unhealthy.push(group);
            }
        }
        let alive: Vec<BrokerId> = truth.voters.difference(down).copied().collect();
        if alive.len() > voters.len() / 2 {
            let mut led = led(group, &voters);
            led.down = truth.voters.intersection(down).copied().collect();
            led.behind = truth.behind.intersection(&truth.voters).copied().collect();
            let leader = reports.get_mut(&alive[0]).expect("the leader is up");
            leader.led.push(led);
        }
    }
    ClusterReport::new(reports)
}

fn impact(
    truths: &[PartitionState],
    down: &BTreeSet<BrokerId>,
    requested: &[BrokerId],
) -> RestartImpact {
    let voters: Vec<Vec<BrokerId>> = truths
        .iter()
        .map(|truth| truth.voters.iter().copied().collect())
        .collect();
    let concerned = |at: usize| PartitionAssignment {
        topic: "any",
        partition: at as u32,
        group: RaftGroupId(GROUP.0 + at as u64),
        brokers: &voters[at],
        replicas: voters[at].len(),
        min_in_sync: truths[at].min_in_sync,
        has_lost_majority: false,
    };
    let partitions: Vec<PartitionAssignment<'_>> = (1..truths.len()).map(concerned).collect();
    situation(truths, down).impact(requested, &(1..=BROKERS).collect(), &partitions)
}

proptest! {
    #[test]
    fn approved_restarts_never_break_a_majority(
        truths in prop::collection::vec(truth(), 1..6),
        down in broker_subset(),
        requested in Just((1..=BROKERS).collect::<Vec<_>>()).prop_shuffle(),
        count in 1..=BROKERS as usize,
    ) {
        let requested = &requested[..count];
        let impact = impact(&truths, &down, requested);
        prop_assert_eq!(impact.safe, impact.restartable == requested);
        for (at, truth) in truths.iter().enumerate() {
            let replicas = truth.voters.len();
            let goes = |broker: &BrokerId| impact.restartable.contains(broker);
            let takes_any = truth.voters.difference(&down).any(goes);
            if replicas < 3 || !takes_any {
                continue;
            }
            let has_all = |broker: &&BrokerId| {
                !truth.behind.contains(broker) && !truth.unable.contains(broker) && !goes(broker)
            };
            let left = truth.voters.difference(&down).filter(has_all).count();
            prop_assert!(left > replicas / 2, "partition {at}: {left} of {replicas} after \
                 {impact:?}");
            let needed = truth.min_in_sync;
            prop_assert!(at == 0 || needed >= replicas || left >= needed, "partition {at}: {impact:?}");
        }
    }

    #[test]
    fn one_request_for_all_brokers_agrees_with_one_for_each(
        truths in prop::collection::vec(truth(), 1..6),
        down in broker_subset(),
    ) {
        // The last broker is not registered.
        let mut brokers = Vec::from_iter(1..=BROKERS + 1);
        let restartable_alone = impact(&truths, &down, &brokers).restartable_alone;
        brokers.retain(|broker| impact(&truths, &down, &[*broker]).safe);
        prop_assert_eq!(restartable_alone, brokers);
    }

    #[test]
    fn any_single_broker_may_restart_in_a_healthy_cluster(truths in prop::collection::vec(truth(), 1..6)) {
        let well: Vec<PartitionState> = truths.into_iter().map(|truth| PartitionState {
            behind: BTreeSet::new(),
            unable: BTreeSet::new(),
            ..truth
        }).collect();
        for broker in 1..=BROKERS {
            let impact = impact(&well, &BTreeSet::new(), &[broker]);
            prop_assert!(impact.safe, "{broker}: {impact:?}");
        }
    }
}
