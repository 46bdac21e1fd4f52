//! Decides from the survivors' reports whether the metadata quorum has lost its majority, and which
//! replica continues it. The same reports give the same decision on every broker.
//!
//! The replica with the most up-to-date log is chosen, because that log contains every entry that
//! any survivor knows to be committed (raft paper, 5.4.1).
//!
//! **Invariant:** no replica is chosen until every broker has either reported or been declared
//! lost.

use super::report::BrokerReport;
use millrace_common::ports::PeerId;
use millrace_metadata::BrokerId;
use millrace_recovery::plan::Mode;
use millrace_recovery::survey::StoredCopy;
use std::cmp::Reverse;
use std::collections::BTreeSet;

/// The metadata replica that continues as the only voter.
#[derive(Debug)]
pub struct Survivor<'a> {
    pub report: &'a BrokerReport,
    pub copy: &'a StoredCopy,
    /// Every other replica that any survivor knows of. None of them may run again.
    pub fenced: BTreeSet<PeerId>,
}

#[derive(Debug)]
pub enum QuorumDecision<'a> {
    /// The quorum has a majority. This is the report with the most up-to-date replica.
    Intact(&'a BrokerReport),
    Continue(Survivor<'a>),
}

pub fn decide<'a>(
    reports: &'a [BrokerReport],
    lost: &BTreeSet<BrokerId>,
    mode: Mode,
) -> Result<QuorumDecision<'a>, String> {
    check(reports, lost)?;
    let (newest, copy) = reports
        .iter()
        .filter_map(|report| Some((report, report.metadata.as_ref()?)))
        .max_by_key(|(report, copy)| (copy.rank(), is_voter(report), Reverse(report.broker)))
        .ok_or(
            "no surviving broker has a metadata replica; see \"Restore the metadata\" in \
             docs/operations/recover.md",
        )?;

    // A broker that has not reported is assumed to have its replica.
    let mut unreported = newest.image.brokers.clone();
    unreported
        .retain(|id, _| !lost.contains(id) && reports.iter().all(|report| report.broker != *id));
    let survives = |peer: PeerId| {
        let has_replica =
            |report: &BrokerReport| report.metadata_replica == peer && report.metadata.is_some();
        reports.iter().any(has_replica) || unreported.values().any(|replica| *replica == peer)
    };
    if mode != Mode::OldCopies && copy.has_majority(survives) {
        return Ok(QuorumDecision::Intact(newest));
    }

    if !unreported.is_empty() {
        return Err(format!(
            "reports from brokers {} are needed to plan the recovery. On each of them, run \
             `millrace recover <config file> --json > <file>`, then pass all the files here with \
             --reports. If they are lost too, add them to --lost",
            list(unreported.keys())
        ));
    }

    let mut fenced = BTreeSet::from_iter(reports.iter().flat_map(known_replicas));
    fenced.remove(&newest.metadata_replica);
    Ok(QuorumDecision::Continue(Survivor {
        report: newest,
        copy,
        fenced,
    }))
}

fn is_voter(report: &BrokerReport) -> bool {
    let mut memberships = report.metadata.iter().flat_map(|copy| &copy.memberships);
    memberships.any(|membership| membership.voters.contains(&report.metadata_replica))
}

fn known_replicas(report: &BrokerReport) -> impl Iterator<Item = PeerId> {
    let memberships = report.metadata.iter().flat_map(|copy| &copy.memberships);
    let members = memberships.flat_map(|membership| membership.all());
    let registered = report.image.brokers.values().copied();
    members.chain(registered).chain([report.metadata_replica])
}

