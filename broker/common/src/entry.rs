//! The header that each raft entry of a partition carries in its `context`. It lets storage map
//! offsets to entries without parsing record batches. An entry without a header (a new leader's
//! empty entry, or a membership change) occupies no offsets.

use super::ids::Offset;
use super::varint;
use bytes::{Buf, BufMut, Bytes};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EntryKind {
    /// `data` holds one or more Kafka record batches. They are as the client sent them, except for
    /// the base offset and leader epoch.
    Batches,
    /// Advances the log start offset to `base_offset` for retention. Occupies no offsets.
    LogStart,
    /// Like `LogStart`, for DeleteRecords. The records below `base_offset` must also be erased
    /// without waiting for the rest of their run, even if retention has already removed them.
    DeleteRecords,
    /// Advances the local start offset to `base_offset`. The records below it are in the bucket.
    LocalStart,
    /// `data` holds the partition's new manifest, whose objects end at `base_offset`.
    Manifest,
    /// Makes an empty partition continue at `base_offset`, after the records that `data` describes
    /// in the bucket. This is the only entry that skips offsets.
    Restore,
    /// `data` holds a change to the state of one share group. Occupies no offsets.
    Share,
    /// `data` holds one or more batches of a mirror's source or of a restore point, at their
    /// original offsets. The entry starts at the end of the log and ends with its last batch, but
    /// there may be gaps before and between the batches.
    Mirrored(MirrorProgress),
    /// `data` holds the partition's new mirror state. Occupies no offsets.
    MirrorState,
    /// Makes a mirror writable from the leader epoch `first_epoch` on. `data` holds an abort marker
    /// for each open transaction.
    Promote { first_epoch: i32, time_ms: i64 },
    /// Ends the restore of a partition from a restore point, and discards the state of its
    /// producers. `data` holds an abort marker for each open transaction.
    EndRestore,
}

/// The part of a mirror's state that changes together with its records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MirrorProgress {
    /// The leader epoch that the entry's last batch has in the source, or -1.
    pub source_epoch: i32,
    /// The log start offset advances to here, which is at most the end of the entry.
    pub log_start: Offset,
    /// The leader's clock when the mirror last had all of the source's records.
    pub caught_up_ms: i64,
    /// The source's high watermark when the copier fetched the batches.
    pub source_end: Offset,
    /// Whether the gaps in the entry may have held tombstones or markers for earlier records.
    pub needs_verification: bool,
}

