//! The Services: a headless one that gives each broker a DNS name, and a bootstrap one for clients.

use super::{ClusterPlan, Kind, Manifest, names};
use serde_json::{Value, json};

pub fn build(plan: &ClusterPlan<'_>) -> [Manifest; 2] {
    [headless(plan), bootstrap(plan)]
}

/// Publishes the brokers' addresses before they are ready, because they must reach each other to
/// become ready.
fn headless(plan: &ClusterPlan<'_>) -> Manifest {
    let name = plan.name();
    let mut ports = listeners(plan);
    ports.push(port("peers", names::PEER_PORT));
    ports.push(port("admin", i32::from(names::ADMIN_PORT)));
    let fields = json!({ "spec": {
        "clusterIP": "None",
        "publishNotReadyAddresses": true,
        "selector": names::selector(&name),
        "ports": ports,
    }});
    plan.manifest(Kind::Service, names::headless_service(&name), fields)
}

fn bootstrap(plan: &ClusterPlan<'_>) -> Manifest {
    let name = plan.name();
    let fields = json!({ "spec": {
        "type": "ClusterIP",
        "selector": names::selector(&name),
        "ports": listeners(plan),
    }});
    plan.manifest(Kind::Service, names::bootstrap_service(&name), fields)
}

fn listeners(plan: &ClusterPlan<'_>) -> Vec<Value> {
    let listeners = plan.cluster.spec.listeners.iter();
    listeners
        .map(|listener| port(&listener.name, listener.port))
        .collect()
}

fn port(name: &str, number: i32) -> Value {
    json!({ "name": name, "port": number, "targetPort": number, "protocol": "TCP" })
}
