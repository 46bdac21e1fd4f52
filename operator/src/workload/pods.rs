//! Reads the pods of a resource, and explains why one is not running.

use super::{Workload, WorkloadContext};
use crate::cluster::Error;
use crate::objects::names;
use k8s_openapi::api::batch::v1::{Job, JobStatus};
use k8s_openapi::api::core::v1::{ContainerStateTerminated, ContainerStatus, Pod};
use kube::ResourceExt as _;
use kube::api::{Api, ListParams};
use std::net::IpAddr;

/// Holds a hash of what the pod was created for.
const REVISION_ANNOTATION: &str = "millrace.dev/revision";

#[derive(Clone, Debug, Default)]
pub struct WorkloadPod {
    pub name: String,
    pub uid: String,
    pub component: String,
    pub revision: String,
    pub is_terminating: bool,
    /// `Some` while the pod is ready.
    pub address: Option<IpAddr>,
    pub has_succeeded: bool,
    /// All containers have ended for good, as in an evicted pod.
    pub has_ended: bool,
    /// The last error of a container that is not ready, or why the pod cannot start.
    pub problem: Option<String>,
    /// The code with which a container other than an init container last ended.
    pub exit_code: Option<i32>,
}

impl WorkloadPod {
    /// Returns `problem` after the pod's name.
    pub fn describe_problem(&self) -> Option<String> {
        Some(format!("pod {}: {}", self.name, self.problem.as_ref()?))
    }

    /// Returns the fields of a pod template that set `revision`.
    pub fn revision_metadata(revision: &str) -> serde_json::Value {
        serde_json::json!({ "annotations": { REVISION_ANNOTATION: revision } })
    }
}

impl WorkloadContext {
    /// A Job remembers its success when its pod is gone, for example after a node was drained.
    pub async fn has_job_succeeded(
        &self,
        workload: &Workload,
        component: &str,
        revision: &str,
    ) -> Result<bool, Error> {
        let jobs = self.job_statuses(workload, component, revision).await?;
        Ok(jobs.iter().any(|job| job.succeeded > Some(0)))
    }

    /// Returns the status of each Job whose pods have the given component and revision.
    pub async fn job_statuses(
        &self,
        workload: &Workload,
        component: &str,
        revision: &str,
    ) -> Result<Vec<JobStatus>, Error> {
        let api: Api<Job> = Api::namespaced(self.client().clone(), &workload.key.namespace);
        let jobs = api
            .list(&ListParams::default().labels(&workload.selector()))
            .await?;
        let statuses = jobs.into_iter().filter_map(|job| {
            let pod = WorkloadPod::from(Pod {
                metadata: job.spec?.template.metadata?,
                ..Pod::default()
            });
            let is_match = pod.component == component && pod.revision == revision;
            is_match.then_some(job.status.unwrap_or_default())
        });
        Ok(statuses.collect())
    }

    pub async fn pods(&self, workload: &Workload) -> Result<Vec<WorkloadPod>, Error> {
        let api: Api<Pod> = Api::namespaced(self.client().clone(), &workload.key.namespace);
        let pods = api
            .list(&ListParams::default().labels(&workload.selector()))
            .await?;
        Ok(pods.into_iter().map(WorkloadPod::from).collect())
    }
}

impl From<Pod> for WorkloadPod {
    fn from(mut pod: Pod) -> WorkloadPod {
        let status = pod.status.take().unwrap_or_default();
        let condition = |kind: &str| {
            status
                .conditions
                .iter()
                .flatten()
                .find(|it| it.type_ == kind)
        };
        let is_terminating = pod.metadata.deletion_timestamp.is_some();
        let is_ready = !is_terminating && condition("Ready").is_some_and(|it| it.status == "True");

        let containers = [&status.init_container_statuses, &status.container_statuses];
        let problem = containers
            .into_iter()
            .flatten()
            .flatten()
            .find_map(container_problem);
        let phase = status.phase.as_deref();

        WorkloadPod {
            name: pod.name_any(),
            uid: pod.uid().unwrap_or_default(),
            component: pod
                .labels()
                .get(names::COMPONENT_LABEL)
                .cloned()
                .unwrap_or_default(),
            revision: pod
                .annotations()
                .get(REVISION_ANNOTATION)
                .cloned()
                .unwrap_or_default(),
            is_terminating,
            address: status
                .pod_ip
                .as_ref()
                .filter(|_| is_ready)
                .and_then(|ip| ip.parse().ok()),
            has_succeeded: phase == Some("Succeeded"),
            has_ended: matches!(phase, Some("Succeeded" | "Failed")),
            problem: problem
                .or_else(|| condition("PodScheduled")?.message.clone())
                .filter(|_| !is_terminating),
            exit_code: (status.container_statuses.iter().flatten())
                .find_map(last_termination)
                .map(|ended| ended.exit_code),
        }
    }
}

fn last_termination(container: &ContainerStatus) -> Option<&ContainerStateTerminated> {
    let mut states = container.state.iter().chain(&container.last_state);
    states.find_map(|state| state.terminated.as_ref())
}

fn container_problem(container: &ContainerStatus) -> Option<String> {
    let state = container.state.as_ref().filter(|_| !container.ready)?;
    match last_termination(container) {
        Some(ended) if ended.exit_code == 0 => None,
        Some(ended) => Some(match (ended.reason.as_deref(), &ended.message) {
            (Some("OOMKilled"), _) => "the container exceeded its memory limit".to_owned(),
            (_, Some(message)) => message.trim().to_owned(),
            (_, None) => format!("the container exited with status {}", ended.exit_code),
        }),
        None => state.waiting.as_ref()?.message.clone(),
    }
}
