//! Reconciles one KafkaCluster: resolves its cluster ID, applies its objects, restarts outdated
//! brokers and updates its status.
//!
//! A reconcile takes at most one step. Its writes come back through the watches and are seen by the
//! next reconcile.

use super::addresses::Addresses;
use super::changes::{ClusterState, Progress};
use super::context::ClusterReconciler;
use super::identity::{self, ClusterId};
use super::roll::{self, PodStates};
use super::state_cache::{TopicInputs, UserInputs};
use super::status::{self, StatusInputs};
use super::{Error, credentials, evictions, pod_annotations, pools, restart};
use crate::api::cluster::ScaleDownPhase;
use crate::api::listener::ListenerStatus;
use crate::api::{KafkaCluster, validation};
use crate::clients::ClusterEndpoint;
use crate::controller::{Reconciler, is_stale_write};
use crate::object_key::ObjectKey;
use crate::objects::{ClusterPlan, Kind, PlannedPool, TlsMode};
use crate::observed::ClusterSnapshot;
use crate::pki::Certificate;
use jiff::Timestamp;
use kube::runtime::controller::Action;
use std::time::Duration;

/// The requeue interval while a change is in progress. It is also how often the brokers are asked
/// whether a blocked restart has become safe.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(2);
/// The requeue interval while waiting for something that no watch reports.
const POLL_INTERVAL: Duration = Duration::from_secs(15);
/// The requeue interval of a cluster that uses Secrets of the user's, which are not watched.
const SECRET_POLL_INTERVAL: Duration = Duration::from_secs(30);
/// The periodic resync interval. It renews certificates that are due, and normally writes nothing.
const RESYNC_INTERVAL: Duration = Duration::from_secs(600);

impl Reconciler<KafkaCluster> for ClusterReconciler {
    type Error = Error;

    async fn reconcile(&self, cluster: &KafkaCluster) -> Result<Action, Error> {
        // Kubernetes garbage-collects the objects that the cluster owns.
        if cluster.metadata.deletion_timestamp.is_some() {
            return Ok(Action::await_change());
        }
        let key = ObjectKey::of(cluster);
        self.trigger_dependents(cluster, &key);
        let mut snapshot = self.observed.snapshot(&key);
        self.state.mark_deleted_pods(&key, &mut snapshot);
        let (cluster_id, is_new) = match identity::resolve(cluster, &snapshot) {
            ClusterId::Known(id) => (id, false),
            ClusterId::New(id) => (id, true),
        };
        let status = cluster.status.as_ref();
        let pool_statuses = status.map_or(&[][..], |status| &status.pools);
        let mut scale_down = cluster.scale_down().cloned();
        let removing = cluster
            .scale_down()
            .filter(|it| it.phase == ScaleDownPhase::Removing);
        let drained = removing.map_or(&[][..], |it| &it.brokers);
        let pools = pools::plan(
            cluster.spec.effective_pools(),
            pool_statuses,
            drained,
            &snapshot,
        );
        let tls_modes = snapshot.pods.values().map(|pod| pod.inter_broker_tls);
        let mut plan = ClusterPlan {
            cluster,
            cluster_id,
            default_image: &self.settings.broker_image,
            has_pod_monitors: self.observed.is_watched(Kind::PodMonitor),
            pools: pools.planned,
            inter_broker_tls: TlsMode::next(cluster.spec.inter_broker.tls, tls_modes),
            eviction_blocker: None,
        };
        let assignments =
            pod_annotations::fetch_assignments(&self.client, &plan, &snapshot).await?;
        let addresses = Addresses::resolve(&plan, &assignments);
        let pod_states = self.classify_pods(&plan, &snapshot, &addresses);
        let generation = cluster.metadata.generation;
        let check = || self.validate(&plan);
        let validation_error = self.validation.validation_error(&key, generation, check);
        let is_read_only = is_new
            || validation_error.is_some()
            || cluster.spec.paused
            || pools.has_volume_conflict;
        let mut rejections: Vec<String> = validation_error
            .into_iter()
            .chain(pools.rejections)
            .collect();
        rejections.extend(self.state.config_rejection(&key, &plan.dynamic_settings()));
        let progress = match is_read_only {
            true => {
                // A recreated pod cannot start without its addresses.
                pod_annotations::update(&self.client, &key.namespace, &snapshot, &addresses, None)
                    .await?;
                Progress::default()
            }
            false => {
                let brokers = plan.pools.iter().flat_map(PlannedPool::ids).collect();
                let fetch_impact = |brokers| restart::fetch_restart_impact(brokers, &snapshot);
                plan.eviction_blocker =
                    evictions::blocker(brokers, &pod_states, fetch_impact).await;
                let state = ClusterState {
                    plan: &plan,
                    snapshot: &snapshot,
                    pod_states: &pod_states,
                    addresses: &addresses,
                };
                let progress = self.make_changes(&state, &mut rejections).await?;
                scale_down = self.scale_down(&state).await?;
                progress
            }
        };
        let status_inputs = StatusInputs {
            cluster,
            cluster_id: &plan.cluster_id,
            pools: &plan.pools,
            listeners: listener_statuses(&plan, &addresses, &progress),
            authorities: progress
                .credentials
                .as_ref()
                .map(|it| it.authorities.clone()),
            rejections: &rejections,
            waiting_for: progress.waiting_for.as_deref(),
            snapshot: &snapshot,
            pod_states: &pod_states,
            roll_action: &progress.roll_action,
            scale_down: scale_down.as_ref(),
        };
        let status = status_inputs.status(Timestamp::now());
        self.reporter
            .report(cluster, status::stored(cluster).as_ref(), &status)
            .await?;
        let is_synced = is_read_only || self.sync_with_brokers(&plan, &pod_states, &snapshot).await;
        let is_waiting =
            !pod_states.unavailable.is_empty() || !rejections.is_empty() || scale_down.is_some();
        let is_draining =
            !is_read_only && scale_down.is_some_and(|it| it.phase != ScaleDownPhase::Blocked);
        // No watch reports that replicas have caught up.
        let is_catching_up = plan.eviction_blocker.is_some() && pod_states.unavailable.is_empty();
        Ok(Action::requeue(
            match progress.is_in_progress() || !is_synced || is_catching_up || is_draining {
                true => PROGRESS_INTERVAL,
                false if is_waiting => POLL_INTERVAL,
                false if credentials::needs_polling(&plan) => SECRET_POLL_INTERVAL,
                false => RESYNC_INTERVAL,
            },
        ))
    }

