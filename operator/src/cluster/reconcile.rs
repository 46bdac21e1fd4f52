//! Reconciles one KafkaCluster: resolves its cluster ID, applies its objects, restarts outdated
//! brokers and updates its status.
//!
//! A reconcile takes at most one step. Its writes come back through the watches and are seen by the
//! next reconcile.

use super::context::ClusterReconciler;
use super::identity::{self, ClusterId};
use super::roll::{self, PodStates, RollAction};
use super::state_cache::TopicInputs;
use super::status::{self, StatusInputs};
use super::{Error, evictions, pools, racks, restart, secret, volumes};
use crate::api::{KafkaCluster, validation};
use crate::clients::ClusterEndpoint;
use crate::controller::{Reconciler, is_stale_write};
use crate::object_key::ObjectKey;
use crate::objects::{ClusterPlan, Kind, Manifest, PlannedPool};
use crate::observed::ClusterSnapshot;
use jiff::Timestamp;
use kube::ResourceExt as _;
use kube::runtime::controller::Action;
use std::time::Duration;

/// The requeue interval while a change is in progress. It is also how often the brokers are asked
/// whether a blocked restart has become safe.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(2);
/// The requeue interval while waiting for something that no watch reports.
const POLL_INTERVAL: Duration = Duration::from_secs(15);
/// The periodic resync interval. The watches should catch every change, so this is only a safety
/// net and normally writes nothing.
const RESYNC_INTERVAL: Duration = Duration::from_secs(600);

/// What a reconcile did.
#[derive(Debug, Default)]
struct Progress {
    roll_action: RollAction,
    has_written: bool,
    /// A temporary condition that must clear before the reconcile can continue.
    waiting_for: Option<String>,
}

impl Progress {
    fn is_in_progress(&self) -> bool {
        let is_blocked = matches!(self.roll_action, RollAction::Blocked(_));
        is_blocked || self.has_written || self.waiting_for.is_some()
    }
}

impl Reconciler<KafkaCluster> for ClusterReconciler {
    type Error = Error;

