//! Reads a run's file through its index pages. It needs neither the footer nor RocksDB.
//!
//! **Invariant:** no byte of a block is used before the block's checksum is verified.

use super::block::{self, BlockHandle, ChecksumContext, DataRow};
use super::index::{self, IndexEntry, IndexTarget};
use super::{RunFile, footer};
use crate::column_families::{Error, RunReader};
use crate::keys::RunId;
use bytes::Bytes;
use millrace_common::ids::Offset;
use millrace_wire::buffer::PooledBuffer;
use std::iter::Peekable;
use std::ops::Range;

/// An open descriptor of a run's file.
pub struct RunFileReader {
    file: Box<dyn RunReader>,
    id: RunId,
    context: ChecksumContext,
    bypasses_page_cache: bool,
}

/// A failed read of a data block or an index page.
#[derive(Debug)]
pub struct BlockError {
    /// The offsets that cannot be read because of it.
    pub offsets: Range<Offset>,
    pub cause: Error,
}

impl BlockError {
    pub(crate) fn new(entry: &IndexEntry, cause: Error) -> BlockError {
        let offsets = entry.base_offset..entry.next_offset;
        BlockError { offsets, cause }
    }
}

impl From<BlockError> for Error {
    fn from(error: BlockError) -> Error {
        error.cause
    }
}

impl RunFileReader {
    pub fn new(file: Box<dyn RunReader>, id: RunId) -> RunFileReader {
        RunFileReader {
            file,
            id,
            context: ChecksumContext::of(id),
            bypasses_page_cache: false,
        }
    }

    /// Makes all reads go to the disk. A cached page would hide damage to its sector.
    pub(crate) fn bypass_page_cache(self) -> RunFileReader {
        RunFileReader {
            bypasses_page_cache: true,
            ..self
        }
    }

    /// Returns the entries of an index page.
    pub(crate) fn read_page(&self, page: BlockHandle) -> Result<Vec<IndexEntry>, Error> {
        self.read_block(page, index::decode)
    }

    /// Iterates over the data blocks that end above `from`, and reads index pages as needed.
    pub(crate) fn blocks_from(
        &self,
        file: &RunFile,
        from: Offset,
    ) -> Result<impl Iterator<Item = Result<IndexEntry, BlockError>> + use<'_>, Error> {
        let mut stack = file.roots(self.id)?;
        stack.reverse();

