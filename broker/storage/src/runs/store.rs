//! Access to the records of sealed runs, wherever they are, and the numbering of new runs.

use crate::column_families::ColumnFamilies;
use crate::error::Error;
use crate::indexed;
use crate::keys::{RunId, RunNumber};
use crate::log::LogReader;
use crate::log_dir::GroupStorage;
use crate::rows::{Placement, SealedRun};
use crate::run_file::RunFileReader;
use millrace_common::ids::Offset;
use millrace_common::ports::RaftGroupId;
use parking_lot::Mutex;
use std::collections::BTreeSet;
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
        match &run.placement {
            Placement::Open(file) | Placement::Closed(file) => {
                let reader = self.open(run.id(group))?;
                Ok(reader.scan(file, from, readahead_bytes, visit)?)
            }
            Placement::Indexed(_) => indexed::scan(self.log_reader(), group, run, from, visit),
            Placement::Empty => Ok(()),
        }
    }

    pub(crate) fn open(&self, id: RunId) -> Result<RunFileReader, Error> {
        Ok(RunFileReader::new(self.files.read_run(id)?, id))
    }

    pub(crate) fn log_reader(&self) -> &LogReader {
        let reader = self.log_reader.get();
        reader.expect("the shared log is opened before any read")
    }

    /// Ingests the files of runs whose rows now say that they are closed. A failure does not undo
    /// that commit: the runs stay readable, and the next sweep retries.
    pub(crate) fn ingest(&self, closed: &[RunId]) {
        if let Err(error) = self.files.ingest_runs(closed) {
            tracing::warn!(%error, "cannot ingest closed runs; will retry");
        }
    }

    /// Removes the files of runs whose rows were deleted. After a failure, the next sweep retries.
    pub(crate) fn remove(&self, removed: &[RunId]) {
        if let Err(error) = self.files.remove_runs(removed) {
            tracing::warn!(%error, "cannot remove the files of deleted runs; will retry");
        }
    }

    /// Cuts the files of a group's open runs to their committed lengths. Fails if a file is missing
    /// or shorter. No append may be in progress.
    pub(crate) fn truncate_open_runs(&self, group: &GroupStorage) -> Result<(), Error> {
        for run in group.runs().open() {
            if let Some(file) = run.file() {
                self.files.truncate_run(run.id(group.id()), file.len)?;
            }
        }
        Ok(())
    }

    /// Returns the total size of the runs' files and the metadata rows.
    pub fn disk_bytes(&self) -> Result<u64, Error> {
        Ok(self.files.disk_bytes()?)
    }
}
