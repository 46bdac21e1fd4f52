//! The `KafkaSchema` resource.

use super::cluster_ref::ClusterRef;
use super::conditions::Condition;
use super::rules;
use kube::CustomResource;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Desired schema and compatibility level of the subject. A changed schema becomes a new version.
#[derive(CustomResource, Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[kube(
    group = "millrace.dev",
    version = "v1",
    kind = "KafkaSchema",
    namespaced,
    status = "KafkaSchemaStatus",
    derive = "PartialEq",
    category = "kafka",
    selectable = ".spec.subject",
    doc = "KafkaSchema is a subject in the schema registry of a KafkaCluster. Deleting it keeps \
         the subject and all its versions.",
    printcolumn(
        name = "Cluster",
        type_ = "string",
        json_path = ".spec.clusterRef.name"
    ),
    printcolumn(name = "Subject", type_ = "string", json_path = ".status.subject"),
    printcolumn(name = "Version", type_ = "integer", json_path = ".status.version"),
    printcolumn(name = "ID", type_ = "integer", json_path = ".status.schemaId"),
    printcolumn(
        name = "Ready",
        type_ = "string",
        json_path = r#".status.conditions[?(@.type=="Ready")].status"#
    ),
    printcolumn(
        name = "Reason",
        type_ = "string",
        json_path = r#".status.conditions[?(@.type=="Ready")].reason"#
    ),
    printcolumn(
        name = "Age",
        type_ = "date",
        json_path = ".metadata.creationTimestamp"
    )
)]
#[serde(rename_all = "camelCase")]
pub struct KafkaSchemaSpec {
    /// The KafkaCluster, which needs `spec.gateway`. Cannot be updated once a schema is registered.
    pub cluster_ref: ClusterRef,
    /// Name of the subject, such as `orders-value` for the values of the topic `orders`. Defaults
    /// to `metadata.name`. Cannot be updated once a schema is registered.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(
        length(min = 1, max = 255),
        extend("x-kubernetes-validations" = rules::schema::subject())
    )]
    pub subject: Option<String>,
    /// Language of the schema. Defaults to `AVRO`.
    #[serde(default)]
    pub schema_type: SchemaType,
    /// Text of the schema.
    #[schemars(length(min = 1, max = 262_144))]
    pub schema: String,
    /// The registered schemas that this schema refers to.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 50))]
    pub references: Vec<SchemaReference>,
    /// The compatibility that the subject requires of new versions. If unset, the subject is reset
    /// to the registry's default, even if its level was set manually.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub compatibility: Option<CompatibilityLevel>,
}

/// The language of a schema.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "UPPERCASE")]
pub enum SchemaType {
    #[default]
    Avro,
    Protobuf,
    Json,
}

/// The rule by which the registry compares a new version with earlier ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum CompatibilityLevel {
    None,
    Backward,
    BackwardTransitive,
    Forward,
    ForwardTransitive,
    Full,
    FullTransitive,
}

/// A version of another subject.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct SchemaReference {
    /// The full name of an Avro type, the path of a Protobuf import, or the URL in a `$ref`.
    #[schemars(length(min = 1, max = 1024))]
    pub name: String,
    /// The subject that has the other schema.
    #[schemars(
        length(min = 1, max = 255),
        extend("x-kubernetes-validations" = rules::schema::subject())
    )]
    pub subject: String,
    /// The version of that subject.
    #[schemars(range(min = 1))]
    pub version: i32,
}

/// Most recently observed status of the subject.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct KafkaSchemaStatus {
    /// Current conditions. `Ready` is always present. `Reconciling` and `Stalled` are present only
    /// while true.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub conditions: Vec<Condition>,
    /// The `metadata.generation` that this status describes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// Name of the subject in the registry.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub subject: Option<String>,
    /// ID of the last schema in the spec that the registry accepted. Records contain this ID.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub schema_id: Option<i32>,
    /// The version of the subject that has this schema.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<i32>,
    /// The newest version of the subject. It is higher than `version` after the spec was reverted,
    /// or if a client has registered a schema.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub latest_version: Option<i32>,
    /// The compatibility level that applies to the subject.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub compatibility: Option<CompatibilityLevel>,
}

impl KafkaSchema {
    /// Returns the subject's name in the registry.
    pub fn subject(&self) -> &str {
        let object_name = self.metadata.name.as_deref().unwrap_or_default();
        self.spec.subject.as_deref().unwrap_or(object_name)
    }
}
