//! What is safe, and what is never said to be.

use super::report::{Led, Report};
use super::verdict::{Concerned, Impact, Situation};
use millrace_metadata::{BrokerId, GROUP};
use millrace_common::ports::GroupId;
use expect_test::{Expect, expect};
use proptest::prelude::*;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;

const ORDERS: GroupId = GroupId(7);

fn led(group: GroupId, voters: &[BrokerId]) -> Led {
    Led {
        group,
        term: 3,
        voters: voters.to_vec(),
        lost: 0,
        away: Vec::new(),
        behind: Vec::new(),
    }
}

/// Five brokers of which the first three vote on the metadata, and one partition.
struct World {
    reports: BTreeMap<BrokerId, Report>,
    replicas: Vec<BrokerId>,
    min_in_sync: usize,
}

impl World {
    /// Where all is well.
    fn new(replicas: &[BrokerId]) -> World {
        let serving = |broker| {
            let is_serving = true;
            (
                broker,
                Report {
                    is_serving,
                    version: 5,
                    ..Report::default()
                },
            )
        };
        let mut world = World {
            reports: (1..=5).map(serving).collect(),
            replicas: replicas.to_vec(),
            min_in_sync: 1,
        };
        world.report(1).led.push(led(GROUP, &[1, 2, 3]));
        world.report(replicas[0]).led.push(led(ORDERS, replicas));
        world
    }

    fn report(&mut self, broker: BrokerId) -> &mut Report {
        self.reports.get_mut(&broker).expect("one of the five")
    }

    /// What the leader of the partition says of it.
    fn orders(&mut self) -> &mut Led {
        let led = self.reports.values_mut().flat_map(|report| &mut report.led);
        let mut orders = led.filter(|led| led.group == ORDERS);
        orders.next().expect("it is led")
    }

    /// A broker is lost, as all see it.
    fn lose(&mut self, broker: BrokerId) {
        self.reports.remove(&broker);
        for led in self.reports.values_mut().flat_map(|report| &mut report.led) {
            led.away.push(broker);
        }
    }

    fn impact(&self, asked: &[BrokerId]) -> Impact {
        let orders = Concerned {
            topic: "orders",
            partition: 0,
            group: ORDERS,
            brokers: &self.replicas,
            replicas: self.replicas.len(),
            min_in_sync: self.min_in_sync,
        };
        let situation = Situation::new(self.reports.clone());
        situation.impact(asked, &(1..=5).collect(), &[orders])
    }
}

/// What is said of each of these questions.
fn check(world: &World, asked: &[&[BrokerId]], expected: Expect) {
    let mut said = String::new();
    for asked in asked {
        let impact = world.impact(asked);
        assert_eq!(impact.safe, impact.together == *asked);
        let verdict = if impact.safe { "safe" } else { "not safe" };
        writeln!(said, "{asked:?} {verdict}").expect("a string takes any text");
        let lists = [
            ("blocked", &impact.blocked_by),
            ("unavailable", &impact.unavailable),
        ];
        for (kind, named) in lists {
            for one in named {
                let (broker, topic, why) = (one.broker, &one.topic, &one.reason);
                writeln!(said, "  {broker} {kind}: {topic}: {why}")
                    .expect("a string takes any text");
            }
        }
    }
    expected.assert_eq(&said);
}

