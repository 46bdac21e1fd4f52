//! Reconciles the gateway of one KafkaCluster.
//!
//! **Invariant:** `status.gateway` is written before the first object is created, and removed after
//! the last one is deleted. Only a restore breaks this rule, so a cluster without a gateway is
//! searched for remaining objects once, and then costs no requests.

use super::plan::{self, GatewayPlan, REGISTRY_PORT, REST_PORT};
use super::secret::{self, GatewaySecret, SecretInputs};
use super::{connectors, http_route, objects};
use crate::api::KafkaCluster;
use crate::api::conditions::Condition;
use crate::api::gateway::{Gateway, GatewayStatus};
use crate::api::validation::CLUSTERS;
use crate::cluster::Error;
use crate::controller::{Failure, Reconciler};
use crate::dependent::Outcome;
use crate::object_key::ObjectKey;
use crate::objects::Kind;
use crate::pki::Certificate;
use crate::report::{HasConditions, StatusReporter};
use crate::route_status;
use crate::scheduler::Action;
use crate::schema;
use crate::secrets::{self, SecretData};
use crate::validation_cache::ValidationCache;
use crate::workload::{self, Interruption, WorkloadContext};
use jiff::Timestamp;
use parking_lot::Mutex;
use serde::Serialize;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Server-side apply keeps the status fields of different managers apart.
const STATUS_MANAGER: &str = "millrace-operator-gateway";

/// The part of a cluster's status that this controller owns.
#[derive(PartialEq, Serialize)]
struct OwnStatus {
    #[serde(skip_serializing_if = "Option::is_none")]
    gateway: Option<GatewayStatus>,
}

impl HasConditions for OwnStatus {
    fn conditions(&self) -> &[Condition] {
        self.gateway.as_ref().map_or(&[], |it| &it.conditions)
    }
}

pub struct GatewayReconciler {
    context: Arc<WorkloadContext>,
    reporter: StatusReporter,
    kinds: Vec<Kind>,
    validation: ValidationCache,
    /// The clusters that have been searched for the objects of a removed gateway.
    searched: Mutex<BTreeSet<ObjectKey>>,
}

impl Reconciler<KafkaCluster> for GatewayReconciler {
    type Error = Error;

    async fn reconcile(&self, cluster: &KafkaCluster) -> Result<Action, Error> {
        if cluster.metadata.deletion_timestamp.is_some() || cluster.spec.paused {
            return Ok(Action::await_change());
        }
        let mut status = cluster.gateway_status().cloned().unwrap_or_default();
        let outcome = match (&cluster.spec.gateway, cluster.gateway_status()) {
            (None, None) if self.searched.lock().contains(&ObjectKey::of(cluster)) => {
                return Ok(Action::await_change());
            }
            (None, _) => {
                self.remove(cluster).await?;
                self.searched.lock().insert(ObjectKey::of(cluster));
                return Ok(Action::await_change());
            }
            (Some(_), None) => Outcome::waiting("Creating", "creating the objects"),
            (Some(spec), Some(_)) => match self.sync(cluster, spec, &mut status).await {
                Ok(outcome) | Err(Interruption::Report(outcome)) => outcome,
                Err(Interruption::Retry(error)) => return Err(error),
            },
        };
        let action = workload::requeue(&outcome);
        self.report_outcome(cluster, status, outcome).await?;
        Ok(action)
    }

    fn is_transient(error: &Error) -> bool {
        workload::is_transient(error)
    }

    async fn report_failure(
        &self,
        cluster: &KafkaCluster,
        failure: &Failure<Error>,
    ) -> Result<(), Error> {
        let status = cluster.gateway_status().cloned().unwrap_or_default();
        self.report_outcome(cluster, status, Outcome::failing(failure))
            .await?;
        Ok(())
    }

    fn forget(&self, key: &ObjectKey) {
        self.validation.forget(key);
        self.searched.lock().remove(key);
    }
}

impl GatewayReconciler {
    pub fn new(context: Arc<WorkloadContext>, has_pod_monitors: bool) -> GatewayReconciler {
        let mut kinds = objects::KINDS.to_vec();
        kinds.retain(|kind| has_pod_monitors || *kind != Kind::PodMonitor);
        GatewayReconciler {
            reporter: context.runtime.reporter.with_manager(STATUS_MANAGER),
            context,
            kinds,
            validation: ValidationCache::default(),
            searched: Mutex::default(),
        }
    }

