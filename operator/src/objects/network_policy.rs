//! The NetworkPolicy. The listener and admin ports are open to all sources, and the inter-broker
//! port only to the cluster's own brokers.

use super::{ClusterPlan, Kind, Manifest, names};
use serde_json::{Value, json};

pub fn build(plan: &ClusterPlan<'_>) -> Option<Manifest> {
    let spec = &plan.cluster.spec;
    if !spec.network_policy.enabled {
        return None;
    }
    let name = plan.name();
    let selector = names::selector(&name);
    let listeners = spec.listeners.iter().map(|listener| listener.port);
    let open_ports: Vec<Value> = listeners
        .chain([i32::from(names::ADMIN_PORT)])
        .map(|port| json!({ "protocol": "TCP", "port": port }))
        .collect();
    let fields = json!({ "spec": {
        "podSelector": { "matchLabels": selector },
        "policyTypes": ["Ingress"],
        "ingress": [
            { "ports": open_ports },
            {
                "from": [{ "podSelector": { "matchLabels": selector } }],
                "ports": [{ "protocol": "TCP", "port": names::PEER_PORT }],
            },
        ],
    }});
    Some(plan.manifest(Kind::NetworkPolicy, name, fields))
}
