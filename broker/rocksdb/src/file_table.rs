//! The names and sizes of the runs' files, with one entry in memory for each file.
//!
//! A run's file is created in `runs/`. Ingestion makes a hard link with a name that only a listing
//! of all of RocksDB's files reveals. That listing is too slow for each ingestion on a large
//! broker, so the first name stays in use until enough files wait for it.

use crate::database::{Database, file_error};
use millrace_common::ports::RaftGroupId;
use millrace_storage::column_families::Error;
use millrace_storage::keys::{self, RunId, RunNumber};
use std::collections::BTreeMap;
use std::ops::Bound::Excluded;
use std::path::{Path, PathBuf};

/// The directory of the files that RocksDB does not have yet, inside the database directory.
pub(super) const RUNS_DIR: &str = "runs";

/// RocksDB's files are listed once one in this many has two names. The average cost of an ingestion
/// thus does not grow with the number of files.
const FILES_PER_LINKED_FILE: usize = 100;

/// The name under which a run's file is opened.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FileName {
    /// The file is only in `runs/`.
    Own,
    /// The file is in `runs/`, and RocksDB has it too.
    Linked,
    /// The file has only RocksDB's name, with this number.
    Ingested(u64),
}

impl FileName {
    /// Returns the file's path, relative to the database directory.
    pub fn path(self, id: RunId) -> PathBuf {
        match self {
            FileName::Own | FileName::Linked => {
                Path::new(RUNS_DIR).join(format!("{}-{}.sst", id.group.0, id.number.0))
            }
            FileName::Ingested(number) => format!("{number:06}.sst").into(),
        }
    }
}

#[derive(Clone, Copy)]
pub(super) struct FileInfo {
    pub name: FileName,
    pub bytes: u64,
}

#[derive(Default)]
pub(super) struct FileTable {
    files: BTreeMap<RunId, FileInfo>,
    total_bytes: u64,
    own_count: usize,
    linked_count: usize,
}

impl FileTable {
    /// Lists the files in `runs/`.
    pub fn list_own(database: &Database) -> Result<FileTable, Error> {
        let dir = database.db.path().join(RUNS_DIR);
        let list_error = |error| file_error(database.db.path(), "list", &dir, &error);

        let mut table = FileTable::default();
        for entry in std::fs::read_dir(&dir).map_err(list_error)? {
            let entry = entry.map_err(list_error)?;
            if let Some(id) = entry.file_name().to_str().and_then(parse_own_name) {
                let bytes = entry.metadata().map_or(0, |metadata| metadata.len());
                table.insert(id, FileName::Own, bytes);
            }
        }
        Ok(table)
    }

    /// Switches to RocksDB's names. Returns the runs whose names in `runs/` are no longer needed.
    pub fn adopt(&mut self, ingested: Vec<(RunId, FileInfo)>) -> Vec<RunId> {
        let mut renamed = Vec::new();
        for (id, file) in ingested {
            match self.get(id).map(|known| known.name) {
                Some(FileName::Ingested(_)) => continue,
                Some(FileName::Own | FileName::Linked) => renamed.push(id),
                None => {}
            }
            self.insert(id, file.name, file.bytes);
        }
        renamed
    }

    pub fn is_listing_due(&self) -> bool {
        self.linked_count > self.files.len() / FILES_PER_LINKED_FILE
    }

    pub fn get(&self, id: RunId) -> Option<FileInfo> {
        self.files.get(&id).copied()
    }

    pub fn ids(&self) -> Vec<RunId> {
        self.files.keys().copied().collect()
    }

    pub fn total_bytes(&self) -> u64 {
        self.total_bytes
    }

    pub fn count(&self) -> usize {
        self.files.len()
    }

    /// Returns the number of files that are not ingested.
    pub fn own_count(&self) -> usize {
        self.own_count
    }

    /// Returns whether `first < second` are runs of one group with no other file between them.
    pub fn are_neighbors(&self, first: RunId, second: RunId) -> bool {
        let mut between = self.files.range((Excluded(first), Excluded(second)));
        first.group == second.group && between.next().is_none()
    }

    pub fn insert(&mut self, id: RunId, name: FileName, bytes: u64) {
        self.remove(id);
        self.total_bytes += bytes;
        self.own_count += usize::from(name == FileName::Own);
        self.linked_count += usize::from(name == FileName::Linked);
        self.files.insert(id, FileInfo { name, bytes });
    }

    /// Records a file's new size, unless the file has been removed.
    pub fn resize(&mut self, id: RunId, bytes: u64) {
        if let Some(file) = self.get(id) {
            self.insert(id, file.name, bytes);
        }
    }

    pub fn remove(&mut self, id: RunId) {
        if let Some(file) = self.files.remove(&id) {
            self.total_bytes -= file.bytes;
            self.own_count -= usize::from(file.name == FileName::Own);
            self.linked_count -= usize::from(file.name == FileName::Linked);
        }
    }
}

/// Lists the files of the record column families, and identifies each by its first key.
pub(super) fn list_ingested(database: &Database) -> Result<Vec<(RunId, FileInfo)>, Error> {
    let mut files = database
        .db
        .live_files()
        .map_err(|error| database.error(error))?;
    files.retain(|file| file.column_family_name != crate::ROWS_FAMILY);

    let identified = files.into_iter().filter_map(|file| {
        let id = keys::parse_record(&file.start_key?)?.run;
        let number = file.name.trim_start_matches('/').strip_suffix(".sst")?;
        let name = FileName::Ingested(number.parse().ok()?);
        let bytes = file.size as u64;
        Some((id, FileInfo { name, bytes }))
    });
    Ok(identified.collect())
}

pub(super) fn parse_own_name(name: &str) -> Option<RunId> {
    let (group, number) = name.strip_suffix(".sst")?.split_once('-')?;
    Some(RunId {
        group: RaftGroupId(group.parse().ok()?),
        number: RunNumber(number.parse().ok()?),
    })
}