    async fn reconcile(&self, cluster: &KafkaCluster) -> Result<Action, Error> {
        // Kubernetes garbage-collects the objects that the cluster owns.
        if cluster.metadata.deletion_timestamp.is_some() {
            return Ok(Action::await_change());
        }
        let key = ObjectKey::of(cluster);
        self.trigger_topics(cluster, &key);
        let mut snapshot = self.observed.snapshot(&key);
        self.state.mark_deleted_pods(&key, &mut snapshot);
        let (cluster_id, is_new) = match identity::resolve(cluster, &snapshot) {
            ClusterId::Known(id) => (id, false),
            ClusterId::New(id) => (id, true),
        };
        let status = cluster.status.as_ref();
        let pool_statuses = status.map_or(&[][..], |status| &status.pools);
        let pools = pools::plan(cluster.spec.effective_pools(), pool_statuses, &snapshot);
        let mut plan = ClusterPlan {
            cluster,
            cluster_id,
            default_image: &self.settings.broker_image,
            has_pod_monitors: self.observed.is_watched(Kind::PodMonitor),
            pools: pools.planned,
            eviction_blocker: None,
        };
        let pod_states = self.classify_pods(&plan, &snapshot);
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
            true => Progress::default(),
            false => {
                let brokers = plan.pools.iter().flat_map(PlannedPool::ids).collect();
                let fetch_impact = |brokers| restart::fetch_restart_impact(brokers, &snapshot);
                plan.eviction_blocker =
                    evictions::blocker(brokers, &pod_states, fetch_impact).await;
                self.make_changes(&plan, &pod_states, &snapshot, &mut rejections)
                    .await?
            }
        };
        let status_inputs = StatusInputs {
            cluster,
            cluster_id: &plan.cluster_id,
            pools: &plan.pools,
            rejections: &rejections,
            waiting_for: progress.waiting_for.as_deref(),
            snapshot: &snapshot,
            pod_states: &pod_states,
            roll_action: &progress.roll_action,
        };
        let status = status_inputs.status(Timestamp::now());
        // Write a new cluster ID conditionally, so that two concurrent reconciles cannot store
        // different IDs.
        let version = cluster.resource_version().filter(|_| is_new);
        self.reporter
            .report(cluster, cluster.status.as_ref(), &status, version)
            .await?;
        let is_synced = is_read_only || self.sync_with_brokers(&plan, &pod_states, &snapshot).await;
        let is_waiting = !pod_states.unavailable.is_empty() || !rejections.is_empty();
        // No watch reports that replicas have caught up.
        let is_catching_up = plan.eviction_blocker.is_some() && pod_states.unavailable.is_empty();
        Ok(Action::requeue(
            match progress.is_in_progress() || !is_synced || is_catching_up {
                true => PROGRESS_INTERVAL,
                false if is_waiting => POLL_INTERVAL,
                false => RESYNC_INTERVAL,
            },
        ))
    }

    fn is_transient(error: &Error) -> bool {
        matches!(error, Error::Api(error) if is_stale_write(error))
    }

    async fn report_failure(&self, cluster: &KafkaCluster, error: &Error) {
        let status = status::failing(cluster, error, Timestamp::now());
        let before = cluster.status.as_ref();
        if let Err(error) = self.reporter.report(cluster, before, &status, None).await {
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
        self.topic_triggers.add(key.clone());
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

    fn trigger_topics(&self, cluster: &KafkaCluster, key: &ObjectKey) {
        let inputs = TopicInputs {
            grants: cluster.spec.effective_grants(),
            brokers: cluster.status.as_ref().map_or(0, |status| status.replicas),
            is_reachable: ClusterEndpoint::of(cluster).is_some(),
        };
        if self.state.update_topic_inputs(key, inputs) {
            self.topic_triggers.add(key.clone());
        }
    }

    /// Classifies the cluster's pods. No pod counts as outdated while the cluster is paused.
    fn classify_pods(&self, plan: &ClusterPlan<'_>, snapshot: &ClusterSnapshot) -> PodStates {
        let revisions = plan.revisions();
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

    /// Makes the needed changes. Problems that need user action are added to `rejections`, and the
    /// remaining work continues.
    async fn make_changes(
        &self,
        plan: &ClusterPlan<'_>,
        pod_states: &PodStates,
        snapshot: &ClusterSnapshot,
        rejections: &mut Vec<String>,
    ) -> Result<Progress, Error> {
        let mut progress = Progress::default();
        // Annotate racks first, because the brokers are already starting.
        if let Some(rack) = &plan.cluster.spec.rack {
            let namespace = ObjectKey::of(plan.cluster).namespace;
            match racks::annotate_pods(&self.client, &namespace, &rack.topology_key, snapshot).await
            {
                Err(error) if error.needs_user_action() => rejections.push(error.to_string()),
                result => result?,
            }
        }
        match self
            .apply_objects(plan, pod_states, snapshot, rejections)
            .await
        {
            Ok(true) => progress.has_written = true,
            // Until the StatefulSet update is in effect, recreated pods would use the old template.
            Ok(false)
                if snapshot
                    .sets
                    .values()
                    .any(|set| !set.is_generation_observed) => {}
            Ok(false) => {
                progress.roll_action = self.roll(plan.cluster, pod_states, snapshot).await?
            }
            Err(error @ (Error::PendingDeletion { .. } | Error::NamespaceTerminating)) => {
                progress.waiting_for = Some(error.to_string());
            }
            Err(error) if error.needs_user_action() => rejections.push(error.to_string()),
            Err(error) => return Err(error),
        }
        Ok(progress)
    }

    /// Expands volumes, and then applies and prunes the cluster's objects. Returns whether it
    /// expanded or applied anything.
    async fn apply_objects(
        &self,
        plan: &ClusterPlan<'_>,
        pod_states: &PodStates,
        snapshot: &ClusterSnapshot,
        rejections: &mut Vec<String>,
    ) -> Result<bool, Error> {
        let key = ObjectKey::of(plan.cluster);
        let owner = plan.cluster.uid().unwrap_or_default();
        let mut pools = plan.pools.clone();
        for pool in &mut pools {
            match volumes::expand(&self.client, &key.namespace, pool, snapshot).await {
                Ok(true) => return Ok(true),
                // Continue with the current volume size.
                Err(error) if error.needs_user_action() => {
                    rejections.push(error.to_string());
                    volumes::keep_current_size(pool, snapshot);
                }
                result => _ = result?,
            }
        }
        let cluster_id = plan.cluster_id.clone();
        let plan = ClusterPlan {
            pools,
            cluster_id,
            ..*plan
        };
        let manifests = plan.manifests();
        let (sets, others): (Vec<Manifest>, Vec<Manifest>) = manifests
            .iter()
            .cloned()
            .partition(|manifest| manifest.kind == Kind::StatefulSet);
        let applier = &self.applier;
        let namespace = &key.namespace;
        let mut has_written = applier.apply(namespace, &owner, &others, snapshot).await?;
        if self
            .state
            .is_secret_check_due(&key, !pod_states.unavailable.is_empty())
        {
            secret::ensure(&self.client, plan.cluster).await?;
            self.state.record_secret_check(&key);
        }
        has_written |= applier.apply(namespace, &owner, &sets, snapshot).await?;
        applier
            .prune(namespace, &owner, &manifests, snapshot)
            .await?;
        Ok(has_written)
    }
}
