//! The brokers' ServiceAccount. It has no permissions, and its token is not mounted in the pods.

use super::{ClusterPlan, Kind, Manifest};
use serde_json::json;

pub fn build(plan: &ClusterPlan<'_>) -> Manifest {
    let fields = json!({ "automountServiceAccountToken": false });
    plan.manifest(Kind::ServiceAccount, plan.name(), fields)
}
