//! The parts of a `KafkaCluster` that concern its feature level and changes of its image.

use super::KafkaCluster;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Options for upgrades.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Upgrade {
    /// Raises `millrace.version` to this level, once all nodes are updated and all partitions are
    /// healthy. This cannot be undone, and images that lack the level are refused afterward.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 32767))]
    pub feature_level: Option<i32>,
    /// Raises `millrace.version` to the highest level of the image, even beyond `featureLevel`,
    /// once the cluster has been Ready for this many seconds without interruption.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0, max = 31_536_000))]
    pub finalize_after_seconds: Option<i32>,
    /// If true, a new image is rolled out without first running a Job that reads its feature
    /// levels. Use it only if that Job cannot run.
    #[serde(default)]
    pub skip_image_check: bool,
}

/// The image and the feature level of a cluster.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct UpgradeStatus {
    /// The accepted image, which the nodes run or are being updated to.
    pub image: String,
    /// The previous image. While this is set, a rollback to that image is possible.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rollback_image: Option<String>,
    /// The requested image, if it lacks the finalized level.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub refused_image: Option<String>,
    /// The finalized level of `millrace.version`.
    pub feature_level: i32,
    /// The highest level that `image` supports. Unset until all nodes run that image.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub supported_feature_level: Option<i32>,
    /// When `finalizeAfterSeconds` will raise the level, if the cluster stays Ready.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub finalizes_at: Option<Time>,
}

impl KafkaCluster {
    pub fn upgrade_status(&self) -> Option<&UpgradeStatus> {
        self.status.as_ref()?.upgrade.as_ref()
    }
}
