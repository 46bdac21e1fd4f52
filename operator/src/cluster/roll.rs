//! Decides which outdated brokers to restart next in a rolling restart.
//!
//! The brokers themselves assess the impact of a restart. Brokers that are already down or
//! terminating are counted as part of the batch, so safety does not depend on how quickly the
//! cluster detects their absence. There is no timeout: an unsafe restart is checked again until it
//! is safe, or until the user forces it.

use super::broker_admin::{Error, RestartImpact};
use super::canary::RolloutGate;
use crate::api::cluster::RollBlocker;
use crate::observed::ObservedPod;
use std::collections::{BTreeMap, BTreeSet};

/// A cluster's brokers, classified by the state of their pods.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct PodStates {
    /// Outdated and running.
    pub outdated: BTreeSet<i32>,
    /// Outdated and not running, so restarting them cannot disrupt anything.
    pub outdated_stopped: BTreeSet<i32>,
    /// Missing, terminating or not ready.
    pub unavailable: BTreeSet<i32>,
    /// The unavailable brokers that are terminating, and so may still be serving.
    pub terminating: BTreeSet<i32>,
    /// The unavailable brokers that run, and that their kubelet reports as not ready.
    pub starting: BTreeSet<i32>,
    /// The unavailable brokers that a scale-up adds. They have no volume, and have never joined.
    pub new: BTreeSet<i32>,
    /// Whether any broker may be serving clients.
    pub any_may_serve: bool,
    /// The rack of each broker whose pod is annotated with one.
    pub racks: BTreeMap<i32, String>,
    pub gate: RolloutGate,
}

impl PodStates {
    /// Returns the unavailable brokers that a rolling restart waits for.
    pub fn awaited(&self) -> BTreeSet<i32> {
        &self.unavailable - &self.gate.skipped
    }

    /// Returns true if every broker is ready and runs the desired revision.
    pub fn is_rolled_out(&self) -> bool {
        self.outdated.is_empty() && self.outdated_stopped.is_empty() && self.unavailable.is_empty()
    }
}

#[derive(Debug, Default, PartialEq)]
pub enum RollAction {
    /// No broker needs a restart.
    #[default]
    Idle,
    Restart(BTreeSet<i32>),
    /// No broker can restart safely now.
    Blocked(Vec<RollBlocker>),
    /// The API server would refuse the canary's pod, so its broker keeps running.
    Refused {
        node: i32,
        cause: String,
    },
}

/// Classifies the pods. `desired` maps each broker ID to its desired revision. Pods of other
/// brokers are ignored.
pub fn classify_pods<'a>(
    desired: &BTreeMap<i32, &str>,
    pods: impl Iterator<Item = &'a ObservedPod>,
) -> PodStates {
    let pods: BTreeMap<i32, &ObservedPod> = pods.map(|pod| (pod.id, pod)).collect();
    let mut states = PodStates::default();
    for (id, revision) in desired {
        let pod = pods.get(id);
        if pod.is_some_and(|pod| pod.is_terminating) {
            states.terminating.insert(*id);
        }
        let Some(pod) = pod.filter(|pod| !pod.is_terminating) else {
            states.unavailable.insert(*id);
            continue;
        };
        states.any_may_serve |= pod.may_serve();
        if let Some(rack) = &pod.rack {
            states.racks.insert(*id, rack.clone());
        }
        if !pod.is_ready {
            states.unavailable.insert(*id);
        }
        if pod.is_running && !pod.may_serve() {
            states.starting.insert(*id);
        }
        if pod.revision == *revision {
            continue;
        }
        if pod.is_running {
            states.outdated.insert(*id)
        } else {
            states.outdated_stopped.insert(*id)
        };
    }
    states
}

/// Decides the next action. `fetch_impact` asks a broker which of the given brokers, in priority
/// order, can restart together.
pub async fn next_action<Fut>(
    states: &PodStates,
    fetch_impact: impl Fn(Vec<i32>) -> Fut,
) -> RollAction
where
    Fut: Future<Output = Result<RestartImpact, Error>>,
{
    if !states.outdated_stopped.is_empty() {
        return RollAction::Restart(states.outdated_stopped.clone());
    }
    let Some(first) = states.outdated.first() else {
        return RollAction::Idle;
    };
    let impact = match fetch_impact(restart_order(states, None)).await {
        // Restart the active controller last, so that its leadership moves only once.
        Ok(impact) if restarts_controller_early(states, &impact) => {
            fetch_impact(restart_order(states, impact.metadata_leader)).await
        }
        result => result,
    };
    match impact {
        Ok(impact) => choose_batch(states, impact),
        // No broker is serving, so a restart cannot disrupt anything.
        Err(_) if !states.any_may_serve => RollAction::Restart(states.outdated.clone()),
        Err(error) => RollAction::Blocked(vec![no_response_blocker(*first, &error)]),
    }
}

