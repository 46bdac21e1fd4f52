//! An in-memory fake of the column families that loses unsynced changes in a crash.
//!
//! It is deterministic: it has no clock or randomness, and the caller decides what survives a
//! crash. The files of runs have their real format. `faults.rs` has the controls for tests.

mod faults;
mod files;

use super::{ColumnFamilies, Error, RowChange, RunAppender, RunReader};
use crate::keys::RunId;
use bytes::Bytes;
use files::{FakeHandle, SharedFile};
use parking_lot::{Mutex, MutexGuard};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

const PATH: &str = "(in-memory fake)";

type Rows = BTreeMap<Vec<u8>, Bytes>;

/// A handle to fake column families. Clones share the same state. After
/// [`FakeColumnFamilies::crash`], only the returned handle works.
#[derive(Clone, Default)]
pub struct FakeColumnFamilies {
    state: Arc<Mutex<State>>,
    boot_id: u64,
}

#[derive(Default)]
struct State {
    boot_id: u64,
    rows: Rows,
    /// The rows as of the last flush, and the updates since then, oldest first.
    flushed: Rows,
    unflushed: Vec<Vec<RowChange>>,
    corrupt_rows: BTreeSet<Vec<u8>>,
    files: BTreeMap<RunId, SharedFile>,
    /// The files whose removal is not durable yet.
    removed_files: BTreeMap<RunId, SharedFile>,

    ops: u64,
    flushes: u64,
    read_bytes: u64,
    fail_after_ops: Option<u64>,
    is_full: bool,
    fails_flush: bool,
    after_file_sync: Option<Box<dyn FnOnce() + Send>>,
    before_flush: Option<Box<dyn FnOnce() + Send>>,
}

impl State {
    fn check_not_full(&self) -> Result<(), Error> {
        if self.is_full {
            return Err(Error::Full {
                path: PATH.into(),
                free_bytes: 0,
            });
        }
        Ok(())
    }

    fn checked_row(&self, key: &[u8], value: &Bytes) -> Result<Bytes, Error> {
        if self.corrupt_rows.contains(key) {
            return Err(corruption(format!("checksum mismatch at row {key:02x?}")));
        }
        Ok(value.clone())
    }

    fn file(&self, id: RunId) -> Result<SharedFile, Error> {
        let file = self.files.get(&id).cloned();
        file.ok_or_else(|| corruption(format!("the file of {id} is missing")))
    }
}

impl FakeColumnFamilies {
    pub fn new() -> FakeColumnFamilies {
        FakeColumnFamilies::default()
    }

    fn lock_if_running(&self) -> Result<MutexGuard<'_, State>, Error> {
        let state = self.state.lock();
        if state.boot_id != self.boot_id {
            return Err(io_error(
                "stale handle: the column families have been restarted",
            ));
        }
        if state.fail_after_ops.is_some_and(|ops| state.ops > ops) {
            return Err(io_error("simulated power failure"));
        }
        Ok(state)
    }

    fn begin_mutation(&self) -> Result<MutexGuard<'_, State>, Error> {
        self.lock_if_running()?.ops += 1;
        self.lock_if_running()
    }

    fn handle(&self, file: SharedFile, buffer: Vec<u8>) -> Box<FakeHandle> {
        let families = self.clone();
        Box::new(FakeHandle {
            families,
            file,
            buffer,
        })
    }
}

impl ColumnFamilies for FakeColumnFamilies {
    fn put(&self, changes: &[RowChange]) -> Result<(), Error> {
        let mut state = self.begin_mutation()?;
        state.check_not_full()?;

        apply(changes, &mut state.rows);
        for (key, _) in changes {
            state.corrupt_rows.remove(key);
        }
        state.unflushed.push(changes.to_vec());
        Ok(())
    }

