//! A wrapper around one RocksDB database. The parent module decides which column families it holds.

use super::settings;
use super::sst::SstWriter;
use bytes::Bytes;
use millrace_storage::column_families::{Error, MIN_FREE_BYTES_FOR_RUNS, RowSource, RowWriter};
use rocksdb::{
    ColumnFamily, ColumnFamilyDescriptor, DB, DBRawIterator, ErrorKind, Options, WriteBatch,
};
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};

/// The staging directory for files to ingest. It is inside the database directory, because hard
/// links cannot cross file systems.
pub(super) const INGEST_DIR: &str = "ingest";
/// Longer than any suffix by which two real keys differ. See [`predecessor_key`].
const PREDECESSOR_PADDING: usize = 64;

/// The free space is checked each time this many bytes of an SST file are written.
const FREE_SPACE_CHECK_INTERVAL_BYTES: usize = 1 << 20;

pub(super) struct Database {
    pub db: DB,
    path: PathBuf,
    next_file: AtomicU64,
}

impl Database {
    /// Opens the database in `path`, creating the directory and column families if they are
    /// missing.
    pub fn open(
        path: &Path,
        options: &Options,
        families: Vec<ColumnFamilyDescriptor>,
    ) -> Result<Database, Error> {
        let ingest = path.join(INGEST_DIR);
        fs::create_dir_all(&ingest).map_err(|error| file_error(path, "create", &ingest, &error))?;
        check_current_file(path)?;
        let database = Database::open_from(path, options, families, 0)?;
        // Clear the staging directory only after opening. Until then, its files could belong to a
        // running process.
        clear_dir(&ingest).map_err(|error| file_error(path, "empty", &ingest, &error))?;
        Ok(database)
    }

    /// Opens the last flushed state read-only. Modifies nothing, and works while another process
    /// has the database open.
    pub fn open_read_only(
        path: &Path,
        options: &Options,
        families: Vec<ColumnFamilyDescriptor>,
    ) -> Result<Database, Error> {
        let db = DB::open_cf_descriptors_read_only(options, path, families, false)
            .map_err(|error| open_error(path, error))?;
        Ok(Database {
            db,
            path: path.to_owned(),
            next_file: AtomicU64::new(0),
        })
    }

    /// Closes and reopens the database. Staged SST files are kept.
    pub fn reopen(
        self,
        options: &Options,
        families: Vec<ColumnFamilyDescriptor>,
    ) -> Result<Database, Error> {
        let Database {
            db,
            path,
            next_file,
        } = self;
        drop(db);
        Database::open_from(&path, options, families, next_file.into_inner())
    }

    fn open_from(
        path: &Path,
        options: &Options,
        families: Vec<ColumnFamilyDescriptor>,
        next_file: u64,
    ) -> Result<Database, Error> {
        let db = DB::open_cf_descriptors(options, path, families)
            .map_err(|error| open_error(path, error))?;
        Ok(Database {
            db,
            path: path.to_owned(),
            next_file: AtomicU64::new(next_file),
        })
    }

    pub fn cf(&self, name: &str) -> Result<&ColumnFamily, Error> {
        let found = self.db.cf_handle(name);
        found.ok_or_else(|| self.io_error(format!("unknown column family {name}")))
    }

    pub fn error(&self, error: rocksdb::Error) -> Error {
        to_error(&self.path, error)
    }

    pub fn io_error(&self, reason: String) -> Error {
        Error::Io {
            path: self.path.display().to_string(),
            reason,
        }
    }

    pub fn check_free_space(&self, min_free_bytes: u64) -> Result<(), Error> {
        let free_bytes =
            free_bytes(&self.path).map_err(|error| self.io_error(error.to_string()))?;
        if free_bytes < min_free_bytes {
            Err(Error::Full {
                path: self.path.display().to_string(),
                free_bytes,
            })
        } else {
            Ok(())
        }
    }

    pub fn write(&self, batch: WriteBatch) -> Result<(), Error> {
        self.db
            .write_opt(batch, &settings::write())
            .map_err(|error| self.error(error))
    }

    /// Fails if a background error has stopped writes. The crate discards the result of a
    /// compaction, so an empty write is used to retrieve the error.
    pub fn check_writable(&self) -> Result<(), Error> {
        self.write(WriteBatch::default())
    }

    pub fn flush(&self, cf: &ColumnFamily) -> Result<(), Error> {
        self.db.flush_cf(cf).map_err(|error| self.error(error))
    }

