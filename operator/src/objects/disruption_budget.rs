//! The PodDisruptionBudget, which lets node drains evict only one broker at a time.

use super::{ClusterPlan, Kind, Manifest, names};
use serde_json::json;

pub fn build(plan: &ClusterPlan<'_>) -> Manifest {
    let name = plan.name();
    let fields = json!({ "spec": {
        "maxUnavailable": 1,
        "selector": { "matchLabels": names::selector(&name) },
        // An unhealthy broker must not block a node drain.
        "unhealthyPodEvictionPolicy": "AlwaysAllow",
    }});
    plan.manifest(Kind::PodDisruptionBudget, name, fields)
}
