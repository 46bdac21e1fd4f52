//! The brokers' ServiceAccount. It has no permissions, and its token is not mounted in the pods.
//! Workload identity does not need that token, because each cloud provides its own.

use super::{ClusterPlan, Kind, Manifest};
use serde_json::json;

pub fn build(plan: &ClusterPlan<'_>) -> Manifest {
    let mut fields = json!({ "automountServiceAccountToken": false });
    if let Some(tiered) = &plan.cluster.spec.tiered_storage
        && !tiered.service_account_annotations.is_empty()
    {
        fields["metadata"] = json!({ "annotations": tiered.service_account_annotations });
    }
    plan.manifest(Kind::ServiceAccount, plan.name(), fields)
}
