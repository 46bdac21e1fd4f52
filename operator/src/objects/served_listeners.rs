//! Keeps the brokers reachable while a change to their listeners waits.
//!
//! Each StatefulSet records the listeners of its pod template. The Services, the routes and the
//! NetworkPolicy take ports and security settings from that record, so they change after the
//! template does, and before the first restart. Everything else follows the spec at once, because
//! the change may be waiting for it.
//!
//! During a [trial](super::trial), the Services and routes of a listener whose change needs a
//! restart keep that record in full, except for those of the canary.

use super::{
    ClusterPlan, Kind, Manifest, TRIAL_ANNOTATION, names, network_policy, services, tls_routes,
};
use crate::api::listener::{Listener, ListenerType};
use crate::observed::ClusterSnapshot;
use serde_json::json;
use std::collections::BTreeSet;

/// The StatefulSet annotation that holds the listeners of its pod template, as JSON.
pub const LISTENERS_ANNOTATION: &str = "millrace.dev/listeners";

/// Returns the plan's manifests and routes, adjusted to the listeners that the brokers serve.
pub fn manifests(plan: &ClusterPlan<'_>, snapshot: &ClusterSnapshot) -> Vec<Manifest> {
    let desired = &plan.cluster.spec.listeners;
    let mut served = desired.clone();
    for listener in recorded_listeners(plan, snapshot).unwrap_or_default() {
        keep_reachable(plan, &mut served, listener);
    }

    // A canary may serve ports that the other brokers do not.
    let mut open = served.clone();
    if !plan.trial.canaries.is_empty() {
        let is_new = |new: &&Listener| served.iter().all(|old| old.port != new.port);
        open.extend(desired.iter().filter(is_new).cloned());
    }
    let mut adjusted = with_listeners(plan, &served, |plan| {
        [services::build(plan), tls_routes::build(plan, snapshot)].concat()
    });
    adjusted.extend(with_listeners(plan, &open, network_policy::build));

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
            record_listeners(plan, manifest);
        }
    }

    if plan.trial.working_listeners.is_some() {
        let name = plan.name();
        let internal = [
            names::headless_service(&name),
            names::bootstrap_service(&name),
        ];
        all.retain(|manifest| {
            !matches!(manifest.kind, Kind::Service | Kind::TlsRoute)
                || internal.contains(&manifest.name)
        });
        all.extend(listener_objects(plan, snapshot));
    }
    all
}

/// Returns the routes that should exist.
pub fn routes(plan: &ClusterPlan<'_>, snapshot: &ClusterSnapshot) -> Vec<Manifest> {
    let mut objects = listener_objects(plan, snapshot);
    objects.retain(|manifest| manifest.kind == Kind::TlsRoute);
    objects
}

/// Returns the listeners' own Services and routes. During a trial, only some follow the spec.
pub fn listener_objects(plan: &ClusterPlan<'_>, snapshot: &ClusterSnapshot) -> Vec<Manifest> {
    let build = |plan: &ClusterPlan<'_>| {
        let mut objects = services::for_listeners(plan);
        objects.extend(tls_routes::build(plan, snapshot));
        objects
    };
    let mut desired = build(plan);
    let Some(working_listeners) = &plan.trial.working_listeners else {
        return desired;
    };

    let mut following_spec = BTreeSet::new();
    for (id, _) in plan.brokers() {
        if plan.follows_spec(id) {
            let name =
                |listener: &Listener| names::broker_service(&plan.name(), &listener.name, id);
            following_spec.extend(working_listeners.iter().map(name));
        }
    }
    desired.retain(|manifest| following_spec.contains(&manifest.name));

    let mut working = with_listeners(plan, working_listeners, build);
    working.retain(|manifest| !following_spec.contains(&manifest.name));
    [working, desired].concat()
}

/// Calls `build` with a plan whose spec has other listeners.
fn with_listeners<T>(
    plan: &ClusterPlan<'_>,
    listeners: &[Listener],
    build: impl FnOnce(&ClusterPlan<'_>) -> T,
) -> T {
    let mut cluster = plan.cluster.clone();
    cluster.spec.listeners = listeners.to_vec();
    build(&ClusterPlan {
        cluster: &cluster,
        ..plan.clone()
    })
}

/// Annotates a StatefulSet with the listeners of its pod template.
fn record_listeners(plan: &ClusterPlan<'_>, set: &mut Manifest) {
    let metadata = &mut set.body["metadata"];
    let pool = metadata["labels"][names::NODE_POOL_LABEL].as_str();
    let kept = pool.and_then(|pool| plan.trial.kept_sets.get(pool));
    let annotations = &mut metadata["annotations"];

    if let Some(kept) = kept {
        annotations[LISTENERS_ANNOTATION] = json!(kept.listeners);
        annotations[TRIAL_ANNOTATION] = json!("true");
    } else {
        annotations[LISTENERS_ANNOTATION] = json!(plan.cluster.spec.listeners).to_string().into();
    }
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
    set.parsed_listeners()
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
