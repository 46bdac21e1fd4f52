//! Reconciles one KafkaCluster, in four stages:
//!
//! 1. `planning.rs` resolves the cluster ID, and plans the cluster's objects.
//! 2. `assessment.rs` finds the outdated pods, and asks the brokers for their health.
//! 3. `take_step` applies the settings and the objects, and restarts or drains brokers.
//! 4. `report_step` updates the status and the metrics.
//!
//! A reconcile takes at most one step. Its writes come back through the watches and are seen by the
//! next reconcile.

use super::addresses::Addresses;
use super::assessment::BrokerAssessment;
use super::changes::{ClusterState, Progress};
use super::context::ClusterReconciler;
use super::dynamic_config::DynamicConfig;
use super::health::PARTITIONS_OFFLINE;
use super::identity::ClusterId;
use super::kafka_sync::ConfigSync;
use super::planning::PlannedCluster;
use super::state_cache::{TopicInputs, UserInputs};
use super::status::{self, StatusInputs};
use super::upgrade::UpgradeProgress;
use super::volume_growth::{self, DISK_POLL_INTERVAL};
use super::{Error, pod_annotations, racks};
use crate::api::KafkaCluster;
use crate::api::cluster::{KafkaClusterStatus, ScaleDownPhase, ScaleDownStatus};
use crate::api::conditions::{self, READY};
use crate::api::listener::ListenerStatus;
use crate::apply::Owner;
use crate::clients::ClusterEndpoint;
use crate::controller::{Failure, Reconciler, is_stale_write};
use crate::object_key::ObjectKey;
use crate::objects::{ClusterPlan, Kind, names, served_listeners};
use crate::pki::Certificate;
use crate::route_status;
use crate::scheduler::Action;
use jiff::Timestamp;
use std::time::Duration;

/// The requeue interval while a change is in progress. It is also how often the brokers are asked
/// whether a blocked restart has become safe.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(2);
/// The requeue interval while waiting for something that no watch reports.
const POLL_INTERVAL: Duration = Duration::from_secs(15);
/// The requeue interval of a cluster with routes or Secrets of the user's, which are not watched.
const SECRET_POLL_INTERVAL: Duration = Duration::from_secs(30);
/// The periodic resync interval. It renews certificates that are due, and normally writes nothing.
const RESYNC_INTERVAL: Duration = Duration::from_secs(600);

/// The results of the step that a reconcile has taken.
struct StepOutcome {
    progress: Progress,
    upgrade: UpgradeProgress,
    scale_down: Option<ScaleDownStatus>,
    /// The retriable error with which applying the dynamic settings has failed.
    config_error: Option<String>,
    /// Problems that need user action, including those of the plan.
    rejections: Vec<String>,
}

impl Reconciler<KafkaCluster> for ClusterReconciler {
    type Error = Error;

    async fn reconcile(&self, cluster: &KafkaCluster) -> Result<Action, Error> {
        // Kubernetes garbage-collects the objects that the cluster owns.
        if cluster.metadata.deletion_timestamp.is_some() {
            return Ok(Action::await_change());
        }

        let key = ObjectKey::of(cluster);
        self.trigger_dependents(cluster, &key);

        let mut planned = self.plan_cluster(cluster).await?;
        let assessment = self.assess_brokers(&planned).await;
        assessment.complete_plan(&mut planned);

        let outcome = self.take_step(&planned, &assessment).await?;
        let status = self.report_step(&planned, &assessment, &outcome).await?;

        let PlannedCluster { plan, snapshot, .. } = &planned;
        let pod_states = &assessment.pod_states;
        if !planned.is_read_only && !self.sync_with_brokers(plan, pod_states, snapshot).await {
            return Ok(Action::requeue(PROGRESS_INTERVAL));
        }
        let interval = requeue_interval(&planned, &assessment, outcome, &status);
        Ok(Action::requeue(interval))
    }

    fn is_transient(error: &Error) -> bool {
        matches!(error, Error::Api(error) if is_stale_write(error))
    }

