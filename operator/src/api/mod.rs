//! The custom resources: the specs that users write and the statuses that the operator reports.
//! This module does no I/O.
//!
//! These types are the single source of truth. The schemas in `crds/` are generated from them, and
//! their doc comments become the descriptions that `kubectl explain` shows.

pub mod cluster;
pub mod conditions;
pub mod crds;
pub mod grant;
mod rules;
pub mod setting;
pub mod template;
pub mod topic;
pub mod validation;

pub use cluster::{KafkaCluster, KafkaClusterSpec, KafkaClusterStatus};
pub use topic::{KafkaTopic, KafkaTopicSpec, KafkaTopicStatus};

/// The API group of all Millrace resources.
pub const GROUP: &str = "millrace.dev";
