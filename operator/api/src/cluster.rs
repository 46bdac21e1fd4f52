//! The `KafkaCluster` resource.

use super::conditions::Condition;
use super::gateway::{Gateway, GatewayStatus};
use super::grant::Grant;
use super::listener::{Listener, ListenerStatus};
use super::object_metadata::ObjectMetadata;
use super::rollout::Rollout;
use super::rules;
use super::security::{
    AuthorityStatus, Authorization, CertificateAuthority, InterBroker, Kerberos,
};
use super::setting::{Settings, settings_schema};
use super::template::Template;
use super::tiered_storage::TieredStorage;
use super::upgrade::{Upgrade, UpgradeStatus};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::CustomResource;
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The name of the implicit node pool in a cluster without `spec.pools`.
pub(crate) const DEFAULT_NODE_POOL: &str = "broker";
/// The number of brokers if `spec.replicas` is unset.
pub(crate) const DEFAULT_REPLICAS: i32 = 3;
/// The volume size if `storage.size` is unset.
const DEFAULT_SIZE: &str = "10Gi";

/// Desired state of the Kafka cluster.
#[derive(CustomResource, Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[kube(
    group = "millrace.dev",
    version = "v1",
    kind = "KafkaCluster",
    namespaced,
    status = "KafkaClusterStatus",
    derive = "PartialEq",
    shortname = "kc",
    category = "kafka",
    doc = "KafkaCluster is a cluster of Kafka-compatible brokers. An empty `spec` creates three \
         brokers.",
    scale(
        spec_replicas_path = ".spec.replicas",
        status_replicas_path = ".status.replicas",
        label_selector_path = ".status.selector"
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
        name = "Bootstrap",
        type_ = "string",
        json_path = ".status.listeners[0].bootstrapServers"
    ),
    printcolumn(
        name = "Age",
        type_ = "date",
        json_path = ".metadata.creationTimestamp"
    ),
    printcolumn(
        name = "Gateway",
        type_ = "string",
        priority = 1,
        json_path = ".status.gateway.url"
    ),
    printcolumn(
        name = "Message",
        type_ = "string",
        priority = 1,
        json_path = r#".status.conditions[?(@.type=="Ready")].message"#
    )
)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-validations" = rules::cluster::spec()))]
pub struct KafkaClusterSpec {
    /// Number of brokers. Can be changed with `kubectl scale` or an autoscaler. Lowering it drains
    /// the last brokers, and then deletes their pods and volumes. With `pools`, it is unused and
    /// must keep its default of 3.
    // The default must be in the schema, because `/scale` cannot be read without this field.
    #[serde(default = "default_replicas")]
    #[schemars(range(min = 1, max = 1000))]
    pub replicas: i32,
    /// Persistent storage for each broker. Defaults to a 10Gi volume. Cannot be set together with
    /// `pools`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub storage: Option<Storage>,
    /// Groups of brokers, each with its own size, storage and resources. Use instead of `replicas`
    /// and `storage`. Removing a pool drains its brokers, and then deletes their pods and volumes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(min = 1, max = 10), extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["name"]))]
    pub pools: Vec<NodePool>,
    /// If set, topics with `remote.storage.enable` keep their older records in object storage. Can
    /// be added to an existing cluster, but not removed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tiered_storage: Option<TieredStorage>,
    /// Listeners that clients connect to. Defaults to one listener named `plain` on port 9092.
    #[serde(default = "default_listeners")]
    #[schemars(length(min = 1, max = 8), extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["name"], "x-kubernetes-validations" = rules::listener::all()))]
    pub listeners: Vec<Listener>,
    /// If set, clients may do only what ACLs allow. If unset, every client may do everything.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub authorization: Option<Authorization>,
    /// The keytab for listeners with `kerberos` authentication.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kerberos: Option<Kerberos>,
    /// The CA that signs the certificates of TLS listeners. By default, the operator generates and
    /// rotates it.
    #[serde(default)]
    pub cluster_ca: CertificateAuthority,
    /// The CA that signs the certificates of KafkaUsers, and that listeners with `tls`
    /// authentication trust. By default, the operator generates and rotates it.
    #[serde(default)]
    pub clients_ca: CertificateAuthority,
    /// Options for the traffic between brokers.
    #[serde(default)]
    pub inter_broker: InterBroker,
    /// Broker settings, keyed by their Kafka names, such as `log.retention.hours`. Settings that
    /// the operator manages are rejected. Boolean values must be quoted.
    #[serde(default, skip_serializing_if = "Settings::is_empty")]
    #[schemars(schema_with = "config")]
    pub config: Settings,
    /// Rack awareness. If set, the replicas of each partition are spread across racks or zones.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rack: Option<Rack>,
    /// CPU and memory for each broker. Defaults to requests of 100m CPU and 512Mi of memory, and a
    /// memory limit of 1Gi. A pool's own `resources` take precedence.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub resources: Option<Resources>,
    /// Broker image. Defaults to the image of the operator's release.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 500), extend("x-kubernetes-validations" = rules::cluster::image()))]
    pub image: Option<String>,
    /// When to finalize an upgrade. By default, the feature level is held after a change of the
    /// image, so that a rollback stays possible.
    #[serde(default)]
    pub upgrade: Upgrade,
    /// Other namespaces whose KafkaTopics may create topics with any name. `*` allows all
    /// namespaces. The cluster's own namespace is always allowed. Use `grants` for finer control.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "namespaces")]
    pub allowed_namespaces: Vec<String>,
    /// Access for the KafkaTopics and KafkaUsers of other namespaces, limited to name prefixes.
    /// Grants add to each other.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 100))]
    pub grants: Vec<Grant>,
    /// If set, even to `{}`, the operator runs the REST API, the web console and the schema
    /// registry behind the Service `<cluster>-gateway`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gateway: Option<Gateway>,
    /// Monitoring options.
    #[serde(default)]
    pub monitoring: Monitoring,
    /// NetworkPolicy options.
    #[serde(default)]
    pub network_policy: NetworkPolicy,
    /// PodDisruptionBudget options.
    #[serde(default)]
    pub pod_disruption_budget: PodDisruptionBudget,
    /// Labels and annotations for the objects of the cluster and its gateway, including volume
    /// claims. Later entries take precedence. A change that applies to pods restarts them.
    #[serde(default, skip_serializing_if = "ObjectMetadata::is_empty")]
    pub object_metadata: ObjectMetadata,
    /// Pod template for brokers. A pool's own `template` takes precedence.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub template: Option<Template>,
    /// Pace at which a new image, pod template or static setting reaches the nodes.
    #[serde(default)]
    pub rollout: Rollout,
    /// If true, the operator makes no changes to this cluster. The brokers keep running.
    #[serde(default)]
    pub paused: bool,
}