    async fn report_failure(
        &self,
        cluster: &KafkaCluster,
        failure: &Failure<Error>,
    ) -> Result<(), Error> {
        self.metrics.set_stalled(&ObjectKey::of(cluster), true);
        let status = status::failing(cluster, failure, Timestamp::now());
        self.metrics
            .set_fault_tolerance(&ObjectKey::of(cluster), &status.conditions);
        let before = status::stored(cluster);
        self.reporter
            .report(cluster, before.as_ref(), &status)
            .await?;
        Ok(())
    }

    fn forget(&self, key: &ObjectKey) {
        self.state.forget(key);
        self.validation.forget(key);
        self.clients.forget(key);
        self.metrics.forget_cluster(key);
        self.dependents.topics.add(key.clone());
        self.dependents.users.add(key.clone());
    }
}

impl ClusterReconciler {
    async fn take_step(
        &self,
        planned: &PlannedCluster<'_>,
        assessment: &BrokerAssessment,
    ) -> Result<StepOutcome, Error> {
        let PlannedCluster { plan, snapshot, .. } = planned;
        let cluster = plan.cluster;
        let key = ObjectKey::of(cluster);

        let mut rejections = planned.rejections.clone();
        let mut scale_down = cluster.scale_down().cloned();
        let mut config_error = None;
        let progress = if planned.is_read_only {
            // A recreated pod cannot start without its addresses.
            pod_annotations::update(
                &self.client,
                &key.namespace,
                snapshot,
                &planned.addresses,
                None,
            )
            .await?;
            if matches!(planned.cluster_id, ClusterId::New(_))
                && assessment.pod_states.unavailable.is_empty()
            {
                config_error = Some("the running brokers are being adopted".to_owned());
            }
            Progress::default()
        } else {
            let config = DynamicConfig::new(plan, snapshot);
            let sync = self
                .apply_dynamic_config(plan, &config, &assessment.observations.health, snapshot)
                .await;
            match sync {
                ConfigSync::Applied | ConfigSync::NoQuorum => {}
                ConfigSync::Failed(error) => config_error = Some(error),
                ConfigSync::Rejected(rejection) => rejections.push(rejection),
            }

            let state = ClusterState {
                plan,
                snapshot,
                pod_states: &assessment.pod_states,
                addresses: &planned.addresses,
                bucket_credentials: &planned.bucket_credentials,
            };
            let mut progress = self.make_changes(&state, &mut rejections).await?;
            let health = &assessment.observations.health;
            let node_loss = self.replace_lost_volume(&state, health).await;
            progress.add_node_loss(node_loss, &mut rejections)?;
            racks::replace_stranded_pods(&self.client, &key.namespace, &planned.stranded, snapshot)
                .await?;
            scale_down = self.scale_down(&state).await?;
            progress
        };

        let upgrade = if planned.is_read_only {
            UpgradeProgress::unchanged(cluster)
        } else {
            self.advance_upgrade(
                plan,
                &assessment.pod_states,
                &assessment.observations.health,
                snapshot,
            )
            .await?
        };

        Ok(StepOutcome {
            progress,
            upgrade,
            scale_down,
            config_error,
            rejections,
        })
    }

    async fn report_step(
        &self,
        planned: &PlannedCluster<'_>,
        assessment: &BrokerAssessment,
        outcome: &StepOutcome,
    ) -> Result<KafkaClusterStatus, Error> {
        let PlannedCluster { plan, snapshot, .. } = planned;
        let cluster = plan.cluster;
        let key = ObjectKey::of(cluster);

        let routes = served_listeners::routes(plan, snapshot);
        let owner = Owner::new(cluster, names::labels(&key.name));
        let route_problem =
            route_status::find_problem(&self.client, &owner, Kind::TlsRoute, &routes).await?;

        let status_inputs = StatusInputs {
            cluster,
            cluster_id: planned.cluster_id.decided(),
            id_conflict: planned.id_conflict.as_deref(),
            observations: &assessment.observations,
            config_error: outcome.config_error.as_deref(),
            pools: &plan.pools,
            listeners: listener_statuses(plan, &planned.addresses, &outcome.progress),
            authorities: outcome
                .progress
                .credentials
                .as_ref()
                .map(|it| it.authorities.clone()),
            rejections: &outcome.rejections,
            waiting_for: outcome
                .progress
                .waiting_for
                .as_deref()
                .or(route_problem.as_deref()),
            snapshot,
            pod_states: &assessment.pod_states,
            roll_action: &outcome.progress.roll_action,
            upgrade: &outcome.upgrade,
            scale_down: outcome.scale_down.as_ref(),
        };
        let status = status_inputs.status(Timestamp::now());
        self.reporter
            .report(cluster, status::stored(cluster).as_ref(), &status)
            .await?;

        self.metrics.set_fault_tolerance(&key, &status.conditions);
        let is_stalled =
            status::is_stuck(&status) || assessment.pod_states.gate.is_canary_unhealthy;
        self.metrics.set_stalled(&key, is_stalled);
        // A read-only reconcile leaves the disruption budget as it was.
        if !planned.is_read_only {
            let budget = (Kind::PodDisruptionBudget, plan.name());
            let is_blocked =
                plan.eviction_blocker.is_some() && snapshot.objects.contains_key(&budget);
            self.metrics.set_evictions_blocked(&key, is_blocked);
        }
        Ok(status)
    }

