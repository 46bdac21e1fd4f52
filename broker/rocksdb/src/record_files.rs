//! A cached list of the SST files of the record column families.
//!
//! RocksDB can only list all its files, which is too slow for each fetch, or for each partition of
//! a deleted topic. An ingest does not reveal the name that it gives to its file.
//!
//! **Invariant:** the list may lack new files, but once a drop has returned, it has no file with
//! dropped rows. Rows that are ingested again are therefore never read from their earlier file.

use super::name;
use millrace_storage::column_families::{ColumnFamily, RECORD_FAMILIES};
use rocksdb::DB;

/// Lookups renew an incomplete list after one miss for this many files. The average cost of a
/// lookup thus does not grow with the number of files.
const FILES_PER_MISS: usize = 100;

#[derive(Default)]
pub(super) struct RecordFiles {
    /// The files of each column family, in key order.
    families: [Vec<RecordFile>; RECORD_FAMILIES as usize],
    is_complete: bool,
    misses: usize,
}

struct RecordFile {
    name: String,
    bytes: u64,
    first_key: Vec<u8>,
    last_key: Vec<u8>,
}

impl RecordFiles {
    /// Records that RocksDB may have files that are not in the list.
    pub fn note_new_files(&mut self) {
        self.is_complete = false;
    }

    /// Removes the files that overlap `from <= key < to`.
    pub fn forget(&mut self, family: u8, from: &[u8], to: &[u8]) {
        let files = &mut self.families[usize::from(family)];
        files.retain(|file| *file.last_key < *from || *file.first_key >= *to);
    }

    /// Returns the names and sizes of the files entirely within `from <= key < to`.
    pub fn within(&mut self, db: &DB, family: u8, from: &[u8], to: &[u8]) -> Vec<(String, u64)> {
        self.complete(db);
        self.families[usize::from(family)]
            .iter()
            .filter(|file| *file.first_key >= *from && *file.last_key < *to)
            .map(|file| (file.name.clone(), file.bytes))
            .collect()
    }

    /// Returns the name of the file whose key range contains `key`. It may miss a new file.
    pub fn containing(&mut self, db: &DB, family: u8, key: &[u8]) -> Option<String> {
        if let Some(name) = self.find(family, key) {
            return Some(name);
        }

        self.misses += 1;
        let files: usize = self.families.iter().map(Vec::len).sum();
        if self.misses >= files / FILES_PER_MISS {
            self.complete(db);
        }
        self.find(family, key)
    }

    fn find(&self, family: u8, key: &[u8]) -> Option<String> {
        let files = &self.families[usize::from(family)];
        let file = files.get(files.partition_point(|file| *file.last_key < *key))?;
        (*file.first_key <= *key).then(|| file.name.clone())
    }

    fn complete(&mut self, db: &DB) {
        if self.is_complete {
            return;
        }
        *self = RecordFiles::default();
        self.is_complete = true;

        // Level 0 holds flushed tombstones, which overlap the other files.
        let mut live_files = db.live_files().unwrap_or_default();
        live_files.retain(|file| file.level > 0);

        for (number, files) in (0..RECORD_FAMILIES).zip(&mut self.families) {
            let family = name(ColumnFamily::Records(number));
            for file in live_files.extract_if(.., |file| file.column_family_name == family) {
                files.push(RecordFile {
                    name: file.name.trim_start_matches('/').to_owned(),
                    bytes: file.size as u64,
                    first_key: file.start_key.unwrap_or_default(),
                    last_key: file.end_key.unwrap_or_default(),
                });
            }
            files.sort_by(|a, b| a.first_key.cmp(&b.first_key));
        }
    }
}
