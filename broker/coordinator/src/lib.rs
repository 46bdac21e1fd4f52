//! The coordinator runtime: gives the pure group state machines a log, a clock and clients.
//!
//! [`Groups`] runs one [`coordinator`] for each partition of `__consumer_offsets` that this broker
//! leads. A coordinator replays its partition when it is elected, then applies requests to its
//! state machine and appends the resulting records.
//!
//! **Invariant:** a response is sent only after all records appended before it are committed. If an
//! append fails, the state machine is discarded and rebuilt from the log.

pub mod coordinator;
mod coordinators;
mod log;
mod replication;
mod settings_cache;
mod state_budget;

pub use coordinators::{GroupCoordinators, OFFSETS_TOPIC};