/// Returns the restart candidates in priority order. Unavailable brokers come first, so that others
/// are approved only if that is safe with those down too. The outdated brokers follow, rack by
/// rack.
fn restart_order(states: &PodStates, last: Option<i32>) -> Vec<i32> {
    let mut outdated: Vec<i32> = states.outdated.iter().copied().collect();
    outdated.sort_by_key(|id| (Some(*id) == last, states.racks.get(id)));
    let unavailable = states.unavailable.iter().copied();
    let running = outdated
        .into_iter()
        .filter(|id| !states.unavailable.contains(id));
    unavailable.chain(running).collect()
}

fn restarts_controller_early(states: &PodStates, impact: &RestartImpact) -> bool {
    let leader = impact.metadata_leader;
    let includes_controller = leader.is_some_and(|leader| impact.restartable.contains(&leader));
    includes_controller && states.outdated.len() > 1
}

fn choose_batch(states: &PodStates, impact: RestartImpact) -> RollAction {
    // If a terminating broker is neither approved nor down, the others were assessed as if it
    // stayed up, so the result is unsafe to use.
    let lists = [&impact.restartable, &impact.down, &impact.unregistered];
    let is_counted = |id: &i32| lists.iter().any(|list| list.contains(id));
    let mut batch = if states.terminating.iter().all(is_counted) {
        states.outdated.clone()
    } else {
        BTreeSet::new()
    };
    batch.retain(|id| impact.restartable.contains(id));
    // The brokers approve nothing for a node that has never joined, or while they have no active
    // controller. A node that does not serve may need its restart to get out of that state.
    let is_stuck = |id: &&i32| impact.unregistered.contains(id) || impact.metadata_leader.is_none();
    batch.extend(
        states
            .outdated
            .intersection(&states.starting)
            .filter(is_stuck),
    );
    let mut blocked_by = impact.blocked_by;
    blocked_by.retain(|blocker| states.outdated.contains(&blocker.broker));

    let batch = limit_batch(states, &batch, &impact.restartable);
    if batch.is_empty() {
        RollAction::Blocked(blocked_by)
    } else {
        RollAction::Restart(batch)
    }
}

/// Returns the part of a safe batch that the rollout allows. Brokers that are already down go
/// first and by themselves, because their restart costs no availability.
fn limit_batch(states: &PodStates, batch: &BTreeSet<i32>, order: &[i32]) -> BTreeSet<i32> {
    let down = batch & &states.unavailable;
    if !down.is_empty() {
        return down;
    }
    order
        .iter()
        .copied()
        .filter(|id| batch.contains(id))
        .take(states.gate.max_batch.unwrap_or(usize::MAX))
        .collect()
}

/// Returns the broker to restart although no restart is approved, if the user has asked for that.
/// The override takes no ready broker down while it waits for another.
pub fn forced_broker(states: &PodStates) -> Option<i32> {
    let broker = if states.awaited().is_empty() {
        states.outdated.first()
    } else {
        states.outdated.intersection(&states.starting).next()
    };
    broker.copied().filter(|_| states.gate.is_forced)
}

