//! Chooses the next step of a scale-down.
//!
//! **Invariant:** a pod or a volume is deleted only while the controller reports that its broker is
//! drained, or does not know the broker.

use crate::api::cluster::{ScaleDownPhase, ScaleDownStatus};
use crate::objects::PlannedNodePool;
use crate::observed::ClusterSnapshot;
use crate::untrusted::{MAX_MESSAGE_BYTES, cut};
use millrace_client::admin::{BalancerNode, BrokerState};
use std::collections::BTreeSet;

pub struct ScaleDownInputs<'a> {
    pub recorded: &'a ScaleDownStatus,
    /// The running brokers that the spec no longer has.
    pub surplus: Vec<i32>,
    /// The registered nodes.
    pub nodes: &'a [BalancerNode],
    pub pools: &'a [PlannedNodePool],
    pub snapshot: &'a ClusterSnapshot,
    pub unavailable: &'a BTreeSet<i32>,
}

/// Objects are given by name and UID.
#[derive(Debug, PartialEq, Eq)]
pub enum ScaleDownAction {
    Wait,
    SetState(Vec<i32>, BrokerState),
    DeleteSets(Vec<(String, String)>),
    DeleteClaims(Vec<(String, String)>),
    Unregister(Vec<i32>),
}

/// An action, and the status once it has succeeded.
type Decision = (ScaleDownAction, Option<ScaleDownStatus>);

pub fn begin(brokers: Vec<i32>) -> Option<ScaleDownStatus> {
    (!brokers.is_empty()).then(|| ScaleDownStatus {
        phase: ScaleDownPhase::Draining,
        brokers,
        remaining_replicas: None,
        message: "starting to drain".to_owned(),
    })
}

