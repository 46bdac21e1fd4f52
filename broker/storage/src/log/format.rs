//! The on-disk format of the shared log. Fixed-size integers are little-endian.
//!
//! ```text
//! segment  header area of 4096 bytes, then blocks, each at a multiple of 8
//! header   magic 8 | version 4 | crc 4 | number 8 | salt 8 | previous_end 4 | zero 4          the
//! rest is zero block    magic 4 | crc 4 | salt 8 | number 8 | offset 4 | synced 4 | records 4 |
//! body 4     then `body` bytes of records record   crc 4 | length 4 | kind 1 | group v | then by
//! kind, `length` bytes in total entry        index v | term v | context length v | context bytes |
//! data bytes hard state   term v | vote v | commit v run index    data bytes peer positions   data
//! bytes, without the group ```
//!
//! `v` is a [`varint`] of one to ten bytes, which keeps the overhead low for small batches. An
//! entry's kind also encodes its raft entry type.
//!
//! Each crc is a CRC-32C of the bytes that follow it. In the segment header it also covers the
//! preceding bytes. A record's crc is seeded with the salt and number of its segment, so stale
//! records in a recycled file fail validation.
//!
//! `synced` is the offset in the same segment below which everything was durable when the block was
//! written. Recovery uses it to distinguish corruption from a torn tail.

use super::{Record, RecordRef};
use bytes::{Buf, BufMut, Bytes};
use crc32c::{crc32c, crc32c_append};
use millrace_common::ports::RaftGroupId;
use millrace_common::varint;
use raft::eraftpb::{Entry, EntryType, HardState};
use std::ops::Range;

pub(super) const VERSION: u32 = 2;
pub(super) const SEGMENT_HEADER_LEN: u64 = 4096;
/// The used part of the header area. It fits in one sector, so it cannot be torn.
pub(super) const SEGMENT_HEADER_USED: usize = 40;
pub(super) const BLOCK_HEADER_LEN: usize = 40;
pub(super) const ALIGNMENT: u64 = 8;

const SEGMENT_MAGIC: [u8; 8] = *b"mrlogseg";
const BLOCK_MAGIC: [u8; 4] = *b"mrbk";
/// The size of the checksum and length that start each record.
const RECORD_PREFIX_LEN: usize = 8;
/// The shortest possible entry or hard state: prefix, kind and four one-byte varints.
const RECORD_MIN_LEN: usize = RECORD_PREFIX_LEN + 1 + 4;

const KIND_ENTRY: u8 = 1;
const KIND_HARD_STATE: u8 = 2;
const KIND_CONF_CHANGE: u8 = 3;
const KIND_CONF_CHANGE_V2: u8 = 4;
const KIND_RUN_INDEX: u8 = 5;
const KIND_PEER_POSITIONS: u8 = 6;

pub(super) fn align(offset: u64) -> u64 {
    offset.next_multiple_of(ALIGNMENT)
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct SegmentHeader {
    pub number: u64,
    pub salt: u64,
    /// The offset at which the previous segment's valid blocks end, or 0 for the first segment of a
    /// log.
    pub previous_end: u32,
}

/// The reason why a segment header could not be decoded.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum SegmentHeaderError {
    /// The header is unwritten, torn or corrupt.
    Invalid,
    UnknownVersion(u32),
}

impl SegmentHeader {
    pub(super) fn encode(&self) -> [u8; SEGMENT_HEADER_USED] {
        let mut bytes = [0; SEGMENT_HEADER_USED];
        let mut out = &mut bytes[..];
        out.put_slice(&SEGMENT_MAGIC);
        out.put_u32_le(VERSION);
        out.put_u32_le(0);
        out.put_u64_le(self.number);
        out.put_u64_le(self.salt);
        out.put_u32_le(self.previous_end);
        out.put_u32_le(0);
        let crc = SegmentHeader::crc(&bytes);
        bytes[12..16].copy_from_slice(&crc.to_le_bytes());
        bytes
    }

    pub(super) fn decode(
        bytes: &[u8; SEGMENT_HEADER_USED],
    ) -> Result<SegmentHeader, SegmentHeaderError> {
        let crc = (&bytes[12..16]).get_u32_le();
        if bytes[..8] != SEGMENT_MAGIC || crc != SegmentHeader::crc(bytes) {
            return Err(SegmentHeaderError::Invalid);
        }
        // All format versions must keep the positions of magic, version and crc, and the range that
        // the crc covers.
        let version = (&bytes[8..12]).get_u32_le();
        if version != VERSION {
            return Err(SegmentHeaderError::UnknownVersion(version));
        }
        let mut rest = &bytes[16..];
        Ok(SegmentHeader {
            number: rest.get_u64_le(),
            salt: rest.get_u64_le(),
            previous_end: rest.get_u32_le(),
        })
    }

