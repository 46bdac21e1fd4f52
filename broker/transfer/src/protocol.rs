//! The requests and responses of snapshot transfer, and their wire format.
//!
//! ```text
//! request        = checksum u32 (CRC-32C of the rest), header length u32, header, data
//! header         = JSON, to which later releases may add fields
//! transfer batch = entry, entry, ..., [aborted]
//! entry          = base offset i64, length u32, record batches
//! aborted        = -1 i64, length u32, aborted transactions
//! ```
//!
//! The batches of one transfer form a byte stream. Chunks and imports name their position in that
//! stream, so the follower may handle them in any order.

use bytes::{Buf as _, BufMut as _, Bytes, BytesMut};
use millrace_common::aborted::AbortedTransaction;
use millrace_common::entry::SnapshotHeader;
use millrace_common::ids::Offset;
use millrace_common::ports::{PeerId, RaftGroupId};
use millrace_storage::import::ImportBatch;
use millrace_storage::purge::{ImportSource, PurgeMark};
use millrace_wire::batch::split;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

/// The size of an entry's header in a transfer batch.
const ENTRY_HEADER_BYTES: usize = 8 + 4;

/// Stands in place of a base offset before the aborted transactions.
const ABORTED_SECTION: Offset = Offset(-1);

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum TransferRequest {
    /// Asks for the first missing offset without starting a transfer.
    Probe(Announcement),
    /// Starts a transfer that has at most `reserved_bytes` sent but not yet imported.
    Begin {
        announcement: Announcement,
        reserved_bytes: u64,
    },
    /// Asks the follower's replication throttle for permission to send up to `bytes`. A request for
    /// no bytes is a keepalive.
    Credit {
        transfer: TransferId,
        bytes: u64,
    },
    Chunk(Chunk),
    Import(Import),
    /// Releases the reservation of an incomplete transfer.
    Abort(TransferId),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct TransferId {
    pub group: RaftGroupId,
    /// A random number that distinguishes this transfer from earlier attempts.
    pub attempt: u64,
}

/// The replicas of a transfer, and the offset range that its snapshot covers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Announcement {
    pub transfer: TransferId,
    pub from: PeerId,
    pub to: PeerId,
    pub next_offset: i64,
    pub log_start: i64,
    /// The leader's [`PurgeMark`].
    pub purged_to: i64,
    pub purge_generation: u32,
}

/// The header of a contiguous piece of a transfer batch. The data follows it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Chunk {
    pub transfer: TransferId,
    /// The position of the data in the transfer's stream.
    pub at: u64,
}

