//! The `KafkaMirror` resource.

use super::cluster_ref::ClusterRef;
use super::conditions::Condition;
use super::rules;
use super::setting::{Settings, settings_schema};
use super::template::strip_nested_descriptions;
use super::workload::{LocalRef, WorkloadTemplate};
use k8s_openapi::api::core::v1::ResourceRequirements;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::CustomResource;
use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde::{Deserialize, Serialize};

/// Desired state of the mirror.
#[derive(CustomResource, Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[kube(
    group = "millrace.dev",
    version = "v1",
    kind = "KafkaMirror",
    namespaced,
    status = "KafkaMirrorStatus",
    derive = "PartialEq",
    shortname = "kmi",
    category = "kafka",
    doc = "KafkaMirror copies topics and group offsets from Apache Kafka or Millrace to a \
         KafkaCluster, with the same offsets. Deleting it neither deletes nor promotes a topic.",
    printcolumn(
        name = "Cluster",
        type_ = "string",
        json_path = ".spec.clusterRef.name"
    ),
    printcolumn(name = "State", type_ = "string", json_path = ".status.state"),
    printcolumn(name = "Lag", type_ = "integer", json_path = ".status.lag"),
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
pub struct KafkaMirrorSpec {
    /// The KafkaCluster that receives the records.
    pub cluster_ref: ClusterRef,
    /// The KafkaUser as which the pods write to that cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user_ref: Option<LocalRef>,
    /// The cluster that has the records.
    pub source: MirrorSource,
    /// Regular expression for the whole names of the topics to copy, such as `.*`.
    #[schemars(length(min = 1, max = 4000))]
    pub topics: String,
    /// Regular expression for the topics to leave out.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 4000))]
    pub exclude_topics: Option<String>,
    /// Regular expression for the groups whose offsets are copied. Defaults to all.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 4000))]
    pub groups: Option<String>,
    /// Regular expression for the groups to leave out.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 4000))]
    pub exclude_groups: Option<String>,
    /// Settings for the topics that the mirror creates, such as `remote.storage.enable`. These
    /// settings are not copied from the source.
    #[serde(default, skip_serializing_if = "Settings::is_empty")]
    #[schemars(schema_with = "topic_config")]
    pub topic_config: Settings,
    /// If set, even to `{}`, the operator makes one attempt to promote the topics, which makes them
    /// writable and ends their copying for good. Stop the source's clients first.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub promote: Option<Promotion>,
    /// The number of copier pods, which divide the work. Defaults to 1. With 0, nothing is copied.
    #[serde(default = "super::default_one")]
    #[schemars(range(min = 0, max = 32))]
    pub replicas: i32,
    /// The most bytes that each pod copies in a second. Unlimited by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1))]
    pub max_bytes_per_second: Option<i64>,
    /// An image with `millracectl`. Defaults to the broker image that matches the operator.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub image: Option<String>,
    /// Resources of each pod. Defaults to 50m of CPU, 64Mi, and a limit of 512Mi.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(transform = strip_nested_descriptions)]
    pub resources: Option<ResourceRequirements>,
    /// Customization of the pods.
    #[serde(default)]
    pub template: WorkloadTemplate,
}

/// The cluster from which a mirror copies.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct MirrorSource {
    /// Hosts and ports of the source's brokers, separated by commas.
    #[schemars(length(min = 1, max = 4000))]
    pub bootstrap_servers: String,
    /// A Secret with Kafka's TLS and SASL settings in `client.properties`, such as a KafkaUser's.
    /// Its keys are files in `/etc/millrace/source`. The pods restart when it changes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "super::secret_name")]
    pub secret_name: Option<String>,
}

/// A request to promote topics.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Promotion {
    /// Names of the topics. Defaults to all topics of the mirror.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 200), inner(length(min = 1, max = 249)))]
    pub topics: Option<Vec<String>>,
    /// Whether to promote without asking the source. Records that have not been copied are then
    /// missing for good. Defaults to false.
    #[serde(default)]
    pub force: bool,
    /// Differences between the clusters that do not prevent the promotion, such as
    /// `replication-factor:orders`. A failed attempt lists their names.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 200), inner(length(min = 1, max = 1100)))]
    pub accept: Option<Vec<String>>,
    /// Change this number to try again after a failure.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub attempt: Option<i32>,
}

/// Most recently observed status of the mirror.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct KafkaMirrorStatus {
    /// Current conditions. `Ready` is always present. `Reconciling` and `Stalled` are present only
    /// while true.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub conditions: Vec<Condition>,
    /// The `metadata.generation` that this status describes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    #[serde(flatten)]
    pub progress: MirrorProgress,
    /// The time at which `state`, `lag` or `topics` was last changed. Numbers are updated at most
    /// every 30 seconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_update_time: Option<Time>,
    /// The result of `spec.promote`, once the attempt has ended.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub promotion: Option<PromotionResult>,
}

/// The state of a mirror's topics. The default means that it is unknown.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct MirrorProgress {
    /// The worst state of any topic.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub state: Option<String>,
    /// The number of offsets that all topics have yet to copy. Absent if unknown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lag: Option<i64>,
    /// Up to 200 topics, with those in the worst state first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub topics: Vec<MirrorTopicStatus>,
}

/// The state of one topic.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct MirrorTopicStatus {
    /// Name of the topic.
    pub name: String,
    /// `Promoted`, `Mirroring`, `Pending`, `Unavailable` or `Stopped`, from best to worst.
    pub state: String,
    /// The number of offsets that have yet to be copied. Absent if unknown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lag: Option<i64>,
    /// The number of offsets that the source deleted before they were copied, or that a forced
    /// promotion is known to have left behind.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lost_offsets: Option<i64>,
    /// Why a partition is stopped or unavailable.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
}

/// The result of an attempt to promote topics.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct PromotionResult {
    /// The value of `spec.promote` that was attempted.
    pub request: Promotion,
    /// Why the attempt has failed. Absent if it has succeeded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}

fn topic_config(_: &mut SchemaGenerator) -> Schema {
    settings_schema(rules::topic::config())
}