    async fn sync(
        &self,
        cluster: &KafkaCluster,
        spec: &Gateway,
        status: &mut GatewayStatus,
    ) -> Result<Outcome, Interruption> {
        let context = &self.context;
        let workload = &plan::workload_of(cluster);
        let pods = context.pods(workload).await?;
        status.ready_replicas = pods.iter().filter(|pod| pod.address.is_some()).count() as i32;
        context.check(cluster, workload, &CLUSTERS, &self.validation)?;
        let plan = &GatewayPlan::new(cluster, spec, context.user_ids, &context.operator_namespace)?;
        let secret = match self.write_secret(plan).await {
            // The Secret may lack the user's credentials. All other objects stay as they are.
            Err(Interruption::Report(outcome)) => {
                if let Some(user) = objects::registry_user(plan) {
                    context.sync(workload, &[Kind::KafkaUser], &[user]).await?;
                }
                return Ok(outcome);
            }
            result => result?,
        };
        let image = &context.images.gateway_image;
        let (mut manifests, revision) = objects::build(plan, image, &secret.version());
        manifests.extend(http_route::build(plan, &secret.trusted));
        let synced = context.sync(workload, &self.kinds, &manifests).await;

        // The pods serve despite a rejected route, but another owner's Service is never published.
        if matches!(synced, Ok(()) | Err(Error::Rejected { .. })) {
            let url = |port| plan.url(&workload.name(), port);
            status.url = Some(url(REST_PORT));
            status.schema_registry_url = spec.schema_registry.then(|| url(REGISTRY_PORT));
            status.certificates = secret.trusted.chunks(1).map(Certificate::to_pem).collect();
        }
        synced?;

        let outcome = context
            .rollout(workload, &pods, &revision, spec.replicas)
            .await;
        if !matches!(outcome, Outcome::Ready) {
            return Ok(outcome);
        }
        let client = context.client();
        let problem =
            route_status::find_problem(client, &workload.owner, Kind::HttpRoute, &manifests)
                .await?;
        Ok(problem.map_or(outcome, |message| {
            Outcome::waiting("RouteNotAccepted", message)
        }))
    }

    async fn write_secret(&self, plan: &GatewayPlan<'_>) -> Result<GatewaySecret, Interruption> {
        let workload = &plan.workload;
        let store = workload.secrets(self.context.client());
        let mut sources = BTreeMap::new();
        for name in secret::source_names(plan) {
            sources.extend(store.read(&name).await?.map(|data| (name, data)));
        }
        let current = store.read_owned(&plan::secret_name(workload)).await?;
        let inputs = SecretInputs {
            plan,
            sources: &sources,
            current: &current.data,
            connect_settings: connectors::settings(&self.context, &workload.key).await?,
            now: Timestamp::now(),
        };
        let secret = inputs.build()?;
        store
            .write(&current, &secret.data, Default::default())
            .await?;
        Ok(secret)
    }

    /// The schemas stay in their topic. The operator never deletes Secrets, so it empties its own.
    async fn remove(&self, cluster: &KafkaCluster) -> Result<(), Error> {
        let workload = &plan::workload_of(cluster);
        let kinds = Vec::from_iter(self.kinds.iter().rev().copied());
        self.context.sync(workload, &kinds, &[]).await?;
        let login = &schema::login_workload(cluster);
        self.context.sync(login, &[Kind::KafkaUser], &[]).await?;

        let store = workload.secrets(self.context.client());
        match store.read_owned(&plan::secret_name(workload)).await {
            Ok(current) if !current.data.is_empty() => {
                store
                    .write(&current, &SecretData::new(), Default::default())
                    .await?;
            }
            Ok(_)
            | Err(secrets::Error::NotOwned { .. } | secrets::Error::PendingDeletion { .. }) => {}
            Err(error) => return Err(error.into()),
        }
        self.report(cluster, None).await
    }

    async fn report_outcome(
        &self,
        cluster: &KafkaCluster,
        mut status: GatewayStatus,
        mut outcome: Outcome,
    ) -> Result<(), Error> {
        // The messages also become events of the cluster, next to those about the brokers.
        if let Outcome::Waiting { message, .. } | Outcome::Rejected { message, .. } = &mut outcome {
            message.insert_str(0, "gateway: ");
        }
        outcome.set_conditions(
            &mut status.conditions,
            "gateway: all pods are ready",
            cluster.metadata.generation,
            Timestamp::now(),
        );
        self.report(cluster, Some(status)).await
    }

    async fn report(
        &self,
        cluster: &KafkaCluster,
        gateway: Option<GatewayStatus>,
    ) -> Result<(), Error> {
        let before = OwnStatus {
            gateway: cluster.gateway_status().cloned(),
        };
        let status = OwnStatus { gateway };
        let reported = (self.reporter).report(cluster, Some(&before), &status);
        Ok(reported.await?)
    }
}
