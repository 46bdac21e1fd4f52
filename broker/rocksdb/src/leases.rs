//! The open files of extent readers.
//!
//! A reader lives until its response is sent, which a client can delay, and an open file keeps
//! deleted records on the disk. Readers therefore only lease their files. After a lease is revoked,
//! its reads fail, and the rest of the response is looked up again, in case it still exists.

use crate::reader::FileReader;
use millrace_storage::column_families::{Error, RunReader};
use parking_lot::Mutex;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

/// The limit on open files. Further responses are read into memory first.
pub(super) const MAX_LEASES: usize = 256;

#[derive(Default)]
pub(super) struct FileLeases(Mutex<Vec<Weak<FileLease>>>);

struct FileLease {
    granted: Instant,
    file: Mutex<Option<Arc<FileReader>>>,
}

impl FileLeases {
    /// Returns `None` if there are too many leases.
    pub fn grant(&self, file: FileReader) -> Option<LeasedReader> {
        let mut leases = self.0.lock();
        leases.retain(|lease| lease.strong_count() > 0);
        if leases.len() >= MAX_LEASES {
            return None;
        }

        let lease = Arc::new(FileLease {
            granted: Instant::now(),
            file: Mutex::new(Some(Arc::new(file))),
        });
        leases.push(Arc::downgrade(&lease));
        Some(LeasedReader(lease))
    }

    /// Closes the files that have been leased for at least `age`.
    pub fn revoke_older_than(&self, age: Duration) {
        let mut files = Vec::new();
        self.0.lock().retain(|lease| match lease.upgrade() {
            Some(lease) if lease.granted.elapsed() >= age => {
                files.push(lease.file.lock().take());
                false
            }
            _ => true,
        });

        // Closing a deleted file frees its space, which is too slow to do under a lock.
        drop(files);
    }
}

/// A reader that fails once its lease has been revoked.
pub(super) struct LeasedReader(Arc<FileLease>);

impl LeasedReader {
    fn file(&self) -> Option<Arc<FileReader>> {
        self.0.file.lock().clone()
    }
}

impl RunReader for LeasedReader {
    fn read_at(&self, buffer: &mut [u8], position: u64) -> Result<(), Error> {
        let file = self.file().ok_or_else(|| Error::Io {
            path: self.path(),
            reason: "the lease of the file was revoked".to_owned(),
        })?;
        file.read_at(buffer, position)
    }

    fn read_cached_at(&self, buffer: &mut [u8], position: u64) -> bool {
        self.file()
            .is_some_and(|file| file.read_cached_at(buffer, position))
    }

    fn path(&self) -> String {
        self.file().map(|file| file.path()).unwrap_or_default()
    }
}
