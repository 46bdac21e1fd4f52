//! Reads values directly from an SST file that has an extents block.
//!
//! This reader reports no errors. After any failure the caller reads the same rows through RocksDB,
//! which alone decides whether a file is corrupt.
//!
//! **Invariant:** no byte of a block is used before the block's checksum is verified.

use super::extents::{BlockHandle, EXTENTS_BLOCK, Extent};
use super::{BLOCK_TRAILER_BYTES, FOOTER_BYTES, stored_checksum};
use crate::leases::{FileLease, FileLeases};
use bytes::{Buf as _, Bytes};
use crc32c::crc32c;
use millrace_common::varint;
use millrace_storage::disk::{DiskFile as _, OsFile};
use millrace_storage::planned_read::ExtentReader;
use millrace_wire::buffer::PooledBuffer;
use std::collections::VecDeque;
use std::fs::File;
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;

/// Consecutive values of one file.
pub(crate) struct SstReader {
    file: SstFile,
    extents: VecDeque<Extent>,
    /// The block of the previous value, which may hold the next value too.
    last_block: Option<(BlockHandle, Bytes)>,
}

#[derive(Clone, Copy)]
enum ReadMode {
    Cached,
    Blocking,
}

impl SstReader {
    /// Implements `ColumnFamilies::open_extents` for the file at `path`.
    pub fn open(
        path: &Path,
        from: &[u8],
        select: &mut dyn FnMut(&[u8], u64) -> bool,
        leases: &FileLeases,
    ) -> Option<SstReader> {
        let file = SstFile::open(path, leases)?;
        let block = file.read_extents_block()?;

        let mut extents = VecDeque::new();
        for row in rows_from(&block, from)? {
            let extent = Extent::decode(row.value)?;
            if !select(row.key, extent.value.len() as u64) {
                break;
            }
            extents.push_back(extent);
        }

        let first = extents.front()?.block;
        let last = extents.back()?.block;
        let end = last.offset + last.bytes + BLOCK_TRAILER_BYTES as u64;
        load_into_page_cache(&file.lease.file()?.0, first.offset..end)?;
        Some(SstReader {
            file,
            extents,
            last_block: None,
        })
    }

    /// Returns whether the values fill at least half of their blocks. A value keeps its whole block
    /// in memory, although a response is charged only for the value.
    pub fn is_dense(&self) -> bool {
        let (Some(first), Some(last)) = (self.extents.front(), self.extents.back()) else {
            return false;
        };
        let block_bytes = last.block.offset + last.block.bytes - first.block.offset;
        let value_bytes: usize = self.extents.iter().map(|extent| extent.value.len()).sum();
        value_bytes as u64 >= block_bytes / 2
    }

    fn read_next(&mut self, mode: ReadMode) -> Option<Bytes> {
        let extent = self.extents.front()?;
        let block = match self.last_block.take() {
            Some((handle, block)) if handle == extent.block => block,
            _ => self.file.read_block(extent.block, mode)?,
        };
        let value = block.slice(extent.value.clone());

        self.last_block = Some((extent.block, block));
        self.extents.pop_front();
        Some(value)
    }
}

impl ExtentReader for SstReader {
    fn read_cached(&mut self) -> Option<Bytes> {
        self.read_next(ReadMode::Cached)
    }

    fn read_blocking(&mut self) -> Option<Bytes> {
        self.read_next(ReadMode::Blocking)
    }
}

/// An open file, and the contents of its footer.
struct SstFile {
    lease: Arc<FileLease>,
    context: u32,
    metaindex: BlockHandle,
}

