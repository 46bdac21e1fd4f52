//! The steps of serving a client from the local replicas that the API handlers (`millrace_api`) and
//! the delivery to share groups (`millrace_delivery`) have in common. This crate knows no requests
//! or connections.
//!
//! - [`topics`] finds a partition's local replica, and checks its role and its leader epoch.
//! - [`ReplicaAccess`] reads from disk and reserves slots for raft commands, within the allowance
//!   of a principal.
//! - [`ApiError`] maps the errors of all lower layers to Kafka's error codes.

mod api_error;
mod raft_commands;
mod replica_access;
pub mod topics;

pub use api_error::ApiError;
pub use raft_commands::RAFT_SLOT_TIMEOUT;
pub use replica_access::{ReplicaAccess, unless_disk_hangs};
