//! The storage layer: a shared log, the column families behind it, and in-memory fakes of both. No
//! other layer depends on RocksDB.
//!
//! A [`log_dir`] holds one [`log`] that all its raft groups share, a set of [`column_families`],
//! and one [`group_log`] per group, which `raft` reads. New entries are appended to the shared log.
//! Later, *sealing* appends a partition's committed entries to a file of its own, called a *sealed
//! run*, so that log segments can be recycled. A complete run becomes part of a column family.
//!
//! - [`seal`] moves committed entries from the log into sealed runs.
//! - [`runs`] writes, closes and rewrites them, and [`run_file`] defines their files.
//! - [`indexed`] describes the runs of short-lived records, which are not copied.
//! - [`read`] finds records in either place.
//! - [`aborted`] stores the index of aborted transactions for sealed runs.
//! - [`retention`] reclaims space, by the sizes and ages in [`spans`].
//! - [`erase`] limits how long removed records stay in files.
//! - [`export`] and [`import`] transfer records to another replica.
//! - [`purge`] tracks the tombstones that such a transfer can no longer carry.
//! - [`damage`] tracks the runs that cannot be read, and [`scrub`] searches for them.
//! - [`moving`] moves a replica to another log directory.
//! - [`inspect`] gives tools read-only access.
//! - [`writer`] runs the write and sync threads of a log directory. The simulation does not use it.
//!
//! **Invariant:** this layer does not decide what an offset means to a client. It reads only the
//! headers of record batches, except for the batch that erasure cuts at the log start offset.

pub mod aborted;
pub mod cache;
pub mod column_families;
pub mod damage;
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
mod parallel;
pub mod planned_read;
pub mod purge;
pub mod read;
pub mod reserve;
pub mod retention;
pub mod rows;
pub mod run_file;
pub mod runs;
pub mod scrub;
pub mod seal;
pub mod spans;
pub mod stats;
pub mod writer;

pub use error::Error;
pub use group_log::GroupLog;

#[cfg(test)]
mod tests;
