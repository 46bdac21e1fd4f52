//! The column family interface: a sorted key-value store. Records are ingested as whole files, and
//! a few small metadata rows are written without a write-ahead log.
//!
//! `rocks` implements it with RocksDB. `fake` is an in-memory implementation that loses unflushed
//! changes in a crash.
//!
//! **Invariant:** records never pass through a memtable. They are added only by
//! [`ColumnFamilies::ingest_from`].

#[cfg(any(test, feature = "test-util"))]
pub mod fake;

use crate::planned_read::ExtentReader;
use bytes::Bytes;

/// Identifies a column family. The set is fixed and created in bulk when the directory is first
/// opened, because adding a column family later takes seconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ColumnFamily {
    /// One of [`RECORD_FAMILIES`] column families in which each file holds a run of a single
    /// partition. The files are disjoint and never compacted.
    Records(u8),
    /// One of [`PACKED_FAMILIES`] column families in which each file holds small runs of many
    /// partitions, and which RocksDB compacts. A run can be stored in any of them, so if one is
    /// corrupt, another can take new runs.
    Packed(u8),
    /// Metadata rows: the state of each group and the list of its runs. Written by
    /// [`ColumnFamilies::put`].
    Rows,
}

pub const RECORD_FAMILIES: u8 = 16;
pub const PACKED_FAMILIES: u8 = 2;

/// The free space required for changing metadata rows. A flush or manifest write that finds the
/// disk full stops RocksDB.
pub const MIN_FREE_BYTES_FOR_ROWS: u64 = 8 << 20;
/// The free space that an ingest must leave. It is higher, so that sealing never blocks deletion.
pub const MIN_FREE_BYTES_FOR_RUNS: u64 = 12 << 20;

/// A change to one metadata row. A value of `None` deletes the row.
pub type RowChange = (Vec<u8>, Option<Vec<u8>>);

/// Receives the rows of a file that is being ingested.
pub trait RowWriter {
    fn put(&mut self, key: &[u8], value: &[u8]) -> Result<(), Error>;
}

/// A function that writes all rows of a file. It is called at most once.
pub type RowSource<'a> = &'a mut dyn FnMut(&mut dyn RowWriter) -> Result<(), Error>;

/// The column families of one log directory.
pub trait ColumnFamilies: Send + Sync {
    /// Atomically adds `rows` to `family` as one file, durable on return. The keys must be strictly
    /// ascending and not yet present. Returns the bytes written, and creates no file if `rows` is
    /// empty. Not allowed for [`ColumnFamily::Rows`].
    ///
    /// Fails if the keys are not ascending, or, in `ColumnFamily::Records`, if any row exists
    /// between the first and last key. Before retrying after a crash, the caller must drop whatever
    /// the earlier attempt left.
    fn ingest_from(&self, family: ColumnFamily, rows: RowSource<'_>) -> Result<u64, Error>;
    /// Like [`ColumnFamilies::ingest_from`], for rows that have buffers of their own.
    fn ingest(
        &self,
        family: ColumnFamily,
        rows: &mut dyn Iterator<Item = (Vec<u8>, Bytes)>,
    ) -> Result<u64, Error> {
        self.ingest_from(family, &mut |writer| {
            for (key, value) in &mut *rows {
                writer.put(&key, &value)?;
            }
            Ok(())
        })
    }
    /// Atomically changes metadata rows. The changes are readable immediately and durable after the
    /// next [`ColumnFamilies::flush`].
    fn put(&self, changes: &[RowChange]) -> Result<(), Error>;
    /// Makes every earlier `put` and `drop_range` durable.
    fn flush(&self) -> Result<(), Error>;
    fn get(&self, family: ColumnFamily, key: &[u8]) -> Result<Option<Bytes>, Error>;
    /// Visits rows with `from <= key < to` in ascending order, until `visit` returns false. If
    /// `readahead_bytes` is positive, reads that much at a time and avoids evicting hotter blocks
    /// from the cache. `visit` must not call back into the column families.
    fn scan(
        &self,
        family: ColumnFamily,
        from: &[u8],
        to: &[u8],
        readahead_bytes: usize,
        visit: &mut dyn FnMut(&[u8], &[u8]) -> bool,
    ) -> Result<(), Error>;
    /// Returns the last row with `from <= key <= at`.
    fn last_at_or_before(
        &self,
        family: ColumnFamily,
        from: &[u8],
        at: &[u8],
    ) -> Result<Option<(Vec<u8>, Bytes)>, Error>;
    /// Prepares to read values directly from the file whose key range contains `from`. Calls
    /// `select` with the key and value size of each of its rows from there on, until that returns
    /// false, and waits until the selected values are in the page cache. They stay readable if
    /// their range is dropped.
    ///
    /// Returns `None` if no row was selected, or if the rows cannot be read in this way for any
    /// reason. [`ColumnFamilies::scan`] then finds them or reports the error.
    fn open_extents(
        &self,
        _family: ColumnFamily,
        _from: &[u8],
        _select: &mut dyn FnMut(&[u8], u64) -> bool,
    ) -> Option<Box<dyn ExtentReader>> {
        None
    }
    /// Deletes all rows with `from <= key < to`. They are invisible to readers on return. Files
    /// entirely within the range are unlinked immediately, and the remaining space is reclaimed
    /// later.
    ///
    /// In `ColumnFamily::Records` the deletion is durable on return. Elsewhere, a crash before the
    /// next flush may restore rows, so the caller must be able to detect that and drop the range
    /// again.
    ///
    /// Dropping part of an ingested file requires rewriting it. In `ColumnFamily::Records` that
    /// happens synchronously, so drop whole runs there.
    fn drop_range(&self, family: ColumnFamily, from: &[u8], to: &[u8]) -> Result<(), Error>;
    /// Returns the total size of the files of all column families.
    fn disk_bytes(&self) -> Result<u64, Error>;
    /// Returns true if new runs should be stored in `family`. Returns false for a packed column
    /// family that is quarantined after corruption. It still accepts runs as a last resort, but
    /// reclaims space only in whole files.
    fn accepts_runs(&self, family: ColumnFamily) -> bool;
    /// Deletes everything in a packed column family and recreates it empty, ending its quarantine.
    /// There must be no concurrent reads or writes.
    fn reset(&self, family: ColumnFamily) -> Result<(), Error>;
}

/// A column family failure, caused by the disk or by corrupt data on it.
#[derive(Debug, Clone, thiserror::Error)]
pub enum Error {
    #[error("column families in {path}: {reason}")]
    Io { path: String, reason: String },
    /// A checksum did not match. `reason` is RocksDB's message, which names the file and position.
    #[error("column families in {path} are corrupt: {reason}")]
    Corrupt { path: String, reason: String },
    /// The operation was rejected before it changed anything, because running out of space during a
    /// write would stop all later writes.
    #[error("column families in {path} need more disk space: only {free_bytes} bytes are free")]
    Full { path: String, free_bytes: u64 },
}
