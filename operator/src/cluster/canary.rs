//! Decides how far a new revision may spread. `roll.rs` then decides which restarts are safe.
//!
//! A revision is *stable* if it is in `status.stableRevisions`, which the operator records whenever
//! all nodes are up to date and ready. Any other desired revision is *on trial*. It goes to one
//! node, the *canary*, which must stay healthy for the soak time. The other nodes follow in
//! batches, and each batch waits until all updated nodes are ready.
//!
//! A restart that brings a node no revision on trial is never held. That covers a reverted spec, a
//! new address and a missing rack.
//!
//! Only the soak timer is in memory, so a restart of the operator repeats the soak.

use super::roll::PodStates;
use crate::api::KafkaCluster;
use crate::api::rollout::FORCE_RESTART_ANNOTATION;
use crate::objects::ClusterPlan;
use crate::observed::{ClusterSnapshot, ObservedPod};
use crate::secrets::short_hash;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::ResourceExt as _;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::time::Instant;

/// The limits on the next restarts. The default has no limits.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct RolloutGate {
    pub stage: RolloutStage,
    /// The outdated nodes that must keep their revision for now.
    pub held: BTreeSet<i32>,
    /// The maximum number of available nodes that may restart now.
    pub max_batch: Option<usize>,
    /// Whether the user has overridden the brokers' approval.
    pub is_forced: bool,
    /// The desired revisions of the node pools.
    pub revisions: BTreeSet<String>,
    /// The next value of `status.stableRevisions`.
    pub stable_revisions: Vec<String>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum RolloutStage {
    /// Any outdated node may restart.
    #[default]
    Open,
    /// A revision on trial runs nowhere yet, so a single node may restart.
    FirstNode,
    /// An updated node is not ready yet.
    Starting,
    Soaking {
        canary: i32,
        duration: Duration,
    },
    Paused,
    /// An updated node has crashed. It counts as failed until its pod is replaced.
    Failed {
        node: i32,
        cause: String,
    },
}

impl RolloutStage {
    /// Returns whether the stage needs frequent reconciles. No watch reports the end of the soak,
    /// or the cause of a slow start.
    pub fn needs_polling(&self) -> bool {
        matches!(self, RolloutStage::Starting | RolloutStage::Soaking { .. })
    }
}

/// The progress of the soak, which one reconcile passes to the next.
#[derive(Clone, Debug, Default)]
pub struct SoakTimer {
    revisions: BTreeSet<String>,
    /// The UID of the canary's pod, and since when it has been healthy.
    healthy_since: Option<(String, Instant)>,
    is_complete: bool,
}

pub struct RolloutInputs<'a> {
    pub plan: &'a ClusterPlan<'a>,
    pub snapshot: &'a ClusterSnapshot,
    pub pod_states: &'a PodStates,
    /// The nodes that serve, according to the latest answer from the brokers.
    pub serving: &'a BTreeSet<i32>,
    pub default_soak_seconds: u32,
}

/// The nodes whose desired revision is on trial.
#[derive(Default)]
struct TrialNodes<'a> {
    updated: Vec<&'a ObservedPod>,
    outdated: Vec<&'a ObservedPod>,
    /// Whether a pod is missing or terminating. Its replacement will have the revision on trial.
    is_replacing: bool,
}

/// Identifies one rolling restart toward one set of revisions.
pub fn roll_id(started_at: &Time, revisions: &BTreeSet<String>) -> String {
    short_hash(&format!("{} {revisions:?}", started_at.0))
}

fn is_forced(cluster: &KafkaCluster, revisions: &BTreeSet<String>) -> bool {
    let status = cluster.status.as_ref();
    let Some(roll) = status.and_then(|status| status.roll.as_ref()) else {
        return false;
    };
    let id = roll_id(&roll.started_at, revisions);
    cluster.annotations().get(FORCE_RESTART_ANNOTATION) == Some(&id)
}

