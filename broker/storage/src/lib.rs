//! The storage layer: a shared log, the column families behind it, and in-memory fakes of both. No
//! other layer depends on RocksDB.
//!
//! A [`log_dir`] holds one [`log`] that all its raft groups share, a set of [`column_families`],
//! and one [`group_log`] per group, which `raft` reads. New entries are appended to the shared log.
//! Later, *sealing* copies a range of a partition's committed entries into a column family, where
//! it is called a *sealed run*, so that log segments can be recycled.
//!
//! - [`seal`] moves committed entries from the log into sealed runs.
//! - [`indexed`] describes the runs of short-lived records, which are not copied.
//! - [`read`] finds records in either place.
//! - [`aborted`] stores the index of aborted transactions for sealed runs.
//! - [`retention`] and [`compact`] reclaim space, by the sizes and ages in [`spans`].
//! - [`erase`] limits how long removed records stay in files.
//! - [`export`] and [`import`] transfer records to another replica.
//! - [`purge`] tracks the tombstones that such a transfer can no longer carry.
//! - [`moving`] moves a replica to another log directory.
//! - [`inspect`] gives tools read-only access.
//! - [`writer`] runs the write and sync threads of a log directory. The simulation does not use it.
//!
//! **Invariant:** this layer does not decide what an offset means to a client. Record batches pass
//! through it as bytes, except for the batch that erasure cuts at the log start offset.

pub mod aborted;
pub mod cache;
pub mod column_families;
pub mod compact;
pub mod disk;
pub mod erase;
pub mod error;
pub mod export;
pub mod group_log;
pub mod import;
pub mod indexed;
pub mod keys;
pub mod log;
pub mod log_dir;
pub mod moving;
pub mod planned_read;
pub mod purge;
pub mod read;
pub mod reserve;
pub mod retention;
pub mod rows;
pub mod seal;
pub mod spans;
pub mod stats;
pub mod writer;

pub use error::Error;
pub use group_log::GroupLog;

#[cfg(test)]
mod tests;
