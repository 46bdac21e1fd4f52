//! Gradual deletion of dropped SST files.
//!
//! Freeing 32 MiB at once blocks other syncs on the disk for 10 to 100 ms, and producers wait for
//! those syncs. So a file is hard-linked into a trash directory before it is unlinked, and a
//! background thread truncates it there in small steps. (The `rocksdb` crate does not expose
//! RocksDB's `SstFileManager`.)
//!
//! **Invariant:** a file is truncated only when the trash holds its last link. RocksDB keeps its
//! own link while its manifest needs the file. A reader of records holds a shared lock
//! instead, and a locked file stays in the trash until the reader ends or its lease is revoked.

use super::leases::FileLeases;
use parking_lot::Mutex;
use std::fs::{self, File, TryLockError};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

/// The trash directory, inside the database directory.
pub(super) const TRASH_DIR: &str = "trash";

/// The minimum size and the interval of truncation steps. Together they give 125 MiB per second.
const MIN_STEP_BYTES: u64 = 256 << 10;
const STEP_INTERVAL: Duration = Duration::from_millis(2);

/// Steps are made larger if emptying the trash would take more than this many, which is one
/// minute's worth.
const MAX_STEPS: u64 = 30_000;

/// The time until a file that a reader has locked is tried again.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// The thread wakes at least this often, and revokes the leases of this age.
const LEASE_DURATION: Duration = Duration::from_secs(30);

pub(super) struct Trash {
    shared: Arc<Shared>,
    thread: Option<JoinHandle<()>>,
}

struct Shared {
    database: PathBuf,
    dir: PathBuf,
    low_space_bytes: u64,
    /// Held from linking files into the trash until their other names are unlinked.
    linking: Mutex<()>,
    leases: FileLeases,
    bytes: AtomicU64,
    stopping: AtomicBool,
}

impl Trash {
    /// Starts the background thread, which also deletes files left by an earlier process. With less
    /// than `low_space_bytes` free, files are deleted immediately.
    pub fn open(database: &Path, low_space_bytes: u64) -> io::Result<Trash> {
        let shared = Arc::new(Shared {
            database: database.to_owned(),
            dir: database.join(TRASH_DIR),
            low_space_bytes,
            linking: Mutex::default(),
            leases: FileLeases::default(),
            bytes: AtomicU64::new(0),
            stopping: AtomicBool::new(false),
        });
        let inner = shared.clone();
        let thread = thread::Builder::new()
            .name("trash".into())
            .spawn(move || inner.run())?;
        Ok(Trash {
            shared,
            thread: Some(thread),
        })
    }

    /// Links the given files (relative path and size) into the trash, then calls `unlink`. A file
    /// that is small or cannot be linked is freed immediately by `unlink`.
    pub fn defer_deletion<T>(
        &self,
        files: impl Iterator<Item = (PathBuf, u64)>,
        unlink: impl FnOnce() -> T,
    ) -> T {
        let shared = &self.shared;
        let large = Vec::from_iter(files.filter(|(_, bytes)| *bytes > MIN_STEP_BYTES));
        if large.is_empty() || shared.is_low_on_space() || fs::create_dir_all(&shared.dir).is_err()
        {
            return unlink();
        }
        let _linking = shared.linking.lock();
        for (path, bytes) in large {
            let link = shared.dir.join(path.file_name().unwrap_or_default());
            if fs::hard_link(shared.database.join(path), link).is_ok() {
                shared.bytes.fetch_add(bytes, Ordering::Relaxed);
            }
        }
        self.wake();
        unlink()
    }

    /// Removes all files from the trash at once, although that delays other syncs. Also closes the
    /// files of all extent readers, since some may have been deleted.
    pub fn empty(&self) -> io::Result<()> {
        self.shared.leases.revoke_older_than(Duration::ZERO);

        if !self.shared.dir.is_dir() {
            return Ok(());
        }
        for entry in fs::read_dir(&self.shared.dir)? {
            match fs::remove_file(entry?.path()) {
                Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
                _ => {}
            }
        }
        // The thread recounts the bytes.
        self.wake();
        Ok(())
    }

