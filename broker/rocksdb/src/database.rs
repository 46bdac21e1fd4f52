//! A wrapper around the RocksDB database. The parent module decides which column families it holds.

use super::file_table::RUNS_DIR;
use super::{ROWS_FAMILY, record_family, settings};
use bytes::Bytes;
use millrace_common::ids::Offset;
use millrace_storage::column_families::Error;
use millrace_storage::keys::{self, RunId};
use rocksdb::{ColumnFamily, ColumnFamilyDescriptor, DB, ErrorKind, Options, WriteBatch};
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

/// The staging directory for files to ingest. It is inside the database directory, because hard
/// links cannot cross file systems.
pub(super) const INGEST_DIR: &str = "ingest";

/// A subdirectory that only the formats before version 5 had.
const OLD_FORMAT_DIR: &str = "packed-00";

pub(super) struct Database {
    pub db: DB,
    path: PathBuf,
}

impl Database {
    /// Opens the database in `path`, creating the directory and column families if they are
    /// missing.
    pub fn open(
        path: &Path,
        options: &Options,
        families: Vec<ColumnFamilyDescriptor>,
    ) -> Result<Database, Error> {
        check_format(path)?;
        let ingest = path.join(INGEST_DIR);
        for dir in [&ingest, &path.join(RUNS_DIR)] {
            fs::create_dir_all(dir).map_err(|error| file_error(path, "create", dir, &error))?;
        }
        check_current_file(path)?;
        let db = DB::open_cf_descriptors(options, path, families)
            .map_err(|error| open_error(path, error))?;

        // Clear the staging directory only after opening. Until then, its files could belong to a
        // running process.
        clear_dir(&ingest).map_err(|error| file_error(path, "empty", &ingest, &error))?;
        let path = path.to_owned();
        Ok(Database { db, path })
    }

    /// Opens the last flushed state read-only. Modifies nothing, and works while another process
    /// has the database open.
    pub fn open_read_only(
        path: &Path,
        options: &Options,
        families: Vec<ColumnFamilyDescriptor>,
    ) -> Result<Database, Error> {
        check_format(path)?;
        let db = DB::open_cf_descriptors_read_only(options, path, families, false)
            .map_err(|error| open_error(path, error))?;
        Ok(Database {
            db,
            path: path.to_owned(),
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

    pub fn flush_rows(&self) -> Result<(), Error> {
        let cf = self.cf(ROWS_FAMILY)?;
        self.db.flush_cf(cf).map_err(|error| self.error(error))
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

    pub fn get_row(&self, key: &[u8]) -> Result<Option<Bytes>, Error> {
        let value = self
            .db
            .get_pinned_cf(self.cf(ROWS_FAMILY)?, key)
            .map_err(|error| self.read_error(error))?;
        Ok(value.map(|value| Bytes::copy_from_slice(&value)))
    }

    pub fn scan_rows(
        &self,
        from: &[u8],
        to: &[u8],
        readahead_bytes: usize,
        visit: &mut dyn FnMut(&[u8], &[u8]) -> bool,
    ) -> Result<(), Error> {
        if from >= to {
            return Ok(());
        }

        let options = settings::read(from, to, readahead_bytes);
        let mut rows = self.db.raw_iterator_cf_opt(self.cf(ROWS_FAMILY)?, options);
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

    /// Drops the files of one group's runs from `first` through `last` from their column family.
    pub fn drop_runs(&self, first: RunId, last: RunId) -> Result<(), Error> {
        let cf = self.cf(&record_family(first.group))?;
        let from = keys::record(first, Offset(0));
        let through = keys::record(last, Offset(i64::MAX));
        let dropped = self.db.delete_file_in_range_cf(cf, from, through);
        dropped.map_err(|error| self.error(error))
    }

    pub fn row_bytes(&self) -> Result<u64, Error> {
        let cf = self.cf(ROWS_FAMILY)?;
        let size = self
            .db
            .property_int_value_cf(cf, rocksdb::properties::TOTAL_SST_FILES_SIZE)
            .map_err(|error| self.error(error))?;
        Ok(size.unwrap_or(0))
    }
}

/// Returns the free space of the file system that contains `path`.
pub(super) fn free_bytes(path: &Path) -> io::Result<u64> {
    let disk = rustix::fs::statvfs(path)?;
    Ok(disk.f_bavail.saturating_mul(disk.f_frsize))
}

/// Rejects an older directory before RocksDB opens it, which would change its files.
fn check_format(path: &Path) -> Result<(), Error> {
    if !path.join(OLD_FORMAT_DIR).exists() {
        return Ok(());
    }
    Err(Error::Io {
        path: path.display().to_string(),
        reason: "the data has the format of an earlier development build, which this release \
                 cannot read; it was left unchanged, so run that build or use an empty log directory"
            .to_owned(),
    })
}

/// Fails if SST files exist without a CURRENT file. RocksDB would treat the directory as a new
/// database and delete them, and the files of open runs would count as orphans.
fn check_current_file(path: &Path) -> Result<(), Error> {
    if path.join("CURRENT").exists() {
        return Ok(());
    }

    for dir in [path, &path.join(RUNS_DIR)] {
        let list = |error| file_error(path, "list", dir, &error);
        for entry in fs::read_dir(dir).map_err(list)? {
            let name = PathBuf::from(entry.map_err(list)?.file_name());
            if name.extension().is_some_and(|extension| extension == "sst") {
                return Err(Error::Corrupt {
                    path: path.display().to_string(),
                    reason: format!("file CURRENT is missing although {} exists", name.display()),
                });
            }
        }
    }
    Ok(())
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

/// Converts an error from opening. A file that the database refers to counts as corrupt if it is
/// missing, or has a sector that cannot be read.
fn open_error(path: &Path, error: rocksdb::Error) -> Error {
    let is_bad_sector =
        |reason: &str| reason.contains("pread") && reason.contains("Input/output error");
    match to_error(path, error) {
        Error::Io { path, reason }
            if reason.contains("No such file or directory") || is_bad_sector(&reason) =>
        {
            Error::Corrupt { path, reason }
        }
        error => error,
    }
}
