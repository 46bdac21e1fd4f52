//! Finds the pods that a StatefulSet cannot create from the template that it keeps during a trial,
//! for example because of a new quota. Such a node may become the canary, although it has no pod to
//! replace.

use crate::objects::ClusterPlan;
use crate::observed::{ClusterSnapshot, ObservedPod};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::time::Instant;

/// A StatefulSet normally recreates a pod at once.
const CREATION_GRACE: Duration = Duration::from_secs(10);

/// The time since which each node has had no pod.
#[derive(Clone, Debug, Default)]
pub struct MissingPods(BTreeMap<i32, Instant>);

impl MissingPods {
    /// Takes note of the current pods. For each that has been missing for the grace period, returns
    /// the pod that its StatefulSet is trying to create.
    pub fn update(
        &mut self,
        plan: &ClusterPlan<'_>,
        snapshot: &ClusterSnapshot,
        new_nodes: &BTreeSet<i32>,
        now: Instant,
    ) -> Vec<ObservedPod> {
        let before = std::mem::take(&mut self.0);
        let existing = BTreeSet::from_iter(snapshot.pods.values().map(|pod| pod.id));

        let mut refused = Vec::new();
        for pool in &plan.pools {
            let Some(set) = plan.trial.kept_sets.get(&pool.spec.name) else {
                continue;
            };
            for id in pool
                .ids()
                .filter(|id| !existing.contains(id) && !new_nodes.contains(id))
            {
                let since = before.get(&id).copied().unwrap_or(now);
                self.0.insert(id, since);
                if now - since >= CREATION_GRACE {
                    refused.push(ObservedPod {
                        id,
                        pool: set.pool.clone(),
                        revision: set.revision.clone(),
                        ..ObservedPod::default()
                    });
                }
            }
        }
        refused
    }
}
