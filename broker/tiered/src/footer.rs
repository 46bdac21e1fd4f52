//! The format of an object, whose integers are big-endian:
//!
//! ```text
//! block ... | footer (protobuf) | footer length (4) | footer CRC-32C (4) | "MRT" | version (1)
//! ```
//!
//! A block is a sequence of whole record batches. The last 12 bytes are the *trailer*, from which a
//! reader without a manifest finds the footer.

use crate::{Manifest, ManifestEntry, ObjectName};
use bytes::{BufMut as _, Bytes};
use crc32c::crc32c;
use millrace_common::aborted::AbortedTransaction;
use millrace_common::ids::Offset;
use millrace_wire::batch::{BatchHeader, headers};
use prost::Message as _;
use std::ops::Range;

const MAGIC: &[u8; 3] = b"MRT";
const VERSION: u8 = 1;

pub const TRAILER_BYTES: u64 = 12;

/// A footer usually takes a few KiB. A larger one than this is rejected before it is downloaded.
pub const MAX_FOOTER_BYTES: u64 = 2 << 20;

/// A block is larger than 1 MiB only if one batch is, and no log entry is larger than this.
pub const MAX_BLOCK_BYTES: u32 = 256 << 20;

/// Bytes that are not a valid object.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum FormatError {
    #[error("it does not end with the trailer of a Millrace object")]
    NoTrailer,
    #[error("it has format version {0}, but this release reads version {VERSION}")]
    Version(u8),
    #[error("its footer has a wrong length or checksum")]
    FooterChecksum,
    #[error("it has a wrong checksum")]
    Checksum,
    #[error("its footer has more than {MAX_FOOTER_BYTES} bytes")]
    FooterTooLarge,
    #[error("the block at byte {0} has a wrong length or checksum")]
    BlockChecksum(u64),
    #[error("its footer belongs to the object {0}")]
    OtherObject(ObjectName),
    #[error("its {0} are inconsistent")]
    Inconsistent(&'static str),
    #[error(transparent)]
    Protobuf(#[from] prost::DecodeError),
}

#[derive(Clone, Copy, PartialEq, Eq, prost::Message)]
pub(crate) struct BlockRecord {
    #[prost(int64, tag = "1")]
    pub next_offset: i64,
    #[prost(uint32, tag = "2")]
    pub bytes: u32,
    #[prost(fixed32, tag = "3")]
    pub crc32c: u32,
    #[prost(sint64, tag = "4")]
    pub max_timestamp_ms: i64,
}

/// The first offset of a leader epoch.
#[derive(Clone, Copy, PartialEq, Eq, prost::Message)]
pub struct EpochRecord {
    #[prost(int32, tag = "1")]
    pub epoch: i32,
    #[prost(int64, tag = "2")]
    pub start_offset: i64,
}

#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct Footer {
    /// The partition's manifest before any folding that this object causes. Its last entry is this
    /// object.
    #[prost(message, required, tag = "1")]
    pub(crate) unfolded: Manifest,
    #[prost(message, repeated, tag = "2")]
    pub(crate) blocks: Vec<BlockRecord>,
    /// Every aborted transaction with records in this object, even if its marker is in a later one.
    /// They are ordered by marker, in the encoding of [`AbortedTransaction`].
    #[prost(bytes = "vec", tag = "3")]
    pub(crate) aborted: Vec<u8>,
    /// The leader epochs of the whole log up to the end of this object, for a restore.
    #[prost(message, repeated, tag = "4")]
    pub epochs: Vec<EpochRecord>,
    /// Whether the object is a whole copy of a compacted partition, and not a part of a log.
    #[prost(bool, tag = "5")]
    pub is_backup: bool,
}

/// A block's offsets, and its place in its object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BlockLocation {
    pub offsets: Range<Offset>,
    pub bytes: Range<u64>,
    pub max_timestamp_ms: i64,
    crc32c: u32,
}

/// A block whose checksum has been verified.
#[derive(Clone, Debug)]
pub struct Block {
    pub offsets: Range<Offset>,
    pub records: Bytes,
    aborted: Vec<AbortedTransaction>,
}

impl Footer {
    /// Returns the manifest that commits this object.
    pub fn manifest(&self) -> Manifest {
        let mut manifest = self.unfolded.clone();
        manifest.fold(u32::MAX);
        manifest
    }

    /// Returns the entry of this object alone.
    pub fn entry(&self) -> ManifestEntry {
        self.unfolded.entries.last().copied().unwrap_or_default()
    }

    /// Returns the entries that were folded into `entry`, which must point at this object. If this
    /// object is the entry's fallback instead, the result lacks the newest object.
    pub(crate) fn unfold(&self, entry: &ManifestEntry) -> Vec<ManifestEntry> {
        let mut manifest = self.unfolded.clone();
        manifest.fold(entry.level.saturating_sub(1));
        // The check of the level ends a search even if the footer is malformed.
        manifest
            .entries
            .retain(|part| part.first_sequence >= entry.first_sequence && part.level < entry.level);
        manifest.entries
    }

    /// Estimates the memory that this footer takes.
    pub fn memory_bytes(&self) -> usize {
        size_of::<Footer>()
            + size_of_val(&self.unfolded.entries[..])
            + size_of_val(&self.blocks[..])
            + size_of_val(&self.epochs[..])
            + self.unfolded.directory.len()
            + self.aborted.len()
    }