/// A group of identically configured brokers.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(extend("x-kubernetes-validations" = rules::cluster::pool()))]
pub struct NodePool {
    /// Name of the pool. Its pods are named `<cluster>-<pool>-<ordinal>`. A cluster without `pools`
    /// has one implicit pool named `broker`.
    #[schemars(length(max = 15), extend("x-kubernetes-validations" = rules::cluster::pool_name()))]
    pub name: String,
    /// Number of nodes in the pool. Lowering it drains the last nodes, and then deletes their pods
    /// and volumes.
    #[schemars(range(min = 1, max = 1000))]
    pub replicas: i32,
    /// Roles of the pool's nodes. Brokers hold partitions and serve clients, and controllers vote
    /// on the metadata. Defaults to both. Cannot be updated.
    #[serde(default = "Role::all")]
    #[schemars(length(min = 1, max = 2), extend("x-kubernetes-list-type" = "set"))]
    pub roles: Vec<Role>,
    /// Persistent storage for each broker in the pool.
    #[serde(default)]
    pub storage: Storage,
    /// CPU and memory for each broker in the pool. Replaces the cluster's `resources`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub resources: Option<Resources>,
    /// Pod template for this pool. Replaces the cluster's `template`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub template: Option<Template>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Role {
    Broker,
    Controller,
}

impl Role {
    pub fn all() -> Vec<Role> {
        vec![Role::Broker, Role::Controller]
    }
}

impl NodePool {
    /// Returns a node pool with both roles and default storage.
    pub fn new(name: &str, replicas: i32) -> NodePool {
        NodePool {
            name: name.to_owned(),
            replicas,
            roles: Role::all(),
            storage: Storage::default(),
            resources: None,
            template: None,
        }
    }

    pub fn is_broker(&self) -> bool {
        self.roles.contains(&Role::Broker)
    }

    pub fn is_controller(&self) -> bool {
        self.roles.contains(&Role::Controller)
    }
}

