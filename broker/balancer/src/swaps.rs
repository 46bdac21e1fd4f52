//! Evens out disk use or traffic by swapping a heavy replica or leadership for a light one, which
//! leaves the counts as they are.
//!
//! Only a broker above its limit gives load away, and no swap takes a broker above its limit. The
//! limit is well above the fair share, so small fluctuations cause no moves.

use crate::model::Model;
use crate::{Goal, Mobility};
use std::collections::{HashMap, HashSet};

/// How many times the tolerance for counts applies to load.
const TOLERANCE_FACTOR: f64 = 4.0;
/// A broker is never overloaded by less than this.
const MIN_EXCESS_BYTES: f64 = (1 << 30) as f64;
const MIN_EXCESS_RATE: f64 = (1 << 20) as f64;
/// A swap must shift at least this fraction of the source's limit. On a broker with many partitions,
/// half of their average share of the limit is enough.
const MIN_GAIN: f64 = 0.01;
/// How many of the least loaded brokers are tried for each swap.
const MAX_TARGETS: usize = 32;

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Metric {
    Disk,
    Writes,
    LeaderTraffic,
}

struct Swap {
    to: usize,
    heavy: usize,
    light: usize,
}

pub fn run(model: &mut Model<'_>, metric: Metric) {
    let (shares, disk) = (Shares::new(model, metric), Shares::new(model, Metric::Disk));
    let mut sources = model.balanced_nodes();
    sources.retain(|node| shares.headroom(model, *node) < 0.0);
    sources.sort_by(|a, b| {
        shares
            .headroom(model, *a)
            .total_cmp(&shares.headroom(model, *b))
    });
    for from in sources {
        while !model.is_plan_full()
            && shares.headroom(model, from) < 0.0
            && let Some(Swap { to, heavy, light }) = find_swap(model, &shares, &disk, from)
        {
            for (partition, from, to) in [(heavy, from, to), (light, to, from)] {
                match metric {
                    Metric::Disk => model.move_replica(partition, from, to, Goal::Disk),
                    Metric::Writes => model.move_replica(partition, from, to, Goal::WriteTraffic),
                    Metric::LeaderTraffic => model.move_leader(partition, to, Goal::LeaderTraffic),
                }
            }
        }
    }
}

fn find_swap(model: &Model<'_>, shares: &Shares, disk: &Shares, from: usize) -> Option<Swap> {
    let metric = shares.metric;
    let mut targets = model.balanced_nodes();
    targets.retain(|node| shares.surplus(model, *node) < 0.0);
    let source = &model.nodes[from];
    let mut count = source.partitions.len();
    if metric == Metric::LeaderTraffic {
        // In a large cluster, most brokers lead no partition that the source could take in return.
        let leaders = HashSet::<usize>::from_iter(
            source
                .partitions
                .iter()
                .map(|it| model.partitions[*it].replicas[0]),
        );
        targets.retain(|node| leaders.contains(node));
        count = source.totals.leaders;
    }
    let min_gain = MIN_GAIN.min(0.5 / count.max(1) as f64);
    targets.sort_by(|a, b| {
        shares
            .surplus(model, *a)
            .total_cmp(&shares.surplus(model, *b))
    });
    targets.into_iter().take(MAX_TARGETS).find_map(|to| {
        let weight = |partition: usize| metric.of_partition(model, partition);
        // A swap of leaders must not make a wide topic less even. Within one topic, it never does.
        let is_free = |partition, to| {
            metric != Metric::LeaderTraffic || model.keeps_topic_leaders_even(partition, to)
        };
        let topic_of = |partition: usize| model.partitions[partition].topic_number;
        let mut candidates = Vec::from_iter(movable(model, metric, to, from));
        candidates.sort_by(|a, b| weight(*b).total_cmp(&weight(*a)));
        let lightest = candidates.iter().copied().rfind(|it| is_free(*it, from));
        let lightest_by_topic =
            HashMap::<usize, usize>::from_iter(candidates.iter().map(|it| (topic_of(*it), *it)));
        let swaps = movable(model, metric, from, to).filter_map(|heavy| {
            let light = lightest
                .filter(|_| is_free(heavy, to))
                .or(lightest_by_topic.get(&topic_of(heavy)).copied())?;
            Some(Swap { to, heavy, light })
        });
        let gain = |swap: &Swap| weight(swap.heavy) - weight(swap.light);
        let keeps_disk_within_limits = |swap: &Swap| {
            let shift = Metric::Disk.of_partition(model, swap.heavy)
                - Metric::Disk.of_partition(model, swap.light);
            shift <= disk.headroom(model, to).max(0.0)
                && -shift <= disk.headroom(model, from).max(0.0)
        };
        let acceptable = shares.limit[from] * min_gain..=shares.headroom(model, to);
        let ideal = shares.surplus(model, from).min(-shares.surplus(model, to));
        swaps
            .filter(|swap| acceptable.contains(&gain(swap)))
            .filter(|swap| metric != Metric::Writes || keeps_disk_within_limits(swap))
            .min_by(|a, b| (gain(a) - ideal).abs().total_cmp(&(gain(b) - ideal).abs()))
    })
}

