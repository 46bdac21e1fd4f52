//! Restarts brokers by deleting their pods, which the StatefulSet recreates from the current
//! template. A canary gets its pod from `canary_pods.rs` instead. The brokers decide how many can
//! restart at the same time.

use super::context::ClusterReconciler;
use super::roll::{self, PodStates, RollAction};
use super::roll_conditions::blocker_suffix;
use super::{Error, canary_pods};
use crate::api::KafkaCluster;
use crate::api::cluster::RollBlocker;
use crate::api::rollout::FORCE_RESTART_ANNOTATION;
use crate::apply::delete;
use crate::events::EventInfo;
use crate::object_key::ObjectKey;
use crate::objects::ClusterPlan;
use crate::observed::ClusterSnapshot;
use k8s_openapi::api::core::v1::Pod;
use kube::Resource as _;
use kube::api::{ApiResource, Preconditions, PropagationPolicy};
use std::collections::BTreeSet;

impl ClusterReconciler {
    pub async fn roll(
        &self,
        plan: &ClusterPlan<'_>,
        pod_states: &PodStates,
        snapshot: &ClusterSnapshot,
    ) -> Result<RollAction, Error> {
        // Only the user may complete the deletion of a claim, which can be an accident.
        let mut pod_states = pod_states.clone();
        for (_, pod) in snapshot.pods_with_deleted_claims() {
            pod_states.outdated.remove(&pod.id);
            pod_states.outdated_stopped.remove(&pod.id);
        }
        for id in &pod_states.gate.held {
            pod_states.outdated.remove(id);
            pod_states.outdated_stopped.remove(id);
        }

        let mut action = roll::next_action(&pod_states, |brokers| {
            self.fetch_restart_impact(brokers, snapshot)
        })
        .await;
        let mut overridden = None;
        if let RollAction::Blocked(blockers) = &mut action
            && let Some(broker) = roll::forced_broker(&pod_states)
        {
            overridden = Some((broker, std::mem::take(blockers)));
            action = RollAction::Restart([broker].into());
        }
        let RollAction::Restart(batch) = &action else {
            return Ok(action);
        };

        let canaries = batch & &pod_states.gate.candidates;
        for &node in &canaries {
            let refusal = canary_pods::find_refusal(&self.client, plan, node, snapshot).await?;
            if let Some(cause) = refusal {
                return Ok(RollAction::Refused { node, cause });
            }
        }

        if let Some((broker, blockers)) = overridden {
            self.audit_forced_restart(plan.cluster, broker, &blockers)
                .await;
        }
        self.restart(plan, batch, &canaries, snapshot).await?;

        let has_pod = |id: &i32| snapshot.pods.values().any(|pod| pod.id == *id);
        for node in canaries.into_iter().filter(|id| !has_pod(id)) {
            if let Some(cause) = self.create_missing_canary(plan, node, snapshot).await? {
                return Ok(RollAction::Refused { node, cause });
            }
        }
        Ok(action)
    }

    /// Records an override before it takes effect, so that a crash cannot lose the record.
    async fn audit_forced_restart(
        &self,
        cluster: &KafkaCluster,
        broker: i32,
        blockers: &[RollBlocker],
    ) {
        let objection = blockers
            .iter()
            .find(|blocker| blocker.broker == broker)
            .map_or_else(String::new, blocker_suffix);
        let note = format!(
            "{FORCE_RESTART_ANNOTATION} restarts broker {broker} without the brokers' \
             approval{objection}"
        );
        tracing::warn!(cluster = %ObjectKey::of(cluster), broker, "{note}");

        let event = EventInfo {
            is_warning: true,
            reason: "RestartForced".to_owned(),
            note,
        };
        let reference = cluster.object_ref(&());
        self.reporter.events.publish(&reference, &event).await;
    }

    async fn restart(
        &self,
        plan: &ClusterPlan<'_>,
        batch: &BTreeSet<i32>,
        canaries: &BTreeSet<i32>,
        snapshot: &ClusterSnapshot,
    ) -> Result<(), Error> {
        let cluster = plan.cluster;
        let key = ObjectKey::of(cluster);
        let pods = ApiResource::erase::<Pod>(&());
        let namespace = &key.namespace;

        for (name, pod) in snapshot
            .pods
            .iter()
            .filter(|(_, pod)| batch.contains(&pod.id))
        {
            if canaries.contains(&pod.id) {
                let revision = &plan.node_revisions()[&pod.id];
                if !canary_pods::reserve(&self.client, namespace, name, pod, revision).await? {
                    continue;
                }
            }

            let same_pod = Preconditions {
                uid: Some(pod.uid.clone()),
                resource_version: None,
            };
            let propagation = PropagationPolicy::Background;
            delete(&self.client, &pods, namespace, name, same_pod, propagation).await?;
            self.state.record_pod_deletion(&key, pod);

            tracing::info!(
                cluster = %key,
                broker = pod.id,
                "restarting the broker because its configuration has changed"
            );
            let event = EventInfo {
                is_warning: false,
                reason: "Restarting".to_owned(),
                note: format!(
                    "restarting broker {} because its configuration has changed",
                    pod.id
                ),
            };
            self.reporter
                .events
                .publish(&cluster.object_ref(&()), &event)
                .await;
        }
        Ok(())
    }
}
