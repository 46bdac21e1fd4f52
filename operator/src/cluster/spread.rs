//! Decides when a node pool's pod template has the hard constraint that spreads it across racks.
//!
//! A new node must wait for the right rack, because its volume keeps it there for good. A node that
//! has a volume must return to it, however uneven the racks have become. A StatefulSet has only one
//! template, so the constraint is in it only while some node of the pool lacks a volume.
//!
//! A pod is *stranded* if it has the constraint, should not have it, and cannot be scheduled. The
//! constraint leaves the template until that pod is replaced. The waiting pods of new nodes keep
//! it, because a pod's constraints never change.

use crate::api::cluster::RackSpread;
use crate::objects::{ClusterPlan, PlannedNodePool, names};
use crate::observed::{ClusterSnapshot, ObservedPod};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::time::Instant;

/// A new pod that had to wait also looks stranded, from the binding of its claim until its own.
const STRANDED_GRACE: Duration = Duration::from_secs(10);

/// The time since which each pod has looked stranded, by its UID.
#[derive(Clone, Debug, Default)]
pub struct StrandedPods(BTreeMap<String, Instant>);

impl StrandedPods {
    /// Takes note of the current pods, and returns the names of those that are past the grace
    /// period.
    pub fn update(
        &mut self,
        plan: &ClusterPlan<'_>,
        snapshot: &ClusterSnapshot,
        now: Instant,
    ) -> BTreeSet<String> {
        let before = std::mem::take(&mut self.0);
        let mut stranded = BTreeSet::new();
        for (name, pod) in &snapshot.pods {
            if pod.requires_spread && pod.is_unschedulable && !must_spread(plan, name, snapshot) {
                let since = before.get(&pod.uid).copied().unwrap_or(now);
                self.0.insert(pod.uid.clone(), since);
                if now - since >= STRANDED_GRACE {
                    stranded.insert(name.clone());
                }
            }
        }
        stranded
    }
}

/// Returns the names of the node pools whose templates get the hard constraint.
pub fn spreading_pools(
    plan: &ClusterPlan<'_>,
    stranded: &BTreeSet<String>,
    snapshot: &ClusterSnapshot,
) -> BTreeSet<String> {
    let is_spreading = |pool: &&PlannedNodePool| {
        let set = names::node_pool(&plan.name(), &pool.spec.name);
        let (new, returning): (Vec<_>, Vec<_>) = pool
            .ids()
            .filter(|id| !plan.deferred_nodes.contains(id))
            .map(|id| format!("{set}-{id}"))
            .partition(|pod| must_spread(plan, pod, snapshot));

        // The template suits the pods that are about to be created. New nodes take precedence,
        // because a stranded pod can be repaired, and a volume in the wrong rack cannot.
        let is_due = |name: &String| snapshot.pods.get(name).is_none_or(|pod| pod.is_terminating);
        let must_return = |name: &String| is_due(name) || stranded.contains(name);
        new.iter().any(is_due) || (!new.is_empty() && !returning.iter().any(must_return))
    };
    let pools = plan.pools.iter().filter(is_spreading);
    pools.map(|pool| pool.spec.name.clone()).collect()
}

/// Returns whether deleting a stranded pod now yields a pod without the constraint.
pub fn is_replaceable(pod: &ObservedPod, snapshot: &ClusterSnapshot) -> bool {
    let set = snapshot.sets.values().find(|set| set.pool == pod.pool);
    !pod.is_terminating && set.is_some_and(|set| !set.requires_spread && set.is_generation_observed)
}

/// Returns a clause for the status that explains the scheduler's message about the constraint.
pub fn hint(snapshot: &ClusterSnapshot) -> Option<String> {
    let is_waiting = |pod: &&ObservedPod| pod.requires_spread && pod.is_unschedulable;
    let pod = snapshot.pods.values().find(is_waiting)?;
    Some(format!(
        "; new brokers are spread evenly across three or more values of the node label {}, unless \
         spec.rack.spread is Preferred",
        pod.topology_key.as_ref()?
    ))
}

fn must_spread(plan: &ClusterPlan<'_>, pod: &str, snapshot: &ClusterSnapshot) -> bool {
    let rack = plan.cluster.spec.rack.as_ref();
    let claim = snapshot.claims.get(&names::claim(pod));
    let has_volume = claim.is_some_and(|claim| claim.capacity.is_some() && !claim.is_terminating);
    !has_volume && rack.is_some_and(|rack| rack.spread == RackSpread::Required)
}
