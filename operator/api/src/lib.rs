//! The custom resources: the specs that users write and the statuses that the operator reports.
//! This crate does no I/O.
//!
//! These types are the single source of truth. The schemas in `crds/` are generated from them, and
//! their doc comments become the descriptions that `kubectl explain` shows.
//!
//! - Each resource has a module of its name, such as [`cluster`] or [`topic`]. The other public
//!   modules hold the parts of their specs and statuses, such as [`listener`] and [`conditions`].
//! - `rules` has the CEL rules of the schemas, and [`crds`] generates the definitions.
//! - [`validation`] checks an object against its schema, as the API server does.
//!
//! Only [`crds`] calls the derived code that builds the schemas, and its functions are not generic.
//! That code is therefore compiled here, and not again with the reconcilers.

// Two `kubectl get` printer columns can have the same type, which Clippy reports as a duplicated
// attribute.
#![allow(clippy::duplicated_attributes)]

pub mod cluster;
pub mod cluster_ref;
pub mod conditions;
pub mod connect;
pub mod connector;
pub mod crds;
pub mod gateway;
pub mod grant;
pub mod listener;
pub mod mirror;
pub mod object_key;
pub mod object_metadata;
pub mod rollout;
pub mod route;
mod rules;
pub mod schema;
pub mod security;
pub mod setting;
pub mod stream;
pub mod template;
pub mod tiered_storage;
pub mod topic;
pub mod upgrade;
pub mod user;
pub mod validation;
pub mod workload;

pub use cluster::{KafkaCluster, KafkaClusterSpec, KafkaClusterStatus};
pub use connect::{KafkaConnect, KafkaConnectStatus};
pub use connector::{KafkaConnector, KafkaConnectorStatus};
pub use mirror::{KafkaMirror, KafkaMirrorStatus};
pub use schema::{KafkaSchema, KafkaSchemaStatus};
pub use stream::{KafkaStream, KafkaStreamSpec, KafkaStreamStatus};
pub use topic::{KafkaTopic, KafkaTopicSpec, KafkaTopicStatus};
pub use user::{KafkaUser, KafkaUserSpec, KafkaUserStatus};

/// The API group of all Millrace resources.
pub const GROUP: &str = "millrace.dev";

fn default_one() -> i32 {
    1
}

fn default_true() -> bool {
    true
}

/// Returns the schema for the name of a Secret, which becomes part of a URL path.
fn secret_name(_: &mut schemars::SchemaGenerator) -> schemars::Schema {
    schemars::json_schema!({
        "type": "string",
        "maxLength": 253,
        "pattern": "^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$",
    })
}
