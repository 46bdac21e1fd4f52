//! Reads the annotation that forces a rolling restart. Its value is the ID of that restart,
//! optionally followed by the nodes that will not come back, as in `<id>,2,5`.
//!
//! The user names those nodes, because a node that the new revision has broken looks the same.

use crate::api::KafkaCluster;
use crate::api::rollout::FORCE_RESTART_ANNOTATION;
use crate::secrets::short_hash;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::ResourceExt as _;
use std::collections::BTreeSet;

pub struct RestartOverride {
    pub dead_nodes: BTreeSet<i32>,
}

impl RestartOverride {
    /// Returns `None` unless the annotation is well formed, and names the current rolling restart.
    pub fn of(cluster: &KafkaCluster, revisions: &BTreeSet<String>) -> Option<RestartOverride> {
        let roll = cluster.status.as_ref()?.roll.as_ref()?;
        let annotation = cluster.annotations().get(FORCE_RESTART_ANNOTATION)?;
        let mut parts = annotation.split(',').map(str::trim);
        if parts.next()? != roll_id(&roll.started_at, revisions) {
            return None;
        }
        let dead_nodes = parts
            .map(|id| id.parse::<i32>().ok())
            .collect::<Option<_>>()?;
        Some(RestartOverride { dead_nodes })
    }
}

/// Identifies one rolling restart toward one set of revisions.
pub fn roll_id(started_at: &Time, revisions: &BTreeSet<String>) -> String {
    short_hash(&format!("{} {revisions:?}", started_at.0))
}
