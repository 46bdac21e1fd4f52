//! Compares the clocks of all nodes, and sets the [cluster time](millrace_process::clock) that
//! overrules this broker's clock if that is wrong.

use super::SicknessMonitor;
use crate::leadership::elections::scaled_interval;
use futures_util::future::join_all;
use millrace_process::clock;
use millrace_rpc::{Request, kinds};
use millrace_wire::condition_tag::Symptom;
use serde::{Deserialize, Serialize};
use std::time::{Duration, Instant};

/// Fewer nodes cannot outvote a wrong clock.
const MIN_NODES: usize = 3;

/// How often a broker looks for a step of its own clock, which makes it compare at once.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
const COMPARISON_INTERVAL: Duration = Duration::from_secs(10);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);

/// A comparison is repeated if it has taken this long, because the process must have been paused.
const MAX_COMPARISON_TIME: Duration = Duration::from_secs(10);

/// For the pause between comparisons, one node costs as much as visiting this many partitions.
const PARTITIONS_PER_NODE: usize = 100;

/// Clocks that no time service sets drift apart. Within this much, they are still good enough for
/// retention, which would otherwise never run.
const MAX_DRIFT_MS: u64 = 5 * 60 * 1_000;

/// Asks for a node's times.
#[derive(Serialize, Deserialize)]
pub(crate) struct WallClockRequest;

impl Request for WallClockRequest {
    const KIND: u16 = kinds::WALL_CLOCK;
    type Response = NodeTimes;
}

#[derive(Clone, Copy, Serialize, Deserialize)]
pub(crate) struct NodeTimes {
    system_ms: i64,
    /// The cluster time, if the node knows it.
    cluster_ms: Option<i64>,
}

impl NodeTimes {
    pub fn now() -> NodeTimes {
        NodeTimes {
            system_ms: clock::system_ms(),
            cluster_ms: clock::cluster_time().now_ms(),
        }
    }

    fn advanced_by(self, elapsed: Duration) -> NodeTimes {
        let advance = |time_ms: i64| time_ms.saturating_add(elapsed.as_millis() as i64);
        NodeTimes {
            system_ms: advance(self.system_ms),
            cluster_ms: self.cluster_ms.map(advance),
        }
    }
}

/// The result of one comparison.
struct ClockReadings {
    own: NodeTimes,
    /// The other nodes that have responded.
    others: Vec<NodeTimes>,
    nodes: usize,
}

impl ClockReadings {
    /// Returns the new cluster time, or `None` to keep the present one.
    fn agreed_ms(&self) -> Option<i64> {
        if let Some(median_ms) = self.median_within(clock::TOLERANCE_MS.unsigned_abs()) {
            return Some(median_ms);
        }

        // After a restart with a wrong clock, another node still knows what a majority agreed on.
        let is_near = |first_ms: i64, second_ms| first_ms.abs_diff(second_ms) <= MAX_DRIFT_MS;
        if self.own.cluster_ms.is_none()
            && let Some(known_ms) = self.others.iter().find_map(|other| other.cluster_ms)
        {
            return Some(known_ms);
        }

        // A rough agreement only replaces a time that is unknown or far off.
        let median_ms = self.median_within(MAX_DRIFT_MS)?;
        let is_known = self
            .own
            .cluster_ms
            .is_some_and(|known_ms| is_near(known_ms, median_ms));
        (!is_known).then_some(median_ms)
    }

    /// Returns the median of the system clocks if most nodes are within `tolerance_ms` of it. While no
    /// node knows the time, all that have responded will do. Otherwise nodes that stay down could stop
    /// retention.
    fn median_within(&self, tolerance_ms: u64) -> Option<i64> {
        let all = || self.others.iter().chain([&self.own]);
        let mut times_ms = Vec::from_iter(all().map(|times| times.system_ms));
        times_ms.sort_unstable();
        let median_ms = times_ms[times_ms.len() / 2];

        let agrees = |time_ms: &&i64| time_ms.abs_diff(median_ms) <= tolerance_ms;
        let agreeing = times_ms.iter().filter(agrees).count();
        let is_majority = agreeing * 2 > self.nodes;
        let is_unanimous = agreeing == times_ms.len() && agreeing > 1;
        let is_unknown = all().all(|times| times.cluster_ms.is_none());
        (is_majority || (is_unanimous && is_unknown)).then_some(median_ms)
    }
}

impl SicknessMonitor {
    pub(super) async fn compare_clocks_forever(&self) {
        let mut compared_at = Instant::now();
        let mut compared_at_ms = clock::system_ms();
        let mut compared_nodes = self.context.metadata.image().brokers.len();

        loop {
            tokio::time::sleep(CHECK_INTERVAL).await;
            let elapsed = compared_at.elapsed();
            let expected_ms = compared_at_ms + elapsed.as_millis() as i64;
            let nodes = self.context.metadata.image().brokers.len();

            let is_due =
                elapsed >= scaled_interval(COMPARISON_INTERVAL, nodes * PARTITIONS_PER_NODE);
            let has_stepped = !clock::agree(expected_ms, clock::system_ms());
            if is_due || has_stepped || nodes != compared_nodes || !clock::is_trusted() {
                compared_at = Instant::now();
                compared_at_ms = clock::system_ms();
                compared_nodes = nodes;
                self.compare_clocks().await;
            }
        }
    }