/// Persistent storage for each broker.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-validations" = rules::cluster::storage()))]
pub struct Storage {
    /// Size of each volume, such as `100Gi`. A lower size applies only to new volumes.
    #[serde(default = "default_size")]
    #[schemars(schema_with = "size")]
    pub size: Quantity,
    /// Size up to which the volumes grow by themselves, such as `1Ti`. All volumes of the node pool
    /// grow by half when one is 80% full. The StorageClass must allow expansion. If unset, the
    /// volumes grow only with `size`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "size")]
    pub max_size: Option<Quantity>,
    /// Name of the StorageClass for the volumes. Defaults to the default StorageClass. Cannot be
    /// changed once a volume exists.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 253))]
    pub storage_class: Option<String>,
    /// Whether the volumes are retained or deleted when the cluster is deleted. Defaults to
    /// `Retain`.
    #[serde(default)]
    pub deletion_policy: VolumeDeletionPolicy,
    /// For local disks: how long the Kubernetes node of a volume must be gone before the operator
    /// replaces the volume with an empty one, which the other brokers refill. It does so only while
    /// every partition has a live majority. If unset, the broker waits for its node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1))]
    pub replace_after_node_loss_seconds: Option<i32>,
}

/// Whether volumes are retained or deleted with their cluster.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum VolumeDeletionPolicy {
    #[default]
    Retain,
    Delete,
}

/// Compute resources for the broker container.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(extend("x-kubernetes-validations" = rules::cluster::resources()))]
pub struct Resources {
    /// Resources reserved for each broker.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "quantities")]
    pub requests: BTreeMap<String, Quantity>,
    /// Maximum resources that each broker may use.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "quantities")]
    pub limits: BTreeMap<String, Quantity>,
}

/// Rack awareness options.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Rack {
    /// Node label whose value identifies the node's rack, such as `topology.kubernetes.io/zone`.
    #[schemars(length(max = 317), extend("x-kubernetes-validations" = rules::cluster::topology_key()))]
    pub topology_key: String,
    /// With `Required`, the default, a new broker or controller waits until it can be placed so
    /// that its pool is spread evenly across at least three racks. With `Preferred`, it starts in
    /// any rack that has room. Neither keeps a broker from returning to its volume.
    #[serde(default)]
    pub spread: RackSpread,
}

/// How strictly new nodes are spread across racks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum RackSpread {
    #[default]
    Required,
    Preferred,
}

/// Monitoring options.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Monitoring {
    /// Whether to create a PodMonitor, if that kind exists. Defaults to true.
    #[serde(default = "super::default_true")]
    pub pod_monitor: bool,
    /// Labels to add to the PodMonitor, so that a Prometheus selects it.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub labels: BTreeMap<String, String>,
}

/// NetworkPolicy options.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct NetworkPolicy {
    /// Whether to create a NetworkPolicy, which applies each listener's `networkPolicyPeers` and
    /// restricts the internal ports to the brokers and the operator. Defaults to true.
    #[serde(default = "super::default_true")]
    pub enabled: bool,
    /// The sources that may reach the metrics port of the brokers and the gateway, as in the `from`
    /// field of a NetworkPolicy. The operator and the cluster's own pods always may. Defaults to
    /// all, and an empty list admits no others.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 50), transform = super::template::strip_nested_descriptions)]
    pub metrics_peers: Option<Vec<k8s_openapi::api::networking::v1::NetworkPolicyPeer>>,
}

/// PodDisruptionBudget options.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct PodDisruptionBudget {
    /// Whether to create budgets for the brokers and the gateway. Without them, node drains can
    /// evict several brokers at once and take partitions offline. Defaults to true.
    #[serde(default = "super::default_true")]
    pub enabled: bool,
}