impl ScaleDownInputs<'_> {
    pub fn decide(&self) -> Decision {
        let is_drained = self.leaving().all(BalancerNode::is_drained);
        match self.recorded.phase {
            ScaleDownPhase::Removing if is_drained => self.remove(),
            // The drain was cancelled by hand, or a broker has just registered. The pods come back.
            ScaleDownPhase::Removing => {
                (ScaleDownAction::Wait, begin(self.recorded.brokers.clone()))
            }
            _ if self.surplus != self.recorded.brokers => {
                let kept = self.ids(|node| {
                    node.state == BrokerState::Draining && !self.surplus.contains(&node.id)
                });
                let action = if kept.is_empty() {
                    ScaleDownAction::Wait
                } else {
                    ScaleDownAction::SetState(kept, BrokerState::Active)
                };
                (action, begin(self.surplus.clone()))
            }
            // A ready broker has registered, so this controller may belong to another cluster.
            _ if is_drained && self.has_unknown_ready_broker() => (
                ScaleDownAction::Wait,
                self.status(
                    ScaleDownPhase::Draining,
                    "the controller does not know a ready broker",
                ),
            ),
            _ if is_drained => (
                ScaleDownAction::Wait,
                self.status(ScaleDownPhase::Removing, "stopping the pods"),
            ),
            _ => self.drain(),
        }
    }

    fn has_unknown_ready_broker(&self) -> bool {
        let mut ready = self.snapshot.pods.values().filter(|pod| pod.is_ready);
        ready.any(|pod| {
            self.surplus.contains(&pod.id) && self.leaving().all(|node| node.id != pod.id)
        })
    }

    fn drain(&self) -> Decision {
        let status = |message: &str| self.status(ScaleDownPhase::Draining, message);
        let not_draining = self.ids(|node| node.state != BrokerState::Draining);
        if !not_draining.is_empty() {
            return match self
                .unavailable
                .iter()
                .find(|id| !self.surplus.contains(id))
            {
                Some(id) => (
                    ScaleDownAction::Wait,
                    status(&format!("waiting for broker {id} to be ready")),
                ),
                None => (
                    ScaleDownAction::SetState(not_draining, BrokerState::Draining),
                    status("starting to drain"),
                ),
            };
        }
        let total: i32 = self
            .leaving()
            .map(|node| node.replicas_at_drain_start.max(node.replicas))
            .fold(0, i32::saturating_add);
        let message = match (
            self.leaving().find_map(|node| node.blocker.as_ref()),
            self.remaining_replicas(),
        ) {
            (Some(blocker), left) => format!("{left} replicas are left, and {blocker}"),
            (None, 0) => "handing over the metadata votes".to_owned(),
            (None, left) => format!("{} of {total} replicas moved", total.saturating_sub(left)),
        };
        (ScaleDownAction::Wait, status(&message))
    }

    fn remove(&self) -> Decision {
        let status = |message| self.status(ScaleDownPhase::Removing, message);
        let brokers = &self.recorded.brokers;
        let ClusterSnapshot {
            sets, pods, claims, ..
        } = self.snapshot;

        let is_emptied = |name: &str| {
            self.pools
                .iter()
                .any(|it| it.spec.name == name && it.is_removed() && it.replicas == 0)
        };
        let emptied = sets.iter().filter(|(_, set)| is_emptied(&set.pool));
        let emptied =
            Vec::from_iter(emptied.map(|(name, set)| (name.clone(), set.object.uid.clone())));
        if !emptied.is_empty() {
            return (
                ScaleDownAction::DeleteSets(emptied),
                status("stopping the pods"),
            );
        }

        // A StatefulSet that still counts a broker would recreate its pod and its volume.
        let is_counted = sets.values().any(|set| {
            let ids = set.first_id..set.first_id.saturating_add(set.replicas);
            !set.is_generation_observed || brokers.iter().any(|id| ids.contains(id))
        });
        if is_counted || pods.values().any(|pod| brokers.contains(&pod.id)) {
            return (ScaleDownAction::Wait, status("stopping the pods"));
        }

        let claims = Vec::from_iter(
            claims
                .iter()
                .filter(|(_, claim)| claim.id.is_some_and(|id| brokers.contains(&id))),
        );
        if !claims.is_empty() {
            let live = claims
                .into_iter()
                .filter(|(_, claim)| !claim.is_terminating)
                .map(|(name, claim)| (name.clone(), claim.uid.clone()));
            return (
                ScaleDownAction::DeleteClaims(live.collect()),
                status("deleting the volumes"),
            );
        }

        (ScaleDownAction::Unregister(self.ids(|_| true)), None)
    }

    fn leaving(&self) -> impl Iterator<Item = &BalancerNode> {
        self.nodes
            .iter()
            .filter(|node| self.recorded.brokers.contains(&node.id))
    }

    fn ids(&self, is_wanted: impl Fn(&BalancerNode) -> bool) -> Vec<i32> {
        self.leaving()
            .filter(|node| is_wanted(node))
            .map(|node| node.id)
            .collect()
    }

    fn remaining_replicas(&self) -> i32 {
        self.leaving()
            .map(|node| node.replicas)
            .fold(0, i32::saturating_add)
    }

    fn status(&self, phase: ScaleDownPhase, message: &str) -> Option<ScaleDownStatus> {
        Some(ScaleDownStatus {
            phase,
            brokers: self.recorded.brokers.clone(),
            remaining_replicas: Some(self.remaining_replicas()),
            message: cut(message, MAX_MESSAGE_BYTES),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::ScaleDownAction::{DeleteClaims, SetState, Unregister, Wait};
    use super::ScaleDownPhase::{Draining, Removing};
    use super::*;
    use crate::observed::{ObservedClaim, ObservedPod, ObservedStatefulSet};

    /// Decides on the removal of broker 3, which has this state and number of replicas.
    fn decide(
        phase: ScaleDownPhase,
        surplus: &[i32],
        (state, replicas): (BrokerState, i32),
        snapshot: &ClusterSnapshot,
    ) -> (ScaleDownAction, Option<ScaleDownPhase>) {
        let recorded = ScaleDownStatus {
            phase,
            ..begin(vec![3]).expect("a status")
        };
        let inputs = ScaleDownInputs {
            recorded: &recorded,
            surplus: surplus.to_vec(),
            nodes: &[BalancerNode {
                id: 3,
                state,
                replicas,
                ..BalancerNode::default()
            }],
            pools: &[],
            snapshot,
            unavailable: &BTreeSet::new(),
        };
        let (action, status) = inputs.decide();
        (action, status.map(|status| status.phase))
    }

    const DRAINED: (BrokerState, i32) = (BrokerState::Draining, 0);

    #[test]
    fn broker_is_drained_before_it_is_removed() {
        let step = |node| decide(Draining, &[3], node, &ClusterSnapshot::default());
        assert_eq!(
            step((BrokerState::Active, 0)),
            (SetState(vec![3], BrokerState::Draining), Some(Draining))
        );
        assert_eq!(step((BrokerState::Draining, 1)), (Wait, Some(Draining)));
        assert_eq!(step(DRAINED), (Wait, Some(Removing)));
    }

    #[test]
    fn restoring_the_spec_cancels_the_drain() {
        let decision = decide(Draining, &[], DRAINED, &ClusterSnapshot::default());
        assert_eq!(decision, (SetState(vec![3], BrokerState::Active), None));
    }

    #[test]
    fn volume_outlives_the_pod_and_any_replica() {
        let mut snapshot = ClusterSnapshot::default();
        let set = |replicas| ObservedStatefulSet {
            replicas,
            is_generation_observed: true,
            ..Default::default()
        };
        snapshot.claims.insert(
            "data-3".to_owned(),
            ObservedClaim {
                id: Some(3),
                ..Default::default()
            },
        );
        snapshot.sets.insert("set".to_owned(), set(4));
        assert_eq!(
            decide(Removing, &[], DRAINED, &snapshot),
            (Wait, Some(Removing))
        );
        snapshot.sets.insert("set".to_owned(), set(3));
        snapshot.pods.insert(
            "pod-3".to_owned(),
            ObservedPod {
                id: 3,
                ..Default::default()
            },
        );
        assert_eq!(
            decide(Removing, &[], DRAINED, &snapshot),
            (Wait, Some(Removing))
        );
        snapshot.pods.clear();
        assert_eq!(
            decide(Removing, &[], (BrokerState::Active, 1), &snapshot),
            (Wait, Some(Draining))
        );
        let deletion = DeleteClaims(vec![("data-3".to_owned(), String::new())]);
        assert_eq!(
            decide(Removing, &[], DRAINED, &snapshot),
            (deletion, Some(Removing))
        );
        snapshot.claims.clear();
        assert_eq!(
            decide(Removing, &[], DRAINED, &snapshot),
            (Unregister(vec![3]), None)
        );
    }
}
