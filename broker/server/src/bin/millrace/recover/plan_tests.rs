#![allow(clippy::unwrap_used)]
use super::super::report::{FORMAT, Partition};
use super::*;
use std::collections::BTreeMap;

/// A replica whose log ends with an entry of this term and index, of a group of these voters.
fn replica(peer: PeerId, last_term: u64, last_index: u64, voters: &[PeerId]) -> Replica {
    Replica {
        peer,
        term: last_term,
        last_term,
        last_index,
        committed_index: 1,
        log_start: 0,
        committed: 0,
        end: last_index as i64,
        memberships: vec![Membership {
            voters: voters.iter().copied().collect(),
            ..Membership::default()
        }],
    }
}

/// Broker n has peer 100 + n of the metadata, and all brokers vote on it.
fn report(brokers: &[BrokerId], me: BrokerId, metadata: (u64, u64)) -> Report {
    let peers: Vec<PeerId> = brokers.iter().map(|broker| 100 + *broker as u64).collect();
    let registered = brokers.iter().copied().zip(peers.iter().copied());
    Report {
        format: FORMAT,
        cluster_id: "c".to_owned(),
        broker: me,
        metadata_replica: 100 + me as u64,
        metadata: Some(replica(100 + me as u64, metadata.0, metadata.1, &peers)),
        brokers: registered.collect(),
        partitions: Vec::new(),
        replicas: BTreeMap::new(),
        damaged: Vec::new(),
    }
}

/// With a partition on these brokers, whose peers are 1 and so on; `log` is that of this broker's replica.
fn with(mut report: Report, group: u64, on: &[BrokerId], log: Option<(u64, u64)>) -> Report {
    let replicas: Vec<(PeerId, BrokerId)> = (1..).zip(on.iter().copied()).collect();
    let voters: Vec<PeerId> = replicas.iter().map(|(peer, _)| *peer).collect();
    let mine = replicas.iter().find(|(_, broker)| *broker == report.broker);
    if let (Some((peer, _)), Some((term, index))) = (mine, log) {
        let mine = replica(*peer, term, index, &voters);
        report.replicas.insert(group, mine);
    }
    report.partitions.push(Partition {
        group,
        topic: "t".to_owned(),
        partition: group as u32,
        replicas,
    });
    report
}

fn check(me: BrokerId, reports: &[Report], lost: &[BrokerId], expected: &[&str]) {
    let plan = plan(me, reports, &lost.iter().copied().collect(), || 777).unwrap();
    let mut shown: Vec<String> = plan
        .orders
        .iter()
        .map(|order| match &order.what {
            What::Decide {
                peer, term, lost, ..
            } => format!("{}: {peer} decides in {term} without {lost:?}", order.group),
            What::Delete => format!("{}: deleted", order.group),
            What::JoinAnew { metadata_replica } => {
                format!("{}: joins as {metadata_replica}", order.group)
            }
        })
        .collect();
    shown.extend(plan.gone.iter().map(|name| format!("{name} is gone")));
    assert_eq!(shown, expected);
}

fn refused(me: BrokerId, reports: &[Report], lost: &[BrokerId]) -> String {
    plan(me, reports, &lost.iter().copied().collect(), || 777).unwrap_err()
}

const THREE: [BrokerId; 3] = [1, 2, 3];
const FIVE: [BrokerId; 5] = [1, 2, 3, 4, 5];

#[test]
fn the_only_survivor_decides_everything_it_has() {
    let one = report(&THREE, 2, (7, 40));
    let one = with(one, 4, &[1, 2, 3], Some((5, 9)));
    let one = with(one, 5, &[2], Some((2, 9)));
    let one = with(one, 6, &[1, 3], None);
    let expected = [
        "0: 102 decides in 1007 without {101: 1, 103: 3}",
        "4: 2 decides in 1005 without {1: 1, 3: 3}",
        "t-6 is gone",
    ];
    check(2, &[one], &[1, 3], &expected);
}

#[test]
fn what_has_a_majority_is_left_alone() {
    let one = with(report(&THREE, 1, (7, 40)), 4, &[1, 2, 3], Some((5, 9)));
    check(1, std::slice::from_ref(&one), &[3], &[]);
    check(1, &[one], &[], &[]);
}

