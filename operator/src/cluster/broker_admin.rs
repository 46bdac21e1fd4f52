//! Requests to the brokers' admin port.

use super::context::ClusterReconciler;
use super::fault_tolerance;
use crate::api::cluster::RollBlocker;
pub use crate::http::Error;
use crate::observed::{ClusterSnapshot, ObservedPod};
use crate::untrusted;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use std::collections::BTreeSet;

/// No further broker is asked after this many timeouts, so that the reconcile ends in time.
const MAX_TIMEOUTS: usize = 2;

/// The state of all partitions. Each list is cut short, but its count is complete.
#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ClusterHealth {
    /// The broker that answered.
    pub broker: i32,
    pub metadata_leader: Option<i32>,
    /// The nodes that serve, and whose reports the answer includes.
    pub serving: BTreeSet<i32>,
    pub with_strays: BTreeSet<i32>,
    pub offline: Vec<PartitionProblem>,
    pub offline_count: usize,
    pub rebuilding: Vec<PartitionProblem>,
    pub rebuilding_count: usize,
    pub rebuilding_bytes: Option<u64>,
    pub under_replicated: Vec<PartitionProblem>,
    pub under_replicated_count: usize,
    pub remote_storage: Option<RemoteStorageHealth>,
    #[serde(flatten)]
    pub placement: PlacementReport,
}

/// The brokers' assessment of where the replicas and the voters are.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct PlacementReport {
    pub without_rack: BTreeSet<i32>,
    /// `None` if the request did not list the hosts, or if there is no active controller.
    pub host_loss: Option<DomainLoss>,
    pub zone_loss: Option<DomainLoss>,
}

/// The effect of losing any one host, or any one zone.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct DomainLoss {
    /// `None` if every partition survives.
    pub example: Option<PartitionAtRisk>,
}

#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct PartitionAtRisk {
    pub topic: String,
    pub partition: i32,
    /// The brokers whose replicas would be lost together.
    pub lost: Vec<i32>,
    pub replicas: usize,
    pub required: usize,
}

/// The state of tiered storage. A broker without tiered storage is in neither list.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RemoteStorageHealth {
    /// The brokers that can use the bucket.
    pub healthy: BTreeSet<i32>,
    pub problems: Vec<BucketProblem>,
    pub restoring_partitions: usize,
    /// Set if the cluster was created from a bucket.
    pub restore: Option<RestoreReport>,
    /// Missing without an active controller.
    pub restore_points: Option<RestorePointHealth>,
}

#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RestorePointHealth {
    pub newest_complete_ms: Option<i64>,
    /// The value of `millrace.remote.storage.backup.topics` in the newest point.
    pub topic_patterns: Vec<String>,
    pub is_overdue: bool,
    /// Why there is no newer complete point, if there should be one.
    pub problem: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct BucketProblem {
    pub broker: i32,
    pub reason: String,
}

#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RestoreReport {
    pub source: String,
    pub is_complete: bool,
    /// Describes what was restored, and what was not.
    pub summary: String,
}

#[derive(Clone, Debug, Deserialize)]
pub struct PartitionProblem {
    pub topic: String,
    pub partition: i32,
    pub reason: String,
}

/// A broker's assessment of restarting a set of brokers at the same time.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RestartImpact {
    /// The brokers that can restart together. Each is included if it is safe in combination with
    /// the ones included before it.
    pub restartable: Vec<i32>,
    /// The brokers that can restart if no other does.
    #[serde(default)]
    pub restartable_alone: Vec<i32>,
    /// Why the other brokers must wait.
    #[serde(default)]
    pub blocked_by: Vec<RollBlocker>,
    /// Partitions that are unavailable whenever their broker is down, so waiting would not help.
    #[serde(default)]
    pub unavailable: Vec<RollBlocker>,
    /// The brokers that are currently down.
    #[serde(default)]
    pub down: Vec<i32>,
    /// The requested brokers that have never joined the cluster.
    #[serde(default)]
    pub unregistered: Vec<i32>,
    #[serde(default)]
    pub metadata_leader: Option<i32>,
}

