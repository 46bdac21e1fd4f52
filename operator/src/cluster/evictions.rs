//! Decides whether Kubernetes may evict a broker.
//!
//! A broker is ready before its replicas have caught up, so readiness alone would let a node drain
//! evict the next broker too early. Evictions are blocked as soon as a pod goes away, long before
//! its replacement is ready, and allowed again once every broker could restart safely.
//!
//! A change that has not reached the StatefulSets, because it waits for a load balancer or a Secret
//! for example, blocks no eviction: it restarts no broker, and an evicted pod returns unchanged.

use super::addresses::Addresses;
use super::broker_admin::{Error, RestartImpact};
use super::roll::PodStates;
use crate::objects::ClusterPlan;
use crate::observed::ClusterSnapshot;
use std::collections::BTreeMap;

/// Keeps a request's URL below the admin port's limit of 16 KiB.
const MAX_BROKERS_PER_REQUEST: usize = 1_000;

/// Returns the planned nodes, except those that a scale-up has yet to add to a StatefulSet.
pub fn existing_nodes(plan: &ClusterPlan<'_>, snapshot: &ClusterSnapshot) -> Vec<i32> {
    let mut nodes = Vec::new();
    for pool in &plan.pools {
        let set = snapshot.set_of(&pool.spec.name);
        let replicas = set.map_or(0, |(_, set)| set.replicas);
        nodes.extend(pool.ids().filter(|id| {
            // A new cluster allows no eviction until all of its nodes have started.
            (snapshot.sets.is_empty() && snapshot.pods.is_empty())
                || id - pool.first_id < replicas
                || snapshot.claims.values().any(|claim| claim.id == Some(*id))
        }));
    }
    nodes
}

/// Returns the states as they would be without the new nodes, and without the changes that have not
/// reached the StatefulSets. Restarts begin only after that, so the budget still closes first.
pub fn without_waiting_changes(
    states: &PodStates,
    plan: &ClusterPlan<'_>,
    snapshot: &ClusterSnapshot,
) -> PodStates {
    let mut states = states.clone();
    states.unavailable.retain(|id| !states.new.contains(id));

    let desired = plan.revisions();
    for pod in snapshot.pods.values() {
        let Some((_, set)) = snapshot.set_of(&pod.pool) else {
            continue;
        };
        let is_changed =
            desired.get(&pod.id) != Some(&set.revision) || plan.withholds_addresses_from(pod.id);

        if set.revision != pod.revision {
            // An evicted pod would get the StatefulSet's revision, even if the spec was reverted.
            states.outdated.insert(pod.id);
        } else if !set.has_trial && is_changed {
            states.outdated.remove(&pod.id);
        }
    }
    states
}

/// Returns whether a recreated pod would not get an address that the running pod has. Its load
/// balancer may have lost the address, or a waiting change may have replaced or removed it.
pub fn would_lose_address(
    states: &PodStates,
    addresses: &Addresses,
    snapshot: &ClusterSnapshot,
) -> bool {
    snapshot
        .pods
        .values()
        .filter(|pod| addresses.pending_service.is_some() || states.outdated.contains(&pod.id))
        .any(|pod| {
            let known = BTreeMap::from_iter(addresses.of_broker(pod.id));
            pod.addresses
                .iter()
                .any(|(listener, address)| known.get(listener.as_str()) != Some(address))
        })
}

/// Returns why no broker may be evicted, if that is so. `fetch_impact` asks a broker about
/// restarting the given brokers.
pub async fn blocker<Fut>(
    brokers: Vec<i32>,
    states: &PodStates,
    fetch_impact: impl Fn(Vec<i32>) -> Fut,
) -> Option<&'static str>
where
    Fut: Future<Output = Result<RestartImpact, Error>>,
{
    if !states.unavailable.is_empty() {
        return Some("a broker is not ready");
    }
    if !states.outdated.is_empty() {
        return Some("a rolling restart is in progress");
    }
    // Kubernetes chooses the broker to evict, so each must be safe by itself.
    match can_each_restart(&brokers, fetch_impact).await {
        Ok(true) => None,
        Ok(false) => Some("replicas are catching up"),
        Err(_) => Some("no broker responds to /restart-impact"),
    }
}

/// Every request makes a broker query all others, so one request covers many brokers.
async fn can_each_restart<Fut>(
    brokers: &[i32],
    fetch_impact: impl Fn(Vec<i32>) -> Fut,
) -> Result<bool, Error>
where
    Fut: Future<Output = Result<RestartImpact, Error>>,
{
    for requested in brokers.chunks(MAX_BROKERS_PER_REQUEST) {
        let impact = fetch_impact(requested.to_vec()).await?;
        let is_safe = |broker| impact.restartable_alone.contains(broker);
        if !requested.iter().all(is_safe) {
            return Ok(false);
        }
    }
    Ok(true)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::cell::Cell;

    /// Returns the blocker of a three-broker cluster in which only `safe` can restart.
    async fn blocker_with(states: &PodStates, safe: &[i32]) -> Option<&'static str> {
        let fetch_impact = async |_| {
            Ok(RestartImpact {
                restartable_alone: safe.to_vec(),
                ..RestartImpact::default()
            })
        };
        blocker(vec![0, 1, 2], states, fetch_impact).await
    }

    #[tokio::test]
    async fn one_request_decides_for_a_thousand_brokers() {
        for (blocked, expected) in [(None, None), (Some(999), Some("replicas are catching up"))] {
            let requests = Cell::new(0);
            let fetch_impact = async |mut brokers: Vec<i32>| {
                requests.set(requests.get() + 1);
                brokers.retain(|broker| Some(*broker) != blocked);
                Ok(RestartImpact {
                    restartable: brokers.iter().copied().take(1).collect(),
                    restartable_alone: brokers,
                    ..RestartImpact::default()
                })
            };
            let reason = blocker((0..1_000).collect(), &PodStates::default(), fetch_impact).await;
            assert_eq!((reason, requests.get()), (expected, 1));
        }
    }

    #[tokio::test]
    async fn evictions_wait_until_every_broker_could_restart() {
        let mut states = PodStates::default();
        assert_eq!(blocker_with(&states, &[0, 1, 2]).await, None);
        let catching_up = blocker_with(&states, &[0]).await;
        assert_eq!(catching_up, Some("replicas are catching up"));
        states.unavailable.insert(1);
        let not_ready = blocker_with(&states, &[0, 1, 2]).await;
        assert_eq!(not_ready, Some("a broker is not ready"));
    }

    #[tokio::test]
    async fn unknown_impact_blocks_evictions() {
        let fetch_impact = async |_| Err(Error::Transport("refused".to_owned()));
        let reason = blocker(vec![0], &PodStates::default(), fetch_impact).await;
        assert!(reason.is_some());
    }
}
