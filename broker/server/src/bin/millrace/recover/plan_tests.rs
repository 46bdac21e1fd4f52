#![allow(clippy::unwrap_used)]
use super::super::report::{FORMAT, PartitionReport};
use super::*;
use millrace_common::ports::{Index, PeerId, Term};
use std::collections::BTreeMap;

/// Builds a replica with the given voters, whose last entry has the given term and index.
fn replica(peer: PeerId, last_term: Term, last_index: Index, voters: &[PeerId]) -> ReplicaReport {
    ReplicaReport {
        peer,
        term: last_term,
        last_term,
        last_index,
        committed_index: Index(1),
        log_start: 0,
        committed: 0,
        end: last_index.0 as i64,
        memberships: vec![Membership {
            voters: voters.iter().copied().collect(),
            ..Membership::default()
        }],
    }
}

/// Builds a report in which broker n has metadata peer ID 100 + n, and all brokers are metadata
/// voters.
fn report(brokers: &[BrokerId], me: BrokerId, metadata: (Term, Index)) -> BrokerReport {
    let peers: Vec<PeerId> = brokers
        .iter()
        .map(|broker| PeerId(100 + *broker as u64))
        .collect();
    let registered = brokers.iter().copied().zip(peers.iter().copied());
    BrokerReport {
        format: FORMAT,
        cluster_id: "c".to_owned(),
        broker: me,
        metadata_replica: PeerId(100 + me as u64),
        metadata: Some(replica(
            PeerId(100 + me as u64),
            metadata.0,
            metadata.1,
            &peers,
        )),
        brokers: registered.collect(),
        partitions: Vec::new(),
        replicas: BTreeMap::new(),
        damaged: Vec::new(),
    }
}

/// Adds a partition on the brokers `on`, with peer IDs from 1. `log` is the last term and index of
/// the local replica.
fn with_partition(
    mut report: BrokerReport,
    group: u64,
    on: &[BrokerId],
    log: Option<(Term, Index)>,
) -> BrokerReport {
    let replicas: Vec<(PeerId, BrokerId)> = (1..).map(PeerId).zip(on.iter().copied()).collect();
    let voters: Vec<PeerId> = replicas.iter().map(|(peer, _)| *peer).collect();
    let local = replicas.iter().find(|(_, broker)| *broker == report.broker);
    if let (Some((peer, _)), Some((term, index))) = (local, log) {
        let local = replica(*peer, term, index, &voters);
        report.replicas.insert(group, local);
    }
    report.partitions.push(PartitionReport {
        group,
        topic: "t".to_owned(),
        partition: group as u32,
        replicas,
    });
    report
}

fn check(me: BrokerId, reports: &[BrokerReport], lost: &[BrokerId], expected: &[&str]) {
    let plan = plan(me, reports, &lost.iter().copied().collect(), || PeerId(777)).unwrap();
    let mut actual: Vec<String> = plan
        .orders
        .iter()
        .map(|order| match &order.action {
            RecoveryAction::ForceSoleVoter {
                peer, term, lost, ..
            } => format!("{}: {peer} decides in {term} without {lost:?}", order.group),
            RecoveryAction::Delete => format!("{}: deleted", order.group),
            RecoveryAction::Rejoin { metadata_replica } => {
                format!("{}: joins as {metadata_replica}", order.group)
            }
        })
        .collect();
    actual.extend(
        plan.unrecoverable
            .iter()
            .map(|name| format!("{name} is gone")),
    );
    assert_eq!(actual, expected);
}

fn plan_error(me: BrokerId, reports: &[BrokerReport], lost: &[BrokerId]) -> String {
    plan(me, reports, &lost.iter().copied().collect(), || PeerId(777)).unwrap_err()
}

const THREE: [BrokerId; 3] = [1, 2, 3];
const FIVE: [BrokerId; 5] = [1, 2, 3, 4, 5];

#[test]
fn sole_survivor_recovers_all_its_groups() {
    let one = report(&THREE, 2, (Term(7), Index(40)));
    let one = with_partition(one, 4, &[1, 2, 3], Some((Term(5), Index(9))));
    let one = with_partition(one, 5, &[2], Some((Term(2), Index(9))));
    let one = with_partition(one, 6, &[1, 3], None);
    let expected = [
        "0: 102 decides in 1007 without {101: 1, 103: 3}",
        "4: 2 decides in 1005 without {1: 1, 3: 3}",
        "t-6 is gone",
    ];
    check(2, &[one], &[1, 3], &expected);
}

#[test]
fn groups_with_a_majority_are_unchanged() {
    let one = with_partition(
        report(&THREE, 1, (Term(7), Index(40))),
        4,
        &[1, 2, 3],
        Some((Term(5), Index(9))),
    );
    check(1, std::slice::from_ref(&one), &[3], &[]);
    check(1, &[one], &[], &[]);
}

#[test]
fn plan_requires_reports_from_all_survivors() {
    let one = report(&FIVE, 1, (Term(7), Index(40)));
    let reason = plan_error(1, &[one], &[3, 4, 5]);
    assert!(
        reason.contains("reports from brokers 2 are needed"),
        "{reason}"
    );
}

