//! The reference from a resource to its cluster.

use super::rules;
use crate::object_key::ObjectKey;
use kube::ResourceExt;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Reference to a KafkaCluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ClusterRef {
    /// Name of the KafkaCluster.
    #[schemars(length(max = 63), extend("x-kubernetes-validations" = rules::topic::cluster_name()))]
    pub name: String,
    /// Namespace of the KafkaCluster. Defaults to this object's namespace. A cluster in another
    /// namespace must grant access to this object's namespace.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 63))]
    pub namespace: Option<String>,
}

impl ClusterRef {
    /// Returns the key of the cluster. `referrer` is the object that holds this reference.
    pub fn key(&self, referrer: &impl ResourceExt) -> ObjectKey {
        let namespace = self.namespace.clone().or_else(|| referrer.namespace());
        ObjectKey {
            namespace: namespace.unwrap_or_default(),
            name: self.name.clone(),
        }
    }
}
