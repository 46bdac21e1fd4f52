//! The encoding of a run index. Each entry takes about twelve bytes:
//!
//! ```text
//! entry   base offset v | raft index v | segment v | timestamp v | position v | length v |
//!         framing v
//! ```
//!
//! `v` is a [`varint`]. The first four are differences from the previous entry, or from zero. The
//! length is that of the log record, and the framing is the part of it that is not record batches.

use crate::group_log::EntryRef;
use crate::log::{Position, RecordLocation};
use millrace_common::ids::Offset;
use millrace_common::ports::Index;
use millrace_common::varint;

/// An upper bound on the encoded size of one entry.
pub(super) const MAX_ENTRY_BYTES: u64 = 7 * varint::MAX_LEN as u64;

/// Encodes `entries`, all of which must refer to their locations.
pub(super) fn encode(entries: &[(Offset, EntryRef)]) -> Vec<u8> {
    let mut out = Vec::new();
    let mut previous = [0; 4];
    for (base, entry) in entries {
        let (index, location) = entry.on_disk().expect("an index is planned from locations");
        let current = [
            base.0,
            index.0.cast_signed(),
            location.position.segment.cast_signed(),
            entry.max_timestamp_ms(),
        ];
        for (current, previous) in current.into_iter().zip(previous) {
            varint::put(&mut out, varint::zigzag(current.wrapping_sub(previous)));
        }
        previous = current;
        varint::put(&mut out, location.position.offset.into());
        varint::put(&mut out, location.len.into());
        varint::put(&mut out, u64::from(location.len) - entry.data_len());
    }
    out
}

/// Returns `None` if `data` is malformed.
pub(super) fn decode(mut data: &[u8]) -> Option<Vec<(Offset, EntryRef)>> {
    let mut entries = Vec::new();
    let mut current = [0_i64; 4];
    while !data.is_empty() {
        for number in &mut current {
            *number = number.wrapping_add(varint::unzigzag(varint::get(&mut data)?));
        }
        let [base, index, segment, max_timestamp_ms] = current;
        let mut next = || u32::try_from(varint::get(&mut data)?).ok();
        let offset = next()?;
        let len = next()?;
        let framing = next()?;

        let position = Position {
            segment: segment.cast_unsigned(),
            offset,
        };
        let entry = EntryRef::OnDisk {
            index: Index(index.cast_unsigned()),
            max_timestamp_ms,
            location: RecordLocation { position, len },
            data_len: len.checked_sub(framing)?,
        };
        entries.push((Offset(base), entry));
    }
    Some(entries)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn index_round_trips(numbers: Vec<(i64, u64, u64, u32, u32, u32)>) {
            let entries = Vec::from_iter(numbers.into_iter().map(|(base, index, segment, offset, a, b)| {
                let location = RecordLocation { position: Position { segment, offset }, len: a.max(b) };
                let index = Index(index);
                (Offset(base), EntryRef::OnDisk { index, location, data_len: a.min(b), max_timestamp_ms: !base })
            }));
            let fields = |(base, entry): &(Offset, EntryRef)| (*base, entry.on_disk(), entry.data_len(), entry.max_timestamp_ms());
            let encoded = encode(&entries);
            prop_assert!(encoded.len() as u64 <= MAX_ENTRY_BYTES * entries.len() as u64);
            let decoded = decode(&encoded).expect("the index is valid");
            prop_assert!(decoded.iter().map(fields).eq(entries.iter().map(fields)));
        }

        #[test]
        fn arbitrary_bytes_never_panic(bytes: Vec<u8>) {
            decode(&bytes);
        }
    }
}
