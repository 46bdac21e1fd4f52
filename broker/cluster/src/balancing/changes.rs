//! Chooses the partitions for a broker's next load report: those whose load may differ from what
//! the controller has been told.

use crate::leadership::LeaderCache;
use millrace_common::ports::{RaftGroupId, Term};
use std::collections::{BTreeMap, BTreeSet, HashMap};

/// The number of idle partitions that each report measures, in rotation. Retention, log compaction
/// and the coordinators change sizes without any traffic from clients.
const IDLE_PARTITIONS_PER_REPORT: usize = 1_000;

/// A partition, its size, and the bytes written to it and read from it per second.
pub(super) type ReportedLoad = (RaftGroupId, u64, u64, u64);

/// The leader's term and the size of a partition. The term reveals that another broker may have led
/// and reported the partition in between.
pub(super) type TermAndSize = (Term, u64);

/// The state that the reports so far have conveyed. With a new one, a report lists everything.
#[derive(Debug, Default)]
pub(super) struct LoadChanges {
    reported: HashMap<RaftGroupId, TermAndSize>,
    /// The partitions with traffic in the last report, whose appends may have completed after it.
    were_busy: Vec<RaftGroupId>,
    /// Positions in [`LeaderCache::own_changes`]: of the last report, and of the rotation.
    reported_position: u64,
    rotation_position: u64,
}

impl LoadChanges {
    /// Returns the entries of the next report. `rates` has the write and read rates of the replicas
    /// with traffic. `measure` returns `None` for a partition that this broker does not lead.
    pub fn next_report(
        &mut self,
        leaders: &LeaderCache,
        rates: &BTreeMap<RaftGroupId, (u64, u64)>,
        mut measure: impl FnMut(RaftGroupId) -> Option<TermAndSize>,
    ) -> Vec<ReportedLoad> {
        let mut candidates = self.new_and_rotated(leaders);
        candidates.extend(self.were_busy.drain(..).chain(rates.keys().copied()));
        let mut entries = Vec::new();
        for group in candidates {
            let Some(measured @ (_, bytes)) = measure(group) else {
                self.reported.remove(&group);
                continue;
            };
            let has_changed = self.reported.insert(group, measured) != Some(measured);
            if let Some((written, read)) = rates.get(&group) {
                self.were_busy.push(group);
                entries.push((group, bytes, *written, *read));
            } else if has_changed {
                entries.push((group, bytes, 0, 0));
            }
        }
        entries
    }

    /// Returns the leaderships that have changed since the last report, and the next in rotation.
    fn new_and_rotated(&mut self, leaders: &LeaderCache) -> BTreeSet<RaftGroupId> {
        let (changed, end) = leaders.own_changes(self.reported_position, usize::MAX);
        let (rotated, next) =
            leaders.own_changes(self.rotation_position, IDLE_PARTITIONS_PER_REPORT);
        (self.reported_position, self.rotation_position) = (end, next);
        if next >= end {
            self.rotation_position = 0;
            // Forget the partitions that have been deleted or are led by another broker.
            self.reported
                .retain(|group, (term, _)| leaders.last_term(*group) == Some(*term));
        }
        changed
            .iter()
            .chain(&rotated)
            .map(|change| change.group)
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::leadership::LeaderAndIsr;

    const PARTITIONS: u64 = 10_000;
    const REPORTS_PER_ROTATION: usize = PARTITIONS as usize / IDLE_PARTITIONS_PER_REPORT;

    /// A broker that leads `PARTITIONS` partitions of 100 bytes, and has reported them.
    #[derive(Default)]
    struct TestBroker {
        leaders: LeaderCache,
        changes: LoadChanges,
        partitions: HashMap<RaftGroupId, TermAndSize>,
        measurements: usize,
    }

    impl TestBroker {
        fn new() -> TestBroker {
            let mut broker = TestBroker::default();
            (1..=PARTITIONS).for_each(|group| broker.lead(RaftGroupId(group), Term(1)));
            assert_eq!(broker.report(&[]).len(), PARTITIONS as usize);
            broker
        }

        fn lead(&mut self, group: RaftGroupId, term: Term) {
            let leader = LeaderAndIsr {
                term,
                broker: 1,
                in_sync: [1].into(),
            };
            self.leaders.store_own(vec![(group, leader)]);
            self.partitions.insert(group, (term, 100));
        }

        fn report(&mut self, rates: &[(RaftGroupId, (u64, u64))]) -> Vec<ReportedLoad> {
            self.measurements = 0;
            let rates = rates.iter().copied().collect();
            self.changes.next_report(&self.leaders, &rates, |group| {
                self.measurements += 1;
                self.partitions.get(&group).copied()
            })
        }
    }

    #[test]
    fn idle_broker_reports_nothing_and_measures_a_bounded_number_of_partitions() {
        let mut broker = TestBroker::new();
        for _ in 0..2 * REPORTS_PER_ROTATION {
            assert_eq!(broker.report(&[]), []);
            assert_eq!(broker.measurements, IDLE_PARTITIONS_PER_REPORT);
        }
    }

    #[test]
    fn traffic_and_the_size_that_it_leaves_are_reported_at_once() {
        let mut broker = TestBroker::new();
        let busy = RaftGroupId(7);
        let followed = RaftGroupId(PARTITIONS + 1);
        assert_eq!(
            broker.report(&[(busy, (5, 6)), (followed, (0, 9))]),
            [(busy, 100, 5, 6)]
        );
        broker.partitions.insert(busy, (Term(1), 150));
        assert_eq!(broker.report(&[]), [(busy, 150, 0, 0)]);
        assert_eq!(broker.report(&[]), []);
    }

    #[test]
    fn regained_leadership_is_reported_at_once() {
        let mut broker = TestBroker::new();
        broker.lead(RaftGroupId(7), Term(3));
        assert_eq!(broker.report(&[]), [(RaftGroupId(7), 100, 0, 0)]);
    }

    #[test]
    fn size_that_changes_without_traffic_is_reported_within_one_rotation() {
        let mut broker = TestBroker::new();
        broker.partitions.insert(RaftGroupId(7), (Term(1), 0));
        let reports = (0..REPORTS_PER_ROTATION).flat_map(|_| broker.report(&[]));
        assert_eq!(Vec::from_iter(reports), [(RaftGroupId(7), 0, 0, 0)]);
    }
}
