//! Types and utilities that every layer of the broker may use.
//!
//! [`ports`] holds the interfaces between the raft runtime and its log, state machines and
//! transport, so that storage and RPC can implement them without depending on the runtime.

pub mod aborted;
pub mod append_times;
pub mod clock_ids;
pub mod entry;
pub mod ids;
pub mod injected;
pub mod invariant;
pub mod liveness;
pub mod memory_plan;
pub mod metrics;
pub mod ports;
pub mod recent;
pub mod recent_duration;
pub mod varint;
