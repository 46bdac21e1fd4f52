//! Record batches in message format v2, as validated views of the bytes that a client sent.
//!
//! [`split`] splits a buffer into batches, [`Batch::validate_produced`] enforces the rules for
//! produced batches, and [`BatchMut`] updates the few fields that the broker assigns. The broker
//! stores and serves the original bytes, unless the topic requires a different codec (see
//! [`Batch::recompressed`]).

mod header;
mod patch;
mod produced;
mod recompress;
mod retain;

pub(crate) use header::checksum;
pub use header::{
    Attributes, BatchHeader, HEADER_BYTES, MAGIC, NO_PRODUCER_EPOCH, NO_PRODUCER_ID, NO_SEQUENCE,
    NO_TIMESTAMP, TimestampType,
};
pub use patch::BatchMut;
pub use produced::{
    InvalidRecord, InvalidRecords, ProducedBatchError, ProducedRecordsError, RecordFault,
    RecordRules, RecordsSummary,
};
pub use recompress::RecompressError;
pub use retain::RetainError;

use crate::compression::{self, Compression};
use crate::record::Records;
use bytes::Bytes;

/// The maximum decompressed size of a stored batch that the broker searches or rewrites.
pub const MAX_DECOMPRESSED_BATCH_BYTES: usize = 128 << 20;

/// The bytes are not a valid record batch. The broker responds with CORRUPT_MESSAGE unless the
/// variant names another error code.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    #[error("record batch is truncated: it needs {needed} bytes, but only {remaining} remain")]
    Truncated { needed: usize, remaining: usize },
    #[error("record batch has length {length}, but the minimum is {}", HEADER_BYTES - header::LENGTH_END)]
    BadLength { length: i32 },
    /// UNSUPPORTED_FOR_MESSAGE_FORMAT.
    #[error("message format {magic} is no longer supported, the batch must have magic 2")]
    OldMagic { magic: i8 },
    #[error("record batch has unknown magic {magic}, expected 2")]
    UnknownMagic { magic: i8 },
    #[error(
        "record batch at offset {base_offset} has invalid last offset delta {last_offset_delta}"
    )]
    BadOffsets {
        base_offset: i64,
        last_offset_delta: i32,
    },
    #[error("record batch has invalid record count {count} for a payload of {payload} bytes")]
    BadCount { count: i32, payload: usize },
    #[error(
        "record batch at offset {base_offset} has CRC {computed:08x}, but its header says \
         {stored:08x}"
    )]
    BadCrc {
        base_offset: i64,
        stored: u32,
        computed: u32,
    },
    /// UNSUPPORTED_COMPRESSION_TYPE.
    #[error("record batch has unknown compression type {bits}")]
    UnknownCompression { bits: u8 },
    #[error("{bytes} unexpected bytes follow the record batch")]
    TrailingBytes { bytes: usize },
}

/// A batch's records cannot be decompressed, or a record cannot be decoded.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RecordsError {
    #[error(transparent)]
    Batch(#[from] Error),
    #[error(transparent)]
    Compression(#[from] compression::Error),
    #[error(transparent)]
    Record(#[from] crate::record::Error),
}

/// The bytes of one record batch, with a validated header.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Batch {
    header: BatchHeader,
    bytes: Bytes,
}

impl Batch {
    /// Decodes `bytes`, which must be exactly one batch. Does not verify the CRC.
    pub fn decode(bytes: Bytes) -> Result<Batch, Error> {
        let header = BatchHeader::decode(&bytes)?;
        match bytes.len() - header.size_bytes {
            0 => Ok(Batch { header, bytes }),
            trailing => Err(Error::TrailingBytes { bytes: trailing }),
        }
    }

    pub fn header(&self) -> &BatchHeader {
        &self.header
    }

    pub fn bytes(&self) -> &Bytes {
        &self.bytes
    }

    pub fn into_bytes(self) -> Bytes {
        self.bytes
    }

    pub fn verify_crc(&self) -> Result<(), Error> {
        let computed = checksum(&self.bytes);
        if computed == self.header.crc {
            return Ok(());
        }
        Err(Error::BadCrc {
            base_offset: self.header.base_offset,
            stored: self.header.crc,
            computed,
        })
    }

    /// Returns the records section in wire format, possibly compressed.
    pub fn payload(&self) -> Bytes {
        self.bytes.slice(HEADER_BYTES..)
    }

    /// Returns an iterator over the records. Fails if they decompress to more than `limit_bytes`.
    pub fn records(&self, limit_bytes: usize) -> Result<Records, RecordsError> {
        let codec = self.header.attributes.compression()?;
        let payload = self.payload();
        // A batch emptied by log compaction has no compression frame, regardless of its codec.
        let is_empty = payload.is_empty() && self.header.record_count == 0;
        let section = if is_empty || codec == Compression::None {
            payload
        } else {
            compression::decompress(codec, &payload, limit_bytes)?
        };
        Ok(Records::new(section, self.header.record_count))
    }
}

/// Returns whether the stored CRC matches, without validating the header's counts and offsets.
pub fn has_valid_crc(batch: &[u8]) -> bool {
    let stored = batch.get(header::CRC_AT..).and_then(|at| at.first_chunk());
    batch.len() >= HEADER_BYTES
        && stored.is_some_and(|stored| u32::from_be_bytes(*stored) == checksum(batch))
}

/// An invalid batch at byte `position` of a sequence of batches.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("at byte {position}: {error}")]
pub struct SplitError {
    pub position: usize,
    pub error: Error,
}

/// Iterates over the headers of batches that were validated before. A malformed batch ends it.
pub fn headers(bytes: &[u8]) -> impl Iterator<Item = BatchHeader> + '_ {
    let mut rest = bytes;
    std::iter::from_fn(move || {
        let header = BatchHeader::decode(rest).ok()?;
        rest = rest.get(header.size_bytes..)?;
        Some(header)
    })
}

/// Iterates over the batches in `bytes` without copying them. Iteration ends after the first error.
pub fn split(bytes: Bytes) -> Split {
    Split { bytes, position: 0 }
}

#[derive(Clone, Debug)]
pub struct Split {
    bytes: Bytes,
    position: usize,
}

impl Iterator for Split {
    type Item = Result<Batch, SplitError>;

    fn next(&mut self) -> Option<Self::Item> {
        let rest = &self.bytes[self.position..];
        if rest.is_empty() {
            return None;
        }
        let position = self.position;
        Some(match BatchHeader::decode(rest) {
            Ok(header) => {
                self.position += header.size_bytes;
                let bytes = self.bytes.slice(position..self.position);
                Ok(Batch { header, bytes })
            }
            Err(error) => {
                self.position = self.bytes.len();
                Err(SplitError { position, error })
            }
        })
    }
}
