//! The `KafkaStream` resource.

use super::cluster_ref::ClusterRef;
use super::conditions::Condition;
use super::rules;
use super::template::strip_nested_descriptions;
use super::workload::{LocalRef, WorkloadTemplate};
use k8s_openapi::api::core::v1::ResourceRequirements;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::{CustomResource, ResourceExt as _};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Desired state of the job.
#[derive(CustomResource, Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[kube(
    group = "millrace.dev",
    version = "v1",
    kind = "KafkaStream",
    namespaced,
    status = "KafkaStreamStatus",
    derive = "PartialEq",
    shortname = "ks",
    category = "kafka",
    doc = "KafkaStream is a continuous SQL job that reads and writes the topics of a KafkaCluster. \
         It runs on Apache Flink.",
    scale(
        spec_replicas_path = ".spec.parallelism",
        status_replicas_path = ".status.parallelism"
    ),
    printcolumn(
        name = "Cluster",
        type_ = "string",
        json_path = ".spec.clusterRef.name"
    ),
    printcolumn(name = "Phase", type_ = "string", json_path = ".status.phase"),
    printcolumn(
        name = "Ready",
        type_ = "string",
        json_path = r#".status.conditions[?(@.type=="Ready")].status"#
    ),
    printcolumn(
        name = "Parallelism",
        type_ = "integer",
        json_path = ".status.parallelism"
    ),
    printcolumn(name = "Lag", type_ = "integer", json_path = ".status.progress.lag"),
    printcolumn(
        name = "Checkpoint",
        type_ = "date",
        json_path = ".status.progress.lastCheckpoint.time"
    ),
    printcolumn(
        name = "Restarts",
        type_ = "integer",
        json_path = ".status.progress.restarts"
    ),
    printcolumn(
        name = "Age",
        type_ = "date",
        json_path = ".metadata.creationTimestamp"
    )
)]
#[serde(rename_all = "camelCase")]
pub struct KafkaStreamSpec {
    /// The KafkaCluster whose topics are the job's tables. Cannot be updated once it has started.
    pub cluster_ref: ClusterRef,
    /// The KafkaUser that the job authenticates as. Without one, the job uses the first listener
    /// that needs no authentication.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user_ref: Option<LocalRef>,
    /// The statements, as in a file for millrace-sql.sh. All INSERT statements run as one job.
    #[schemars(length(min = 1, max = 100_000))]
    pub sql: String,
    /// Where the job keeps its state.
    pub checkpoints: Checkpoints,
    /// The number of TaskManagers. Defaults to 1.
    #[serde(default = "super::default_one")]
    #[schemars(range(min = 1, max = 120))]
    pub parallelism: i32,
    /// Whether a failure may repeat output. Defaults to `exactly-once`.
    #[serde(default)]
    pub guarantee: Guarantee,
    /// Whether a record that does not fit its table fails the job, or is skipped and counted.
    /// Defaults to `fail`.
    #[serde(default)]
    pub on_malformed: OnMalformed,
    /// Stops the job with a savepoint and removes its pods.
    #[serde(default)]
    pub suspend: bool,
    /// Starts changed SQL even if it cannot use all of the saved state, which is then discarded.
    /// Also lets a job start over if its state is missing. Remove this field after the change.
    #[serde(default)]
    pub allow_state_loss: bool,
    /// The job's consumer group, its checkpoint directory and the prefix of its transactional IDs.
    /// Only one KafkaStream with this name runs in a cluster. Defaults to `<namespace>.<name>`.
    /// Cannot be updated once the job has started.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 120), extend("x-kubernetes-validations" = rules::stream::job_name()))]
    pub job_name: Option<String>,
    /// Image with Flink and the SQL runner. Defaults to the one that matches the operator.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub image: Option<String>,
    /// Resources of each TaskManager. The heap takes 40 % of the memory limit, and RocksDB 25 %.
    /// Defaults to 100m of CPU and a limit of 1536Mi.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(transform = strip_nested_descriptions)]
    pub resources: Option<ResourceRequirements>,
    /// Customization of the pods.
    #[serde(default)]
    pub template: WorkloadTemplate,
}

/// The delivery guarantee of a job's output.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Guarantee {
    #[default]
    ExactlyOnce,
    AtLeastOnce,
}

/// What a job does with a malformed record.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum OnMalformed {
    #[default]
    Fail,
    Skip,
}

