//! The NetworkPolicy. A listener's port is open to its `networkPolicyPeers` and to a gateway that
//! uses it, or else to all sources like the admin port. The internal ports are open only to the
//! brokers and the operator.

use super::{ClusterPlan, Kind, Manifest, names};
use crate::gateway;
use serde_json::{Value, json};

pub fn build(plan: &ClusterPlan<'_>) -> Option<Manifest> {
    let spec = &plan.cluster.spec;
    if !spec.network_policy.enabled {
        return None;
    }
    let name = plan.name();
    let selector = names::selector(&name);
    let port = |port: i32| json!({ "protocol": "TCP", "port": port });
    let (open, restricted): (Vec<_>, Vec<_>) = spec
        .listeners
        .iter()
        .partition(|listener| listener.network_policy_peers.is_empty());
    let open: Vec<Value> = open
        .iter()
        .map(|listener| listener.port)
        .chain([names::ADMIN_PORT.into()])
        .map(port)
        .collect();
    let brokers = json!({ "podSelector": { "matchLabels": selector } });
    // Any pod could take this label. The port's certificates are what protects it.
    let operator = json!({
        "namespaceSelector": {},
        "podSelector": { "matchLabels": { "app.kubernetes.io/name": names::MANAGER } },
    });
    let mut ingress = vec![
        json!({ "ports": open }),
        json!({ "from": [brokers], "ports": [port(names::PEER_PORT)] }),
        json!({ "from": [brokers, operator], "ports": [port(names::OPERATOR_PORT.into())] }),
    ];
    let gateway = json!({ "podSelector": { "matchLabels": gateway::pod_labels(&name) } });
    let gateway_listeners = [spec.caller_listener(), spec.registry_listener()];
    for listener in restricted {
        let mut sources = Vec::from_iter(listener.network_policy_peers.iter().map(|it| json!(it)));
        sources.extend((gateway_listeners.contains(&Some(listener))).then(|| gateway.clone()));
        ingress.push(json!({ "from": sources, "ports": [port(listener.port)] }));
    }
    let fields = json!({ "spec": {
        "podSelector": { "matchLabels": selector },
        "policyTypes": ["Ingress"],
        "ingress": ingress,
    }});
    Some(plan.manifest(Kind::NetworkPolicy, name, fields))
}
