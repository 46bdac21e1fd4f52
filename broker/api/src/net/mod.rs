//! The client network layer: reads request frames and writes response frames, in order and with
//! bounded memory.
//!
//! [`listen`] accepts and counts connections, [`connection`] serves one client, and [`frame`] reads
//! its requests. The API layer interprets them.

mod connection;
mod frame;
mod listen;
mod throttle;

pub use listen::{BoundListener, ConnectionLimits, ReservedPort, max_connections_for};
