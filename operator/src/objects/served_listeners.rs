//! Keeps the brokers reachable while a change to their listeners waits.
//!
//! Each StatefulSet records the listeners of its pod template. The Services, the routes and the
//! NetworkPolicy take ports and security settings from that record, so they change after the
//! template does, and before the first restart. Everything else follows the spec at once, because
//! the change may be waiting for it.

use super::{ClusterPlan, Kind, Manifest, network_policy, services, tls_routes};
use crate::api::listener::{Listener, ListenerType};
use crate::observed::ClusterSnapshot;
use serde_json::json;

/// The StatefulSet annotation that holds the listeners of its pod template, as JSON.
pub const LISTENERS_ANNOTATION: &str = "millrace.dev/listeners";

/// Returns the plan's manifests and routes, adjusted to the listeners that the brokers serve.
pub fn manifests(plan: &ClusterPlan<'_>, snapshot: &ClusterSnapshot) -> Vec<Manifest> {
    let mut cluster = plan.cluster.clone();
    for served in recorded_listeners(plan, snapshot).unwrap_or_default() {
        keep_reachable(plan, &mut cluster.spec.listeners, served);
    }
    let served_plan = ClusterPlan {
        cluster: &cluster,
        ..plan.clone()
    };
    let mut adjusted = services::build(&served_plan);
    adjusted.extend(network_policy::build(&served_plan));
    adjusted.extend(tls_routes::build(&served_plan, snapshot));

    // Only the spec decides which objects exist, so a removed listener can release its node ports.
    let mut all = plan.manifests();
    all.extend(tls_routes::build(plan, snapshot));
    for manifest in &mut all {
        let replacement = adjusted
            .iter()
            .find(|other| other.kind == manifest.kind && other.name == manifest.name);
        if let Some(replacement) = replacement {
            manifest.clone_from(replacement);
        } else if manifest.kind == Kind::StatefulSet {
            let record = json!(plan.cluster.spec.listeners).to_string();
            manifest.body["metadata"]["annotations"][LISTENERS_ANNOTATION] = record.into();
        }
    }
    all
}

/// Returns the listeners that a StatefulSet of brokers has recorded. A template that no pod has is
/// ignored, so that a port whose Service is rejected can be reverted.
fn recorded_listeners(plan: &ClusterPlan<'_>, snapshot: &ClusterSnapshot) -> Option<Vec<Listener>> {
    let is_in_use = |revision: &str| snapshot.pods.values().any(|pod| pod.revision == revision);
    let (_, set) = plan
        .specified_pools()
        .filter(|pool| pool.spec.is_broker())
        .filter_map(|pool| snapshot.set_of(&pool.spec.name))
        .find(|(_, set)| is_in_use(&set.revision))?;
    serde_json::from_str(set.listeners.as_ref()?).ok()
}

/// Merges a listener that the brokers serve into the desired listeners.
fn keep_reachable(plan: &ClusterPlan<'_>, listeners: &mut Vec<Listener>, mut served: Listener) {
    // A Service cannot list a port twice.
    let takes_port = |other: &Listener| other.port == served.port && other.name != served.name;
    if listeners.iter().any(takes_port) {
        return;
    }
    let Some(desired) = listeners.iter_mut().find(|other| other.name == served.name) else {
        listeners.push(served);
        return;
    };

    // New peers apply to the old port at once, but lifting the restriction waits.
    let peers = &desired.network_policy_peers;
    if !peers.is_empty() {
        served.network_policy_peers.clone_from(peers);
    }
    let held = Listener {
        port: served.port,
        tls: served.tls,
        authentication: served.authentication.clone(),
        network_policy_peers: served.network_policy_peers.clone(),
        ..desired.clone()
    };

    // A changed Service may reach more clients, so it must not lead to the old security settings.
    // The old port then stays only in the NetworkPolicy and the internal Services.
    if has_same_exposure(plan, &held, &served) {
        *desired = held;
    } else {
        listeners.push(served);
    }
}

fn has_same_exposure(plan: &ClusterPlan<'_>, held: &Listener, served: &Listener) -> bool {
    let has_same_objects = held.configuration.parent_refs == served.configuration.parent_refs
        && services::listener_services(plan, held) == services::listener_services(plan, served);
    held.kind == served.kind && (held.kind == ListenerType::Internal || has_same_objects)
}
