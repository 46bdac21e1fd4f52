//! The names of a cluster's objects, and the labels that select them.

use crate::observed::CLUSTER_LABEL;
use std::collections::BTreeMap;

pub const MANAGER: &str = "millrace-operator";
pub const POOL_LABEL: &str = "millrace.dev/pool";

/// The listener for inter-broker traffic, named as in Kafka's sample configurations.
pub const PEER_LISTENER: &str = "CONTROLLER";
pub const PEER_PORT: i32 = 9093;
/// Serves metrics, probes and the restart impact endpoint.
pub const ADMIN_PORT: u16 = 9644;

/// Returns the name of the headless Service, which gives each broker its own DNS name.
pub fn headless_service(cluster: &str) -> String {
    format!("{cluster}-brokers")
}

/// Returns the name of the Service that clients use as their bootstrap server.
pub fn bootstrap_service(cluster: &str) -> String {
    format!("{cluster}-bootstrap")
}

/// Returns the name of a pool's StatefulSet and ConfigMap.
pub fn pool(cluster: &str, pool: &str) -> String {
    format!("{cluster}-{pool}")
}

/// Returns the name of the Secret that the brokers share.
pub fn peers_secret(cluster: &str) -> String {
    format!("{cluster}-peers")
}

/// The key within the shared Secret, which is also the name of the mounted file.
pub const PEERS_FILE: &str = "secret";

/// Returns the labels that select a cluster's pods.
pub fn selector(cluster: &str) -> BTreeMap<String, String> {
    [
        ("app.kubernetes.io/component", "broker"),
        (CLUSTER_LABEL, cluster),
    ]
    .map(to_owned_pair)
    .into()
}

/// Returns the labels that select one pool's pods. They must never change, because a StatefulSet's
/// selector is immutable.
pub fn pool_selector(cluster: &str, pool: &str) -> BTreeMap<String, String> {
    [(CLUSTER_LABEL, cluster), (POOL_LABEL, pool)]
        .map(to_owned_pair)
        .into()
}

/// Returns the labels that every object of a cluster has.
pub fn labels(cluster: &str) -> BTreeMap<String, String> {
    [
        ("app.kubernetes.io/name", "millrace"),
        ("app.kubernetes.io/instance", cluster),
        ("app.kubernetes.io/managed-by", MANAGER),
        ("app.kubernetes.io/component", "broker"),
        (CLUSTER_LABEL, cluster),
    ]
    .map(to_owned_pair)
    .into()
}

fn to_owned_pair((name, value): (&str, &str)) -> (String, String) {
    (name.to_owned(), value.to_owned())
}
