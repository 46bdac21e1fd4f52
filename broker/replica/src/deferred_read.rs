//! Records that a fetch response has announced, and that are read while the response is sent.

use super::handle::{PartitionHandle, ReadError};
use bytes::Bytes;
use millrace_common::ids::Offset;
use millrace_partition::FetchIsolation;
use millrace_storage::planned_read::PlannedRead;

/// Whole batches with a known offset range and total size. It returns exactly those batches, or
/// fails.
pub struct DeferredRead {
    pub(super) handle: PartitionHandle,
    pub(super) isolation: FetchIsolation,
    pub(super) planned: PlannedRead,
}

#[derive(Debug, thiserror::Error)]
pub enum DeferredReadError {
    #[error(transparent)]
    Read(#[from] ReadError),
    #[error("the records at offset {0} were compacted or replaced")]
    Changed(Offset),
}

impl DeferredRead {
    pub fn remaining_bytes(&self) -> usize {
        self.planned.remaining_bytes() as usize
    }

    /// Returns the offset after the last batch, or after a gap that compaction has left there.
    pub fn end_offset(&self) -> Offset {
        self.planned.end_offset()
    }

    /// Returns the next batches if that needs no disk I/O. Otherwise use
    /// [`DeferredRead::read_rest`].
    pub fn read_cached(&mut self) -> Option<Bytes> {
        self.planned.read_cached()
    }

    pub fn replica(&self) -> &PartitionHandle {
        &self.handle
    }

    /// Reads all remaining batches from wherever they are now. Blocks on disk I/O.
    pub fn read_rest(mut self) -> Result<Vec<Bytes>, DeferredReadError> {
        let log_dir = self.handle.shared.location().log_dir.clone();
        let timed = log_dir.latency.start_read();
        let mut parts = Vec::from_iter(std::iter::from_fn(|| self.planned.read_blocking()));
        drop(timed);

        let mut from = self.planned.position();
        let mut remaining = self.planned.remaining_bytes();
        while from < self.end_offset() {
            let records = self.handle.read(from, self.isolation, remaining)?;
            remaining = match remaining.checked_sub(records.len() as u64) {
                Some(remaining) if !records.is_empty() => remaining,
                _ => return Err(DeferredReadError::Changed(from)),
            };
            from = next_offset(&records, from);
            parts.push(records);
        }
        // Later batches must not take the place of removed ones, because the response lists only
        // the aborted transactions of the planned range.
        if remaining == 0 && from == self.end_offset() {
            Ok(parts)
        } else {
            Err(DeferredReadError::Changed(self.planned.position()))
        }
    }
}

/// Returns the offset after the last batch of `records`, or `from` if there is none.
pub fn next_offset(records: &Bytes, from: Offset) -> Offset {
    let last = millrace_wire::batch::split(records.clone())
        .flatten()
        .last();
    last.map_or(from, |batch| Offset(batch.header().next_offset()))
}
