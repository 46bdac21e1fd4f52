//! The RocksDB implementation of the column families.
//!
//! Records are ingested as finished SST files, so RocksDB's write-ahead log and memtables are not
//! on the data path. [`sst`] writes and syncs the files. Durability relies on this behavior of
//! RocksDB 11.8: an ingest with `move_files` syncs the file again along with its directory, and
//! every change to the set of files is synced to the manifest before the call returns.
//!
//! The main database holds the metadata rows and the record column families, which are never
//! compacted automatically. Each packed column family is a separate database in a subdirectory (see
//! [`packed`]).

#[cfg(test)]
mod contract;
mod database;
pub mod directory;
mod failure;
mod inspect;
mod leases;
#[cfg(test)]
mod model;
mod packed;
mod purge;
mod record_files;
mod settings;
mod sst;
#[cfg(test)]
mod tests;
mod trash;

pub use inspect::{ReadOnlyColumnFamilies, SstFileInfo};
pub use settings::RocksSettings;

use bytes::Bytes;
use database::Database;
use millrace_storage::column_families::{
    ColumnFamilies, ColumnFamily, Error, MIN_FREE_BYTES_FOR_ROWS, PACKED_FAMILIES, RECORD_FAMILIES,
    RowChange, RowSource,
};
use millrace_storage::planned_read::ExtentReader;
use packed::PackedFamily;
use parking_lot::{Mutex, MutexGuard};
use record_files::RecordFiles;
use rocksdb::{Cache, ColumnFamilyDescriptor, WriteBatch};
use sst::SstReader;
use std::path::Path;
use std::sync::OnceLock;
use trash::Trash;

