//! Validation of the batches that a copier sends.
//!
//! The source has already accepted these batches, and may have compacted them since. The rules for
//! producers therefore do not apply: a batch may have fewer records than offsets, and any
//! timestamps, keys and sequence numbers.

use crate::append::invalid;
use crate::batch_effect::{BatchEffect, effect_of};
use crate::command::PartitionRejection;
use bytes::Bytes;
use millrace_common::ids::Offset;
use millrace_wire::batch::split;
use millrace_wire::buffer::PooledBuffer;
use millrace_wire::mirror::empty_batch;
use millrace_wire::uuid::Uuid;
use millrace_wire::{Batch, Compression};

/// The copier chooses the offsets. This limit keeps sums of an offset and a count from overflowing.
pub(super) const MAX_OFFSET: Offset = Offset(1 << 61);

/// The source partition, as the copier saw it when it fetched the batches.
#[derive(Clone, Copy, Debug)]
pub struct SourceLog {
    pub topic_id: Uuid,
    pub start: Offset,
    pub end: Offset,
}

/// Appends the source's batches if the mirror ends at `expected_end`. Without batches, it only
/// reports the source's offsets.
#[derive(Clone, Debug)]
pub struct MirrorAppend {
    pub(crate) source: SourceLog,
    pub(crate) expected_end: Offset,
    /// The end of the mirror after this append.
    pub(crate) end: Offset,
    pub(crate) batches: PooledBuffer,
    pub(crate) effects: Vec<BatchEffect>,
    pub(crate) source_epoch: i32,
    pub(crate) max_timestamp_ms: i64,
    pub(crate) lacks_timestamp: bool,
    pub(crate) now_ms: i64,
    /// See [`millrace_common::entry::MirrorProgress::needs_verification`].
    pub needs_verification: bool,
}

impl MirrorAppend {
    /// Validates and copies `batches` on the caller's thread, as [`crate::Append::new`] does.
    pub fn new(
        source: SourceLog,
        expected_end: Offset,
        mut batches: Bytes,
        now_ms: i64,
    ) -> Result<MirrorAppend, PartitionRejection> {
        let SourceLog { start, end, .. } = source;
        if ![start, end]
            .iter()
            .all(|offset| (Offset(0)..=MAX_OFFSET).contains(offset))
        {
            return Err(invalid(
                0,
                format!("the source's offsets {start}..{end} are out of range"),
            ));
        }

        // Move to the start of an empty source. Any other source has a first batch to wait for,
        // which may begin below its log start.
        if batches.is_empty() && start == end && end > expected_end {
            batches = empty_batch(end.0 - 1);
        }

        let mut append = MirrorAppend {
            source,
            expected_end,
            end: expected_end,
            batches: PooledBuffer::from(&batches[..]),
            effects: Vec::new(),
            source_epoch: -1,
            max_timestamp_ms: -1,
            lacks_timestamp: false,
            now_ms,
            needs_verification: false,
        };
        let mut position = 0;
        for batch in split(batches) {
            let batch = batch.map_err(|at| PartitionRejection::CorruptBatch {
                position,
                error: at.error,
            })?;
            check_batch(&batch, position, append.end)?;
            append.add(&batch, position)?;
            position += batch.header().size_bytes;
        }
        Ok(append)
    }

    pub fn size_bytes(&self) -> usize {
        self.batches.len()
    }

    fn add(&mut self, batch: &Batch, position: usize) -> Result<(), PartitionRejection> {
        let header = batch.header();
        let effect = effect_of(batch, Offset(header.base_offset), header.max_timestamp_ms);
        self.effects
            .push(effect.map_err(|error| invalid(position, error.to_string()))?);
        self.end = Offset(header.next_offset());
        self.source_epoch = header.leader_epoch;

        // A batch that compaction has emptied keeps a timestamp that no record has.
        if header.record_count > 0 {
            self.max_timestamp_ms = self.max_timestamp_ms.max(header.max_timestamp_ms);
            self.lacks_timestamp |= header.max_timestamp_ms < 0;
        }
        Ok(())
    }
}

fn check_batch(batch: &Batch, position: usize, from: Offset) -> Result<(), PartitionRejection> {
    let header = batch.header();
    let corrupt = |error| PartitionRejection::CorruptBatch { position, error };
    batch.verify_crc().map_err(corrupt)?;
    let compression = header.attributes.compression().map_err(corrupt)?;

    let base = header.base_offset;
    let end = header.next_offset();
    let reason = if base < from.0 || end > MAX_OFFSET.0 {
        format!("its offsets {base}..{end} are not within {from}..{MAX_OFFSET}")
    } else if i64::from(header.record_count) > end - base {
        "it has more records than offsets".to_owned()
    } else if header.attributes.is_control() && compression != Compression::None {
        // Every replica reads the markers on its raft worker.
        "a control batch must not be compressed".to_owned()
    } else {
        return Ok(());
    };
    Err(invalid(position, reason))
}
