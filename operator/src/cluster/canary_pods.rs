//! Replaces a node's pod with one that has the change on trial.
//!
//! The StatefulSet keeps the template that worked, and would recreate the pod from it at once. The
//! operator therefore takes these steps:
//!
//! 1. It adds a finalizer to the old pod and deletes it. The broker shuts down as usual.
//! 2. Once the kubelet has stopped the pod, it removes the finalizer and creates the new pod.
//!
//! If the StatefulSet controller is faster in the second step, the node returns with the template
//! that worked, and the operator starts again. No outcome gives the change to another node.

use super::changes::ClusterState;
use super::context::ClusterReconciler;
use super::pod_annotations::patch_metadata;
use super::{Error, GuardedCluster};
use crate::apply::{check_creation, check_pod_creation};
use crate::dependent::find_cluster;
use crate::object_key::ObjectKey;
use crate::objects::{CANARY_ANNOTATION, CANARY_FINALIZER, ClusterPlan, served_listeners};
use crate::observed::{CLUSTER_LABEL, ClusterSnapshot, ObservedPod, TriggerQueue};
use crate::scope::WatchScope;
use futures_util::future::{Either, select};
use futures_util::{FutureExt as _, StreamExt as _};
use k8s_openapi::api::core::v1::Pod;
use kube::api::{Api, ApiResource, DynamicObject, ListParams, PostParams};
use kube::runtime::reflector::Store;
use kube::{Client, ResourceExt as _};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::pin::pin;
use std::time::Duration;

/// How many creations may overlap with the removal of the finalizer.
const MAX_EARLY_CREATIONS: usize = 10;
/// How long a reconcile waits for the watch to report the pod that it has created.
const WATCH_TIMEOUT: Duration = Duration::from_secs(5);
const WATCH_POLL_INTERVAL: Duration = Duration::from_millis(20);
const RELEASE_RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// Returns why the API server would refuse a canary's pod or routes, such as a missing
/// PriorityClass. A quota does not count, because the old pod still uses its part.
pub async fn find_refusal(
    client: &Client,
    plan: &ClusterPlan<'_>,
    id: i32,
    snapshot: &ClusterSnapshot,
) -> Result<Option<String>, Error> {
    let Some(pod) = plan.canary_pod(id, snapshot) else {
        return Ok(None);
    };
    let namespace = plan.namespace();

    let mut with_canary = plan.clone();
    with_canary.trial.canaries.insert(id);
    let current_routes = served_listeners::routes(plan, snapshot);
    let mut new_routes = served_listeners::routes(&with_canary, snapshot);
    new_routes.retain(|route| !current_routes.contains(route));

    let check = async {
        for route in &new_routes {
            check_creation(client, &namespace, route).await?;
        }
        check_pod_creation(client, &namespace, &pod).await
    };
    match check.await {
        Err(Error::Rejected { reason, .. }) if reason.contains("exceeded quota") => Ok(None),
        Err(error @ Error::Rejected { .. }) => Ok(Some(error.to_string())),
        result => result.map(|()| None),
    }
}

/// Marks a pod that is about to be deleted, so that it is replaced with the node `revision`.
/// Returns false if the pod is gone.
pub async fn reserve(
    client: &Client,
    namespace: &str,
    name: &str,
    pod: &ObservedPod,
    revision: &str,
) -> Result<bool, kube::Error> {
    let metadata = json!({
        "uid": pod.uid,
        "annotations": { (CANARY_ANNOTATION): revision },
        "finalizers": [CANARY_FINALIZER],
    });
    patch_metadata(client, namespace, name, metadata).await
}

/// Lets the StatefulSet recreate the reserved pods, except those of the `canaries`.
pub async fn release_others(
    client: &Client,
    namespace: &str,
    snapshot: &ClusterSnapshot,
    canaries: &BTreeSet<i32>,
) -> Result<(), kube::Error> {
    for (name, pod) in &snapshot.pods {
        if pod.has_canary_finalizer && !canaries.contains(&pod.id) {
            release(client, namespace, name, &pod.uid).await?;
        }
    }
    Ok(())
}

/// Releases all reserved pods when the operator is uninstalled. Returns their number.
pub async fn release_all(scope: &WatchScope) -> Result<usize, kube::Error> {
    let mut released = 0;
    for pods in scope.apis::<Pod>() {
        let listed = pods
            .list_metadata(&ListParams::default().labels(CLUSTER_LABEL))
            .await?;
        for pod in listed {
            if pod.finalizers().iter().any(|name| name == CANARY_FINALIZER) {
                let ObjectKey { namespace, name } = ObjectKey::of(&pod);
                let uid = pod.uid().unwrap_or_default();
                release(&scope.client, &namespace, &name, &uid).await?;
                released += 1;
            }
        }
    }
    Ok(released)
}