/// The column families of one log directory. RocksDB's lock file ensures that only one process has
/// them open.
pub struct RocksColumnFamilies {
    /// Declared first, so that its thread stops before the database releases the lock file.
    trash: Trash,
    record_files: Mutex<RecordFiles>,
    main: Database,
    packed: Vec<PackedFamily>,
    block_cache: Cache,
    /// One lock per record column family. It keeps an ingest from running concurrently with a range
    /// drop that rewrites a file.
    family_lock: Vec<Mutex<()>>,
    on_failure: OnceLock<failure::FailureCallback>,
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
        // The main database is created last, so if it exists, the packed ones were created too.
        let is_new = !database::exists(path);
        let open = |n| {
            let dir = path.join(name(ColumnFamily::Packed(n)));
            PackedFamily::open(dir, is_new, settings, &cache)
        };
        let open_main = || Database::open(path, &settings::database(settings), descriptors(&cache));
        let (packed, main) = std::thread::scope(|scope| {
            // Open in parallel, because opening mostly waits for syncs.
            let opening: Vec<_> = (0..PACKED_FAMILIES)
                .map(|n| scope.spawn(move || open(n)))
                .collect();
            let main = (!is_new).then(open_main);
            let opened = opening
                .into_iter()
                .map(|thread| thread.join().expect("opening does not panic"));
            (opened.collect::<Result<Vec<_>, Error>>(), main)
        });
        let packed = packed?;
        let main = main.unwrap_or_else(open_main)?;
        let trash = Trash::open(path, settings.low_space_bytes)
            .map_err(|error| main.io_error(format!("cannot start a thread: {error}")))?;
        Ok(RocksColumnFamilies {
            trash,
            record_files: Mutex::default(),
            main,
            packed,
            block_cache: cache.clone(),
            family_lock: (0..RECORD_FAMILIES).map(|_| Mutex::new(())).collect(),
            on_failure: OnceLock::new(),
        })
    }

    /// Immediately reclaims the space of dropped ranges in the packed column families. RocksDB
    /// otherwise does so within 75 minutes of the flush.
    pub fn compact_packed(&self) -> Result<(), Error> {
        self.write(|| self.packed.iter().try_for_each(PackedFamily::compact))
    }

    /// Like [`RocksColumnFamilies::compact_packed`], for a disk that is low on space. Skips column
    /// families that have nothing to reclaim or are too large to rewrite.
    pub fn reclaim_packed(&self) -> Result<(), Error> {
        self.write(|| self.packed.iter().try_for_each(PackedFamily::reclaim))
    }

    /// Returns the memory that the block cache uses.
    pub fn cached_bytes(&self) -> usize {
        self.block_cache.get_usage()
    }

    /// Returns the size of dropped files whose space has not been reclaimed yet.
    pub fn trash_bytes(&self) -> u64 {
        self.trash.bytes()
    }

    fn packed(&self, family: u8) -> Result<&PackedFamily, Error> {
        let found = self.packed.get(usize::from(family));
        found.ok_or_else(|| {
            let name = name(ColumnFamily::Packed(family));
            self.main.io_error(format!("unknown column family {name}"))
        })
    }

    fn read<T>(
        &self,
        family: ColumnFamily,
        read: impl FnOnce(&Database, &rocksdb::ColumnFamily) -> Result<T, Error>,
    ) -> Result<T, Error> {
        match family {
            ColumnFamily::Packed(n) => self.packed(n)?.read(read),
            ColumnFamily::Records(_) | ColumnFamily::Rows => {
                read(&self.main, self.main.cf(&name(family))?)
            }
        }
    }

    fn family_lock(&self, family: u8) -> Option<MutexGuard<'_, ()>> {
        let lock = self.family_lock.get(usize::from(family))?;
        Some(lock.lock())
    }

    fn ingest_rows(&self, family: ColumnFamily, rows: RowSource<'_>) -> Result<u64, Error> {
        let n = match family {
            ColumnFamily::Records(n) => n,
            ColumnFamily::Packed(n) => return self.packed(n)?.ingest(rows),
            ColumnFamily::Rows => {
                let reason = "metadata rows must be written with put, not ingested";
                return Err(self.main.io_error(reason.into()));
            }
        };
        let cf = self.main.cf(&name(family))?;
        let Some(table) = self.main.write_table(settings::RECORDS_BLOCK_BYTES, rows)? else {
            return Ok(0);
        };
        self.main.check_free_space(MIN_FREE_BYTES_FOR_ROWS)?;
        let _guard = self.family_lock(n);
        self.main.ingest_table(cf, &table, false)?;
        self.record_files.lock().note_new_files();
        Ok(table.bytes)
    }

    fn drop_records(&self, family: u8, from: &[u8], to: &[u8]) -> Result<(), Error> {
        let cf = self.main.cf(&name(ColumnFamily::Records(family)))?;
        let _guard = self.family_lock(family);
        let tables = self
            .record_files
            .lock()
            .within(&self.main.db, family, from, to);
        let dropped = self.drop_tables(cf, &tables, from, to);
        self.record_files.lock().forget(family, from, to);
        dropped
    }

    /// Unlinks `tables`, and deletes the rows that other files have in `from <= key < to`.
    fn drop_tables(
        &self,
        cf: &rocksdb::ColumnFamily,
        tables: &[(String, u64)],
        from: &[u8],
        to: &[u8],
    ) -> Result<(), Error> {
        self.trash
            .defer_deletion(tables, || self.main.unlink_files(cf, from, to))?;
        // If a partly covered file is corrupt, fail here, before a compaction reads it.
        if self.main.is_empty(cf, from, to)? {
            return Ok(());
        }
        self.main.delete_range(cf, from, to)?;
        // The range covers only part of a run, which is rare. These column families are never
        // compacted automatically, so compact the tombstone now, which rewrites the files at both
        // ends. If that fails, the tombstone remains and still hides the rows.
        self.main.flush(cf)?;
        self.main.db.compact_range_cf(cf, Some(from), Some(to));
        self.main.check_writable()
    }
}

impl ColumnFamilies for RocksColumnFamilies {
    fn ingest_from(&self, family: ColumnFamily, rows: RowSource<'_>) -> Result<u64, Error> {
        self.write(|| self.ingest_rows(family, rows))
    }

    fn put(&self, changes: &[RowChange]) -> Result<(), Error> {
        // Check here and not in `flush`. Otherwise rejected rows could become durable with another
        // caller's flush.
        self.main.check_free_space(MIN_FREE_BYTES_FOR_ROWS)?;
        let cf = self.main.cf(&name(ColumnFamily::Rows))?;
        let mut batch = WriteBatch::default();
        for (key, value) in changes {
            match value {
                Some(value) => batch.put_cf(cf, key, value),
                None => batch.delete_cf(cf, key),
            }
        }
        self.write(|| self.main.write(batch))
    }

    fn flush(&self) -> Result<(), Error> {
        // Flush packed drops first, so that a run that the rows no longer list cannot reappear.
        // Flushing an empty memtable is free.
        self.write(|| {
            self.packed.iter().try_for_each(PackedFamily::flush)?;
            self.main.flush(self.main.cf(&name(ColumnFamily::Rows))?)
        })
    }

