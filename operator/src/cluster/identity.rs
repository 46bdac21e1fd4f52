//! The Kafka cluster ID. It is generated once, and recovered from the volumes if the cluster is
//! recreated on them.

use crate::api::KafkaCluster;
use crate::observed::ClusterSnapshot;
use millrace_client::uuid;

#[derive(Debug, PartialEq, Eq)]
pub enum ClusterId {
    Known(String),
    /// Must be persisted in the status before any object is created with it.
    New(String),
}

pub fn resolve(cluster: &KafkaCluster, snapshot: &ClusterSnapshot) -> ClusterId {
    let status = cluster.status.as_ref();
    if let Some(id) = status.and_then(|status| status.cluster_id.clone()) {
        return ClusterId::Known(id);
    }
    let claims = snapshot
        .claims
        .values()
        .filter(|claim| !claim.is_terminating);
    // If the volumes disagree, use the first broker's, since that broker bootstraps the cluster.
    let first = claims.min_by_key(|claim| claim.id.unwrap_or(i32::MAX));
    let found = first.and_then(|claim| claim.cluster_id.clone());
    ClusterId::New(found.unwrap_or_else(|| uuid::to_text(uuid::random())))
}
