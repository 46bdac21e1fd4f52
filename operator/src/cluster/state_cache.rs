//! In-memory state kept about each cluster between reconciles. Losing it is safe, and only causes
//! some requests to be repeated.

use super::dynamic_config::DynamicConfig;
use super::health::HealthHistory;
use super::lost_nodes::NodeLosses;
use super::missing_pods::MissingPods;
use super::observe::Observations;
use super::spread::StrandedPods;
use super::volume_growth::DiskReport;
use crate::api::grant::Grant;
use crate::api::listener::ListenerStatus;
use crate::api::security::AuthorityStatus;
use crate::object_key::ObjectKey;
use crate::objects::ClusterPlan;
use crate::observed::{ClusterSnapshot, ObservedPod};
use parking_lot::Mutex;
use std::collections::{BTreeSet, HashMap, HashSet};
use std::time::Duration;
use tokio::time::Instant;

/// How long applied dynamic settings are assumed to be unchanged. After that, a reconcile applies
/// them again, which reverts manual changes. This is slightly shorter than the cluster's
/// `RESYNC_INTERVAL`, so that they are due at every periodic resync and not every second one.
const CONFIG_RESYNC_INTERVAL: Duration = Duration::from_secs(590);
/// How often to retry rejected settings, whose cause may lie outside the spec.
const CONFIG_RETRY_INTERVAL: Duration = Duration::from_secs(30);

#[derive(Debug, Default)]
pub struct StateCache {
    clusters: Mutex<HashMap<ObjectKey, ClusterState>>,
}

#[derive(Debug, Default)]
struct ClusterState {
    /// UIDs of pods that the operator has deleted. The watch may still show them as running.
    deleted_pods: HashSet<String>,
    observations: Observations,
    disk_report: Option<DiskReport>,
    applied_config: Option<AppliedConfig>,
    /// The pod UIDs at the last rack check, and the brokers found to be running without their rack.
    rack_check: Option<(BTreeSet<String>, BTreeSet<i32>)>,
    /// Brokers already restarted to pick up their rack. Each is restarted for this at most once.
    restarted_for_rack: BTreeSet<i32>,
    stranded_pods: StrandedPods,
    missing_pods: MissingPods,
    node_losses: NodeLosses,
    topic_inputs: Option<TopicInputs>,
    user_inputs: Option<UserInputs>,
}

/// The properties of a cluster that affect how its topics are reconciled.
#[derive(Debug, PartialEq, Eq)]
pub struct TopicInputs {
    pub grants: Vec<Grant>,
    pub brokers: i32,
    pub has_offline_partitions: bool,
    pub is_reachable: bool,
}

/// The properties of a cluster that affect how its users are reconciled.
#[derive(Debug, PartialEq)]
pub struct UserInputs {
    pub generation: Option<i64>,
    pub listeners: Vec<ListenerStatus>,
    pub authorities: Vec<AuthorityStatus>,
    pub super_users: Vec<String>,
    /// The schema registry's URL and CAs.
    pub registry: Option<(Option<String>, Vec<String>)>,
    pub is_reachable: bool,
}

/// The dynamic settings that were last sent to the brokers.
#[derive(Debug)]
struct AppliedConfig {
    settings: DynamicConfig,
    /// The pod UIDs at that time. New pods may have restored or empty metadata.
    pods: BTreeSet<String>,
    applied_at: Instant,
    result: Result<(), String>,
}

impl StateCache {
    pub fn record_pod_deletion(&self, cluster: &ObjectKey, pod: &ObservedPod) {
        let mut clusters = self.clusters.lock();
        let state = clusters.entry(cluster.clone()).or_default();
        state.deleted_pods.insert(pod.uid.clone());
        let rack_check = state.rack_check.as_ref();
        if rack_check.is_some_and(|(_, brokers)| brokers.contains(&pod.id)) {
            state.restarted_for_rack.insert(pod.id);
        }
    }

    /// Marks the deleted pods in `snapshot` as terminating, and forgets those that no longer exist.
    pub fn mark_deleted_pods(&self, cluster: &ObjectKey, snapshot: &mut ClusterSnapshot) {
        let mut clusters = self.clusters.lock();
        let Some(state) = clusters.get_mut(cluster) else {
            return;
        };
        let existing: HashSet<&str> = snapshot.pods.values().map(|pod| pod.uid.as_str()).collect();
        state
            .deleted_pods
            .retain(|uid| existing.contains(uid.as_str()));
        for pod in snapshot.pods.values_mut() {
            if state.deleted_pods.contains(&pod.uid) {
                pod.is_terminating = true;
                pod.is_ready = false;
            }
        }
    }