impl MirrorProgress {
    fn decode(input: &mut &[u8]) -> Option<MirrorProgress> {
        let mut number = || varint::get(&mut *input).map(varint::unzigzag);
        Some(MirrorProgress {
            source_epoch: i32::try_from(number()?).ok()?,
            log_start: Offset(number()?),
            caught_up_ms: number()?,
            source_end: Offset(number()?),
            needs_verification: number()? != 0,
        })
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EntryHeader {
    pub kind: EntryKind,
    pub base_offset: Offset,
    /// The number of offsets that the entry occupies, which is never negative.
    pub offset_count: i64,
    /// The largest timestamp in the entry, or -1.
    pub max_timestamp_ms: i64,
    /// The leader's clock, if a batch in the entry has no timestamp. See [`crate::append_times`].
    pub append_time_ms: Option<i64>,
}

/// The maximum encoded size: one kind byte and seven varints.
const MAX_LEN: usize = 1 + 9 * varint::MAX_LEN;

impl EntryHeader {
    pub fn without_records(kind: EntryKind, base_offset: Offset) -> EntryHeader {
        EntryHeader {
            kind,
            base_offset,
            offset_count: 0,
            max_timestamp_ms: -1,
            append_time_ms: None,
        }
    }

    /// Returns whether the entry's data is one or more record batches.
    pub fn has_records(&self) -> bool {
        match self.kind {
            EntryKind::Batches | EntryKind::Mirrored(_) => true,
            EntryKind::Promote { .. } | EntryKind::EndRestore => self.offset_count > 0,
            EntryKind::LogStart
            | EntryKind::DeleteRecords
            | EntryKind::LocalStart
            | EntryKind::Manifest
            | EntryKind::Restore
            | EntryKind::Share
            | EntryKind::MirrorState => false,
        }
    }

    /// Returns the end of the log after this entry, given its end before.
    pub fn end_offset_after(&self, log_end: Offset) -> Offset {
        if self.has_records() || self.kind == EntryKind::Restore {
            self.next_offset()
        } else {
            log_end
        }
    }

    pub fn next_offset(&self) -> Offset {
        self.base_offset + self.offset_count
    }

    /// Returns the header of this entry merged with `next`, which must start where this one ends.
    /// Returns `None` if the offset count would overflow.
    pub fn merge(&self, next: &EntryHeader) -> Option<EntryHeader> {
        debug_assert_eq!(self.next_offset(), next.base_offset);
        Some(EntryHeader {
            offset_count: self.offset_count.checked_add(next.offset_count)?,
            max_timestamp_ms: self.max_timestamp_ms.max(next.max_timestamp_ms),
            append_time_ms: self.append_time_ms.max(next.append_time_ms),
            ..*self
        })
    }

    /// Encodes the header. It uses varints because it is stored with every entry in the log.
    pub fn encode(&self) -> Bytes {
        let mut bytes = [0; MAX_LEN];
        let mut out = &mut bytes[..];
        out.put_u8(match self.kind {
            EntryKind::Batches => 1,
            EntryKind::LogStart => 2,
            EntryKind::LocalStart => 3,
            EntryKind::Manifest => 4,
            EntryKind::Restore => 5,
            EntryKind::Share => 6,
            EntryKind::Mirrored(_) => 7,
            EntryKind::MirrorState => 8,
            EntryKind::Promote { .. } => 9,
            EntryKind::DeleteRecords => 10,
            EntryKind::EndRestore => 11,
        });
        if let EntryKind::Mirrored(progress) = self.kind {
            varint::put(&mut out, varint::zigzag(progress.source_epoch.into()));
            varint::put(&mut out, varint::zigzag(progress.log_start.0));
            varint::put(&mut out, varint::zigzag(progress.caught_up_ms));
            varint::put(&mut out, varint::zigzag(progress.source_end.0));
            varint::put(&mut out, varint::zigzag(progress.needs_verification.into()));
        }
        if let EntryKind::Promote {
            first_epoch,
            time_ms,
        } = self.kind
        {
            out.put_i32(first_epoch);
            out.put_i64(time_ms);
        }

        varint::put(&mut out, varint::zigzag(self.base_offset.0));
        varint::put(&mut out, self.offset_count.cast_unsigned());
        varint::put(&mut out, varint::zigzag(self.max_timestamp_ms));
        if let Some(time_ms) = self.append_time_ms {
            varint::put(&mut out, varint::zigzag(time_ms));
        }
        let len = MAX_LEN - out.len();
        Bytes::copy_from_slice(&bytes[..len])
    }

    /// Decodes an entry's context. Returns `None` if the context is empty, which means that raft
    /// created the entry.
    pub fn decode(context: &[u8]) -> Result<Option<EntryHeader>, HeaderError> {
        let Some((kind, mut rest)) = context.split_first() else {
            return Ok(None);
        };
        let malformed = HeaderError::Malformed {
            bytes: context.len(),
        };
        let kind = match kind {
            1 => EntryKind::Batches,
            2 => EntryKind::LogStart,
            3 => EntryKind::LocalStart,
            4 => EntryKind::Manifest,
            5 => EntryKind::Restore,
            6 => EntryKind::Share,
            7 => EntryKind::Mirrored(MirrorProgress::decode(&mut rest).ok_or(malformed)?),
            8 => EntryKind::MirrorState,
            9 => EntryKind::Promote {
                first_epoch: rest.try_get_i32().map_err(|_| malformed)?,
                time_ms: rest.try_get_i64().map_err(|_| malformed)?,
            },
            10 => EntryKind::DeleteRecords,
            11 => EntryKind::EndRestore,
            kind => return Err(HeaderError::Kind(*kind)),
        };

        let mut number = || varint::get(&mut rest).ok_or(malformed);
        let base = number()?;
        let offsets = number()?;
        let timestamp = number()?;
        let offsets = i64::try_from(offsets).map_err(|_| malformed)?;
        let append_time = if rest.is_empty() {
            None
        } else {
            Some(varint::get(&mut rest).ok_or(malformed)?)
        };
        if rest.is_empty() {
            Ok(Some(EntryHeader {
                kind,
                base_offset: Offset(varint::unzigzag(base)),
                offset_count: offsets,
                max_timestamp_ms: varint::unzigzag(timestamp),
                append_time_ms: append_time.map(varint::unzigzag),
            }))
        } else {
            Err(malformed)
        }
    }
}

/// An entry header that this release cannot decode. Guessing its meaning could lose records.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum HeaderError {
    #[error(
        "malformed entry header of {bytes} bytes: expected a kind, an offset, a count and a \
         timestamp"
    )]
    Malformed { bytes: usize },
    #[error("entry has kind {0}, which this release does not support")]
    Kind(u8),
}