    fn trigger_dependents(&self, cluster: &KafkaCluster, key: &ObjectKey) {
        let is_reachable = ClusterEndpoint::of(cluster).is_some();
        let status = cluster.status.clone().unwrap_or_default();
        let inputs = TopicInputs {
            grants: cluster.spec.topic_grants(),
            brokers: status.replicas,
            has_offline_partitions: status
                .conditions
                .iter()
                .any(|condition| condition.reason == PARTITIONS_OFFLINE),
            is_reachable,
        };
        if self.state.update_topic_inputs(key, inputs) {
            self.dependents.topics.add(key.clone());
        }
        let inputs = UserInputs {
            generation: cluster.metadata.generation,
            listeners: status.listeners,
            authorities: status.certificate_authorities,
            super_users: status.super_users,
            registry: (status.gateway).map(|it| (it.schema_registry_url, it.certificates)),
            is_reachable,
        };
        if self.state.update_user_inputs(key, inputs) {
            self.dependents.users.add(key.clone());
        }
    }
}

fn requeue_interval(
    planned: &PlannedCluster<'_>,
    assessment: &BrokerAssessment,
    outcome: StepOutcome,
    status: &KafkaClusterStatus,
) -> Duration {
    let PlannedCluster { plan, snapshot, .. } = planned;
    let StepOutcome {
        progress, upgrade, ..
    } = outcome;

    let has_routes = !served_listeners::routes(plan, snapshot).is_empty();
    let is_draining = !planned.is_read_only
        && outcome
            .scale_down
            .is_some_and(|it| it.phase != ScaleDownPhase::Blocked);
    // No watch reports that replicas have caught up.
    let is_catching_up =
        plan.eviction_blocker.is_some() && assessment.pod_states.unavailable.is_empty();
    let is_unhealthy =
        assessment.observations.health.problem().is_some() || outcome.config_error.is_some();
    let is_on_trial = assessment.pod_states.gate.stage.needs_polling();
    let is_changing = progress.is_in_progress() || is_on_trial || is_draining;

    if is_changing || upgrade.is_in_progress() || is_catching_up || is_unhealthy {
        PROGRESS_INTERVAL
    } else if !conditions::is_true(&status.conditions, READY) || upgrade.is_delay_running() {
        POLL_INTERVAL
    } else if has_routes || progress.credentials.is_none_or(|it| it.needs_polling) {
        SECRET_POLL_INTERVAL
    } else if plan.pools.iter().any(volume_growth::is_enabled) {
        DISK_POLL_INTERVAL
    } else {
        RESYNC_INTERVAL
    }
}

fn listener_statuses(
    plan: &ClusterPlan<'_>,
    addresses: &Addresses,
    progress: &Progress,
) -> Vec<ListenerStatus> {
    let listeners = plan.cluster.spec.listeners.iter().map(|listener| {
        let before = plan.cluster.listener_status(&listener.name);
        let mut status = addresses.status(plan, listener, before);
        let credentials = progress.credentials.as_ref();
        match credentials.and_then(|it| it.keystores.trusted.get(&listener.name)) {
            Some(trusted) => {
                status.certificates = trusted.chunks(1).map(Certificate::to_pem).collect()
            }
            None if !listener.tls => status.certificates.clear(),
            None => {}
        }
        status
    });
    listeners.collect()
}