fn check(reports: &[BrokerReport], lost: &BTreeSet<BrokerId>) -> Result<(), String> {
    let mut reported = BTreeSet::new();
    for report in reports {
        let broker = report.broker;
        if report.cluster_id != reports[0].cluster_id {
            return Err(format!(
                "the reports are from different clusters: broker {broker} is in cluster {}, but \
                 broker {} is in cluster {}",
                report.cluster_id, reports[0].broker, reports[0].cluster_id
            ));
        }
        if lost.contains(&broker) {
            return Err(format!(
                "broker {broker} is listed in --lost, but its data is present"
            ));
        }
        if !reported.insert(broker) {
            return Err(format!("there are two reports from broker {broker}"));
        }
    }

    let known = BTreeSet::from_iter(
        reports
            .iter()
            .flat_map(|report| report.image.brokers.keys().copied()),
    );
    match lost.difference(&known).next() {
        Some(unknown) if !known.is_empty() => Err(format!(
            "broker {unknown} is not in this cluster, whose brokers are {}",
            list(&known)
        )),
        _ => Ok(()),
    }
}

fn list<'a>(brokers: impl IntoIterator<Item = &'a BrokerId>) -> String {
    Vec::from_iter(brokers.into_iter().map(BrokerId::to_string)).join(", ")
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use millrace_common::ports::{Index, Term};
    use millrace_recovery::Membership;

    fn voters(peers: &[u64]) -> Membership {
        Membership {
            voters: peers.iter().copied().map(PeerId).collect(),
            ..Membership::default()
        }
    }

    /// Returns the report of one of five brokers, whose peer IDs are their broker IDs.
    fn report(broker: u8, last_term: u64, last_index: u64) -> BrokerReport {
        let mut report = BrokerReport {
            broker: broker.into(),
            metadata_replica: PeerId(broker.into()),
            metadata: Some(StoredCopy {
                last_term: Term(last_term),
                last_index: Index(last_index),
                memberships: vec![voters(&[1, 2, 3, 4, 5])],
                ..StoredCopy::default()
            }),
            ..BrokerReport::default()
        };
        report.image.brokers = (1..=5u8).map(|id| (id.into(), PeerId(id.into()))).collect();
        report
    }

    fn decision(reports: &[BrokerReport], lost: &[BrokerId], mode: Mode) -> String {
        match decide(reports, &lost.iter().copied().collect(), mode) {
            Ok(QuorumDecision::Intact(_)) => "intact".to_owned(),
            Ok(QuorumDecision::Continue(survivor)) => {
                format!(
                    "broker {} fences {}",
                    survivor.report.broker,
                    survivor.fenced.len()
                )
            }
            Err(error) => error,
        }
    }

    #[test]
    fn most_up_to_date_log_continues_in_any_order_of_the_reports() {
        let mut reports = [report(1, 2, 90), report(2, 3, 10)];
        assert_eq!(
            decision(&reports, &[3, 4, 5], Mode::Stopped),
            "broker 2 fences 4"
        );
        reports.reverse();
        assert_eq!(
            decision(&reports, &[3, 4, 5], Mode::Stopped),
            "broker 2 fences 4"
        );
    }

    #[test]
    fn majority_is_left_alone_unless_the_disks_are_old_copies() {
        let reports = [report(1, 2, 9), report(2, 2, 9), report(3, 2, 9)];
        assert_eq!(decision(&reports[..1], &[4, 5], Mode::Stopped), "intact");
        assert_eq!(
            decision(&reports, &[4, 5], Mode::OldCopies),
            "broker 1 fences 4"
        );
    }

    #[test]
    fn uncommitted_membership_needs_a_majority_too() {
        let mut reports = [report(1, 2, 9), report(2, 2, 9), report(3, 2, 9)];
        let copy = reports[0].metadata.as_mut().unwrap();
        copy.memberships.push(voters(&[1, 4, 5]));
        assert_eq!(
            decision(&reports, &[4, 5], Mode::Stopped),
            "broker 1 fences 4"
        );
    }

    #[test]
    fn every_broker_must_report_or_be_lost() {
        let reports = [report(1, 2, 9)];
        let check = |lost: &[BrokerId], expected: &str| {
            let error = decision(&reports, lost, Mode::Stopped);
            assert!(error.contains(expected), "{error}");
        };
        check(&[3, 4, 5], "reports from brokers 2 are needed");
        check(&[1], "its data is present");
        check(&[9], "broker 9 is not in this cluster");
    }
}
