//! The open files of extent readers.
//!
//! A reader lives until its response is sent, which a client can delay, and an open file keeps
//! deleted records on the disk. Readers therefore only lease their files. After a lease is revoked,
//! its reads fail, and the rest of the response is read through RocksDB if it still exists.

use millrace_storage::disk::OsFile;
use parking_lot::Mutex;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

/// The limit on open files. Further reads go through RocksDB.
pub(super) const MAX_LEASES: usize = 256;

#[derive(Default)]
pub(super) struct FileLeases(Mutex<Vec<Weak<FileLease>>>);

pub(super) struct FileLease {
    granted: Instant,
    file: Mutex<Option<Arc<OsFile>>>,
}

impl FileLeases {
    /// Returns `None` if there are too many leases.
    pub fn grant(&self, file: OsFile) -> Option<Arc<FileLease>> {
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
        Some(lease)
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

impl FileLease {
    /// Returns the file for one read, unless the lease has been revoked.
    pub fn file(&self) -> Option<Arc<OsFile>> {
        self.file.lock().clone()
    }
}