#[test]
fn both_survivors_pick_the_most_up_to_date_log() {
    let reports = [
        with_partition(
            report(&FIVE, 1, (Term(7), Index(40))),
            4,
            &[1, 2, 3, 4, 5],
            Some((Term(5), Index(9))),
        ),
        with_partition(
            report(&FIVE, 2, (Term(8), Index(30))),
            4,
            &[1, 2, 3, 4, 5],
            Some((Term(5), Index(8))),
        ),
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
    let reversed = [reports[1].clone(), reports[0].clone()];
    check(1, &reversed, &[3, 4, 5], &on_one);
    check(2, &reversed, &[3, 4, 5], &on_two);
}

#[test]
fn equal_logs_yield_exactly_one_voter() {
    let reports = [
        report(&FIVE, 4, (Term(7), Index(40))),
        report(&FIVE, 2, (Term(7), Index(40))),
    ];
    check(4, &reports, &[1, 3, 5], &["0: joins as 777"]);
    let expected = ["0: 102 decides in 1007 without {101: 1, 103: 3, 105: 5}"];
    check(2, &reports, &[1, 3, 5], &expected);
}

#[test]
fn partition_is_recovered_while_metadata_has_a_majority() {
    let one = with_partition(
        report(&FIVE, 1, (Term(7), Index(40))),
        4,
        &[1, 4, 5],
        Some((Term(5), Index(9))),
    );
    check(
        1,
        &[one],
        &[4, 5],
        &["4: 1 decides in 1005 without {2: 4, 3: 5}"],
    );
}

#[test]
fn all_other_metadata_replicas_are_fenced() {
    let reports = [
        report(&FIVE, 1, (Term(7), Index(40))),
        report(&FIVE, 2, (Term(8), Index(30))),
    ];
    let plan = plan(2, &reports, &BTreeSet::from([3, 4, 5]), || PeerId(777)).unwrap();
    let RecoveryAction::ForceSoleVoter {
        fenced_replicas: fenced,
        ..
    } = &plan.orders[0].action
    else {
        panic!("{plan:?}");
    };
    assert_eq!(*fenced, BTreeSet::from([101, 103, 104, 105].map(PeerId)));
}

#[test]
fn uninitialized_replica_is_never_chosen() {
    let mut one = with_partition(
        report(&THREE, 2, (Term(7), Index(40))),
        4,
        &[1, 2, 3],
        Some((Term::ZERO, Index::ZERO)),
    );
    one.replicas.get_mut(&4).unwrap().memberships = vec![Membership::default()];
    let expected = [
        "0: 102 decides in 1007 without {101: 1, 103: 3}",
        "t-4 is gone",
    ];
    check(2, &[one], &[1, 3], &expected);
}

#[test]
fn replaced_voter_counts_as_lost() {
    // Broker 2 has a new peer ID in the group. Peer 2, which may have voted, no longer belongs to
    // any broker.
    let mut one = with_partition(
        report(&THREE, 1, (Term(7), Index(40))),
        4,
        &[1, 2, 3],
        Some((Term(5), Index(9))),
    );
    one.partitions[0].replicas[1].0 = PeerId(9);
    let mut two = with_partition(report(&THREE, 2, (Term(7), Index(40))), 4, &[1, 2, 3], None);
    two.partitions.clone_from(&one.partitions);
    let expected = ["4: 1 decides in 1005 without {3: 3}"];
    check(1, &[one, two], &[3], &expected);
}

#[test]
fn contradictory_input_is_rejected() {
    let one = report(&THREE, 1, (Term(7), Index(40)));
    let reason = plan_error(1, std::slice::from_ref(&one), &[1, 3]);
    assert!(reason.contains("its data is present"), "{reason}");
    let reason = plan_error(1, std::slice::from_ref(&one), &[2, 9]);
    assert!(
        reason.contains("broker 9 is not in this cluster"),
        "{reason}"
    );
    let reason = plan_error(1, &[one.clone(), one.clone()], &[2, 3]);
    assert!(reason.contains("two reports from broker 1"), "{reason}");
    let other = BrokerReport {
        cluster_id: "d".to_owned(),
        ..report(&THREE, 2, (Term(7), Index(40)))
    };
    let reason = plan_error(1, &[one, other], &[3]);
    assert!(reason.contains("in cluster d"), "{reason}");
}

#[test]
fn no_replica_is_deleted_in_favor_of_a_removed_replica() {
    // Broker 2 has the longer log, and has not learned that its replica was replaced.
    let mut one = with_partition(
        report(&FIVE, 1, (Term(7), Index(40))),
        4,
        &[1, 2, 3],
        Some((Term(5), Index(8))),
    );
    one.partitions[0].replicas[1].0 = PeerId(9);
    let two = with_partition(
        report(&FIVE, 2, (Term(7), Index(30))),
        4,
        &[1, 2, 3],
        Some((Term(5), Index(9))),
    );
    let reports = [one, two];
    check(1, &reports, &[3], &["4: 1 decides in 1005 without {3: 3}"]);
    check(2, &reports, &[3], &[]);
}
