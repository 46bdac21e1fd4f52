//! Runs the Job that reports an image's feature levels, and reads its result.

use super::decide::{ImageReport, LevelRange};
use crate::apply::{DesiredObjects, ObjectApi, Owner, Pruning};
use crate::cluster::Error;
use crate::cluster::context::ClusterReconciler;
use crate::events::latest_warning;
use crate::objects::{ClusterPlan, Kind, Manifest, image_check};
use crate::workload::WorkloadPod;
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::core::v1::Pod;
use kube::api::{Api, ListParams};
use millrace_client::wire::features::MILLRACE_VERSION;
use std::collections::BTreeMap;

/// The time that a node autoscaler gets to make room for the pod.
const SCHEDULING_GRACE: SignedDuration = SignedDuration::from_mins(5);

impl ClusterReconciler {
    /// Starts the check of the requested image unless it has started, and returns its state.
    pub(super) async fn check_image(&self, plan: &ClusterPlan<'_>) -> Result<ImageReport, Error> {
        let owner = owner(plan);
        let job = image_check::build(plan);
        match self.sync_jobs(&owner, std::slice::from_ref(&job)).await {
            Err(error @ Error::Api(_)) => return Err(error),
            Err(error) => return Ok(ImageReport::Failed(error.to_string())),
            Ok(()) => {}
        }

        let api: Api<Pod> = Api::namespaced(self.client.clone(), &owner.namespace);
        let selected = ListParams::default().labels(&owner.selector());
        let mut pods = api.list(&selected).await?.into_iter();
        if let Some(report) = pods.find_map(|pod| read_report(pod, plan.requested_image())) {
            return Ok(report);
        }

        // Only an event tells that a quota or a policy has rejected the pod.
        let jobs = ObjectApi::new(&self.client, &owner, Kind::Job);
        let Some(uid) = jobs.get(&job.name).await?.and_then(|job| job.uid) else {
            return Ok(ImageReport::Pending);
        };
        let warning = latest_warning(&self.client, &owner.namespace, &uid).await;
        Ok(warning.map_or(ImageReport::Pending, ImageReport::Failed))
    }

    pub(super) async fn delete_image_checks(&self, plan: &ClusterPlan<'_>) -> Result<(), Error> {
        self.sync_jobs(&owner(plan), &[]).await
    }

    async fn sync_jobs(&self, owner: &Owner, manifests: &[Manifest]) -> Result<(), Error> {
        let desired = DesiredObjects {
            kinds: &[Kind::Job],
            manifests,
            pruning: Pruning::AllExcept(&[]),
            watched: None,
        };
        self.applier.sync(owner, &desired).await?;
        Ok(())
    }
}

fn owner(plan: &ClusterPlan<'_>) -> Owner {
    Owner::new(plan.cluster, image_check::labels(&plan.name()))
}

/// Returns `None` if the pod checks another image, or was evicted without a result.
fn read_report(pod: Pod, image: &str) -> Option<ImageReport> {
    let report = output(&pod).map(parse);
    let may_get_node = may_get_node(&pod);
    let pod = WorkloadPod::from(pod);
    if pod.revision != image || pod.is_terminating {
        return None;
    }
    if report.is_some() || pod.has_ended {
        return report;
    }
    Some(match pod.describe_problem() {
        None => ImageReport::Pending,
        Some(cause) if may_get_node => ImageReport::Unscheduled(cause),
        Some(cause) => ImageReport::Failed(cause),
    })
}

fn may_get_node(pod: &Pod) -> bool {
    let has_node = pod
        .spec
        .as_ref()
        .is_some_and(|spec| spec.node_name.is_some());
    let created_at = pod.metadata.creation_timestamp.as_ref();
    !has_node
        && created_at.is_some_and(|at| Timestamp::now().duration_since(at.0) < SCHEDULING_GRACE)
}

/// Returns the message of a successful check. The pod's phase is not used, because an injected
/// sidecar can keep the pod running.
fn output(pod: &Pod) -> Option<&str> {
    let mut containers = pod.status.as_ref()?.container_statuses.iter().flatten();
    let check = containers.find(|container| container.name == image_check::COMPONENT)?;
    let exit = check.state.as_ref()?.terminated.as_ref()?;
    (exit.exit_code == 0).then(|| exit.message.as_deref().unwrap_or_default())
}

fn parse(output: &str) -> ImageReport {
    let features: BTreeMap<String, LevelRange> = serde_json::from_str(output).unwrap_or_default();
    match features.get(MILLRACE_VERSION.name) {
        Some(levels) => ImageReport::Supports(*levels),
        None => ImageReport::Failed("`millrace features` reported no levels".to_owned()),
    }
}
