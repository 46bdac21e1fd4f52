//! Tests of the copier and of the switch, between two in-process brokers.

#![allow(clippy::unwrap_used)]

mod copying;
mod copying_back;
mod differences;
mod harness;
mod model;
mod recopying;
mod switching;
