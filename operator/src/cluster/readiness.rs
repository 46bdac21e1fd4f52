//! Sets a KafkaCluster's conditions. The cluster is Ready if there is no obstacle. Otherwise the
//! most severe obstacle gives the reason, and the message lists all of them, so that a rejected
//! edit cannot hide an outage.

use super::health::PARTITIONS_OFFLINE;
use super::spread;
use super::status::{self, StatusInputs};
use super::volumes;
use crate::api::cluster::{KafkaClusterStatus, RollStatus, ScaleDownPhase};
use crate::api::conditions::{self, READY, RECONCILING, STALLED};
use crate::objects::names;
use jiff::Timestamp;

/// A condition's machine-readable reason and human-readable message.
#[derive(Clone, Debug)]
pub struct ConditionDetail {
    pub reason: &'static str,
    pub message: String,
}

impl ConditionDetail {
    pub fn new(reason: &'static str, message: impl Into<String>) -> ConditionDetail {
        let message = message.into();
        ConditionDetail { reason, message }
    }

    /// Keeps the first reason and all messages.
    fn join(details: impl IntoIterator<Item = Option<Self>>) -> Option<ConditionDetail> {
        details.into_iter().flatten().reduce(|first, next| {
            ConditionDetail::new(first.reason, format!("{}; {}", first.message, next.message))
        })
    }
}

