//! Continues the partitions that have lost their majority, on an administrator's request.
//!
//! A *copy* is whatever a broker stores of a partition: its assigned replica, or a stray. A
//! recovery compares all copies and the bucket, and records its choice as an unclean election in
//! the metadata. The brokers, the group coordinators and the transaction coordinators then act on
//! that record. See `docs/design/unclean-election.md`.
//!
//! - [`survey`] describes the copies in a log directory.
//! - [`plan`] chooses the source of each partition. It is pure.
//! - [`dependents`] reads the committed offsets and the transactions that refer to lost records.
//! - [`preview`] is the dry run, which says what a plan would change.
//! - [`Recovery`] does all that in a running cluster, for ElectLeaders, `millrace recover` and
//!   `millrace strays adopt`. Beside a stopped broker, `millrace recover` calls the same functions.
//!
//! **Invariant:** nothing here runs by itself. A broker cannot tell a lost majority from one that
//! is cut off and still acknowledging writes.

mod adoption;
pub mod dependents;
mod membership;
mod online;
pub mod plan;
pub mod preview;
mod rpc;
pub mod survey;
#[cfg(test)]
mod tests;

pub use adoption::AdoptionError;
pub use membership::Membership;
pub use online::{ElectionError, Recovery, RecoveryRequest};
