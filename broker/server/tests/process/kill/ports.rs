//! Wrappers around the real disk and column families that abort the process at a chosen operation.

use bytes::Bytes;
use millrace_rocksdb::RocksColumnFamilies;
use millrace_storage::column_families::{ColumnFamilies, Error, RowChange, RunAppender, RunReader};
use millrace_storage::disk::{Disk, DiskFile, OsDisk};
use millrace_storage::keys::RunId;
use parking_lot::Mutex;
use std::io;
use std::ops::Range;
use std::sync::Arc;

/// Counts the operations that modify the disk, and aborts at the chosen one.
#[derive(Clone, Default)]
pub struct CrashInjector(Arc<Mutex<InjectorState>>);

#[derive(Default)]
struct InjectorState {
    operations: Vec<&'static str>,
    crash_at: Option<usize>,
    /// Whether the write at the crash point is half completed.
    torn: bool,
}

impl CrashInjector {
    pub fn new(crash_at: Option<usize>, torn: bool) -> CrashInjector {
        CrashInjector(Arc::new(Mutex::new(InjectorState {
            operations: Vec::new(),
            crash_at,
            torn,
        })))
    }

    pub fn operations(&self) -> Vec<&'static str> {
        self.0.lock().operations.clone()
    }

    /// Records an operation, or aborts if it is the crash point. For a torn crash, runs `half`
    /// first.
    fn tearable_operation(&self, operation: &'static str, half: impl FnOnce() -> io::Result<()>) {
        let mut state = self.0.lock();
        if state.crash_at == Some(state.operations.len()) {
            if state.torn {
                half().expect("the partial write succeeds");
            }
            std::process::abort();
        }
        state.operations.push(operation);
    }

    fn atomic_operation(&self, operation: &'static str) {
        self.tearable_operation(operation, || Ok(()));
    }
}

pub struct CrashingDisk(pub OsDisk, pub CrashInjector);

struct CrashingFile(Arc<dyn DiskFile>, CrashInjector);

impl CrashingDisk {
    fn wrap_file(&self, file: Arc<dyn DiskFile>) -> Arc<dyn DiskFile> {
        Arc::new(CrashingFile(file, self.1.clone()))
    }
}

impl Disk for CrashingDisk {
    fn list(&self) -> io::Result<Vec<String>> {
        self.0.list()
    }

    fn open(&self, name: &str) -> io::Result<Arc<dyn DiskFile>> {
        self.0.open(name).map(|file| self.wrap_file(file))
    }

    fn create(&self, name: &str, len: u64) -> io::Result<Arc<dyn DiskFile>> {
        self.1
            .tearable_operation("create", || self.0.create(name, len / 2).map(drop));
        self.0.create(name, len).map(|file| self.wrap_file(file))
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        self.1.atomic_operation("rename");
        self.0.rename(from, to)
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        self.1.atomic_operation("remove");
        self.0.remove(name)
    }

    fn free_bytes(&self) -> io::Result<u64> {
        self.0.free_bytes()
    }
}

impl DiskFile for CrashingFile {
    fn len(&self) -> io::Result<u64> {
        self.0.len()
    }

    fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        let half = &bytes[..bytes.len() / 2];
        self.1
            .tearable_operation("write", || self.0.write_at(half, offset));
        self.0.write_at(bytes, offset)
    }

    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()> {
        self.0.read_at(buffer, offset)
    }

    fn sync(&self) -> io::Result<()> {
        self.1.atomic_operation("sync");
        self.0.sync()
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.1.atomic_operation("set_len");
        self.0.set_len(len)
    }
}

pub struct CrashingColumnFamilies(pub RocksColumnFamilies, pub CrashInjector);

impl ColumnFamilies for CrashingColumnFamilies {
    fn put(&self, changes: &[RowChange]) -> Result<(), Error> {
        self.1.atomic_operation("put");
        self.0.put(changes)
    }

    fn flush(&self) -> Result<(), Error> {
        self.1.atomic_operation("flush");
        self.0.flush()
    }

    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Error> {
        self.0.get(key)
    }

    fn scan(
        &self,
        from: &[u8],
        to: &[u8],
        readahead_bytes: usize,
        visit: &mut dyn FnMut(&[u8], &[u8]) -> bool,
    ) -> Result<(), Error> {
        self.0.scan(from, to, readahead_bytes, visit)
    }

    fn append_to_run(
        &self,
        id: RunId,
        committed_len: u64,
        position: u64,
    ) -> Result<Box<dyn RunAppender + '_>, Error> {
        self.1.atomic_operation("open_run");
        Ok(Box::new(CrashingAppender {
            file: self.0.append_to_run(id, committed_len, position)?,
            buffer: Vec::new(),
            injector: &self.1,
        }))
    }

    fn truncate_run(&self, id: RunId, committed_len: u64) -> Result<(), Error> {
        self.0.truncate_run(id, committed_len)
    }

    fn sync_run_names(&self) -> Result<(), Error> {
        self.0.sync_run_names()
    }

    fn ingest_runs(&self, ids: &[RunId]) -> Result<(), Error> {
        if !ids.is_empty() {
            self.1.atomic_operation("ingest");
        }
        self.0.ingest_runs(ids)
    }

    fn remove_runs(&self, ids: &[RunId]) -> Result<(), Error> {
        if !ids.is_empty() {
            self.1.atomic_operation("remove_runs");
        }
        self.0.remove_runs(ids)
    }

    fn list_runs(&self) -> Vec<RunId> {
        self.0.list_runs()
    }

    fn read_run(&self, id: RunId) -> Result<Box<dyn RunReader>, Error> {
        self.0.read_run(id)
    }

    fn lease_run(&self, id: RunId, range: Range<u64>) -> Option<Box<dyn RunReader>> {
        self.0.lease_run(id, range)
    }

    fn disk_bytes(&self) -> Result<u64, Error> {
        self.0.disk_bytes()
    }
}

struct CrashingAppender<'a> {
    file: Box<dyn RunAppender + 'a>,
    buffer: Vec<u8>,
    injector: &'a CrashInjector,
}

impl RunAppender for CrashingAppender<'_> {
    fn append(&mut self, bytes: &[u8]) -> Result<(), Error> {
        self.buffer.extend_from_slice(bytes);
        Ok(())
    }

    fn flush(&mut self) -> Result<(), Error> {
        let bytes = std::mem::take(&mut self.buffer);
        let mut write = |bytes| self.file.append(bytes).and_then(|()| self.file.flush());
        let half = &bytes[..bytes.len() / 2];
        self.injector
            .tearable_operation("write", || write(half).map_err(io::Error::other));
        write(&bytes)
    }

    fn sync(&mut self) -> Result<(), Error> {
        self.file.sync()
    }
}
