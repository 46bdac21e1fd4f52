//! The cert-manager Certificate of a listener that has an `issuerRef`.

use super::{ClusterPlan, Kind, Manifest, names};
use crate::api::listener::Listener;
use serde_json::json;
use std::collections::BTreeSet;
use std::net::IpAddr;

pub fn build(plan: &ClusterPlan<'_>, listener: &Listener, hosts: &BTreeSet<String>) -> Manifest {
    let name = names::issued_certificate(&plan.name(), &listener.name);
    let mut spec = json!({
        "secretName": name,
        "issuerRef": listener.configuration.issuer_ref,
        "usages": ["digital signature", "key encipherment", "server auth"],
    });

    // cert-manager's own updates would drop an empty field, which would then look like an edit.
    let (addresses, dns_names): (Vec<_>, Vec<_>) = hosts
        .iter()
        .partition(|host| host.parse::<IpAddr>().is_ok());
    for (field, hosts) in [("dnsNames", dns_names), ("ipAddresses", addresses)] {
        if !hosts.is_empty() {
            spec[field] = json!(hosts);
        }
    }
    let metadata = plan.cluster.spec.object_metadata.for_kind("Secret");
    if !metadata.is_empty() {
        spec["secretTemplate"] = json!(metadata);
    }

    plan.manifest(Kind::Certificate, name, json!({ "spec": spec }))
}
