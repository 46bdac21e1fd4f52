//! A small asynchronous Kafka client, used by the command-line tools, the operator and tests.
//!
//! - [`Client`]: broker connections, API version negotiation and cached cluster [`Metadata`].
//! - [`admin`]: administrative operations, as methods on [`Client`].
//! - [`producer`]: batching, compression, ordered retries, idempotence and transactions.
//! - [`consumer`]: manual assignment or consumer groups, with seeking and `read_committed`.
//! - [`connection`]: a single connection with pipelined requests and in-order responses.
//! - [`security`]: TLS and SASL.
//! - [`properties`]: client settings in the form Kafka's tools accept, from files or options.
//!
//! **Invariant:** every queue, frame and wait is bounded, so a misbehaving or unresponsive broker
//! costs only a bounded amount of memory and time. This crate does not depend on the broker's code
//! and talks to it only through the Kafka protocol.

pub mod address;
pub mod admin;
mod client;
pub mod config;
pub mod connection;
pub mod consumer;
mod coordinator;
mod error;
mod metadata;
pub mod producer;
pub mod properties;
pub mod security;
mod versions;

pub use client::{Client, TopicSelection};
pub use config::ClientConfig;
pub use error::Error;
pub use metadata::{Broker, Metadata, Partition, Topic, TopicPartition};
pub use versions::Versions;

pub use millrace_wire as wire;
pub use millrace_wire::uuid;
