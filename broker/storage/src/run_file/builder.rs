//! Appends raft entries to a run's file, and closes the file.
//!
//! A large append starts and ends on a page boundary, so that it can bypass the page cache. A small
//! one continues the last page, as the shared log does, because padding would multiply its size.

use super::block::{BlockHandle, BlockWriter, KEY_SUFFIX, TRAILER_BYTES};
use super::index::{self, ENTRIES_PER_PAGE, IndexEntry, IndexTarget};
use super::properties::TableProperties;
use super::{PAGE_BYTES, RunFile, RunFileReader, footer};
use crate::column_families::{ColumnFamilies, Error, RunAppender};
use crate::keys::{self, RECORD_KEY_BYTES, RunId};
use millrace_common::ids::Offset;
use millrace_wire::batch::headers;

/// The size limit of a data block, unless it holds a single entry.
const BLOCK_BYTES: usize = 64 << 10;

/// Appends of at least this size are padded, which adds at most 3% on average.
const MIN_ALIGNED_BYTES: u64 = 64 << 10;

/// One append to a run's file.
pub struct RunFileBuilder<'a> {
    column_families: &'a dyn ColumnFamilies,
    id: RunId,
    /// The file before this append.
    committed: RunFile,
    out: BlockWriter<'a>,
    entries: u64,
    roots: Vec<IndexEntry>,
    /// The finished data blocks of this append, and the unfinished one.
    new_blocks: Vec<IndexEntry>,
    block: Option<IndexEntry>,
}

/// The result of an append, which is not durable until `appender` is synced.
pub struct WrittenFile<'a> {
    pub file: RunFile,
    pub appender: Box<dyn RunAppender + 'a>,
    pub appended_bytes: u64,
    pub max_timestamp_ms: i64,
}

impl<'a> RunFileBuilder<'a> {
    /// Prepares to append about `expected_bytes`. Creates the file if `committed` is empty.
    pub fn open(
        column_families: &'a dyn ColumnFamilies,
        id: RunId,
        committed: RunFile,
        expected_bytes: u64,
    ) -> Result<RunFileBuilder<'a>, Error> {
        let mut position = committed.len;
        if expected_bytes >= MIN_ALIGNED_BYTES {
            position = position.next_multiple_of(PAGE_BYTES as u64);
        }

