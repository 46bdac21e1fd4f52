//! The PodDisruptionBudget, which lets node drains evict one broker at a time, and none while the
//! cluster has not recovered from the previous disruption.

use super::{ClusterPlan, Kind, Manifest, names};
use serde_json::json;

/// Tells an engineer whose drain is waiting why the budget allows no eviction.
const REASON_ANNOTATION: &str = "millrace.dev/evictions-blocked";

pub fn build(plan: &ClusterPlan<'_>) -> Option<Manifest> {
    if !plan.cluster.spec.pod_disruption_budget.enabled {
        return None;
    }
    let name = plan.name();
    let mut fields = json!({ "spec": {
        // Kubernetes counts a pending pod as unavailable, although it has no replicas.
        "maxUnavailable": 1 + plan.pending_pods,
        "selector": { "matchLabels": names::selector(&name) },
        // An unhealthy broker must not block a node drain.
        "unhealthyPodEvictionPolicy": "AlwaysAllow",
    }});
    if let Some(reason) = plan.eviction_blocker {
        fields["spec"]["maxUnavailable"] = json!(0);
        fields["metadata"] = json!({ "annotations": { REASON_ANNOTATION: reason } });
    }
    Some(plan.manifest(Kind::PodDisruptionBudget, name, fields))
}
