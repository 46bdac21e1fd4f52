//! Finds and labels the volume claims that a user has created, for example in a restore.
//!
//! A StatefulSet uses any claim with the right name, but the operator's watch sees only claims with
//! the cluster's label. A claim gets that label once a pod has shown what its volume holds.

use super::Error;
use super::identity::ClusterId;
use crate::api::KafkaCluster;
use crate::apply::merge_parameters;
use crate::objects::{CLUSTER_ID_ANNOTATION, names};
use crate::observed::{Claim, ClusterSnapshot, ObservedClaim, VolumeContent};
use kube::api::{Api, ListParams, Patch};
use kube::{Client, ResourceExt as _};
use serde_json::{Value, json};

/// Bounds the memory for the unrelated claims of a namespace.
const PAGE_SIZE: u32 = 200;

/// Adds the claims that are named like those of this cluster, and that the watch has not reported.
pub async fn add_unwatched(
    client: &Client,
    cluster: &KafkaCluster,
    snapshot: &mut ClusterSnapshot,
) -> Result<(), Error> {
    let api: Api<Claim> = Api::namespaced(client.clone(), &cluster.namespace().unwrap_or_default());
    let cluster_name = cluster.name_any();
    let pools = cluster.spec.effective_node_pools();
    let mut parameters = ListParams::default().limit(PAGE_SIZE);
    loop {
        let page = api.list(&parameters).await?;
        for claim in page.items {
            let name = claim.name_any();
            let Some(pool) = pool_of(&name, &cluster_name) else {
                continue;
            };
            // Another program's StatefulSet can use such names too, but it labels its claims.
            if claim.labels().is_empty() || pools.iter().any(|known| known.name == pool) {
                let claim = ObservedClaim {
                    cluster_id: None,
                    ..claim.into()
                };
                snapshot.claims.entry(name.clone()).or_insert(claim).pool = pool.to_owned();
            }
        }
        parameters.continue_token = page.metadata.continue_.filter(|token| !token.is_empty());
        if parameters.continue_token.is_none() {
            return Ok(());
        }
    }
}

/// Returns the node pool in a name of the form `data-<cluster>-<pool>-<broker>`.
fn pool_of<'a>(claim: &'a str, cluster: &str) -> Option<&'a str> {
    let rest = claim.strip_prefix(&names::claim(&names::node_pool(cluster, "")))?;
    let (pool, broker) = rest.split_once('-')?;
    broker.parse::<i32>().is_ok().then_some(pool)
}

/// Labels each claim whose content is known, and annotates it with the cluster ID of its volume.
pub async fn record_contents(
    client: &Client,
    cluster: &KafkaCluster,
    cluster_id: &ClusterId,
    snapshot: &ClusterSnapshot,
) -> Result<(), Error> {
    for (pod_name, pod) in snapshot.pods.iter().filter(|(_, pod)| !pod.is_terminating) {
        let id = match (cluster_id, &pod.volume) {
            (ClusterId::Inspected(id), Some(_))
            | (ClusterId::Known(_), Some(VolumeContent::Cluster(id))) => id,
            _ => continue,
        };
        let name = names::claim(pod_name);
        let claim = snapshot.claims.get(&name);
        if claim.is_some_and(|claim| claim.is_labeled && claim.cluster_id.as_ref() == Some(id)) {
            continue;
        }
        let metadata = json!({
            "labels": names::node_pool_selector(&cluster.name_any(), &pod.pool),
            "annotations": { (CLUSTER_ID_ANNOTATION): id },
        });
        let namespace = cluster.namespace().unwrap_or_default();
        patch(client, &namespace, &name, json!({ "metadata": metadata })).await?;
    }
    Ok(())
}

/// Hides the claims that have a node pool's labels but not a broker's name, such as a user's
/// clones.
pub fn hide_copies(cluster: &str, snapshot: &mut ClusterSnapshot) {
    snapshot
        .claims
        .retain(|name, claim| pool_of(name, cluster) == Some(&claim.pool));
}

/// Hides the claims with another cluster's data, so that they are neither expanded nor deleted.
/// Returns whether there are any.
pub fn hide_foreign(cluster_id: &ClusterId, snapshot: &mut ClusterSnapshot) -> bool {
    let count = snapshot.claims.len();
    if let ClusterId::Known(own) = cluster_id {
        snapshot.claims.retain(|_, claim| {
            claim.is_blank() || claim.cluster_id.as_ref().is_none_or(|id| id == own)
        });
    }
    snapshot.claims.len() < count
}

/// Sends a merge patch to a claim, unless it is gone.
pub async fn patch(client: &Client, namespace: &str, name: &str, body: Value) -> Result<(), Error> {
    let claims: Api<Claim> = Api::namespaced(client.clone(), namespace);
    let parameters = merge_parameters();
    match claims.patch(name, &parameters, &Patch::Merge(&body)).await {
        Ok(_) => Ok(()),
        Err(kube::Error::Api(status)) if status.is_not_found() => Ok(()),
        Err(error) => Err(Error::for_object("PersistentVolumeClaim", name, error)),
    }
}
