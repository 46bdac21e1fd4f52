//! The tasks of an administrator that take more than one request, or that need a decision.
//!
//! `millrace-client` has one method for each request of the Kafka protocol. This crate combines
//! them, so that Kafka's tools, `millracectl` and the console give the same answers. Each of those
//! programs only parses its input and formats the result.
//!
//! - [`health`], [`diagnosis`] and [`drain`] are about brokers.
//! - [`groups`], [`lag`] and [`offsets`] are about the positions of consumer and share groups.
//! - [`blocked`] finds the open transactions that hold back a group.
//! - [`source`] reads records, [`filter`] selects them, and [`outage`] explains why none arrive.
//! - [`replay`] writes stored records again, and returns dead letters to their source.
//! - [`acls`], [`users`] and [`transactions`] manage what their names say.
//! - [`activity`] says what clients, topics and groups have been doing lately.
//! - [`topics`] finds a topic, and [`reassignment`] moves replicas.
//! - [`undo`] brings back deleted topics, and the offsets that a group had before a reset.
//! - [`settings`] explains settings, and [`units`] converts values such as `7d`.
//! - [`ignored_settings`] warns about settings that have no effect.
//! - [`rest`] calls a schema registry or Kafka Connect, for [`registry`] and [`connectors`].
//! - [`http`] builds the HTTP clients of [`rest`] and of the services.
//! - [`text`] reads files and recognizes printable bytes.
//!
//! **Invariant:** an unknown value is never reported as zero or as healthy.

pub mod acls;
pub mod activity;
pub mod blocked;
pub mod connector_settings;
pub mod connectors;
pub mod diagnosis;
pub mod drain;
pub mod filter;
pub mod groups;
pub mod health;
pub mod http;
pub mod ignored_settings;
pub mod lag;
pub mod offsets;
pub mod outage;
pub mod reassignment;
pub mod registry;
pub mod replay;
pub mod rest;
pub mod restore_points;
pub mod settings;
pub mod source;
pub mod storage;
pub mod text;
pub mod topics;
pub mod transactions;
pub mod undo;
pub mod units;
pub mod users;
