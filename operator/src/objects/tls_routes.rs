//! The TLSRoutes of `tlsRoute` listeners. Each of a listener's Services has a route of the same
//! name, which a Gateway chooses by the server name (SNI) in the client's handshake.

use super::{ClusterPlan, Kind, Manifest, names};
use crate::api::listener::{Listener, ListenerType};
use crate::api::template::Metadata;
use crate::observed::ClusterSnapshot;
use millrace_client::address::Address;
use serde_json::json;
use std::collections::BTreeSet;
use std::net::IpAddr;

pub fn build(plan: &ClusterPlan<'_>, snapshot: &ClusterSnapshot) -> Vec<Manifest> {
    let cluster = plan.name();
    let listeners = plan
        .assigned_listeners()
        .filter(|listener| listener.kind == ListenerType::TlsRoute);

    let mut all = Vec::new();
    for listener in listeners {
        let bootstrap = listener.configuration.bootstrap.clone().unwrap_or_default();
        let aliases = bootstrap
            .alternative_names
            .into_iter()
            .filter(|name| is_exact_name(name));
        let hosts = aliases.chain(bootstrap.advertised_host);
        let name = names::listener_service(&cluster, &listener.name);
        all.push(route(
            plan,
            listener,
            name,
            listener.bootstrap_metadata(),
            hosts,
        ));

        // A broker advertises its previous host until it restarts, so that host stays routed.
        for (id, pod) in plan.brokers() {
            let current = advertised_host(snapshot, &pod, listener);
            let hosts = current.into_iter().chain(listener.configured_host(id));
            let name = names::broker_service(&cluster, &listener.name, id);
            all.push(route(
                plan,
                listener,
                name,
                listener.broker_metadata(id, &pod),
                hosts,
            ));
        }
    }
    all
}

fn advertised_host(snapshot: &ClusterSnapshot, pod: &str, listener: &Listener) -> Option<String> {
    let address = snapshot.pods.get(pod)?.addresses.get(&listener.name)?;
    let host = Address::parse(address).ok()?.host;
    is_exact_name(&host).then_some(host)
}

/// SNI cannot carry an IP address, and a wildcard would attract the connections of other hosts.
fn is_exact_name(host: &str) -> bool {
    host.parse::<IpAddr>().is_err() && !host.starts_with('*')
}

fn route(
    plan: &ClusterPlan<'_>,
    listener: &Listener,
    service: String,
    mut metadata: Metadata,
    hosts: impl Iterator<Item = String>,
) -> Manifest {
    metadata.labels.extend(names::labels(&plan.name()));
    let hostnames: BTreeSet<String> = hosts.map(|host| host.to_ascii_lowercase()).collect();
    let fields = json!({ "metadata": metadata, "spec": {
        "parentRefs": listener.configuration.parent_refs,
        "hostnames": hostnames,
        "rules": [{ "backendRefs": [{ "name": service, "port": listener.port }] }],
    }});
    plan.manifest(Kind::TlsRoute, service, fields)
}
