//! The initial metadata quorum, which every broker passes to `kafka-storage.sh format
//! --initial-controllers`.
//!
//! The first of these brokers bootstraps the cluster, but only after all of them confirm that they
//! know of no existing cluster. If the first broker loses its volume, it therefore rejoins or waits
//! for the others, and never bootstraps a second cluster.

use super::{ClusterPlan, names};
use millrace_client::uuid;
use sha2::{Digest as _, Sha256};

/// All initial controllers must be up before the cluster accepts its first record, so their number
/// is limited. The brokers add more voters automatically later.
const MAX_INITIAL_CONTROLLERS: usize = 3;

/// Returns the list in the form `0@host:9093:<directory id>,...`.
pub fn list(plan: &ClusterPlan<'_>) -> String {
    let pools = plan
        .pools
        .iter()
        .filter(|pool| pool.spec.is_controller() && pool.replicas > 0);
    let first = pools.min_by_key(|pool| pool.first_id);
    let controllers = first.into_iter().flat_map(|pool| {
        let ids = pool.ids().enumerate().take(MAX_INITIAL_CONTROLLERS);
        ids.map(|(_, id)| {
            let set = names::node_pool(&plan.name(), &pool.spec.name);
            let host = plan.pod_host(&format!("{set}-{id}"));
            let directory = directory_id(&plan.cluster_id, id);
            format!("{id}@{host}:{}:{directory}", names::PEER_PORT)
        })
    });
    controllers.collect::<Vec<_>>().join(",")
}

/// Derives a directory ID that is deterministic and unique for each broker and cluster.
fn directory_id(cluster_id: &str, id: i32) -> String {
    let digest = Sha256::digest(format!("{cluster_id}/{id}"));
    let mut bytes = [0; 16];
    bytes.copy_from_slice(&digest[..16]);
    uuid::to_text(uuid::Uuid::from_bytes(bytes))
}