#[test]
fn nothing_is_decided_before_every_survivor_is_heard() {
    let one = report(&FIVE, 1, (7, 40));
    let why = refused(1, &[one], &[3, 4, 5]);
    assert!(why.contains("what brokers 2 hold"), "{why}");
}

#[test]
fn of_two_survivors_the_more_complete_log_decides_on_both() {
    let reports = [
        with(report(&FIVE, 1, (7, 40)), 4, &[1, 2, 3, 4, 5], Some((5, 9))),
        with(report(&FIVE, 2, (8, 30)), 4, &[1, 2, 3, 4, 5], Some((5, 8))),
    ];
    let on_one = [
        "0: joins as 777",
        "4: 1 decides in 1005 without {3: 3, 4: 4, 5: 5}",
    ];
    let on_two = [
        "0: 102 decides in 1008 without {103: 3, 104: 4, 105: 5}",
        "4: deleted",
    ];
    check(1, &reports, &[3, 4, 5], &on_one);
    check(2, &reports, &[3, 4, 5], &on_two);
    let turned = [reports[1].clone(), reports[0].clone()];
    check(1, &turned, &[3, 4, 5], &on_one);
    check(2, &turned, &[3, 4, 5], &on_two);
}

#[test]
fn equal_logs_are_decided_by_one_only() {
    let reports = [report(&FIVE, 4, (7, 40)), report(&FIVE, 2, (7, 40))];
    check(4, &reports, &[1, 3, 5], &["0: joins as 777"]);
    let expected = ["0: 102 decides in 1007 without {101: 1, 103: 3, 105: 5}"];
    check(2, &reports, &[1, 3, 5], &expected);
}

#[test]
fn a_partition_is_recovered_where_the_metadata_needs_no_help() {
    let one = with(report(&FIVE, 1, (7, 40)), 4, &[1, 4, 5], Some((5, 9)));
    check(
        1,
        &[one],
        &[4, 5],
        &["4: 1 decides in 1005 without {2: 4, 3: 5}"],
    );
}

#[test]
fn every_other_replica_of_the_metadata_is_given_up() {
    let reports = [report(&FIVE, 1, (7, 40)), report(&FIVE, 2, (8, 30))];
    let plan = plan(2, &reports, &BTreeSet::from([3, 4, 5]), || 777).unwrap();
    let What::Decide { given_up, .. } = &plan.orders[0].what else {
        panic!("{plan:?}");
    };
    assert_eq!(*given_up, BTreeSet::from([101, 103, 104, 105]));
}

#[test]
fn a_replica_that_was_never_filled_decides_nothing() {
    let mut one = with(report(&THREE, 2, (7, 40)), 4, &[1, 2, 3], Some((0, 0)));
    one.replicas.get_mut(&4).unwrap().memberships = vec![Membership::default()];
    let expected = [
        "0: 102 decides in 1007 without {101: 1, 103: 3}",
        "t-4 is gone",
    ];
    check(2, &[one], &[1, 3], &expected);
}

#[test]
fn a_voter_that_was_replaced_is_lost() {
    // Broker 2 has a new peer for the group, and peer 2, which may have voted, is nobody's.
    let mut one = with(report(&THREE, 1, (7, 40)), 4, &[1, 2, 3], Some((5, 9)));
    one.partitions[0].replicas[1].0 = 9;
    let mut two = with(report(&THREE, 2, (7, 40)), 4, &[1, 2, 3], None);
    two.partitions.clone_from(&one.partitions);
    let expected = ["4: 1 decides in 1005 without {3: 3}"];
    check(1, &[one, two], &[3], &expected);
}

#[test]
fn contradictions_are_refused() {
    let one = report(&THREE, 1, (7, 40));
    let why = refused(1, std::slice::from_ref(&one), &[1, 3]);
    assert!(why.contains("its data is here"), "{why}");
    let why = refused(1, std::slice::from_ref(&one), &[2, 9]);
    assert!(why.contains("broker 9 is none of this cluster's"), "{why}");
    let why = refused(1, &[one.clone(), one.clone()], &[2, 3]);
    assert!(why.contains("two reports of broker 1"), "{why}");
    let other = Report {
        cluster_id: "d".to_owned(),
        ..report(&THREE, 2, (7, 40))
    };
    let why = refused(1, &[one, other], &[3]);
    assert!(why.contains("of cluster d"), "{why}");
}
