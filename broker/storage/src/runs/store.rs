//! Access to the records of sealed runs, wherever they are, and the numbering of new runs.

use crate::column_families::{self, ColumnFamilies};
use crate::damage::{Damage, DamagedRuns};
use crate::error::Error;
use crate::indexed;
use crate::keys::{RunId, RunNumber};
use crate::log::{self, LogReader};
use crate::log_dir::GroupStorage;
use crate::rows::{Placement, SealedRun};
use crate::run_file::RunFileReader;
use millrace_common::ids::Offset;
use millrace_common::ports::RaftGroupId;
use parking_lot::Mutex;
use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

/// The files of runs, and the shared log for the records of indexed runs.
pub struct RunStore {
    pub(crate) files: Arc<dyn ColumnFamilies>,
    /// Set once the shared log is open, before any read.
    log_reader: Arc<OnceLock<LogReader>>,
    last_number: AtomicU64,
    /// The new files whose rows may still be committed. A sweep must not take them for orphans.
    pub(super) uncommitted: Mutex<BTreeSet<RunId>>,
    pub(crate) damaged: DamagedRuns,
}

impl RunStore {
    /// `last_in_rows` is the highest run number in the metadata rows.
    pub(crate) fn new(
        files: Arc<dyn ColumnFamilies>,
        log_reader: Arc<OnceLock<LogReader>>,
        last_in_rows: RunNumber,
    ) -> RunStore {
        let numbers = files.list_runs().into_iter().map(|id| id.number);
        RunStore {
            last_number: numbers.fold(last_in_rows, RunNumber::max).0.into(),
            files,
            log_reader,
            uncommitted: Mutex::default(),
            damaged: DamagedRuns::default(),
        }
    }

    /// Returns a number that no row or file in the log directory has.
    pub(crate) fn new_number(&self) -> RunNumber {
        RunNumber(self.last_number.fetch_add(1, Ordering::Relaxed) + 1)
    }

    /// Visits the entries of one run in order, until `visit` returns false.
    pub fn scan(
        &self,
        group: RaftGroupId,
        run: &SealedRun,
        visit: &mut dyn FnMut(Offset, &[u8]) -> bool,
    ) -> Result<(), Error> {
        self.scan_from(group, run, run.base_offset, 1 << 20, visit)
    }

    /// Like [`RunStore::scan`], but starts with the entry that contains `from`. If `from` is in a
    /// gap, the entry before it may come first.
    pub(crate) fn scan_from(
        &self,
        group: RaftGroupId,
        run: &SealedRun,
        from: Offset,
        readahead_bytes: usize,
        visit: &mut dyn FnMut(Offset, &[u8]) -> bool,
    ) -> Result<(), Error> {
        let id = run.id(group);
        let rest = from.max(run.base_offset)..run.next_offset;
        match &run.placement {
            Placement::Open(file) | Placement::Closed(file) => {
                let reader = self
                    .open(id)
                    .map_err(|error| self.classify(id, rest, error))?;
                let scanned = reader.scan(file, from, readahead_bytes, visit);
                scanned.map_err(|error| {
                    let offsets = error.offsets.start..error.offsets.end.min(run.next_offset);
                    self.classify(id, offsets, error.cause.into())
                })
            }
            Placement::Indexed(_) => indexed::scan(self, group, run, from, readahead_bytes, visit),
            Placement::Empty => Ok(()),
        }
    }

    /// Converts a failed read of `offsets` in the run `id`. If the stored bytes are bad, the run is
    /// recorded as damaged, and the result is an [`Error::Damaged`].
    pub(crate) fn classify(&self, id: RunId, offsets: Range<Offset>, error: Error) -> Error {
        let (Error::ColumnFamilies(column_families::Error::Corrupt { .. })
        | Error::Log(log::Error::Corrupt { .. })) = error
        else {
            return error;
        };

        let reason = error.to_string();
        let damage = Damage { offsets, reason };
        self.damaged.insert(id, &damage);
        Error::Damaged(Box::new(damage))
    }

    pub(crate) fn open(&self, id: RunId) -> Result<RunFileReader, Error> {
        Ok(RunFileReader::new(self.files.read_run(id)?, id))
    }

    pub(crate) fn log_reader(&self) -> &LogReader {
        let reader = self.log_reader.get();
        reader.expect("the shared log is opened before any read")
    }

    /// Ingests the files of runs whose rows now say that they are closed. A failure does not undo
    /// that commit: the runs stay readable, and the next sweep retries. Damaged runs are skipped.
    pub(crate) fn ingest(&self, closed: &[RunId]) {
        let mut intact = closed.to_vec();
        intact.retain(|id| !self.damaged.contains(*id));
        if let Err(error) = self.files.ingest_runs(&intact) {
            tracing::warn!(%error, "cannot ingest closed runs; will retry");
        }
    }

    /// Removes the files of runs whose rows were deleted. After a failure, the next sweep retries.
    pub(crate) fn remove(&self, removed: &[RunId]) {
        if let Err(error) = self.files.remove_runs(removed) {
            tracing::warn!(%error, "cannot remove the files of deleted runs; will retry");
        }
    }

    /// Cuts the files of a group's open runs to their committed lengths. A file that is missing or
    /// shorter is recorded as damaged. No append may be in progress.
    pub(crate) fn truncate_open_runs(&self, group: &GroupStorage) -> Result<(), Error> {
        for run in group.runs().open() {
            let id = run.id(group.id());
            let committed_len = run.file().map_or(0, |file| file.len);
            match self.files.truncate_run(id, committed_len) {
                Err(error @ column_families::Error::Corrupt { .. }) => {
                    self.damaged.insert(id, &error);
                }
                result => result?,
            }
        }
        Ok(())
    }

    /// Returns the total size of the runs' files and the metadata rows.
    pub fn disk_bytes(&self) -> Result<u64, Error> {
        Ok(self.files.disk_bytes()?)
    }
}