    pub fn blocks(&self) -> impl Iterator<Item = BlockLocation> + '_ {
        let mut offset = Offset(self.entry().base_offset);
        let mut position = 0;
        self.blocks.iter().map(move |block| {
            let location = BlockLocation {
                offsets: offset..Offset(block.next_offset),
                bytes: position..position + u64::from(block.bytes),
                max_timestamp_ms: block.max_timestamp_ms,
                crc32c: block.crc32c,
            };
            (offset, position) = (location.offsets.end, location.bytes.end);
            location
        })
    }

    /// Checks the bytes that were downloaded for one of this object's blocks.
    pub fn verify(&self, location: &BlockLocation, records: Bytes) -> Result<Block, FormatError> {
        let BlockLocation { offsets, bytes, .. } = location;
        if records.len() as u64 != bytes.end - bytes.start || crc32c(&records) != location.crc32c {
            return Err(FormatError::BlockChecksum(bytes.start));
        }
        let ends = Vec::from_iter(headers(&records).map(|batch| batch.next_offset()));
        if !ends.is_sorted() || ends.last() != Some(&offsets.end.0) {
            return Err(FormatError::Inconsistent("record batches"));
        }
        let aborted = AbortedTransaction::decode_all(&self.aborted).unwrap_or_default();
        Ok(Block {
            offsets: offsets.clone(),
            records,
            aborted: overlapping(&aborted, offsets),
        })
    }

    /// Returns the end of the object: this footer and the trailer.
    pub fn to_bytes(&self) -> Bytes {
        let mut bytes = self.encode_to_vec();
        let length = bytes.len() as u32;
        let checksum = crc32c(&bytes);
        bytes.put_u32(length);
        bytes.put_u32(checksum);
        bytes.put_slice(MAGIC);
        bytes.put_u8(VERSION);
        bytes.into()
    }

    /// Returns the size of the footer and the trailer, given bytes that end with the trailer.
    pub fn size_from_trailer(bytes: &[u8]) -> Result<u64, FormatError> {
        let (_, length, _) = split_trailer(bytes)?;
        Ok(u64::from(length) + TRAILER_BYTES)
    }

    /// Decodes the output of [`Footer::to_bytes`], which was read from the object `name`.
    pub fn from_bytes(name: ObjectName, bytes: &[u8]) -> Result<Footer, FormatError> {
        let (body, length, checksum) = split_trailer(bytes)?;
        if bytes.len() as u64 > MAX_FOOTER_BYTES {
            return Err(FormatError::FooterTooLarge);
        }
        if body.len() != length as usize || crc32c(body) != checksum {
            return Err(FormatError::FooterChecksum);
        }
        let footer = Footer::decode(body)?;
        footer.validate()?;
        match footer.entry().object {
            found if found == name => Ok(footer),
            found => Err(FormatError::OtherObject(found)),
        }
    }

    fn validate(&self) -> Result<(), FormatError> {
        self.unfolded.validate()?;
        let entry = self.entry();
        let end = self.blocks().last().map_or((entry.base_offset, 0), |last| {
            (last.offsets.end.0, last.bytes.end)
        });
        let is_valid = self.unfolded.has_objects()
            && entry.level == 0
            && end == (entry.next_offset, entry.footer_position)
            && self.blocks().all(|block| !block.offsets.is_empty())
            && self
                .blocks
                .iter()
                .all(|block| block.bytes <= MAX_BLOCK_BYTES)
            && self.aborted.len().is_multiple_of(AbortedTransaction::LEN);
        if is_valid {
            Ok(())
        } else {
            Err(FormatError::Inconsistent("blocks"))
        }
    }
}

/// Returns the bytes before the trailer, and the footer's length and checksum.
fn split_trailer(bytes: &[u8]) -> Result<(&[u8], u32, u32), FormatError> {
    let (body, trailer) = bytes
        .split_last_chunk::<{ TRAILER_BYTES as usize }>()
        .ok_or(FormatError::NoTrailer)?;
    let (words, _) = trailer.as_chunks::<4>();
    let length = u32::from_be_bytes(words[0]);
    let checksum = u32::from_be_bytes(words[1]);
    match words[2] {
        [magic @ .., _] if magic != *MAGIC => Err(FormatError::NoTrailer),
        [.., VERSION] => Ok((body, length, checksum)),
        [.., version] => Err(FormatError::Version(version)),
    }
}

fn overlapping(aborted: &[AbortedTransaction], offsets: &Range<Offset>) -> Vec<AbortedTransaction> {
    let overlaps = |transaction: &&AbortedTransaction| {
        transaction.first_offset < offsets.end && transaction.last_offset >= offsets.start
    };
    aborted.iter().filter(overlaps).copied().collect()
}

impl Block {
    /// Returns whole batches, starting with the first that reaches `from`, and the offset after
    /// them. The first batch is returned even if it exceeds `max_bytes` (KIP-74).
    pub fn read(&self, from: Offset, max_bytes: u64) -> (Bytes, Offset) {
        let mut start = 0;
        let mut end = 0;
        let mut next = from;
        let is_before = |batch: &BatchHeader| batch.next_offset() <= from.0;
        for batch in headers(&self.records) {
            if is_before(&batch) {
                start = end + batch.size_bytes;
            } else if end > start && (end - start + batch.size_bytes) as u64 > max_bytes {
                break;
            } else {
                next = Offset(batch.next_offset());
            }
            end += batch.size_bytes;
        }
        (self.records.slice(start..end), next)
    }

    /// Returns the aborted transactions with records in `offsets`, ordered by marker.
    pub fn aborted_in(&self, offsets: Range<Offset>) -> Vec<AbortedTransaction> {
        overlapping(&self.aborted, &offsets)
    }
}