    /// Writes `rows` to a staged SST file for [`Database::ingest_table`]. Returns `None` if there
    /// are no rows.
    pub fn write_table(
        &self,
        block_bytes: usize,
        rows: RowSource<'_>,
    ) -> Result<Option<StagedTable>, Error> {
        self.check_free_space(MIN_FREE_BYTES_FOR_RUNS)?;
        let number = self.next_file.fetch_add(1, Ordering::Relaxed);
        let file = StagedFile(self.path.join(INGEST_DIR).join(format!("{number}.sst")));
        let io = |error: io::Error| file_error(&self.path, "write", &file.0, &error);
        let mut writer = TableWriter {
            database: self,
            path: &file.0,
            sst: SstWriter::create(&file.0, block_bytes).map_err(io)?,
            unchecked_bytes: 0,
        };

        rows(&mut writer)?;
        if writer.sst.is_empty() {
            return Ok(None);
        }
        let bytes = writer.sst.finish().map_err(io)?;
        Ok(Some(StagedTable { file, bytes }))
    }

    /// Durably adds a staged file to a column family. On failure, the staged file is unchanged.
    pub fn ingest_table(
        &self,
        cf: &ColumnFamily,
        table: &StagedTable,
        may_overlap: bool,
    ) -> Result<(), Error> {
        self.db
            .ingest_external_file_cf_opts(cf, &settings::ingest(may_overlap), vec![&table.file.0])
            .map_err(|error| self.error(error))
    }

    /// Converts a read error. A bad sector is reported as an I/O error, and is treated as
    /// corruption.
    fn read_error(&self, error: rocksdb::Error) -> Error {
        match self.error(error) {
            Error::Io { path, reason } if reason.contains("Input/output error") => {
                Error::Corrupt { path, reason }
            }
            error => error,
        }
    }

    pub fn get(&self, cf: &ColumnFamily, key: &[u8]) -> Result<Option<Bytes>, Error> {
        let value = self
            .db
            .get_pinned_cf(cf, key)
            .map_err(|error| self.read_error(error))?;
        Ok(value.map(|value| Bytes::copy_from_slice(&value)))
    }

    pub fn scan(
        &self,
        cf: &ColumnFamily,
        from: &[u8],
        to: &[u8],
        readahead_bytes: usize,
        visit: &mut dyn FnMut(&[u8], &[u8]) -> bool,
    ) -> Result<(), Error> {
        if from >= to {
            return Ok(());
        }
        let mut rows = self.iterate(cf, from, Some(to), readahead_bytes);
        rows.seek(from);
        while let Some((key, value)) = rows.item() {
            if !visit(key, value) {
                return Ok(());
            }
            rows.next();
        }
        // An iterator ends early on corruption, and only its status reports the error.
        rows.status().map_err(|error| self.read_error(error))
    }

    pub fn last_at_or_before(
        &self,
        cf: &ColumnFamily,
        from: &[u8],
        at: &[u8],
    ) -> Result<Option<(Vec<u8>, Bytes)>, Error> {
        if from > at {
            return Ok(None);
        }
        let mut rows = self.iterate(cf, from, None, 0);
        rows.seek_for_prev(at);
        let last = rows
            .item()
            .map(|(key, value)| (key.to_vec(), Bytes::copy_from_slice(value)));
        match rows.status().map_err(|error| self.read_error(error)) {
            Ok(()) => Ok(last),
            // A backward seek can read rows before `from`, especially after many were dropped.
            // Corruption there is outside the requested range, so retry with a forward scan.
            Err(Error::Corrupt { .. }) => self.last_by_scan(cf, from, at),
            Err(error) => Err(error),
        }
    }

    fn last_by_scan(
        &self,
        cf: &ColumnFamily,
        from: &[u8],
        at: &[u8],
    ) -> Result<Option<(Vec<u8>, Bytes)>, Error> {
        let end_key = [at, &[0]].concat();
        let mut last = None;
        self.scan(cf, from, &end_key, 0, &mut |key, value| {
            last = Some((key.to_vec(), Bytes::copy_from_slice(value)));
            true
        })?;
        Ok(last)
    }

    pub fn is_empty(&self, cf: &ColumnFamily, from: &[u8], to: &[u8]) -> Result<bool, Error> {
        let mut empty = true;
        self.scan(cf, from, to, 0, &mut |_, _| {
            empty = false;
            false
        })?;
        Ok(empty)
    }

    /// Unlinks the files that are entirely within `from <= key < to`. RocksDB treats the upper
    /// bound as inclusive, and skips level 0. Ingested files are placed on the lower levels.
    pub fn unlink_files(&self, cf: &ColumnFamily, from: &[u8], to: &[u8]) -> Result<(), Error> {
        let last = predecessor_key(to);
        if last.as_slice() < from {
            return Ok(());
        }
        self.db
            .delete_file_in_range_cf(cf, from, &last)
            .map_err(|error| self.error(error))
    }

    /// Writes a range tombstone for `from <= key < to`.
    pub fn delete_range(&self, cf: &ColumnFamily, from: &[u8], to: &[u8]) -> Result<(), Error> {
        self.db
            .delete_range_cf_opt(cf, from, to, &settings::write())
            .map_err(|error| self.error(error))
    }

