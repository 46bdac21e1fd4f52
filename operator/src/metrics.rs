//! The Prometheus metrics that the operator serves at `/metrics`.

use crate::api::conditions::{Condition, SURVIVES_NODE_LOSS, SURVIVES_ZONE_LOSS};
use crate::object_key::ObjectKey;
use millrace_limits::Pool;
use parking_lot::Mutex;
use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::encoding::text::encode;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::metrics::histogram::Histogram;
use prometheus_client::registry::{Registry, Unit};
use std::time::Duration;

/// Histogram buckets for the reconcile duration, in seconds.
const DURATION_BUCKETS: [f64; 8] = [0.005, 0.02, 0.05, 0.2, 0.5, 1.0, 5.0, 20.0];

/// The outcome of a reconcile.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReconcileOutcome {
    Done,
    Failed,
}

#[derive(Clone, Debug, Hash, PartialEq, Eq, EncodeLabelSet)]
struct ReconcileLabels {
    kind: String,
    outcome: &'static str,
}

#[derive(Clone, Debug, Hash, PartialEq, Eq, EncodeLabelSet)]
struct KindLabels {
    kind: String,
}

#[derive(Clone, Debug, Hash, PartialEq, Eq, EncodeLabelSet)]
struct MethodLabels {
    method: &'static str,
}

#[derive(Clone, Debug, Hash, PartialEq, Eq, EncodeLabelSet)]
struct HolderLabels {
    pool: String,
    /// The tenant's namespace. Prometheus uses the label `namespace` for the operator's own.
    principal: String,
}

#[derive(Clone, Debug, Hash, PartialEq, Eq, EncodeLabelSet)]
struct ClusterLabels {
    /// The KafkaCluster, as `namespace/name`. Prometheus installations commonly use the labels
    /// `namespace` and `cluster` for the operator's own location.
    kafka_cluster: String,
}

impl ClusterLabels {
    fn new(cluster: &ObjectKey) -> ClusterLabels {
        let kafka_cluster = cluster.to_string();
        ClusterLabels { kafka_cluster }
    }
}

#[derive(Debug)]
pub struct Metrics {
    registry: Registry,
    leader: Gauge,
    ignored_namespaces: Gauge,
    resident: Gauge,
    reconciles: Family<ReconcileLabels, Counter>,
    durations: Family<KindLabels, Histogram>,
    writes: Family<MethodLabels, Counter>,
    held: Family<HolderLabels, Gauge>,
    stalled: Family<ClusterLabels, Gauge>,
    evictions_blocked: Family<ClusterLabels, Gauge>,
    replaced_volumes: Family<ClusterLabels, Counter>,
    node_loss_unsafe: Family<ClusterLabels, Gauge>,
    zone_loss_unsafe: Family<ClusterLabels, Gauge>,
    pools: Mutex<Vec<(String, Pool)>>,
}

impl Default for Metrics {
    fn default() -> Metrics {
        let mut registry = Registry::with_prefix("millrace_operator");

        let leader = Gauge::default();
        registry.register(
            "leader",
            "1 while this operator holds the leader lease, 0 otherwise",
            leader.clone(),
        );

        let ignored_namespaces = Gauge::default();
        registry.register(
            "ignored_namespaces",
            "Listed namespaces that are not watched, because the operator has no rights in them",
            ignored_namespaces.clone(),
        );

        let reconciles = Family::default();
        registry.register(
            "reconciles",
            "Number of reconciles, by object kind and outcome",
            reconciles.clone(),
        );

        let durations = Family::new_with_constructor(duration_histogram as fn() -> Histogram);
        registry.register_with_unit(
            "reconcile_duration",
            "Time taken to reconcile an object",
            Unit::Seconds,
            durations.clone(),
        );

        let writes = Family::default();
        registry.register(
            "writes",
            "Number of mutating requests sent to the API server",
            writes.clone(),
        );

        let held = Family::default();
        registry.register(
            "pool_held",
            "Amount of a shared pool that each of its largest namespaces holds",
            held.clone(),
        );

        let stalled = Family::default();
        registry.register(
            "cluster_stalled",
            "1 while a KafkaCluster needs user action or a change to it cannot proceed",
            stalled.clone(),
        );

        let evictions_blocked = Family::default();
        registry.register(
            "cluster_evictions_blocked",
            "1 while the disruption budget of a KafkaCluster allows no eviction",
            evictions_blocked.clone(),
        );

        let replaced_volumes = Family::default();
        registry.register(
            "cluster_replaced_volumes",
            "Number of local volumes of a KafkaCluster that were replaced because their node is gone",
            replaced_volumes.clone(),
        );

        let node_loss_unsafe = Family::default();
        registry.register(
            "cluster_node_loss_unsafe",
            "1 if a partition of a KafkaCluster depends on one Kubernetes node; absent if unknown",
            node_loss_unsafe.clone(),
        );

        let zone_loss_unsafe = Family::default();
        registry.register(
            "cluster_zone_loss_unsafe",
            "1 if a partition of a KafkaCluster depends on one zone; absent if unknown",
            zone_loss_unsafe.clone(),
        );

        let resident = Gauge::default();
        registry.register_with_unit(
            "resident_memory",
            "Resident memory of the operator process",
            Unit::Bytes,
            resident.clone(),
        );

        Metrics {
            registry,
            leader,
            ignored_namespaces,
            resident,
            reconciles,
            durations,
            writes,
            held,
            stalled,
            evictions_blocked,
            replaced_volumes,
            node_loss_unsafe,
            zone_loss_unsafe,
            pools: Mutex::default(),
        }
    }
}

