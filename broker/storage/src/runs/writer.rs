//! The one writer of runs, for sealing, copying out, imports, moves and rewrites.

use super::{close, sweep};
use crate::column_families::RunAppender;
use crate::error::Error;
use crate::keys::{RunId, RunNumber};
use crate::log_dir::{GroupStorage, LogDir};
use crate::parallel;
use crate::rows::{Placement, SealedRun};
use crate::run_file::{RunFile, RunFileBuilder};
use millrace_common::ids::Offset;
use millrace_common::ports::RaftGroupId;
use millrace_wire::batch::headers;
use parking_lot::Mutex;

/// Files are synced once this many are written, so that they share a commit of the file system's
/// journal. Each holds a descriptor until then.
const MAX_UNSYNCED_FILES: usize = 64;

/// The files that are written for one row update, possibly by several threads. Dropping it removes
/// the new files that got no row, so the rows must not be locked then.
pub(crate) struct FileBatch<'a> {
    log_dir: &'a LogDir,
    created: Mutex<Vec<RunId>>,
    unsynced: Mutex<Vec<Box<dyn RunAppender + 'a>>>,
    /// The first failed sync. It fails the whole batch, whichever writer has seen it.
    sync_error: Mutex<Option<Error>>,
}

impl<'a> FileBatch<'a> {
    /// The caller already holds the run locks of the groups whose open runs it will continue.
    pub fn begin(log_dir: &'a LogDir) -> Result<FileBatch<'a>, Error> {
        // Locking the rows completes the rollback of a failed update. Until then, a crash could
        // bring back rows that refer to the bytes that this batch overwrites.
        drop(log_dir.rows.lock()?);
        Ok(FileBatch {
            log_dir,
            created: Mutex::default(),
            unsynced: Mutex::default(),
            sync_error: Mutex::default(),
        })
    }

    /// Makes the output of all finished writers durable.
    pub fn sync(&self) -> Result<(), Error> {
        self.sync_contents()?;
        if !self.created.lock().is_empty() {
            self.log_dir.runs.files.sync_run_names()?;
        }
        Ok(())
    }

    fn sync_contents(&self) -> Result<(), Error> {
        let files = std::mem::take(&mut *self.unsynced.lock());
        let threads = self.log_dir.options.seal_files;
        if let Err(error) = parallel::map("seal", threads, files, |mut file| file.sync()) {
            self.sync_error.lock().get_or_insert(error.into());
        }
        self.sync_error.lock().clone().map_or(Ok(()), Err)
    }

    fn add_unsynced(&self, file: Box<dyn RunAppender + 'a>) -> Result<(), Error> {
        let mut unsynced = self.unsynced.lock();
        unsynced.push(file);
        if unsynced.len() < MAX_UNSYNCED_FILES {
            return Ok(());
        }

        drop(unsynced);
        self.sync_contents()
    }

    fn new_file(&self, group: RaftGroupId) -> RunId {
        let store = &self.log_dir.runs;
        let number = store.new_number();
        let id = RunId { group, number };
        store.uncommitted.lock().insert(id);
        self.created.lock().push(id);
        id
    }
}

impl Drop for FileBatch<'_> {
    fn drop(&mut self) {
        let created = std::mem::take(self.created.get_mut());
        for id in &created {
            self.log_dir.runs.uncommitted.lock().remove(id);
        }

        // The failure that left the files has been reported, and the next sweep retries.
        let _ = sweep::remove_orphans(self.log_dir, created);
    }
}

/// The state in which a [`RunWriter`] leaves its last run.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum RunEnd {
    Open,
    Closed,
}

/// Writes one group's consecutive entries, and starts a new run whenever one is full. The runs
/// cover their offsets without a gap, even where log compaction has removed entries.
pub(crate) struct RunWriter<'a, 'b> {
    batch: &'b FileBatch<'a>,
    group: RaftGroupId,
    max_bytes: u64,
    /// The run is closed before this writer's first entry, if that has at least this timestamp.
    close_at_ms: Option<i64>,
    /// The base offset of `current`, or of the next run.
    base_offset: Offset,
    current: Option<UnfinishedRun<'a>>,
    finished: Vec<SealedRun>,
}

struct UnfinishedRun<'a> {
    number: RunNumber,
    bytes: u64,
    builder: RunFileBuilder<'a>,
}

impl<'a, 'b> RunWriter<'a, 'b> {
    /// Starts new runs of at most `max_bytes` at `base_offset`.
    pub fn new(
        batch: &'b FileBatch<'a>,
        group: RaftGroupId,
        base_offset: Offset,
        max_bytes: u64,
    ) -> Self {
        RunWriter {
            batch,
            group,
            max_bytes,
            close_at_ms: None,
            base_offset,
            current: None,
            finished: Vec::new(),
        }
    }

