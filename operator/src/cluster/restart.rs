//! Restarts brokers by deleting their pods, which the StatefulSet recreates from the current
//! template. The brokers decide how many can restart at the same time.

use super::context::ClusterReconciler;
use super::roll::{self, PodStates, RollAction};
use super::{Error, broker_admin};
use crate::api::KafkaCluster;
use crate::events::EventInfo;
use crate::object_key::ObjectKey;
use crate::observed::ClusterSnapshot;
use k8s_openapi::api::core::v1::Pod;
use kube::Resource as _;
use kube::api::{Api, DeleteParams, Preconditions, PropagationPolicy};
use std::collections::BTreeSet;

impl ClusterReconciler {
    pub async fn roll(
        &self,
        cluster: &KafkaCluster,
        pod_states: &PodStates,
        snapshot: &ClusterSnapshot,
    ) -> Result<RollAction, Error> {
        let action = roll::next_action(pod_states, |brokers| {
            fetch_restart_impact(brokers, snapshot)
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
        let pods: Api<Pod> = Api::namespaced(self.client.clone(), &key.namespace);
        for (name, pod) in snapshot
            .pods
            .iter()
            .filter(|(_, pod)| batch.contains(&pod.id))
        {
            let parameters = DeleteParams {
                preconditions: Some(Preconditions {
                    uid: Some(pod.uid.clone()),
                    resource_version: None,
                }),
                propagation_policy: Some(PropagationPolicy::Background),
                ..DeleteParams::default()
            };
            match pods.delete(name, &parameters).await {
                Ok(_) => {}
                Err(kube::Error::Api(status)) if status.is_not_found() || status.is_conflict() => {}
                Err(error) => return Err(error.into()),
            }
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

/// Gets the restart impact from the first broker that responds. The restart candidates themselves
/// are tried last.
pub async fn fetch_restart_impact(
    brokers: Vec<i32>,
    snapshot: &ClusterSnapshot,
) -> Result<broker_admin::RestartImpact, broker_admin::Error> {
    let ready = snapshot.pods.values().filter(|pod| pod.may_serve());
    let mut ready: Vec<_> = ready.collect();
    ready.sort_by_key(|pod| brokers.contains(&pod.id));
    let mut last_error = broker_admin::Error::Malformed("no broker is ready".to_owned());
    for pod in ready {
        let Some(address) = pod.ip.as_ref().and_then(|ip| ip.parse().ok()) else {
            continue;
        };
        match broker_admin::restart_impact(address, &brokers).await {
            Ok(impact) => return Ok(impact),
            Err(error) => last_error = error,
        }
    }
    Err(last_error)
}