/// Most recently observed status of the cluster.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct KafkaClusterStatus {
    /// Current conditions. `Ready` is always present. `Reconciling` and `Stalled` are present only
    /// while true. `TieredStorageReady` is present with `spec.tieredStorage`, and `Restored` with
    /// its `restoreFrom`. `SurvivesNodeLoss` and `SurvivesZoneLoss` say whether all partitions stay
    /// writable if one Kubernetes node or one zone fails.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub conditions: Vec<Condition>,
    /// The `metadata.generation` that this status describes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// Kafka cluster ID. Taken from the volumes, or generated if they are empty.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster_id: Option<String>,
    /// Time of the newest complete restore point in the bucket, as `restoreFrom.at` accepts it.
    /// The condition `BackedUp` says whether that point is recent, and otherwise why not.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_restore_point: Option<String>,
    /// Addresses and certificates of each listener.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub listeners: Vec<ListenerStatus>,
    /// State of each certificate authority.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub certificate_authorities: Vec<AuthorityStatus>,
    /// Super users on the brokers' client listeners. A name that is removed from the spec remains
    /// until every broker has restarted.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub super_users: Vec<String>,
    /// Status and broker ID range of each pool.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 100))]
    pub pools: Vec<NodePoolStatus>,
    /// Status of each broker.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub brokers: Vec<BrokerStatus>,
    /// Progress of the current rolling restart.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub roll: Option<RollStatus>,
    /// Revisions of the nodes when all nodes were last up to date and ready. Nodes return to these
    /// revisions without a soak.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub stable_revisions: Vec<String>,
    /// Revisions that the last finished rollout has replaced. A return to them needs no soak.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub previous_revisions: Vec<String>,
    /// The image, the feature level, and whether a rollback is possible. Unset until the brokers
    /// have reported their level.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub upgrade: Option<UpgradeStatus>,
    /// Progress of the removal of brokers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scale_down: Option<ScaleDownStatus>,
    /// Addresses and readiness of the gateway.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gateway: Option<GatewayStatus>,
    /// Total number of brokers, excluding dedicated controllers.
    #[serde(default)]
    pub replicas: i32,
    /// Label selector for the broker pods.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub selector: Option<String>,
}

/// Status of a pool of brokers.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct NodePoolStatus {
    /// Name of the pool.
    #[schemars(length(max = 63))]
    pub name: String,
    /// ID of the pool's first broker. The other brokers have consecutive IDs.
    pub first_id: i32,
    /// Roles of the pool's nodes.
    #[serde(default = "Role::all")]
    pub roles: Vec<Role>,
    /// Number of brokers in the pool.
    #[serde(default)]
    pub replicas: i32,
    /// Number of ready brokers in the pool.
    #[serde(default)]
    pub ready_replicas: i32,
    /// The pool's volumes. Unset while none of its claims is bound.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub volumes: Option<VolumesStatus>,
}

/// The existing volumes of a pool, which limit the changes to its `storage`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct VolumesStatus {
    /// Size of the smallest volume.
    #[schemars(schema_with = "size")]
    pub size: Quantity,
    /// StorageClass of the volumes. Unset if they have different classes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 253))]
    pub storage_class: Option<String>,
}

/// Status of a broker.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct BrokerStatus {
    /// The broker's `node.id`.
    pub id: i32,
    /// Name of the broker's pod.
    pub pod: String,
    /// UID of the pod. After replacing a pod, wait for its new UID before you rely on `Ready`.
    #[serde(default)]
    pub pod_uid: String,
    /// Whether the broker is ready to serve clients.
    pub ready: bool,
}

/// Progress of the removal of brokers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ScaleDownStatus {
    /// Current phase. Restoring the spec cancels the removal, unless the phase is `Removing`.
    pub phase: ScaleDownPhase,
    /// IDs of the brokers being removed.
    pub brokers: Vec<i32>,
    /// Number of partition replicas that are still on these brokers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub remaining_replicas: Option<i32>,
    /// What the operator is waiting for.
    pub message: String,
}

/// Phase of the removal of brokers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum ScaleDownPhase {
    /// Replicas are moving to the remaining brokers.
    Draining,
    /// The remaining brokers cannot take over, and nothing has been moved.
    Blocked,
    /// The brokers are empty, and their pods and volumes are being deleted.
    Removing,
}

/// Progress of a rolling restart, in which brokers restart in batches.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct RollStatus {
    /// Identifies this rolling restart. Setting the annotation `millrace.dev/force-restart` to this
    /// value restarts blocked brokers one at a time, even if partitions become unavailable.
    #[serde(default)]
    pub id: String,
    /// Current phase of the rolling restart.
    pub phase: RollPhase,
    /// Why the brokers are being restarted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// IDs of the restarting brokers.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub batch: Vec<i32>,
    /// IDs of the brokers waiting to restart.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub pending: Vec<i32>,
    /// Why no further broker can be restarted safely.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub blocked_by: Vec<RollBlocker>,
    /// When the rolling restart started.
    pub started_at: Time,
}

