//! Golden tests: each runs a script with one command per line and compares the exact trace.
//! `UPDATE_EXPECT=1 cargo test` regenerates the traces; review the diff.
#![allow(clippy::unwrap_used)]

mod classic;
mod consumer;
mod deleted_topics;
mod harness;
mod migration;
mod offsets;
mod ownership;
mod patterns;
mod pending_rebalance;
mod principals;
mod rebalances;
mod replay;
mod share;
mod streams;
mod streams_topology;
mod undo;