        let file = column_families.append_to_run(id, committed.len, position)?;
        Ok(RunFileBuilder {
            column_families,
            id,
            out: BlockWriter::new(file, id, position),
            entries: committed.entries,
            roots: committed.roots(id)?,
            committed,
            new_blocks: Vec::new(),
            block: None,
        })
    }

    /// Adds an entry of one or more batches, whose offsets follow those of the earlier entries.
    pub fn push(&mut self, base: Offset, batches: &[u8]) -> Result<(), Error> {
        let last = self.block.as_ref().or(self.roots.last());
        let is_in_order = last.is_none_or(|last| last.next_offset <= base);
        let summary = headers(batches)
            .map(|header| IndexEntry::of_batch(&header))
            .reduce(IndexEntry::followed_by)
            .filter(|summary| is_in_order && summary.bytes == batches.len() as u64);
        let Some(mut summary) = summary else {
            return Err(Error::Corrupt {
                path: self.id.to_string(),
                reason: format!("the entry at offset {base} is out of order or not whole batches"),
            });
        };
        summary.base_offset = base;

        if self.out.block_len() + batches.len() > BLOCK_BYTES {
            self.finish_block()?;
        }
        let key = keys::record(self.id, base);
        self.out.write_row(&[&key, &KEY_SUFFIX], batches)?;
        self.entries += 1;
        self.block = Some(
            self.block
                .map_or(summary, |block| block.followed_by(summary)),
        );
        Ok(())
    }

    /// Ends the append, and leaves the file open for more.
    pub fn finish(mut self) -> Result<WrittenFile<'a>, Error> {
        self.finish_block()?;
        self.pad_before(0)?;
        self.flush()
    }

    /// Ends the append, and completes the SST file. It must have at least one entry.
    pub fn close(mut self) -> Result<WrittenFile<'a>, Error> {
        self.finish_block()?;
        if self.roots.len() > 1 {
            self.write_page(0)?;
        }

        let data_bytes = self.out.position;
        let (index, data_blocks) = self.write_rocksdb_index()?;
        let properties = TableProperties {
            number: self.id.number,
            rows: self.entries,
            key_bytes: self.entries * (RECORD_KEY_BYTES + KEY_SUFFIX.len()) as u64,
            value_bytes: self.roots.iter().map(|root| root.bytes).sum(),
            data_blocks,
            data_bytes,
            index_bytes: self.out.position - data_bytes,
        };
        let properties = self.write_named_rows(&properties.rows())?;

        // The footer must directly follow the metaindex and end the file, so the padding comes
        // first. Each length in the metaindex fits in one byte.
        let metaindex = [
            ("rocksdb.index".to_owned(), index.encode()),
            ("rocksdb.properties".to_owned(), properties.encode()),
        ];
        let row_bytes = metaindex
            .iter()
            .map(|(key, value)| 3 + key.len() + value.len() + 4);
        self.pad_before(row_bytes.sum::<usize>() + 4 + TRAILER_BYTES + footer::BYTES)?;
        let metaindex = self.write_named_rows(&metaindex)?;
        let footer = footer::encode(metaindex.len, self.out.context, self.out.position);
        self.out.write(&footer)?;
        self.flush()
    }

    /// Ends the unfinished data block, and writes the index pages that it fills.
    fn finish_block(&mut self) -> Result<(), Error> {
        let Some(mut block) = self.block.take() else {
            return Ok(());
        };
        block.target = IndexTarget::Block;
        block.handle = self.out.finish_rows()?;
        self.new_blocks.push(block);
        self.roots.push(block);

        // The roots descend in height, so it is enough to compare the ends of a would-be page.
        while let Some([first, .., last]) = self.roots.last_chunk::<ENTRIES_PER_PAGE>()
            && first.height() == last.height()
        {
            self.write_page(self.roots.len() - ENTRIES_PER_PAGE)?;
        }
        Ok(())
    }

    /// Replaces the roots from `first` on with one index page.
    fn write_page(&mut self, first: usize) -> Result<(), Error> {
        let children = self.roots.split_off(first);
        let handle = self.out.finish_with(&index::encode(&children))?;

        let height = children[0].height() + 1;
        let summary = children.into_iter().reduce(IndexEntry::followed_by);
        self.roots.extend(summary.map(|summary| IndexEntry {
            target: IndexTarget::Page { height },
            handle,
            ..summary
        }));
        Ok(())
    }

    /// Writes the block that maps the last offset of each data block to its location. Also returns
    /// the number of data blocks.
    fn write_rocksdb_index(&mut self) -> Result<(BlockHandle, u64), Error> {
        let reader = RunFileReader::new(self.column_families.read_run(self.id)?, self.id);
        let old_blocks = reader.blocks_from(&self.committed, Offset(0))?;

        let mut count = 0;
        for block in old_blocks.chain(self.new_blocks.drain(..).map(Ok)) {
            let block = block?;
            let key = keys::record(self.id, Offset(block.next_offset.0 - 1));
            self.out.write_row(&[&key], &block.handle.encode())?;
            count += 1;
        }
        Ok((self.out.finish_rows()?, count))
    }

    fn write_named_rows(&mut self, rows: &[(String, Vec<u8>)]) -> Result<BlockHandle, Error> {
        for (name, value) in rows {
            self.out.write_row(&[name.as_bytes()], value)?;
        }
        self.out.finish_rows()
    }

    /// Pads a large append, so that it ends on a page boundary after `remaining_bytes` more.
    fn pad_before(&mut self, remaining_bytes: usize) -> Result<(), Error> {
        if self.out.position - self.committed.len < MIN_ALIGNED_BYTES {
            return Ok(());
        }
        let end = self.out.position as usize + remaining_bytes;
        let padding = end.next_multiple_of(PAGE_BYTES) - end;
        self.out.write(&[0; PAGE_BYTES][..padding])
    }

    fn flush(mut self) -> Result<WrittenFile<'a>, Error> {
        self.out.file.flush()?;
        let timestamps = self.roots.iter().map(|root| root.max_timestamp_ms);
        Ok(WrittenFile {
            file: RunFile {
                len: self.out.position,
                entries: self.entries,
                index_roots: index::encode(&self.roots).into_boxed_slice().into(),
            },
            appender: self.out.file,
            appended_bytes: self.out.position - self.committed.len,
            max_timestamp_ms: timestamps.max().unwrap_or(-1),
        })
    }
}
