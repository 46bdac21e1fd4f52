//! Decides whether a resource's pods run its current spec, and finds out why they do not.
//!
//! A pod's status shows a failed image pull, a crash and a lack of nodes. A failed mount or probe
//! appears only in the pod's events. A pod that a quota or an admission controller rejects does not
//! exist, so only its Deployment or Job has the cause.

use super::{Workload, WorkloadContext, WorkloadPod};
use crate::dependent::Outcome;
use crate::events::latest_warning;
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::batch::v1::Job;
use kube::ResourceExt as _;
use kube::api::{Api, ListParams};

/// The most pods whose events one reconcile reads.
const MAX_INSPECTED_PODS: usize = 3;

impl WorkloadContext {
    /// Returns `Ready` once all pods have the revision and are ready.
    pub async fn rollout(
        &self,
        workload: &Workload,
        pods: &[WorkloadPod],
        revision: &str,
        replicas: i32,
    ) -> Outcome {
        let (current, outdated): (Vec<_>, Vec<_>) = pods
            .iter()
            .filter(|pod| !pod.has_ended)
            .partition(|pod| pod.revision == revision);
        if let Some(problem) = current.iter().find_map(|pod| pod.describe_problem()) {
            return Outcome::rejected("PodFailed", problem);
        }
        let ready = current.iter().filter(|pod| pod.address.is_some()).count();
        if ready == replicas as usize && ready == current.len() && outdated.is_empty() {
            return Outcome::Ready;
        }
        let mut message = format!("{ready} of {replicas} pods are ready with the current spec");
        if let Some(cause) = self.deployment_problem(workload, &current).await {
            message = format!("{message}; {cause}");
        }
        Outcome::waiting("Starting", message)
    }

    /// Returns why one of the resource's Deployments lacks a pod, or one of `pods` is not ready.
    pub async fn deployment_problem(
        &self,
        workload: &Workload,
        pods: &[&WorkloadPod],
    ) -> Option<String> {
        if let Some(problem) = self.pod_problem(workload, pods).await {
            return Some(problem);
        }
        let api: Api<Deployment> = Api::namespaced(self.client().clone(), &workload.key.namespace);
        let selected = ListParams::default().labels(&workload.selector());
        api.list(&selected)
            .await
            .ok()?
            .into_iter()
            .filter_map(|deployment| deployment.status?.conditions)
            .flatten()
            .find(|condition| condition.type_ == "ReplicaFailure" && condition.status == "True")?
            .message
    }

    /// Returns why the resource's only Job has no pod, or why its `pods` do not start.
    pub async fn job_problem(&self, workload: &Workload, pods: &[&WorkloadPod]) -> Option<String> {
        if !pods.is_empty() {
            return self.pod_problem(workload, pods).await;
        }
        let namespace = &workload.key.namespace;
        let api: Api<Job> = Api::namespaced(self.client().clone(), namespace);
        let selected = ListParams::default().labels(&workload.selector());
        let job = api.list_metadata(&selected).await.ok()?.items.pop()?;
        latest_warning(self.client(), namespace, &job.uid()?).await
    }

    async fn pod_problem(&self, workload: &Workload, pods: &[&WorkloadPod]) -> Option<String> {
        if let Some(problem) = pods.iter().find_map(|pod| pod.describe_problem()) {
            return Some(problem);
        }
        let mut unready = pods.to_vec();
        unready.retain(|pod| pod.address.is_none() && !pod.is_terminating);
        unready.truncate(MAX_INSPECTED_PODS);
        for pod in unready {
            let warning = latest_warning(self.client(), &workload.key.namespace, &pod.uid).await;
            if let Some(warning) = warning {
                return Some(format!("pod {}: {warning}", pod.name));
            }
        }
        None
    }
}
