//! Read-only access to a log directory, for tools. The broker may be running or stopped. Nothing is
//! locked, repaired or modified.
//!
//! With a running broker, the view contains what was flushed when it was opened. The broker may
//! later delete files, in which case reads return an error.

use crate::{ReadOnlyColumnFamilies, SstFileInfo};
use bytes::Bytes;
use millrace_common::ids::Offset;
use millrace_common::ports::RaftGroupId;
use millrace_storage::column_families::{self, ColumnFamily};
use millrace_storage::log::inspect::open_reader;
pub use millrace_storage::log::inspect::{Corruption, OpenError, SegmentFile, SegmentFindings};
use millrace_storage::rows::{GroupRow, SealedRun, decode_replay_start};
use millrace_storage::{Error, indexed, keys};
use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};

/// A log directory opened for inspection.
pub struct ReadOnlyLogDir {
    path: PathBuf,
    column_families: ReadOnlyColumnFamilies,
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
        let column_families = ReadOnlyColumnFamilies::open(&path.join("families"))?;
        let mut directory = ReadOnlyLogDir {
            path: path.to_owned(),
            column_families,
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
        let rows = ColumnFamily::Rows;
        self.column_families
            .scan(rows, &from, &to, &mut |key, value| {
                match (keys::parse_group(key), GroupRow::decode(value)) {
                    (Some(id), Ok(row)) => drop(groups.insert(id, row)),
                    (Some(id), Err(error)) => corrupt.push(format!("row of group {id}: {error}")),
                    (None, _) => corrupt.push(format!("malformed group row key {key:02x?}")),
                }
                true
            })?;
        let (from, to) = keys::runs();
        self.column_families
            .scan(rows, &from, &to, &mut |key, value| {
                match (keys::parse_run(key), SealedRun::decode(value)) {
                    (Some(key), Ok(run)) => runs.entry(key.group).or_default().push(run),
                    (Some(keys::RecordKey { group, base, .. }), Err(error)) => {
                        corrupt.push(format!(
                            "run row of group {group} at offset {base}: {error}"
                        ));
                    }
                    (None, _) => corrupt.push(format!("malformed run row key {key:02x?}")),
                }
                true
            })?;
        let from = keys::REPLAY_START_KEY;
        let replay_start = &mut self.replay_start;
        self.column_families
            .scan(rows, from, &[from, &[0]].concat(), &mut |_, value| {
                *replay_start = decode_replay_start(value);
                false
            })?;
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
        if let Some(family) = keys::column_family(group, run) {
            let (from, to) = keys::record_range(group, run);
            self.scan_records(family, &from, &to, visit)?;
        } else if let Some(index) = run.index_location() {
            let segments = index.first_segment..=index.record.position.segment;
            let (reader, unopened) = open_reader(&self.path.join("log"), segments);
            let mut visit = |base, data| visit(group, base, data);
            let scanned = indexed::scan_intact(&reader, group, run, &mut visit);
            unopened.map_or(scanned, |error| Err(error.into()))?;
        }
        Ok(())
    }

    /// Describes an SST file under `families/`. Returns `None` if the file does not belong to the
    /// database.
    pub fn table(&self, file: &Path) -> Result<Option<SstFileInfo>, column_families::Error> {
        let relative = file.strip_prefix(self.path.join("families"));
        let parts: Vec<&str> = relative.map_or(Vec::new(), |relative| {
            relative.iter().filter_map(|part| part.to_str()).collect()
        });
        match parts[..] {
            [file] => self.column_families.table(None, file),
            [subdir, file] => {
                let number = subdir.strip_prefix("packed-");
                match number.and_then(|number| number.parse().ok()) {
                    Some(number) => self.column_families.table(Some(number), file),
                    None => Ok(None),
                }
            }
            _ => Ok(None),
        }
    }

    /// Visits the entries of an SST file until `visit` returns false. Skips entries that were
    /// dropped after the file was written.
    pub fn scan_table(
        &self,
        table: &SstFileInfo,
        visit: EntryVisitor<'_>,
    ) -> Result<(), column_families::Error> {
        let end_key = [&table.last_key[..], &[0]].concat();
        self.scan_records(table.family, &table.first_key, &end_key, visit)
    }

    fn scan_records(
        &self,
        family: ColumnFamily,
        from: &[u8],
        to: &[u8],
        visit: EntryVisitor<'_>,
    ) -> Result<(), column_families::Error> {
        self.column_families.scan(
            family,
            from,
            to,
            &mut |key, value| match keys::parse_record(key) {
                Some(key) => visit(key.group, key.base, Bytes::copy_from_slice(value)),
                None => true,
            },
        )
    }
}