impl ClusterReconciler {
    /// Creates the pods of the canaries whose old pods have stopped. Returns what a canary waits
    /// for, if the API server refuses its pod.
    pub async fn create_canary_pods(
        &self,
        state: &ClusterState<'_>,
    ) -> Result<Option<String>, Error> {
        let ClusterState { plan, snapshot, .. } = *state;
        let key = ObjectKey::of(plan.cluster);

        for (name, old) in &snapshot.pods {
            let is_due = old.has_canary_finalizer
                && old.has_stopped
                && plan.trial.canaries.contains(&old.id);
            let Some(pod) = is_due.then(|| plan.canary_pod(old.id, snapshot)).flatten() else {
                continue;
            };

            // Kubernetes frees the quota of a stopped pod, so this check is exact.
            match check_pod_creation(&self.client, &key.namespace, &pod).await {
                Err(error @ Error::Rejected { .. }) => {
                    return Ok(Some(format!("broker {} cannot start: {error}", old.id)));
                }
                result => result?,
            }

            if replace(&self.client, &key.namespace, name, old, pod).await? {
                tracing::info!(cluster = %key, broker = old.id, "created the canary's pod");
            } else {
                tracing::info!(
                    cluster = %key,
                    broker = old.id,
                    "the StatefulSet has recreated the canary's pod; will replace it again"
                );
            }
            self.await_successor(&key, name, old).await;
        }
        Ok(None)
    }

    /// Without its pod in the cache, the next reconcile would take back the canary's Services.
    async fn await_successor(&self, cluster: &ObjectKey, name: &str, old: &ObservedPod) {
        let has_successor = || {
            let snapshot = self.observed.snapshot(cluster);
            snapshot
                .pods
                .get(name)
                .is_some_and(|pod| pod.uid != old.uid)
        };
        let poll = async {
            while !has_successor() {
                tokio::time::sleep(WATCH_POLL_INTERVAL).await;
            }
        };
        let _ = tokio::time::timeout(WATCH_TIMEOUT, poll).await;
    }

    /// Releases the reserved pods of each cluster in `changes` that is no longer reconciled. They
    /// would keep their volume claims and their namespace from being deleted.
    pub async fn release_orphaned_pods(
        &self,
        clusters: &Store<GuardedCluster>,
        changes: TriggerQueue,
    ) {
        let mut keys = pin!(changes.clone().stream());
        while let Some(key) = keys.next().await {
            let is_reconciled = find_cluster(clusters, &key).is_some_and(|cluster| {
                let parsed = cluster.0.as_ref();
                parsed.is_ok_and(|cluster| cluster.metadata.deletion_timestamp.is_none())
            });
            if is_reconciled {
                continue;
            }

            let snapshot = self.observed.snapshot(&key);
            let no_canaries = BTreeSet::new();
            let released = release_others(&self.client, &key.namespace, &snapshot, &no_canaries);
            if let Err(error) = released.await {
                tracing::warn!(cluster = %key, %error, "cannot release a pod; will retry");
                tokio::time::sleep(RELEASE_RETRY_INTERVAL).await;
                changes.add(key);
            }
        }
    }
}

/// Removes the old pod and creates `new`. Returns false if the StatefulSet controller was faster.
async fn replace(
    client: &Client,
    namespace: &str,
    name: &str,
    old: &ObservedPod,
    new: Value,
) -> Result<bool, Error> {
    let resource = ApiResource::erase::<Pod>(&());
    let pods: Api<DynamicObject> = Api::namespaced_with(client.clone(), namespace, &resource);
    let new = serde_json::from_value(new).map_err(kube::Error::SerdeError)?;
    let create = async || match pods.create(&PostParams::default(), &new).await {
        Ok(_) => Ok(true),
        Err(kube::Error::Api(status)) if status.is_already_exists() => Ok(false),
        Err(error) => Err(Error::for_object("Pod", name, error)),
    };

    // A creation that is already under way when the old pod goes is ahead of the controller's.
    let mut released = pin!(release(client, namespace, name, &old.uid).fuse());
    let mut is_released = false;
    for _ in 0..MAX_EARLY_CREATIONS {
        let is_created = match select(released.as_mut(), pin!(create())).await {
            Either::Left((result, creation)) => {
                result?;
                is_released = true;
                creation.await?
            }
            Either::Right((result, _)) => result?,
        };
        if is_created {
            return Ok(true);
        }
        if is_released {
            break;
        }
    }

    if !is_released {
        released.await?;
    }
    create().await
}

async fn release(
    client: &Client,
    namespace: &str,
    name: &str,
    uid: &str,
) -> Result<(), kube::Error> {
    let metadata = json!({
        "uid": uid,
        "annotations": { (CANARY_ANNOTATION): null },
        "$deleteFromPrimitiveList/finalizers": [CANARY_FINALIZER],
    });
    patch_metadata(client, namespace, name, metadata).await?;
    Ok(())
}