impl StatusInputs<'_> {
    pub fn set_conditions(&self, status: &mut KafkaClusterStatus, at: Timestamp) {
        let lasting = |is_offline: bool| {
            let mut problems = self.observations.health.lasting_problems();
            problems
                .find(|problem| (problem.reason == PARTITIONS_OFFLINE) == is_offline)
                .cloned()
        };

        // Offline partitions need the user, unless a broker that may have them is still starting.
        let are_pods_ready = self.pod_states.unavailable.is_empty();
        let offline = lasting(true).map(|mut detail| {
            detail.message += &self.offline_remedy(status.roll.as_ref());
            detail
        });
        let stalled = ConditionDetail::join([
            self.id_conflict
                .map(|conflict| ConditionDetail::new("ClusterIdMismatch", conflict)),
            offline.clone().filter(|_| are_pods_ready),
            self.rollout_failure_detail(),
            (self.rejections.first())
                .map(|_| ConditionDetail::new("Rejected", self.rejections.join("; "))),
            self.upgrade.details.stalled.clone(),
            self.scale_down_detail(true),
            self.restore_detail(true),
        ]);

        let reconciling = ConditionDetail::join([
            offline.filter(|_| !are_pods_ready),
            self.waiting_for
                .map(|cause| ConditionDetail::new("Waiting", cause)),
            self.deleted_claim_detail(),
            self.pods_detail(status.roll.as_ref()),
            self.held_scale_up_detail(),
            self.restore_detail(false),
            lasting(false),
            self.scale_down_detail(false),
            self.config_detail(),
            self.upgrade.details.reconciling.clone(),
        ]);
        let reconciling =
            reconciling.or_else(|| self.unsettled_detail().filter(|_| stalled.is_none()));

        let obstacle = ConditionDetail::join([stalled.clone(), reconciling.clone()]);
        let is_ready = obstacle.is_none();
        let ready = obstacle.unwrap_or_else(|| self.ready_detail());

        let conditions = &mut status.conditions;
        let generation = self.cluster.metadata.generation;
        for (kind, is_true, detail) in [
            (READY, is_ready, Some(ready)),
            (STALLED, true, stalled),
            (RECONCILING, true, reconciling),
        ] {
            match detail {
                Some(ConditionDetail { reason, message }) => {
                    conditions::set(conditions, kind, is_true, reason, message, generation, at);
                }
                None => conditions::clear(conditions, kind),
            }
        }
    }

    /// Returns the advice that follows the list of offline partitions. A restart keeps the volumes,
    /// so it never calls for a remedy that can lose records.
    fn offline_remedy(&self, roll: Option<&RollStatus>) -> String {
        let is_restarting = roll.is_some() && !self.pod_states.awaited().is_empty();
        if is_restarting || self.rollout_failure_detail().is_some() {
            return ". Brokers are restarting with their volumes. If they do not come back, revert \
                    the change (see docs/kubernetes/rollouts.md)"
                .to_owned();
        }

        let remedy = if self.observations.health.has_controller {
            "run `millrace recover` in a broker's pod, which shows what would be lost"
        } else {
            "run `millrace recover` on the remaining volumes"
        };
        format!(
            ". Bring back the brokers with their volumes. If the volumes are lost, {remedy} (see \
             docs/operations/recover.md)"
        )
    }

    fn ready_detail(&self) -> ConditionDetail {
        let mut parts = vec![match (self.count(true), self.count(false)) {
            (1, 0) => "the broker is ready".to_owned(),
            (brokers, 0) => format!("all {brokers} brokers are ready"),
            (brokers, controllers) => {
                format!("{brokers} broker(s) and {controllers} controller(s) are ready")
            }
        }];
        if self.cluster.spec.paused {
            parts.push("changes wait until spec.paused is false".to_owned());
        }
        parts.extend(
            self.pools
                .iter()
                .filter_map(|pool| volumes::difference(pool, self.snapshot)),
        );
        parts.extend(self.pools.iter().filter_map(volumes::limit_note));
        parts.extend_from_slice(&self.upgrade.details.notes);
        ConditionDetail::new("Ready", parts.join("; "))
    }

    /// Returns a problem that is too new to end Ready, but keeps a cluster from becoming Ready.
    fn unsettled_detail(&self) -> Option<ConditionDetail> {
        if status::is_settled(self.cluster, self.snapshot) {
            return None;
        }
        let message = &self.observations.health.problem()?.message;
        Some(ConditionDetail::new("CatchingUp", message))
    }

    /// Ignores a failed resync of the settings that the cluster already had when it became Ready.
    fn config_detail(&self) -> Option<ConditionDetail> {
        let message = format!("cannot apply spec.config yet: {}", self.config_error?);
        let observed = self
            .cluster
            .status
            .as_ref()
            .and_then(|status| status.observed_generation);
        let was_applied = observed == self.cluster.metadata.generation
            && status::is_settled(self.cluster, self.snapshot);
        (!was_applied).then(|| ConditionDetail::new("Configuring", message))
    }

    fn deleted_claim_detail(&self) -> Option<ConditionDetail> {
        let (pod, _) = self.snapshot.pods_with_deleted_claims().next()?;
        let message = format!(
            "{} was deleted, so the operator does not restart {pod}. Deleting that pod replaces the \
             volume with an empty one; to keep the data, see docs/kubernetes/gitops.md first",
            names::claim(pod)
        );
        Some(ConditionDetail::new("VolumeDeleted", message))
    }

    fn pods_detail(&self, roll: Option<&RollStatus>) -> Option<ConditionDetail> {
        let unavailable = Vec::from_iter(self.pod_states.unavailable.iter().copied());
        let is_inspecting = self.cluster_id.is_none();
        let mut detail = match roll {
            _ if is_inspecting => ConditionDetail::new(
                "InspectingVolumes",
                "reading the cluster ID from the volumes",
            ),
            Some(roll) => self.roll_detail(roll)?,
            None if unavailable.is_empty() => return None,
            None => {
                let message = format!("{} not ready yet", format_subject(&unavailable));
                ConditionDetail::new("Starting", message)
            }
        };
        // A pod that has inspected its volume is meant to fail.
        let mut pods = self
            .snapshot
            .pods
            .values()
            .filter(|pod| !(is_inspecting && pod.volume.is_some()));
        let problem = pods.find_map(|pod| Some((pod.id, pod.startup_problem.clone()?)));
        if self.cluster.spec.paused {
            detail.reason = "Paused";
        } else if problem.is_some() {
            detail.reason = "BrokerDoesNotStart";
        }
        for (id, cause) in problem.iter().chain(&self.observations.start_delay) {
            detail.message += &format!("; broker {id}: {cause}");
        }
        detail.message.extend(spread::hint(self.snapshot));
        Some(detail)
    }

    fn scale_down_detail(&self, is_blocked: bool) -> Option<ConditionDetail> {
        let status = self
            .scale_down
            .filter(|it| (it.phase == ScaleDownPhase::Blocked) == is_blocked)?;
        Some(ConditionDetail {
            reason: if is_blocked {
                "ScaleDownBlocked"
            } else {
                "ScalingDown"
            },
            message: format!(
                "removing {}: {}",
                format_brokers(&status.brokers),
                status.message
            ),
        })
    }
}

pub fn format_brokers(ids: &[i32]) -> String {
    let listed: Vec<String> = ids.iter().map(ToString::to_string).collect();
    match ids {
        [id] => format!("broker {id}"),
        _ => format!("brokers {}", listed.join(", ")),
    }
}

fn format_subject(ids: &[i32]) -> String {
    match ids {
        [_] => format!("{} is", format_brokers(ids)),
        _ => format!("{} are", format_brokers(ids)),
    }
}