    /// Stores `inputs` and returns whether they have changed, in which case the cluster's topics
    /// must be reconciled.
    pub fn update_topic_inputs(&self, cluster: &ObjectKey, inputs: TopicInputs) -> bool {
        let mut clusters = self.clusters.lock();
        let state = clusters.entry(cluster.clone()).or_default();
        let before = state.topic_inputs.replace(inputs);
        before != state.topic_inputs
    }

    /// Stores `inputs` and returns whether they have changed, in which case the cluster's users
    /// must be reconciled.
    pub fn update_user_inputs(&self, cluster: &ObjectKey, inputs: UserInputs) -> bool {
        let mut clusters = self.clusters.lock();
        let state = clusters.entry(cluster.clone()).or_default();
        let before = state.user_inputs.replace(inputs);
        before != state.user_inputs
    }

    /// Returns the clusters in which the last reconcile found no problem with the partitions.
    pub fn healthy_clusters(&self) -> Vec<ObjectKey> {
        let clusters = self.clusters.lock();
        let healthy = clusters
            .iter()
            .filter(|(_, state)| state.observations.health.problem().is_none());
        healthy.map(|(key, _)| key.clone()).collect()
    }

    /// Returns whether the last reconcile saw the same reports on the bucket and the placement.
    pub fn has_seen(&self, cluster: &ObjectKey, health: &HealthHistory) -> bool {
        self.clusters.lock().get(cluster).is_some_and(|state| {
            let seen = &state.observations.health;
            seen.remote_storage == health.remote_storage && seen.placement == health.placement
        })
    }

    /// See [`StrandedPods::update`].
    pub fn update_stranded_pods(
        &self,
        plan: &ClusterPlan<'_>,
        snapshot: &ClusterSnapshot,
    ) -> BTreeSet<String> {
        let mut clusters = self.clusters.lock();
        let state = clusters.entry(ObjectKey::of(plan.cluster)).or_default();
        state.stranded_pods.update(plan, snapshot, Instant::now())
    }

    /// See [`MissingPods::update`].
    pub fn update_missing_pods(
        &self,
        plan: &ClusterPlan<'_>,
        snapshot: &ClusterSnapshot,
        new_nodes: &BTreeSet<i32>,
    ) -> Vec<ObservedPod> {
        let mut clusters = self.clusters.lock();
        let state = clusters.entry(ObjectKey::of(plan.cluster)).or_default();
        state
            .missing_pods
            .update(plan, snapshot, new_nodes, Instant::now())
    }

    pub fn take_node_losses(&self, cluster: &ObjectKey) -> NodeLosses {
        let mut clusters = self.clusters.lock();
        std::mem::take(&mut clusters.entry(cluster.clone()).or_default().node_losses)
    }

    pub fn record_node_losses(&self, cluster: &ObjectKey, losses: NodeLosses) {
        let mut clusters = self.clusters.lock();
        clusters.entry(cluster.clone()).or_default().node_losses = losses;
    }

    pub fn observations(&self, cluster: &ObjectKey) -> Observations {
        self.clusters
            .lock()
            .entry(cluster.clone())
            .or_default()
            .observations
            .clone()
    }

    pub fn record_observations(&self, cluster: &ObjectKey, observations: Observations) {
        self.clusters
            .lock()
            .entry(cluster.clone())
            .or_default()
            .observations = observations;
    }

    pub fn disk_report(&self, cluster: &ObjectKey) -> Option<DiskReport> {
        self.clusters.lock().get(cluster)?.disk_report.clone()
    }

    pub fn record_disk_report(&self, cluster: &ObjectKey, report: DiskReport) {
        let mut clusters = self.clusters.lock();
        clusters.entry(cluster.clone()).or_default().disk_report = Some(report);
    }

    /// Returns the brokers' response, if these settings were recently sent to these pods.
    pub fn config_result(
        &self,
        cluster: &ObjectKey,
        desired: &DynamicConfig,
        snapshot: &ClusterSnapshot,
    ) -> Option<Result<(), String>> {
        let clusters = self.clusters.lock();
        let applied = clusters.get(cluster)?.applied_config.as_ref()?;
        let max_age = if applied.result.is_ok() {
            CONFIG_RESYNC_INTERVAL
        } else {
            CONFIG_RETRY_INTERVAL
        };
        let is_current = applied.settings == *desired
            && applied.pods == uids(snapshot)
            && applied.applied_at.elapsed() < max_age;
        is_current.then(|| applied.result.clone())
    }