    pub fn leases(&self) -> &FileLeases {
        &self.shared.leases
    }

    /// Returns the bytes not yet reclaimed.
    pub fn bytes(&self) -> u64 {
        self.shared.bytes.load(Ordering::Relaxed)
    }

    fn wake(&self) {
        if let Some(thread) = &self.thread {
            thread.thread().unpark();
        }
    }
}

impl Drop for Trash {
    fn drop(&mut self) {
        self.shared.stopping.store(true, Ordering::Relaxed);
        self.wake();
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}

impl Shared {
    fn run(&self) {
        while !self.is_stopping() {
            self.leases.revoke_older_than(LEASE_DURATION);

            // The step size never shrinks within a pass. Otherwise deletion would slow down as the
            // trash empties.
            let mut step_bytes = MIN_STEP_BYTES;
            let mut has_locked_files = false;
            for (entry, bytes) in self.list() {
                if self.is_stopping() {
                    return;
                }
                step_bytes = step_bytes.max(self.bytes.load(Ordering::Relaxed) / MAX_STEPS);
                match self.delete_gradually(&entry, step_bytes) {
                    Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                        has_locked_files = true;
                    }
                    Err(error) if error.kind() != io::ErrorKind::NotFound => {
                        tracing::warn!(
                            file = %entry.path().display(),
                            %error,
                            "cannot remove a file of deleted records; its space is not reclaimed"
                        );
                    }
                    _ => _ = self.bytes.fetch_sub(bytes, Ordering::Relaxed),
                }
            }

            if has_locked_files {
                thread::park_timeout(RETRY_INTERVAL);
            } else {
                thread::park_timeout(LEASE_DURATION);
            }
        }
    }

    /// Lists the files in the trash with their sizes.
    fn list(&self) -> Vec<(fs::DirEntry, u64)> {
        let _linking = self.linking.lock();
        // The directory does not exist until the first file is trashed.
        let entries = fs::read_dir(&self.dir).into_iter().flatten().flatten();
        let sized = |entry: fs::DirEntry| {
            let found = entry.metadata().ok().filter(fs::Metadata::is_file)?;
            Some((entry, found.len()))
        };
        let files: Vec<_> = entries.filter_map(sized).collect();
        self.bytes.store(
            files.iter().map(|(_, bytes)| bytes).sum(),
            Ordering::Relaxed,
        );
        files
    }

    fn delete_gradually(&self, entry: &fs::DirEntry, step_bytes: u64) -> io::Result<()> {
        let file = File::options().write(true).open(entry.path())?;
        if let Err(TryLockError::WouldBlock) = file.try_lock() {
            return Err(io::ErrorKind::WouldBlock.into());
        }

        let found = file.metadata()?;
        // Another link may belong to a backup. Also check the database directory, because not all
        // file systems report link counts.
        let is_last_link =
            found.nlink() == 1 && !self.database.join(entry.file_name()).try_exists()?;
        let mut left = found.len();
        while is_last_link && left > 0 && !self.is_stopping() && !self.is_low_on_space() {
            let started = Instant::now();
            left = left.saturating_sub(step_bytes) / MIN_STEP_BYTES * MIN_STEP_BYTES;
            if file.set_len(left).is_err() {
                break;
            }
            thread::sleep(STEP_INTERVAL.saturating_sub(started.elapsed()));
        }
        fs::remove_file(entry.path())
    }

    fn is_stopping(&self) -> bool {
        self.stopping.load(Ordering::Relaxed)
    }

    fn is_low_on_space(&self) -> bool {
        !super::database::free_bytes(&self.database).is_ok_and(|free| free >= self.low_space_bytes)
    }
}
