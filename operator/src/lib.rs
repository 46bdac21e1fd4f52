//! Millrace's Kubernetes operator. See ARCHITECTURE.md for an overview.
//!
//! - [`api`]: the custom resources, with their specs and statuses.
//! - [`objects`]: pure functions that build the desired Kubernetes objects for a KafkaCluster.
//! - [`observed`]: a cache of the existing objects, kept current by watches.
//! - [`apply`]: adopts, applies and prunes the objects of any resource.
//! - [`cluster`]: reconciles a KafkaCluster's existing objects with the desired ones.
//! - [`topic`] and [`user`]: reconcile KafkaTopics and KafkaUsers through the Kafka protocol.
//! - [`stream`], [`connect`] and [`connector`]: run the pods of SQL jobs, Kafka Connect and native
//!   connectors, with the helpers in [`workload`].
//! - [`gateway`]: runs the REST API, console and schema registry of a KafkaCluster, likewise.
//! - [`schema`]: registers KafkaSchemas in that schema registry.
//! - [`mirror`]: runs the copiers of KafkaMirrors, and [`strimzi`] converts Strimzi's manifests.
//! - [`pki`]: certificate authorities, which live in [`secrets`].
//! - [`untrusted`]: the limits on what tenants' pods and objects can make the operator do.
//! - [`lease`]: leader election among operator replicas, and the fence that guards every write.
//! - [`run`]: startup and shutdown.

pub mod admin;
pub mod api_client;
pub mod apply;
pub mod clients;
pub mod cluster;
pub mod connect;
pub mod connector;
pub mod controller;
pub mod dependent;
pub mod events;
pub mod gateway;
pub mod http;
pub mod kafka_settings;
pub mod lease;
pub mod metrics;
pub mod mirror;
pub mod objects;
pub mod observed;
pub mod pacing;
pub mod preconditions;
pub mod quantity;
pub mod report;
pub mod retries;
mod route_status;
pub mod run;
pub mod runtime;
pub mod scheduler;
pub mod schema;
pub mod scope;
pub mod secrets;
pub mod settings;
pub mod stream;
pub mod strimzi;
pub mod topic;
pub mod untrusted;
pub mod user;
pub mod validation_cache;
pub mod watch_errors;
pub mod workload;

// These are crates of their own, so that an edit of a reconciler does not compile them again.
pub use millrace_operator_api::{self as api, object_key};
pub use millrace_operator_pki as pki;
