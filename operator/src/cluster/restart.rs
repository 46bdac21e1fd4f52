//! Restarts brokers by deleting their pods, which the StatefulSet recreates from the current
//! template. The brokers decide how many can restart at the same time.

use super::Error;
use super::context::ClusterReconciler;
use super::roll::{self, PodStates, RollAction};
use crate::api::KafkaCluster;
use crate::apply::delete;
use crate::events::EventInfo;
use crate::object_key::ObjectKey;
use crate::observed::ClusterSnapshot;
use k8s_openapi::api::core::v1::Pod;
use kube::Resource as _;
use kube::api::{ApiResource, Preconditions, PropagationPolicy};
use std::collections::BTreeSet;

impl ClusterReconciler {
    pub async fn roll(
        &self,
        cluster: &KafkaCluster,
        pod_states: &PodStates,
        snapshot: &ClusterSnapshot,
    ) -> Result<RollAction, Error> {
        // Only the user may complete the deletion of a claim, which can be an accident.
        let mut pod_states = pod_states.clone();
        for (_, pod) in snapshot.pods_with_deleted_claims() {
            pod_states.outdated.remove(&pod.id);
            pod_states.outdated_stopped.remove(&pod.id);
        }
        let action = roll::next_action(&pod_states, |brokers| {
            self.fetch_restart_impact(brokers, snapshot)
        })
        .await;
        if let RollAction::Restart(batch) = &action {
            self.restart(cluster, batch, snapshot).await?;
        }
        Ok(action)
    }

    async fn restart(
        &self,
        cluster: &KafkaCluster,
        batch: &BTreeSet<i32>,
        snapshot: &ClusterSnapshot,
    ) -> Result<(), Error> {
        let key = ObjectKey::of(cluster);
        let pods = ApiResource::erase::<Pod>(&());
        let namespace = &key.namespace;

        for (name, pod) in snapshot
            .pods
            .iter()
            .filter(|(_, pod)| batch.contains(&pod.id))
        {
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
