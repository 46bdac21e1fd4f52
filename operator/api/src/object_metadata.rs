//! The user's labels and annotations for the objects that the operator creates.

use super::rules;
use super::template::Metadata;
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The kinds that an entry can name.
const KINDS: &[&str] = &[
    "BackendTLSPolicy",
    "Certificate",
    "ConfigMap",
    "Deployment",
    "HTTPRoute",
    "Job",
    "KafkaUser",
    "NetworkPolicy",
    "PersistentVolumeClaim",
    "Pod",
    "PodDisruptionBudget",
    "PodMonitor",
    "Role",
    "RoleBinding",
    "Secret",
    "Service",
    "ServiceAccount",
    "StatefulSet",
    "TLSRoute",
];

/// Labels and annotations for the objects that the operator creates.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct ObjectMetadata(#[schemars(length(max = 20))] pub Vec<ObjectMetadataEntry>);

/// Labels and annotations for the objects of some or all kinds.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct ObjectMetadataEntry {
    /// The kinds of objects, such as `PersistentVolumeClaim`. Defaults to all, including pods.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "kinds")]
    kinds: Vec<String>,
    /// Labels to add.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "labels")]
    labels: BTreeMap<String, String>,
    /// Annotations to add.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "annotations")]
    annotations: BTreeMap<String, String>,
}

impl ObjectMetadata {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Merges the entries that apply to a kind. Later entries take precedence.
    pub fn for_kind(&self, kind: &str) -> Metadata {
        debug_assert!(KINDS.contains(&kind), "no entry can name {kind}");
        let mut merged = Metadata::default();
        for entry in &self.0 {
            if entry.kinds.is_empty() || entry.kinds.iter().any(|named| named == kind) {
                merged.labels.extend(entry.labels.clone());
                merged.annotations.extend(entry.annotations.clone());
            }
        }
        merged
    }
}

fn kinds(_: &mut SchemaGenerator) -> Schema {
    json_schema!({ "type": "array", "minItems": 1, "items": { "type": "string", "enum": KINDS } })
}

fn labels(_: &mut SchemaGenerator) -> Schema {
    json_schema!({
        "type": "object",
        "maxProperties": 64,
        "additionalProperties": {
            "type": "string",
            "maxLength": 63,
            "pattern": "^([A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?)?$",
        },
        "x-kubernetes-validations": rules::object_metadata::labels(),
    })
}

fn annotations(_: &mut SchemaGenerator) -> Schema {
    json_schema!({
        "type": "object",
        "maxProperties": 64,
        "additionalProperties": { "type": "string" },
        "x-kubernetes-validations": rules::object_metadata::annotations(),
    })
}
