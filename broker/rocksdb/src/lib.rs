//! The RocksDB implementation of the column families.
//!
//! One database holds the metadata rows and the record column families. Records are written to SST
//! files outside RocksDB and ingested when a file is complete, so RocksDB's write-ahead log,
//! memtables and compactions are not on the data path. Durability relies on this behavior of
//! RocksDB 11.8: an ingest with `move_files` syncs the file again along with its directory, and
//! every change to the set of files is synced to the manifest before the call returns.
//!
//! - `appender.rs`, `direct.rs`: writing the files of open runs.
//! - `ingest.rs`, `trash.rs`: adding files to the column families, and removing them.
//! - `file_table.rs`, `reader.rs`, `leases.rs`: finding and reading a run's file.
//! - `eviction.rs`: opening the database despite a damaged file.
//! - [`directory`]: read-only access for tools.

mod appender;
mod database;
mod direct;
pub mod directory;
mod eviction;
mod failure;
mod file_table;
mod ingest;
mod leases;
mod reader;
mod settings;
#[cfg(test)]
mod tests;
mod trash;

pub use settings::RocksSettings;

use bytes::Bytes;
use database::{Database, file_error};
use file_table::{FileTable, RUNS_DIR};
use millrace_common::ports::RaftGroupId;
use millrace_storage::column_families::{
    ColumnFamilies, Error, FailureCallback, MIN_FREE_BYTES_FOR_ROWS, RowChange, RunAppender,
    RunFileCounts, RunReader,
};
use millrace_storage::keys::RunId;
use parking_lot::Mutex;
use reader::FileReader;
use rocksdb::{Cache, ColumnFamilyDescriptor, WriteBatch};
use std::fs::File;
use std::ops::Range;
use std::path::Path;
use std::sync::OnceLock;
use trash::Trash;

/// The number of record column families. The set is fixed and created when the directory is first
/// opened, because adding a column family later takes seconds.
const RECORD_FAMILIES: u64 = 16;
const ROWS_FAMILY: &str = "rows";

/// The column families of one log directory. RocksDB's lock file ensures that only one process has
/// them open.
pub struct RocksColumnFamilies {
    /// Declared first, so that its thread stops before the database releases the lock file.
    trash: Trash,
    database: Database,
    /// Never held during I/O.
    files: Mutex<FileTable>,
    /// Held while files are ingested, renamed or removed.
    changing_files: Mutex<()>,
    evicted_runs: Vec<RunId>,
    block_cache: Cache,
    low_space_bytes: u64,
    on_failure: OnceLock<FailureCallback>,
}

impl RocksColumnFamilies {
    /// Opens the column families in `path`, creating the directory and all column families if they
    /// are missing.
    pub fn open(path: impl AsRef<Path>) -> Result<RocksColumnFamilies, Error> {
        RocksColumnFamilies::open_with(path, &RocksSettings::default())
    }

    pub fn open_with(
        path: impl AsRef<Path>,
        settings: &RocksSettings,
    ) -> Result<RocksColumnFamilies, Error> {
        let path = path.as_ref();
        let cache = settings::cache(settings);
        let (database, evicted_runs) = eviction::open(path, settings, &cache)?;
        let files = FileTable::list_own(&database)?;
        let trash = Trash::open(path, settings.low_space_bytes)
            .map_err(|error| database.io_error(format!("cannot start a thread: {error}")))?;

        let families = RocksColumnFamilies {
            trash,
            database,
            files: Mutex::new(files),
            changing_files: Mutex::default(),
            evicted_runs,
            block_cache: cache,
            low_space_bytes: settings.low_space_bytes,
            on_failure: OnceLock::new(),
        };
        families.adopt_ingested_names()?;
        Ok(families)
    }

    fn open_reader(&self, id: RunId) -> Result<FileReader, Error> {
        FileReader::open(self.database.db.path(), &self.files, id)
    }
}

impl ColumnFamilies for RocksColumnFamilies {
    fn put(&self, changes: &[RowChange]) -> Result<(), Error> {
        // Check here and not in `flush`. Otherwise rejected rows could become durable with another
        // caller's flush.
        self.database.check_free_space(MIN_FREE_BYTES_FOR_ROWS)?;

        let cf = self.database.cf(ROWS_FAMILY)?;
        let mut batch = WriteBatch::default();
        for (key, value) in changes {
            match value {
                Some(value) => batch.put_cf(cf, key, value),
                None => batch.delete_cf(cf, key),
            }
        }
        self.write(|| self.database.write(batch))
    }

