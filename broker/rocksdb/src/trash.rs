//! Gives the space of dropped tables back bit by bit.
//!
//! A disk that is told of 32 MiB at once syncs nothing else for 10 to 100 ms, and producers wait for syncs. So a table gets a second name in the
//! trash before RocksDB unlinks it, and a thread shortens it there. (RocksDB's own `SstFileManager` is not offered by its crate.)
//!
//! **Invariant:** a file is shortened only when the trash has its last name. RocksDB keeps its own for as long as the manifest or a reader needs the table.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

/// Below the database's folder.
pub(super) const FOLDER: &str = "trash";

/// The least that goes with each step, and how often: 125 MiB a second.
const STEP_BYTES: u64 = 256 << 10;
const STEP: Duration = Duration::from_millis(2);

/// Steps are larger where all that is there would take more of them: a minute's.
const MAX_STEPS: u64 = 30_000;

pub(super) struct Trash {
    shared: Arc<Shared>,
    thread: Option<JoinHandle<()>>,
}

struct Shared {
    database: PathBuf,
    folder: PathBuf,
    tight_bytes: u64,
    /// Held while tables have both names that are about to lose the first.
    filling: Mutex<()>,
    bytes: AtomicU64,
    stopping: AtomicBool,
}

impl Trash {
    /// Goes on with what an earlier process has left. With less than `tight_bytes` free on the disk, nothing is kept for later.
    pub fn open(database: &Path, tight_bytes: u64) -> io::Result<Trash> {
        let shared = Arc::new(Shared {
            database: database.to_owned(),
            folder: database.join(FOLDER),
            tight_bytes,
            filling: Mutex::default(),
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

    /// Catches the tables of these names and sizes when `unlink` lets go of them. What cannot be caught is gone at once.
    pub fn catch<T>(&self, tables: &[(String, u64)], unlink: impl FnOnce() -> T) -> T {
        let shared = &self.shared;
        if tables.is_empty() || shared.is_tight() || fs::create_dir_all(&shared.folder).is_err() {
            return unlink();
        }
        let _filling = shared
            .filling
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        for (name, bytes) in tables {
            if fs::hard_link(shared.database.join(name), shared.folder.join(name)).is_ok() {
                shared.bytes.fetch_add(*bytes, Ordering::Relaxed);
            }
        }
        self.wake();
        unlink()
    }

    /// What is yet to be given back.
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
            // It does not shrink with what is left, or the last of much would take as long as the first.
            let mut step_bytes = STEP_BYTES;
            for (entry, bytes) in self.list() {
                if self.is_stopping() {
                    return;
                }
                step_bytes = step_bytes.max(self.bytes.load(Ordering::Relaxed) / MAX_STEPS);
                match self.give_back(&entry, step_bytes) {
                    Err(error) if error.kind() != io::ErrorKind::NotFound => {
                        tracing::warn!(file = %entry.path().display(), %error, "cannot remove deleted records, their space stays taken");
                    }
                    _ => _ = self.bytes.fetch_sub(bytes, Ordering::Relaxed),
                }
            }
            thread::park();
        }
    }

    /// What is there, with its sizes.
    fn list(&self) -> Vec<(fs::DirEntry, u64)> {
        let _filling = self.filling.lock().unwrap_or_else(PoisonError::into_inner);
        // There is no folder before the first table is caught.
        let entries = fs::read_dir(&self.folder).into_iter().flatten().flatten();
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

    fn give_back(&self, entry: &fs::DirEntry, step_bytes: u64) -> io::Result<()> {
        let file = File::options().write(true).open(entry.path())?;
        let found = file.metadata()?;
        // Another name may be a backup's; and not all file systems count them.
        let is_last = found.nlink() == 1 && !self.database.join(entry.file_name()).try_exists()?;
        let mut left = found.len();
        while is_last && left > 0 && !self.is_stopping() && !self.is_tight() {
            let began = Instant::now();
            left = left.saturating_sub(step_bytes) / STEP_BYTES * STEP_BYTES;
            if file.set_len(left).is_err() {
                break;
            }
            thread::sleep(STEP.saturating_sub(began.elapsed()));
        }
        fs::remove_file(entry.path())
    }

    fn is_stopping(&self) -> bool {
        self.stopping.load(Ordering::Relaxed)
    }

    fn is_tight(&self) -> bool {
        !super::database::free_bytes(&self.database).is_ok_and(|free| free >= self.tight_bytes)
    }
}
