//! Writes SST files for RocksDB to ingest.
//!
//! RocksDB's `SstFileWriter` copies each value twice and then writes it through the page cache, and
//! the `rocksdb` crate cannot change that. This writer copies a value once, into a buffer that the
//! disk reads directly. See docs/design/sealing.md.
//!
//! The files use a subset of the block-based table format, version 6: no compression, no filters,
//! no shared key prefixes, and only values with sequence number 0.
//!
//! ```text
//! file     data blocks | index block | properties block | extents block | zeros |
//!          metaindex block | footer
//! block    rows | offset of each row 4 | row count 4 | compression 1 | checksum 4
//! row      shared key length v = 0 | key length v | value length v | key | value
//! ```
//!
//! Fixed-size integers are little-endian, and `v` is a varint. Each index row maps a data block's
//! last key to the block's offset and size. The metaindex does the same for the other blocks.
//! The optional [`extents`] block is an addition to the format, which RocksDB ignores.

mod direct;
mod extents;
mod properties;
mod reader;
#[cfg(test)]
mod tests;

pub(super) use reader::SstReader;

use crc32c::{crc32c, crc32c_append};
use direct::{DirectFile, SECTOR_BYTES};
use extents::{EXTENTS_BLOCK, ExtentList};
use millrace_common::varint;
use properties::TableProperties;
use std::io;
use std::path::Path;

const FORMAT_VERSION: u32 = 6;
const MAGIC: u64 = 0x88e2_41b7_85f4_cff7;
const FOOTER_MAGIC: [u8; 4] = [0x3e, 0x00, 0x7a, 0x00];
const FOOTER_BYTES: usize = 53;
const CHECKSUM_CRC32C: u8 = 1;
const NO_COMPRESSION: u8 = 0;
/// The compression type and the checksum that follow each block.
const BLOCK_TRAILER_BYTES: usize = 5;
/// Follows each key in a data block: the type "value" and sequence number 0.
const KEY_SUFFIX: [u8; 8] = 1u64.to_le_bytes();

pub(super) struct SstWriter {
    file: DirectFile,
    block_bytes: usize,
    /// Added to each checksum, together with the block's offset. A block that was written to the
    /// wrong file or position therefore fails its check.
    context: u32,
    block: OpenBlock,
    last_key: Vec<u8>,
    /// The last key and the handle of each finished data block.
    index: Vec<(Vec<u8>, Vec<u8>)>,
    extents: ExtentList,
    properties: TableProperties,
}

/// The state of the block being written. Its rows are already in the file's buffer.
#[derive(Default)]
struct OpenBlock {
    bytes: usize,
    row_offsets: Vec<u32>,
    crc: u32,
}

impl SstWriter {
    /// Creates the file. A data block ends with the row that takes it to `block_bytes`.
    pub fn create(path: &Path, block_bytes: usize) -> io::Result<SstWriter> {
        let random = || getrandom::u64().map_err(io::Error::other);
        Ok(SstWriter {
            file: DirectFile::create(path)?,
            block_bytes,
            // Zero would disable the context.
            context: random()? as u32 | 1,
            block: OpenBlock::default(),
            last_key: Vec::new(),
            index: Vec::new(),
            extents: ExtentList::default(),
            properties: TableProperties::new([random()?, random()?]),
        })
    }

    pub fn is_empty(&self) -> bool {
        self.properties.rows == 0
    }

    /// Adds a row. Fails unless its key is greater than all earlier keys.
    pub fn put(&mut self, key: &[u8], value: &[u8]) -> io::Result<()> {
        if !self.is_empty() && *self.last_key >= *key {
            return Err(io::Error::other(format!(
                "cannot ingest row {}: keys must be strictly ascending",
                self.properties.rows
            )));
        }
        key.clone_into(&mut self.last_key);
        self.write_row(&[key, &KEY_SUFFIX], value)?;
        self.extents
            .add_row(key, self.block.bytes - value.len()..self.block.bytes);
        self.properties.rows += 1;
        self.properties.key_bytes += (key.len() + KEY_SUFFIX.len()) as u64;
        self.properties.value_bytes += value.len() as u64;
        if self.block.bytes >= self.block_bytes {
            self.finish_data_block()
        } else {
            Ok(())
        }
    }