    fn flush(&self) -> Result<(), Error> {
        let hook = self.state.lock().before_flush.take();
        if let Some(hook) = hook {
            hook();
        }

        let mut state = self.begin_mutation()?;
        if std::mem::take(&mut state.fails_flush) {
            return Err(io_error("injected flush failure"));
        }
        state.flushes += 1;
        for changes in std::mem::take(&mut state.unflushed) {
            apply(&changes, &mut state.flushed);
        }
        Ok(())
    }

    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Error> {
        let state = self.lock_if_running()?;
        let value = state.rows.get(key);
        value.map(|value| state.checked_row(key, value)).transpose()
    }

    fn scan(
        &self,
        from: &[u8],
        to: &[u8],
        _readahead_bytes: usize,
        visit: &mut dyn FnMut(&[u8], &[u8]) -> bool,
    ) -> Result<(), Error> {
        let state = self.lock_if_running()?;
        for (key, value) in state.rows.range(from.to_vec()..) {
            if key.as_slice() >= to || !visit(key, &state.checked_row(key, value)?) {
                break;
            }
        }
        Ok(())
    }

    fn append_to_run(
        &self,
        id: RunId,
        committed_len: u64,
        position: u64,
    ) -> Result<Box<dyn RunAppender + '_>, Error> {
        let mut state = self.begin_mutation()?;
        state.check_not_full()?;
        if committed_len == 0 {
            let existing = state.files.insert(id, SharedFile::default());
            assert!(existing.is_none(), "a new run has an unused number");
        }

        let file = state.file(id)?;
        file.lock().truncate(id, committed_len)?;
        Ok(self.handle(file, vec![0; (position - committed_len) as usize]))
    }

    fn truncate_run(&self, id: RunId, committed_len: u64) -> Result<(), Error> {
        let file = self.lock_if_running()?.file(id)?;
        file.lock().truncate(id, committed_len)
    }

    fn sync_run_names(&self) -> Result<(), Error> {
        let mut state = self.begin_mutation()?;
        state.removed_files.clear();
        for file in state.files.values() {
            file.lock().has_durable_name = true;
        }
        Ok(())
    }

    fn ingest_runs(&self, ids: &[RunId]) -> Result<(), Error> {
        for id in ids {
            let file = self.lock_if_running()?.files.get(id).cloned();
            if let Some(file) = file.filter(|file| !file.lock().is_ingested) {
                self.begin_mutation()?.check_not_full()?;
                file.lock().is_ingested = true;
            }
        }
        Ok(())
    }

    fn remove_runs(&self, ids: &[RunId]) -> Result<(), Error> {
        for id in ids {
            let mut state = self.begin_mutation()?;
            let removed = state.files.remove_entry(id);
            state.removed_files.extend(removed);
        }
        Ok(())
    }

    fn list_runs(&self) -> Vec<RunId> {
        self.state.lock().files.keys().copied().collect()
    }

    fn read_run(&self, id: RunId) -> Result<Box<dyn RunReader>, Error> {
        let file = self.lock_if_running()?.file(id)?;
        Ok(self.handle(file, Vec::new()))
    }

    fn lease_run(&self, id: RunId, _range: Range<u64>) -> Option<Box<dyn RunReader>> {
        self.read_run(id).ok()
    }

    fn disk_bytes(&self) -> Result<u64, Error> {
        let state = self.lock_if_running()?;
        let rows = state
            .rows
            .iter()
            .map(|(key, value)| key.len() + value.len());
        let files = state.files.values().map(|file| file.lock().data.len());
        Ok(rows.chain(files).sum::<usize>() as u64)
    }
}

fn apply(changes: &[RowChange], rows: &mut Rows) {
    for (key, value) in changes {
        match value {
            Some(value) => rows.insert(key.clone(), Bytes::copy_from_slice(value)),
            None => rows.remove(key),
        };
    }
}

fn io_error(reason: &str) -> Error {
    Error::Io {
        path: PATH.into(),
        reason: reason.into(),
    }
}

fn corruption(reason: impl Into<String>) -> Error {
    Error::Corrupt {
        path: PATH.into(),
        reason: reason.into(),
    }
}