    pub fn disk_bytes(&self, cf: &ColumnFamily) -> Result<u64, Error> {
        let size = self
            .db
            .property_int_value_cf(cf, rocksdb::properties::TOTAL_SST_FILES_SIZE)
            .map_err(|error| self.error(error))?;
        Ok(size.unwrap_or(0))
    }

    fn iterate(
        &self,
        cf: &ColumnFamily,
        from: &[u8],
        to: Option<&[u8]>,
        readahead_bytes: usize,
    ) -> DBRawIterator<'_> {
        let options = settings::read(from, to, readahead_bytes);
        self.db.raw_iterator_cf_opt(cf, options)
    }
}

/// Writes rows to a staged SST file while the disk has space for them.
struct TableWriter<'a> {
    database: &'a Database,
    path: &'a Path,
    sst: SstWriter,
    unchecked_bytes: usize,
}

impl TableWriter<'_> {
    /// Fails before the disk is full, which would fail a concurrent flush.
    fn count_written(&mut self, bytes: usize) -> Result<(), Error> {
        self.unchecked_bytes += bytes;
        if self.unchecked_bytes < FREE_SPACE_CHECK_INTERVAL_BYTES {
            return Ok(());
        }
        self.unchecked_bytes = 0;
        self.database.check_free_space(MIN_FREE_BYTES_FOR_RUNS)
    }

    fn error(&self, error: &io::Error) -> Error {
        file_error(&self.database.path, "write", self.path, error)
    }
}

impl RowWriter for TableWriter<'_> {
    fn put(&mut self, key: &[u8], value: &[u8]) -> Result<(), Error> {
        self.sst
            .put(key, value)
            .map_err(|error| self.error(&error))?;
        self.count_written(value.len())
    }
}

/// A finished SST file that has not been ingested yet.
pub(super) struct StagedTable {
    file: StagedFile,
    pub bytes: u64,
}

/// A staged file, which is removed on drop so that a failed ingest leaves nothing behind.
struct StagedFile(PathBuf);

impl Drop for StagedFile {
    fn drop(&mut self) {
        // A successful ingest has already moved the file. If removal fails, the next open cleans
        // up.
        let _ = fs::remove_file(&self.0);
    }
}

/// Returns the free space of the file system that contains `path`.
pub(super) fn free_bytes(path: &Path) -> io::Result<u64> {
    let disk = rustix::fs::statvfs(path)?;
    Ok(disk.f_bavail.saturating_mul(disk.f_frsize))
}

/// Returns true if a database has been created in `path`.
pub(super) fn exists(path: &Path) -> bool {
    path.join("CURRENT").exists()
}

/// Returns a key just below `to`, with no real key in between. If such a key did exist, a file
/// ending with it would get a tombstone instead of being unlinked. Correctness requires only
/// `predecessor_key(to) < to`.
fn predecessor_key(to: &[u8]) -> Vec<u8> {
    let mut key = to.to_vec();
    if let Some(last) = key.pop()
        && last > 0
    {
        key.push(last - 1);
        key.extend([0xff; PREDECESSOR_PADDING]);
    }
    key
}

/// Fails if SST files exist without a CURRENT file. RocksDB would treat the directory as a new
/// database and delete them.
fn check_current_file(path: &Path) -> Result<(), Error> {
    let list = |error| file_error(path, "list", path, &error);
    let mut table = None;
    for entry in fs::read_dir(path).map_err(list)? {
        let name = entry.map_err(list)?.file_name();
        if name == "CURRENT" {
            return Ok(());
        }
        if Path::new(&name).extension().is_some_and(|e| e == "sst") {
            table = Some(name);
        }
    }
    match table {
        None => Ok(()),
        Some(name) => Err(Error::Corrupt {
            path: path.display().to_string(),
            reason: format!(
                "file CURRENT is missing although {} exists",
                Path::new(&name).display()
            ),
        }),
    }
}

fn clear_dir(dir: &Path) -> io::Result<()> {
    for entry in fs::read_dir(dir)? {
        fs::remove_file(entry?.path())?;
    }
    Ok(())
}

pub(super) fn file_error(path: &Path, action: &str, name: &Path, error: &io::Error) -> Error {
    Error::Io {
        path: path.display().to_string(),
        reason: format!("cannot {action} {}: {error}", name.display()),
    }
}

fn to_error(path: &Path, error: rocksdb::Error) -> Error {
    let corrupt = error.kind() == ErrorKind::Corruption;
    let path = path.display().to_string();
    let reason = error.into_string();
    if corrupt {
        Error::Corrupt { path, reason }
    } else {
        Error::Io { path, reason }
    }
}

/// Converts an error from opening. A file that the database refers to but that is missing counts as
/// corruption.
fn open_error(path: &Path, error: rocksdb::Error) -> Error {
    match to_error(path, error) {
        Error::Io { path, reason } if reason.contains("No such file or directory") => {
            Error::Corrupt { path, reason }
        }
        error => error,
    }
}
