//! Builds a KafkaCluster's status: the current state, what the operator is waiting for, and what
//! needs user action.

use super::canary::RolloutStage;
use super::observe::Observations;
use super::restart_override::roll_id;
use super::roll::{PodStates, RollAction};
use super::upgrade::UpgradeProgress;
use super::{fault_tolerance, tiered_status, volumes};
use crate::api::KafkaCluster;
use crate::api::cluster::{
    BrokerStatus, KafkaClusterStatus, NodePoolStatus, RollPhase, RollStatus, ScaleDownStatus,
};
use crate::api::conditions::{self, Condition, READY, STALLED};
use crate::api::listener::ListenerStatus;
use crate::api::security::AuthorityStatus;
use crate::dependent::Outcome;
use crate::events::EventInfo;
use crate::objects::{PlannedNodePool, names};
use crate::observed::{ClusterSnapshot, ObservedPod};
use crate::report::HasConditions;
use jiff::Timestamp;
use kube::ResourceExt as _;
use std::collections::BTreeSet;

/// The results of a reconcile from which the status is built.
pub struct StatusInputs<'a> {
    pub cluster: &'a KafkaCluster,
    /// `None` while the volumes are being inspected.
    pub cluster_id: Option<&'a str>,
    /// Names the volumes that have different cluster IDs.
    pub id_conflict: Option<&'a str>,
    pub observations: &'a Observations,
    /// The retriable error with which applying the dynamic settings has failed.
    pub config_error: Option<&'a str>,
    pub pools: &'a [PlannedNodePool],
    pub listeners: Vec<ListenerStatus>,
    /// `None` if the Secrets were not read.
    pub authorities: Option<Vec<AuthorityStatus>>,
    /// Problems that need user action.
    pub rejections: &'a [String],
    /// A temporary condition that must clear before the reconcile can continue.
    pub waiting_for: Option<&'a str>,
    pub snapshot: &'a ClusterSnapshot,
    pub pod_states: &'a PodStates,
    pub roll_action: &'a RollAction,
    pub upgrade: &'a UpgradeProgress,
    pub scale_down: Option<&'a ScaleDownStatus>,
}

impl HasConditions for KafkaClusterStatus {
    fn conditions(&self) -> &[Condition] {
        &self.conditions
    }

    fn other_events(&self, before: &[Condition]) -> Vec<EventInfo> {
        tiered_status::events(before, &self.conditions)
    }
}

/// Returns the stored status without `gateway`, which the gateway's controller writes.
pub fn stored(cluster: &KafkaCluster) -> Option<KafkaClusterStatus> {
    Some(KafkaClusterStatus {
        gateway: None,
        ..cluster.status.clone()?
    })
}

/// Returns whether the stored status is Ready, and describes the current pods.
pub fn is_settled(cluster: &KafkaCluster, snapshot: &ClusterSnapshot) -> bool {
    cluster.status.as_ref().is_some_and(|status| {
        conditions::is_true(&status.conditions, READY) && status.brokers == brokers(snapshot)
    })
}

/// Returns whether the cluster needs user action, or waits for something that may never happen.
pub fn is_stuck(status: &KafkaClusterStatus) -> bool {
    let is_waiting = |condition: &Condition| {
        ["Waiting", "RestartBlocked", "BrokerDoesNotStart"].contains(&condition.reason.as_str())
    };
    conditions::is_true(&status.conditions, STALLED) || status.conditions.iter().any(is_waiting)
}

/// Returns the status for a cluster whose reconcile keeps failing. Apart from the conditions and
/// the generation, the previous status is kept.
pub fn failing(
    cluster: &KafkaCluster,
    error: &impl std::error::Error,
    at: Timestamp,
) -> KafkaClusterStatus {
    let mut status = stored(cluster).unwrap_or_default();
    let generation = cluster.metadata.generation;
    status.observed_generation = generation;
    Outcome::failing(error).set_conditions(&mut status.conditions, "", generation, at);
    tiered_status::set_unknown(&mut status.conditions, generation, at);
    fault_tolerance::set_unknown(&mut status.conditions, generation, at);
    status
}