    fn get(&self, family: ColumnFamily, key: &[u8]) -> Result<Option<Bytes>, Error> {
        self.read(family, |database, cf| database.get(cf, key))
    }

    fn scan(
        &self,
        family: ColumnFamily,
        from: &[u8],
        to: &[u8],
        readahead_bytes: usize,
        visit: &mut dyn FnMut(&[u8], &[u8]) -> bool,
    ) -> Result<(), Error> {
        self.read(family, |database, cf| {
            database.scan(cf, from, to, readahead_bytes, visit)
        })
    }

    fn last_at_or_before(
        &self,
        family: ColumnFamily,
        from: &[u8],
        at: &[u8],
    ) -> Result<Option<(Vec<u8>, Bytes)>, Error> {
        self.read(family, |database, cf| {
            database.last_at_or_before(cf, from, at)
        })
    }

    fn open_extents(
        &self,
        family: ColumnFamily,
        from: &[u8],
        select: &mut dyn FnMut(&[u8], u64) -> bool,
    ) -> Option<Box<dyn ExtentReader>> {
        // The files of the other column families overlap, and hold rows behind tombstones.
        let ColumnFamily::Records(number) = family else {
            return None;
        };

        let db = &self.main.db;
        let file = self.record_files.lock().containing(db, number, from)?;
        let reader = SstReader::open(&db.path().join(file), from, select, self.trash.leases())?;
        if !reader.is_dense() {
            return None;
        }
        Some(Box::new(reader))
    }

    fn drop_range(&self, family: ColumnFamily, from: &[u8], to: &[u8]) -> Result<(), Error> {
        if from >= to {
            return Ok(());
        }
        self.write(|| match family {
            ColumnFamily::Records(n) => self.drop_records(n, from, to),
            ColumnFamily::Packed(n) => self.packed(n)?.drop_range(from, to),
            // Do not unlink files here. A file may shadow an older value in another file, which a
            // crash would then expose.
            ColumnFamily::Rows => self
                .main
                .delete_range(self.main.cf(&name(family))?, from, to),
        })
    }

    fn disk_bytes(&self) -> Result<u64, Error> {
        let packed = (0..PACKED_FAMILIES).map(ColumnFamily::Packed);
        let mut bytes = 0;
        for family in main_families().chain(packed) {
            bytes += self.read(family, |database, cf| database.disk_bytes(cf))?;
        }
        Ok(bytes)
    }

    fn accepts_runs(&self, family: ColumnFamily) -> bool {
        match family {
            ColumnFamily::Packed(n) => self.packed(n).is_ok_and(|packed| !packed.is_quarantined()),
            ColumnFamily::Records(_) => true,
            ColumnFamily::Rows => false,
        }
    }

    fn reset(&self, family: ColumnFamily) -> Result<(), Error> {
        match family {
            ColumnFamily::Packed(n) => self.write(|| self.packed(n)?.reset()),
            ColumnFamily::Records(_) | ColumnFamily::Rows => {
                let reason = format!(
                    "cannot reset column family {}: only packed column families can be reset",
                    name(family)
                );
                Err(self.main.io_error(reason))
            }
        }
    }
}

/// Returns the column families of the main database.
fn main_families() -> impl Iterator<Item = ColumnFamily> {
    let records = (0..RECORD_FAMILIES).map(ColumnFamily::Records);
    records.chain([ColumnFamily::Rows])
}

fn name(family: ColumnFamily) -> String {
    match family {
        ColumnFamily::Records(n) => format!("records-{n:02}"),
        ColumnFamily::Packed(n) => format!("packed-{n:02}"),
        ColumnFamily::Rows => "rows".into(),
    }
}

fn descriptors(cache: &Cache) -> Vec<ColumnFamilyDescriptor> {
    let unused = rocksdb::DEFAULT_COLUMN_FAMILY_NAME;
    let mut descriptors = vec![ColumnFamilyDescriptor::new(unused, settings::unused(cache))];
    descriptors.extend(main_families().map(|family| {
        let options = match family {
            ColumnFamily::Rows => settings::rows(cache),
            ColumnFamily::Records(_) | ColumnFamily::Packed(_) => settings::records(cache),
        };
        ColumnFamilyDescriptor::new(name(family), options)
    }));
    descriptors
}
