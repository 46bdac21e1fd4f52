//! Decides from the replicas' reports whether a partition needs an unclean election, and which
//! replica survives it.

use super::UncleanElectionError;
use millrace_common::ports::{Index, PeerId, Term};
use millrace_metadata::BrokerId;
use millrace_replica::LogSummary;
use serde::{Deserialize, Serialize};
use std::cmp::Reverse;

/// A running replica's log, as its broker reports it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ReplicaReport {
    pub broker: BrokerId,
    pub peer: PeerId,
    pub term: Term,
    pub last_term: Term,
    pub last_index: Index,
    pub committed_offset: i64,
    pub log_end_offset: i64,
    /// The voters, and the outgoing voters during a membership change.
    pub voters: [Vec<PeerId>; 2],
    pub has_unfinished_import: bool,
}

impl ReplicaReport {
    pub(super) fn new(broker: BrokerId, log: LogSummary) -> ReplicaReport {
        ReplicaReport {
            broker,
            peer: log.peer,
            term: log.term,
            last_term: log.last_term,
            last_index: log.last_index,
            committed_offset: log.committed.0,
            log_end_offset: log.log_end.0,
            voters: [log.membership.voters, log.membership.voters_outgoing],
            has_unfinished_import: log.has_unfinished_import,
        }
    }
}

/// Returns the replica with the most complete log: the highest last term, then the highest last
/// index (raft paper, 5.4.1). Ties go to the first of `reports`.
pub(super) fn choose_survivor(
    reports: &[ReplicaReport],
) -> Result<&ReplicaReport, UncleanElectionError> {
    // A replica without a membership is new, and has not received any log yet.
    let mut ranked: Vec<&ReplicaReport> = reports.iter().collect();
    ranked.retain(|report| !report.voters[0].is_empty());
    ranked.sort_by_key(|report| Reverse((report.last_term, report.last_index)));
    let has_majority = |voters: &Vec<PeerId>| {
        let running = reports
            .iter()
            .filter(|report| voters.contains(&report.peer));
        voters.is_empty() || running.count() > voters.len() / 2
    };
    if ranked
        .first()
        .is_some_and(|best| best.voters.iter().all(has_majority))
    {
        return Err(UncleanElectionError::NotNeeded);
    }
    let mut eligible = ranked
        .into_iter()
        .filter(|report| !report.has_unfinished_import);
    eligible.next().ok_or(UncleanElectionError::NoSurvivor)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the report of a replica in a group of five, whose peer ID is its broker's ID.
    fn report(broker: u8, last_term: Term, last_index: Index) -> ReplicaReport {
        ReplicaReport {
            broker: broker.into(),
            peer: PeerId(broker.into()),
            last_term,
            last_index,
            voters: [(1..=5).map(PeerId).collect(), Vec::new()],
            ..ReplicaReport::default()
        }
    }

    fn choice(reports: &[ReplicaReport]) -> String {
        format!("{:?}", choose_survivor(reports).map(|report| report.broker))
    }

    #[test]
    fn most_complete_log_survives() {
        assert_eq!(
            choice(&[report(1, Term(2), Index(9)), report(2, Term(2), Index(10))]),
            "Ok(2)"
        );
        assert_eq!(
            choice(&[report(1, Term(2), Index(99)), report(2, Term(3), Index(10))]),
            "Ok(2)"
        );
        assert_eq!(
            choice(&[report(2, Term(2), Index(9)), report(1, Term(2), Index(9))]),
            "Ok(2)"
        );
    }

    #[test]
    fn replica_that_is_being_filled_never_survives() {
        let empty = ReplicaReport {
            voters: Default::default(),
            ..report(6, Term::ZERO, Index::ZERO)
        };
        let importing = ReplicaReport {
            has_unfinished_import: true,
            ..report(2, Term(2), Index(10))
        };
        let reports = [empty, importing, report(1, Term(2), Index(9))];
        assert_eq!(choice(&reports), "Ok(1)");
        assert_eq!(choice(&reports[..2]), "Err(NoSurvivor)");
    }

    #[test]
    fn election_is_left_to_raft_while_a_majority_runs() {
        let mut reports = [
            report(1, Term(2), Index(10)),
            report(2, Term(2), Index(9)),
            report(3, Term(2), Index(9)),
        ];
        assert_eq!(choice(&reports), "Err(NotNeeded)");
        reports[0].voters[1] = vec![PeerId(1), PeerId(7), PeerId(8)];
        assert_eq!(
            choice(&reports),
            "Ok(1)",
            "the outgoing voters have no majority"
        );
    }
}
