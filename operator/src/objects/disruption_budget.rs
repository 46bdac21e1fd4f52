//! The PodDisruptionBudget, which lets node drains evict one broker at a time, and none while the
//! cluster has not recovered from the previous disruption.

use super::services::POD_NAME_LABEL;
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
        "selector": { "matchLabels": names::selector(&name) },
        // An unhealthy broker must not block a node drain.
        "unhealthyPodEvictionPolicy": "AlwaysAllow",
    }});
    if let Some(reason) = plan.eviction_blocker {
        fields["spec"]["maxUnavailable"] = json!(0);
        fields["metadata"] = json!({ "annotations": { REASON_ANNOTATION: reason } });
    } else if plan.budgeted_nodes.is_empty() {
        fields["spec"]["maxUnavailable"] = json!(1);
    } else {
        // `maxUnavailable` is relative to the sizes of the StatefulSets, which include pending
        // nodes. With named pods, a node that starts or leaves cannot stand in for an evicted one.
        let mut pods = Vec::new();
        for pool in &plan.pools {
            let set = names::node_pool(&name, &pool.spec.name);
            let ids = pool.ids().filter(|id| plan.budgeted_nodes.contains(id));
            pods.extend(ids.map(|id| format!("{set}-{id}")));
        }
        fields["spec"]["minAvailable"] = json!(plan.budgeted_nodes.len() - 1);
        fields["spec"]["selector"]["matchExpressions"] =
            json!([{ "key": POD_NAME_LABEL, "operator": "In", "values": pods }]);
    }
    Some(plan.manifest(Kind::PodDisruptionBudget, name, fields))
}