    fn is_transient(error: &Error) -> bool {
        matches!(error, Error::Api(error) if is_stale_write(error))
    }

    async fn report_failure(&self, cluster: &KafkaCluster, error: &Error) {
        let status = status::failing(cluster, error, Timestamp::now());
        let before = status::stored(cluster);
        if let Err(error) = self
            .reporter
            .report(cluster, before.as_ref(), &status)
            .await
        {
            tracing::debug!(
                cluster = %ObjectKey::of(cluster),
                %error,
                "cannot write the status; will retry"
            );
        }
    }

    fn forget(&self, key: &ObjectKey) {
        self.applier
            .forget(&key.namespace, &self.observed.snapshot(key));
        self.state.forget(key);
        self.validation.forget(key);
        self.clients.forget(key);
        self.dependents.topics.add(key.clone());
        self.dependents.users.add(key.clone());
    }
}

impl ClusterReconciler {
    /// Checks the cluster against its schema, and its pods against the installation's policy.
    fn validate(&self, plan: &ClusterPlan<'_>) -> Vec<String> {
        let errors = validation::cluster(plan.cluster);
        let mut errors: Vec<String> = errors.iter().map(ToString::to_string).collect();
        let privileged = plan.privileged_pod_fields();
        if !self.settings.allow_privileged_pods && !privileged.is_empty() {
            errors.push(format!(
                "the pod template asks for host access or privileges in {}; remove these fields, \
                 or ask an administrator to install the operator with allowPrivilegedPods=true",
                privileged.join(", ")
            ));
        }
        errors
    }

    fn trigger_dependents(&self, cluster: &KafkaCluster, key: &ObjectKey) {
        let is_reachable = ClusterEndpoint::of(cluster).is_some();
        let status = cluster.status.clone().unwrap_or_default();
        let inputs = TopicInputs {
            grants: cluster.spec.topic_grants(),
            brokers: status.replicas,
            is_reachable,
        };
        if self.state.update_topic_inputs(key, inputs) {
            self.dependents.topics.add(key.clone());
        }
        let inputs = UserInputs {
            generation: cluster.metadata.generation,
            listeners: status.listeners,
            authorities: status.certificate_authorities,
            registry: (status.gateway).map(|it| (it.schema_registry_url, it.certificates)),
            is_reachable,
        };
        if self.state.update_user_inputs(key, inputs) {
            self.dependents.users.add(key.clone());
        }
    }

    /// Classifies the cluster's pods. No pod counts as outdated while the cluster is paused.
    fn classify_pods(
        &self,
        plan: &ClusterPlan<'_>,
        snapshot: &ClusterSnapshot,
        addresses: &Addresses,
    ) -> PodStates {
        let mut revisions = plan.revisions();
        // A broker with a changed address is treated like one with another revision.
        for id in addresses.outdated_brokers(snapshot) {
            revisions
                .entry(id)
                .and_modify(|revision| revision.push_str("+address"));
        }
        let desired = revisions
            .iter()
            .map(|(id, revision)| (*id, revision.as_str()));
        let mut pod_states = roll::classify_pods(&desired.collect(), snapshot.pods.values());
        let missing_rack = self
            .state
            .brokers_missing_rack(&ObjectKey::of(plan.cluster), snapshot);
        pod_states.outdated.extend(missing_rack.unwrap_or_default());
        if plan.cluster.spec.paused {
            pod_states.outdated.clear();
            pod_states.outdated_stopped.clear();
        }
        pod_states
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
