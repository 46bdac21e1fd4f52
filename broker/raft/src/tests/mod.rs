#![allow(clippy::unwrap_used)]

mod cluster;
mod faults;
mod ledger;
mod memory;
mod network;
mod quiescence;
mod read_index;
mod runtime;
mod shrink;
mod simulation;
mod single;