impl StatusInputs<'_> {
    pub fn status(&self, at: Timestamp) -> KafkaClusterStatus {
        let before = self.cluster.status.clone().unwrap_or_default();
        let name = self.cluster.name_any();
        let selector = names::selector(&name);
        let selector = selector
            .iter()
            .map(|(name, value)| format!("{name}={value}"));
        let mut status = KafkaClusterStatus {
            conditions: before.conditions,
            observed_generation: self.cluster.metadata.generation,
            cluster_id: self.cluster_id.map(str::to_owned),
            last_restore_point: self.last_restore_point(),
            listeners: self.listeners.clone(),
            certificate_authorities: (self.authorities.clone())
                .unwrap_or(before.certificate_authorities),
            pools: self.pools.iter().map(|pool| self.pool(pool)).collect(),
            brokers: brokers(self.snapshot),
            super_users: self.super_users(),
            roll: self.roll(before.roll.as_ref(), at),
            upgrade: self.upgrade.status.clone(),
            stable_revisions: self.pod_states.gate.stable.current.clone(),
            previous_revisions: self.pod_states.gate.stable.previous.clone(),
            scale_down: self.scale_down.cloned(),
            gateway: None,
            replicas: self.count(true),
            selector: Some(selector.collect::<Vec<_>>().join(",")),
        };
        self.set_conditions(&mut status, at);
        self.set_tiered_conditions(&mut status.conditions, at);
        self.set_fault_tolerance_conditions(&mut status.conditions, at);
        status
    }

    /// Returns the super users that any broker has, or may still start with.
    fn super_users(&self) -> Vec<String> {
        let mut users: BTreeSet<String> = BTreeSet::new();
        if let Some(authorization) = &self.cluster.spec.authorization {
            users.extend(authorization.super_users.iter().cloned());
        }
        for settings in self.snapshot.settings_files() {
            let principals = settings.get("super.users").unwrap_or_default().split(';');
            let listed = principals.filter_map(|principal| principal.trim().strip_prefix("User:"));
            users.extend(listed.map(str::to_owned));
        }
        users.into_iter().collect()
    }

    /// Counts the brokers, or else the dedicated controllers.
    pub fn count(&self, is_broker: bool) -> i32 {
        let pools = self
            .pools
            .iter()
            .filter(|pool| pool.spec.is_broker() == is_broker);
        pools.map(|pool| pool.replicas).sum()
    }

    /// Returns the rolling restart's status, which exists from the first restart until the last
    /// broker is ready again.
    fn roll(&self, before: Option<&RollStatus>, at: Timestamp) -> Option<RollStatus> {
        let PodStates {
            outdated,
            outdated_stopped,
            gate,
            ..
        } = self.pod_states;
        let awaited = self.pod_states.awaited();
        let restarts = match self.roll_action {
            RollAction::Restart(batch) => batch.clone(),
            _ => BTreeSet::new(),
        };
        let pending: Vec<i32> = outdated
            .union(outdated_stopped)
            .filter(|id| !restarts.contains(id))
            .copied()
            .collect();

        let is_over = pending.is_empty() && restarts.is_empty();
        if is_over && (before.is_none() || awaited.is_empty()) {
            return None;
        }

        let batch: Vec<i32> = awaited
            .union(&restarts)
            .copied()
            .filter(|id| !pending.contains(id))
            .collect();
        let blocked_by = match self.roll_action {
            RollAction::Blocked(blockers) => blockers.clone(),
            _ => Vec::new(),
        };
        let phase = match (&gate.stage, self.roll_action) {
            (RolloutStage::Failed { .. }, _) | (_, RollAction::Refused { .. }) => RollPhase::Failed,
            (RolloutStage::Soaking { .. }, _) => RollPhase::Soaking,
            (RolloutStage::Paused, _) => RollPhase::Paused,
            (_, RollAction::Blocked(_)) if batch.is_empty() => RollPhase::Blocked,
            _ => RollPhase::Restarting,
        };

        let now = conditions::whole_seconds(at);
        let started_at = before.map_or(now, |before| before.started_at.clone());
        Some(RollStatus {
            id: roll_id(&started_at, &gate.revisions),
            phase,
            reason: Some("the brokers' configuration has changed".to_owned()),
            batch,
            pending,
            blocked_by: blocked_by.into_iter().take(MAX_BLOCKERS).collect(),
            started_at,
        })
    }

    fn pool(&self, pool: &PlannedNodePool) -> NodePoolStatus {
        let ready = self
            .snapshot
            .pods
            .values()
            .filter(|pod| pod.is_ready && pod.pool == pool.spec.name);
        NodePoolStatus {
            name: pool.spec.name.clone(),
            first_id: pool.first_id,
            roles: pool.spec.roles.clone(),
            replicas: pool.replicas,
            ready_replicas: i32::try_from(ready.count()).unwrap_or(i32::MAX),
            volumes: volumes::status(pool, self.snapshot),
        }
    }
}

/// Bounds the size of the status, since a hundred thousand partitions could block a restart.
const MAX_BLOCKERS: usize = 10;

fn brokers(snapshot: &ClusterSnapshot) -> Vec<BrokerStatus> {
    let mut brokers: Vec<BrokerStatus> = snapshot.pods.iter().map(broker).collect();
    brokers.sort_by_key(|broker| broker.id);
    brokers
}

