//! Describes a rolling restart in a KafkaCluster's conditions.

use super::canary::RolloutStage;
use super::readiness::{ConditionDetail, format_brokers};
use super::roll::RollAction;
use super::status::StatusInputs;
use crate::api::cluster::{RollBlocker, RollPhase, RollStatus};
use crate::api::rollout::FORCE_RESTART_ANNOTATION;
use kube::ResourceExt as _;

impl StatusInputs<'_> {
    pub fn rollout_failure_detail(&self) -> Option<ConditionDetail> {
        let message = match (&self.pod_states.gate.stage, self.roll_action) {
            (RolloutStage::Failed { node, cause }, _) => format!(
                "the rollout has stopped at broker {node}: {cause}. Revert or correct the change, \
                 or delete that broker's pod to try again"
            ),
            (_, RollAction::Refused { node, cause }) => format!(
                "the rollout has stopped before restarting broker {node}: {cause}. Revert or \
                 correct the change, or remove the cause"
            ),
            _ => return None,
        };
        Some(ConditionDetail::new("RolloutFailed", message))
    }

    pub fn held_scale_up_detail(&self) -> Option<ConditionDetail> {
        let held = Vec::from_iter(self.pod_states.gate.deferred.iter().copied());
        let message = format!(
            "the scale-up adds {} once the rollout continues or is reverted",
            format_brokers(&held)
        );
        (!held.is_empty()).then(|| ConditionDetail::new("Waiting", message))
    }

    /// Describes the progress of a rolling restart, unless it has failed.
    pub fn roll_detail(&self, roll: &RollStatus) -> Option<ConditionDetail> {
        let pending = format_brokers(&roll.pending);
        Some(match &self.pod_states.gate.stage {
            _ if roll.phase == RollPhase::Failed => return None,
            RolloutStage::Soaking { canary, duration } => {
                let mut message =
                    format!("broker {canary} must stay healthy for {duration:?}; next: {pending}");
                if !self.observations.health.serving.contains(canary) {
                    message += "; the brokers do not report it as serving";
                }
                ConditionDetail::new("Soaking", message)
            }
            RolloutStage::Paused => ConditionDetail::new(
                "RolloutPaused",
                format!("set spec.rollout.pauseAfterFirst to false to restart {pending}"),
            ),
            _ if roll.phase == RollPhase::Blocked => self.blocked_roll_detail(roll),
            _ => {
                let mut detail = restarting_detail(roll);
                let states = self.pod_states;
                let waiting = &states.gate.held & &states.awaited();
                if states.gate.is_canary_unhealthy
                    && roll.pending.iter().any(|id| waiting.contains(id))
                {
                    detail.message += &format!(
                        "; brokers that are down get the change only with {FORCE_RESTART_ANNOTATION}"
                    );
                }
                detail
            }
        })
    }

    fn blocked_roll_detail(&self, roll: &RollStatus) -> ConditionDetail {
        let mut message = format!("{} cannot restart yet", format_brokers(&roll.pending));
        message.extend(roll.blocked_by.first().map(blocker_suffix));

        let annotations = self.cluster.annotations();
        if annotations.contains_key(FORCE_RESTART_ANNOTATION) && !self.pod_states.gate.is_forced {
            message += &format!(
                "; {FORCE_RESTART_ANNOTATION} is ignored, because it differs from status.roll.id"
            );
        }
        ConditionDetail::new("RestartBlocked", message)
    }
}

fn restarting_detail(roll: &RollStatus) -> ConditionDetail {
    let batch = format_brokers(&roll.batch);
    let pending = format_brokers(&roll.pending);
    let message = if roll.pending.is_empty() {
        format!("restarting {batch}")
    } else if roll.batch.is_empty() {
        format!("about to restart {pending}")
    } else {
        format!("restarting {batch}, then {pending}")
    };
    ConditionDetail::new("Restarting", message)
}

pub fn blocker_suffix(blocker: &RollBlocker) -> String {
    match (&blocker.topic, blocker.partition) {
        (Some(topic), Some(partition)) => format!(": {topic}-{partition}: {}", blocker.reason),
        _ => format!(": {}", blocker.reason),
    }
}
