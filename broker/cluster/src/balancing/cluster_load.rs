//! The active controller's record of the load, which it updates from the brokers' reports.

use super::load::LoadReport;
use millrace_balancer::{PartitionLoad, ReassignmentWait};
use millrace_common::ports::RaftGroupId;
use millrace_metadata::{BrokerId, MetadataImage};
use std::collections::{BTreeMap, HashMap, HashSet};

/// The sums of the changes to all partitions' sizes and rates that make a new plan worthwhile. Each
/// is a sixteenth of the smallest imbalance that the planner corrects.
const MIN_DRIFT_BYTES: u64 = 64 << 20;
const MIN_DRIFT_RATE: u64 = 64 << 10;

/// The latest sizes, and moving averages of the traffic.
#[derive(Debug, Default)]
pub(super) struct ClusterLoad {
    /// Has only the brokers that responded to the last request.
    pub available_bytes: BTreeMap<BrokerId, u64>,
    pub partitions: HashMap<RaftGroupId, PartitionLoad>,
    pub waits: HashMap<RaftGroupId, ReassignmentWait>,
    /// The ID of the last report that was received from each broker.
    pub report_ids: BTreeMap<BrokerId, u64>,
    /// The partitions whose average rates are above zero.
    busy: HashSet<RaftGroupId>,
    /// The sums of all changes to sizes and to rates since `reset_drift`.
    drift_bytes: u64,
    drift_rate: u64,
}

impl ClusterLoad {
    /// Applies `reports`, whose rates count with `weight` between 0 and 1. A partition that no
    /// report lists keeps its size. It has had no traffic if its leader, from `leader_of`, has
    /// responded.
    pub fn update(
        &mut self,
        reports: BTreeMap<BrokerId, LoadReport>,
        weight: f64,
        leader_of: impl Fn(RaftGroupId) -> Option<BrokerId>,
    ) {
        let mut unlisted = std::mem::take(&mut self.busy);

        // Record the partitions that the brokers reported.
        self.available_bytes.clear();
        self.waits.clear();
        for (broker, report) in reports {
            self.available_bytes.insert(broker, report.available_bytes);
            self.waits.extend(report.waits);
            self.report_ids.insert(broker, report.id);
            for (group, bytes, write_rate, read_rate) in report.partitions {
                unlisted.remove(&group);
                self.record(
                    group,
                    PartitionLoad {
                        bytes,
                        write_rate,
                        read_rate,
                    },
                    weight,
                );
            }
        }

        // A busy partition that its leader no longer reports has become idle.
        for group in unlisted {
            if leader_of(group).is_some_and(|leader| self.available_bytes.contains_key(&leader)) {
                let bytes = self.partitions.get(&group).map_or(0, |load| load.bytes);
                self.record(
                    group,
                    PartitionLoad {
                        bytes,
                        ..PartitionLoad::default()
                    },
                    weight,
                );
            } else {
                self.busy.insert(group);
            }
        }
    }

    fn record(&mut self, group: RaftGroupId, measured: PartitionLoad, weight: f64) {
        let average =
            |before: u64, now: u64| (before as f64 * (1.0 - weight) + now as f64 * weight) as u64;
        let before = self.partitions.remove(&group).unwrap_or_default();
        let load = PartitionLoad {
            bytes: measured.bytes,
            write_rate: average(before.write_rate, measured.write_rate),
            read_rate: average(before.read_rate, measured.read_rate),
        };
        self.drift_bytes = self
            .drift_bytes
            .saturating_add(load.bytes.abs_diff(before.bytes));
        self.drift_rate = self
            .drift_rate
            .saturating_add(load.write_rate.abs_diff(before.write_rate))
            .saturating_add(load.read_rate.abs_diff(before.read_rate));
        if load.write_rate > 0 || load.read_rate > 0 {
            self.busy.insert(group);
        }
        if load != PartitionLoad::default() {
            self.partitions.insert(group, load);
        }
    }