/// The storage for checkpoints and savepoints. The job uses a directory named after it, which is
/// deleted with the last KafkaStream that names it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-validations" = rules::stream::checkpoints()))]
pub struct Checkpoints {
    /// A bucket of Amazon S3 or of a compatible server.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub s3: Option<S3Storage>,
    /// Name of a PersistentVolumeClaim with access mode ReadWriteMany.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub claim_name: Option<String>,
    /// Time between checkpoints. Exactly-once output becomes visible at each one. Defaults to 10.
    #[serde(default = "default_interval_seconds")]
    #[schemars(range(min = 1, max = 300))]
    pub interval_seconds: i32,
}

fn default_interval_seconds() -> i32 {
    10
}

/// A location in S3.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct S3Storage {
    /// `s3://BUCKET` or `s3://BUCKET/PREFIX`. Cannot be updated once the job has started.
    #[schemars(length(max = 500), extend("x-kubernetes-validations" = rules::stream::s3_path()))]
    pub path: String,
    /// URL of the server, unless it is Amazon's.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(regex(pattern = "^https?://"))]
    pub endpoint: Option<String>,
    /// Region of the bucket. Defaults to `us-east-1`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub region: Option<String>,
    /// A Secret with the keys `AWS_ACCESS_KEY_ID` and `AWS_SECRET_ACCESS_KEY`. Without one, the
    /// pods use the role of their ServiceAccount or node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub credentials_ref: Option<LocalRef>,
}

/// Most recently observed status of the job.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct KafkaStreamStatus {
    /// Current conditions. `Ready` is true while the current spec runs and completes checkpoints.
    /// `Reconciling` and `Stalled` are present only while true.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub conditions: Vec<Condition>,
    /// The `metadata.generation` that this status describes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// The state of the deployed job. It stays `Running` while a change is rejected.
    #[serde(default)]
    pub phase: Phase,
    /// The parallelism of the deployed job.
    #[serde(default)]
    pub parallelism: i32,
    /// The job's counters, refreshed every 15 seconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub progress: Option<Progress>,
    /// The operator's record of the deployed job.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub run: Option<Run>,
}

/// The state of a job.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum Phase {
    #[default]
    Pending,
    Validating,
    Starting,
    Running,
    Restarting,
    Stopping,
    Suspended,
    Finished,
    Failed,
}

/// The counters of a job. Those of records start from zero when the job restarts.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Progress {
    /// When the counters were read.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_at: Option<Time>,
    /// The latest completed checkpoint.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_checkpoint: Option<Checkpoint>,
    /// The event time up to which all operators have received their input.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub watermark: Option<Time>,
    /// Records in the input topics that the job has not read yet.
    pub lag: i64,
    /// Records read from topics.
    pub records_read: i64,
    /// Rows that arrived after their window had closed.
    pub late_rows: i64,
    /// Malformed records that were skipped.
    pub skipped_records: i64,
    /// Recoveries from a failure since the JobManager started.
    pub restarts: i64,
}

/// A completed checkpoint.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Checkpoint {
    /// Its number.
    pub id: i64,
    /// When it completed.
    pub time: Time,
    /// The size of the job's state.
    pub size_bytes: i64,
}

/// One deployment of the job with fixed settings. Every change to the job starts a new run.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Run {
    /// Increases with each deployment.
    pub number: i64,
    /// The settings that it runs with, as JSON.
    pub settings: String,
    /// How far it is in its life cycle.
    pub stage: Stage,
    /// When it reached that stage.
    pub since: Time,
    /// Flink's cluster ID, if the run was adopted from an earlier resource of the same name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub adopted_cluster_id: Option<String>,
    /// The `status.clusterId` of the KafkaCluster whose offsets the job's state holds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kafka_cluster_id: Option<String>,
    /// Whether this run, or a run that it continues, has completed a checkpoint or a savepoint.
    #[serde(default)]
    pub has_checkpoint: bool,
}

impl Run {
    /// Returns whether the next run continues this one. A finished job leaves no checkpoint.
    pub fn is_resumable(&self) -> bool {
        self.stage != Stage::Finished
    }
}

/// The life cycle of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum Stage {
    Active,
    Stopping,
    Stopped,
    Finished,
}

impl KafkaStream {
    /// Returns the current or the last run.
    pub fn run(&self) -> Option<&Run> {
        self.status.as_ref()?.run.as_ref()
    }

    pub fn job_name(&self) -> String {
        let default = || {
            format!(
                "{}.{}",
                self.namespace().unwrap_or_default(),
                self.name_any()
            )
        };
        self.spec.job_name.clone().unwrap_or_else(default)
    }
}
