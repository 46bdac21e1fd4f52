//! A packed column family. Each is a separate database, so that a failed compaction affects nothing
//! else.
//!
//! When a RocksDB compaction reads a corrupt block, all writes to that database stop until it is
//! reopened. This module then reopens it with compaction disabled, which is called *quarantine*. A
//! quarantined column family still serves reads, ingests and drops, but reclaims space only in
//! whole files, so new runs should go elsewhere. Reads of the corrupt data return an error.
//!
//! The next open enables compaction again, which may lead to another quarantine. The column family
//! is reset once it holds no runs.

use super::database::{self, Database, file_error};
use super::settings::{self, RocksSettings};
use millrace_storage::column_families::{
    Error, MIN_FREE_BYTES_FOR_ROWS, MIN_FREE_BYTES_FOR_RUNS, RowSource,
};
use parking_lot::{Mutex, RwLock};
use rocksdb::{Cache, ColumnFamily, ColumnFamilyDescriptor, DEFAULT_COLUMN_FAMILY_NAME, Options};
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};

/// The extension given to a column family's old directory while it is being removed.
const REMOVED_EXTENSION: &str = "removed";

type KeyRange = (Vec<u8>, Vec<u8>);

pub(super) struct PackedFamily {
    path: PathBuf,
    settings: RocksSettings,
    cache: Cache,
    /// Write-locked while the database is reopened. `None` if reopening failed.
    database: RwLock<Option<Database>>,
    /// The ranges dropped since the last flush, which are lost if the database stops and must then
    /// be reapplied. Bounded by what retention and deletion drop between two row updates. Lock
    /// order: after `database`.
    dropped: Mutex<Vec<KeyRange>>,
    quarantined: AtomicBool,
    /// Whether dropped rows may still take up space.
    has_garbage: AtomicBool,
}

impl PackedFamily {
    /// Opens the database. A missing directory is expected only if `is_new` is set or a reset was
    /// interrupted.
    pub fn open(
        path: PathBuf,
        is_new: bool,
        settings: &RocksSettings,
        cache: &Cache,
    ) -> Result<PackedFamily, Error> {
        let removed = path.with_extension(REMOVED_EXTENSION);
        let removing = removed.exists();
        if !is_new && !removing && !database::exists(&path) {
            return Err(Error::Corrupt {
                path: path.display().to_string(),
                reason: "file CURRENT is missing".to_owned(),
            });
        }
        let database = open(&path, settings, cache)?;
        if removing {
            remove(&removed)?;
        }
        Ok(PackedFamily {
            path,
            settings: *settings,
            cache: cache.clone(),
            database: RwLock::new(Some(database)),
            dropped: Mutex::default(),
            quarantined: AtomicBool::new(false),
            has_garbage: AtomicBool::new(true),
        })
    }

    /// Returns true if corruption was found, so that new runs should go elsewhere.
    pub fn is_quarantined(&self) -> bool {
        self.quarantined.load(Ordering::Acquire)
    }

    pub fn ingest(&self, rows: RowSource<'_>) -> Result<u64, Error> {
        let table =
            self.read(|database, _| database.write_table(settings::PACKED_BLOCK_BYTES, rows))?;
        let Some(table) = table else {
            return Ok(0);
        };
        self.mutate(|database, cf| {
            database.check_free_space(MIN_FREE_BYTES_FOR_ROWS)?;
            // Flush first. Otherwise a drop that is reapplied after a stop could delete the new
            // rows too.
            self.flush_in(database, cf)?;
            database.ingest_table(cf, &table, true)
        })?;
        Ok(table.bytes)
    }

    pub fn drop_range(&self, from: &[u8], to: &[u8]) -> Result<(), Error> {
        self.mutate(|database, cf| {
            database.unlink_files(cf, from, to)?;
            match database.is_empty(cf, from, to) {
                Ok(true) => Ok(()),
                // A tombstone also works for rows that cannot be read.
                Ok(false) | Err(Error::Corrupt { .. }) => {
                    let mut dropped = self.dropped.lock();
                    dropped.push((from.to_vec(), to.to_vec()));
                    self.has_garbage.store(true, Ordering::Relaxed);
                    database.delete_range(cf, from, to)
                }
                Err(error) => Err(error),
            }
        })
    }

    pub fn flush(&self) -> Result<(), Error> {
        self.mutate(|database, cf| self.flush_in(database, cf))
    }

    /// Fails if the database has stopped writes, and quarantine does not help.
    pub fn check_writable(&self) -> Result<(), Error> {
        self.mutate(|database, _| database.check_writable())
    }

    /// Like [`PackedFamily::compact`], but only if rows were dropped and the disk can hold a copy
    /// of all files.
    pub fn reclaim(&self) -> Result<(), Error> {
        let fits = self.read(|database, cf| {
            let needed = database.disk_bytes(cf)? + MIN_FREE_BYTES_FOR_RUNS;
            Ok(database.check_free_space(needed).is_ok())
        })?;
        if fits && self.has_garbage.load(Ordering::Relaxed) {
            self.compact()
        } else {
            Ok(())
        }
    }

