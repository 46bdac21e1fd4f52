//! The part of a reconcile that uses the Kafka protocol once brokers are serving: applying dynamic
//! settings and checking racks.

use super::context::ClusterReconciler;
use super::dynamic_config::DynamicConfig;
use super::health::HealthHistory;
use super::racks;
use super::roll::PodStates;
use crate::clients::ClusterEndpoint;
use crate::object_key::ObjectKey;
use crate::objects::ClusterPlan;
use crate::observed::ClusterSnapshot;

/// The outcome of applying the dynamic settings.
#[derive(Debug, PartialEq, Eq)]
pub enum ConfigSync {
    Applied,
    /// Too few brokers are ready for an attempt.
    NoQuorum,
    /// The attempt failed with this error, and will be repeated.
    Failed(String),
    Rejected(String),
}

impl ClusterReconciler {
    /// Checks the racks. Returns false if another reconcile is needed soon.
    pub async fn sync_with_brokers(
        &self,
        plan: &ClusterPlan<'_>,
        pod_states: &PodStates,
        snapshot: &ClusterSnapshot,
    ) -> bool {
        let Some(endpoint) = ClusterEndpoint::of(plan.cluster) else {
            return true;
        };
        let should_check_racks =
            plan.cluster.spec.rack.is_some() && pod_states.unavailable.is_empty();
        !should_check_racks || self.check_racks(plan, &endpoint, snapshot).await
    }

    pub async fn apply_dynamic_config(
        &self,
        plan: &ClusterPlan<'_>,
        config: &DynamicConfig,
        health: &HealthHistory,
        snapshot: &ClusterSnapshot,
    ) -> ConfigSync {
        let key = ObjectKey::of(plan.cluster);
        let to_outcome = |result: Result<(), String>| {
            result.map_or_else(ConfigSync::Rejected, |()| ConfigSync::Applied)
        };
        if let Some(result) = self.state.config_result(&key, config, snapshot) {
            return to_outcome(result);
        }
        // A request that cannot succeed would delay the reconcile until it times out.
        let ready = snapshot.pods.values().filter(|pod| pod.is_ready).count();
        if !health.has_controller && ready * 2 <= snapshot.pods.len() {
            return ConfigSync::NoQuorum;
        }
        let Some(endpoint) = ClusterEndpoint::of(plan.cluster) else {
            return ConfigSync::Failed("the brokers have just started".to_owned());
        };
        // The request may take effect even if it fails.
        self.state.forget_config(&key);
        let result = match config.clone().apply(&self.clients, &endpoint).await {
            Err(error) if error.is_retriable() => return ConfigSync::Failed(error.to_string()),
            result => result.map_err(|error| format!("the brokers rejected spec.config: {error}")),
        };
        self.state
            .record_config(&key, config.clone(), snapshot, result.clone());
        to_outcome(result)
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
