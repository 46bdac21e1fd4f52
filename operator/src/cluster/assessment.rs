//! The second stage of a reconcile: compares the pods with the plan, and asks the brokers which
//! disruptions are safe. It writes nothing.

use super::addresses::Addresses;
use super::canary::{RolloutInputs, RolloutStage};
use super::context::ClusterReconciler;
use super::observe::Observations;
use super::planning::PlannedCluster;
use super::roll::{self, PodStates};
use super::stable_revisions::StableRevisions;
use super::{evictions, spread, status};
use crate::object_key::ObjectKey;
use crate::objects::{ClusterPlan, Trial};
use crate::observed::ClusterSnapshot;
use std::collections::BTreeSet;
use tokio::time::Instant;

/// The state of a cluster's pods and brokers.
pub struct BrokerAssessment {
    pub pod_states: PodStates,
    pub observations: Observations,
    /// Why no broker may be evicted at the moment.
    pub eviction_blocker: Option<&'static str>,
}

impl BrokerAssessment {
    /// Fills in the parts of the plan that depend on the state of the brokers.
    pub fn complete_plan(&self, planned: &mut PlannedCluster<'_>) {
        let PlannedCluster {
            plan,
            snapshot,
            stranded,
            ..
        } = planned;
        let PodStates { new, gate, .. } = &self.pod_states;
        let existing = BTreeSet::from_iter(evictions::existing_nodes(plan, snapshot));

        plan.eviction_blocker = self.eviction_blocker;
        if !new.is_disjoint(&existing) {
            plan.budgeted_nodes = &existing - new;
        }
        plan.deferred_nodes = &gate.deferred - &existing;
        if gate.stage == RolloutStage::Open {
            plan.trial = Trial::default();
        }
        plan.spreading_pools = spread::spreading_pools(plan, stranded, snapshot);
    }
}

impl ClusterReconciler {
    pub async fn assess_brokers(&self, planned: &PlannedCluster<'_>) -> BrokerAssessment {
        let PlannedCluster {
            plan,
            snapshot,
            addresses,
            ..
        } = planned;
        let key = ObjectKey::of(plan.cluster);
        let mut pod_states = self.classify_pods(plan, snapshot, addresses);
        pod_states.new = self.find_new_nodes(plan, &pod_states, snapshot).await;

        // The change may be the cure for such a node, so it counts as outdated and down.
        let refused_pods = self
            .state
            .update_missing_pods(plan, snapshot, &pod_states.new);
        if !plan.cluster.spec.paused {
            let refused = refused_pods.iter().map(|pod| pod.id);
            pod_states.outdated_stopped.extend(refused);
        }

        let mut observations = self.observe(plan, &pod_states, snapshot).await;
        let rollout = RolloutInputs {
            plan,
            snapshot,
            pod_states: &pod_states,
            moved: &addresses.outdated_brokers(snapshot),
            refused_pods: &refused_pods,
            stable: StableRevisions::of(plan.cluster),
            serving: &observations.health.serving,
            default_soak_seconds: self.settings.rollout_soak_seconds,
        };
        pod_states.gate = rollout.gate(&mut observations.soak, Instant::now());

        let eviction_blocker = self
            .eviction_blocker(plan, &pod_states, addresses, snapshot, &observations)
            .await;
        observations.are_evictions_allowed = eviction_blocker.is_none();
        self.state.record_observations(&key, observations.clone());

        BrokerAssessment {
            pod_states,
            observations,
            eviction_blocker,
        }
    }

    async fn find_new_nodes(
        &self,
        plan: &ClusterPlan<'_>,
        pod_states: &PodStates,
        snapshot: &ClusterSnapshot,
    ) -> BTreeSet<i32> {
        let existing = BTreeSet::from_iter(evictions::existing_nodes(plan, snapshot));
        let mut new = &pod_states.unavailable - &existing;

        // Only the brokers can tell a new node from a member whose volume is being replaced.
        let mut blank = Vec::from_iter(&pod_states.unavailable & &existing);
        blank.retain(|id| {
            let mut claims = snapshot.claims.values();
            claims.all(|claim| claim.id != Some(*id) || claim.is_blank())
        });
        if !blank.is_empty()
            && let Ok(impact) = self.fetch_restart_impact(blank.clone(), snapshot).await
        {
            new.extend(blank.iter().filter(|id| impact.unregistered.contains(id)));
        }
        new
    }

    async fn eviction_blocker(
        &self,
        plan: &ClusterPlan<'_>,
        pod_states: &PodStates,
        addresses: &Addresses,
        snapshot: &ClusterSnapshot,
        observations: &Observations,
    ) -> Option<&'static str> {
        if snapshot.pods_with_deleted_claims().next().is_some() {
            return Some("a broker would lose its deleted volume claim");
        }

        let mut existing = evictions::existing_nodes(plan, snapshot);
        existing.retain(|id| !pod_states.new.contains(id));
        let states = evictions::without_waiting_changes(pod_states, plan, snapshot);
        let are_all_ready = states.unavailable.is_empty();
        if are_all_ready && evictions::would_lose_address(pod_states, addresses, snapshot) {
            return Some("an evicted broker would lose its address on a listener");
        }

        // The request makes every broker report, so it is not repeated while the cluster is
        // healthy.
        let is_known_safe = observations.are_evictions_allowed
            && observations.health.problem().is_none()
            && status::is_settled(plan.cluster, snapshot);
        let brokers = if is_known_safe { Vec::new() } else { existing };
        let fetch_impact = |brokers| self.fetch_restart_impact(brokers, snapshot);
        evictions::blocker(brokers, &states, fetch_impact).await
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
        let moved = addresses.outdated_brokers(snapshot);
        for (id, revision) in &mut revisions {
            if moved.contains(id) || plan.withholds_addresses_from(*id) {
                revision.push_str("+address");
            }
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
