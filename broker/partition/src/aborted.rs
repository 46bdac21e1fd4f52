//! The newest part of the index of aborted transactions. Sealing moves entries to the storage
//! layer, which then holds those whose markers are in sealed runs.

use super::codec::{DecodeError, Reader, encoded_count};
use crate::cleaner::AbortedRange;
use bytes::{BufMut, BytesMut};
use millrace_common::ids::Offset;

pub use millrace_common::aborted::AbortedTransaction;

const VERSION: u8 = 1;

/// The aborted transactions of a partition. Entries are strictly ascending by `last_offset`, and
/// `last_stable` never decreases.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AbortedIndex {
    entries: Vec<AbortedTransaction>,
}

impl AbortedIndex {
    pub fn entries(&self) -> &[AbortedTransaction] {
        &self.entries
    }

    /// Appends the transaction whose abort marker was just applied.
    pub fn push(&mut self, transaction: AbortedTransaction) {
        debug_assert!(
            self.entries
                .last()
                .is_none_or(|last| last.last_offset < transaction.last_offset)
        );
        self.entries.push(transaction);
    }

    /// Returns the aborted transactions that have records in `from..to`.
    pub fn overlapping(&self, from: Offset, to: Offset) -> Vec<AbortedTransaction> {
        let first = self.entries.partition_point(|t| t.last_offset < from);
        let mut found = Vec::new();
        for transaction in &self.entries[first..] {
            if transaction.first_offset < to {
                found.push(*transaction);
            }
            // No later entry can have records below `to`.
            if transaction.last_stable >= to {
                break;
            }
        }
        found
    }

    /// Removes the transactions that ended below `start`. Returns true if there were any.
    pub fn truncate_from_start(&mut self, start: Offset) -> bool {
        let removed = self.entries.partition_point(|t| t.last_offset < start);
        self.entries.drain(..removed);
        removed > 0
    }

    pub(super) fn encode(&self, out: &mut BytesMut) {
        out.put_u8(VERSION);
        out.put_u32(encoded_count(self.entries.len()));
        for transaction in &self.entries {
            out.put_slice(&transaction.encode());
        }
    }

    pub(super) fn decode(reader: &mut Reader<'_>) -> Result<AbortedIndex, DecodeError> {
        reader.version("aborted transactions", VERSION)?;
        let count = reader.count("number of aborted transactions", AbortedTransaction::LEN)?;
        let mut entries: Vec<AbortedTransaction> = Vec::with_capacity(count);
        for _ in 0..count {
            let transaction = AbortedTransaction {
                producer_id: reader.i64("producer id of an aborted transaction")?,
                first_offset: Offset(reader.i64("first offset of an aborted transaction")?),
                last_offset: Offset(reader.i64("last offset of an aborted transaction")?),
                last_stable: Offset(reader.i64("last stable offset of an aborted transaction")?),
            };
            if entries.last().is_some_and(|last| {
                last.last_offset >= transaction.last_offset
                    || last.last_stable > transaction.last_stable
            }) {
                return Err(reader.invalid(
                    "last offset of an aborted transaction",
                    transaction.last_offset.0,
                    "aborted transactions must be in ascending order",
                ));
            }
            entries.push(transaction);
        }
        Ok(AbortedIndex { entries })
    }
}

impl From<AbortedTransaction> for AbortedRange {
    fn from(aborted: AbortedTransaction) -> AbortedRange {
        AbortedRange {
            producer_id: aborted.producer_id,
            first_offset: aborted.first_offset.0,
            last_offset: aborted.last_offset.0,
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use proptest::prelude::*;

    fn aborted(transactions: &[(i64, i64, i64, i64)]) -> AbortedIndex {
        let mut aborted = AbortedIndex::default();
        for (producer_id, first, last, stable) in transactions {
            aborted.push(AbortedTransaction {
                producer_id: *producer_id,
                first_offset: Offset(*first),
                last_offset: Offset(*last),
                last_stable: Offset(*stable),
            });
        }
        aborted
    }

    fn check(transactions: &[(i64, i64, i64, i64)], from: i64, to: i64, producers: &[i64]) {
        let found = aborted(transactions).overlapping(Offset(from), Offset(to));
        let ids: Vec<i64> = found.iter().map(|t| t.producer_id).collect();
        assert_eq!(ids, producers);
    }

    // Producer 1 aborts 0..=10 while producer 2 is open from 5, producer 2 aborts at 20, producer 3
    // aborts 30..=40.
    const THREE: [(i64, i64, i64, i64); 3] = [(1, 0, 10, 5), (2, 5, 20, 21), (3, 30, 40, 41)];

    #[test]
    fn overlapping_aborts_are_returned() {
        check(&THREE, 0, 100, &[1, 2, 3]);
        check(&THREE, 10, 21, &[1, 2]);
        check(&THREE, 11, 21, &[2]);
        check(&THREE, 21, 30, &[]);
        check(&THREE, 21, 31, &[3]);
    }

    #[test]
    fn later_abort_that_began_inside_the_range_is_returned() {
        check(&THREE, 0, 6, &[1, 2]);
    }

    #[test]
    fn search_stops_at_the_last_stable_offset() {
        check(&THREE, 0, 5, &[1]);
    }

    #[test]
    fn truncation_keeps_aborts_that_reach_into_the_log() {
        let mut cut = aborted(&THREE);
        assert!(cut.truncate_from_start(Offset(20)));
        assert_eq!(cut, aborted(&THREE[1..]));
        assert!(!cut.truncate_from_start(Offset(20)));
    }

    proptest! {
        #[test]
        fn encoding_round_trips(steps in prop::collection::vec((any::<i64>(), 0i64..9, 1i64..9), 0..20)) {
            let mut before = AbortedIndex::default();
            let mut end = 0;
            for (producer_id, back, ahead) in steps {
                end += ahead;
                before.push(AbortedTransaction {
                    producer_id,
                    first_offset: Offset(end - back),
                    last_offset: Offset(end),
                    last_stable: Offset(end + 1),
                });
            }
            let mut bytes = BytesMut::new();
            before.encode(&mut bytes);
            prop_assert_eq!(AbortedIndex::decode(&mut Reader::new(&bytes)).unwrap(), before);
        }
    }
}