#[test]
fn one_of_three_may_restart_and_two_may_not() {
    let world = World::new(&[3, 4, 5]);
    check(
        &world,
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
fn brokers_that_share_nothing_restart_together() {
    let world = World::new(&[1, 4, 5]);
    assert_eq!(world.impact(&[1, 2, 3, 4, 5]).together, [1]);
    assert_eq!(world.impact(&[4, 2, 5, 3, 1]).together, [4, 2]);
}

#[test]
fn who_is_down_starts_stops_or_is_behind_is_missing_already() {
    let mut lost = World::new(&[3, 4, 5]);
    lost.lose(5);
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
    let mut starting = World::new(&[3, 4, 5]);
    starting.report(5).is_serving = false;
    check(
        &starting,
        &[&[4]],
        expect![[r#"
        [4] not safe
          4 blocked: orders: 1 of 3 replicas would be left, and 2 are needed; broker 5 starts, stops, or does not answer
    "#]],
    );
    let mut behind = World::new(&[3, 4, 5]);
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
    let mut damaged = World::new(&[3, 4, 5]);
    damaged.report(5).unable.push(ORDERS);
    check(
        &damaged,
        &[&[4]],
        expect![[r#"
        [4] not safe
          4 blocked: orders: 1 of 3 replicas would be left, and 2 are needed; broker 5 has it offline, or on a disk that takes nothing
    "#]],
    );
    let mut replaced = World::new(&[3, 4]);
    replaced.replicas.push(5);
    replaced.orders().lost = 1;
    check(
        &replaced,
        &[&[4]],
        expect![[r#"
        [4] not safe
          4 blocked: orders: 1 of 3 replicas would be left, and 2 are needed; 1 are lost, and others are to take their place
    "#]],
    );
}

#[test]
fn what_bears_the_loss_of_nobody_is_named_and_keeps_nobody_waiting() {
    check(
        &World::new(&[4]),
        &[&[4], &[5]],
        expect![[r#"
        [4] safe
          4 unavailable: orders: 0 of 1 replicas would be left, and 1 are needed
        [5] safe
    "#]],
    );
    let mut two = World::new(&[4, 5]);
    check(
        &two,
        &[&[4]],
        expect![[r#"
        [4] safe
    "#]],
    );
    two.lose(5);
    two.report(4).led.clear();
    check(
        &two,
        &[&[4]],
        expect![[r#"
        [4] safe
          4 unavailable: orders: nobody leads it, or who does cannot say yet who is in sync
    "#]],
    );
}

#[test]
fn writes_that_need_all_replicas_are_no_reason_to_wait_and_their_majority_is() {
    let mut world = World::new(&[3, 4, 5]);
    world.min_in_sync = 3;
    check(
        &world,
        &[&[4], &[4, 5]],
        expect![[r#"
        [4] safe
          4 unavailable: orders: 2 of 3 replicas would be left, and acks=all needs 3 (min.insync.replicas)
        [4, 5] not safe
          5 blocked: orders: 1 of 3 replicas would be left, and 2 are needed
          4 unavailable: orders: 2 of 3 replicas would be left, and acks=all needs 3 (min.insync.replicas)
    "#]],
    );
    let mut five = World::new(&[1, 2, 3, 4, 5]);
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
fn what_nobody_knows_is_not_safe() {
    let mut leaderless = World::new(&[3, 4, 5]);
    leaderless.report(3).led.clear();
    check(
        &leaderless,
        &[&[4], &[2]],
        expect![[r#"
        [4] not safe
          4 blocked: orders: nobody leads it, or who does cannot say yet who is in sync
        [2] safe
    "#]],
    );
    let mut no_metadata = World::new(&[3, 4, 5]);
    no_metadata.report(1).led.clear();
    check(
        &no_metadata,
        &[&[4]],
        expect![[r#"
        [4] not safe
          4 blocked: __cluster_metadata: nobody leads the metadata
    "#]],
    );
    check(
        &World::new(&[3, 4, 5]),
        &[&[4, 6]],
        expect![[r#"
        [4, 6] not safe
          6 blocked: __cluster_metadata: no broker with this id has joined the cluster
    "#]],
    );
}

#[test]
fn the_newest_leader_is_believed() {
    let mut world = World::new(&[3, 4, 5]);
    let mut deposed = led(ORDERS, &[3, 4, 5]);
    (deposed.term, deposed.away) = (2, vec![3, 5]);
    world.report(4).led.push(deposed);
    assert!(world.impact(&[4]).safe);
    world.orders().term = 1;
    assert!(!world.impact(&[4]).safe);
}

#[test]
fn an_answer_names_some_and_counts_all() {
    let world = World::new(&[3, 4, 5]);
    let partition = |index| Concerned {
        topic: "orders",
        partition: index,
        group: GroupId(100 + u64::from(index)),
        brokers: &[3, 4, 5],
        replicas: 3,
        min_in_sync: 1,
    };
    let partitions: Vec<Concerned<'_>> = (0..1_000).map(partition).collect();
    let situation = Situation::new(world.reports);
    let impact = situation.impact(&[4], &(1..=5).collect(), &partitions);
    assert_eq!(
        (impact.blocked_by.len(), impact.blocked_by_count),
        (100, 1_000)
    );
}

/// A partition as it is, whatever anybody says.
#[derive(Clone, Debug)]
struct Truth {
    voters: BTreeSet<BrokerId>,
    /// Those that lack something.
    behind: BTreeSet<BrokerId>,
    unable: BTreeSet<BrokerId>,
    min_in_sync: usize,
}

const BROKERS: BrokerId = 7;

fn some() -> impl Strategy<Value = BTreeSet<BrokerId>> {
    prop::collection::btree_set(1..=BROKERS, 0..3)
}

fn truth() -> impl Strategy<Value = Truth> {
    let voters = prop::collection::btree_set(1..=BROKERS, 1..=5);
    (voters, some(), some(), 1..=5_usize).prop_map(|(voters, behind, unable, min_in_sync)| Truth {
        voters,
        behind,
        unable,
        min_in_sync,
    })
}

/// What brokers say of these partitions, of which the first is the metadata. Those in `down` say nothing; who leads has a majority.
fn situation(truths: &[Truth], down: &BTreeSet<BrokerId>) -> Situation {
    let up = (1..=BROKERS).filter(|broker| !down.contains(broker));
    let serving = |broker| {
        let is_serving = true;
        (
            broker,
            Report {
                is_serving,
                ..Report::default()
            },
        )
    };
    let mut reports: BTreeMap<BrokerId, Report> = up.map(serving).collect();
    for (at, truth) in truths.iter().enumerate() {
        let group = GroupId(GROUP.0 + at as u64);
        let voters: Vec<BrokerId> = truth.voters.iter().copied().collect();
        for broker in &truth.unable {
            if let Some(report) = reports.get_mut(broker) {
                report.unable.push(group);
            }
        }
        let there: Vec<BrokerId> = truth.voters.difference(down).copied().collect();
        if there.len() > voters.len() / 2 {
            let mut led = led(group, &voters);
            led.away = truth.voters.intersection(down).copied().collect();
            led.behind = truth.behind.intersection(&truth.voters).copied().collect();
            let leader = reports.get_mut(&there[0]).expect("it is there");
            leader.led.push(led);
        }
    }
    Situation::new(reports)
}

fn impact(truths: &[Truth], down: &BTreeSet<BrokerId>, asked: &[BrokerId]) -> Impact {
    let voters: Vec<Vec<BrokerId>> = truths
        .iter()
        .map(|truth| truth.voters.iter().copied().collect())
        .collect();
    let concerned = |at: usize| Concerned {
        topic: "any",
        partition: at as u32,
        group: GroupId(GROUP.0 + at as u64),
        brokers: &voters[at],
        replicas: voters[at].len(),
        min_in_sync: truths[at].min_in_sync,
    };
    let partitions: Vec<Concerned<'_>> = (1..truths.len()).map(concerned).collect();
    situation(truths, down).impact(asked, &(1..=BROKERS).collect(), &partitions)
}

proptest! {
    #[test]
    fn nobody_who_may_restart_takes_the_majority_of_a_partition_away(
        truths in prop::collection::vec(truth(), 1..6),
        down in some(),
        asked in Just((1..=BROKERS).collect::<Vec<_>>()).prop_shuffle(),
        count in 1..=BROKERS as usize,
    ) {
        let asked = &asked[..count];
        let impact = impact(&truths, &down, asked);
        prop_assert_eq!(impact.safe, impact.together == asked);
        for (at, truth) in truths.iter().enumerate() {
            let replicas = truth.voters.len();
            let goes = |broker: &BrokerId| impact.together.contains(broker);
            let takes_any = truth.voters.difference(&down).any(goes);
            if replicas < 3 || !takes_any {
                continue;
            }
            let has_all = |broker: &&BrokerId| {
                !truth.behind.contains(broker) && !truth.unable.contains(broker) && !goes(broker)
            };
            let left = truth.voters.difference(&down).filter(has_all).count();
            prop_assert!(left > replicas / 2, "partition {at}: {left} of {replicas} after {impact:?}");
            let needed = truth.min_in_sync;
            prop_assert!(at == 0 || needed >= replicas || left >= needed, "partition {at}: {impact:?}");
        }
    }

    #[test]
    fn where_all_is_well_each_broker_may_restart(truths in prop::collection::vec(truth(), 1..6)) {
        let well = truths.into_iter().map(|truth| Truth {
            behind: BTreeSet::new(),
            unable: BTreeSet::new(),
            ..truth
        });
        let well: Vec<Truth> = well.collect();
        for broker in 1..=BROKERS {
            let impact = impact(&well, &BTreeSet::new(), &[broker]);
            prop_assert!(impact.safe, "{broker}: {impact:?}");
        }
    }
}
