//! The `KafkaConnect` resource.

use super::cluster_ref::ClusterRef;
use super::conditions::Condition;
use super::rules;
use super::template::strip_nested_descriptions;
use super::workload::{ConnectSettings, LocalRef, WorkloadTemplate};
use k8s_openapi::api::core::v1::ResourceRequirements;
use kube::CustomResource;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Desired state of the workers.
#[derive(CustomResource, Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[kube(
    group = "millrace.dev",
    version = "v1",
    kind = "KafkaConnect",
    namespaced,
    status = "KafkaConnectStatus",
    derive = "PartialEq",
    shortname = "kcon",
    category = "kafka",
    doc = "KafkaConnect is a group of Apache Kafka Connect workers, which run JVM plugins.",
    scale(
        spec_replicas_path = ".spec.replicas",
        status_replicas_path = ".status.replicas"
    ),
    printcolumn(
        name = "Cluster",
        type_ = "string",
        json_path = ".spec.clusterRef.name"
    ),
    printcolumn(name = "Workers", type_ = "integer", json_path = ".status.replicas"),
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
pub struct KafkaConnectSpec {
    /// The KafkaCluster that the workers use.
    pub cluster_ref: ClusterRef,
    /// The KafkaUser that the workers authenticate as. Without one, they use the first listener
    /// that needs no authentication.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user_ref: Option<LocalRef>,
    /// The number of workers. Defaults to 1.
    #[serde(default = "super::default_one")]
    #[schemars(range(min = 1, max = 100))]
    pub replicas: i32,
    /// Worker settings. `group.id` defaults to `<namespace>.<name>`, which also starts the names of
    /// the three internal topics.
    #[serde(default)]
    #[schemars(schema_with = "super::template::any_object")]
    pub config: ConnectSettings,
    /// Plugins that each worker installs when it starts. MirrorMaker 2 is built in.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 100))]
    pub plugins: Vec<Plugin>,
    /// The repository for plugins with `maven`. Defaults to Maven Central.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(regex(pattern = "^https?://"))]
    pub maven_repository: Option<String>,
    /// Image with Apache Kafka Connect. Defaults to the one that matches the operator.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub image: Option<String>,
    /// Resources of each worker. The heap takes 60 % of the memory limit. Defaults to 100m of CPU
    /// and a limit of 1Gi.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(transform = strip_nested_descriptions)]
    pub resources: Option<ResourceRequirements>,
    /// Customization of the pods.
    #[serde(default)]
    pub template: WorkloadTemplate,
}

/// A jar, or a .zip or .tar.gz archive of jars.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(extend("x-kubernetes-validations" = rules::connect::plugin()))]
pub struct Plugin {
    /// The plugin's directory. Downloads with the same name share a class loader.
    #[schemars(regex(pattern = "^[a-z0-9]([-a-z0-9]{0,48}[a-z0-9])?$"))]
    pub name: String,
    /// The URL of the file.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(regex(pattern = "^https?://"))]
    pub url: Option<String>,
    /// The file as `GROUP:ARTIFACT:VERSION[:TYPE[:CLASSIFIER]]`. Its dependencies are not
    /// downloaded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(regex(pattern = "^[-a-zA-Z0-9_.]+(:[-a-zA-Z0-9_.]+){2,4}$"))]
    pub maven: Option<String>,
    /// The SHA-256 of the file.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(regex(pattern = "^[0-9a-f]{64}$"))]
    pub sha256: Option<String>,
    /// An image that holds only the plugin's jars. Kubernetes must support image volumes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub image: Option<String>,
}

/// Most recently observed status of the workers.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct KafkaConnectStatus {
    /// Current conditions. `Ready` is always present. `Reconciling` and `Stalled` are present only
    /// while true.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub conditions: Vec<Condition>,
    /// The `metadata.generation` that this status describes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// The number of ready workers with the current spec.
    #[serde(default)]
    pub replicas: i32,
    /// The URL of the REST API. Its credentials are in the Secret `<name>-connect-rest`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub url: Option<String>,
    /// The connector classes that the workers can run.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub connector_plugins: Vec<String>,
    /// The connectors on these workers that no KafkaConnector manages.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unmanaged_connectors: Vec<String>,
}
