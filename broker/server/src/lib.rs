//! Assembles the broker crates into a running broker.
//!
//! [`server`] starts and stops the components in dependency order, [`admin`] serves metrics and
//! probes over HTTP, and [`identity`] and [`recovery`] read the marker files of a log directory.

pub mod admin;
pub mod identity;
mod memory;
mod peer_listener;
mod peer_secrets;
pub mod pending_loss;
pub mod server;
#[cfg(feature = "test-util")]
pub mod test_util;
