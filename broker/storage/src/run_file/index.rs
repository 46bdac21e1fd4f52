//! The index of a run's file: a B-tree that grows only at its right edge, and is never rewritten.
//!
//! Each data block gets an [`IndexEntry`]. The newest entries are the *roots*, which the run's row
//! holds. Once [`ENTRIES_PER_PAGE`] roots have the same height, they are appended to the file as an
//! *index page*, and one entry for that page takes their place. With three entries per page, the
//! roots after seven blocks would be:
//!
//! ```text
//! [page of blocks 1 to 3] [page of blocks 4 to 6] [block 7]
//! ```
//!
//! A file of 1 GiB has three levels, and its row about 50 roots. Closing leaves a single root.

use super::block::BlockHandle;
use millrace_common::ids::Offset;
use millrace_common::varint;
use millrace_wire::batch::BatchHeader;

/// Larger pages would save reads, but each append rewrites the roots in the run's row.
pub const ENTRIES_PER_PAGE: usize = 32;

/// A summary of consecutive record batches of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct IndexEntry {
    pub base_offset: Offset,
    /// The offset after the last batch.
    pub next_offset: Offset,
    /// The size of the batches.
    pub bytes: u64,
    /// The largest timestamp in the first batch, or -1 if there is none or it is unknown.
    pub first_timestamp_ms: i64,
    pub max_timestamp_ms: i64,
    pub target: IndexTarget,
    /// The location of a page or block in the run's file.
    pub handle: BlockHandle,
}

/// The part of a run that an [`IndexEntry`] describes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum IndexTarget {
    /// An index page. At height 1, it lists blocks.
    Page { height: u8 },
    /// A data block, or one raft entry of an indexed run. Looking inside it reads records.
    Block,
    /// One batch. These entries are derived from the batch headers, and never stored.
    Batch,
}

impl IndexEntry {
    pub(crate) fn of_batch(header: &BatchHeader) -> IndexEntry {
        IndexEntry {
            base_offset: Offset(header.base_offset),
            next_offset: Offset(header.next_offset()),
            bytes: header.size_bytes as u64,
            first_timestamp_ms: header.max_timestamp_ms,
            max_timestamp_ms: header.max_timestamp_ms,
            target: IndexTarget::Batch,
            handle: BlockHandle::default(),
        }
    }

    /// Extends the summary over the batches of `next`, which follow its own.
    pub(super) fn followed_by(self, next: IndexEntry) -> IndexEntry {
        IndexEntry {
            next_offset: next.next_offset,
            bytes: self.bytes + next.bytes,
            max_timestamp_ms: self.max_timestamp_ms.max(next.max_timestamp_ms),
            ..self
        }
    }

    pub(super) fn height(&self) -> u8 {
        match self.target {
            IndexTarget::Page { height } => height,
            IndexTarget::Block | IndexTarget::Batch => 0,
        }
    }
}

/// Encodes an index page or the roots. Each field is a varint with the difference from the same
/// field of the previous entry, so an entry takes about 16 bytes.
pub fn encode(entries: &[IndexEntry]) -> Vec<u8> {
    let mut out = Vec::new();
    let mut previous = [0; 8];
    for entry in entries {
        let fields = [
            entry.height().into(),
            entry.base_offset.0,
            entry.next_offset.0,
            entry.bytes.cast_signed(),
            entry.first_timestamp_ms,
            entry.max_timestamp_ms,
            entry.handle.position.cast_signed(),
            entry.handle.len.into(),
        ];

        for (field, previous) in fields.into_iter().zip(previous) {
            varint::put(&mut out, varint::zigzag(i64::wrapping_sub(field, previous)));
        }
        previous = fields;
    }
    out
}

/// Returns `None` if `encoded` is malformed.
pub fn decode(mut encoded: &[u8]) -> Option<Vec<IndexEntry>> {
    let mut entries = Vec::new();
    let mut fields = [0_i64; 8];
    while !encoded.is_empty() {
        for field in &mut fields {
            *field = field.wrapping_add(varint::unzigzag(varint::get(&mut encoded)?));
        }

        let [height, base, next, bytes, first_ms, max_ms, position, len] = fields;
        entries.push(IndexEntry {
            base_offset: Offset(base),
            next_offset: Offset(next),
            bytes: bytes.try_into().ok()?,
            first_timestamp_ms: first_ms,
            max_timestamp_ms: max_ms,
            target: match height.try_into().ok()? {
                0 => IndexTarget::Block,
                height => IndexTarget::Page { height },
            },
            handle: BlockHandle {
                position: position.try_into().ok()?,
                len: len.try_into().ok()?,
            },
        });
    }
    Some(entries)
}