impl SstFile {
    fn open(path: &Path, leases: &FileLeases) -> Option<SstFile> {
        // The lock keeps the trash from truncating the file.
        let file = OsFile(File::open(path).ok()?);
        file.0.try_lock_shared().ok()?;

        let offset = file.len().ok()?.checked_sub(FOOTER_BYTES as u64)?;
        let mut footer = [0; FOOTER_BYTES];
        file.read_at(&mut footer, offset).ok()?;

        // A file that RocksDB has rewritten fails this check too, because it does not use CRC-32C.
        let context = (&footer[9..13]).get_u32_le();
        let mut checksum = [0; 4];
        footer[5..9].swap_with_slice(&mut checksum);
        if checksum != stored_checksum(context, crc32c(&footer), offset) {
            return None;
        }

        let bytes = u64::from((&footer[13..17]).get_u32_le());
        let offset = offset.checked_sub(bytes + BLOCK_TRAILER_BYTES as u64)?;
        Some(SstFile {
            lease: leases.grant(file)?,
            context,
            metaindex: BlockHandle { offset, bytes },
        })
    }

    fn read_extents_block(&self) -> Option<Bytes> {
        let metaindex = self.read_block(self.metaindex, ReadMode::Blocking)?;
        let name = EXTENTS_BLOCK.as_bytes();
        let row = rows_from(&metaindex, name)?.find(|row| row.key == name)?;
        self.read_block(BlockHandle::decode(row.value)?, ReadMode::Blocking)
    }

    /// Reads and verifies a block, and returns it without its trailer.
    fn read_block(&self, handle: BlockHandle, mode: ReadMode) -> Option<Bytes> {
        let file = self.lease.file()?;
        let len = handle.bytes as usize;
        let mut buffer = PooledBuffer::for_overwrite(len + BLOCK_TRAILER_BYTES);
        let is_filled = match mode {
            ReadMode::Cached => file.read_cached_at(&mut buffer, handle.offset),
            ReadMode::Blocking => file.read_at(&mut buffer, handle.offset).is_ok(),
        };
        if !is_filled {
            return None;
        }

        let block = buffer.freeze();
        let (covered, checksum) = block.split_last_chunk::<4>()?;
        let expected = stored_checksum(self.context, crc32c(covered), handle.offset);
        (*checksum == expected).then(|| block.slice(..len))
    }
}

struct BlockRow<'a> {
    key: &'a [u8],
    value: &'a [u8],
}

/// Returns the rows of `block` whose keys are at least `from`.
fn rows_from<'a>(block: &'a [u8], from: &[u8]) -> Option<impl Iterator<Item = BlockRow<'a>>> {
    let (body, count) = block.split_last_chunk::<4>()?;
    let offsets_bytes = 4 * u32::from_le_bytes(*count) as usize;
    let (rows, offsets) = body.split_at(body.len().checked_sub(offsets_bytes)?);
    let (offsets, _) = offsets.as_chunks::<4>();

    let is_before = |offset: &[u8; 4]| row_at(rows, *offset).is_some_and(|row| row.key < from);
    let offsets = &offsets[offsets.partition_point(is_before)..];
    Some(
        offsets
            .iter()
            .map_while(move |offset| row_at(rows, *offset)),
    )
}

fn row_at(rows: &[u8], offset: [u8; 4]) -> Option<BlockRow<'_>> {
    let mut rest = rows.get(u32::from_le_bytes(offset) as usize..)?;
    let _shared_key_bytes = varint::get(&mut rest)?;
    let key_bytes = varint::get(&mut rest)? as usize;
    let value_bytes = varint::get(&mut rest)? as usize;

    let (key, rest) = rest.split_at_checked(key_bytes)?;
    let value = rest.get(..value_bytes)?;
    Some(BlockRow { key, value })
}

/// Waits until a range of `file` is in the page cache. Sending it to `/dev/null` does that without
/// a copy, whereas `fadvise` and `readahead` return before the disk has finished.
#[cfg(target_os = "linux")]
fn load_into_page_cache(file: &File, range: Range<u64>) -> Option<()> {
    let null = File::options().write(true).open("/dev/null").ok()?;
    let mut offset = range.start;
    let len = (range.end - range.start) as usize;
    let sent = rustix::fs::sendfile(&null, file, Some(&mut offset), len).ok()?;
    (sent == len).then_some(())
}

#[cfg(not(target_os = "linux"))]
fn load_into_page_cache(_: &File, _: Range<u64>) -> Option<()> {
    Some(())
}
