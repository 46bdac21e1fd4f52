//! Decides whose offsets count for a partition in a restore point.
//!
//! A leader that was cut off may not know that it has been replaced, and would report an outdated
//! end. A raft round would reveal that, but would also wake every idle partition. The controller
//! compares the terms of the replicas instead: a successor can have committed records only if a
//! majority has reached its term.

use super::protocol::ReplicaReport;
use millrace_metadata::{BrokerId, Partition};
use std::collections::BTreeMap;

#[derive(Debug, PartialEq, Eq)]
pub(super) enum CutSource {
    Leader(BrokerId),
    /// The partition is new, and has not elected its first leader yet.
    NoRecords,
    Unknown,
}

/// `is_new` is true if the previous point lacks the partition.
pub(super) fn find_source(
    partition: &Partition,
    reports: &BTreeMap<BrokerId, ReplicaReport>,
    is_new: bool,
) -> CutSource {
    let silent = partition
        .replicas
        .iter()
        .filter(|broker| partition.created.contains(broker) && !reports.contains_key(broker))
        .count();
    let latest_term = reports.values().map(|report| report.term).max();
    let leader = reports
        .iter()
        .find(|(_, report)| report.has_cut && Some(report.term) == latest_term);

    let is_empty = !reports.values().any(|report| report.has_records);
    match leader {
        Some((broker, _)) if silent <= partition.replication_factor() / 2 => {
            CutSource::Leader(*broker)
        }
        None if is_new && is_empty && silent == 0 => CutSource::NoRecords,
        _ => CutSource::Unknown,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use millrace_common::ports::{PeerId, RaftGroupId, Term};

    /// Each report is a broker, its term, and whether it leads.
    fn source(reports: &[(BrokerId, u64, bool)], has_records: bool) -> CutSource {
        let group = RaftGroupId(1);
        let partition = Partition {
            group,
            replicas: vec![1, 2, 3],
            peers: Vec::new(),
            last_peer: PeerId::NONE,
            adding: Vec::new(),
            removing: Vec::new(),
            is_original: true,
            created: vec![1, 2, 3],
            unclean_elections: Vec::new(),
        };
        let reports = reports.iter().map(|&(broker, term, has_cut)| {
            let term = Term(term);
            let report = ReplicaReport {
                group,
                term,
                has_cut,
                has_records,
            };
            (broker, report)
        });
        find_source(&partition, &reports.collect(), true)
    }

    #[test]
    fn leader_counts_only_if_no_majority_can_have_replaced_it() {
        let leader = (1, 5, true);
        assert_eq!(source(&[leader, (2, 5, false)], true), CutSource::Leader(1));
        assert_eq!(source(&[leader], true), CutSource::Unknown);
        assert_eq!(source(&[leader, (2, 6, false)], true), CutSource::Unknown);
        assert_eq!(source(&[leader, (2, 6, true)], true), CutSource::Leader(2));
    }

    #[test]
    fn new_partition_without_a_leader_is_empty_only_if_all_replicas_are() {
        let replicas = [(1, 1, false), (2, 1, false), (3, 1, false)];
        assert_eq!(source(&replicas, false), CutSource::NoRecords);
        assert_eq!(source(&replicas, true), CutSource::Unknown);
        assert_eq!(source(&replicas[1..], false), CutSource::Unknown);
    }
}