fn duration_histogram() -> Histogram {
    Histogram::new(DURATION_BUCKETS)
}

impl Metrics {
    pub fn set_leader(&self, is_leader: bool) {
        self.leader.set(i64::from(is_leader));
    }

    pub fn set_ignored_namespaces(&self, count: usize) {
        self.ignored_namespaces
            .set(i64::try_from(count).unwrap_or(i64::MAX));
    }

    pub fn record_reconcile(&self, kind: &str, outcome: ReconcileOutcome, elapsed: Duration) {
        let outcome = match outcome {
            ReconcileOutcome::Done => "done",
            ReconcileOutcome::Failed => "failed",
        };
        let labels = ReconcileLabels {
            kind: kind.to_owned(),
            outcome,
        };
        self.reconciles.get_or_create(&labels).inc();
        let durations = self
            .durations
            .get_or_create(&KindLabels { kind: labels.kind });
        durations.observe(elapsed.as_secs_f64());
    }

    pub fn set_stalled(&self, cluster: &ObjectKey, is_stalled: bool) {
        let gauge = self.stalled.get_or_create(&ClusterLabels::new(cluster));
        gauge.set(i64::from(is_stalled));
    }

    pub fn set_evictions_blocked(&self, cluster: &ObjectKey, is_blocked: bool) {
        let labels = ClusterLabels::new(cluster);
        let gauge = self.evictions_blocked.get_or_create(&labels);
        gauge.set(i64::from(is_blocked));
    }

    pub fn record_replaced_volume(&self, cluster: &ObjectKey) {
        let labels = ClusterLabels::new(cluster);
        self.replaced_volumes.get_or_create(&labels).inc();
    }

    /// Exports a cluster's conditions on the loss of a node or a zone, unless they are unknown.
    pub fn set_fault_tolerance(&self, cluster: &ObjectKey, conditions: &[Condition]) {
        let labels = ClusterLabels::new(cluster);
        for (kind, family) in [
            (SURVIVES_NODE_LOSS, &self.node_loss_unsafe),
            (SURVIVES_ZONE_LOSS, &self.zone_loss_unsafe),
        ] {
            let condition = conditions.iter().find(|condition| condition.type_ == kind);
            if let Some(known) = condition.filter(|condition| condition.status != "Unknown") {
                let is_unsafe = known.status == "False";
                family.get_or_create(&labels).set(i64::from(is_unsafe));
            } else {
                family.remove(&labels);
            }
        }
    }

    /// Removes the series of a deleted cluster, which ends its alerts.
    pub fn forget_cluster(&self, cluster: &ObjectKey) {
        let labels = ClusterLabels::new(cluster);
        self.stalled.remove(&labels);
        self.evictions_blocked.remove(&labels);
        self.replaced_volumes.remove(&labels);
        self.node_loss_unsafe.remove(&labels);
        self.zone_loss_unsafe.remove(&labels);
    }

    /// Reports the largest holders of a pool of memory or slots from now on.
    pub fn add_pool(&self, name: String, pool: &Pool) {
        self.pools.lock().push((name, pool.clone()));
    }

    pub fn record_write(&self, method: &str) {
        let method = match method {
            "DELETE" => "delete",
            "PATCH" => "patch",
            "POST" => "post",
            _ => "put",
        };
        self.writes.get_or_create(&MethodLabels { method }).inc();
    }

    /// Renders all metrics in the OpenMetrics text format.
    pub fn render(&self) -> Result<String, std::fmt::Error> {
        if let Some(bytes) = resident_bytes() {
            self.resident.set(bytes);
        }
        self.held.clear();
        for (name, pool) in self.pools.lock().iter() {
            for (namespace, amount) in pool.ledger().holdings().largest() {
                let labels = HolderLabels {
                    pool: name.clone(),
                    principal: namespace.to_string(),
                };
                self.held.get_or_create(&labels).set(amount as i64);
            }
        }
        let mut page = String::new();
        encode(&mut page, &self.registry)?;
        Ok(page)
    }
}

/// Returns the resident set size, or `None` on systems other than Linux.
fn resident_bytes() -> Option<i64> {
    let status = std::fs::read_to_string("/proc/self/status").ok()?;
    let line = status
        .lines()
        .find_map(|line| line.strip_prefix("VmRSS:"))?;
    let kib: i64 = line.trim().strip_suffix("kB")?.trim().parse().ok()?;
    Some(kib * 1024)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn recorded_metrics_are_rendered() {
        let metrics = Metrics::default();
        metrics.set_leader(true);
        metrics.record_reconcile(
            "KafkaCluster",
            ReconcileOutcome::Done,
            Duration::from_millis(7),
        );
        metrics.record_write("PATCH");
        let pool = Pool::new(8, Default::default());
        metrics.add_pool("slots".to_owned(), &pool);
        let _slot = pool.try_reserve(&millrace_limits::Holder::tenant("shop"), 1);
        let page = metrics.render().expect("a page");
        for line in [
            "millrace_operator_leader 1",
            "millrace_operator_pool_held{pool=\"slots\",principal=\"shop\"} 1",
            "millrace_operator_reconciles_total{kind=\"KafkaCluster\",outcome=\"done\"} 1",
            "millrace_operator_reconcile_duration_seconds_count{kind=\"KafkaCluster\"} 1",
            "millrace_operator_writes_total{method=\"patch\"} 1",
        ] {
            assert!(
                page.lines().any(|actual| actual == line),
                "{line} in {page}"
            );
        }
    }
}
