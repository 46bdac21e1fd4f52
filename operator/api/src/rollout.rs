//! The options of a KafkaCluster for rolling out changes that restart its nodes.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The KafkaCluster annotation that lets one rolling restart proceed without the brokers' approval.
/// Its value must equal `status.roll.id`, so a forgotten annotation affects no later restart.
pub const FORCE_RESTART_ANNOTATION: &str = "millrace.dev/force-restart";

/// Rollout options.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Rollout {
    /// How long the first updated node must stay healthy before the others follow. Defaults to 120,
    /// unless the operator was installed with another `rolloutSoakSeconds`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0))]
    pub soak_seconds: Option<i32>,
    /// Maximum number of nodes that may be down at once, including nodes that are down for another
    /// reason. By default, as many nodes restart together as the brokers consider safe.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1))]
    pub max_unavailable: Option<i32>,
    /// If true, a rollout waits after its first node until this is set to false.
    #[serde(default)]
    pub pause_after_first: bool,
}
