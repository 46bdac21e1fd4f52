//! Opens the database although the file of a closed run is missing, too short or damaged.
//!
//! RocksDB refuses to open with such a file, although no fetch reads through RocksDB. The file is
//! therefore *evicted*: it gets back its name in `runs/`, and is dropped from its column family.
//! Its intact blocks stay readable there until a repair replaces the run.
//!
//! **Invariant:** the new name is durable before RocksDB drops the file.

use crate::database::{Database, file_error};
use crate::file_table::{self, FileInfo, FileName, RUNS_DIR};
use crate::reader::FileReader;
use crate::{RocksSettings, descriptors, settings};
use millrace_storage::column_families::Error;
use millrace_storage::keys::RunId;
use millrace_storage::run_file::RunFileReader;
use rocksdb::Cache;
use std::fs::{self, File};
use std::io::ErrorKind;
use std::path::Path;

/// Opens the database in `path`, and also returns the runs that it had to evict.
pub(super) fn open(
    path: &Path,
    settings: &RocksSettings,
    cache: &Cache,
) -> Result<(Database, Vec<RunId>), Error> {
    let mut evicted = Vec::new();
    loop {
        let error = match Database::open(path, &settings::database(settings), descriptors(cache)) {
            Ok(database) => return Ok((database, evicted)),
            Err(error @ Error::Corrupt { .. }) => error,
            Err(error) => return Err(error),
        };

        // If no run is at fault, the damage is in the metadata rows or in RocksDB's manifest.
        let bad_files = find_bad_files(path, settings, cache).unwrap_or_default();
        if bad_files.is_empty() || bad_files.iter().any(|(id, _)| evicted.contains(id)) {
            return Err(error);
        }

        let options = settings::database_with_bad_files(settings);
        let database = Database::open(path, &options, descriptors(cache))?;
        for (id, file) in bad_files {
            let name = file.name.path(id);
            tracing::warn!(run = %id, file = %name.display(), "taking a damaged file out of RocksDB");
            evict(&database, id, file)?;
            evicted.push(id);
        }
    }
}

/// Returns the ingested files that have the wrong size, or a bad block among those that RocksDB
/// reads. Its own error names at most one file, and sometimes the wrong one. Changes nothing.
fn find_bad_files(
    path: &Path,
    settings: &RocksSettings,
    cache: &Cache,
) -> Result<Vec<(RunId, FileInfo)>, Error> {
    let options = settings::database_with_bad_files(settings);
    let database = Database::open_read_only(path, &options, descriptors(cache))?;

    let mut files = file_table::list_ingested(&database)?;
    files.retain(|(id, file)| {
        let path = path.join(file.name.path(*id));
        let len = fs::metadata(&path).map(|metadata| metadata.len());
        let verified = FileReader::open_path(path)
            .and_then(|reader| RunFileReader::new(Box::new(reader), *id).verify_end(file.bytes));
        len.ok() != Some(file.bytes) || matches!(verified, Err(Error::Corrupt { .. }))
    });
    Ok(files)
}

fn evict(database: &Database, id: RunId, file: FileInfo) -> Result<(), Error> {
    let root = database.db.path();
    let own_name = root.join(FileName::Own.path(id));
    match fs::hard_link(root.join(file.name.path(id)), &own_name) {
        // The file is missing, or has never lost its first name.
        Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::AlreadyExists) => {}
        linked => linked.map_err(|error| file_error(root, "link", &own_name, &error))?,
    }

    let dir = root.join(RUNS_DIR);
    let synced = File::open(&dir).and_then(|dir| dir.sync_all());
    synced.map_err(|error| file_error(root, "sync", &dir, &error))?;
    database.drop_runs(id, id)
}
