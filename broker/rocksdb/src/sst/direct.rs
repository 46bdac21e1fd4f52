//! An append-only file that bypasses the page cache. Sealed records are old, so caching them would
//! cost an allocation, a copy and an eviction for each page, and displace newer records.

use memmap2::MmapMut;
use rustix::io::Errno;
use std::cell::Cell;
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;

/// The alignment of direct writes, in memory and in the file.
pub(super) const SECTOR_BYTES: usize = 4096;

/// The size of each write. A sync of the shared log may have to wait for one of them.
const WRITE_BYTES: usize = 1 << 20;

/// The size and alignment of a huge page on x86-64, and on ARM64 with 4 KiB pages.
const HUGE_PAGE_BYTES: usize = 2 << 20;

thread_local! {
    /// The buffer of this thread's previous file. Mapping one costs about as much as filling it.
    static SPARE_BUFFER: Cell<Option<AlignedBuffer>> = const { Cell::new(None) };
}

pub(super) struct DirectFile {
    file: File,
    is_direct: bool,
    buffer: AlignedBuffer,
    buffered: usize,
    written: u64,
}

impl DirectFile {
    /// Creates the file. It uses the page cache if its file system does not support direct I/O.
    pub fn create(path: &Path) -> io::Result<DirectFile> {
        let file = File::create(path)?;
        Ok(DirectFile {
            is_direct: set_direct(&file, true).is_ok(),
            file,
            buffer: SPARE_BUFFER.take().map_or_else(AlignedBuffer::map, Ok)?,
            buffered: 0,
            written: 0,
        })
    }

    pub fn len(&self) -> u64 {
        self.written + self.buffered as u64
    }

    pub fn append(&mut self, mut bytes: &[u8]) -> io::Result<()> {
        while !bytes.is_empty() {
            let free = &mut self.buffer.bytes()[self.buffered..];
            let part;
            (part, bytes) = bytes.split_at(free.len().min(bytes.len()));
            free[..part.len()].copy_from_slice(part);
            self.buffered += part.len();
            if self.buffered == WRITE_BYTES {
                self.write_buffer()?;
            }
        }
        Ok(())
    }

    /// Writes the remaining bytes and syncs the file. Returns its size.
    pub fn finish(mut self) -> io::Result<u64> {
        self.write_buffer()?;
        self.file.sync_data()?;
        SPARE_BUFFER.set(Some(self.buffer));
        Ok(self.written)
    }

    fn write_buffer(&mut self) -> io::Result<()> {
        let bytes = &self.buffer.bytes()[..self.buffered];
        let mut result = self.file.write_all_at(bytes, self.written);
        // The file system needs a larger alignment, or accepted the flag without supporting it.
        let is_invalid = |error: &io::Error| Errno::from_io_error(error) == Some(Errno::INVAL);
        if self.is_direct && result.as_ref().is_err_and(is_invalid) {
            set_direct(&self.file, false)?;
            self.is_direct = false;
            result = self.file.write_all_at(bytes, self.written);
        }
        result?;
        if !self.is_direct {
            // Otherwise a file system with ordered journaling would write the whole file during the
            // next sync of the shared log.
            self.file.sync_data()?;
        }
        self.written += std::mem::take(&mut self.buffered) as u64;
        Ok(())
    }
}

/// A buffer of [`WRITE_BYTES`] that starts on a huge page boundary.
struct AlignedBuffer(MmapMut);

impl AlignedBuffer {
    fn map() -> io::Result<AlignedBuffer> {
        // Before Linux 6.7, mappings are aligned only to small pages. The excess is never touched.
        let mut buffer = AlignedBuffer(MmapMut::map_anon(2 * HUGE_PAGE_BYTES)?);
        #[cfg(target_os = "linux")]
        buffer.request_huge_page();
        Ok(buffer)
    }

    fn bytes(&mut self) -> &mut [u8] {
        let address = self.0.as_ptr().addr();
        let start = address.next_multiple_of(HUGE_PAGE_BYTES) - address;
        &mut self.0[start..][..WRITE_BYTES]
    }

    /// Backs the buffer with a huge page if the kernel has one. Each write is then one contiguous
    /// range and not 256 pages, which doubles the throughput of some virtual disks.
    #[cfg(target_os = "linux")]
    fn request_huge_page(&mut self) {
        use rustix::thread::{disable_transparent_huge_pages, transparent_huge_pages_are_disabled};
        let _ = self.0.advise(memmap2::Advice::HugePage);
        // The allocator disables huge pages for the whole process, to save memory. Allow them until
        // this page exists. At worst, another thread gets one too.
        if transparent_huge_pages_are_disabled() == Ok(true) {
            let _ = disable_transparent_huge_pages(false);
            self.bytes()[0] = 0;
            let _ = disable_transparent_huge_pages(true);
        }
    }
}

#[cfg(target_os = "linux")]
fn set_direct(file: &File, is_direct: bool) -> io::Result<()> {
    use rustix::fs::{OFlags, fcntl_setfl};
    let mut flags = OFlags::empty();
    flags.set(OFlags::DIRECT, is_direct);
    Ok(fcntl_setfl(file, flags)?)
}

#[cfg(not(target_os = "linux"))]
fn set_direct(_: &File, _: bool) -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn write_that_direct_io_rejects_uses_the_page_cache() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("file");
        let unaligned = Vec::from_iter((0..2 * WRITE_BYTES + 100).map(|at| (at % 251) as u8));
        let mut file = DirectFile::create(&path).unwrap();
        for part in unaligned.chunks(300_001) {
            file.append(part).unwrap();
        }
        assert_eq!(file.finish().unwrap(), unaligned.len() as u64);
        assert!(std::fs::read(&path).unwrap() == unaligned);
    }
}