/// Phase of a rolling restart.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum RollPhase {
    /// Brokers are restarting.
    Restarting,
    /// No further broker can be restarted safely at the moment.
    Blocked,
    /// The first updated node has yet to stay healthy for the soak time.
    Soaking,
    /// The remaining nodes wait until `spec.rollout.pauseAfterFirst` is false.
    Paused,
    /// An updated node has crashed, so the remaining nodes are not updated.
    Failed,
}

/// A partition that restarting a broker would put at risk.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct RollBlocker {
    /// ID of the broker that cannot be restarted.
    pub broker: i32,
    /// Name of the affected topic. Unset if the metadata quorum is affected.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub topic: Option<String>,
    /// Number of the affected partition.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub partition: Option<i32>,
    /// What would happen if the broker restarted.
    pub reason: String,
}

fn default_replicas() -> i32 {
    DEFAULT_REPLICAS
}

impl KafkaClusterSpec {
    /// Returns the configured node pools, or the implicit default one if there are none.
    pub fn effective_node_pools(&self) -> Vec<NodePool> {
        if !self.pools.is_empty() {
            return self.pools.clone();
        }
        vec![NodePool {
            storage: self.storage.clone().unwrap_or_default(),
            ..NodePool::new(DEFAULT_NODE_POOL, self.replicas)
        }]
    }

    /// Returns `grants` and the grants that `allowedNamespaces` stands for.
    pub fn topic_grants(&self) -> Vec<Grant> {
        let allowed = self
            .allowed_namespaces
            .iter()
            .map(|namespace| Grant::for_any_name(namespace));
        allowed.chain(self.grants.iter().cloned()).collect()
    }
}

impl KafkaCluster {
    pub fn cluster_id(&self) -> Option<&str> {
        self.status.as_ref()?.cluster_id.as_deref()
    }

    pub fn scale_down(&self) -> Option<&ScaleDownStatus> {
        self.status.as_ref()?.scale_down.as_ref()
    }

    pub fn listener_status(&self, name: &str) -> Option<&ListenerStatus> {
        self.status
            .as_ref()?
            .listeners
            .iter()
            .find(|status| status.name == name)
    }
}

impl Default for KafkaClusterSpec {
    /// Returns the defaults of an empty spec.
    fn default() -> KafkaClusterSpec {
        let empty = serde_json::Map::new();
        serde_json::from_value(empty.into()).expect("every field has a default")
    }
}

impl Default for Storage {
    fn default() -> Storage {
        Storage {
            replace_after_node_loss_seconds: None,
            size: default_size(),
            max_size: None,
            storage_class: None,
            deletion_policy: VolumeDeletionPolicy::default(),
        }
    }
}

impl Default for Monitoring {
    fn default() -> Monitoring {
        Monitoring {
            pod_monitor: true,
            labels: BTreeMap::new(),
        }
    }
}

impl Default for PodDisruptionBudget {
    fn default() -> PodDisruptionBudget {
        PodDisruptionBudget { enabled: true }
    }
}

impl Default for NetworkPolicy {
    fn default() -> NetworkPolicy {
        NetworkPolicy {
            enabled: true,
            metrics_peers: None,
        }
    }
}

fn default_size() -> Quantity {
    Quantity(DEFAULT_SIZE.to_owned())
}

fn default_listeners() -> Vec<Listener> {
    vec![Listener {
        name: "plain".to_owned(),
        port: 9092,
        ..Listener::default()
    }]
}

fn config(_: &mut SchemaGenerator) -> Schema {
    settings_schema(rules::cluster::config())
}

/// Accepts only strings, because a bare number would mean bytes, which is never intended.
fn size(_: &mut SchemaGenerator) -> Schema {
    json_schema!({ "type": "string", "maxLength": 32 })
}

fn quantities(_: &mut SchemaGenerator) -> Schema {
    json_schema!({
        "type": "object",
        "maxProperties": 16,
        "additionalProperties": { "x-kubernetes-int-or-string": true, "maxLength": 32 },
    })
}

fn namespaces(_: &mut SchemaGenerator) -> Schema {
    let rules = rules::cluster::allowed_namespace();
    json_schema!({
        "type": "array",
        "maxItems": 100,
        "x-kubernetes-list-type": "set",
        "items": { "type": "string", "maxLength": 63, "x-kubernetes-validations": rules },
    })
}
