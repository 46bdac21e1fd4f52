//! Builds the batches that take the place of discarded records. Without them, the gap would cost
//! consumers more than the discarded records.

use super::{RepairContext, RepairError, gap};
use bytes::Bytes;
use millrace_common::ids::Offset;
use millrace_storage::aborted;
use millrace_storage::import::ImportBatch;
use millrace_wire::batch::NO_TIMESTAMP;
use millrace_wire::control::{ControlType, EndMarker};
use millrace_wire::{BatchBuilder, BatchSettings};
use std::ops::Range;

/// Returns the entries for the discarded `offsets`: their abort markers, and an empty last batch.
pub(super) fn for_discarded(
    context: &RepairContext<'_>,
    offsets: Range<Offset>,
) -> Result<ImportBatch, RepairError> {
    let replica = context.replica;
    let settings_at = |offset: Offset| BatchSettings {
        base_offset: offset.0,
        leader_epoch: replica.view().epoch_at(offset).unwrap_or(-1),
        ..BatchSettings::default()
    };
    let Range { start, end } = offsets;
    let mut batch = gap(start..end);

    // A `read_committed` consumer skips a producer's records until it sees the abort marker, so it
    // would also skip that producer's next transactions.
    let recent = replica.view().aborted_in(start, end);
    for transaction in aborted::in_range(context.log_dir, replica.group(), start, end, recent)? {
        let offset = transaction.last_offset;
        if offset < end {
            let marker = abort_marker(transaction.producer_id, settings_at(offset));
            batch.entries.push((offset, marker));
        }
    }

    // A consumer passes a gap only by reading a batch after it, and none may follow for long.
    let last = end + -1;
    if batch
        .entries
        .last()
        .is_none_or(|(offset, _)| *offset < last)
    {
        let empty = BatchBuilder::new(BatchSettings {
            last_offset_delta: Some(0),
            ..settings_at(last)
        });
        let empty = empty
            .build()
            .expect("an empty batch with an offset is valid");
        batch.entries.push((last, empty));
    }
    Ok(batch)
}

fn abort_marker(producer_id: i64, settings: BatchSettings) -> Bytes {
    let key = ControlType::Abort.encode_key();
    let value = EndMarker {
        coordinator_epoch: 0,
    }
    .encode();

    // The epochs and the time are unknown. Consumers do not look at them.
    let mut marker = BatchBuilder::new(BatchSettings {
        producer_id,
        producer_epoch: 0,
        is_transactional: true,
        is_control: true,
        ..settings
    });
    marker.push(NO_TIMESTAMP, Some(&key[..]), Some(&value[..]));
    marker.build().expect("one small record is a valid batch")
}
