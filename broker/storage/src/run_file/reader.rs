//! Reads a run's file through its index pages. It needs neither the footer nor RocksDB.
//!
//! **Invariant:** no byte of a block is used before the block's checksum is verified.

use super::RunFile;
use super::block::{self, BlockHandle, ChecksumContext, DataRow};
use super::index::{self, IndexEntry, IndexTarget};
use crate::column_families::{Error, RunReader};
use crate::keys::RunId;
use bytes::Bytes;
use millrace_common::ids::Offset;
use millrace_wire::buffer::PooledBuffer;

/// An open descriptor of a run's file.
pub struct RunFileReader {
    file: Box<dyn RunReader>,
    id: RunId,
    context: ChecksumContext,
}

impl RunFileReader {
    pub fn new(file: Box<dyn RunReader>, id: RunId) -> RunFileReader {
        let context = ChecksumContext::of(id);
        RunFileReader { file, id, context }
    }

    /// Returns the entries of an index page.
    pub(crate) fn read_page(&self, page: BlockHandle) -> Result<Vec<IndexEntry>, Error> {
        let buffer = self.read(page.position, page.end())?;
        let entries = self.context.verify(&buffer, page).and_then(index::decode);
        entries.ok_or_else(|| self.corrupt(page))
    }

    /// Iterates over the data blocks that end above `from`, and reads index pages as needed.
    pub(crate) fn blocks_from(
        &self,
        file: &RunFile,
        from: Offset,
    ) -> Result<impl Iterator<Item = Result<IndexEntry, Error>> + use<'_>, Error> {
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
                    Err(error) => return Some(Err(error)),
                }
            }
        }))
    }

    /// Visits raft entries until `visit` returns false, starting with the one that contains `from`.
    /// If `from` is in a gap, the entry before it may come first. Neighboring blocks are read
    /// together, up to `readahead_bytes`.
    pub fn scan(
        &self,
        file: &RunFile,
        from: Offset,
        readahead_bytes: usize,
        visit: &mut dyn FnMut(Offset, &[u8]) -> bool,
    ) -> Result<(), Error> {
        let mut blocks = self.blocks_from(file, from)?.peekable();
        while let Some(first) = blocks.next() {
            let mut handles = vec![first?.handle];
            let start = handles[0].position;
            let is_near = |block: &IndexEntry| block.handle.end() <= start + readahead_bytes as u64;
            while let Some(block) = blocks.next_if(|block| block.as_ref().is_ok_and(is_near)) {
                handles.push(block?.handle);
            }

            let buffer = self.read(start, handles[handles.len() - 1].end())?;
            for handle in handles {
                let block =
                    &buffer[(handle.position - start) as usize..(handle.end() - start) as usize];
                let rows = self.data_rows(block, handle)?;
                let skipped = rows
                    .partition_point(|row| row.base <= from)
                    .saturating_sub(1);

                let mut rows = rows.into_iter().skip(skipped);
                if !rows.all(|row| visit(row.base, &block[row.value])) {
                    return Ok(());
                }
            }
        }
        Ok(())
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
        self.file.read_at(&mut buffer, start)?;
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
