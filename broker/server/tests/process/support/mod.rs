//! Helpers shared by the process tests.

pub mod bits;
pub mod contents;
pub mod ports;
pub mod server;
pub mod several;
pub mod wait;
