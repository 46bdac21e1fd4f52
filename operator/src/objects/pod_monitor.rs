//! The PodMonitor, which makes the Prometheus Operator scrape the brokers.

use super::{ClusterPlan, Kind, Manifest, names};
use serde_json::json;

pub fn build(plan: &ClusterPlan<'_>) -> Option<Manifest> {
    if !plan.has_pod_monitors || !plan.cluster.spec.monitoring.pod_monitor {
        return None;
    }
    let name = plan.name();
    // The operator finds its objects by its own labels, so those take precedence.
    let mut labels = plan.cluster.spec.monitoring.labels.clone();
    labels.extend(names::labels(&name));
    let fields = json!({ "metadata": { "labels": labels }, "spec": {
        "selector": { "matchLabels": names::selector(&name) },
        "podMetricsEndpoints": [{ "port": "admin" }],
    }});
    Some(plan.manifest(Kind::PodMonitor, name, fields))
}
