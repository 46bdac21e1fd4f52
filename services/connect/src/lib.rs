//! Native connectors with the settings and the REST API of Kafka Connect.
//!
//! - [`connectors`]: one module for each connector, which implements [`sink::Sink`] or
//!   [`source::Source`].
//! - [`data`], [`converter`] and [`transforms`]: records, and what happens to them between Kafka
//!   and a connector.
//! - [`settings`] and [`definition`]: the validation of a connector's settings.
//! - [`sink`] and [`source`]: the loops that run a task. [`task`] restarts them after an outage.
//! - [`worker`] and [`rest`]: the connectors of this process, and the API that manages them.
//!
//! **Invariant:** a record's offset is stored only after the record is durable in its target, or
//! has been rejected under `errors.tolerance=all`. A task can therefore be dropped at any point.

pub mod connectors;
pub mod converter;
pub mod data;
pub mod definition;
pub mod error;
pub mod files;
pub mod metrics;
pub mod offsets;
pub mod rest;
pub mod settings;
pub mod sink;
pub mod source;
pub mod task;
pub mod transforms;
pub mod worker;
pub mod worker_config;