/// Imports a transfer batch, once its chunks have arrived and all earlier batches are imported.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Import {
    pub transfer: TransferId,
    /// The position and size of the batch in the transfer's stream.
    pub at: u64,
    pub bytes: u64,
    /// The offset range of the batch.
    pub base: i64,
    pub next: i64,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum TransferResponse {
    /// No records are missing, so the snapshot can be sent.
    Complete,
    /// Records are needed starting at this offset.
    Needs(i64),
    /// The transfer has begun. If it is throttled, the leader needs credit for its chunks.
    Admitted {
        first_missing: i64,
        is_throttled: bool,
    },
    /// The chunk was buffered.
    Received {
        is_throttled: bool,
    },
    /// The leader may send this many bytes. If it is zero, the leader asks again.
    Credit(u64),
    Aborted,
    /// The reservation does not fit beside those of other transfers. Retry later.
    Busy,
    Rejected(String),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum MalformedRequest {
    #[error("the request is truncated")]
    Truncated,
    #[error("the request's checksum does not match")]
    Checksum,
    #[error("the request type is unknown to this release")]
    Unknown,
    #[error("the transfer batch ends in the middle of an entry")]
    TruncatedEntry,
    #[error("the entry at offset {0} is out of order or outside its transfer batch")]
    Order(Offset),
    #[error("the entry at offset {0} does not consist of whole record batches")]
    Batches(Offset),
    #[error("the entry at offset {0} has a batch with a wrong checksum")]
    BatchChecksum(Offset),
}

impl Announcement {
    pub fn source(&self) -> ImportSource {
        ImportSource {
            peer: self.from,
            mark: PurgeMark {
                purged_to: Offset(self.purged_to),
                generation: self.purge_generation,
            },
        }
    }

    pub fn header(&self) -> SnapshotHeader {
        SnapshotHeader {
            next_offset: Offset(self.next_offset),
            log_start: Offset(self.log_start),
        }
    }
}

impl TransferRequest {
    pub fn encode(&self, data: &[u8]) -> Bytes {
        encode_with_data(self, data)
    }

    pub fn decode(bytes: Bytes) -> Result<(TransferRequest, Bytes), MalformedRequest> {
        decode_with_data(bytes)
    }
}

/// Encodes a small `header` and the `data` that follows it, under one checksum.
pub fn encode_with_data(header: &impl Serialize, data: &[u8]) -> Bytes {
    // Cannot fail: the header has no map keys or numbers that JSON cannot represent.
    let header = serde_json::to_vec(header).unwrap_or_default();
    let mut out = BytesMut::with_capacity(8 + header.len() + data.len());
    out.put_u32(0);
    // The header is at most a few hundred bytes.
    out.put_u32(header.len() as u32);
    out.put_slice(&header);
    out.put_slice(data);

    let checksum = crc32c::crc32c(&out[4..]);
    out[..4].copy_from_slice(&checksum.to_be_bytes());
    out.freeze()
}

/// Verifies and decodes the result of [`encode_with_data`].
pub fn decode_with_data<T: DeserializeOwned>(
    mut bytes: Bytes,
) -> Result<(T, Bytes), MalformedRequest> {
    let checksum = bytes
        .try_get_u32()
        .map_err(|_| MalformedRequest::Truncated)?;
    if crc32c::crc32c(&bytes) != checksum {
        return Err(MalformedRequest::Checksum);
    }

    let length = bytes
        .try_get_u32()
        .map_err(|_| MalformedRequest::Truncated)? as usize;
    if length > bytes.len() {
        return Err(MalformedRequest::Truncated);
    }
    let header = bytes.split_to(length);
    let header = serde_json::from_slice(&header).map_err(|_| MalformedRequest::Unknown)?;
    Ok((header, bytes))
}

impl TransferResponse {
    pub fn encode(&self) -> Bytes {
        serde_json::to_vec(self).unwrap_or_default().into()
    }

    pub fn decode(bytes: &[u8]) -> Option<TransferResponse> {
        serde_json::from_slice(bytes).ok()
    }
}

/// Encodes a sealed run, or part of one, as a transfer batch.
pub fn pack(import: &ImportBatch) -> Bytes {
    let bytes: usize = import.entries.iter().map(|(_, data)| data.len()).sum();
    let headers = import.entries.len() * ENTRY_HEADER_BYTES;
    let mut out = BytesMut::with_capacity(bytes + headers);
    for (base, data) in &import.entries {
        out.put_i64(base.0);
        // An entry fits in a log segment, so its length fits in a u32.
        out.put_u32(data.len() as u32);
        out.put_slice(data);
    }
    if !import.aborted.is_empty() {
        out.put_i64(ABORTED_SECTION.0);
        out.put_u32((import.aborted.len() * AbortedTransaction::LEN) as u32);
        out.extend(import.aborted.iter().flat_map(AbortedTransaction::encode));
    }
    out.freeze()
}

/// Decodes and validates a transfer batch. Entries must be in order, lie within `base..next`, and
/// consist of whole record batches with valid checksums.
pub fn unpack(
    base: Offset,
    next: Offset,
    mut encoded: Bytes,
) -> Result<ImportBatch, MalformedRequest> {
    let mut entries = Vec::new();
    let mut aborted = Vec::new();
    let mut at = base;

    while !encoded.is_empty() {
        if encoded.len() < ENTRY_HEADER_BYTES {
            return Err(MalformedRequest::TruncatedEntry);
        }
        let entry = Offset(encoded.get_i64());
        let length = encoded.get_u32() as usize;
        if length > encoded.len() {
            return Err(MalformedRequest::TruncatedEntry);
        }
        let data = encoded.split_to(length);

        if entry == ABORTED_SECTION {
            aborted =
                AbortedTransaction::decode_all(&data).ok_or(MalformedRequest::TruncatedEntry)?;
            if !aborted.is_sorted_by(|a, b| a.last_offset < b.last_offset) {
                return Err(MalformedRequest::Order(entry));
            }
            continue;
        }

        if entry < at || data.is_empty() {
            return Err(MalformedRequest::Order(entry));
        }
        at = entry;
        for batch in split(data.clone()) {
            let batch = batch.map_err(|_| MalformedRequest::Batches(entry))?;
            batch
                .verify_crc()
                .map_err(|_| MalformedRequest::BatchChecksum(entry))?;
            if Offset(batch.header().base_offset) < at {
                return Err(MalformedRequest::Order(entry));
            }
            at = Offset(batch.header().next_offset());
        }
        entries.push((entry, data));
    }

    if at > next {
        Err(MalformedRequest::Order(at))
    } else {
        Ok(ImportBatch {
            base_offset: base,
            next_offset: next,
            entries,
            aborted,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use millrace_wire::{BatchBuilder, BatchSettings};
    use proptest::prelude::*;

    /// Builds an import with one batch per entry. Each pair gives the offset gap before the entry
    /// and its record count minus one.
    fn import(base: i64, entries: &[(u8, u8)]) -> ImportBatch {
        let mut at = base;
        let mut import = ImportBatch {
            aborted: Vec::new(),
            base_offset: Offset(base),
            next_offset: Offset(base),
            entries: Vec::new(),
        };
        for (gap, records) in entries {
            at += i64::from(*gap);
            let mut builder = BatchBuilder::new(BatchSettings {
                base_offset: at,
                ..BatchSettings::default()
            });
            for n in 0..=*records {
                builder.push(1000, Some(b"key"), Some(&[n; 20]));
            }
            let batch = builder.build().expect("a valid batch");
            import.entries.push((Offset(at), batch));
            if gap % 2 == 1 {
                import.aborted.push(AbortedTransaction {
                    producer_id: 7,
                    first_offset: Offset(base),
                    last_offset: Offset(at),
                    last_stable: Offset(at + 1),
                });
            }
            at += i64::from(*records) + 1;
        }
        import.next_offset = Offset(at);
        import
    }

    fn same(a: &ImportBatch, b: &ImportBatch) -> bool {
        (a.base_offset, a.next_offset, &a.entries) == (b.base_offset, b.next_offset, &b.entries)
            && a.aborted == b.aborted
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(64))]
        #[test]
        fn transfer_batch_round_trips(
            base in 0i64..1 << 40,
            entries in prop::collection::vec((0u8..3, 0u8..4), 0..6),
        ) {
            let import = import(base, &entries);
            let unpacked = unpack(import.base_offset, import.next_offset, pack(&import)).expect("the batch is valid");
            prop_assert!(same(&unpacked, &import));
        }

        #[test]
        fn bit_flip_is_rejected_or_stays_within_the_batch_range(
            entries in prop::collection::vec((0u8..3, 0u8..4), 1..4),
            at: prop::sample::Index,
            bit in 0u8..8,
        ) {
            let import = import(100, &entries);
            let mut bytes = pack(&import).to_vec();
            let at = at.index(bytes.len());
            bytes[at] ^= 1 << bit;
            // The base offset and leader epoch are outside a record batch's checksum. The chunk's
            // checksum covers them.
            if let Ok(unpacked) = unpack(import.base_offset, import.next_offset, bytes.into()) {
                let reached = unpacked.entries.last().map(|(base, _)| *base);
                prop_assert!(reached < Some(import.next_offset));
            }
        }

        #[test]
        fn decoding_arbitrary_bytes_never_panics(bytes in prop::collection::vec(any::<u8>(), 0..200)) {
            let bytes = Bytes::from(bytes);
            let _ = TransferRequest::decode(bytes.clone());
            let _ = TransferResponse::decode(&bytes);
            let _ = unpack(Offset(0), Offset(1 << 40), bytes);
        }

        #[test]
        fn request_round_trips_and_detects_corruption(
            numbers: [u64; 3],
            data in prop::collection::vec(any::<u8>(), 0..100),
            flip: prop::sample::Index,
        ) {
            let request = TransferRequest::Chunk(Chunk {
                transfer: TransferId { group: RaftGroupId(numbers[0]), attempt: numbers[1] },
                at: numbers[2],
            });
            let encoded = request.encode(&data);
            let decoded = TransferRequest::decode(encoded.clone());
            prop_assert_eq!(decoded, Ok((request, Bytes::from(data))));
            let mut corrupt = encoded.to_vec();
            let at = flip.index(corrupt.len());
            corrupt[at] ^= 1;
            prop_assert_eq!(TransferRequest::decode(corrupt.into()), Err(MalformedRequest::Checksum));
        }
    }

    #[test]
    fn out_of_order_or_out_of_range_entries_are_rejected() {
        let whole = import(10, &[(0, 1), (0, 1)]);
        let unpacked = |base, next, import: &ImportBatch| {
            unpack(Offset(base), Offset(next), pack(import)).map(|import| import.entries.len())
        };
        assert_eq!(unpacked(10, 14, &whole), Ok(2));
        assert_eq!(
            unpacked(10, 13, &whole),
            Err(MalformedRequest::Order(Offset(14))),
            "beyond its end"
        );
        assert_eq!(
            unpacked(11, 14, &whole),
            Err(MalformedRequest::Order(Offset(10))),
            "before its base"
        );
        let mut swapped = whole.clone();
        swapped.entries.reverse();
        assert!(unpacked(10, 14, &swapped).is_err());
        let mut twice = whole;
        twice.entries[1] = twice.entries[0].clone();
        assert!(unpacked(10, 14, &twice).is_err());
    }
}
