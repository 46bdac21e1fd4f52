//! Tiered storage without I/O: the format of the objects in the bucket, and the decisions about
//! them. The crate `millrace-remote` does the I/O. See `docs/design/tiered-storage.md`.
//!
//! An *object* holds a range of one partition's record batches, unchanged, in checksummed *blocks*.
//! Its *footer* indexes the blocks. The *manifest* lists a partition's objects. It is part of the
//! partition's replicated state, and each footer has a copy, so the bucket alone describes the log.
//!
//! - [`name`] identifies an object.
//! - [`manifest`] defines the manifest, and how it stays small.
//! - [`footer`] defines the footer, and verifies blocks.
//! - [`writer`] builds an object, together with the manifest that commits it.
//! - [`search`] finds objects by offset, time or size.
//! - [`schedule`] decides when to upload, and [`sweep`] decides what to delete.
//! - [`point`] defines a restore point, and [`chain`] the objects that back up local records for
//!   it.
//!
//! **Invariants:** an object is never modified, and its name is never reused. An object counts only
//! once raft has committed a manifest that lists it. A deposed leader can therefore leave an unused
//! object behind, but cannot change what consumers read.

pub mod chain;
pub mod footer;
pub mod manifest;
pub mod name;
pub mod point;
pub mod schedule;
pub mod search;
pub mod sweep;
#[cfg(test)]
mod tests;
pub mod writer;

pub use chain::Chain;
pub use footer::{Block, BlockLocation, EpochRecord, Footer, FormatError};
pub use manifest::{Manifest, ManifestEntry};
pub use name::ObjectName;
pub use point::{PartitionBackup, PointName, RestorePoint};
pub use search::FooterSource;
pub use writer::ObjectWriter;
