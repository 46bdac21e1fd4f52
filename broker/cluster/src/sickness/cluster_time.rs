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

/// Asks for the time of a node's system clock.
#[derive(Serialize, Deserialize)]
pub(crate) struct WallClockRequest;

impl Request for WallClockRequest {
    const KIND: u16 = kinds::WALL_CLOCK;
    type Response = i64;
}

/// The times of the nodes that have responded, including this one, in ascending order.
struct ClockReadings {
    times_ms: Vec<i64>,
    nodes: usize,
}

impl ClockReadings {
    fn median_ms(&self) -> i64 {
        self.times_ms[self.times_ms.len() / 2]
    }

    /// Returns the time on which most nodes agree. A broker that knows no time yet also accepts
    /// one on which all responses agree. Otherwise nodes that stay down could stop its retention.
    fn agreed_ms(&self, is_time_known: bool) -> Option<i64> {
        let median_ms = self.median_ms();
        let agrees = |time_ms: &&i64| clock::agree(**time_ms, median_ms);
        let agreeing = self.times_ms.iter().filter(agrees).count();

        let is_unanimous = agreeing == self.times_ms.len() && agreeing > 1;
        let is_majority = agreeing * 2 > self.nodes;
        (is_majority || (is_unanimous && !is_time_known)).then_some(median_ms)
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
            let time_ms = peers.call(broker, &WallClockRequest, REQUEST_TIMEOUT).await;
            Some((time_ms.ok()?, Instant::now()))
        };
        let responses = join_all(others.into_iter().map(ask)).await;
        if started_at.elapsed() >= MAX_COMPARISON_TIME {
            return;
        }

        // Each time is advanced to now, because the last response may have come much later.
        let advance =
            |(time_ms, at): (i64, Instant)| time_ms.saturating_add(at.elapsed().as_millis() as i64);
        let mut times_ms = Vec::from_iter(responses.into_iter().flatten().map(advance));
        let only_other_ms = times_ms.first().copied().filter(|_| nodes < MIN_NODES);
        let own_ms = clock::system_ms();
        times_ms.push(own_ms);
        times_ms.sort_unstable();

        let readings = ClockReadings { times_ms, nodes };
        if nodes >= MIN_NODES
            && let Some(agreed_ms) = readings.agreed_ms(clock::is_trusted())
        {
            cluster_time.set(agreed_ms);
        }
        self.report_clock(own_ms, cluster_time.now_ms().or(only_other_ms), &readings);
    }

    /// Without a time to compare with, each of the nodes that disagree reports its own clock.
    fn report_clock(&self, own_ms: i64, reference_ms: Option<i64>, readings: &ClockReadings) {
        let agrees = |other_ms: &i64| clock::agree(own_ms, *other_ms);
        let is_right = match reference_ms {
            Some(reference_ms) => agrees(&reference_ms),
            None => readings.times_ms.iter().all(agrees),
        };

        *self.clock_offset_ms.lock() = reference_ms.map(|ms| own_ms.saturating_sub(ms));
        self.set_symptom(Symptom::WrongClock, !is_right);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const RIGHT: i64 = 100 * clock::TOLERANCE_MS;
    const AHEAD: i64 = 2 * RIGHT;

    fn agreed(times_ms: &[i64], nodes: usize, is_time_known: bool) -> Option<i64> {
        let times_ms = times_ms.to_vec();
        ClockReadings { times_ms, nodes }.agreed_ms(is_time_known)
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
