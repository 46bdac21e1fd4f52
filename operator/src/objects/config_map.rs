//! A node pool's ConfigMap: the inputs for formatting the log directories, and the settings for
//! tools.

use super::{
    ClusterPlan, Kind, Manifest, PlannedNodePool, initial_controllers, names, security, settings,
};
use serde_json::{Map, Value, json};

pub const SETTINGS_FILE: &str = "server.properties";
const ADMIN_CLIENT_FILE: &str = "admin.properties";
pub const INITIAL_CONTROLLERS_KEY: &str = "initial-controllers";

pub fn build(plan: &ClusterPlan<'_>, pool: &PlannedNodePool) -> Manifest {
    let mut data = Map::from_iter([
        (
            SETTINGS_FILE.to_owned(),
            Value::from(settings::file(plan, pool)),
        ),
        (
            INITIAL_CONTROLLERS_KEY.to_owned(),
            Value::from(initial_controllers::list(plan)),
        ),
        (
            ADMIN_CLIENT_FILE.to_owned(),
            Value::from(settings::render(&security::admin_client_settings())),
        ),
    ]);
    for id in pool.ids() {
        let file = settings::render(&settings::format_settings(plan, pool, id));
        data.insert(format_file_name(&id.to_string()), Value::from(file));
    }
    let name = names::node_pool(&plan.name(), &pool.spec.name);
    let fields = json!({
        "metadata": { "labels": { (names::NODE_POOL_LABEL): pool.spec.name } },
        "data": data,
    });
    plan.manifest(Kind::ConfigMap, name, fields)
}

pub fn format_file_name(id: &str) -> String {
    format!("format-{id}.properties")
}
