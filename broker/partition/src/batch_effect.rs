//! The effect of a batch on producer state: which producer wrote it, and whether it ends a
//! transaction.

use super::producer::{EndMarker, ProducerBatch};
use millrace_common::ids::Offset;
use millrace_wire::Batch;
use millrace_wire::batch::RecordsError;
use millrace_wire::control::{self, ControlType};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum BatchEffect {
    /// The batch does not affect producer state.
    Plain,
    Records(ProducerBatch),
    Marker(EndMarker),
}

impl BatchEffect {
    /// Returns the effect with its offsets shifted by `by` and its timestamp replaced by the log
    /// append time, if given.
    pub(super) fn shifted(self, by: Offset, log_append_time_ms: Option<i64>) -> BatchEffect {
        let time = |own| log_append_time_ms.unwrap_or(own);
        match self {
            BatchEffect::Plain => BatchEffect::Plain,
            BatchEffect::Records(batch) => BatchEffect::Records(ProducerBatch {
                base_offset: batch.base_offset + by.0,
                last_offset: batch.last_offset + by.0,
                timestamp_ms: time(batch.timestamp_ms),
                ..batch
            }),
            BatchEffect::Marker(marker) => BatchEffect::Marker(EndMarker {
                offset: marker.offset + by.0,
                timestamp_ms: time(marker.timestamp_ms),
                ..marker
            }),
        }
    }
}

/// An unreadable control batch. The leader rejects such batches, so finding one in a committed
/// entry is a fault.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ControlBatchError {
    #[error("the control batch has no record")]
    Empty,
    #[error("the control record has no {0}")]
    Missing(&'static str),
    #[error(transparent)]
    Records(#[from] RecordsError),
    #[error(transparent)]
    Control(#[from] control::Error),
}

/// Control records are only a few bytes long, and Kafka never compresses them.
const MAX_CONTROL_BATCH_BYTES: usize = 64 * 1024;

/// Returns the effect of `batch`, given the base offset and timestamp that it has or will have once
/// appended.
pub(super) fn effect_of(
    batch: &Batch,
    base_offset: Offset,
    timestamp_ms: i64,
) -> Result<BatchEffect, ControlBatchError> {
    let header = batch.header();
    // A mirror receives batches and markers that the source's compaction has emptied.
    if !header.has_producer_id() || header.record_count == 0 {
        return Ok(BatchEffect::Plain);
    }
    if !header.attributes.is_control() {
        return Ok(BatchEffect::Records(ProducerBatch {
            producer_id: header.producer_id,
            epoch: header.producer_epoch,
            first_sequence: header.base_sequence,
            base_offset,
            last_offset: base_offset + i64::from(header.last_offset_delta),
            timestamp_ms,
            is_transactional: header.attributes.is_transactional(),
        }));
    }

    let record = batch
        .records(MAX_CONTROL_BATCH_BYTES)?
        .next()
        .ok_or(ControlBatchError::Empty)?
        .map_err(RecordsError::Record)?;
    let key = record.key.ok_or(ControlBatchError::Missing("key"))?;
    let is_commit = match ControlType::decode_key(&key)? {
        ControlType::Commit => true,
        ControlType::Abort => false,
        ControlType::Other(_) => return Ok(BatchEffect::Plain),
    };
    let value = record.value.ok_or(ControlBatchError::Missing("value"))?;
    Ok(BatchEffect::Marker(EndMarker {
        producer_id: header.producer_id,
        epoch: header.producer_epoch,
        coordinator_epoch: control::EndMarker::decode(&value)?.coordinator_epoch,
        is_commit,
        offset: base_offset,
        timestamp_ms,
    }))
}
