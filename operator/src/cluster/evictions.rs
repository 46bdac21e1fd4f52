//! Decides whether Kubernetes may evict a broker.
//!
//! A broker is ready before its replicas have caught up, so readiness alone would let a node drain
//! evict the next broker too early. Evictions are blocked as soon as a pod goes away, long before
//! its replacement is ready, and allowed again once every broker could restart safely.

use super::broker_admin::{Error, RestartImpact};
use super::roll::PodStates;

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
    for broker in brokers {
        match fetch_impact(vec![broker]).await {
            Ok(impact) if impact.restartable.contains(&broker) => {}
            Ok(_) => return Some("replicas are catching up"),
            Err(_) => return Some("no broker responds to /restart-impact"),
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the blocker of a three-broker cluster in which only `safe` can restart.
    async fn blocker_with(states: &PodStates, safe: &[i32]) -> Option<&'static str> {
        let fetch_impact = async |mut restartable: Vec<i32>| {
            restartable.retain(|broker| safe.contains(broker));
            Ok(RestartImpact {
                restartable,
                ..RestartImpact::default()
            })
        };
        blocker(vec![0, 1, 2], states, fetch_impact).await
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
