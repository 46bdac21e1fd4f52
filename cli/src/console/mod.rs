//! The console producer and consumer.

pub mod consumer;
mod formatter;
pub mod producer;
mod reader;

/// Exit codes after SIGINT and SIGTERM, the same as a JVM's after its shutdown hooks have run.
const EXIT_SIGINT: u8 = 130;
pub const EXIT_SIGTERM: u8 = 143;
