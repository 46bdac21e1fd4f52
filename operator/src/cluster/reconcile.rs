//! Reconciles one KafkaCluster: resolves its cluster ID, applies its objects, restarts outdated
//! brokers and updates its status.
//!
//! A reconcile takes at most one step. Its writes come back through the watches and are seen by the
//! next reconcile.

use super::addresses::Addresses;
use super::bucket_credentials::BucketCredentials;
use super::changes::{ClusterState, Progress};
use super::context::ClusterReconciler;
use super::dynamic_config::DynamicConfig;
use super::health::PARTITIONS_OFFLINE;
use super::identity::{self, ClusterId};
use super::kafka_sync::ConfigSync;
use super::observe::Observations;
use super::roll::{self, PodStates};
use super::state_cache::{TopicInputs, UserInputs};
use super::status::{self, StatusInputs};
use super::{Error, claims, evictions, node_pools, pod_annotations, volumes};
use crate::api::cluster::ScaleDownPhase;
use crate::api::conditions::{self, READY};
use crate::api::listener::ListenerStatus;
use crate::api::{KafkaCluster, validation};
use crate::clients::ClusterEndpoint;
use crate::controller::{Failure, Reconciler, is_stale_write};
use crate::object_key::ObjectKey;
use crate::objects::{ClusterPlan, Kind, PlannedNodePool, TlsMode};
use crate::observed::ClusterSnapshot;
use crate::pki::Certificate;
use crate::scheduler::Action;
use jiff::Timestamp;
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
        claims::hide_copies(&key.name, &mut snapshot);
        if cluster.cluster_id().is_none() {
            claims::add_unwatched(&self.client, cluster, &mut snapshot).await?;
        }

        let (cluster_id, id_conflict) = identity::resolve(cluster, &snapshot);
        if !cluster.spec.paused {
            claims::record_contents(&self.client, cluster, &cluster_id, &snapshot).await?;
        }
        let has_foreign_volumes =
            claims::hide_foreign(&cluster_id, &mut snapshot) || id_conflict.is_some();

        let status = cluster.status.as_ref();
        let node_pool_statuses = status.map_or(&[][..], |status| &status.pools);
        let mut scale_down = cluster.scale_down().cloned();
        let removing = cluster
            .scale_down()
            .filter(|it| it.phase == ScaleDownPhase::Removing);
        let drained = removing.map_or(&[][..], |it| &it.brokers);
        let pools = node_pools::plan(
            cluster.spec.effective_node_pools(),
            node_pool_statuses,
            drained,
            &snapshot,
        );

        let bucket_credentials = BucketCredentials::read(&self.client, cluster).await?;
        let tls_modes = snapshot.pods.values().map(|pod| pod.inter_broker_tls);
        let mut plan = ClusterPlan {
            cluster,
            cluster_id: cluster_id.for_pods().to_owned(),
            has_foreign_volumes,
            default_image: &self.settings.broker_image,
            user_ids: self.settings.user_ids,
            has_pod_monitors: self.observed.is_watched(Kind::PodMonitor),
            pools: pools.planned,
            inter_broker_tls: TlsMode::next(cluster.spec.inter_broker.tls, tls_modes),
            bucket_credentials: bucket_credentials.describe(),
            eviction_blocker: None,
        };
        volumes::enforce_retention(&self.client, &plan, &snapshot).await?;

        let assignments =
            pod_annotations::fetch_assignments(&self.client, &plan, &snapshot).await?;
        let addresses = Addresses::resolve(&plan, &assignments);
        let pod_states = self.classify_pods(&plan, &snapshot, &addresses);

        // Decide whether this reconcile may change the cluster.
        let generation = cluster.metadata.generation;
        let check = || self.validate(&plan);
        let validation_error = self.validation.validation_error(&key, generation, check);
        let is_read_only = matches!(cluster_id, ClusterId::New(_) | ClusterId::Inspected(_))
            || validation_error.is_some()
            || cluster.spec.paused
            || pools.has_volume_conflict;
        let mut rejections: Vec<String> = validation_error
            .into_iter()
            .chain(pools.rejections)
            .collect();

        let mut observations = self.observe(&plan, &pod_states, &snapshot).await;
        plan.eviction_blocker = self
            .eviction_blocker(&plan, &pod_states, &snapshot, &observations)
            .await;
        observations.are_evictions_allowed = plan.eviction_blocker.is_none();
        self.state.record_observations(&key, observations.clone());

        let mut config_error = None;
        let progress = if is_read_only {
            // A recreated pod cannot start without its addresses.
            pod_annotations::update(&self.client, &key.namespace, &snapshot, &addresses, None)
                .await?;
            if matches!(cluster_id, ClusterId::New(_)) && pod_states.unavailable.is_empty() {
                config_error = Some("the running brokers are being adopted".to_owned());
            }
            Progress::default()
        } else {
            let config = DynamicConfig::new(&plan, &snapshot);
            let sync = self
                .apply_dynamic_config(&plan, &config, &observations.health, &snapshot)
                .await;
            match sync {
                ConfigSync::Applied | ConfigSync::NoQuorum => {}
                ConfigSync::Failed(error) => config_error = Some(error),
                ConfigSync::Rejected(rejection) => rejections.push(rejection),
            }

            let state = ClusterState {
                plan: &plan,
                snapshot: &snapshot,
                pod_states: &pod_states,
                addresses: &addresses,
                bucket_credentials: &bucket_credentials,
            };
            let progress = self.make_changes(&state, &mut rejections).await?;
            scale_down = self.scale_down(&state).await?;
            progress
        };

        let status_inputs = StatusInputs {
            cluster,
            cluster_id: cluster_id.decided(),
            id_conflict: id_conflict.as_deref(),
            observations: &observations,
            config_error: config_error.as_deref(),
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
        let is_draining =
            !is_read_only && scale_down.is_some_and(|it| it.phase != ScaleDownPhase::Blocked);
        // No watch reports that replicas have caught up.
        let is_catching_up = plan.eviction_blocker.is_some() && pod_states.unavailable.is_empty();
        let is_unhealthy = observations.health.problem().is_some() || config_error.is_some();
        let is_changing = progress.is_in_progress() || !is_synced || is_draining;

        Ok(Action::requeue(
            if is_changing || is_catching_up || is_unhealthy {
                PROGRESS_INTERVAL
            } else if !conditions::is_true(&status.conditions, READY) {
                POLL_INTERVAL
            } else if progress.credentials.is_none_or(|it| it.needs_polling) {
                SECRET_POLL_INTERVAL
            } else {
                RESYNC_INTERVAL
            },
        ))
    }

    fn is_transient(error: &Error) -> bool {
        matches!(error, Error::Api(error) if is_stale_write(error))
    }

    async fn report_failure(
        &self,
        cluster: &KafkaCluster,
        failure: &Failure<Error>,
    ) -> Result<(), Error> {
        let status = status::failing(cluster, failure, Timestamp::now());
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

    async fn eviction_blocker(
        &self,
        plan: &ClusterPlan<'_>,
        pod_states: &PodStates,
        snapshot: &ClusterSnapshot,
        observations: &Observations,
    ) -> Option<&'static str> {
        if snapshot.pods_with_deleted_claims().next().is_some() {
            return Some("a broker would lose its deleted volume claim");
        }
        // The request makes every broker report, so it is not repeated while the cluster is
        // healthy.
        let is_known_safe = observations.are_evictions_allowed
            && observations.health.problem().is_none()
            && status::is_settled(plan.cluster, snapshot);
        let brokers = plan
            .pools
            .iter()
            .flat_map(PlannedNodePool::ids)
            .filter(|_| !is_known_safe);
        let brokers = Vec::from_iter(brokers);
        let fetch_impact = |brokers| self.fetch_restart_impact(brokers, snapshot);
        evictions::blocker(brokers, pod_states, fetch_impact).await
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

        // A dynamic setting does not change the revision, but it can keep a broker from starting.
        for pod in snapshot
            .pods
            .values()
            .filter(|pod| !pod.is_running && pod.startup_problem.is_some())
        {
            let mut pools = plan.pools.iter().filter(|pool| !pool.is_removed());
            if pools.any(|pool| {
                pool.ids().contains(&pod.id) && plan.settings_file(pool) != pod.settings
            }) {
                pod_states.outdated_stopped.insert(pod.id);
            }
        }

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
