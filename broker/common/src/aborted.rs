//! An entry of a partition's index of aborted transactions, which lets `read_committed` consumers
//! skip their records (KIP-98).

use crate::ids::Offset;

/// An aborted transaction: the records of `producer_id` from `first_offset` up to the abort marker
/// at `last_offset`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AbortedTransaction {
    pub producer_id: i64,
    pub first_offset: Offset,
    pub last_offset: Offset,
    /// The last stable offset right after this transaction ended. Every aborted transaction with
    /// records below it had ended by then.
    pub last_stable: Offset,
}

impl AbortedTransaction {
    /// The encoded size in bytes.
    pub const LEN: usize = 4 * 8;

    pub fn encode(&self) -> [u8; Self::LEN] {
        let (first, last) = (self.first_offset.0, self.last_offset.0);
        let fields = [self.producer_id, first, last, self.last_stable.0].map(i64::to_be_bytes);
        std::array::from_fn(|at| fields[at / 8][at % 8])
    }

    /// Decodes consecutive entries. Returns `None` if the last one is incomplete.
    pub fn decode_all(bytes: &[u8]) -> Option<Vec<AbortedTransaction>> {
        let (entries, rest) = bytes.as_chunks::<{ Self::LEN }>();
        let decode = |entry: &[u8; Self::LEN]| {
            let field = |at: usize| i64::from_be_bytes(entry.as_chunks::<8>().0[at]);
            AbortedTransaction {
                producer_id: field(0),
                first_offset: Offset(field(1)),
                last_offset: Offset(field(2)),
                last_stable: Offset(field(3)),
            }
        };
        rest.is_empty()
            .then(|| entries.iter().map(decode).collect())
    }
}
