//! Sealed runs, which are to a partition what segments are in Kafka.
//!
//! A partition's newest run is *open*: sealing and imports append to its file. Once it reaches its
//! [limits](RunLimits), it is *closed*, and RocksDB ingests the file into a column family. No file
//! holds records of two partitions, and RocksDB compacts none, so a record is written to a run
//! once, however many partitions there are.
//!
//! Every change takes the same steps, and a crash is safe after any of them:
//!
//! 1. Write new files, or append to those of open runs (`writer.rs`).
//! 2. Sync the files and their names.
//! 3. Update the rows of all affected groups at once ([`crate::seal`]). This commits the change.
//! 4. Ingest the files of closed runs, and remove those of replaced or expired runs.
//!
//! A [`sweep`] undoes the first two steps if the third did not happen, and repeats the fourth.
//!
//! - `store.rs`, `entries.rs`: reading the records of runs.
//! - `search.rs`: finding times and sizes through a run's index.
//! - `list.rs`, `locks.rs`: a group's runs in memory, and the lock for changing them.
//! - [`close`]: when runs are closed.
//! - [`rewrite`]: replacing runs, for log compaction and erasure.
//! - [`repair`]: replacing damaged runs, with the help of other replicas.

pub mod close;
mod entries;
mod list;
mod locks;
pub mod repair;
pub mod rewrite;
mod search;
mod store;
pub mod sweep;
mod writer;

pub use close::RunLimits;
pub use entries::RunEntries;
pub(crate) use list::RunList;
pub use locks::LockQueue;
pub(crate) use locks::lock_all;
pub(crate) use search::{RunSearch, SearchStep};
pub use store::RunStore;
pub(crate) use writer::{FileBatch, RunEnd, RunWriter};
