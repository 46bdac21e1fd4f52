#![allow(clippy::unwrap_used)]

mod cluster;
mod confirm;
mod faults;
mod ledger;
mod memory;
mod network;
mod rest;
mod shell;
mod simulation;
mod single;