    fn flush(&self) -> Result<(), Error> {
        self.write(|| self.database.flush_rows())
    }

    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Error> {
        self.database.get_row(key)
    }

    fn scan(
        &self,
        from: &[u8],
        to: &[u8],
        readahead_bytes: usize,
        visit: &mut dyn FnMut(&[u8], &[u8]) -> bool,
    ) -> Result<(), Error> {
        self.database.scan_rows(from, to, readahead_bytes, visit)
    }

    fn append_to_run(
        &self,
        id: RunId,
        committed_len: u64,
        position: u64,
    ) -> Result<Box<dyn RunAppender + '_>, Error> {
        let appender = self.write(|| self.open_appender(id, committed_len, position))?;
        Ok(Box::new(appender))
    }

    fn truncate_run(&self, id: RunId, committed_len: u64) -> Result<(), Error> {
        self.write(|| self.open_truncated(id, committed_len).map(drop))
    }

    fn sync_run_names(&self) -> Result<(), Error> {
        let root = self.database.db.path();
        let dir = root.join(RUNS_DIR);
        self.write(|| {
            let synced = File::open(&dir).and_then(|dir| dir.sync_all());
            synced.map_err(|error| file_error(root, "sync", &dir, &error))
        })
    }

    fn ingest_runs(&self, ids: &[RunId]) -> Result<(), Error> {
        if ids.is_empty() {
            return Ok(());
        }
        self.write(|| self.ingest(ids))
    }

    fn remove_runs(&self, ids: &[RunId]) -> Result<(), Error> {
        self.write(|| self.remove(ids))
    }

    fn list_runs(&self) -> Vec<RunId> {
        self.files.lock().ids()
    }

    fn read_run(&self, id: RunId) -> Result<Box<dyn RunReader>, Error> {
        Ok(Box::new(self.open_reader(id)?))
    }

    fn lease_run(&self, id: RunId, range: Range<u64>) -> Option<Box<dyn RunReader>> {
        // The lock keeps the trash from truncating the file.
        let reader = self.open_reader(id).ok()?;
        reader.file.0.try_lock_shared().ok()?;
        reader.load_into_page_cache(range)?;
        Some(Box::new(self.trash.leases().grant(reader)?))
    }

    fn disk_bytes(&self) -> Result<u64, Error> {
        let run_bytes = self.files.lock().total_bytes();
        Ok(run_bytes + self.database.row_bytes()?)
    }

    fn evicted_runs(&self) -> Vec<RunId> {
        self.evicted_runs.clone()
    }

    fn cached_bytes(&self) -> usize {
        self.block_cache.get_usage()
    }

    fn file_counts(&self) -> RunFileCounts {
        let files = self.files.lock();
        RunFileCounts {
            open: files.own_count(),
            closed: files.count() - files.own_count(),
        }
    }

    fn trash_bytes(&self) -> u64 {
        self.trash.bytes()
    }

    /// The records of the removed files are nowhere else: the write-ahead log is unused, and keys,
    /// which RocksDB copies to its manifest, are only numbers.
    fn empty_trash(&self) -> Result<(), Error> {
        let emptied = self.trash.empty();
        emptied.map_err(|error| {
            self.database
                .io_error(format!("cannot empty trash: {error}"))
        })
    }

    fn on_failure(&self, callback: FailureCallback) {
        let _ = self.on_failure.set(callback);
    }

    /// A background flush or compaction can stop the database. RocksDB reveals that only to the
    /// next write, which may never come.
    fn check_background_errors(&self) {
        if let Err(error) = self.database.check_writable() {
            self.report(&error);
        }
    }
}

/// Returns the name of the column family that holds a group's closed runs.
fn record_family(group: RaftGroupId) -> String {
    format!("records-{:02}", group.0 % RECORD_FAMILIES)
}

fn descriptors(cache: &Cache) -> Vec<ColumnFamilyDescriptor> {
    let unused = rocksdb::DEFAULT_COLUMN_FAMILY_NAME;
    let mut descriptors = vec![
        ColumnFamilyDescriptor::new(unused, settings::unused(cache)),
        ColumnFamilyDescriptor::new(ROWS_FAMILY, settings::rows(cache)),
    ];

    let records_cache = settings::records_cache();
    descriptors.extend((0..RECORD_FAMILIES).map(|number| {
        let options = settings::records(&records_cache);
        ColumnFamilyDescriptor::new(record_family(RaftGroupId(number)), options)
    }));
    descriptors
}