    fn crc(bytes: &[u8; SEGMENT_HEADER_USED]) -> u32 {
        crc32c_append(crc32c(&bytes[..12]), &bytes[16..])
    }

    /// Returns the initial value for the crc of each record in this segment.
    pub(super) fn record_seed(&self) -> u32 {
        crc32c_append(crc32c(&self.salt.to_le_bytes()), &self.number.to_le_bytes())
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct BlockHeader {
    pub salt: u64,
    pub number: u64,
    pub offset: u32,
    pub synced: u32,
    pub records: u32,
    pub body_len: u32,
}

impl BlockHeader {
    pub(super) fn encode(&self) -> [u8; BLOCK_HEADER_LEN] {
        let mut bytes = [0; BLOCK_HEADER_LEN];
        let mut out = &mut bytes[..];
        out.put_slice(&BLOCK_MAGIC);
        out.put_u32_le(0);
        out.put_u64_le(self.salt);
        out.put_u64_le(self.number);
        out.put_u32_le(self.offset);
        out.put_u32_le(self.synced);
        out.put_u32_le(self.records);
        out.put_u32_le(self.body_len);
        let crc = crc32c(&bytes[8..]);
        bytes[4..8].copy_from_slice(&crc.to_le_bytes());
        bytes
    }

    /// Decodes a block header. Returns `None` unless it is intact and belongs to segment `number`
    /// at `offset`.
    pub(super) fn decode(bytes: &[u8], number: u64, offset: u64) -> Option<BlockHeader> {
        let bytes = bytes.get(..BLOCK_HEADER_LEN)?;
        if bytes[..4] != BLOCK_MAGIC || (&bytes[4..8]).get_u32_le() != crc32c(&bytes[8..]) {
            return None;
        }
        let mut rest = &bytes[8..];
        let header = BlockHeader {
            salt: rest.get_u64_le(),
            number: rest.get_u64_le(),
            offset: rest.get_u32_le(),
            synced: rest.get_u32_le(),
            records: rest.get_u32_le(),
            body_len: rest.get_u32_le(),
        };
        (header.number == number && u64::from(header.offset) == offset).then_some(header)
    }

    pub(super) fn end(&self) -> u64 {
        u64::from(self.offset) + BLOCK_HEADER_LEN as u64 + u64::from(self.body_len)
    }
}

/// The reason why a record could not be decoded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RecordError {
    /// The record is torn or corrupt.
    Invalid(&'static str),
    /// The checksum is valid, but this release does not know the kind.
    UnknownKind(u8),
    /// The checksum is valid, but the contents are malformed.
    Malformed(&'static str),
}

fn kind_of(entry: &Entry) -> u8 {
    match entry.entry_type {
        EntryType::EntryNormal => KIND_ENTRY,
        EntryType::EntryConfChange => KIND_CONF_CHANGE,
        EntryType::EntryConfChangeV2 => KIND_CONF_CHANGE_V2,
    }
}

/// Returns the encoded length of `record`. It is 64-bit because raft does not limit the size of an
/// entry.
pub(super) fn record_len(record: RecordRef<'_>) -> u64 {
    let (numbers, bytes) = match record {
        RecordRef::Entry { group, entry } => {
            let context_len = entry.context.len() as u64;
            (
                [group.0, entry.index, entry.term, context_len],
                context_len + entry.data.len() as u64,
            )
        }
        RecordRef::HardState { group, state } => {
            ([group.0, state.term, state.vote, state.commit], 0)
        }
        RecordRef::RunIndex { group, data } => {
            return (RECORD_PREFIX_LEN + 1 + varint::len(group.0) + data.len()) as u64;
        }
        RecordRef::PeerPositions { data } => return (RECORD_PREFIX_LEN + 1 + data.len()) as u64,
    };
    let numbers: usize = numbers.into_iter().map(varint::len).sum();
    (RECORD_PREFIX_LEN + 1 + numbers) as u64 + bytes
}

/// Appends `record` to `out`. The caller has computed `len` and checked that it fits in a segment.
pub(super) fn encode_record(record: RecordRef<'_>, len: u32, seed: u32, out: &mut Vec<u8>) {
    let start = out.len();
    out.put_u32_le(0);
    out.put_u32_le(len);
    match record {
        RecordRef::Entry { group, entry } => {
            out.put_u8(kind_of(entry));
            varint::put(out, group.0);
            varint::put(out, entry.index);
            varint::put(out, entry.term);
            varint::put(out, entry.context.len() as u64);
            out.put_slice(&entry.context);
            out.put_slice(&entry.data);
        }
        RecordRef::HardState { group, state } => {
            out.put_u8(KIND_HARD_STATE);
            varint::put(out, group.0);
            varint::put(out, state.term);
            varint::put(out, state.vote);
            varint::put(out, state.commit);
        }
        RecordRef::RunIndex { group, data } => {
            out.put_u8(KIND_RUN_INDEX);
            varint::put(out, group.0);
            out.put_slice(data);
        }
        RecordRef::PeerPositions { data } => {
            out.put_u8(KIND_PEER_POSITIONS);
            out.put_slice(data);
        }
    }
    debug_assert_eq!(out.len() - start, len as usize);
    let crc = crc32c_append(seed, &out[start + 4..]);
    out[start..start + 4].copy_from_slice(&crc.to_le_bytes());
}

/// Verifies the length and checksum of the record at `start`, and returns its range in `bytes`.
pub(super) fn check_record(
    bytes: &[u8],
    start: usize,
    seed: u32,
) -> Result<Range<usize>, RecordError> {
    let rest = bytes.get(start..).unwrap_or_default();
    if rest.len() < RECORD_PREFIX_LEN {
        return Err(RecordError::Invalid("the record is truncated"));
    }
    let crc = (&rest[..4]).get_u32_le();
    let len = (&rest[4..8]).get_u32_le() as usize;
    if len < RECORD_PREFIX_LEN || len > rest.len() {
        return Err(RecordError::Invalid("the record's length is invalid"));
    }
    if crc32c_append(seed, &rest[4..len]) != crc {
        return Err(RecordError::Invalid("the record's checksum does not match"));
    }
    Ok(start..start + len)
}

/// Decodes a record whose checksum has been verified. An entry's context and data are slices of
/// `bytes`.
pub(super) fn decode_checked(bytes: &Bytes) -> Result<Record, RecordError> {
    let truncated = RecordError::Malformed("the record is truncated");
    let Some((kind, mut rest)) = bytes.get(RECORD_PREFIX_LEN..).and_then(<[u8]>::split_first)
    else {
        return Err(truncated);
    };
    let entry_type = match *kind {
        KIND_ENTRY => Some(EntryType::EntryNormal),
        KIND_CONF_CHANGE => Some(EntryType::EntryConfChange),
        KIND_CONF_CHANGE_V2 => Some(EntryType::EntryConfChangeV2),
        KIND_HARD_STATE => None,
        KIND_RUN_INDEX => {
            let group = RaftGroupId(varint::get(&mut rest).ok_or(truncated)?);
            let data = bytes.slice(bytes.len() - rest.len()..);
            return Ok(Record::RunIndex { group, data });
        }
        KIND_PEER_POSITIONS => {
            let data = bytes.slice(bytes.len() - rest.len()..);
            return Ok(Record::PeerPositions { data });
        }
        kind => return Err(RecordError::UnknownKind(kind)),
    };

    let mut number = || varint::get(&mut rest).ok_or(truncated);
    let group = RaftGroupId(number()?);
    let first = number()?;
    let second = number()?;
    let third = number()?;
    let Some(entry_type) = entry_type else {
        if !rest.is_empty() {
            return Err(RecordError::Malformed(
                "the record's length does not match its kind",
            ));
        }
        let state = HardState {
            term: first,
            vote: second,
            commit: third,
            ..HardState::default()
        };
        return Ok(Record::HardState { group, state });
    };

    let context = bytes.len() - rest.len();
    let Some(data) = usize::try_from(third)
        .ok()
        .and_then(|len| context.checked_add(len))
        .filter(|data| *data <= bytes.len())
    else {
        return Err(RecordError::Malformed(
            "the context is longer than the record",
        ));
    };
    let entry = Entry {
        entry_type,
        index: first,
        term: second,
        context: bytes.slice(context..data),
        data: bytes.slice(data..),
        ..Entry::default()
    };
    Ok(Record::Entry { group, entry })
}

/// The offset within a block body at which decoding failed, and the reason.
pub(super) type BodyError = (usize, RecordError);

/// Decodes all records of a block body with their ranges, or returns the first error.
pub(super) fn decode_body(
    body: &Bytes,
    records: u32,
    seed: u32,
) -> Result<Vec<(Range<usize>, Record)>, BodyError> {
    // Do not trust the header's count for the allocation. The body size limits the number of
    // records.
    let capacity = (records as usize).min(body.len() / RECORD_MIN_LEN);
    let mut ranges = Vec::with_capacity(capacity);
    let mut at = 0;
    for _ in 0..records {
        let range = check_record(body, at, seed).map_err(|fault| (at, fault))?;
        at = range.end;
        ranges.push(range);
    }
    if at != body.len() {
        return Err((
            at,
            RecordError::Invalid("the block is longer than its records"),
        ));
    }
    // Decode only after all checksums pass, so that a torn block is never reported as coming from
    // another version.
    ranges
        .into_iter()
        .map(|range| match decode_checked(&body.slice(range.clone())) {
            Ok(record) => Ok((range, record)),
            Err(fault) => Err((range.start, fault)),
        })
        .collect()
}

/// Decodes one record without verifying its checksum, so that fuzzing can reach the decoder.
pub fn decode_record(bytes: &Bytes) -> Option<Record> {
    decode_checked(bytes).ok()
}
