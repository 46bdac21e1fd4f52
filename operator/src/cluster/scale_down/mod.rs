//! Removes the brokers that are no longer in the spec: drains them, deletes their pods and then
//! their volumes, and unregisters them. `decide.rs` chooses each step.
//!
//! The brokers and the phase are written to the status before they are acted on, so any operator
//! can continue, and only drains that an operator started are cancelled.

mod decide;

use super::changes::ClusterState;
use super::context::ClusterReconciler;
use super::{Error, node_pools};
use crate::api::cluster::{ScaleDownPhase, ScaleDownStatus};
use crate::apply::delete;
use crate::clients::ClusterEndpoint;
use decide::{ScaleDownAction, ScaleDownInputs};
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use kube::api::{ApiResource, Preconditions, PropagationPolicy};
use millrace_client::admin::BrokerState;
use millrace_client::wire::ErrorCode;
use millrace_client::{Client, Error as KafkaError};

impl ClusterReconciler {
    /// A drain does not move strays, and one of them may be the only copy of a partition.
    async fn stray_obstacle(&self, leaving: &[i32], state: &ClusterState<'_>) -> Option<String> {
        let health = match self.fetch_health(state.snapshot).await {
            Ok(health) => health,
            Err(error) => return Some(format!("waiting for the brokers: {error}")),
        };
        let created_at = &state.plan.cluster.metadata.creation_timestamp;
        state.snapshot.claims.iter().find_map(|(name, claim)| {
            let id = claim.id.filter(|id| leaving.contains(id))?;
            // Restored metadata can be older than a restored volume, and not know its replicas.
            let is_restored = claim.created_at <= *created_at && !claim.is_blank();
            if health.with_strays.contains(&id) {
                Some(format!("broker {id} has strays; adopt or delete them \
                     (see docs/operations/recover.md)"))
            } else if is_restored && !claim.is_terminating && !health.serving.contains(&id) {
                Some(format!(
                    "waiting for broker {id} to report what its restored volume holds; if it cannot \
                     start, delete {name} yourself"
                ))
            } else {
                None
            }
        })
    }

    /// Takes the next step, and returns the new status.
    pub async fn scale_down(
        &self,
        state: &ClusterState<'_>,
    ) -> Result<Option<ScaleDownStatus>, Error> {
        let ClusterState {
            plan,
            snapshot,
            pod_states,
            ..
        } = *state;
        let surplus = node_pools::surplus(&plan.pools);
        let Some(recorded) = plan.cluster.scale_down() else {
            return Ok(decide::begin(surplus));
        };

        let waiting = |message| {
            Ok(Some(ScaleDownStatus {
                message,
                ..recorded.clone()
            }))
        };
        let Some(endpoint) = ClusterEndpoint::of(plan.cluster) else {
            return waiting("waiting for a broker to be ready".to_owned());
        };
        let describe = async |client: Client| client.describe_balancer(false).await;
        let nodes = match self.clients.call(&endpoint, describe).await {
            Ok(balancer) => balancer.nodes,
            Err(error) => return waiting(format!("waiting for the brokers: {error}")),
        };

        let inputs = ScaleDownInputs {
            recorded,
            surplus,
            nodes: &nodes,
            pools: &plan.pools,
            snapshot,
            unavailable: &pod_states.unavailable,
        };
        let (action, status) = inputs.decide();
        let is_removing = |status: &ScaleDownStatus| status.phase == ScaleDownPhase::Removing;
        if !is_removing(recorded)
            && status.as_ref().is_some_and(is_removing)
            && let Some(obstacle) = self.stray_obstacle(&recorded.brokers, state).await
        {
            return waiting(obstacle);
        }

        let namespace = &plan.namespace();
        let result = match action {
            ScaleDownAction::Wait => Ok(()),
            ScaleDownAction::SetState(brokers, state) => {
                let alter = async move |client: Client| {
                    client.alter_broker_states(&brokers, state, false).await
                };
                match self.clients.call(&endpoint, alter).await {
                    Err(KafkaError::Kafka {
                        code: ErrorCode::InvalidRequest,
                        message,
                        ..
                    }) if state == BrokerState::Draining => {
                        let phase = ScaleDownPhase::Blocked;
                        return Ok(status.map(|status| ScaleDownStatus {
                            phase,
                            message,
                            ..status
                        }));
                    }
                    result => result,
                }
            }
            ScaleDownAction::DeleteSets(sets) => {
                Ok(self.delete::<StatefulSet>(namespace, sets).await?)
            }
            ScaleDownAction::DeleteClaims(claims) => Ok(self
                .delete::<PersistentVolumeClaim>(namespace, claims)
                .await?),
            ScaleDownAction::Unregister(brokers) => {
                let unregister = async move |client: Client| {
                    for broker in brokers {
                        client.unregister_broker(broker).await?;
                    }
                    Ok(())
                };
                self.clients.call(&endpoint, unregister).await
            }
        };

        match result {
            Ok(()) => Ok(status),
            Err(error) => waiting(format!("waiting for the brokers: {error}")),
        }
    }

    /// Deletes the objects with these names and UIDs.
    async fn delete<K>(&self, namespace: &str, objects: Vec<(String, String)>) -> Result<(), Error>
    where
        K: kube::Resource<DynamicType = ()>,
    {
        let resource = ApiResource::erase::<K>(&());
        for (name, uid) in objects {
            let preconditions = Preconditions {
                uid: Some(uid),
                resource_version: None,
            };
            let propagation = PropagationPolicy::Background;
            if delete(
                &self.client,
                &resource,
                namespace,
                &name,
                preconditions,
                propagation,
            )
            .await?
            {
                tracing::info!(
                    namespace,
                    kind = resource.kind,
                    name,
                    "deleted an object of drained brokers"
                );
            }
        }
        Ok(())
    }
}
