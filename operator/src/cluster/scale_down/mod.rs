//! Removes the brokers that are no longer in the spec: drains them, deletes their pods and then
//! their volumes, and unregisters them. `decide.rs` chooses each step.
//!
//! The brokers and the phase are written to the status before they are acted on, so any operator
//! can continue, and only drains that an operator started are cancelled.

mod decide;

use super::changes::ClusterState;
use super::context::ClusterReconciler;
use super::{Error, pools};
use crate::api::cluster::{ScaleDownPhase, ScaleDownStatus};
use crate::clients::ClusterEndpoint;
use decide::{ScaleDownAction, ScaleDownInputs};
use k8s_openapi::NamespaceResourceScope;
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use kube::api::{Api, DeleteParams, Preconditions};
use kube::core::PartialObjectMeta;
use millrace_client::admin::BrokerState;
use millrace_client::wire::ErrorCode;
use millrace_client::{Client, Error as KafkaError};

impl ClusterReconciler {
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
        let surplus = pools::surplus(&plan.pools);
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
        K: kube::Resource<DynamicType = (), Scope = NamespaceResourceScope>
            + Clone
            + std::fmt::Debug,
    {
        let api: Api<PartialObjectMeta<K>> = Api::namespaced(self.client.clone(), namespace);
        for (name, uid) in objects {
            let preconditions = Preconditions {
                uid: Some(uid),
                resource_version: None,
            };
            match api
                .delete(
                    &name,
                    &DeleteParams::background().preconditions(preconditions),
                )
                .await
            {
                Ok(_) => {
                    tracing::info!(namespace, kind = %K::kind(&()), name, "deleted an object of drained brokers")
                }
                Err(kube::Error::Api(status)) if status.is_not_found() || status.is_conflict() => {}
                Err(error) => return Err(error.into()),
            }
        }
        Ok(())
    }
}
