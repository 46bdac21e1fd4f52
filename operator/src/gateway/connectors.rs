//! Finds the Connect APIs that the console shows: one for each KafkaConnect and each native
//! KafkaConnector of the cluster.
//!
//! Only the cluster's own namespace is searched. The password of a Connect API allows running
//! connectors with that namespace's Secrets, so it must not be copied into another namespace.

use crate::api::{KafkaConnect, KafkaConnector};
use crate::cluster::Error;
use crate::connect::rest;
use crate::object_key::ObjectKey;
use crate::objects::render_properties;
use crate::workload::{Workload, WorkloadContext};
use crate::{connect, connector};
use kube::Resource;
use kube::api::{Api, ListParams};
use kube::core::{DeserializeGuard, NamespaceResourceScope};
use serde::de::DeserializeOwned;
use std::collections::BTreeMap;
use std::fmt::Debug;

/// The most resources of each kind that are read.
const MAX_RESOURCES: u32 = 200;

/// Returns the content of the gateway's `connect.file`.
pub async fn settings(context: &WorkloadContext, cluster: &ObjectKey) -> Result<String, Error> {
    let connects = list(context, &cluster.namespace).await?;
    let connectors = list(context, &cluster.namespace).await?;
    let mut all = BTreeMap::new();
    for workload in of_cluster(cluster, &connects, &connectors) {
        let store = workload.secrets(context.client());
        let secret = store.read(&rest::password_secret(&workload)).await?;
        if let Some(password) = secret.as_ref().and_then(rest::password_in) {
            all.extend(entry(&workload, password));
        }
    }
    Ok(render_properties(&all))
}

pub(super) fn of_cluster(
    cluster: &ObjectKey,
    connects: &[KafkaConnect],
    connectors: &[KafkaConnector],
) -> Vec<Workload> {
    let connects = connects
        .iter()
        .filter(|it| it.spec.cluster_ref.key(*it) == *cluster);
    let connectors = connectors.iter().filter(|it| {
        let reference = it.spec.cluster_ref.as_ref();
        reference.is_some_and(|reference| reference.key(*it) == *cluster)
    });
    let connects = connects.map(connect::workload_of);
    connects
        .chain(connectors.map(connector::workload_of))
        .collect()
}

/// An entry is read-only, because the operator would undo a change made in the console.
pub(super) fn entry(workload: &Workload, password: String) -> [(String, String); 4] {
    [
        ("url", rest::service_url(workload)),
        ("username", rest::USER.to_owned()),
        ("password", password),
        ("read.only", "true".to_owned()),
    ]
    .map(|(name, value)| (format!("connect.{}.{name}", workload.name()), value))
}

/// Skips the objects that cannot be parsed, which their own controllers report.
async fn list<K>(context: &WorkloadContext, namespace: &str) -> Result<Vec<K>, Error>
where
    K: Resource<DynamicType = (), Scope = NamespaceResourceScope>,
    K: Clone + Debug + DeserializeOwned,
{
    let api: Api<DeserializeGuard<K>> = Api::namespaced(context.client().clone(), namespace);
    let found = api
        .list(&ListParams::default().limit(MAX_RESOURCES))
        .await?;
    Ok(found.into_iter().filter_map(|it| it.0.ok()).collect())
}
