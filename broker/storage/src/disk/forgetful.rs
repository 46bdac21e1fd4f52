//! The real disk in a machine that loses its power whenever the process is killed: what is written reaches the file with the next sync and not
//! before. Until then this process alone has it, where the kernel would keep it for whoever comes next.
//!
//! Changes of names and lengths are durable on return here as on [`super::OsDisk`], which syncs them. A file that is opened twice shows the one
//! what was written through the other only after a sync; the shared log opens each of its files once.

use super::{Disk, DiskFile};
use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

pub struct ForgetfulDisk<D>(pub D);

impl<D: Disk> Disk for ForgetfulDisk<D> {
    fn list(&self) -> io::Result<Vec<String>> {
        self.0.list()
    }

    fn open(&self, name: &str) -> io::Result<Arc<dyn DiskFile>> {
        self.0.open(name).map(forgetful)
    }

    fn create(&self, name: &str, len: u64) -> io::Result<Arc<dyn DiskFile>> {
        self.0.create(name, len).map(forgetful)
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

fn forgetful(file: Arc<dyn DiskFile>) -> Arc<dyn DiskFile> {
    Arc::new(ForgetfulFile {
        file,
        unsynced: Mutex::default(),
    })
}

struct ForgetfulFile {
    file: Arc<dyn DiskFile>,
    /// Where, and what, in the order in which it was written. As much as is written between two syncs.
    unsynced: Mutex<Vec<(u64, Vec<u8>)>>,
}

impl ForgetfulFile {
    fn unsynced(&self) -> MutexGuard<'_, Vec<(u64, Vec<u8>)>> {
        self.unsynced.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The kernel has it from then on.
    fn write_out(&self) -> io::Result<()> {
        let mut unsynced = self.unsynced();
        for (offset, bytes) in unsynced.drain(..) {
            self.file.write_at(&bytes, offset)?;
        }
        Ok(())
    }
}

impl DiskFile for ForgetfulFile {
    fn len(&self) -> io::Result<u64> {
        self.file.len()
    }

    fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        self.unsynced().push((offset, bytes.to_vec()));
        Ok(())
    }

    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()> {
        let unsynced = self.unsynced();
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

    fn sync(&self) -> io::Result<()> {
        self.write_out()?;
        self.file.sync()
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.write_out()?;
        self.file.set_len(len)
    }
}

/// Closing a file loses nothing, as long as the machine lives.
impl Drop for ForgetfulFile {
    fn drop(&mut self) {
        let _ = self.write_out();
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::super::{TwinDisk, Unsynced};
    use super::*;

    fn read(disk: &TwinDisk) -> Vec<u8> {
        disk.contents("a").unwrap()[..4].to_vec()
    }

    #[test]
    fn what_was_not_synced_is_the_process_own() {
        let disk = TwinDisk::new();
        let file = ForgetfulDisk(disk.clone()).create("a", 512).unwrap();
        file.write_at(b"mill", 0).unwrap();
        file.sync().unwrap();
        file.write_at(b"race", 2).unwrap();
        let mut bytes = [0; 5];
        file.read_at(&mut bytes, 1).unwrap();
        assert_eq!(&bytes, b"irace");
        assert_eq!(read(&disk), b"mill");
        file.sync().unwrap();
        assert_eq!(read(&disk.crash(Unsynced::Lost)), b"mira");
    }

    #[test]
    fn a_file_that_is_closed_is_left_to_the_kernel() {
        let disk = TwinDisk::new();
        let file = ForgetfulDisk(disk.clone()).create("a", 512).unwrap();
        file.write_at(b"mill", 0).unwrap();
        drop(file);
        assert_eq!(read(&disk), b"mill");
        assert_eq!(read(&disk.crash(Unsynced::Lost)), [0; 4]);
    }
}
