//! The disk interface: a flat directory of files, through which the shared log does all its I/O.
//!
//! `os` is the real implementation. `fake` is an in-memory one that models torn and unsynced
//! writes. `volatile_cache` wraps a real disk so that killing the process acts like a power
//! failure.

#[cfg(any(test, feature = "test-util"))]
mod fake;
mod os;
#[cfg(any(test, feature = "fault-injection"))]
mod volatile_cache;

#[cfg(any(test, feature = "test-util"))]
pub use fake::{FakeDisk, UnsyncedWrites};
pub use os::{OsDisk, OsFile};
#[cfg(feature = "fault-injection")]
pub use volatile_cache::VolatileCacheDisk;

use std::io;
use std::ops::Range;
use std::sync::Arc;

/// A directory without subdirectories. Creating, renaming and removing a file are durable on
/// return.
pub trait Disk: Send + Sync {
    /// Returns the names of all files, in no particular order.
    fn list(&self) -> io::Result<Vec<String>>;
    fn open(&self, name: &str) -> io::Result<Arc<dyn DiskFile>>;
    /// Creates a file of `len` preallocated bytes that read as zeros. Fails if the name exists.
    fn create(&self, name: &str, len: u64) -> io::Result<Arc<dyn DiskFile>>;
    /// Renames a file, replacing `to` if it exists.
    fn rename(&self, from: &str, to: &str) -> io::Result<()>;
    fn remove(&self, name: &str) -> io::Result<()>;
    /// Returns the free space of the file system, which other users may share.
    fn free_bytes(&self) -> io::Result<u64>;
}

/// An open file. A write is readable immediately and durable after the next `sync`. Before that, a
/// crash may keep any subset of its 512-byte sectors.
#[expect(
    clippy::len_without_is_empty,
    reason = "no caller needs is_empty on a preallocated file"
)]
pub trait DiskFile: Send + Sync {
    fn len(&self) -> io::Result<u64>;
    fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<()>;
    /// Fills `buffer`. Reading past the end fails with `UnexpectedEof`.
    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()>;
    /// Fills `buffer` from the page cache. Returns false if the read would wait for the disk or
    /// fails, or if the file cannot tell.
    fn read_cached_at(&self, _buffer: &mut [u8], _offset: u64) -> bool {
        false
    }
    /// Starts to read `range` into the page cache, and does not wait for it.
    fn prefetch(&self, _range: Range<u64>) {}
    /// Asks the page cache to drop the file's synced pages, so that the next read needs the disk.
    fn evict_from_cache(&self) {}
    /// Frees the space of `range`, which then reads as zeros. Does nothing if that is unsupported.
    fn punch_hole(&self, _range: Range<u64>) -> io::Result<()> {
        Ok(())
    }
    /// Returns true if writing to the file could need more space.
    fn has_holes(&self) -> bool {
        false
    }
    /// Makes earlier writes durable (fdatasync).
    fn sync(&self) -> io::Result<()>;
    /// Truncates the file or extends it with zeros. Durable on return.
    fn set_len(&self, len: u64) -> io::Result<()>;
}
