//! Decides whether Kubernetes may evict a broker.
//!
//! A broker is ready before its replicas have caught up, so readiness alone would let a node drain
//! evict the next broker too early. Evictions are blocked as soon as a pod goes away, long before
//! its replacement is ready, and allowed again once every broker could restart safely.

use super::broker_admin::{Error, RestartImpact};
use super::roll::PodStates;

/// Keeps a request's URL below the admin port's limit of 16 KiB.
const MAX_BROKERS_PER_REQUEST: usize = 1_000;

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
