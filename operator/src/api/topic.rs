//! The `KafkaTopic` resource.

use super::cluster_ref::ClusterRef;
use super::conditions::Condition;
use super::rules;
use super::setting::{Settings, settings_schema};
use kube::CustomResource;
use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde::{Deserialize, Serialize};

/// Desired state of the topic. An existing topic is adopted with all its records and is never
/// recreated.
#[derive(CustomResource, Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[kube(
    group = "millrace.dev",
    version = "v1",
    kind = "KafkaTopic",
    namespaced,
    status = "KafkaTopicStatus",
    derive = "PartialEq",
    shortname = "kt",
    category = "kafka",
    doc = "KafkaTopic is a topic in a KafkaCluster. An existing topic is adopted with all its \
         records and is never recreated.",
    printcolumn(
        name = "Cluster",
        type_ = "string",
        json_path = ".spec.clusterRef.name"
    ),
    printcolumn(name = "Topic", type_ = "string", json_path = ".status.topicName"),
    printcolumn(
        name = "Partitions",
        type_ = "integer",
        json_path = ".status.partitions"
    ),
    printcolumn(name = "Replicas", type_ = "integer", json_path = ".status.replicas"),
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
#[schemars(extend("x-kubernetes-validations" = rules::topic::spec()))]
pub struct KafkaTopicSpec {
    /// The KafkaCluster that the topic belongs to. Cannot be updated.
    #[schemars(extend("x-kubernetes-validations" = rules::topic::cluster_ref()))]
    pub cluster_ref: ClusterRef,
    /// Name of the topic in Kafka. Defaults to `metadata.name`. Set it for names that Kubernetes
    /// does not allow, such as those with uppercase letters or underscores. Cannot be updated.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 249), extend("x-kubernetes-validations" = rules::topic::name()))]
    pub topic_name: Option<String>,
    /// Number of partitions. Can be increased but not decreased. If unset, a new topic uses the
    /// cluster's `num.partitions` and an existing topic is left unchanged.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 100_000), extend("x-kubernetes-validations" = rules::topic::partitions()))]
    pub partitions: Option<i32>,
    /// Replication factor. If unset, a new topic uses the cluster's `default.replication.factor`
    /// and an existing topic is left unchanged.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 1000))]
    pub replicas: Option<i32>,
    /// Topic settings, keyed by their Kafka names, such as `retention.ms`. Settings that are not
    /// listed are reset to the cluster's defaults, even if they were set manually.
    #[serde(default, skip_serializing_if = "Settings::is_empty")]
    #[schemars(schema_with = "config")]
    pub config: Settings,
    /// Whether the topic and its records are retained or deleted when this object is deleted.
    /// Defaults to `Retain`.
    #[serde(default)]
    pub deletion_policy: TopicDeletionPolicy,
}

/// Whether a topic is retained or deleted with its KafkaTopic.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum TopicDeletionPolicy {
    #[default]
    Retain,
    Delete,
}

/// Most recently observed status of the topic.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct KafkaTopicStatus {
    /// Current conditions. `Ready` is always present. `Reconciling` and `Stalled` are present only
    /// while true.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub conditions: Vec<Condition>,
    /// The `metadata.generation` that this status describes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// Name of the topic in Kafka.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub topic_name: Option<String>,
    /// ID that Kafka assigned to the topic. A different ID means that the topic was deleted and
    /// recreated outside the operator.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub topic_id: Option<String>,
    /// Current number of partitions.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub partitions: Option<i32>,
    /// Current replication factor. If partitions differ, this is the lowest.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replicas: Option<i32>,
}

impl KafkaTopic {
    /// Returns the topic's name in Kafka.
    pub fn topic_name(&self) -> &str {
        let object_name = self.metadata.name.as_deref().unwrap_or_default();
        self.spec.topic_name.as_deref().unwrap_or(object_name)
    }

    /// Returns the ID of the topic that this object manages, as recorded in its status.
    pub fn topic_id(&self) -> Option<&str> {
        self.status.as_ref()?.topic_id.as_deref()
    }
}

fn config(_: &mut SchemaGenerator) -> Schema {
    settings_schema(rules::topic::config())
}
