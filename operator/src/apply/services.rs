//! Finds the Services that must be deleted before the API server accepts their manifests. A load
//! balancer's class is immutable, and no order of updates lets two Services swap their node ports.

use super::fields::applied_fields;
use super::objects::{is_copy, is_up_to_date};
use super::owner::{Owner, Ownership};
use crate::objects::{Kind, Manifest, names};
use k8s_openapi::api::core::v1::Service;
use kube::api::{Api, ListParams, ObjectMeta};
use kube::{Client, ResourceExt as _};
use serde_json::{Value, json};

pub async fn find_conflicting(
    client: &Client,
    owner: &Owner,
    manifests: &[Manifest],
) -> Result<Vec<ObjectMeta>, kube::Error> {
    let external = Vec::from_iter(manifests.iter().filter(|manifest| {
        let service_type = manifest.body["spec"]["type"].as_str();
        manifest.kind == Kind::Service && matches!(service_type, Some("NodePort" | "LoadBalancer"))
    }));
    if external.is_empty() {
        return Ok(Vec::new());
    }
    let api: Api<Service> = Api::namespaced(client.clone(), &owner.namespace);
    let selected = ListParams::default().labels(&owner.selector());
    let conflicting = api.list(&selected).await?.into_iter().filter(|service| {
        owner.ownership(&service.metadata) == Ownership::Owned
            && !is_copy(&service.metadata)
            && is_conflicting(service, &external)
    });
    Ok(conflicting.map(|service| service.metadata).collect())
}

fn is_conflicting(service: &Service, manifests: &[&Manifest]) -> bool {
    let name = service.name_any();
    let spec = json!(service.spec);
    let own = manifests.iter().find(|manifest| manifest.name == name);
    let holds_needed_port = node_ports(&spec).any(|port| {
        let needs_port =
            |manifest: &&Manifest| node_ports(&manifest.body["spec"]).any(|other| other == port);
        // A port that the spec names twice stays with the Service that has it.
        manifests.iter().any(needs_port) && !own.is_some_and(needs_port)
    });
    holds_needed_port || own.is_some_and(|own| changes_class(&service.metadata, &spec, own))
}

/// Ignores a class that a mutating webhook has set, because a new Service would get it again.
fn changes_class(service: &ObjectMeta, spec: &Value, manifest: &Manifest) -> bool {
    let desired = &manifest.body["spec"];
    let has_applied_class = applied_fields(service, names::MANAGER)
        .is_some_and(|fields| fields["f:spec"]["f:loadBalancerClass"].is_object());
    spec["type"] == "LoadBalancer"
        && desired["type"] == "LoadBalancer"
        && spec["loadBalancerClass"] != desired["loadBalancerClass"]
        && (has_applied_class || desired["loadBalancerClass"].is_string())
        && !is_up_to_date(service, manifest)
}

fn node_ports(spec: &Value) -> impl Iterator<Item = i64> {
    spec["ports"]
        .as_array()
        .into_iter()
        .flatten()
        .filter_map(|port| port["nodePort"].as_i64())
}