/// The bulky part of a checkpoint's state. It has its own row, which most checkpoints leave as it
/// is. A base is identified by `end`, the offset up to which it covers the partition.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum StateBase {
    /// The checkpoint is complete without a base.
    #[default]
    None,
    Stored {
        end: Offset,
    },
    New {
        end: Offset,
        data: Bytes,
    },
}

impl StateBase {
    pub fn end(&self) -> Option<Offset> {
        match self {
            StateBase::None => None,
            StateBase::Stored { end } | StateBase::New { end, .. } => Some(*end),
        }
    }
}

/// The first bytes of a state machine snapshot, which are the only part that storage interprets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SnapshotHeader {
    /// The offset after the last record. The log continues here once the snapshot is installed.
    pub next_offset: Offset,
    /// The first offset that a replica must store. With tiered storage, this is the local start
    /// offset: the storage layer treats the records in the bucket like deleted ones.
    pub log_start: Offset,
}

impl SnapshotHeader {
    pub const LEN: usize = 16;

    pub fn encode(&self) -> [u8; Self::LEN] {
        let mut out = [0; Self::LEN];
        let (next, start) = out.split_at_mut(8);
        next.copy_from_slice(&self.next_offset.0.to_be_bytes());
        start.copy_from_slice(&self.log_start.0.to_be_bytes());
        out
    }

    pub fn decode(snapshot: &[u8]) -> Option<SnapshotHeader> {
        let mut header: &[u8] = snapshot.get(..Self::LEN)?;
        Some(SnapshotHeader {
            next_offset: Offset(header.get_i64()),
            log_start: Offset(header.get_i64()),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn header_round_trips(base: i64, offsets in 0..=i64::MAX, max_timestamp_ms: i64, append_time_ms: Option<i64>, source_epoch: i32, kind in 0..5usize) {
            let progress = MirrorProgress { source_epoch, log_start: Offset(!base), caught_up_ms: !max_timestamp_ms, source_end: Offset(!offsets), needs_verification: base > 0 };
            let kind = [EntryKind::Batches, EntryKind::LogStart, EntryKind::Mirrored(progress), EntryKind::MirrorState, EntryKind::Promote { first_epoch: source_epoch, time_ms: base }][kind];
            let header = EntryHeader { kind, base_offset: Offset(base), offset_count: offsets, max_timestamp_ms, append_time_ms };
            prop_assert_eq!(EntryHeader::decode(&header.encode()), Ok(Some(header)));
        }

        #[test]
        fn malformed_header_is_rejected(header: (i64, u32, i64), cut in 1usize..4, extra: u8, kind in 12u8..) {
            let (base, offsets, max_timestamp_ms) = header;
            let header = EntryHeader { kind: EntryKind::Batches, base_offset: Offset(base), offset_count: offsets.into(), max_timestamp_ms, append_time_ms: None };
            let bytes = header.encode();
            prop_assert!(EntryHeader::decode(&bytes[..bytes.len().saturating_sub(cut).max(1)]).is_err());
            prop_assert!(EntryHeader::decode(&[&bytes[..], &[0, extra]].concat()).is_err());
            prop_assert_eq!(EntryHeader::decode(&[&[kind], &bytes[1..]].concat()), Err(HeaderError::Kind(kind)));
        }

        #[test]
        fn decoder_never_panics(bytes in prop::collection::vec(any::<u8>(), 0..40)) {
            let _ = EntryHeader::decode(&bytes);
        }
    }
}
