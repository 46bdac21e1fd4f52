//! The part of a reconcile that uses the Kafka protocol once brokers are serving: applying dynamic
//! settings, finalizing the feature level and checking racks.

use super::context::ClusterReconciler;
use super::roll::PodStates;
use super::{dynamic_config, features, racks};
use crate::clients::ClusterEndpoint;
use crate::object_key::ObjectKey;
use crate::objects::ClusterPlan;
use crate::observed::ClusterSnapshot;

impl ClusterReconciler {
    /// Applies the dynamic settings, finalizes the feature level and checks the racks. Returns
    /// false if another reconcile is needed soon.
    pub async fn sync_with_brokers(
        &self,
        plan: &ClusterPlan<'_>,
        pod_states: &PodStates,
        snapshot: &ClusterSnapshot,
    ) -> bool {
        let Some(endpoint) = ClusterEndpoint::of(plan.cluster) else {
            return true;
        };
        let has_majority = pod_states.unavailable.len() * 2 < plan.revisions().len();
        let is_config_synced = !has_majority || self.apply_dynamic_config(plan, &endpoint).await;
        let should_check_racks =
            plan.cluster.spec.rack.is_some() && pod_states.unavailable.is_empty();
        let are_racks_checked =
            !should_check_racks || self.check_racks(plan, &endpoint, snapshot).await;
        let is_level_synced = !features::is_rolled_out(pod_states)
            || self.finalize_level(plan, &endpoint, snapshot).await;
        is_config_synced && are_racks_checked && is_level_synced
    }

    /// Finalizes `millrace.version`. After a success, sends no request until the pods change.
    async fn finalize_level(
        &self,
        plan: &ClusterPlan<'_>,
        endpoint: &ClusterEndpoint,
        snapshot: &ClusterSnapshot,
    ) -> bool {
        let key = ObjectKey::of(plan.cluster);
        if self.state.is_level_finalized(&key, snapshot) {
            return true;
        }
        let error = features::finalize(&self.clients, endpoint).await.err();
        let error = error.map(|error| error.to_string());
        if self
            .state
            .record_finalization(&key, snapshot, error.clone())
            && let Some(error) = &error
        {
            tracing::warn!(cluster = %key, error, "cannot finalize millrace.version; will retry");
        }
        error.is_none()
    }

    async fn apply_dynamic_config(
        &self,
        plan: &ClusterPlan<'_>,
        endpoint: &ClusterEndpoint,
    ) -> bool {
        let key = ObjectKey::of(plan.cluster);
        let desired = plan.dynamic_settings();
        if self.state.is_config_applied(&key, &desired) {
            return true;
        }
        let rejection = match dynamic_config::apply(&self.clients, endpoint, desired.clone()).await
        {
            Ok(()) => None,
            Err(error) if error.is_retriable() => {
                tracing::debug!(cluster = %key, %error, "cannot apply the dynamic settings yet");
                return false;
            }
            Err(error) => Some(format!("the brokers rejected spec.config: {error}")),
        };
        let is_accepted = rejection.is_none();
        self.state.record_config(&key, desired, rejection);
        is_accepted
    }

    /// Records which brokers are running without their rack, so that the next reconcile restarts
    /// them. Returns false if there are new ones or the check failed.
    async fn check_racks(
        &self,
        plan: &ClusterPlan<'_>,
        endpoint: &ClusterEndpoint,
        snapshot: &ClusterSnapshot,
    ) -> bool {
        let key = ObjectKey::of(plan.cluster);
        if self.state.brokers_missing_rack(&key, snapshot).is_some() {
            return true;
        }
        match racks::brokers_missing_rack(&self.clients, endpoint, snapshot).await {
            Ok(missing_rack) => {
                let all_have_rack = missing_rack.is_empty();
                self.state.record_rack_check(&key, snapshot, missing_rack);
                all_have_rack
            }
            Err(error) => {
                tracing::debug!(cluster = %key, %error, "cannot fetch the brokers' racks yet");
                false
            }
        }
    }
}
