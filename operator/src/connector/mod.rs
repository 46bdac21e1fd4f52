//! The KafkaConnector controller.
//!
//! `native.rs` deploys a connector in its own pods, and `hosted.rs` submits one to a KafkaConnect.
//! Both result in REST endpoints, through which `control.rs` manages the connector's state in the
//! same way. `settings.rs` resolves the references to Secrets, and `lag.rs` decides when a sink's
//! lag is written to the status.

mod control;
mod hosted;
mod lag;
mod native;
mod settings;

use crate::api::conditions::Condition;
use crate::api::validation::CONNECTORS;
use crate::api::{KafkaConnector, KafkaConnectorStatus};
use crate::connect::rest::ConnectApi;
use crate::controller::{Failure, Reconciler};
use crate::dependent::{Outcome, finalizer};
use crate::object_key::ObjectKey;
use crate::report::HasConditions;
use crate::scheduler::Action;
use crate::validation_cache::ValidationCache;
use crate::workload::{
    self, Interruption, Workload, WorkloadContext, WorkloadPod, WorkloadResource,
};
use crate::{cluster, http};
use jiff::Timestamp;
use std::sync::Arc;

/// Runs the controller until shutdown.
pub async fn run(context: Arc<WorkloadContext>) {
    let reconciler = ConnectorReconciler {
        context: context.clone(),
        validation: ValidationCache::default(),
    };
    context.run(|_| reconciler).await;
}

pub fn workload_of(connector: &KafkaConnector) -> Workload {
    let template = connector.spec.template.clone().unwrap_or_default();
    Workload::new(connector, "connector", &template)
}

/// Where a connector runs.
struct Deployment {
    /// The connector's name in the REST API.
    name: String,
    /// One for each native pod, or one for a whole KafkaConnect. Each has the name of its pod.
    endpoints: Vec<(String, ConnectApi)>,
    pods: Vec<WorkloadPod>,
    /// Whether the current spec is what runs.
    outcome: Outcome,
}

type Step<T> = Result<T, Interruption>;

impl From<http::Error> for Interruption {
    fn from(error: http::Error) -> Interruption {
        Outcome::waiting(
            "WorkerUnavailable",
            format!("the worker's REST API failed: {error}"),
        )
        .into()
    }
}

impl WorkloadResource for KafkaConnector {
    fn ready_message(&self, _: &KafkaConnectorStatus) -> String {
        let state = self.spec.state.api_name().to_lowercase();
        format!("the connector is {state}")
    }

    fn outcome_fields(
        status: &mut KafkaConnectorStatus,
    ) -> (&mut Option<i64>, &mut Vec<Condition>) {
        (&mut status.observed_generation, &mut status.conditions)
    }
}

impl HasConditions for KafkaConnectorStatus {
    fn conditions(&self) -> &[Condition] {
        &self.conditions
    }
}

struct ConnectorReconciler {
    context: Arc<WorkloadContext>,
    validation: ValidationCache,
}

impl Reconciler<KafkaConnector> for ConnectorReconciler {
    type Error = cluster::Error;

    async fn reconcile(&self, connector: &KafkaConnector) -> Result<Action, cluster::Error> {
        let is_deleted = connector.metadata.deletion_timestamp.is_some();
        let set_finalizer = async |is_present| {
            finalizer::set_present::<KafkaConnector>(self.context.client(), connector, is_present)
                .await?;
            Ok(Action::await_change())
        };
        let mut status = connector.status.clone().unwrap_or_default();
        // Kubernetes deletes the pods of a native connector, which therefore needs no finalizer.
        let result = match (
            is_deleted,
            finalizer::is_present::<KafkaConnector>(connector),
        ) {
            (true, false) => return Ok(Action::await_change()),
            (false, false) if connector.spec.connect_ref.is_some() => {
                return set_finalizer(true).await;
            }
            (false, _) => self.sync(connector, &mut status).await,
            (true, true) => match hosted::delete(&self.context, connector).await {
                Ok(()) => return set_finalizer(false).await,
                Err(interruption) => Err(interruption),
            },
        };
        let outcome = match result {
            Ok(outcome) | Err(Interruption::Report(outcome)) => outcome,
            Err(Interruption::Retry(error)) => return Err(error),
        };
        self.context.report(connector, status, &outcome).await?;
        Ok(workload::requeue(&outcome))
    }

    fn is_transient(error: &cluster::Error) -> bool {
        workload::is_transient(error)
    }

    async fn report_failure(
        &self,
        connector: &KafkaConnector,
        failure: &Failure<cluster::Error>,
    ) -> Result<(), cluster::Error> {
        self.context.report_failure(connector, failure).await
    }

    fn forget(&self, key: &ObjectKey) {
        self.validation.forget(key);
    }
}

impl ConnectorReconciler {
    async fn sync(
        &self,
        connector: &KafkaConnector,
        status: &mut KafkaConnectorStatus,
    ) -> Step<Outcome> {
        let context = &*self.context;
        let spec = &connector.spec;
        let workload = &workload_of(connector).with_user_ids(context.user_ids);
        // The lag is unknown if any of the following steps fails.
        let last_lag = status.lag.take();
        status.lag = lag::next_status(last_lag.as_ref(), None, false, Timestamp::now());
        context.check(connector, workload, &CONNECTORS, &self.validation)?;
        // A resource that is restored from a backup must not reset its offsets again.
        status.reset_offsets.get_or_insert(spec.reset_offsets);
        let state = control::desired_state(spec, status);
        let deployment = match &spec.cluster_ref {
            Some(cluster) => {
                native::deploy(context, workload, spec, &cluster.key(connector), state).await?
            }
            None => hosted::deploy(context, workload, connector, state, status).await?,
        };
        let outcome = control::converge(&deployment, spec, status).await;
        if let (Ok(outcome), Some(_), Some((_, api))) =
            (&outcome, &spec.cluster_ref, deployment.endpoints.first())
        {
            let records = api.lag(&deployment.name).await;
            let is_ready = *outcome == Outcome::Ready;
            status.lag = lag::next_status(last_lag.as_ref(), records, is_ready, Timestamp::now());
        }
        match deployment.outcome {
            Outcome::Ready => outcome,
            other => Ok(other),
        }
    }
}
