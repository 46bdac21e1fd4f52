//! Handles a job that outlives its resource, after `kubectl delete --cascade=orphan` or a restore
//! from a backup.
//!
//! The JobManager's Deployment has a copy of the run in an annotation. A KafkaStream without a run
//! adopts that copy in the stage `Stopping`. The run does not continue, because Flink's restored
//! ConfigMaps may point to a checkpoint that is gone. The next run finds the latest snapshot.

use super::objects::{self, JOB_MANAGER, JobSettings};
use super::ownership::location;
use super::reconcile::StreamReconciler;
use crate::api::KafkaStream;
use crate::api::conditions::whole_seconds;
use crate::api::stream::{Run, Stage};
use crate::cluster::Error;
use crate::dependent::{Dependent as _, Outcome};
use crate::object_key::ObjectKey;
use crate::objects::{Manifest, names};
use crate::scope::merged_list;
use crate::workload::Workload;
use jiff::Timestamp;
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::ServiceAccount;
use kube::ResourceExt;
use kube::api::{Api, ListParams};
use kube::core::PartialObjectMeta;
use serde_json::json;

const RUN_ANNOTATION: &str = "millrace.dev/run";

/// Annotates the JobManager's Deployment. A ConfigMap would not do: pods are built from the copy,
/// so writing it must require the right to create pods.
pub fn record_run(mut deployment: Manifest, workload: &Workload, run: &Run) -> Manifest {
    let copy = Run {
        adopted_cluster_id: Some(objects::flink_cluster_id(workload, run)),
        ..run.clone()
    };
    deployment.body["metadata"]["annotations"][RUN_ANNOTATION] = json!(copy).to_string().into();
    deployment
}

fn recorded_run(deployment: &impl ResourceExt) -> Option<(Run, JobSettings)> {
    let run: Run = serde_json::from_str(deployment.annotations().get(RUN_ANNOTATION)?).ok()?;
    let settings = serde_json::from_str(&run.settings).ok()?;
    Some((run, settings))
}

impl StreamReconciler {
    /// Returns whether a resource was deleted with `--cascade=orphan`. The garbage collector
    /// removes its finalizer only after the owner references, so one of the two signs is present.
    pub(super) async fn is_orphaning(
        &self,
        stream: &KafkaStream,
        workload: &Workload,
    ) -> Result<bool, Error> {
        if stream.finalizers().iter().any(|name| name == "orphan") {
            return Ok(true);
        }
        // The ServiceAccount exists in every stage of a run.
        let client = self.context.client().clone();
        let api: Api<ServiceAccount> = Api::namespaced(client, &workload.key.namespace);
        let selected = ListParams::default().labels(&workload.selector());
        let accounts = api.list_metadata(&selected).await?;
        Ok(accounts.iter().any(|account| {
            account.name_any() == workload.name() && account.owner_references().is_empty()
        }))
    }

    /// Returns the run that an earlier resource left behind, or why it cannot be adopted.
    pub(super) async fn find_orphaned_run(
        &self,
        stream: &KafkaStream,
        workload: &Workload,
    ) -> Result<Option<Result<Run, Outcome>>, Error> {
        let apis: Vec<Api<PartialObjectMeta<Deployment>>> = self.context.runtime.scope.apis();
        let managed = format!("{}={}", names::MANAGED_BY_LABEL, names::MANAGER);
        let deployments = merged_list(&apis, &ListParams::default().labels(&managed)).await?;

        Ok(deployments.iter().find_map(|deployment| {
            if deployment
                .owner_references()
                .iter()
                .any(|owner| owner.uid != workload.owner.reference.uid)
            {
                return None;
            }
            let (run, settings) = recorded_run(deployment)?;
            let key = ObjectKey::of(deployment);
            let storage = location(&settings.checkpoints);

            let is_local = key.namespace == workload.key.namespace;
            let shares_objects =
                is_local && key.name == format!("{}-{JOB_MANAGER}", workload.name());
            let has_job_name = settings.name == stream.job_name();
            let shares_state =
                has_job_name && is_local && storage == location(&stream.spec.checkpoints);
            // A namespace without a grant must not be able to block the job with a forged copy.
            let shares_transactions = has_job_name
                && settings.cluster == stream.cluster_key().to_string()
                && (is_local || self.check_grant_to(&key.namespace, stream).is_ok());

            match (shares_objects, shares_state, shares_transactions) {
                (false, false, false) => None,
                (true, true, true) => Some(Ok(Run {
                    stage: Stage::Stopping,
                    since: whole_seconds(Timestamp::now()),
                    ..run
                })),
                _ => {
                    let message = format!(
                        "Deployment {key} still runs the job {} on KafkaCluster {} with its state \
                         in {storage}; apply its KafkaStream with the original name, clusterRef, \
                         jobName and checkpoints, or delete that job's Deployments",
                        settings.name, settings.cluster
                    );
                    Some(Err(Outcome::rejected("OrphanedJob", message)))
                }
            }
        }))
    }
}
