//! An append-only file that bypasses the page cache. Sealed records are old, so caching them would
//! cost an allocation, a copy and an eviction for each page, and displace newer records.

use memmap2::MmapMut;
use millrace_storage::run_file::PAGE_BYTES;
use rustix::io::Errno;
use std::cell::Cell;
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;

/// The size of each write. A sync of the shared log may have to wait for one of them.
const WRITE_BYTES: usize = 1 << 20;

/// The size and alignment of a huge page on x86-64, and on ARM64 with 4 KiB pages.
const HUGE_PAGE_BYTES: usize = 2 << 20;

thread_local! {
    /// The buffer of this thread's previous file. Mapping one costs about as much as filling it.
    static SPARE_BUFFER: Cell<Option<AlignedBuffer>> = const { Cell::new(None) };
}

/// The end of a file. A write uses the page cache only if it is not aligned to pages, or if the
/// file system does not support direct I/O.
pub(super) struct DirectFile {
    file: File,
    /// Present from the first append until the flush.
    buffer: Option<AlignedBuffer>,
    buffered: usize,
    /// The position of the buffer's first byte.
    position: u64,
}

impl DirectFile {
    pub fn new(file: File, position: u64) -> DirectFile {
        DirectFile {
            file,
            buffer: None,
            buffered: 0,
            position,
        }
    }

    pub fn len(&self) -> u64 {
        self.position + self.buffered as u64
    }

    pub fn append(&mut self, mut bytes: &[u8]) -> io::Result<()> {
        while !bytes.is_empty() {
            let buffer = match &mut self.buffer {
                Some(buffer) => buffer,
                empty => empty.insert(SPARE_BUFFER.take().map_or_else(AlignedBuffer::map, Ok)?),
            };

            let free = &mut buffer.bytes()[self.buffered..];
            let part;
            (part, bytes) = bytes.split_at(free.len().min(bytes.len()));
            free[..part.len()].copy_from_slice(part);
            self.buffered += part.len();
            if self.buffered == WRITE_BYTES {
                self.flush()?;
            }
        }
        Ok(())
    }

    /// Writes the buffered bytes, and leaves the buffer to this thread's next append.
    pub fn flush(&mut self) -> io::Result<()> {
        let Some(mut buffer) = self.buffer.take() else {
            return Ok(());
        };
        self.write(&buffer.bytes()[..self.buffered])?;
        self.position += std::mem::take(&mut self.buffered) as u64;
        SPARE_BUFFER.set(Some(buffer));
        Ok(())
    }

    pub fn sync(&self) -> io::Result<()> {
        self.file.sync_data()
    }

    fn write(&self, bytes: &[u8]) -> io::Result<()> {
        let is_aligned = self.position.is_multiple_of(PAGE_BYTES as u64)
            && bytes.len().is_multiple_of(PAGE_BYTES);
        if is_aligned && set_direct(&self.file, true).is_ok() {
            let result = self.file.write_all_at(bytes, self.position);
            set_direct(&self.file, false)?;

            // The file system may need a larger alignment, or accept the flag without support.
            if result.as_ref().err().and_then(Errno::from_io_error) != Some(Errno::INVAL) {
                return result;
            }
        }

        // This advice starts the writeback. Otherwise each file's sync would need a journal commit
        // of its own, and a large file would reach the disk in one burst.
        self.file.write_all_at(bytes, self.position)?;
        #[cfg(target_os = "linux")]
        let _ = rustix::fs::fadvise(
            &self.file,
            self.position,
            None,
            rustix::fs::Advice::DontNeed,
        );
        Ok(())
    }
}

/// Fills `buffer` from the disk, whatever the page cache holds. Direct I/O moves whole pages, so
/// this reads those around the range into a buffer of its own.
pub(super) fn read_at(file: &File, buffer: &mut [u8], position: u64) -> io::Result<()> {
    let skipped = (position % PAGE_BYTES as u64) as usize;
    let needed = skipped + buffer.len();
    let mut pages = MmapMut::map_anon(needed.next_multiple_of(PAGE_BYTES))?;

    // The last page of a file may be incomplete, so the read can be shorter than `pages`.
    set_direct(file, true)?;
    let read = file.read_at(&mut pages, position - skipped as u64);
    set_direct(file, false)?;
    if read? < needed {
        return Err(io::ErrorKind::UnexpectedEof.into());
    }

    buffer.copy_from_slice(&pages[skipped..needed]);
    Ok(())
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
    fn unaligned_write_uses_the_page_cache() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("file");
        let unaligned = Vec::from_iter((0..2 * WRITE_BYTES + 100).map(|at| (at % 251) as u8));
        let mut file = DirectFile::new(File::create(&path).unwrap(), 0);
        for part in unaligned.chunks(300_001) {
            file.append(part).unwrap();
        }
        file.flush().unwrap();
        assert_eq!(file.len(), unaligned.len() as u64);
        assert!(std::fs::read(&path).unwrap() == unaligned);
    }
}