        Ok(std::iter::from_fn(move || {
            loop {
                let entry = stack.pop()?;
                if entry.next_offset <= from {
                    continue;
                }
                if entry.target == IndexTarget::Block {
                    return Some(Ok(entry));
                }

                match self.read_page(entry.handle) {
                    Ok(children) => stack.extend(children.into_iter().rev()),
                    Err(cause) => return Some(Err(BlockError::new(&entry, cause))),
                }
            }
        }))
    }

    /// Visits raft entries until `visit` returns false, starting with the one that contains `from`.
    /// If `from` is in a gap, the entry before it may come first. Neighboring blocks are read
    /// together, up to `readahead_bytes`.
    ///
    /// An error comes only after every entry before the bad block has been visited.
    pub fn scan(
        &self,
        file: &RunFile,
        from: Offset,
        readahead_bytes: usize,
        visit: &mut dyn FnMut(Offset, &[u8]) -> bool,
    ) -> Result<(), BlockError> {
        let mut blocks = self.peekable_blocks(file, from)?;
        while let Some(neighbors) = take_neighbors(&mut blocks, readahead_bytes)? {
            if !self.visit_blocks(&neighbors, from, visit)? {
                break;
            }
        }
        Ok(())
    }

    /// Verifies about `max_bytes` of the blocks that end above `from`. Returns their summary, or
    /// `None` if there are no such blocks.
    pub(crate) fn verify_blocks(
        &self,
        file: &RunFile,
        from: Offset,
        max_bytes: usize,
    ) -> Result<Option<IndexEntry>, BlockError> {
        let mut blocks = self.peekable_blocks(file, from)?;
        let neighbors = take_neighbors(&mut blocks, max_bytes)?.unwrap_or_default();
        self.visit_blocks(&neighbors, from, &mut |_, _| true)?;
        Ok(neighbors.into_iter().reduce(IndexEntry::followed_by))
    }

    /// Verifies the end of a closed file, which only RocksDB reads: the footer, the metaindex, and
    /// the blocks that the metaindex lists.
    pub fn verify_end(&self, file_len: u64) -> Result<(), Error> {
        let position = file_len.saturating_sub(footer::BYTES as u64);
        let stored = self.read(position, file_len)?;
        let Some(metaindex) = footer::decode(&stored, self.context, position) else {
            let len = footer::BYTES as u32;
            return Err(self.corrupt(BlockHandle { position, len }));
        };

        for handle in self.read_block(metaindex, block::listed_handles)? {
            self.read_block(handle, |_| Some(()))?;
        }
        Ok(())
    }

    fn peekable_blocks(
        &self,
        file: &RunFile,
        from: Offset,
    ) -> Result<Peekable<impl Iterator<Item = Result<IndexEntry, BlockError>> + use<'_>>, BlockError>
    {
        let blocks = self.blocks_from(file, from).map_err(|cause| BlockError {
            offsets: from..Offset(i64::MAX),
            cause,
        })?;
        Ok(blocks.peekable())
    }

    /// Reads neighboring blocks at once, and visits their entries. Returns false if `visit` did.
    fn visit_blocks(
        &self,
        blocks: &[IndexEntry],
        from: Offset,
        visit: &mut dyn FnMut(Offset, &[u8]) -> bool,
    ) -> Result<bool, BlockError> {
        let (Some(first), Some(last)) = (blocks.first(), blocks.last()) else {
            return Ok(true);
        };
        let start = first.handle.position;
        let buffer = match self.read(start, last.handle.end()) {
            Ok(buffer) => buffer,
            Err(cause) if blocks.len() == 1 => return Err(BlockError::new(first, cause)),
            // A bad sector or the end of a short file must fail only the blocks that it affects.
            Err(_) => {
                for block in blocks.chunks(1) {
                    if !self.visit_blocks(block, from, visit)? {
                        return Ok(false);
                    }
                }
                return Ok(true);
            }
        };

        for entry in blocks {
            let handle = entry.handle;
            let block =
                &buffer[(handle.position - start) as usize..(handle.end() - start) as usize];
            let rows = self
                .data_rows(block, handle)
                .map_err(|cause| BlockError::new(entry, cause))?;
            let skipped = rows
                .partition_point(|row| row.base <= from)
                .saturating_sub(1);

            let mut rows = rows.into_iter().skip(skipped);
            if !rows.all(|row| visit(row.base, &block[row.value])) {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Reads and verifies one block, and returns what `parse` makes of its contents.
    fn read_block<T>(
        &self,
        handle: BlockHandle,
        parse: impl FnOnce(&[u8]) -> Option<T>,
    ) -> Result<T, Error> {
        let buffer = self.read(handle.position, handle.end())?;
        let parsed = self.context.verify(&buffer, handle).and_then(parse);
        parsed.ok_or_else(|| self.corrupt(handle))
    }

    /// Returns the batches of a data block in one buffer.
    pub(crate) fn read_batches(&self, block: BlockHandle) -> Result<Bytes, Error> {
        self.join_rows(self.read(block.position, block.end())?, block)
    }

    /// Like [`RunFileReader::read_batches`], but returns `None` instead of waiting for the disk.
    pub(crate) fn read_cached_batches(&self, block: BlockHandle) -> Option<Bytes> {
        let mut buffer = PooledBuffer::for_overwrite((block.end() - block.position) as usize);
        if !self.file.read_cached_at(&mut buffer, block.position) {
            return None;
        }
        self.join_rows(buffer, block).ok()
    }

    /// Moves the values of a block together, over the keys between them.
    fn join_rows(&self, mut buffer: PooledBuffer, block: BlockHandle) -> Result<Bytes, Error> {
        let mut rows = self.data_rows(&buffer, block)?.into_iter();
        let mut joined = rows.next().map_or(0..0, |first| first.value);
        for row in rows {
            let len = row.value.len();
            buffer.copy_within(row.value, joined.end);
            joined.end += len;
        }
        Ok(buffer.freeze().slice(joined))
    }

    fn data_rows(&self, block: &[u8], handle: BlockHandle) -> Result<Vec<DataRow>, Error> {
        let rows = self
            .context
            .verify(block, handle)
            .and_then(block::data_rows);
        rows.ok_or_else(|| self.corrupt(handle))
    }

    fn read(&self, start: u64, end: u64) -> Result<PooledBuffer, Error> {
        let mut buffer = PooledBuffer::for_overwrite((end - start) as usize);
        if self.bypasses_page_cache {
            self.file.read_uncached_at(&mut buffer, start)?;
        } else {
            self.file.read_at(&mut buffer, start)?;
        }
        Ok(buffer)
    }

    fn corrupt(&self, block: BlockHandle) -> Error {
        let BlockHandle { position, len } = block;
        Error::Corrupt {
            path: self.file.path(),
            reason: format!("checksum mismatch in the block of {len} bytes at offset {position}"),
        }
    }
}

/// Takes the next block, and those that end within `max_bytes` of its start. Returns `None` at the
/// end of the file.
fn take_neighbors(
    blocks: &mut Peekable<impl Iterator<Item = Result<IndexEntry, BlockError>>>,
    max_bytes: usize,
) -> Result<Option<Vec<IndexEntry>>, BlockError> {
    let Some(first) = blocks.next().transpose()? else {
        return Ok(None);
    };

    let limit = first.handle.position + max_bytes as u64;
    let is_near = |block: &IndexEntry| block.handle.end() <= limit;
    let mut neighbors = vec![first];
    while let Some(block) = blocks.next_if(|block| block.as_ref().is_ok_and(is_near)) {
        neighbors.push(block?);
    }
    Ok(Some(neighbors))
}
