//! The performance test tools. Their output matches Kafka's, because scripts parse it.

pub mod consumer;
pub mod end_to_end;
pub mod producer;
mod records;
pub mod share_consumer;
mod stats;
mod transactions;

const MIB: f64 = 1024.0 * 1024.0;
