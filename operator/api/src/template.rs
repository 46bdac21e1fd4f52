//! User customization of the broker pods.

use k8s_openapi::api::core::v1::{
    Affinity, LocalObjectReference, Toleration, TopologySpreadConstraint,
};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Customization of the objects that the operator creates.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Template {
    /// Common options for the broker pods.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pod: Option<PodTemplate>,
    /// Patch applied last to the whole pod template (`metadata` and `spec`, as in a Deployment),
    /// for options that `pod` does not cover. Containers, volumes and similar lists are merged by
    /// name. The broker container is named `broker`. Host access and privileges are rejected
    /// unless the operator is installed with `allowPrivilegedPods`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "any_object")]
    pub pod_overrides: Option<serde_json::Map<String, serde_json::Value>>,
}

/// Common options for the broker pods.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct PodTemplate {
    /// Labels and annotations to add to the pods, in addition to the operator's own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub metadata: Option<Metadata>,
    /// Labels that a node must have for brokers to be scheduled on it.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub node_selector: BTreeMap<String, String>,
    /// Scheduling affinity of the pods. By default, brokers of the same cluster prefer different
    /// nodes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(transform = strip_nested_descriptions)]
    pub affinity: Option<Affinity>,
    /// Node taints that the pods tolerate.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(transform = strip_nested_descriptions)]
    pub tolerations: Vec<Toleration>,
    /// How the pods are spread across nodes and zones. By default, they are spread evenly across
    /// racks. `spec.rack.spread` applies in addition, unless a `DoNotSchedule` constraint here has
    /// the same key.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(transform = strip_nested_descriptions)]
    pub topology_spread_constraints: Vec<TopologySpreadConstraint>,
    /// Name of the PriorityClass for the pods.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub priority_class_name: Option<String>,
    /// Secrets used to pull the broker image.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub image_pull_secrets: Vec<LocalObjectReference>,
    /// Time in seconds that a broker has to transfer its leaderships and shut down. Defaults to 60.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub termination_grace_period_seconds: Option<i64>,
}

/// Labels and annotations to add to an object.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Metadata {
    /// Labels to add, for example for your own selectors.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub labels: BTreeMap<String, String>,
    /// Annotations to add.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub annotations: BTreeMap<String, String>,
}

impl Metadata {
    pub fn is_empty(&self) -> bool {
        self.labels.is_empty() && self.annotations.is_empty()
    }

    /// Adds the labels and annotations of `other`, which take precedence.
    pub fn merge(mut self, other: Metadata) -> Metadata {
        self.labels.extend(other.labels);
        self.annotations.extend(other.annotations);
        self
    }
}

/// Strips the descriptions of nested fields. `kubectl explain pod.spec` already documents them, and
/// since they are repeated for pools they would make up half of the CRD.
pub(super) fn strip_nested_descriptions(schema: &mut schemars::Schema) {
    schemars::transform::transform_subschemas(&mut strip_description, schema);
}

fn strip_description(schema: &mut schemars::Schema) {
    schema.remove("description");
    strip_nested_descriptions(schema);
}

pub(super) fn any_object(_: &mut schemars::SchemaGenerator) -> schemars::Schema {
    schemars::json_schema!({ "type": "object", "x-kubernetes-preserve-unknown-fields": true })
}
