//! The real disk: one directory of a local file system.
//!
//! A file name is durable only after its directory is synced, so every create, rename and remove
//! ends with a directory sync.

use super::{Disk, DiskFile};
use rustix::fs::{FallocateFlags, fallocate, fstatvfs};
use rustix::io::Errno;
use std::fs::{self, File, OpenOptions};
use std::io;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// The buffer used to fill a file with zeros when the file system cannot preallocate.
static ZEROS: [u8; 64 * 1024] = [0; 64 * 1024];

pub struct OsDisk {
    path: PathBuf,
    directory: File,
}

impl OsDisk {
    /// Opens `path`, creating the directory (but not its parents) if it is missing.
    pub fn open(path: impl Into<PathBuf>) -> io::Result<OsDisk> {
        let path = path.into();
        match fs::create_dir(&path) {
            Ok(()) => {
                let parent = path.parent().filter(|p| !p.is_empty());
                File::open(parent.unwrap_or(Path::new(".")))?.sync_all()?;
            }
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
            Err(error) => return Err(error),
        }
        let directory = File::open(&path)?;
        Ok(OsDisk { path, directory })
    }

    pub fn path(&self) -> &Path {
        &self.path
    }
}

impl Disk for OsDisk {
    fn list(&self) -> io::Result<Vec<String>> {
        let mut names = Vec::new();
        for entry in fs::read_dir(&self.path)? {
            let entry = entry?;
            if entry.file_type()?.is_file()
                && let Ok(name) = entry.file_name().into_string()
            {
                names.push(name);
            }
        }
        Ok(names)
    }

    fn open(&self, name: &str) -> io::Result<Arc<dyn DiskFile>> {
        let path = self.path.join(name);
        let file = OpenOptions::new().read(true).write(true).open(path)?;
        Ok(Arc::new(OsFile(file)))
    }

    fn create(&self, name: &str, len: u64) -> io::Result<Arc<dyn DiskFile>> {
        let path = self.path.join(name);
        let file = OpenOptions::new()
            .read(true)
            .write(true)
            .create_new(true)
            .open(&path)?;
        let created = preallocate(&file, len)
            .and_then(|()| file.sync_all())
            .and_then(|()| self.directory.sync_all());
        if let Err(error) = created {
            // Report the original error. Recovery tolerates a leftover file.
            let _ = fs::remove_file(&path);
            return Err(error);
        }
        Ok(Arc::new(OsFile(file)))
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        fs::rename(self.path.join(from), self.path.join(to))?;
        self.directory.sync_all()
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        fs::remove_file(self.path.join(name))?;
        self.directory.sync_all()
    }

    fn free_bytes(&self) -> io::Result<u64> {
        let stat = fstatvfs(&self.directory)?;
        Ok(stat.f_bavail.saturating_mul(stat.f_frsize))
    }
}

fn preallocate(file: &File, len: u64) -> io::Result<()> {
    if len == 0 {
        return Ok(());
    }
    match fallocate(file, FallocateFlags::empty(), 0, len) {
        Ok(()) => Ok(()),
        Err(Errno::OPNOTSUPP | Errno::NOSYS) => {
            let mut done = 0;
            while done < len {
                let step = (len - done).min(ZEROS.len() as u64);
                file.write_all_at(&ZEROS[..step as usize], done)?;
                done += step;
            }
            Ok(())
        }
        Err(errno) => Err(errno.into()),
    }
}

pub struct OsFile(pub File);

impl DiskFile for OsFile {
    fn len(&self) -> io::Result<u64> {
        Ok(self.0.metadata()?.len())
    }

    fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        self.0.write_all_at(bytes, offset)
    }

    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()> {
        self.0.read_exact_at(buffer, offset)
    }

    #[cfg(target_os = "linux")]
    fn read_cached_at(&self, buffer: &mut [u8], offset: u64) -> bool {
        let len = buffer.len();
        let flags = rustix::io::ReadWriteFlags::NOWAIT;
        rustix::io::preadv2(&self.0, &mut [io::IoSliceMut::new(buffer)], offset, flags) == Ok(len)
    }

    #[cfg(target_os = "linux")]
    fn prefetch(&self, range: std::ops::Range<u64>) {
        let len = std::num::NonZero::new(range.end - range.start);
        let _ = rustix::fs::fadvise(&self.0, range.start, len, rustix::fs::Advice::WillNeed);
    }

    #[cfg(target_os = "linux")]
    fn evict_from_cache(&self) {
        let _ = rustix::fs::fadvise(&self.0, 0, None, rustix::fs::Advice::DontNeed);
    }

    #[cfg(target_os = "linux")]
    fn punch_hole(&self, range: std::ops::Range<u64>) -> io::Result<()> {
        let flags = FallocateFlags::PUNCH_HOLE | FallocateFlags::KEEP_SIZE;
        match fallocate(&self.0, flags, range.start, range.end - range.start) {
            Ok(()) | Err(Errno::OPNOTSUPP | Errno::NOSYS) => Ok(()),
            Err(errno) => Err(errno.into()),
        }
    }

    fn has_holes(&self) -> bool {
        let is_allocated = |metadata: fs::Metadata| metadata.blocks() * 512 >= metadata.len();
        !self.0.metadata().is_ok_and(is_allocated)
    }

    fn sync(&self) -> io::Result<()> {
        self.0.sync_data()
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.0.set_len(len)?;
        self.0.sync_all()
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn a_created_file_is_preallocated_with_zeros() {
        let dir = tempfile::tempdir().unwrap();
        let disk = OsDisk::open(dir.path().join("log")).unwrap();
        let file = disk.create("a", 10_000).unwrap();
        assert_eq!(file.len().unwrap(), 10_000);
        let mut bytes = vec![1; 10_000];
        file.read_at(&mut bytes, 0).unwrap();
        assert!(bytes.iter().all(|b| *b == 0));
        let error = disk.create("a", 1).err().map(|e| e.kind());
        assert_eq!(error, Some(io::ErrorKind::AlreadyExists));
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn punched_hole_is_noticed() {
        let dir = tempfile::tempdir().unwrap();
        let file = OsDisk::open(dir.path())
            .unwrap()
            .create("a", 1 << 20)
            .unwrap();
        assert!(!file.has_holes());
        file.punch_hole(4096..64 << 10).unwrap();
        assert!(file.has_holes());
        assert_eq!(file.len().unwrap(), 1 << 20);
    }

    #[test]
    fn names_follow_rename_and_remove() {
        let dir = tempfile::tempdir().unwrap();
        let disk = OsDisk::open(dir.path()).unwrap();
        fs::create_dir(dir.path().join("lost+found")).unwrap();
        disk.create("a", 0).unwrap().set_len(8).unwrap();
        disk.create("b", 0).unwrap();
        disk.rename("a", "b").unwrap();
        assert_eq!(disk.list().unwrap(), ["b"]);
        assert_eq!(disk.open("b").unwrap().len().unwrap(), 8);
        disk.remove("b").unwrap();
        assert!(disk.list().unwrap().is_empty());
        assert!(disk.free_bytes().unwrap() > 0);
    }

    #[test]
    fn reading_past_the_end_is_an_unexpected_eof() {
        let dir = tempfile::tempdir().unwrap();
        let disk = OsDisk::open(dir.path()).unwrap();
        let file = disk.create("a", 4).unwrap();
        file.write_at(b"mill", 0).unwrap();
        file.sync().unwrap();
        let error = file.read_at(&mut [0; 3], 2).unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::UnexpectedEof);
    }

    #[test]
    fn a_file_larger_than_the_disk_leaves_nothing_behind() {
        let dir = tempfile::tempdir().unwrap();
        let disk = OsDisk::open(dir.path()).unwrap();
        // Exceed the maximum file size. If asked only for more than its free space, a file system
        // may first allocate all of it and starve other processes.
        let too_large = 1 << 62;
        assert!(disk.create("a", too_large).is_err());
        assert!(disk.list().unwrap().is_empty());
    }
}
