//! Decides which RocksDB errors take the log directory offline, and reports them.
//!
//! An error is fatal if the disk failed a write, or if the database has stopped accepting writes. It
//! is not fatal if the operation was rejected or lacked a resource, and changed nothing.

use super::RocksColumnFamilies;
use millrace_storage::column_families::{ColumnFamilies as _, Error};

/// The `rocksdb` crate exposes no error numbers, so errors are told apart by their text.
const IO_ERRORS: [&str; 2] = ["IO error", "os error"];
const LACK_OF_RESOURCES: [&str; 4] = [
    "Cannot allocate memory",
    "No space left on device",
    "Disk quota exceeded",
    "Too many open files",
];

impl RocksColumnFamilies {
    /// Runs a write and reports its error if that is fatal.
    pub(super) fn write<T>(&self, write: impl FnOnce() -> Result<T, Error>) -> Result<T, Error> {
        write().inspect_err(|error| {
            if is_disk_failure(error) {
                self.report(error)
            } else {
                self.check_background_errors()
            }
        })
    }

    pub(super) fn report(&self, error: &Error) {
        if let Some(callback) = self.on_failure.get() {
            callback(error);
        }
    }
}

fn is_disk_failure(error: &Error) -> bool {
    let Error::Io { reason, .. } = error else {
        return false;
    };
    let mentions = |texts: &[&str]| texts.iter().any(|text| reason.contains(text));
    mentions(&IO_ERRORS) && !mentions(&LACK_OF_RESOURCES)
}
