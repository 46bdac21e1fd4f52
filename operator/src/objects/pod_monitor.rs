//! The PodMonitor, which makes the Prometheus Operator scrape the brokers.

use super::{ClusterPlan, Kind, Manifest, names};
use serde_json::json;

pub fn build(plan: &ClusterPlan<'_>) -> Option<Manifest> {
    if !plan.has_pod_monitors || !plan.cluster.spec.monitoring.pod_monitor {
        return None;
    }
    let name = plan.name();
    let fields = json!({ "spec": {
        "selector": { "matchLabels": names::selector(&name) },
        "podMetricsEndpoints": [{ "port": "admin" }],
    }});
    Some(plan.manifest(Kind::PodMonitor, name, fields))
}