    /// Completes and syncs a file that has at least one row. Returns its size.
    pub fn finish(mut self) -> io::Result<u64> {
        if self.block.bytes > 0 {
            self.finish_data_block()?;
        }
        self.properties.data_blocks = self.index.len() as u64;
        self.properties.data_bytes = self.file.len();
        let index = std::mem::take(&mut self.index);
        let index = self.write_block(&index)?;
        self.properties.index_bytes = self.file.len() - self.properties.data_bytes;
        let properties = self.write_block(&self.properties.rows())?;
        let mut metaindex = vec![("rocksdb.index", index), ("rocksdb.properties", properties)];
        if let Some(extents) = std::mem::take(&mut self.extents).into_rows() {
            metaindex.insert(0, (EXTENTS_BLOCK, self.write_block(&extents)?));
        }

        // The footer must directly follow the metaindex and end the file, and direct I/O writes
        // only whole sectors. So the padding goes before the metaindex.
        let metaindex_bytes = small_block_bytes(&metaindex);
        let end = self.file.len() as usize + metaindex_bytes + BLOCK_TRAILER_BYTES + FOOTER_BYTES;
        let padding = end.next_multiple_of(SECTOR_BYTES) - end;
        self.file.append(&[0; SECTOR_BYTES][..padding])?;
        self.write_block(&metaindex)?;
        self.write_footer(metaindex_bytes as u32)?;
        self.file.finish()
    }

    fn finish_data_block(&mut self) -> io::Result<()> {
        let handle = self.finish_block()?;
        self.extents.finish_block(&handle);
        self.index.push((self.last_key.clone(), handle));
        Ok(())
    }

    fn write_block(&mut self, rows: &[(impl AsRef<[u8]>, Vec<u8>)]) -> io::Result<Vec<u8>> {
        for (key, value) in rows {
            self.write_row(&[key.as_ref()], value)?;
        }
        self.finish_block()
    }

    fn write_row(&mut self, key: &[&[u8]], value: &[u8]) -> io::Result<()> {
        let offset = u32::try_from(self.block.bytes).map_err(io::Error::other)?;
        self.block.row_offsets.push(offset);
        let mut header = Vec::with_capacity(64);
        let key_bytes = key.iter().map(|part| part.len()).sum();
        for length in [0, key_bytes, value.len()] {
            varint::put(&mut header, length as u64);
        }
        key.iter().for_each(|part| header.extend_from_slice(part));
        self.write_in_block(&header)?;
        self.write_in_block(value)
    }

    fn write_in_block(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.block.bytes += bytes.len();
        self.block.crc = crc32c_append(self.block.crc, bytes);
        self.file.append(bytes)
    }

    /// Ends the open block, and returns its handle: its offset and its size without the trailer.
    fn finish_block(&mut self) -> io::Result<Vec<u8>> {
        let mut numbers = std::mem::take(&mut self.block.row_offsets);
        numbers.push(numbers.len() as u32);
        self.write_in_block(&Vec::from_iter(
            numbers.iter().flat_map(|n| n.to_le_bytes()),
        ))?;
        let OpenBlock { bytes, crc, .. } = std::mem::take(&mut self.block);
        let offset = self.file.len() - bytes as u64;
        let checksum = stored_checksum(self.context, crc32c_append(crc, &[NO_COMPRESSION]), offset);
        self.file.append(&[NO_COMPRESSION])?;
        self.file.append(&checksum)?;
        let mut handle = Vec::new();
        varint::put(&mut handle, offset);
        varint::put(&mut handle, bytes as u64);
        Ok(handle)
    }

    fn write_footer(&mut self, metaindex_bytes: u32) -> io::Result<()> {
        let mut footer = [0; FOOTER_BYTES];
        footer[0] = CHECKSUM_CRC32C;
        footer[1..5].copy_from_slice(&FOOTER_MAGIC);
        footer[9..13].copy_from_slice(&self.context.to_le_bytes());
        footer[13..17].copy_from_slice(&metaindex_bytes.to_le_bytes());
        footer[41..45].copy_from_slice(&FORMAT_VERSION.to_le_bytes());
        footer[45..].copy_from_slice(&MAGIC.to_le_bytes());
        let checksum = stored_checksum(self.context, crc32c(&footer), self.file.len());
        footer[5..9].copy_from_slice(&checksum);
        self.file.append(&footer)
    }
}

/// Converts the CRC of the bytes at `offset` to the form that RocksDB stores.
fn stored_checksum(context: u32, crc: u32, offset: u64) -> [u8; 4] {
    let masked = crc.rotate_right(15).wrapping_add(0xa282_ead8);
    let position = (offset as u32).wrapping_add((offset >> 32) as u32);
    masked.wrapping_add(context ^ position).to_le_bytes()
}

/// Returns the size, without the trailer, of a block whose lengths each fit in one varint byte.
fn small_block_bytes(rows: &[(&str, Vec<u8>)]) -> usize {
    let row_bytes = |(key, value): &(&str, Vec<u8>)| 3 + key.len() + value.len() + 4;
    rows.iter().map(row_bytes).sum::<usize>() + 4
}
