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
use crate::apply::{check_pod_creation, check_replacement};
use crate::dependent::find_cluster;
use crate::object_key::ObjectKey;
use crate::objects::{CANARY_ANNOTATION, CANARY_FINALIZER, ClusterPlan, served_listeners};
use crate::observed::{
    CLUSTER_LABEL, CONTROLLER_REVISION_LABEL, ClusterSnapshot, ObservedPod, TriggerQueue,
};
use crate::scope::WatchScope;
use futures_util::StreamExt as _;
use k8s_openapi::api::core::v1::Pod;
use kube::api::{Api, ApiResource, DynamicObject, ListParams, PostParams};
use kube::runtime::reflector::Store;
use kube::{Client, ResourceExt as _};
use serde_json::json;
use std::collections::BTreeSet;
use std::pin::pin;
use std::time::Duration;

/// How often a canary's pod is created while Kubernetes has yet to free the old pod's quota.
const MAX_QUOTA_ATTEMPTS: usize = 40;
const QUOTA_RETRY_INTERVAL: Duration = Duration::from_millis(50);
/// How long a reconcile waits for the watch to report the pod that it has created.
const WATCH_TIMEOUT: Duration = Duration::from_secs(5);
const WATCH_POLL_INTERVAL: Duration = Duration::from_millis(20);
const RELEASE_RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// Returns why the API server would refuse a canary's pod, Services or routes, such as a missing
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
    let current = served_listeners::listener_objects(plan, snapshot);
    let mut changed = served_listeners::listener_objects(&with_canary, snapshot);
    changed.retain(|object| !current.contains(object));

    let check = async {
        for object in &changed {
            check_replacement(client, &namespace, object).await?;
        }
        check_pod_creation(client, &namespace, &pod).await
    };
    match check.await {
        Err(error) if exceeds_quota(&error) => Ok(None),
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

/// Labels the canaries whose template has reached their StatefulSet as it labels its own pods.
/// Otherwise its status would never show a finished update, which common alerts watch for.
pub async fn label_passed(
    client: &Client,
    namespace: &str,
    snapshot: &ClusterSnapshot,
) -> Result<(), kube::Error> {
    for (name, pod) in &snapshot.pods {
        if pod.canary_revision.is_some()
            && !pod.has_controller_revision
            && let Some((_, set)) = snapshot.set_of(&pod.pool)
            && set.is_generation_observed
            && set.revision == pod.revision
            && let Some(revision) = &set.controller_revision
        {
            let labels = json!({ (CONTROLLER_REVISION_LABEL): revision });
            let metadata = json!({ "uid": pod.uid, "labels": labels });
            patch_metadata(client, namespace, name, metadata).await?;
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

            // Kubernetes frees the quota of a stopped pod, except in the count of pod objects.
            match check_pod_creation(&self.client, &key.namespace, &pod).await {
                Err(Error::Rejected { reason, .. })
                    if reason.contains("requested: count/pods=1,") => {}
                Err(error @ Error::Rejected { .. }) => {
                    return Ok(Some(format!("broker {} cannot start: {error}", old.id)));
                }
                result => result?,
            }

            let pod = serde_json::from_value(pod).map_err(kube::Error::SerdeError)?;
            release(&self.client, &key.namespace, name, &old.uid).await?;
            self.create_pod(&key, &pod, &old.uid).await?;
        }
        Ok(None)
    }

    /// Creates the pod of a canary that has none. Returns the cause if the API server refuses it.
    pub async fn create_missing_canary(
        &self,
        plan: &ClusterPlan<'_>,
        id: i32,
        snapshot: &ClusterSnapshot,
    ) -> Result<Option<String>, Error> {
        let Some(pod) = plan.canary_pod(id, snapshot) else {
            return Ok(None);
        };
        let pod = serde_json::from_value(pod).map_err(kube::Error::SerdeError)?;

        match self
            .create_pod(&ObjectKey::of(plan.cluster), &pod, "")
            .await
        {
            Err(error @ Error::Rejected { .. }) => Ok(Some(error.to_string())),
            result => result.map(|()| None),
        }
    }

    /// Creates a canary's pod unless the StatefulSet controller is faster, and waits for the watch.
    /// Without the pod in the cache, the next reconcile would take back the canary's Services.
    async fn create_pod(
        &self,
        cluster: &ObjectKey,
        pod: &DynamicObject,
        old_uid: &str,
    ) -> Result<(), Error> {
        let name = pod.name_any();
        if create(&self.client, &cluster.namespace, pod).await? {
            tracing::info!(%cluster, pod = name, "created the canary's pod");
        } else {
            tracing::info!(
                %cluster,
                pod = name,
                "the StatefulSet has recreated the canary's pod; will replace it again"
            );
        }

        let is_cached = || {
            let snapshot = self.observed.snapshot(cluster);
            snapshot
                .pods
                .get(&name)
                .is_some_and(|pod| pod.uid != old_uid)
        };
        let poll = async {
            while !is_cached() {
                tokio::time::sleep(WATCH_POLL_INTERVAL).await;
            }
        };
        let _ = tokio::time::timeout(WATCH_TIMEOUT, poll).await;
        Ok(())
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

/// Returns false if a pod of that name exists.
async fn create(client: &Client, namespace: &str, pod: &DynamicObject) -> Result<bool, Error> {
    let resource = ApiResource::erase::<Pod>(&());
    let pods: Api<DynamicObject> = Api::namespaced_with(client.clone(), namespace, &resource);

    let mut attempts = 0;
    loop {
        let error = match pods.create(&PostParams::default(), pod).await {
            Ok(_) => return Ok(true),
            Err(kube::Error::Api(status)) if status.is_already_exists() => return Ok(false),
            Err(error) => Error::for_object("Pod", &pod.name_any(), error),
        };

        attempts += 1;
        if attempts == MAX_QUOTA_ATTEMPTS || !exceeds_quota(&error) {
            return Err(error);
        }
        tokio::time::sleep(QUOTA_RETRY_INTERVAL).await;
    }
}

fn exceeds_quota(error: &Error) -> bool {
    matches!(error, Error::Rejected { reason, .. } if reason.contains("exceeded quota"))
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
