//! The column family interface: the files of runs, and a sorted store of small metadata rows that
//! are written without a write-ahead log.
//!
//! `millrace-rocksdb` implements it with RocksDB. `fake` is an in-memory implementation that loses
//! unsynced changes in a crash.
//!
//! **Invariant:** records never pass through a memtable, and are never compacted. They enter a
//! column family only as the whole file of a closed run.

#[cfg(any(test, feature = "test-util"))]
pub mod fake;

use crate::keys::RunId;
use bytes::Bytes;
use std::ops::Range;

/// The free space required for changing metadata rows. A flush or manifest write that finds the
/// disk full stops RocksDB.
pub const MIN_FREE_BYTES_FOR_ROWS: u64 = 8 << 20;
/// The free space that a run must leave. It is higher, so that sealing never blocks deletion.
pub const MIN_FREE_BYTES_FOR_RUNS: u64 = 12 << 20;

/// A change to one metadata row. A value of `None` deletes the row.
pub type RowChange = (Vec<u8>, Option<Vec<u8>>);

/// Receives the errors that take a log directory offline. It must not block.
pub type FailureCallback = Box<dyn Fn(&Error) + Send + Sync>;

/// The numbers of runs that have a file.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RunFileCounts {
    /// The files that RocksDB has not ingested.
    pub open: usize,
    pub closed: usize,
}

/// The end of a run's file. Until it is synced, a crash may keep any part of the new bytes.
pub trait RunAppender: Send {
    fn append(&mut self, bytes: &[u8]) -> Result<(), Error>;
    /// Starts to write the buffered bytes to the disk, and frees the buffer.
    fn flush(&mut self) -> Result<(), Error>;
    /// Makes the flushed bytes durable.
    fn sync(&mut self) -> Result<(), Error>;
}

/// A run's file, opened for reading.
pub trait RunReader: Send + Sync {
    /// Fills `buffer`. A bad sector and the end of the file count as corruption.
    fn read_at(&self, buffer: &mut [u8], position: u64) -> Result<(), Error>;
    /// Fills `buffer` from the page cache. Returns false if the read would wait, or fails.
    fn read_cached_at(&self, buffer: &mut [u8], position: u64) -> bool;
    /// Like [`RunReader::read_at`], but reads from the disk even if the page cache has the bytes,
    /// and leaves the cache as it is.
    fn read_uncached_at(&self, buffer: &mut [u8], position: u64) -> Result<(), Error> {
        self.read_at(buffer, position)
    }
    fn path(&self) -> String;
}

/// The column families of one log directory. A run's file that is missing, or shorter than its
/// committed length, counts as corruption.
///
/// The default methods suit an implementation without a cache, a trash or background work.
pub trait ColumnFamilies: Send + Sync {
    /// Atomically changes metadata rows. The changes are readable immediately and durable after the
    /// next [`ColumnFamilies::flush`].
    fn put(&self, changes: &[RowChange]) -> Result<(), Error>;
    /// Makes every earlier `put` durable.
    fn flush(&self) -> Result<(), Error>;
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Error>;
    /// Visits metadata rows with `from <= key < to` in ascending order, until `visit` returns
    /// false. If `readahead_bytes` is positive, reads that much at a time and avoids evicting
    /// hotter blocks from the cache. `visit` must not call back into the column families.
    fn scan(
        &self,
        from: &[u8],
        to: &[u8],
        readahead_bytes: usize,
        visit: &mut dyn FnMut(&[u8], &[u8]) -> bool,
    ) -> Result<(), Error>;

    /// Cuts an open run's file to `committed_len`, and continues it at `position`, with zeros in
    /// between. Creates the file if `committed_len` is 0.
    fn append_to_run(
        &self,
        id: RunId,
        committed_len: u64,
        position: u64,
    ) -> Result<Box<dyn RunAppender + '_>, Error>;
    /// Cuts an open run's file to `committed_len`.
    fn truncate_run(&self, id: RunId, committed_len: u64) -> Result<(), Error>;
    /// Makes the earlier creations and removals of files durable.
    fn sync_run_names(&self) -> Result<(), Error>;
    /// Durably adds complete SST files to the column families. Skips those that are already
    /// ingested or do not exist.
    fn ingest_runs(&self, ids: &[RunId]) -> Result<(), Error>;
    /// Removes those of the files that exist, ingested or not. A crash may bring them back.
    fn remove_runs(&self, ids: &[RunId]) -> Result<(), Error>;
    /// Returns the runs that have a file, ingested or not.
    fn list_runs(&self) -> Vec<RunId>;
    /// Opens a file for a short time. Reads may fail once it is removed.
    fn read_run(&self, id: RunId) -> Result<Box<dyn RunReader>, Error>;
    /// Opens a file for as long as a response is sent, and waits until `range` is in the page
    /// cache. It stays readable for a while after its removal. Returns `None` after any failure.
    fn lease_run(&self, id: RunId, range: Range<u64>) -> Option<Box<dyn RunReader>>;

    /// Returns the total size of the runs' files and the metadata rows.
    fn disk_bytes(&self) -> Result<u64, Error>;

    /// Returns the runs whose files were so damaged that they had to be taken out of their column
    /// families before those could be opened.
    fn evicted_runs(&self) -> Vec<RunId> {
        Vec::new()
    }

    /// Returns the memory that the block cache uses.
    fn cached_bytes(&self) -> usize {
        0
    }

    fn file_counts(&self) -> RunFileCounts {
        RunFileCounts::default()
    }

    /// Returns the size of removed files whose space has not been reclaimed yet.
    fn trash_bytes(&self) -> u64 {
        0
    }

    /// Deletes the removed files at once, for erasure.
    fn empty_trash(&self) -> Result<(), Error> {
        Ok(())
    }

    /// Sets the function that is called with each fatal error.
    fn on_failure(&self, _callback: FailureCallback) {}

    /// Calls the function of [`ColumnFamilies::on_failure`] if background work has failed.
    fn check_background_errors(&self) {}
}

/// A column family failure, caused by the disk or by corrupt data on it.
#[derive(Debug, Clone, thiserror::Error)]
pub enum Error {
    #[error("column families in {path}: {reason}")]
    Io { path: String, reason: String },
    /// A checksum did not match, or data is missing. The message names the file and the position.
    #[error("column families in {path} are corrupt: {reason}")]
    Corrupt { path: String, reason: String },
    /// The operation was rejected before it changed anything, because running out of space during a
    /// write would stop all later writes.
    #[error("column families in {path} need more disk space: only {free_bytes} bytes are free")]
    Full { path: String, free_bytes: u64 },
}
