//! The blocks of an SST file, which are the unit of reading and of checksums.
//!
//! ```text
//! block    contents | compression 1 | checksum 4
//! contents rows | position of each row 4 | row count 4
//! row      shared key length v = 0 | key length v | value length v | key | value
//! ```
//!
//! Fixed-size integers are little-endian, and `v` is a varint. An index page is a block with other
//! contents.

use crate::column_families::{Error, RunAppender};
use crate::keys::{self, RunId};
use crc32c::{crc32c, crc32c_append};
use millrace_common::ids::Offset;
use millrace_common::varint;
use std::ops::Range;

const NO_COMPRESSION: u8 = 0;

/// The size of the compression type and the checksum.
pub const TRAILER_BYTES: usize = 5;

/// Follows each key in a data block: the type "value" and sequence number 0.
pub const KEY_SUFFIX: [u8; 8] = 1u64.to_le_bytes();

/// The position of a block in its file, and its size without the trailer.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct BlockHandle {
    pub position: u64,
    pub len: u32,
}

impl BlockHandle {
    /// Returns the position after the block's trailer.
    pub fn end(self) -> u64 {
        let len = u64::from(self.len) + TRAILER_BYTES as u64;
        self.position.saturating_add(len)
    }

    pub(super) fn encode(self) -> Vec<u8> {
        let mut encoded = Vec::new();
        varint::put(&mut encoded, self.position);
        varint::put(&mut encoded, self.len.into());
        encoded
    }
}

/// A number that is added to each checksum of a file, together with the block's position. A block
/// that was written to the wrong file or position therefore fails its check.
#[derive(Clone, Copy)]
pub struct ChecksumContext(pub u32);

impl ChecksumContext {
    pub fn of(id: RunId) -> ChecksumContext {
        // Zero would disable the context in RocksDB.
        ChecksumContext(crc32c(&keys::record(id, Offset(0))) | 1)
    }

    /// Converts the CRC of the bytes at `position` to the form that RocksDB stores.
    pub fn checksum(self, crc: u32, position: u64) -> [u8; 4] {
        let masked = crc.rotate_right(15).wrapping_add(0xa282_ead8);
        let position = (position as u32).wrapping_add((position >> 32) as u32);
        masked.wrapping_add(self.0 ^ position).to_le_bytes()
    }

    /// Returns the contents of a block that was read with its trailer, if its checksum matches.
    pub fn verify(self, block: &[u8], handle: BlockHandle) -> Option<&[u8]> {
        let (covered, stored) = block.split_last_chunk::<4>()?;
        if *stored != self.checksum(crc32c(covered), handle.position) {
            return None;
        }
        block.get(..handle.len as usize)
    }
}

/// Writes blocks to the end of a file. Values go straight into the file's buffer.
pub struct BlockWriter<'a> {
    pub file: Box<dyn RunAppender + 'a>,
    pub context: ChecksumContext,
    /// The position of the next byte.
    pub position: u64,
    block: UnfinishedBlock,
}

#[derive(Default)]
struct UnfinishedBlock {
    len: u32,
    row_positions: Vec<u32>,
    crc: u32,
}

impl<'a> BlockWriter<'a> {
    pub fn new(file: Box<dyn RunAppender + 'a>, id: RunId, position: u64) -> BlockWriter<'a> {
        BlockWriter {
            file,
            context: ChecksumContext::of(id),
            position,
            block: UnfinishedBlock::default(),
        }
    }

    /// Returns the size of the unfinished block.
    pub fn block_len(&self) -> usize {
        self.block.len as usize
    }

    /// Adds a row to the unfinished block. Its key is the concatenation of `key`.
    pub fn write_row(&mut self, key: &[&[u8]], value: &[u8]) -> Result<(), Error> {
        self.block.row_positions.push(self.block.len);

        let mut header = Vec::with_capacity(48);
        let key_len = key.iter().map(|part| part.len()).sum();
        for len in [0, key_len, value.len()] {
            varint::put(&mut header, len as u64);
        }
        key.iter().for_each(|part| header.extend_from_slice(part));

        self.write_in_block(&header)?;
        self.write_in_block(value)
    }

    /// Ends the block that [`BlockWriter::write_row`] has added rows to.
    pub fn finish_rows(&mut self) -> Result<BlockHandle, Error> {
        let mut numbers = std::mem::take(&mut self.block.row_positions);
        numbers.push(numbers.len() as u32);
        let encoded = Vec::from_iter(numbers.into_iter().flat_map(u32::to_le_bytes));
        self.finish_with(&encoded)
    }

    /// Writes the last bytes of a block, and its trailer.
    pub fn finish_with(&mut self, bytes: &[u8]) -> Result<BlockHandle, Error> {
        self.write_in_block(bytes)?;
        let UnfinishedBlock { len, crc, .. } = std::mem::take(&mut self.block);
        let position = self.position - u64::from(len);

        let crc = crc32c_append(crc, &[NO_COMPRESSION]);
        self.write(&[NO_COMPRESSION])?;
        self.write(&self.context.checksum(crc, position))?;
        Ok(BlockHandle { position, len })
    }

    /// Writes bytes that no block's checksum covers.
    pub fn write(&mut self, bytes: &[u8]) -> Result<(), Error> {
        self.position += bytes.len() as u64;
        self.file.append(bytes)
    }

    fn write_in_block(&mut self, bytes: &[u8]) -> Result<(), Error> {
        // The largest block holds one raft entry, which fits in a log segment.
        self.block.len += bytes.len() as u32;
        self.block.crc = crc32c_append(self.block.crc, bytes);
        self.write(bytes)
    }
}

/// One raft entry in a data block.
pub struct DataRow {
    pub base: Offset,
    /// The range of the block that holds the entry's batches.
    pub value: Range<usize>,
}

/// Parses the contents of a data block. Returns `None` if they are malformed.
pub fn data_rows(contents: &[u8]) -> Option<Vec<DataRow>> {
    parse_rows(contents, |key, value| {
        let base = keys::parse_record(key.strip_suffix(&KEY_SUFFIX)?)?.base;
        Some(DataRow { base, value })
    })
}

/// Parses the contents of a metaindex, whose values are the locations of other blocks.
pub fn listed_handles(contents: &[u8]) -> Option<Vec<BlockHandle>> {
    parse_rows(contents, |_, value| {
        let mut encoded = &contents[value];
        Some(BlockHandle {
            position: varint::get(&mut encoded)?,
            len: varint::get(&mut encoded)?.try_into().ok()?,
        })
    })
}

/// Calls `parse` with the key of each row, and the range of `contents` that holds its value.
fn parse_rows<T>(
    contents: &[u8],
    parse: impl Fn(&[u8], Range<usize>) -> Option<T>,
) -> Option<Vec<T>> {
    let (body, count) = contents.split_last_chunk::<4>()?;
    let count = u32::from_le_bytes(*count) as usize;
    let rows_len = body.len().checked_sub(4 * count)?;

    let mut rest = &body[..rows_len];
    let mut rows = Vec::with_capacity(count);
    while !rest.is_empty() {
        let _shared_key_len = varint::get(&mut rest)?;
        let key_len = varint::get(&mut rest)? as usize;
        let value_len = varint::get(&mut rest)? as usize;
        let key = rest.split_off(..key_len)?;

        let start = rows_len - rest.len();
        rest.split_off(..value_len)?;
        rows.push(parse(key, start..start + value_len)?);
    }
    Some(rows)
}
