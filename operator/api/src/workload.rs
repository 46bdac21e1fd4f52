//! Fields that the resources with client pods share.

use super::object_metadata::ObjectMetadata;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Settings of Kafka Connect, whose values may be strings, numbers, booleans or lists.
pub type ConnectSettings = serde_json::Map<String, serde_json::Value>;

/// Returns the settings as Kafka Connect stores them, so that `1` and `"1"` compare equal.
pub fn normalize(settings: &ConnectSettings) -> BTreeMap<String, String> {
    fn text(value: &serde_json::Value) -> String {
        match value {
            serde_json::Value::String(text) => text.clone(),
            serde_json::Value::Array(items) => Vec::from_iter(items.iter().map(text)).join(","),
            other => other.to_string(),
        }
    }
    let given = settings.iter().filter(|(_, value)| !value.is_null());
    given
        .map(|(name, value)| (name.clone(), text(value)))
        .collect()
}

/// Reference to an object in the same namespace.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct LocalRef {
    /// Name of the object.
    #[schemars(schema_with = "super::secret_name")]
    pub name: String,
}

/// Customization of the objects that the operator creates.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct WorkloadTemplate {
    /// Labels and annotations for the objects that the operator creates. Later entries take
    /// precedence. A change that applies to pods restarts them.
    #[serde(default, skip_serializing_if = "ObjectMetadata::is_empty")]
    pub object_metadata: ObjectMetadata,
    /// Annotations for the pods' ServiceAccount, for example to assign a cloud role.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub service_account_annotations: BTreeMap<String, String>,
    /// Patch for every pod template (`metadata` and `spec`, as in a Deployment). Containers and
    /// volumes are merged by name, and the container is named `main`. Host access and privileges
    /// are rejected unless the operator is installed with `allowPrivilegedPods`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "super::template::any_object")]
    pub pod_overrides: Option<serde_json::Map<String, serde_json::Value>>,
}
