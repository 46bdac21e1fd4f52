//! The files of runs in the fake column families, and what a crash does to them.

use super::{FakeColumnFamilies, PATH, corruption};
use crate::column_families::{Error, RunAppender, RunReader};
use crate::keys::RunId;
use parking_lot::Mutex;
use std::sync::Arc;

/// A file, which stays readable through its open handles after it is removed.
pub(super) type SharedFile = Arc<Mutex<FakeFile>>;

#[derive(Clone, Default)]
pub(super) struct FakeFile {
    pub data: Vec<u8>,
    pub synced_len: usize,
    pub has_durable_name: bool,
    pub is_ingested: bool,
    pub is_corrupt: bool,
}

impl FakeFile {
    /// Keeps a prefix of the unsynced bytes, and may zero the start of that, as writes that reach
    /// the disk out of order would.
    pub fn crash(&mut self, pick: &mut dyn FnMut(usize) -> usize) {
        if self.data.len() > self.synced_len {
            let kept = pick(self.data.len() - self.synced_len + 1);
            self.data.truncate(self.synced_len + kept);
            self.data[self.synced_len..][..pick(kept + 1)].fill(0);
        }
        self.make_durable();
    }

    pub fn make_durable(&mut self) {
        self.synced_len = self.data.len();
        self.has_durable_name = true;
    }

    pub fn truncate(&mut self, id: RunId, len: u64) -> Result<(), Error> {
        assert!(!self.is_ingested, "an ingested file never changes");
        if (self.data.len() as u64) < len {
            return Err(corruption(format!(
                "the file of {id} is shorter than {len} bytes"
            )));
        }

        self.data.truncate(len as usize);
        self.synced_len = self.synced_len.min(len as usize);
        Ok(())
    }
}

/// An open descriptor of a fake file.
pub(super) struct FakeHandle {
    pub families: FakeColumnFamilies,
    pub file: SharedFile,
    pub buffer: Vec<u8>,
}

impl RunAppender for FakeHandle {
    fn append(&mut self, bytes: &[u8]) -> Result<(), Error> {
        self.buffer.extend_from_slice(bytes);
        Ok(())
    }

    fn flush(&mut self) -> Result<(), Error> {
        self.families.begin_mutation()?.check_not_full()?;
        self.file.lock().data.append(&mut self.buffer);
        Ok(())
    }

    fn sync(&mut self) -> Result<(), Error> {
        let hook = self.families.begin_mutation()?.after_file_sync.take();
        let mut file = self.file.lock();
        file.synced_len = file.data.len();
        drop(file);

        if let Some(hook) = hook {
            hook();
        }
        Ok(())
    }
}

impl RunReader for FakeHandle {
    fn read_at(&self, buffer: &mut [u8], position: u64) -> Result<(), Error> {
        self.families.lock_if_running()?.read_bytes += buffer.len() as u64;

        let file = self.file.lock();
        let start = position as usize;
        let bytes = file.data.get(start..start + buffer.len());
        buffer.copy_from_slice(bytes.ok_or_else(|| corruption("read past the end of a file"))?);
        Ok(())
    }

    fn read_cached_at(&self, buffer: &mut [u8], position: u64) -> bool {
        self.read_at(buffer, position).is_ok()
    }

    fn path(&self) -> String {
        PATH.to_owned()
    }
}