    pub fn forget_config(&self, cluster: &ObjectKey) {
        self.clusters
            .lock()
            .entry(cluster.clone())
            .or_default()
            .applied_config = None;
    }

    pub fn record_config(
        &self,
        cluster: &ObjectKey,
        settings: DynamicConfig,
        snapshot: &ClusterSnapshot,
        result: Result<(), String>,
    ) {
        let mut clusters = self.clusters.lock();
        clusters.entry(cluster.clone()).or_default().applied_config = Some(AppliedConfig {
            settings,
            pods: uids(snapshot),
            applied_at: Instant::now(),
            result,
        });
    }

    /// Returns the brokers that are running without their rack, or `None` if the pods have changed
    /// since the last check.
    pub fn brokers_missing_rack(
        &self,
        cluster: &ObjectKey,
        snapshot: &ClusterSnapshot,
    ) -> Option<BTreeSet<i32>> {
        let clusters = self.clusters.lock();
        let (pods, brokers) = clusters.get(cluster)?.rack_check.as_ref()?;
        (*pods == uids(snapshot)).then(|| brokers.clone())
    }

    pub fn record_rack_check(
        &self,
        cluster: &ObjectKey,
        snapshot: &ClusterSnapshot,
        mut missing_rack: BTreeSet<i32>,
    ) {
        let mut clusters = self.clusters.lock();
        let state = clusters.entry(cluster.clone()).or_default();
        missing_rack.retain(|broker| !state.restarted_for_rack.contains(broker));
        state.rack_check = Some((uids(snapshot), missing_rack));
    }

    pub fn forget(&self, cluster: &ObjectKey) {
        self.clusters.lock().remove(cluster);
    }
}

fn uids(snapshot: &ClusterSnapshot) -> BTreeSet<String> {
    snapshot.pods.values().map(|pod| pod.uid.clone()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cluster_key() -> ObjectKey {
        ObjectKey {
            namespace: "kafka".to_owned(),
            name: "events".to_owned(),
        }
    }

    #[test]
    fn broker_without_rack_restarts_at_most_once() {
        let cluster = cluster_key();
        let memory = StateCache::default();
        let pod = |id: i32, uid: &str| ObservedPod {
            id,
            uid: uid.to_owned(),
            ..ObservedPod::default()
        };
        let mut snapshot = ClusterSnapshot::default();
        snapshot
            .pods
            .insert("events-broker-0".to_owned(), pod(0, "a"));
        snapshot
            .pods
            .insert("events-broker-1".to_owned(), pod(1, "b"));
        memory.record_rack_check(&cluster, &snapshot, [0, 1].into());
        memory.record_pod_deletion(&cluster, &pod(0, "a"));
        snapshot
            .pods
            .insert("events-broker-0".to_owned(), pod(0, "c"));
        assert_eq!(
            memory.brokers_missing_rack(&cluster, &snapshot),
            None,
            "the pods have changed"
        );
        memory.record_rack_check(&cluster, &snapshot, [0, 1].into());
        assert_eq!(
            memory.brokers_missing_rack(&cluster, &snapshot),
            Some([1].into())
        );
    }

    #[test]
    fn deleted_pod_is_terminating_even_if_the_watch_lags() {
        let cluster = cluster_key();
        let memory = StateCache::default();
        let pod = |uid: &str| ObservedPod {
            uid: uid.to_owned(),
            is_ready: true,
            ..ObservedPod::default()
        };
        memory.record_pod_deletion(&cluster, &pod("one"));
        let mut snapshot = ClusterSnapshot::default();
        snapshot
            .pods
            .insert("events-broker-0".to_owned(), pod("one"));
        memory.mark_deleted_pods(&cluster, &mut snapshot);
        assert!(snapshot.pods["events-broker-0"].is_terminating);
        snapshot
            .pods
            .insert("events-broker-0".to_owned(), pod("two"));
        memory.mark_deleted_pods(&cluster, &mut snapshot);
        assert!(snapshot.pods["events-broker-0"].is_ready);
    }
}