fn broker((name, pod): (&String, &ObservedPod)) -> BrokerStatus {
    BrokerStatus {
        id: pod.id,
        pod: name.clone(),
        pod_uid: pod.uid.clone(),
        ready: pod.is_ready,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::cluster::RollBlocker;
    use expect_test::{Expect, expect};
    use serde_json::json;

    /// Each broker's ID, and whether its pod is ready.
    type Pods<'a> = &'a [(i32, bool)];

    /// Checks the conditions and the rolling restart status of a three-broker cluster.
    fn check(
        pods: Pods<'_>,
        outdated: &[i32],
        roll_action: RollAction,
        rejections: &[&str],
        expected: Expect,
    ) {
        let cluster = json!({
            "apiVersion": "millrace.dev/v1", "kind": "KafkaCluster",
            "metadata": { "name": "events", "namespace": "kafka", "generation": 4 }, "spec": {},
        });
        let cluster: KafkaCluster = serde_json::from_value(cluster).expect("a cluster");
        let pools = cluster
            .spec
            .effective_node_pools()
            .into_iter()
            .map(|spec| PlannedNodePool {
                replicas: spec.replicas,
                first_id: 0,
                spec,
            });
        let mut snapshot = ClusterSnapshot::default();
        for (id, is_ready) in pods {
            let pod = ObservedPod {
                id: *id,
                pool: "broker".to_owned(),
                is_ready: *is_ready,
                ..ObservedPod::default()
            };
            snapshot.pods.insert(format!("events-broker-{id}"), pod);
        }
        let is_ready = |id: &i32| pods.contains(&(*id, true));
        let inputs = StatusInputs {
            cluster: &cluster,
            cluster_id: Some("MkU3OEVBNTcwNTJENDM2Qg"),
            id_conflict: None,
            observations: &Observations::default(),
            config_error: None,
            pools: &pools.collect::<Vec<_>>(),
            rejections: &rejections
                .iter()
                .map(|text| (*text).to_owned())
                .collect::<Vec<_>>(),
            listeners: Vec::new(),
            authorities: None,
            waiting_for: None,
            snapshot: &snapshot,
            pod_states: &PodStates {
                outdated: outdated.iter().copied().collect(),
                unavailable: (0..3).filter(|id| !is_ready(id)).collect(),
                ..PodStates::default()
            },
            roll_action: &roll_action,
            upgrade: &UpgradeProgress::default(),
            scale_down: None,
        };
        let status = inputs.status(Timestamp::UNIX_EPOCH);
        let mut lines: Vec<String> = status
            .conditions
            .iter()
            .filter(|condition| !condition.type_.starts_with("Survives"))
            .map(|condition| {
                format!(
                    "{}={} {}: {}",
                    condition.type_, condition.status, condition.reason, condition.message
                )
            })
            .collect();
        let roll = status.roll.iter();
        lines.extend(
            roll.map(|roll| format!("{:?} {:?} then {:?}", roll.phase, roll.batch, roll.pending)),
        );
        expected.assert_eq(&lines.join("\n"));
    }

    const ALL_READY: Pods<'static> = &[(0, true), (1, true), (2, true)];

    #[test]
    fn a_cluster_is_ready_when_all_its_brokers_are() {
        check(
            ALL_READY,
            &[],
            RollAction::Idle,
            &[],
            expect!["Ready=True Ready: all 3 brokers are ready"],
        );
    }

    #[test]
    fn status_names_the_brokers_that_are_not_ready() {
        let some: Pods<'_> = &[(0, true), (1, false)];
        let expected = expect![[r#"
            Ready=False Starting: brokers 1, 2 are not ready yet
            Reconciling=True Starting: brokers 1, 2 are not ready yet"#]];
        check(some, &[], RollAction::Idle, &[], expected);
    }

    #[test]
    fn status_lists_restarting_and_pending_brokers() {
        let roll_action = RollAction::Restart([0].into());
        let expected = expect![[r#"
            Ready=False Restarting: restarting broker 0, then brokers 1, 2
            Reconciling=True Restarting: restarting broker 0, then brokers 1, 2
            Restarting [0] then [1, 2]"#]];
        check(ALL_READY, &[0, 1, 2], roll_action, &[], expected);
    }

    #[test]
    fn blocked_restart_reports_the_blocker() {
        let blocker = RollBlocker {
            broker: 1,
            topic: Some("orders".to_owned()),
            partition: Some(3),
            reason: "one replica is left".to_owned(),
        };
        let expected = expect![[r#"
            Ready=False RestartBlocked: brokers 1, 2 cannot restart yet: orders-3: one replica is left
            Reconciling=True RestartBlocked: brokers 1, 2 cannot restart yet: orders-3: one replica is left
            Blocked [] then [1, 2]"#]];
        check(
            ALL_READY,
            &[1, 2],
            RollAction::Blocked(vec![blocker]),
            &[],
            expected,
        );
    }

    #[test]
    fn rejection_takes_precedence_in_the_ready_condition() {
        let rejections = ["pool broker has 3 brokers and cannot shrink to 1"];
        let expected = expect![[r#"
            Ready=False Rejected: pool broker has 3 brokers and cannot shrink to 1
            Stalled=True Rejected: pool broker has 3 brokers and cannot shrink to 1"#]];
        check(ALL_READY, &[], RollAction::Idle, &rejections, expected);
    }
}