/// Returns the partitions whose replica or leadership on `from` could move to `to`.
fn movable(
    model: &Model<'_>,
    metric: Metric,
    from: usize,
    to: usize,
) -> impl Iterator<Item = usize> {
    model.nodes[from]
        .partitions
        .iter()
        .copied()
        .filter(move |at| {
            let partition = &model.partitions[*at];
            partition.mobility == Mobility::Free
                && match metric {
                    Metric::Disk | Metric::Writes => model.can_move(*at, from, to),
                    Metric::LeaderTraffic => {
                        partition.replicas[0] == from && partition.replicas.contains(&to)
                    }
                }
        })
}

/// The fair share and the limit of each broker.
struct Shares {
    metric: Metric,
    fair: Vec<f64>,
    limit: Vec<f64>,
}

impl Shares {
    /// Disk use is shared in proportion to capacity, and traffic equally.
    fn new(model: &Model<'_>, metric: Metric) -> Shares {
        let weight = |node: usize| match metric {
            Metric::Disk => model.nodes[node].capacity_bytes as f64,
            Metric::Writes | Metric::LeaderTraffic => 1.0,
        };
        let nodes = model.balanced_nodes();
        let total: f64 = nodes.iter().map(|node| metric.of_node(model, *node)).sum();
        let total_weight = nodes.iter().map(|node| weight(*node)).sum::<f64>().max(1.0);
        let fair =
            Vec::from_iter((0..model.nodes.len()).map(|node| total * weight(node) / total_weight));
        let tolerance = f64::from(model.tolerance_percent) / 100.0 * TOLERANCE_FACTOR;
        let min_excess = match metric {
            Metric::Disk => MIN_EXCESS_BYTES,
            Metric::Writes | Metric::LeaderTraffic => MIN_EXCESS_RATE,
        };
        let limit = fair
            .iter()
            .map(|fair| fair + (fair * tolerance).max(min_excess))
            .collect();
        Shares {
            metric,
            fair,
            limit,
        }
    }

    fn surplus(&self, model: &Model<'_>, node: usize) -> f64 {
        self.metric.of_node(model, node) - self.fair[node]
    }

    fn headroom(&self, model: &Model<'_>, node: usize) -> f64 {
        self.limit[node] - self.metric.of_node(model, node)
    }
}

impl Metric {
    fn of_node(self, model: &Model<'_>, node: usize) -> f64 {
        let totals = &model.nodes[node].totals;
        match self {
            Metric::Disk => totals.bytes as f64,
            Metric::Writes => totals.write_rate as f64,
            Metric::LeaderTraffic => totals.leader_rate as f64,
        }
    }

    fn of_partition(self, model: &Model<'_>, partition: usize) -> f64 {
        let load = &model.partitions[partition].load;
        match self {
            Metric::Disk => load.bytes as f64,
            Metric::Writes => load.write_rate as f64,
            Metric::LeaderTraffic => load.write_rate as f64 + load.read_rate as f64,
        }
    }
}
