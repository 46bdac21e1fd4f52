//! The `KafkaTopic` resource.

use super::cluster_ref::ClusterRef;
use super::conditions::Condition;
use super::rules;
use super::setting::{Settings, settings_schema};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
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
    selectable = ".spec.topicName",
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
    /// The KafkaCluster that the topic belongs to. Cannot be updated once the topic exists.
    pub cluster_ref: ClusterRef,
    /// Name of the topic in Kafka. Defaults to `metadata.name`. Set it for names that Kubernetes
    /// does not allow, such as those with uppercase letters or underscores. Cannot be updated
    /// once the topic exists.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 249), extend("x-kubernetes-validations" = rules::topic::name()))]
    pub topic_name: Option<String>,
    /// Number of partitions. Cannot go below the current number. If unset, a new topic uses the
    /// cluster's `num.partitions` and an existing topic is left unchanged.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 100_000))]
    pub partitions: Option<i32>,
    /// Replication factor. If unset, a new topic uses the cluster's `default.replication.factor`
    /// and an existing topic is left unchanged.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 1000))]
    pub replicas: Option<i32>,
    /// Topic settings, keyed by their Kafka names, such as `retention.ms`. Settings that are not
    /// listed are reset to the cluster's defaults, even if they were set manually. Settings that a
    /// mirror has copied are not reset.
    #[serde(default, skip_serializing_if = "Settings::is_empty")]
    #[schemars(schema_with = "config")]
    pub config: Settings,
    /// Whether the topic and its records are retained or deleted when this object is deleted.
    /// Defaults to `Retain`. The topic is always retained if another KafkaTopic takes it over, or
    /// if the cluster or its namespace is being deleted.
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
    /// Current conditions. `Ready` is present from the first check of the topic. `Reconciling` and
    /// `Stalled` are present only while true.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub conditions: Vec<Condition>,
    /// The `metadata.generation` that this status describes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// Name of the topic in Kafka.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub topic_name: Option<String>,
    /// ID that Kafka assigned to the topic.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub topic_id: Option<String>,
    /// ID of the topic that a deleted KafkaTopic has handed over, until this object adopts it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub inherited_topic_id: Option<String>,
    /// Set if the topic disappeared while it was managed, and was recreated or restored from other
    /// volumes. Describes the last such event. Cleared if the previous topic returns.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub recreated: Option<TopicRecreation>,
    /// Current number of partitions.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub partitions: Option<i32>,
    /// Current replication factor. If partitions differ, this is the lowest.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replicas: Option<i32>,
}

/// The replacement of a managed topic by a new topic of the same name.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct TopicRecreation {
    /// ID of the topic that disappeared.
    pub previous_topic_id: String,
    /// When the operator first saw the new topic.
    pub time: Time,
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

    /// Returns the ID of the topic that this object managed before. That topic is still its own if
    /// a restore of the cluster's volumes brings it back.
    pub fn previous_topic_id(&self) -> Option<&str> {
        Some(&self.status.as_ref()?.recreated.as_ref()?.previous_topic_id)
    }
}

fn config(_: &mut SchemaGenerator) -> Schema {
    settings_schema(rules::topic::config())
}
