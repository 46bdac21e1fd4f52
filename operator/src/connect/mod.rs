//! The KafkaConnect controller, which runs Apache Kafka Connect in distributed mode.
//!
//! `objects.rs` builds the objects without I/O. `rest.rs` is the client for the REST API, which
//! native connectors serve too.

pub mod objects;
pub mod rest;

use crate::api::conditions::Condition;
use crate::api::validation::CONNECTS;
use crate::api::{KafkaConnect, KafkaConnectStatus};
use crate::cluster::Error;
use crate::controller::Reconciler;
use crate::dependent::Outcome;
use crate::object_key::ObjectKey;
use crate::report::HasConditions;
use crate::validation_cache::ValidationCache;
use crate::workload::{self, Workload, WorkloadContext};
use jiff::Timestamp;
use kube::runtime::controller::Action;
use rest::ConnectApi;
use std::sync::Arc;

/// Runs the controller until shutdown.
pub async fn run(context: Arc<WorkloadContext>) {
    let reconciler = ConnectReconciler {
        context: context.clone(),
        validation: ValidationCache::default(),
    };
    context.run(reconciler).await;
}

pub fn workload_of(connect: &KafkaConnect) -> Workload {
    Workload::new(connect, "connect", &connect.spec.template)
}

impl HasConditions for KafkaConnectStatus {
    fn conditions(&self) -> &[Condition] {
        &self.conditions
    }
}

struct ConnectReconciler {
    context: Arc<WorkloadContext>,
    validation: ValidationCache,
}

impl Reconciler<KafkaConnect> for ConnectReconciler {
    type Error = Error;

    async fn reconcile(&self, connect: &KafkaConnect) -> Result<Action, Error> {
        if connect.metadata.deletion_timestamp.is_some() {
            return Ok(Action::await_change());
        }
        let mut status = connect.status.clone().unwrap_or_default();
        let outcome = self
            .sync(connect, &mut status)
            .await
            .or_else(workload::to_outcome)?;
        status.observed_generation = connect.metadata.generation;
        let message = "all workers are ready";
        outcome.set_conditions(
            &mut status.conditions,
            message,
            status.observed_generation,
            Timestamp::now(),
        );
        self.context
            .runtime
            .reporter
            .report(connect, connect.status.as_ref(), &status)
            .await?;
        Ok(workload::requeue(&outcome))
    }

    fn is_transient(error: &Error) -> bool {
        workload::is_transient(error)
    }

    fn forget(&self, key: &ObjectKey) {
        self.validation.forget(key);
    }
}

impl ConnectReconciler {
    async fn sync(
        &self,
        connect: &KafkaConnect,
        status: &mut KafkaConnectStatus,
    ) -> Result<Outcome, Error> {
        let (context, spec, workload) = (&self.context, &connect.spec, &workload_of(connect));
        let access = context
            .kafka_access(
                workload,
                &spec.cluster_ref.key(connect),
                spec.user_ref.as_ref(),
            )
            .await?;
        let access = match context
            .check(connect, workload, &CONNECTS, &self.validation)
            .and(access)
        {
            Ok(access) => access,
            Err(outcome) => return Ok(outcome),
        };
        let password = rest::ensure_password(context, workload).await?;
        let inputs = format!(
            "{password} {}",
            context.access_version(workload, &access).await?
        );
        let (manifests, revision) = objects::build(
            &context.images,
            &context.operator_namespace,
            workload,
            spec,
            &access,
            &inputs,
        );
        context.sync(workload, &objects::KINDS, &manifests).await?;
        status.url = Some(rest::service_url(workload));
        let pods = context.pods(workload).await?;
        let ready = Vec::from_iter(
            pods.iter()
                .filter(|pod| pod.revision == revision)
                .filter_map(|pod| pod.address),
        );
        status.replicas = ready.len() as i32;
        let outcome = workload::rollout(&pods, &revision, spec.replicas);
        if outcome != Outcome::Ready {
            return Ok(outcome);
        }
        for address in ready {
            match ConnectApi::new(address, &password).plugins().await {
                Ok(plugins) => status.connector_plugins = plugins,
                Err(error) => {
                    return Ok(Outcome::waiting(
                        "Starting",
                        format!("a worker has not joined its group: {error}"),
                    ));
                }
            }
        }
        Ok(Outcome::Ready)
    }
}
