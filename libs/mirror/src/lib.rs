//! Copies topics from Apache Kafka or Millrace to Millrace, with the same offsets.
//!
//! The *source* is the cluster that has the records, and the *target* receives them. A *mirror* is
//! a partition on the target that accepts only the source's batches, until it is *promoted* to an
//! ordinary partition. The *copier* is a client of both clusters. See `docs/design/mirroring.md`.
//!
//! - [`Copier`] copies records, topics, settings, group offsets and ACLs until it is dropped.
//! - [`status()`] reads the state and the lag of mirrors from the target alone.
//! - [`compare::compare`] lists the differences between the clusters, which decide every switch.
//! - [`promote`], [`force_promote`] and [`reverse`] make mirrors writable, and [`move_groups`]
//!   hands groups over before that.
//! - `check` inspects a source, `verify` compares records, and `schemas` copies a registry.
//! - `recopy` empties stopped and diverged partitions, so that they are copied again.
//! - `back` copies promoted topics back to Apache Kafka.
//!
//! **Invariant:** the target holds all durable state. Each append names the offset at which it
//! expects the log to end, so any number of copiers may start, stop or overlap at any time.

mod acls;
mod audit;
pub mod back;
#[cfg(feature = "tools")]
pub mod check;
mod cluster;
pub mod compare;
mod config;
mod copier;
mod error;
mod groups;
mod monitor;
pub mod recopy;
mod records;
#[cfg(feature = "tools")]
pub mod schemas;
mod settings;
mod status;
mod switch;
mod topics;
pub mod verify;

pub use config::{CopierConfig, Pattern, Selection, Shard};
pub use copier::Copier;
pub use error::Error;
pub use monitor::{Monitor, Progress};
pub use records::MAX_BATCH_BYTES;
pub use status::{PartitionStatus, State, TopicStatus, status, statuses, topic_status};
pub use switch::{
    SwitchOptions, Switched, force_promote, move_groups, promote, return_groups, reverse,
};
