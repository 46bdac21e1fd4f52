//! The `KafkaConnector` resource.

use super::cluster_ref::ClusterRef;
use super::conditions::Condition;
use super::rules;
use super::template::strip_nested_descriptions;
use super::user::ValueSource;
use super::workload::{ConnectSettings, LocalRef, WorkloadTemplate};
use k8s_openapi::api::core::v1::ResourceRequirements;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::CustomResource;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Desired state of the connector.
#[derive(CustomResource, Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[kube(
    group = "millrace.dev",
    version = "v1",
    kind = "KafkaConnector",
    namespaced,
    status = "KafkaConnectorStatus",
    derive = "PartialEq",
    shortname = "kctr",
    category = "kafka",
    doc = "KafkaConnector copies records between topics and another system. It runs natively in \
         its own pods, or on the workers of a KafkaConnect.",
    printcolumn(name = "Class", type_ = "string", json_path = ".spec.class"),
    printcolumn(name = "State", type_ = "string", json_path = ".status.state"),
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
    printcolumn(name = "Lag", type_ = "integer", json_path = ".status.lag.records"),
    printcolumn(
        name = "Age",
        type_ = "date",
        json_path = ".metadata.creationTimestamp"
    )
)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-validations" = rules::connect::connector()))]
pub struct KafkaConnectorSpec {
    /// The connector's class, such as `PostgresSink`.
    #[schemars(length(min = 1, max = 255))]
    pub class: String,
    /// The most tasks. For a native connector, this applies to each pod. Defaults to 1.
    #[serde(default = "super::default_one")]
    #[schemars(range(min = 1))]
    pub tasks_max: i32,
    /// The connector's settings. A sink's consumer group defaults to `<namespace>.<name>`.
    #[serde(default)]
    #[schemars(schema_with = "super::template::any_object")]
    pub config: ConnectSettings,
    /// Settings whose values are in Secrets. The tasks restart when one of the Secrets changes.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(extend("maxProperties" = 50))]
    pub config_from: BTreeMap<String, ValueSource>,
    /// Defaults to `running`.
    #[serde(default)]
    pub state: ConnectorState,
    /// Whether a failed connector or task is restarted, with a backoff of up to ten minutes.
    /// Defaults to true.
    #[serde(default = "super::default_true")]
    pub auto_restart: bool,
    /// Increase this number to stop the connector, delete its offsets, and start it from the
    /// beginning.
    #[serde(default)]
    #[schemars(range(min = 0))]
    pub reset_offsets: i32,
    /// The KafkaConnect whose workers run the connector. Cannot be updated while `status.state` is
    /// set.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub connect_ref: Option<LocalRef>,
    /// The KafkaCluster of a native connector.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster_ref: Option<ClusterRef>,
    /// The KafkaUser that a native connector authenticates as.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user_ref: Option<LocalRef>,
    /// The number of pods of a native connector. Defaults to 1.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 100))]
    pub replicas: Option<i32>,
    /// Image of a native connector. Defaults to the one that matches the operator.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub image: Option<String>,
    /// Resources of each pod of a native connector. Defaults to 50m of CPU, 64Mi, and a limit of
    /// 512Mi.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(transform = strip_nested_descriptions)]
    pub resources: Option<ResourceRequirements>,
    /// Customization of the pods of a native connector.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub template: Option<WorkloadTemplate>,
}

/// A paused connector keeps its tasks, and a stopped one has none.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum ConnectorState {
    #[default]
    Running,
    Paused,
    Stopped,
}

impl ConnectorState {
    /// Returns the state's name in the REST API.
    pub fn api_name(self) -> &'static str {
        match self {
            ConnectorState::Running => "RUNNING",
            ConnectorState::Paused => "PAUSED",
            ConnectorState::Stopped => "STOPPED",
        }
    }
}

/// Most recently observed status of the connector.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct KafkaConnectorStatus {
    /// Current conditions. `Ready` is always present. `Reconciling` and `Stalled` are present only
    /// while true.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub conditions: Vec<Condition>,
    /// The `metadata.generation` that this status describes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// The connector's state in Kafka Connect's terms, such as `RUNNING` or `FAILED`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub state: Option<String>,
    /// The state of each task.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub tasks: Vec<TaskStatus>,
    /// The lag of a native sink. Absent until it has been known once.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lag: Option<LagStatus>,
    /// The recent automatic restarts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub auto_restart: Option<AutoRestartStatus>,
    /// The value of `spec.resetOffsets` that has been carried out.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reset_offsets: Option<i32>,
}

/// The state of a task.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct TaskStatus {
    /// The task's number. Those of a native connector are counted in each pod.
    pub id: i32,
    /// `RUNNING`, `RETRYING`, `PAUSED`, `FAILED`, `RESTARTING` or `UNASSIGNED`.
    pub state: String,
    /// The pod that runs the task.
    pub pod: String,
    /// Why the task has failed, or why it is retrying.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}

/// A sample of a sink's lag. It is updated at most every 30 seconds, and for small changes of a
/// ready sink every ten minutes.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct LagStatus {
    /// The number of records that the sink's consumer group has yet to commit. Absent if unknown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub records: Option<i64>,
    /// The time at which `records` was last changed.
    pub last_update_time: Time,
}

/// The automatic restarts of a connector.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct AutoRestartStatus {
    /// The number of restarts since the connector last ran for ten minutes.
    pub count: i32,
    /// The time of the latest restart.
    pub last_restart_time: Time,
    /// The error that caused it.
    pub last_error: String,
}
