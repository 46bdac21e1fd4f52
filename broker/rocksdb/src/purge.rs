//! Removes the bytes of dropped records from the files, for erasure.
//!
//! A dropped record remains in the trash, or in an SST file behind a range tombstone. It is nowhere
//! else: the write-ahead log is unused, and keys, which RocksDB copies to indexes and to the
//! manifest, consist of IDs and offsets.

use super::packed::PackedFamily;
use super::record_files::RecordFiles;
use super::{RocksColumnFamilies, name};
use millrace_storage::column_families::{ColumnFamily, Error, RECORD_FAMILIES};

impl RocksColumnFamilies {
    /// Removes all records that were dropped before this call from the files. After a failure, it
    /// still purges the other column families.
    pub fn purge_dropped(&self) -> Result<(), Error> {
        let purge = |packed: &PackedFamily| self.write(|| packed.purge());
        let mut results: Vec<_> = self.packed.iter().map(purge).collect();
        results.push(self.write(|| self.compact_record_tombstones()));
        let trash_error =
            |error: std::io::Error| self.main.io_error(format!("cannot empty trash: {error}"));
        results.push(self.trash.empty().map_err(trash_error));
        results.into_iter().collect()
    }

    /// Finishes the drops that a crash interrupted between flushing a tombstone to level 0 and
    /// compacting it.
    fn compact_record_tombstones(&self) -> Result<(), Error> {
        let main = &self.main;
        let mut files = main.db.live_files().map_err(|error| main.error(error))?;
        files.retain(|file| file.level == 0);
        for number in 0..RECORD_FAMILIES {
            let family = name(ColumnFamily::Records(number));
            let cf = main.cf(&family)?;
            for file in files
                .iter()
                .filter(|file| file.column_family_name == family)
            {
                let _guard = self.family_lock(number);
                main.db
                    .compact_range_cf(cf, file.start_key.as_deref(), file.end_key.as_deref());
                *self.record_files.lock() = RecordFiles::default();
            }
        }
        main.check_writable()
    }
}