impl RolloutInputs<'_> {
    /// Advances the soak, and returns the limits on the next restarts.
    pub fn gate(&self, soak: &mut SoakTimer, now: Instant) -> RolloutGate {
        let desired = self.plan.revisions();
        let revisions = BTreeSet::from_iter(desired.values().cloned());
        if soak.revisions != revisions {
            *soak = SoakTimer::default();
            soak.revisions.clone_from(&revisions);
        }

        let trial = self.trial_nodes(&desired);
        let stage = self.stage(&trial, soak, now);

        // A rollout that is reverted halfway leaves the stable revisions as they are.
        let is_complete = trial.outdated.is_empty() && self.pod_states.unavailable.is_empty();
        let stable_revisions = if is_complete {
            revisions.iter().cloned().collect()
        } else {
            self.stable_revisions().to_vec()
        };

        RolloutGate {
            held: self.held_nodes(&trial, &stage),
            max_batch: self.max_batch(&stage),
            is_forced: is_forced(self.plan.cluster, &revisions),
            stage,
            revisions,
            stable_revisions,
        }
    }

    fn stable_revisions(&self) -> &[String] {
        let status = self.plan.cluster.status.as_ref();
        status.map_or(&[], |status| &status.stable_revisions)
    }

    fn trial_nodes(&self, desired: &BTreeMap<i32, String>) -> TrialNodes<'_> {
        let pods = BTreeMap::from_iter(self.snapshot.pods.values().map(|pod| (pod.id, pod)));
        let mut trial = TrialNodes::default();
        for (id, revision) in desired {
            if self.stable_revisions().contains(revision) {
                continue;
            }
            match pods.get(id).filter(|pod| !pod.is_terminating) {
                Some(pod) if pod.revision == *revision => trial.updated.push(pod),
                Some(pod) => trial.outdated.push(pod),
                None => trial.is_replacing = true,
            }
        }
        trial
    }

    fn stage(&self, trial: &TrialNodes<'_>, soak: &mut SoakTimer, now: Instant) -> RolloutStage {
        // The timer is put back only if the canary is still healthy.
        let healthy_since = soak.healthy_since.take();
        if trial.outdated.is_empty() {
            return RolloutStage::Open;
        }

        for pod in &trial.updated {
            if let Some(cause) = pod.last_crash.clone() {
                soak.is_complete = false;
                let node = pod.id;
                return RolloutStage::Failed { node, cause };
            }
        }
        if trial.is_replacing || trial.updated.iter().any(|pod| !pod.is_ready) {
            return RolloutStage::Starting;
        }
        let Some(canary) = trial.updated.first() else {
            return RolloutStage::FirstNode;
        };

        // The soak counts only uninterrupted time in which the brokers see the canary serve.
        let options = &self.plan.cluster.spec.rollout;
        let seconds = options.soak_seconds.map(i32::unsigned_abs);
        let duration = Duration::from_secs(seconds.unwrap_or(self.default_soak_seconds).into());
        if self.serving.contains(&canary.id) {
            let since = healthy_since
                .filter(|(uid, _)| *uid == canary.uid)
                .map_or(now, |(_, since)| since);
            soak.healthy_since = Some((canary.uid.clone(), since));
            soak.is_complete |= now - since >= duration;
        }

        if !soak.is_complete && !duration.is_zero() {
            let canary = canary.id;
            RolloutStage::Soaking { canary, duration }
        } else if options.pause_after_first {
            RolloutStage::Paused
        } else if trial.outdated.iter().any(|pod| trial.is_pool_untried(pod)) {
            RolloutStage::FirstNode
        } else {
            RolloutStage::Open
        }
    }

    fn held_nodes(&self, trial: &TrialNodes<'_>, stage: &RolloutStage) -> BTreeSet<i32> {
        // The best first node still has the revision of an abandoned rollout. The next best is a
        // broker, because a dedicated controller gets no traffic from clients.
        let brokers = BTreeSet::from_iter(self.plan.brokers().map(|(id, _)| id));
        let rank = |pod: &ObservedPod| {
            let is_abandoned = !self.stable_revisions().contains(&pod.revision);
            let is_broker = brokers.contains(&pod.id);
            (trial.is_pool_untried(pod), is_abandoned, is_broker)
        };
        let best_rank = trial.outdated.iter().copied().map(rank).max();

        // A node that is down may need the new revision to come up, and the canary may need that
        // node for a quorum. It therefore does not wait, unless there is evidence against the
        // revision.
        let is_suspect = self.pod_states.any_may_serve
            && trial
                .updated
                .iter()
                .any(|pod| pod.startup_problem.is_some());
        let held = trial.outdated.iter().filter(|pod| match stage {
            RolloutStage::Open => false,
            RolloutStage::FirstNode => pod.is_ready && Some(rank(pod)) != best_rank,
            RolloutStage::Starting | RolloutStage::Soaking { .. } => pod.is_ready || is_suspect,
            RolloutStage::Paused | RolloutStage::Failed { .. } => true,
        });
        held.map(|pod| pod.id).collect()
    }

    fn max_batch(&self, stage: &RolloutStage) -> Option<usize> {
        let down = self.pod_states.unavailable.len();
        let configured = self.plan.cluster.spec.rollout.max_unavailable;
        let remaining = configured.map(|max| (max.unsigned_abs() as usize).saturating_sub(down));
        match stage {
            RolloutStage::FirstNode => Some(remaining.unwrap_or(1).min(1)),
            _ => remaining,
        }
    }
}

impl TrialNodes<'_> {
    /// Returns whether no node of this pod's pool is updated. Each pool can have its own template.
    fn is_pool_untried(&self, pod: &ObservedPod) -> bool {
        self.updated.iter().all(|updated| updated.pool != pod.pool)
    }
}
