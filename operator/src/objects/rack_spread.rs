//! The topology spread constraints of a cluster with `spec.rack`. See `docs/design/zones.md`.

use super::{ClusterPlan, PlannedNodePool, names};
use serde_json::{Value, json};

/// The annotation that marks a pod, or a pod template, with the hard constraint.
pub const REQUIRED_SPREAD_ANNOTATION: &str = "millrace.dev/required-spread";

/// A majority survives the loss of any rack only if there are this many.
const MIN_RACKS: i32 = 3;

/// Returns the soft constraint, which never keeps a pod from its volume.
pub fn preferred(plan: &ClusterPlan<'_>, pool: &PlannedNodePool, topology_key: &str) -> Value {
    json!({
        "maxSkew": 1,
        "topologyKey": topology_key,
        "whenUnsatisfiable": "ScheduleAnyway",
        "nodeTaintsPolicy": "Honor",
        "labelSelector": { "matchLabels": peers(plan, pool) },
    })
}

/// Adds the hard constraint to a pod template, if the plan asks for it.
pub fn add_required(plan: &ClusterPlan<'_>, pool: &PlannedNodePool, template: Value) -> Value {
    let rack = plan.cluster.spec.rack.as_ref();
    let Some(rack) = rack.filter(|_| plan.spreading_pools.contains(&pool.spec.name)) else {
        return template;
    };

    // Kubernetes allows one hard constraint for each key, so the user's takes precedence.
    let existing = template["spec"]["topologySpreadConstraints"].as_array();
    let mut constraints = existing.cloned().unwrap_or_default();
    if constraints.iter().any(|constraint| {
        constraint["topologyKey"] == rack.topology_key
            && constraint["whenUnsatisfiable"] == "DoNotSchedule"
    }) {
        return template;
    }

    // A rack counts even while its nodes are cordoned or not ready, or while it has no nodes.
    constraints.push(json!({
        "maxSkew": 1,
        "minDomains": MIN_RACKS,
        "topologyKey": rack.topology_key,
        "whenUnsatisfiable": "DoNotSchedule",
        "nodeTaintsPolicy": "Ignore",
        "labelSelector": { "matchLabels": required_peers(plan, pool) },
    }));
    let patch = json!({
        "metadata": { "annotations": { (REQUIRED_SPREAD_ANNOTATION): "true" } },
        "spec": { "topologySpreadConstraints": constraints },
    });
    super::merge_json(template, patch)
}

/// Undoes [`add_required`].
pub fn remove_required(mut template: Value) -> Value {
    let annotations = template["metadata"]["annotations"].as_object_mut();
    let was_added = annotations.is_some_and(|all| all.remove(REQUIRED_SPREAD_ANNOTATION).is_some());
    if was_added && let Some(all) = template["spec"]["topologySpreadConstraints"].as_array_mut() {
        all.pop();
    }
    template
}

/// Selects the pods that are spread together. Brokers and dedicated controllers must each be in
/// every rack.
fn peers(plan: &ClusterPlan<'_>, pool: &PlannedNodePool) -> Value {
    if pool.spec.is_broker() && pool.spec.is_controller() {
        json!(names::selector(&plan.name()))
    } else {
        json!(names::node_pool_selector(&plan.name(), &pool.spec.name))
    }
}

/// A node pool that can cover the racks does so by itself, because it may replace the other pools.
fn required_peers(plan: &ClusterPlan<'_>, pool: &PlannedNodePool) -> Value {
    if pool.spec.replicas >= MIN_RACKS {
        json!(names::node_pool_selector(&plan.name(), &pool.spec.name))
    } else {
        peers(plan, pool)
    }
}