    /// Immediately reclaims the space of dropped ranges. Does not compact while quarantined.
    pub fn compact(&self) -> Result<(), Error> {
        self.has_garbage.store(false, Ordering::Relaxed);
        let compacted = self.mutate(|database, cf| {
            self.flush_in(database, cf)?;
            if !self.is_quarantined() {
                database
                    .db
                    .compact_range_cf(cf, None::<&[u8]>, None::<&[u8]>);
            }
            database.check_writable()
        });
        if compacted.is_err() || self.is_quarantined() {
            self.has_garbage.store(true, Ordering::Relaxed);
        }
        compacted
    }

    /// Like [`PackedFamily::reclaim`], but fails if dropped rows may remain in the files.
    pub fn purge(&self) -> Result<(), Error> {
        if !self.has_garbage.load(Ordering::Relaxed) {
            return Ok(());
        }
        self.read(|database, cf| {
            database.check_free_space(database.disk_bytes(cf)? + MIN_FREE_BYTES_FOR_RUNS)
        })?;
        self.compact()?;
        if self.is_quarantined() {
            return Err(Error::Corrupt {
                path: self.path.display().to_string(),
                reason: "a quarantined column family cannot be compacted".to_owned(),
            });
        }
        Ok(())
    }

    /// Calls `read` with the database. A database that has stopped writes still serves reads.
    pub fn read<T>(
        &self,
        read: impl FnOnce(&Database, &ColumnFamily) -> Result<T, Error>,
    ) -> Result<T, Error> {
        let database = self.database.read();
        let database = database.as_ref().ok_or_else(|| self.closed_error())?;
        read(database, database.cf(DEFAULT_COLUMN_FAMILY_NAME)?)
    }

    /// Deletes all data and recreates the database. The column family must hold no runs.
    pub fn reset(&self) -> Result<(), Error> {
        let mut database = self.database.write();
        let removed = self.path.with_extension(REMOVED_EXTENSION);
        *database = None;
        remove(&removed)?;
        // After a crash, the renamed directory shows that the database is missing on purpose.
        fs::rename(&self.path, &removed)
            .map_err(|error| file_error(&self.path, "rename", &self.path, &error))?;
        self.sync_parent()?;
        *database = Some(open(&self.path, &self.settings, &self.cache)?);
        self.sync_parent()?;
        self.dropped.lock().clear();
        self.quarantined.store(false, Ordering::Release);
        remove(&removed)
    }

    /// Runs `mutate`. If corruption has stopped writes, quarantines the database and retries once.
    fn mutate(
        &self,
        mutate: impl Fn(&Database, &ColumnFamily) -> Result<(), Error>,
    ) -> Result<(), Error> {
        let mut stopped = None;
        let result = self.read(|database, cf| {
            let result = mutate(database, cf);
            if result.is_err() {
                stopped = database.check_writable().err();
            }
            result
        });
        match stopped {
            Some(cause @ Error::Corrupt { .. }) => {
                self.quarantine(&cause)?;
                self.read(mutate)
            }
            Some(cause) => Err(cause),
            None => result,
        }
    }

    fn quarantine(&self, cause: &Error) -> Result<(), Error> {
        let mut database = self.database.write();
        if self.is_quarantined() {
            return Ok(());
        }
        tracing::error!(
            path = %self.path.display(), error = %cause,
            "packed column family stopped and is quarantined: still readable but no longer \
             compacted; new runs go elsewhere"
        );
        let stopped = database.take().ok_or_else(|| self.closed_error())?;
        let (options, family) = setup(&self.settings, &self.cache, false);
        let opened = stopped.reopen(&options, vec![family])?;
        let cf = opened.cf(DEFAULT_COLUMN_FAMILY_NAME)?;
        // Reopening lost the memtable, so reapply the drops. Repeating them is harmless, because
        // every ingest is preceded by a flush.
        for (from, to) in self.dropped.lock().iter() {
            opened.delete_range(cf, from, to)?;
        }
        self.quarantined.store(true, Ordering::Release);
        *database = Some(opened);
        Ok(())
    }

    fn flush_in(&self, database: &Database, cf: &ColumnFamily) -> Result<(), Error> {
        // Hold the lock during the flush, or a concurrent drop would be cleared without being
        // flushed.
        let mut dropped = self.dropped.lock();
        database.flush(cf)?;
        dropped.clear();
        Ok(())
    }

    fn closed_error(&self) -> Error {
        Error::Io {
            path: self.path.display().to_string(),
            reason: "the database stopped and could not be reopened".to_owned(),
        }
    }

    fn sync_parent(&self) -> Result<(), Error> {
        let parent = self.path.parent().unwrap_or(&self.path);
        fs::File::open(parent)
            .and_then(|dir| dir.sync_all())
            .map_err(|error| file_error(&self.path, "sync", parent, &error))
    }
}

fn open(path: &Path, settings: &RocksSettings, cache: &Cache) -> Result<Database, Error> {
    let (options, family) = setup(settings, cache, true);
    Database::open(path, &options, vec![family])
}

fn setup(
    settings: &RocksSettings,
    cache: &Cache,
    auto_compact: bool,
) -> (Options, ColumnFamilyDescriptor) {
    let mut options = settings::packed(cache);
    options.set_disable_auto_compactions(!auto_compact);
    let family = ColumnFamilyDescriptor::new(DEFAULT_COLUMN_FAMILY_NAME, options);
    (settings::database(settings), family)
}

fn remove(dir: &Path) -> Result<(), Error> {
    match fs::remove_dir_all(dir) {
        Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
            Err(file_error(dir, "remove", dir, &error))
        }
        _ => Ok(()),
    }
}
