//! Read-only access to a log directory, for tools. The broker may be running or stopped. Nothing is
//! locked, repaired or modified.
//!
//! With a running broker, the view contains what was flushed when it was opened. The broker may
//! later delete files, in which case reads return an error.

use crate::database::Database;
use crate::file_table::{self, FileTable};
use crate::reader::FileReader;
use crate::{RocksSettings, descriptors, settings};
use bytes::Bytes;
use millrace_common::ids::Offset;
use millrace_common::ports::RaftGroupId;
use millrace_storage::column_families;
use millrace_storage::log::inspect::open_reader;
pub use millrace_storage::log::inspect::{Corruption, OpenError, SegmentFile, SegmentFindings};
use millrace_storage::rows::{GroupRow, SealedRun, decode_replay_start};
use millrace_storage::run_file::RunFileReader;
use millrace_storage::{Error, indexed, keys};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};

const READAHEAD_BYTES: usize = 1 << 20;

/// A log directory opened for inspection.
pub struct ReadOnlyLogDir {
    path: PathBuf,
    database: Database,
    files: Mutex<FileTable>,
    pub groups: BTreeMap<RaftGroupId, GroupRow>,
    /// The sealed runs of each group, oldest first.
    pub runs: BTreeMap<RaftGroupId, Vec<SealedRun>>,
    /// A description of each metadata row that could not be decoded.
    pub corrupt_rows: Vec<String>,
    replay_start: u64,
}

/// Receives a sealed entry's group, base offset and record batches. Returns false to stop the scan.
pub type EntryVisitor<'a> = &'a mut dyn FnMut(RaftGroupId, Offset, Bytes) -> bool;

impl ReadOnlyLogDir {
    /// Returns true if `path` has the layout of a log directory.
    pub fn is_log_dir(path: &Path) -> bool {
        path.join("log").is_dir() && path.join("families").is_dir()
    }

    pub fn open(path: &Path) -> Result<ReadOnlyLogDir, column_families::Error> {
        let settings = RocksSettings::default();
        let families = descriptors(&settings::cache(&settings));
        let database = Database::open_read_only(
            &path.join("families"),
            &settings::database_with_bad_files(&settings),
            families,
        )?;
        let mut files = FileTable::list_own(&database)?;
        files.adopt(file_table::list_ingested(&database)?);

        let mut directory = ReadOnlyLogDir {
            path: path.to_owned(),
            database,
            files: Mutex::new(files),
            groups: BTreeMap::new(),
            runs: BTreeMap::new(),
            corrupt_rows: Vec::new(),
            replay_start: 0,
        };
        directory.read_rows()?;
        Ok(directory)
    }

    fn read_rows(&mut self) -> Result<(), column_families::Error> {
        let groups = &mut self.groups;
        let runs = &mut self.runs;
        let corrupt = &mut self.corrupt_rows;
        let (from, to) = keys::groups();
        self.database
            .scan_rows(&from, &to, READAHEAD_BYTES, &mut |key, value| {
                match (keys::parse_group(key), GroupRow::decode(value)) {
                    (Some(id), Ok(row)) => drop(groups.insert(id, row)),
                    (Some(id), Err(error)) => corrupt.push(format!("row of group {id}: {error}")),
                    (None, _) => corrupt.push(format!("malformed group row key {key:02x?}")),
                }
                true
            })?;

        let (from, to) = keys::runs();
        self.database
            .scan_rows(&from, &to, READAHEAD_BYTES, &mut |key, value| {
                match (keys::parse_run(key), SealedRun::decode(value)) {
                    (Some(key), Ok(run)) => runs.entry(key.group).or_default().push(run),
                    (Some(id), Err(error)) => corrupt.push(format!("row of {id}: {error}")),
                    (None, _) => corrupt.push(format!("malformed run row key {key:02x?}")),
                }
                true
            })?;

        let replay_start = self.database.get_row(keys::REPLAY_START_KEY)?;
        self.replay_start = replay_start.map_or(0, |row| decode_replay_start(&row));
        for runs in runs.values_mut() {
            runs.sort_by_key(|run| run.base_offset);
        }
        Ok(())
    }

    /// Returns the paths of the log segments, oldest first.
    pub fn segments(&self) -> io::Result<Vec<PathBuf>> {
        let mut found = Vec::new();
        for entry in std::fs::read_dir(self.path.join("log"))? {
            let path = entry?.path();
            if path.extension().is_some_and(|extension| extension == "log") {
                found.push(path);
            }
        }
        // Segment numbers are zero-padded, so the names sort in numeric order.
        found.sort();
        Ok(found)
    }

    /// Like [`ReadOnlyLogDir::segments`], without those that only indexed runs need.
    pub fn replayed_segments(&self) -> io::Result<Vec<PathBuf>> {
        let number = |path: &PathBuf| path.file_stem()?.to_str()?.parse::<u64>().ok();
        let mut found = self.segments()?;
        found.retain(|path| number(path).is_none_or(|number| number >= self.replay_start));
        Ok(found)
    }

    /// Visits the entries of a run until `visit` returns false.
    pub fn scan_run(
        &self,
        group: RaftGroupId,
        run: &SealedRun,
        visit: EntryVisitor<'_>,
    ) -> Result<(), Error> {
        if let Some(file) = run.file() {
            let id = run.id(group);
            let reader = FileReader::open(self.database.db.path(), &self.files, id)?;
            let mut visit = |base, data: &[u8]| visit(group, base, Bytes::copy_from_slice(data));
            RunFileReader::new(Box::new(reader), id)
                .scan(file, Offset(0), READAHEAD_BYTES, &mut visit)
                .map_err(|error| error.cause)?;
        } else if let Some(index) = run.index_location() {
            let segments = index.first_segment..=index.record.position.segment;
            let (reader, unopened) = open_reader(&self.path.join("log"), segments);
            let mut visit = |base, data| visit(group, base, data);
            let scanned = indexed::scan_intact(&reader, group, run, &mut visit);
            unopened.map_or(scanned, |error| Err(error.into()))?;
        }
        Ok(())
    }

    /// Returns the run whose records are in an SST file under `families/`, if there is one.
    pub fn run_of_file(&self, path: &Path) -> Option<(RaftGroupId, &SealedRun)> {
        let files = self.files.lock();
        let has_path = |id: &keys::RunId| {
            files
                .get(*id)
                .is_some_and(|file| path.ends_with(file.name.path(*id)))
        };
        let id = file_table::parse_own_name(path.file_name()?.to_str()?)
            .or_else(|| files.ids().into_iter().find(has_path))?;

        let mut runs = self.runs.get(&id.group)?.iter();
        Some((id.group, runs.find(|run| run.number == id.number)?))
    }
}
