//! The `tieredStorage` section of a KafkaCluster: the bucket, the brokers' access to it, and the
//! restore of another cluster from it.

use super::rules;
use super::workload::LocalRef;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Object storage for the older records of tiered topics.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-validations" = rules::tiered_storage::section()))]
pub struct TieredStorage {
    /// `s3://BUCKET/PREFIX`, `gs://BUCKET/PREFIX` or `az://CONTAINER/PREFIX`. The prefix is
    /// optional. Cannot be updated.
    #[schemars(length(max = 500), extend("x-kubernetes-validations" = rules::tiered_storage::url()))]
    pub url: String,
    /// URL of an S3-compatible server, or of Azurite. Defaults to the cloud's own service. A new
    /// value must lead to the same objects.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(
        length(max = 500),
        regex(pattern = r"^https?://[-._~:/\[\]a-zA-Z0-9]+$")
    )]
    pub endpoint: Option<String>,
    /// Region of an S3 bucket.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 63), regex(pattern = "^[-_a-zA-Z0-9]+$"))]
    pub region: Option<String>,
    /// A Secret whose keys that start with `AWS_`, `AZURE_` or `GOOGLE_` become environment
    /// variables of the brokers. Other keys are ignored. A change restarts the brokers. Without
    /// credentials, the brokers use the role of their ServiceAccount or node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub credentials_ref: Option<LocalRef>,
    /// Annotations for the brokers' ServiceAccount, which has the cluster's name, for example to
    /// assign a cloud role. A change restarts the brokers.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub service_account_annotations: BTreeMap<String, String>,
    /// Fills a new cluster with the topics, ACLs and group offsets that another cluster has
    /// uploaded. Can be set only when the KafkaCluster is created, and can be removed later.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restore_from: Option<RestoreSource>,
}

/// A cluster whose objects are in a bucket.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct RestoreSource {
    /// The `status.clusterId` of the original cluster, or the name of its directory in the bucket,
    /// which is that ID, a dot and 8 hexadecimal digits.
    #[schemars(length(max = 64), extend("x-kubernetes-validations" = rules::tiered_storage::cluster_id()))]
    pub cluster_id: String,
    /// The `tieredStorage.url` of the original cluster. Defaults to that of this cluster. It is
    /// read with this cluster's endpoint, region and credentials.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 500), extend("x-kubernetes-validations" = rules::tiered_storage::url()))]
    pub url: Option<String>,
    /// The time to go back to, such as `2027-01-31T12:00:00Z`. The last restore point up to then is
    /// used, and by default the newest. With `newest-records`, each partition gets its newest
    /// records instead, and transactions can be restored in part.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 40), extend("x-kubernetes-validations" = rules::tiered_storage::time()))]
    pub at: Option<String>,
    /// If true, this cluster uses the original objects instead of copies, and deletes them when
    /// their retention ends. The original cluster must never run again. Defaults to false.
    #[serde(default)]
    pub take_over: bool,
}
