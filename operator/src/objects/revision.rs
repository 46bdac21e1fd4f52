//! A pod's revision: a short hash of everything that a broker is started with. A pod whose revision
//! differs from the desired one must be restarted.

use super::{ClusterPlan, PlannedNodePool, SETTINGS_ANNOTATION, merge_json, settings};
use crate::secrets::short_hash;
use serde_json::{Value, json};

/// Hashes the pod template, without the dynamic settings in its settings file.
pub fn compute(plan: &ClusterPlan<'_>, pool: &PlannedNodePool, template: &Value) -> String {
    let file = settings::render(&settings::restart_settings(plan, pool));
    let patch = json!({ "metadata": { "annotations": { (SETTINGS_ANNOTATION): file } } });
    short_hash(&merge_json(template.clone(), patch).to_string())
}
