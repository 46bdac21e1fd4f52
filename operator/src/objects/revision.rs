//! A pod's revision: a short hash of everything that a broker is started with. A pod whose revision
//! differs from the desired one must be restarted.

use super::{ClusterPlan, PlannedPool, settings};
use serde_json::Value;
use sha2::{Digest as _, Sha256};

/// Hashes the pod template and the settings that the broker reads only at startup.
pub fn compute(plan: &ClusterPlan<'_>, pool: &PlannedPool, template: &Value) -> String {
    let mut digest = Sha256::new();
    digest.update(template.to_string());
    digest.update(settings::render(&settings::static_settings(plan, pool)));
    let digest = digest.finalize();
    let hex = digest.iter().take(8).map(|byte| format!("{byte:02x}"));
    hex.collect()
}
