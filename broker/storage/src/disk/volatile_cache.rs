//! A disk wrapper that makes killing the process act like a power failure. Writes are buffered in
//! the process and reach the file only at the next sync. Without the wrapper, unsynced writes would
//! survive in the kernel's page cache.
//!
//! Changes to names and lengths are durable on return, as with [`super::OsDisk`]. If a file is
//! opened twice, one handle sees the other's writes only after a sync. The shared log opens each
//! file once.

use super::{Disk, DiskFile};
use parking_lot::Mutex;
use std::io;
use std::sync::Arc;

pub struct VolatileCacheDisk<D>(pub D);

impl<D: Disk> Disk for VolatileCacheDisk<D> {
    fn list(&self) -> io::Result<Vec<String>> {
        self.0.list()
    }

    fn open(&self, name: &str) -> io::Result<Arc<dyn DiskFile>> {
        self.0.open(name).map(wrap_file)
    }

    fn create(&self, name: &str, len: u64) -> io::Result<Arc<dyn DiskFile>> {
        self.0.create(name, len).map(wrap_file)
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        self.0.rename(from, to)
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        self.0.remove(name)
    }

    fn free_bytes(&self) -> io::Result<u64> {
        self.0.free_bytes()
    }
}

fn wrap_file(file: Arc<dyn DiskFile>) -> Arc<dyn DiskFile> {
    Arc::new(VolatileCacheFile {
        file,
        unsynced: Mutex::default(),
    })
}

struct VolatileCacheFile {
    file: Arc<dyn DiskFile>,
    /// The offset and data of each write since the last sync, in order.
    unsynced: Mutex<Vec<(u64, Vec<u8>)>>,
}

impl VolatileCacheFile {
    /// Passes the buffered writes to the kernel.
    fn write_out(&self) -> io::Result<()> {
        let mut unsynced = self.unsynced.lock();
        for (offset, bytes) in unsynced.drain(..) {
            self.file.write_at(&bytes, offset)?;
        }
        Ok(())
    }
}

impl DiskFile for VolatileCacheFile {
    fn len(&self) -> io::Result<u64> {
        self.file.len()
    }

    fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        self.unsynced.lock().push((offset, bytes.to_vec()));
        Ok(())
    }

    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()> {
        let unsynced = self.unsynced.lock();
        self.file.read_at(buffer, offset)?;
        let end = offset + buffer.len() as u64;
        for (at, bytes) in unsynced.iter() {
            let (from, to) = (offset.max(*at), end.min(at + bytes.len() as u64));
            if from < to {
                let written = &bytes[(from - at) as usize..(to - at) as usize];
                buffer[(from - offset) as usize..(to - offset) as usize].copy_from_slice(written);
            }
        }
        Ok(())
    }

    fn read_cached_at(&self, buffer: &mut [u8], offset: u64) -> bool {
        self.file.read_cached_at(buffer, offset) && self.read_at(buffer, offset).is_ok()
    }

    fn sync(&self) -> io::Result<()> {
        self.write_out()?;
        self.file.sync()
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.write_out()?;
        self.file.set_len(len)
    }
}

/// Closing a file is not a power failure, so buffered writes are kept.
impl Drop for VolatileCacheFile {
    fn drop(&mut self) {
        let _ = self.write_out();
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::super::{FakeDisk, UnsyncedWrites};
    use super::*;

    fn read(disk: &FakeDisk) -> Vec<u8> {
        disk.contents("a").unwrap()[..4].to_vec()
    }

    #[test]
    fn unsynced_writes_stay_in_the_process() {
        let disk = FakeDisk::new();
        let file = VolatileCacheDisk(disk.clone()).create("a", 512).unwrap();
        file.write_at(b"mill", 0).unwrap();
        file.sync().unwrap();
        file.write_at(b"race", 2).unwrap();
        let mut bytes = [0; 5];
        file.read_at(&mut bytes, 1).unwrap();
        assert_eq!(&bytes, b"irace");
        assert_eq!(read(&disk), b"mill");
        file.sync().unwrap();
        assert_eq!(read(&disk.crash(UnsyncedWrites::Lost)), b"mira");
    }

    #[test]
    fn closing_a_file_writes_it_without_syncing() {
        let disk = FakeDisk::new();
        let file = VolatileCacheDisk(disk.clone()).create("a", 512).unwrap();
        file.write_at(b"mill", 0).unwrap();
        drop(file);
        assert_eq!(read(&disk), b"mill");
        assert_eq!(read(&disk.crash(UnsyncedWrites::Lost)), [0; 4]);
    }
}
