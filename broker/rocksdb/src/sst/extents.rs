//! The extents block of an SST file, which maps each key to the position and size of its value.
//! RocksDB's index has only the sizes of blocks, which do not give the size of a fetch response.
//!
//! ```text
//! extent   start of the value in its block v | its end v | block offset v | block size v
//! ```

use millrace_common::varint;
use std::ops::Range;

/// The block's name in the metaindex, where it sorts before RocksDB's blocks.
pub(super) const EXTENTS_BLOCK: &str = "millrace.extents";

/// A file may list this many rows, and one more for each [`BYTES_PER_EXTRA_ROW`] of its values so
/// far. A file of smaller rows gets no extents block, because each fetch reads the whole block.
const INITIAL_ROWS: usize = 64;
const BYTES_PER_EXTRA_ROW: usize = 8 << 10;

/// The position of a block in its file, and its size without the trailer.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct BlockHandle {
    pub offset: u64,
    pub bytes: u64,
}

impl BlockHandle {
    pub fn decode(mut encoded: &[u8]) -> Option<BlockHandle> {
        let offset = varint::get(&mut encoded)?;
        let bytes = varint::get(&mut encoded)?;
        Some(BlockHandle { offset, bytes })
    }
}

/// The data block that holds a value, and the value's range in that block.
pub(super) struct Extent {
    pub block: BlockHandle,
    pub value: Range<usize>,
}

impl Extent {
    pub fn decode(mut encoded: &[u8]) -> Option<Extent> {
        let start = varint::get(&mut encoded)? as usize;
        let end = varint::get(&mut encoded)? as usize;
        Some(Extent {
            block: BlockHandle::decode(encoded)?,
            value: start..end,
        })
    }
}

/// Collects the rows of the extents block while a file is written.
#[derive(Default)]
pub(super) struct ExtentList {
    rows: Vec<(Vec<u8>, Vec<u8>)>,
    /// The number of rows in finished data blocks. The others still lack their block's handle.
    finished_rows: usize,
    value_bytes: usize,
    has_too_many_rows: bool,
}

impl ExtentList {
    /// Adds a row whose value has the range `value` in the open data block.
    pub fn add_row(&mut self, key: &[u8], value: Range<usize>) {
        self.value_bytes += value.len();
        let max_rows = INITIAL_ROWS + self.value_bytes / BYTES_PER_EXTRA_ROW;
        self.has_too_many_rows |= self.rows.len() >= max_rows;
        if self.has_too_many_rows {
            return;
        }

        let mut extent = Vec::new();
        varint::put(&mut extent, value.start as u64);
        varint::put(&mut extent, value.end as u64);
        self.rows.push((key.to_vec(), extent));
    }

    pub fn finish_block(&mut self, handle: &[u8]) {
        for (_, extent) in &mut self.rows[self.finished_rows..] {
            extent.extend_from_slice(handle);
        }
        self.finished_rows = self.rows.len();
    }

    /// Returns the rows of the block, or `None` if the file gets no extents block.
    pub fn into_rows(self) -> Option<Vec<(Vec<u8>, Vec<u8>)>> {
        (!self.has_too_many_rows).then_some(self.rows)
    }
}
