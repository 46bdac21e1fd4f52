//! Sequential reading of blocks, from a file or from memory.

use super::format::{
    self, BLOCK_HEADER_LEN, BlockHeader, RecordError, SegmentHeader, SegmentHeaderError,
};
use super::format::{SEGMENT_HEADER_LEN, SEGMENT_HEADER_USED};
use super::{Error, Record};
use bytes::Bytes;

/// Reads the blocks of one segment.
pub(super) struct BlockReader<'a> {
    pub file: &'a str,
    pub header: SegmentHeader,
    /// No block may extend past this offset.
    pub limit: u64,
    /// Reads the given number of bytes at an offset. The range is always within `limit`.
    pub read: &'a dyn Fn(u64, usize) -> Result<Bytes, Error>,
}

/// The result of reading at an offset where a block could start.
pub(super) enum BlockRead {
    Block(Block),
    /// There is no intact block. `at` is the offset of the invalid data.
    Invalid {
        at: u64,
        reason: &'static str,
    },
}

pub(super) struct Block {
    pub synced: u64,
    /// The offset at which the next block can start.
    pub next: u64,
    /// Each record with its offset in the file and its length.
    pub records: Vec<(u32, u32, Record)>,
}

impl BlockReader<'_> {
    pub(super) fn at(&self, at: u64) -> Result<BlockRead, Error> {
        let invalid = |at, reason| Ok(BlockRead::Invalid { at, reason });
        if at + BLOCK_HEADER_LEN as u64 > self.limit {
            return invalid(at, "the block is truncated");
        }
        let bytes = (self.read)(at, BLOCK_HEADER_LEN)?;
        let Some(block) = BlockHeader::decode(&bytes, self.header.number, at)
            .filter(|block| block.salt == self.header.salt)
        else {
            return invalid(at, "the block's header is invalid");
        };
        if block.end() > self.limit {
            return invalid(at, "the block is longer than the segment");
        }
        let start = at + BLOCK_HEADER_LEN as u64;
        let body = (self.read)(start, block.body_len as usize)?;
        match format::decode_body(&body, block.records, self.header.record_seed()) {
            Ok(records) => Ok(BlockRead::Block(Block {
                synced: u64::from(block.synced),
                next: format::align(block.end()),
                records: records
                    .into_iter()
                    .map(|(range, record)| {
                        let offset = start as u32 + range.start as u32;
                        (offset, range.len() as u32, record)
                    })
                    .collect(),
            })),
            Err((offset, fault)) => {
                let offset = start + offset as u64;
                match fault {
                    RecordError::Invalid(reason) => invalid(offset, reason),
                    fault => Err(record_error(self.file, offset, fault)),
                }
            }
        }
    }
}

/// Converts a decoding failure into the error for a record that was required to be valid.
pub(super) fn record_error(file: &str, offset: u64, fault: RecordError) -> Error {
    match fault {
        RecordError::UnknownKind(kind) => Error::UnknownKind {
            file: file.to_owned(),
            offset,
            kind,
        },
        RecordError::Invalid(reason) | RecordError::Malformed(reason) => {
            Error::corrupt(file, offset, reason)
        }
    }
}

/// Visits the records of an in-memory segment up to its first invalid block, and returns that
/// block's offset. Intended for tools and fuzzing. Only [`super::SharedLog::open`] decides whether
/// the end is a torn tail or corruption.
pub fn replay_bytes(image: &Bytes, visit: &mut dyn FnMut(u32, Record)) -> Result<u32, Error> {
    let file = "segment image";
    let used = image.first_chunk::<SEGMENT_HEADER_USED>();
    let header = match used.map(SegmentHeader::decode) {
        Some(Ok(header)) => header,
        Some(Err(SegmentHeaderError::UnknownVersion(version))) => {
            let file = file.to_owned();
            return Err(Error::UnknownVersion { file, version });
        }
        Some(Err(SegmentHeaderError::Invalid)) | None => {
            return Err(Error::corrupt(file, 0, "the segment's header is invalid"));
        }
    };
    let blocks = BlockReader {
        file,
        header,
        limit: image.len().min(u32::MAX as usize) as u64,
        read: &|offset, len| Ok(image.slice(offset as usize..offset as usize + len)),
    };
    let mut at = SEGMENT_HEADER_LEN;
    while let BlockRead::Block(block) = blocks.at(at)? {
        for (offset, _, record) in block.records {
            visit(offset, record);
        }
        at = block.next;
    }
    Ok(at.min(blocks.limit) as u32)
}
