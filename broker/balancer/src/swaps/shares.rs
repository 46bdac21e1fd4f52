//! The load that a swap evens out, and each broker's fair share of it.

use crate::model::Model;

/// How many times the tolerance for counts applies to load.
const TOLERANCE_FACTOR: f64 = 4.0;
/// A broker is never overloaded by less than this.
const MIN_EXCESS_BYTES: f64 = (1 << 30) as f64;
const MIN_EXCESS_RATE: f64 = (1 << 20) as f64;

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Metric {
    Disk,
    Writes,
    LeaderTraffic,
}

/// The fair share and the limit of each broker.
pub struct Shares {
    pub metric: Metric,
    fair: Vec<f64>,
    pub limit: Vec<f64>,
}

impl Shares {
    /// Disk use is shared in proportion to capacity, and traffic equally.
    pub fn new(model: &Model<'_>, metric: Metric) -> Shares {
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

    pub fn surplus(&self, model: &Model<'_>, node: usize) -> f64 {
        self.metric.of_node(model, node) - self.fair[node]
    }

    pub fn headroom(&self, model: &Model<'_>, node: usize) -> f64 {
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

    pub fn of_partition(self, model: &Model<'_>, partition: usize) -> u64 {
        let load = &model.partitions[partition].load;
        match self {
            Metric::Disk => load.bytes,
            Metric::Writes => load.write_rate,
            Metric::LeaderTraffic => load.write_rate.saturating_add(load.read_rate),
        }
    }
}
