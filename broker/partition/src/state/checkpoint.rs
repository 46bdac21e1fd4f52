//! Checkpoints, whose cost follows the producers that have written, and not all that exist.
//!
//! A partition with many producers stores them in a *base*, which has its own row. Later
//! checkpoints list only the producers that have written since. Once these lists add up to the size
//! of a base, the next checkpoint writes a new one. Bases thus at most double the bytes that the
//! lists take.

use super::Partition;
use bytes::Bytes;
use millrace_common::entry::StateBase;
use millrace_common::ids::Offset;

impl Partition {
    /// The number of producers from which a second row is worth its cost.
    pub const MIN_PRODUCERS_FOR_BASE: usize = 128;

    /// Encodes the committed state for the storage layer, whose current base ends at `stored_end`.
    /// The state gets a base if it has at least `min_producers`.
    pub fn checkpoint(
        &mut self,
        stored_end: Option<Offset>,
        min_producers: usize,
    ) -> (Bytes, StateBase) {
        let committed = &self.committed;
        let producers = &committed.producers;
        if producers.len() < min_producers {
            return (committed.encode(None), StateBase::None);
        }

        if let Some(end) = stored_end.filter(|end| *end <= committed.high_watermark) {
            self.producers_since_base += producers.count_written_since(end);
            if self.producers_since_base < producers.len() {
                return (committed.encode(Some(end)), StateBase::Stored { end });
            }
        }

        self.producers_since_base = 0;
        let end = committed.high_watermark;
        let data = producers.encode_base(end);
        (committed.encode(Some(end)), StateBase::New { end, data })
    }
}
