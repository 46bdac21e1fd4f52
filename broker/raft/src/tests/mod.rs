#![allow(clippy::unwrap_used)]

mod cluster;
mod commit_broadcast;
mod faults;
mod invariants;
mod learners;
mod ledger;
mod liveness;
mod memory;
mod missed_events;
mod network;
mod overload;
mod paused_follower;
mod quiescence;
mod read_index;
mod runtime;
mod shrink;
mod simulation;
mod single;