fn no_response_blocker(broker: i32, error: &Error) -> RollBlocker {
    RollBlocker {
        broker,
        topic: None,
        partition: None,
        reason: format!("no broker could assess the impact of the restart: {error}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::assert_matches;
    use std::time::Duration;

    fn pod(id: i32, revision: &str, is_running: bool, is_ready: bool) -> ObservedPod {
        ObservedPod {
            id,
            revision: revision.to_owned(),
            is_running,
            is_ready,
            ..ObservedPod::default()
        }
    }

    /// Checks the next action for three brokers whose desired revision is "new". `safe` is how many
    /// can restart at once, or `None` if no broker responds.
    async fn check(pods: &[ObservedPod], safe: Option<usize>, expected: RollAction) {
        let desired = BTreeMap::from([(0, "new"), (1, "new"), (2, "new")]);
        let states = classify_pods(&desired, pods.iter());
        let fetch_impact = async |brokers: Vec<i32>| match safe {
            Some(safe) => Ok(RestartImpact {
                restartable: brokers.into_iter().take(safe).collect(),
                metadata_leader: Some(0),
                ..RestartImpact::default()
            }),
            None => Err(Error::TimedOut(Duration::ZERO)),
        };
        assert_eq!(next_action(&states, fetch_impact).await, expected);
    }

    #[test]
    fn rollout_is_complete_only_with_every_broker() {
        assert!(PodStates::default().is_rolled_out());
        let mut states = [(); 3].map(|()| PodStates::default());
        states[0].outdated.insert(1);
        states[1].outdated_stopped.insert(1);
        states[2].unavailable.insert(1);
        assert!(!states.iter().any(PodStates::is_rolled_out));
    }

    #[tokio::test]
    async fn up_to_date_brokers_are_not_restarted() {
        let pods = [0, 1, 2].map(|id| pod(id, "new", true, true));
        check(&pods, Some(3), RollAction::Idle).await;
    }

    #[tokio::test]
    async fn batch_follows_the_impact_and_the_controller_restarts_last() {
        let pods = [0, 1, 2].map(|id| pod(id, "old", true, true));
        check(&pods, Some(1), RollAction::Restart([1].into())).await;
        check(&pods, Some(2), RollAction::Restart([1, 2].into())).await;
        check(&pods, Some(0), RollAction::Blocked(Vec::new())).await;
    }

    #[tokio::test]
    async fn brokers_are_ordered_by_rack() {
        let mut pods = [0, 1, 2].map(|id| pod(id, "old", true, true));
        for (pod, rack) in pods.iter_mut().zip(["a", "b", "a"]) {
            pod.rack = Some(rack.to_owned());
        }
        let desired = BTreeMap::from([(0, "new"), (1, "new"), (2, "new")]);
        let order = restart_order(&classify_pods(&desired, pods.iter()), None);
        assert_eq!(order, [0, 2, 1]);
    }

    #[tokio::test]
    async fn restarted_broker_counts_until_it_is_ready() {
        let mut pods = [0, 1, 2].map(|id| pod(id, "old", true, true));
        pods[0] = pod(0, "new", true, false);
        check(&pods, Some(1), RollAction::Blocked(Vec::new())).await;
        pods[0].is_ready = true;
        check(&pods, Some(1), RollAction::Restart([1].into())).await;
    }

    #[tokio::test]
    async fn unapproved_terminating_broker_blocks_other_restarts() {
        let mut pods = [0, 1, 2].map(|id| pod(id, "old", true, true));
        pods[0].is_terminating = true;
        let desired = BTreeMap::from([(0, "new"), (1, "new"), (2, "new")]);
        let states = classify_pods(&desired, pods.iter());
        let action = async |down: &[i32]| {
            let impact = RestartImpact {
                restartable: vec![1],
                down: down.to_vec(),
                ..RestartImpact::default()
            };
            next_action(&states, async |_| Ok(impact.clone())).await
        };
        assert_eq!(action(&[]).await, RollAction::Blocked(Vec::new()));
        assert_eq!(action(&[0]).await, RollAction::Restart([1].into()));
    }

    #[tokio::test]
    async fn stopped_broker_restarts_immediately() {
        let mut pods = [0, 1, 2].map(|id| pod(id, "new", true, true));
        pods[1] = pod(1, "old", false, false);
        check(&pods, Some(0), RollAction::Restart([1].into())).await;
    }

    #[tokio::test]
    async fn no_response_blocks_restarts_unless_no_broker_serves() {
        let mut pods = [0, 1, 2].map(|id| pod(id, "old", true, false));
        check(&pods, None, RollAction::Restart([0, 1, 2].into())).await;
        pods[2].is_node_lost = true;
        let desired = BTreeMap::from([(0, "new"), (1, "new"), (2, "new")]);
        let states = classify_pods(&desired, pods.iter());
        let fetch_impact = async |_: Vec<i32>| Err(Error::TimedOut(Duration::ZERO));
        let action = next_action(&states, fetch_impact).await;
        assert_matches!(action, RollAction::Blocked(blocker) if blocker.len() == 1);
    }
}