    /// Removes deleted partitions, once they are at least half of the entries.
    pub fn prune_deleted(&mut self, image: &MetadataImage) {
        if self.partitions.len() > 2 * image.usage.partitions() {
            self.partitions
                .retain(|group, _| image.partition_of(*group).is_some());
            self.busy
                .retain(|group| self.partitions.contains_key(group));
        }
    }

    /// Returns true if the load has changed enough since `reset_drift` to matter to a plan.
    pub fn has_drifted(&self) -> bool {
        self.drift_bytes >= MIN_DRIFT_BYTES || self.drift_rate >= MIN_DRIFT_RATE
    }

    pub fn reset_drift(&mut self) {
        (self.drift_bytes, self.drift_rate) = (0, 0);
    }
}

#[cfg(test)]
mod tests {
    use super::super::changes::ReportedLoad;
    use super::*;
    use crate::test_metadata::image_with_groups;

    /// Returns the reports of a round in which only broker 1 has responded.
    fn reports(partitions: &[ReportedLoad]) -> BTreeMap<BrokerId, LoadReport> {
        let report = LoadReport {
            partitions: partitions.to_vec(),
            ..LoadReport::default()
        };
        [(1, report)].into()
    }

    #[test]
    fn rates_are_averaged_and_a_silent_leader_keeps_its_load() {
        let [busy, quiet, silent, emptied] = [1, 2, 3, 4].map(RaftGroupId);
        let leader_of = |group| Some(if group == silent { 2 } else { 1 });
        let mut load = ClusterLoad::default();
        let first = [
            (busy, 10, 100, 0),
            (quiet, 5, 8, 4),
            (silent, 20, 8, 4),
            (emptied, 30, 0, 0),
        ];
        load.update(reports(&first), 1.0, leader_of);
        load.update(
            reports(&[(busy, 50, 500, 40), (emptied, 0, 0, 0)]),
            0.25,
            leader_of,
        );
        let expected = [(busy, 50, 200, 10), (quiet, 5, 6, 3), (silent, 20, 8, 4)];
        let expected = expected.map(|(group, bytes, write_rate, read_rate)| {
            (
                group,
                PartitionLoad {
                    bytes,
                    write_rate,
                    read_rate,
                },
            )
        });
        assert_eq!(load.partitions, expected.into());
    }

    #[test]
    fn partition_is_not_visited_once_its_rates_have_decayed() {
        let mut load = ClusterLoad::default();
        load.update(
            reports(&[(RaftGroupId(1), 10, 4, 0), (RaftGroupId(2), 10, 0, 0)]),
            1.0,
            |_| None,
        );
        let visits = std::cell::Cell::new(0);
        for _ in 0..10 {
            load.update(reports(&[]), 0.5, |_| {
                visits.set(visits.get() + 1);
                Some(1)
            });
        }
        assert_eq!((visits.get(), load.partitions.len()), (3, 2));
    }

    #[test]
    fn small_changes_add_up_to_a_drift() {
        for (bytes, rate) in [(MIN_DRIFT_BYTES / 2, 0), (0, MIN_DRIFT_RATE / 2)] {
            let mut load = ClusterLoad::default();
            for (group, has_drifted) in [(1, false), (2, true)] {
                load.update(
                    reports(&[(RaftGroupId(group), bytes, 0, rate)]),
                    1.0,
                    |_| None,
                );
                assert_eq!(load.has_drifted(), has_drifted);
            }
            load.reset_drift();
            assert!(!load.has_drifted());
        }
    }

    #[test]
    fn deleted_partitions_are_removed() {
        let mut load = ClusterLoad::default();
        load.update(
            reports(&[1, 2, 3].map(|group| (RaftGroupId(group), 1, 1, 1))),
            1.0,
            |_| None,
        );
        load.prune_deleted(&image_with_groups(1..2, &[1]));
        assert_eq!((load.partitions.len(), load.busy.len()), (1, 1));
    }
}
