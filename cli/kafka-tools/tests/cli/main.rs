//! Runs the `millrace-tools` binary as a shell would, against an in-process broker where needed.

mod groups;
mod share_groups;
mod streams_reset;
mod tools;
mod transactions;
