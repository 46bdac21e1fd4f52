//! Reads the addresses that Kubernetes has assigned, and passes values to the brokers' pods as
//! annotations.

use super::Error;
use super::addresses::{Addresses, Assignments};
use crate::api::listener::ListenerType;
use crate::apply::merge_parameters;
use crate::objects::{ADDRESS_ANNOTATION_PREFIX, ClusterPlan, SECRETS_ANNOTATION};
use crate::observed::{CLUSTER_LABEL, ClusterSnapshot, ObservedPod};
use k8s_openapi::api::core::v1::{Node, Pod, Service};
use kube::api::{Api, ListParams, Patch};
use kube::core::PartialObjectMeta;
use kube::{Client, ResourceExt as _};
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// Reads the Services and nodes that the cluster's listeners depend on.
pub async fn fetch_assignments(
    client: &Client,
    plan: &ClusterPlan<'_>,
    snapshot: &ClusterSnapshot,
) -> Result<Assignments, Error> {
    let listeners = [plan.bootstrap_listeners(), &plan.cluster.spec.listeners];
    let has_type = |kind| listeners.into_iter().flatten().any(|it| it.kind == kind);
    let mut assignments = Assignments::default();
    if has_type(ListenerType::NodePort) || has_type(ListenerType::LoadBalancer) {
        let services: Api<Service> = Api::namespaced(client.clone(), &plan.namespace());
        let own = ListParams::default().labels(&format!("{CLUSTER_LABEL}={}", plan.name()));
        assignments.services = services
            .list(&own)
            .await?
            .into_iter()
            .map(|it| (it.name_any(), it))
            .collect();
    }
    if has_type(ListenerType::NodePort) {
        let nodes: Api<Node> = Api::all(client.clone());
        for pod in snapshot.pods.values() {
            if let Some(name) = &pod.node
                && let Some(node) = nodes.get_opt(name).await?
                && let Some(addresses) = node.status.and_then(|status| status.addresses)
            {
                assignments.nodes.insert(pod.id, addresses);
            }
        }
    }
    Ok(assignments)
}

/// Gives each pod the addresses that it lacks, and the version of the mounted Secrets. An address
/// is never overwritten, because it records what the broker was started with.
pub async fn update(
    client: &Client,
    namespace: &str,
    snapshot: &ClusterSnapshot,
    addresses: &Addresses,
    secrets_version: Option<&str>,
) -> Result<(), Error> {
    for (name, pod) in snapshot.pods.iter().filter(|(_, pod)| !pod.is_terminating) {
        let mut annotations: BTreeMap<String, String> = (addresses.of_broker(pod.id))
            .filter(|(listener, _)| !pod.addresses.contains_key(*listener) && pod.serves(listener))
            .map(|(listener, address)| (format!("{ADDRESS_ANNOTATION_PREFIX}{listener}"), address))
            .collect();
        if let Some(version) = secrets_version
            && pod.secrets_version.as_deref() != Some(version)
        {
            annotations.insert(SECRETS_ANNOTATION.to_owned(), version.to_owned());
        }
        if !annotations.is_empty() {
            annotate(client, namespace, name, pod, annotations).await?;
        }
    }
    Ok(())
}

/// Does nothing if the pod has been deleted or replaced.
pub async fn annotate(
    client: &Client,
    namespace: &str,
    name: &str,
    pod: &ObservedPod,
    annotations: BTreeMap<String, String>,
) -> Result<(), Error> {
    let metadata = json!({ "uid": pod.uid, "annotations": annotations });
    patch_metadata(client, namespace, name, metadata).await?;
    Ok(())
}

/// Returns false if the pod is gone, or has been replaced with another.
pub async fn patch_metadata(
    client: &Client,
    namespace: &str,
    name: &str,
    metadata: Value,
) -> Result<bool, kube::Error> {
    let pods: Api<PartialObjectMeta<Pod>> = Api::namespaced(client.clone(), namespace);
    // Unlike a merge patch, this one keeps the finalizers of others.
    let patch = Patch::Strategic(json!({ "metadata": metadata }));
    match pods.patch(name, &merge_parameters(), &patch).await {
        Ok(_) => Ok(true),
        // The API server reports another UID as an invalid change of an immutable field.
        Err(kube::Error::Api(status))
            if status.is_not_found()
                || status.is_conflict()
                || status.message.contains("metadata.uid") =>
        {
            Ok(false)
        }
        Err(error) => Err(error),
    }
}
