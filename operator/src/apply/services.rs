//! Finds the Services that must be deleted before the API server accepts their manifests. A load
//! balancer's class is immutable, and no order of updates lets two Services swap their node ports.

use super::check_creation;
use super::fields::applied_fields;
use super::objects::{ObjectApi, is_copy, is_up_to_date};
use super::owner::{Owner, Ownership};
use crate::cluster::Error;
use crate::objects::{Kind, Manifest, names};
use k8s_openapi::api::core::v1::Service;
use kube::api::{Api, ListParams, ObjectMeta};
use kube::{Client, ResourceExt as _};
use serde_json::{Value, json};
use std::collections::BTreeSet;

/// A Service that must be deleted.
pub struct ConflictingService {
    service: ObjectMeta,
    /// The Services that get its name or its node port, in the form for a dry run.
    successors: Vec<Manifest>,
}

impl ConflictingService {
    /// Deletes the Service, unless the API server would reject one of its successors.
    pub async fn delete_if_replaceable(&self, client: &Client, owner: &Owner) -> Result<(), Error> {
        for manifest in &self.successors {
            check_creation(client, &owner.namespace, manifest).await?;
        }
        let api = ObjectApi::new(client, owner, Kind::Service);
        api.delete(&self.service).await
    }
}

/// Like [`check_creation`], but a Service may have the node ports of the one that it replaces.
pub async fn check_replacement(
    client: &Client,
    namespace: &str,
    manifest: &Manifest,
) -> Result<(), Error> {
    if manifest.kind != Kind::Service {
        return check_creation(client, namespace, manifest).await;
    }

    let api: Api<Service> = Api::namespaced(client.clone(), namespace);
    let same_name = ListParams::default().fields(&format!("metadata.name={}", manifest.name));
    let mut held_ports = BTreeSet::new();
    for service in api.list(&same_name).await? {
        held_ports.extend(node_ports(&json!(service.spec)));
    }
    check_creation(
        client,
        namespace,
        &without_node_ports(manifest, &held_ports),
    )
    .await
}

pub async fn find_conflicting(
    client: &Client,
    owner: &Owner,
    manifests: &[Manifest],
) -> Result<Vec<ConflictingService>, kube::Error> {
    let external = Vec::from_iter(manifests.iter().filter(|manifest| {
        let service_type = manifest.body["spec"]["type"].as_str();
        manifest.kind == Kind::Service && matches!(service_type, Some("NodePort" | "LoadBalancer"))
    }));
    if external.is_empty() {
        return Ok(Vec::new());
    }

    let api: Api<Service> = Api::namespaced(client.clone(), &owner.namespace);
    let selected = ListParams::default().labels(&owner.selector());
    let mut services = api.list(&selected).await?.items;
    services.retain(|service| {
        owner.ownership(&service.metadata) == Ownership::Owned && !is_copy(&service.metadata)
    });

    let mut held_ports = BTreeSet::new();
    for service in &services {
        held_ports.extend(node_ports(&json!(service.spec)));
    }

    let conflicting = services
        .into_iter()
        .filter(|service| service.metadata.deletion_timestamp.is_none())
        .filter(|service| is_conflicting(service, &external))
        .map(|service| ConflictingService {
            successors: manifests
                .iter()
                .filter(|manifest| is_successor(manifest, &service))
                .map(|manifest| without_node_ports(manifest, &held_ports))
                .collect(),
            service: service.metadata,
        });
    Ok(conflicting.collect())
}

fn is_successor(manifest: &Manifest, service: &Service) -> bool {
    let ports = Vec::from_iter(node_ports(&json!(service.spec)));
    let takes_port = node_ports(&manifest.body["spec"]).any(|port| ports.contains(&port));
    manifest.kind == Kind::Service && (manifest.name == service.name_any() || takes_port)
}

/// Omits the node ports that the owner's Services still hold, which a dry run would find allocated.
fn without_node_ports(manifest: &Manifest, held_ports: &BTreeSet<i64>) -> Manifest {
    let mut manifest = manifest.clone();
    let ports = manifest.body["spec"]["ports"].as_array_mut();
    for port in ports.into_iter().flatten().filter_map(Value::as_object_mut) {
        let number = port.get("nodePort").and_then(Value::as_i64);
        if number.is_some_and(|number| held_ports.contains(&number)) {
            port.remove("nodePort");
        }
    }
    manifest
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