    /// Continues `run` with about `expected_bytes` and no limit, or follows it if it is not open.
    pub fn after(
        batch: &'b FileBatch<'a>,
        group: RaftGroupId,
        run: &SealedRun,
        expected_bytes: u64,
    ) -> Result<Self, Error> {
        let Placement::Open(file) = &run.placement else {
            return Ok(RunWriter::new(batch, group, run.next_offset, u64::MAX));
        };

        let store = &batch.log_dir.runs;
        let id = run.id(group);
        let builder = RunFileBuilder::open(&*store.files, id, file.clone(), expected_bytes)
            .map_err(|error| store.classify(id, run.base_offset..run.next_offset, error.into()))?;

        let mut writer = RunWriter::new(batch, group, run.base_offset, u64::MAX);
        writer.current = Some(UnfinishedRun {
            number: run.number,
            bytes: run.bytes,
            builder,
        });
        Ok(writer)
    }

    /// Prepares to add about `expected_bytes` at `offset`, within the group's limits. It continues
    /// an open run that ends there, unless that run is damaged. The group's run lock must be held.
    pub fn at(
        batch: &'b FileBatch<'a>,
        group: &GroupStorage,
        offset: Offset,
        expected_bytes: u64,
    ) -> Result<Self, Error> {
        let id = group.id();
        let options = &batch.log_dir.options;
        let max_bytes = close::max_run_bytes(options, group);
        let previous = group.sealed.lock().runs.below(offset).last().cloned();
        let damaged = &batch.log_dir.runs.damaged;
        let can_continue =
            |run: &SealedRun| run.next_offset == offset && !damaged.contains(run.id(id));
        let Some(previous) = previous.filter(can_continue) else {
            return Ok(RunWriter::new(batch, id, offset, max_bytes));
        };

        Ok(RunWriter {
            max_bytes,
            close_at_ms: close::end_of_span_ms(options, group, &previous),
            ..RunWriter::after(batch, id, &previous, expected_bytes)?
        })
    }

    /// Adds an entry, unless it has no batches.
    pub fn push(&mut self, base: Offset, batches: &[u8]) -> Result<(), Error> {
        if batches.is_empty() {
            return Ok(());
        }

        // Only the first entry can end a run by its time. Otherwise a producer's timestamps could
        // create a file for each batch.
        let bytes = batches.len() as u64;
        let is_late = self.close_at_ms.take().is_some_and(|close_at_ms| {
            headers(batches).any(|header| header.max_timestamp_ms >= close_at_ms)
        });
        let is_complete =
            |run: &mut UnfinishedRun<'_>| is_late || run.bytes + bytes > self.max_bytes;
        if let Some(run) = self.current.take_if(is_complete) {
            self.finish_run(run, base, RunEnd::Closed)?;
        }

        let run = match self.current {
            Some(ref mut run) => run,
            None => self.current.insert(self.start_run()?),
        };
        run.bytes += bytes;
        Ok(run.builder.push(base, batches)?)
    }

    /// Ends the last run at `next_offset`. Returns the new state of every run that was written.
    pub fn finish(mut self, next_offset: Offset, end: RunEnd) -> Result<Vec<SealedRun>, Error> {
        match self.current.take() {
            Some(run) => self.finish_run(run, next_offset, end)?,
            None => self.finished.push(SealedRun {
                number: self.batch.log_dir.runs.new_number(),
                base_offset: self.base_offset,
                next_offset,
                bytes: 0,
                max_timestamp_ms: -1,
                placement: Placement::Empty,
            }),
        }
        Ok(self.finished)
    }

    fn start_run(&self) -> Result<UnfinishedRun<'a>, Error> {
        let id = self.batch.new_file(self.group);
        let files = &*self.batch.log_dir.runs.files;
        Ok(UnfinishedRun {
            number: id.number,
            bytes: 0,
            builder: RunFileBuilder::open(files, id, RunFile::default(), 0)?,
        })
    }

    fn finish_run(
        &mut self,
        run: UnfinishedRun<'a>,
        next_offset: Offset,
        end: RunEnd,
    ) -> Result<(), Error> {
        let id = RunId {
            group: self.group,
            number: run.number,
        };
        let written = match end {
            RunEnd::Open => run.builder.finish(),
            // Closing reads the index pages of earlier appends, which may be damaged.
            RunEnd::Closed => run.builder.close(),
        };
        let store = &self.batch.log_dir.runs;
        let written = written
            .map_err(|error| store.classify(id, self.base_offset..next_offset, error.into()))?;
        self.batch
            .log_dir
            .counters
            .wrote_to_run(written.appended_bytes);

        self.finished.push(SealedRun {
            number: run.number,
            base_offset: self.base_offset,
            next_offset,
            bytes: run.bytes,
            max_timestamp_ms: written.max_timestamp_ms,
            placement: match end {
                RunEnd::Open => Placement::Open(written.file),
                RunEnd::Closed => Placement::Closed(written.file),
            },
        });
        self.base_offset = next_offset;
        self.batch.add_unsynced(written.appender)
    }
}
