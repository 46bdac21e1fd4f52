//! Adds the files of closed runs to the record column families, and removes files.
//!
//! A run's keys start with its group and its unique number, so no two files overlap. RocksDB puts
//! each on its last level, and removes it without a tombstone or a compaction.

use crate::database::{INGEST_DIR, file_error};
use crate::file_table::{self, FileInfo, FileName};
use crate::reader::run_file_error;
use crate::{RocksColumnFamilies, record_family, settings};
use millrace_storage::column_families::{Error, MIN_FREE_BYTES_FOR_ROWS};
use millrace_storage::keys::RunId;
use parking_lot::MutexGuard;
use std::collections::BTreeMap;
use std::path::Path;
use std::{fs, io};

impl RocksColumnFamilies {
    pub(super) fn ingest(&self, ids: &[RunId]) -> Result<(), Error> {
        let _changing = self.changing_files.lock();
        let mut by_family: BTreeMap<String, Vec<_>> = BTreeMap::new();
        for (id, file) in self.existing_files(ids) {
            if file.name == FileName::Own {
                self.release_preallocated(id);
                by_family
                    .entry(record_family(id.group))
                    .or_default()
                    .push((id, file));
            }
        }

        let mut result = Ok(());
        for (family, files) in by_family {
            result = result.and(self.ingest_into(&family, &files));
        }

        let is_listing_due = self.files.lock().is_listing_due();
        if is_listing_due {
            self.adopt_ingested_names()?;
        }
        result
    }

    /// Ingests files with one manifest update, or one by one if any of them is corrupt.
    fn ingest_into(&self, family: &str, files: &[(RunId, FileInfo)]) -> Result<(), Error> {
        match self.ingest_together(family, files) {
            Err(Error::Corrupt { .. }) if files.len() > 1 => {
                let results = files
                    .chunks(1)
                    .map(|file| self.ingest_together(family, file));
                results.reduce(Result::and).unwrap_or(Ok(()))
            }
            result => result,
        }
    }

    fn ingest_together(&self, family: &str, files: &[(RunId, FileInfo)]) -> Result<(), Error> {
        let database = &self.database;
        database.check_free_space(MIN_FREE_BYTES_FOR_ROWS)?;

        // RocksDB removes the name that it is given, and readers still use the one in `runs/`.
        let root = database.db.path();
        let mut links = Vec::new();
        let linked = files.iter().try_for_each(|(id, file)| {
            let source = root.join(file.name.path(*id));
            let link = root.join(INGEST_DIR).join(format!("{}.sst", id.number.0));
            let result =
                fs::hard_link(&source, &link).or_else(|_| copy_to_new_file(&source, &link));
            links.push(link);
            result.map_err(|error| run_file_error(&source, "link", &error))
        });

        let ingested = linked.and_then(|()| {
            let cf = database.cf(family)?;
            let result =
                database
                    .db
                    .ingest_external_file_cf_opts(cf, &settings::ingest(), links.clone());
            result.map_err(|error| database.error(error))
        });
        if ingested.is_err() {
            // If this fails too, the next open empties the directory.
            links.iter().for_each(|link| _ = fs::remove_file(link));
            return ingested;
        }

        let mut table = self.files.lock();
        for (id, file) in files {
            table.insert(*id, FileName::Linked, file.bytes);
        }
        Ok(())
    }

    /// Learns RocksDB's names for the ingested files, and unlinks their names in `runs/`. No file
    /// may be ingested or removed meanwhile.
    pub(super) fn adopt_ingested_names(&self) -> Result<(), Error> {
        let ingested = file_table::list_ingested(&self.database)?;
        let renamed = self.files.lock().adopt(ingested);
        renamed
            .into_iter()
            .try_for_each(|id| self.unlink_own_name(id))
    }

    pub(super) fn remove(&self, ids: &[RunId]) -> Result<(), Error> {
        // Lock for one group at a time, so that the deletion of a topic does not stop sealing.
        for ids in ids.chunk_by(|first, second| first.group == second.group) {
            let changing = self.changing_files.lock();
            let files = self.existing_files(ids);
            let table = self.files.lock();
            let ranges = Vec::from_iter(
                files.chunk_by(|(first, _), (second, _)| table.are_neighbors(*first, *second)),
            );
            drop(table);

            ranges
                .into_iter()
                .try_for_each(|files| self.remove_neighbors(files))?;
            MutexGuard::unlock_fair(changing);
        }
        Ok(())
    }

    /// Removes files that no other file lies between, with at most one manifest update.
    fn remove_neighbors(&self, files: &[(RunId, FileInfo)]) -> Result<(), Error> {
        let paths = files
            .iter()
            .map(|(id, file)| (file.name.path(*id), file.bytes));
        self.trash.defer_deletion(paths, || {
            if files.iter().any(|(_, file)| file.name != FileName::Own) {
                self.database
                    .drop_runs(files[0].0, files[files.len() - 1].0)?;
            }

            for (id, _) in files {
                self.unlink_own_name(*id)?;
                self.files.lock().remove(*id);
            }
            Ok(())
        })
    }

    fn unlink_own_name(&self, id: RunId) -> Result<(), Error> {
        let root = self.database.db.path();
        let path = root.join(FileName::Own.path(id));
        match fs::remove_file(&path) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => {
                Err(file_error(root, "remove", &path, &error))
            }
            _ => Ok(()),
        }
    }

    /// Returns the files of those runs that have one, in key order.
    fn existing_files(&self, ids: &[RunId]) -> Vec<(RunId, FileInfo)> {
        let files = ids
            .iter()
            .filter_map(|id| Some((*id, self.files.lock().get(*id)?)));
        BTreeMap::from_iter(files).into_iter().collect()
    }
}

/// Stands in for a hard link on a file system without them. It never truncates an existing `to`,
/// which could be a link to `from`.
fn copy_to_new_file(from: &Path, to: &Path) -> io::Result<()> {
    io::copy(&mut fs::File::open(from)?, &mut fs::File::create_new(to)?)?;
    Ok(())
}