impl ClusterReconciler {
    /// Asks which of `brokers`, in priority order, can restart now.
    pub async fn fetch_restart_impact(
        &self,
        brokers: Vec<i32>,
        snapshot: &ClusterSnapshot,
    ) -> Result<RestartImpact, Error> {
        let ids = Vec::from_iter(brokers.iter().map(ToString::to_string));
        let path = format!("/restart-impact?brokers={}", ids.join(","));
        let first: RestartImpact = self.ask_any(snapshot, &brokers, &path).await?;
        let has_other_view = snapshot
            .pods
            .values()
            .any(|pod| pod.is_ready && first.down.contains(&pod.id));
        if first.metadata_leader.is_some() || !has_other_view {
            return Ok(first);
        }

        // The broker may be cut off from a majority that works.
        let ids = snapshot.pods.values().map(|pod| pod.id);
        let minority = Vec::from_iter(ids.filter(|id| !first.down.contains(id)));
        Ok(self
            .ask_any(snapshot, &minority, &path)
            .await
            .unwrap_or(first))
    }

    pub async fn fetch_health(&self, snapshot: &ClusterSnapshot) -> Result<ClusterHealth, Error> {
        let path = format!("/cluster-health?{}", fault_tolerance::query(snapshot));
        let first: ClusterHealth = self.ask_any(snapshot, &[], &path).await?;
        let has_other_view = snapshot
            .pods
            .values()
            .any(|pod| pod.is_ready && !first.serving.contains(&pod.id));
        if first.metadata_leader.is_some() || !has_other_view {
            return Ok(first);
        }
        // The broker may be cut off from a majority that works.
        let minority = Vec::from_iter(first.serving.iter().copied());
        Ok(self
            .ask_any(snapshot, &minority, &path)
            .await
            .unwrap_or(first))
    }

    /// Returns what a running broker is waiting for, if it is not ready.
    pub async fn fetch_startup_phase(&self, pod: &ObservedPod) -> Option<String> {
        match self.ask::<()>(pod, "/readyz").await {
            Err(Error::Status { body, .. }) => Some(body),
            _ => None,
        }
    }

    /// Returns the response of the first broker that gives one. `last` are asked last.
    async fn ask_any<T: DeserializeOwned>(
        &self,
        snapshot: &ClusterSnapshot,
        last: &[i32],
        path: &str,
    ) -> Result<T, Error> {
        let mut pods = Vec::from_iter(snapshot.pods.values().filter(|pod| pod.may_serve()));
        pods.sort_by_key(|pod| (pod.is_node_lost, last.contains(&pod.id)));
        let mut last_error = Error::Transport("no broker is ready".to_owned());
        let mut timeouts = 0;
        for pod in pods {
            match self.ask(pod, path).await {
                Ok(response) => return Ok(response),
                Err(error) => last_error = error,
            }
            timeouts += usize::from(matches!(last_error, Error::TimedOut(_)));
            if timeouts == MAX_TIMEOUTS {
                break;
            }
        }
        Err(last_error)
    }

    async fn ask<T: DeserializeOwned>(&self, pod: &ObservedPod, path: &str) -> Result<T, Error> {
        let ip = pod
            .ip
            .as_ref()
            .and_then(|ip| ip.parse().ok())
            .ok_or_else(|| Error::Transport("the pod has no IP address".to_owned()))?;
        let mut body = self.clients.admin_get(ip, path).await?;
        untrusted::cut_report(&mut body);
        serde_json::from_value(body).map_err(|error| Error::Malformed(error.to_string()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn restart_impact_includes_blockers() {
        let body = r#"{"safe": false, "restartable": [2], "restartableAlone": [1, 2], "blockedBy": [{"broker": 1, "topic": "orders", "partition": 3, "reason": "1 of 3 replicas would be left"}],
            "blockedByCount": 1, "unavailable": [], "unavailableCount": 0, "down": [], "metadataLeader": null}"#;
        let impact: RestartImpact = serde_json::from_str(body).expect("an impact");
        assert_eq!(impact.restartable, [2]);
        assert_eq!(impact.restartable_alone, [1, 2]);
        assert_eq!(impact.blocked_by[0].topic.as_deref(), Some("orders"));
    }
}