    /// Runs one comparison. The first must precede the start of the partitions and coordinators,
    /// which store times.
    pub async fn compare_clocks(&self) {
        let mut others = self.liveness.connected_ids();
        others.extend(self.context.metadata.image().brokers.keys());
        others.remove(&self.context.me);
        let nodes = others.len() + 1;

        let cluster_time = clock::cluster_time();
        if nodes >= MIN_NODES {
            cluster_time.require();
        } else {
            cluster_time.forget();
        }

        let started_at = Instant::now();
        let ask = async |broker| {
            let peers = &self.context.peers;
            let times = peers.call(broker, &WallClockRequest, REQUEST_TIMEOUT).await;
            Some((times.ok()?, Instant::now()))
        };
        let responses = join_all(others.into_iter().map(ask)).await;
        if started_at.elapsed() >= MAX_COMPARISON_TIME {
            return;
        }

        // Each time is advanced to now, because the last response may have come much later.
        let responses = responses.into_iter().flatten();
        let readings = ClockReadings {
            others: responses
                .map(|(times, at)| times.advanced_by(at.elapsed()))
                .collect(),
            own: NodeTimes::now(),
            nodes,
        };
        if nodes >= MIN_NODES
            && let Some(agreed_ms) = readings.agreed_ms()
        {
            cluster_time.set(agreed_ms);
        }
        self.report_clock(&readings);
    }

    /// Without a time to compare with, each of the nodes that disagree reports its own clock.
    fn report_clock(&self, readings: &ClockReadings) {
        let own_ms = readings.own.system_ms;
        let mut others_ms = readings.others.iter().map(|other| other.system_ms);
        let reference_ms = if readings.nodes < MIN_NODES {
            others_ms.next()
        } else {
            clock::cluster_time().now_ms()
        };
        let is_right = match reference_ms {
            Some(reference_ms) => clock::agree(own_ms, reference_ms),
            None => others_ms.all(|other_ms| clock::agree(own_ms, other_ms)),
        };

        *self.clock_offset_ms.lock() = reference_ms.map(|ms| own_ms.saturating_sub(ms));
        self.set_symptom(Symptom::WrongClock, !is_right);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const RIGHT: i64 = 1_000 * MINUTE;
    const AHEAD: i64 = 2 * RIGHT;

    const MINUTE: i64 = 60_000;

    fn times(system_ms: i64, cluster_ms: Option<i64>) -> NodeTimes {
        NodeTimes {
            system_ms,
            cluster_ms,
        }
    }

    /// The first time is the broker's own.
    fn agreed(times_ms: &[i64], nodes: usize, is_time_known: bool) -> Option<i64> {
        let known_ms = is_time_known.then_some(RIGHT);
        let mut others = Vec::from_iter(times_ms.iter().map(|ms| times(*ms, known_ms)));
        let own = others.remove(0);
        ClockReadings { own, others, nodes }.agreed_ms()
    }

    #[test]
    fn restarted_broker_takes_the_time_that_another_node_knows() {
        let readings = ClockReadings {
            own: times(AHEAD, None),
            others: vec![times(RIGHT, Some(RIGHT))],
            nodes: 3,
        };
        assert_eq!(readings.agreed_ms(), Some(RIGHT));
    }

    #[test]
    fn drifting_clocks_give_a_first_time_but_replace_no_known_one() {
        let drifting = [RIGHT - MINUTE, RIGHT, RIGHT + MINUTE];
        assert_eq!(agreed(&drifting, 3, false), Some(RIGHT));
        assert_eq!(agreed(&[RIGHT, RIGHT + 4 * MINUTE], 3, true), None);
    }

    #[test]
    fn minority_never_changes_the_cluster_time() {
        assert_eq!(agreed(&[RIGHT, RIGHT, AHEAD], 3, true), Some(RIGHT));
        assert_eq!(agreed(&[0, 0, RIGHT, RIGHT, RIGHT], 5, true), Some(RIGHT));
        assert_eq!(agreed(&[RIGHT, AHEAD], 3, false), None);
        assert_eq!(agreed(&[RIGHT, RIGHT, AHEAD, AHEAD], 4, false), None);
        assert_eq!(agreed(&[AHEAD, AHEAD], 5, true), None);
        assert_eq!(agreed(&[AHEAD], 3, false), None);
    }

    #[test]
    fn broker_starts_with_the_time_of_all_nodes_that_are_up() {
        assert_eq!(agreed(&[RIGHT, RIGHT], 5, false), Some(RIGHT));
    }
}
