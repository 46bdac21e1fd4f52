//! The client network layer: reads request frames and writes response frames, in order and with
//! bounded memory.
//!
//! [`listen`] accepts connections within the [`limits`], [`login`] runs their TLS and SASL
//! handshakes, [`connection`] serves one client, [`frame`] reads its requests and [`responses`]
//! writes its responses, both at a minimum [`pace`]. The API layer interprets them.

mod connection;
mod frame;
mod limits;
mod listen;
mod login;
mod pace;
mod pending_logins;
mod responses;
mod throttle;

pub use limits::{ConnectionLimits, max_connections_for};
pub use listen::{BoundListener, ReservedPort};
