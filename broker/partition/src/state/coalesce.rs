//! Append coalescing: small appends that are queued together are merged into one raft entry, and
//! share the cost of replicating, writing and applying it.

use super::Partition;
use crate::batch_effect::BatchEffect;
use crate::command::{Append, AppendOrigin, Output, PartitionRejection};
use crate::producer::Producer;
use crate::tail::{PendingEntry, UncommittedTail};
use bytes::Bytes;
use millrace_common::entry::EntryHeader;

/// The maximum size of a merged entry. It is small because a reader may want only one of the
/// appends in it.
const MAX_MERGED_ENTRY_BYTES: usize = 64 * 1024;

/// Larger appends get their own entry, because copying them into a merged entry costs more than it
/// saves.
const MAX_MERGEABLE_APPEND_BYTES: usize = 8 * 1024;

/// The data that an append adds to an entry, and the header of the merged entry.
pub(super) struct MergedAppend {
    pub(super) header: EntryHeader,
    pub(super) data: Bytes,
    pub(super) output: Output,
}

/// Returns true if other appends may be merged into an entry that starts with `append`.
pub(super) fn may_grow(append: &Append) -> bool {
    append.origin == AppendOrigin::Client && append.batches.len() <= MAX_MERGEABLE_APPEND_BYTES
}

impl Partition {
    /// Returns the size limit for a merged entry.
    fn max_merged_bytes(&self) -> usize {
        MAX_MERGED_ENTRY_BYTES.min(self.max_entry_bytes)
    }

    /// Prepares `append` as part of the pending entry. Returns `None` if it needs its own entry or
    /// is a duplicate.
    pub(super) fn merge_append(
        &self,
        tail: &UncommittedTail,
        append: &mut Append,
    ) -> Option<Result<(MergedAppend, Vec<(i64, Producer)>), PartitionRejection>> {
        let Some(PendingEntry::Batches {
            header,
            producers,
            bytes,
            may_grow: true,
        }) = &self.pending
        else {
            return None;
        };
        let len = append.batches.len();
        if append.origin != AppendOrigin::Client
            || append.is_canceled()
            || len > MAX_MERGEABLE_APPEND_BYTES
            || bytes + len > self.max_merged_bytes()
        {
            return None;
        }

        let placed = match self.place(header.next_offset(), append) {
            Ok(placed) => placed,
            Err(rejection) => return Some(Err(rejection)),
        };
        let is_duplicate = |batch: &BatchEffect| match batch {
            BatchEffect::Records(batch) => self
                .producer(tail, producers, batch.producer_id)
                .duplicate_of(batch)
                .is_some(),
            BatchEffect::Plain | BatchEffect::Marker(_) => false,
        };
        let merged = header.merge(&placed.header)?;
        if placed.batches.iter().any(is_duplicate) {
            return None;
        }

        let batches = std::mem::take(&mut append.batches);
        let time = self.log_append_time_ms(append);
        let part = self
            .check_producers(tail, producers, &placed.batches, append)
            .and_then(|changed| {
                let (data, output) = self.assign(tail, &placed, batches, time)?;
                let part = MergedAppend {
                    header: merged,
                    data,
                    output,
                };
                Ok((part, changed))
            });
        Some(part)
    }

    pub(super) fn extend_pending(&mut self, part: &MergedAppend, changed: Vec<(i64, Producer)>) {
        let Some(PendingEntry::Batches {
            header,
            producers,
            bytes,
            ..
        }) = &mut self.pending
        else {
            return;
        };
        *header = part.header;
        *bytes += part.data.len();
        for (id, producer) in changed {
            match producers.iter_mut().find(|(existing, _)| *existing == id) {
                Some((_, existing)) => *existing = producer,
                None => producers.push((id, producer)),
            }
        }
    }
}
