//! Batch validation and offset assignment before the leader appends.
//!
//! The checks are Kafka's rules for message format v2 and use only the batch headers. The Produce
//! handler has already validated the individual records.

use super::batch_effect::effect_of;
use super::command::{Append, AppendOrigin, PartitionRejection};
use super::config::TopicConfig;
use super::producer::ProducerRejection;
use super::verification::TransactionGuard;
use bytes::Bytes;
use millrace_common::ids::Offset;
use millrace_wire::Batch;
use millrace_wire::batch::{self, BatchMut, split};
use millrace_wire::buffer::PooledBuffer;

impl Append {
    /// Validates `batches` as sent by a client, using only the checks that need no partition state.
    /// The bytes are copied into the buffer that becomes the raft entry.
    pub fn new(
        batches: Bytes,
        now_ms: i64,
        origin: AppendOrigin,
        config: &TopicConfig,
    ) -> Result<Append, PartitionRejection> {
        let mut effects = Vec::with_capacity(1);
        let mut next = Offset(0);
        let mut max_timestamp_ms = -1;
        let mut lacks_timestamp = false;
        let mut position = 0;

        for batch in split(batches.clone()) {
            let batch = batch.map_err(|at| PartitionRejection::CorruptBatch {
                position: at.position,
                error: at.error,
            })?;
            check_batch(&batch, position, origin, config)?;
            let header = batch.header();
            let effect = effect_of(&batch, next, header.max_timestamp_ms);
            effects.push(effect.map_err(|error| PartitionRejection::CorruptRecords {
                position,
                reason: error.to_string(),
            })?);

            max_timestamp_ms = max_timestamp_ms.max(header.max_timestamp_ms);
            lacks_timestamp |= header.max_timestamp_ms < 0;
            // Cannot overflow: a record count fits in 32 bits, and no buffer holds enough batches
            // to exceed 64.
            next = next + i64::from(header.record_count);
            position += header.size_bytes;
        }

        if effects.is_empty() {
            return Err(invalid(0, "the request contains no batch".to_owned()));
        }
        Ok(Append {
            // Copy here, while the bytes are in the CPU cache, and not on the raft worker, which
            // many partitions share. The copy also keeps a small batch from pinning its whole request
            // frame in the tail cache.
            batches: PooledBuffer::from(&batches[..]),
            effects,
            records: next.0,
            max_timestamp_ms,
            lacks_timestamp,
            now_ms,
            origin,
            guard: TransactionGuard::None,
            holder: None,
            active_producers: None,
            _queue_slot: None,
            canceled: None,
        })
    }
}

fn check_batch(
    batch: &Batch,
    position: usize,
    origin: AppendOrigin,
    config: &TopicConfig,
) -> Result<(), PartitionRejection> {
    let header = batch.header();
    if origin == AppendOrigin::Client && header.base_offset != 0 {
        let found = header.base_offset;
        return Err(invalid(
            position,
            format!("its base offset is {found}, expected 0"),
        ));
    }
    // Coordinator writes and markers are exempt from the size limit, because a coordinator cannot
    // undo the state change that they record.
    let is_limited = origin == AppendOrigin::Client;
    if is_limited && header.size_bytes > config.max_message_bytes as usize {
        return Err(PartitionRejection::MessageTooLarge {
            position,
            bytes: header.size_bytes,
            limit: config.max_message_bytes,
        });
    }
    batch
        .verify_crc()
        .map_err(|error| PartitionRejection::CorruptBatch { position, error })?;
    check_header(batch, position, origin)
}

fn check_header(
    batch: &Batch,
    position: usize,
    origin: AppendOrigin,
) -> Result<(), PartitionRejection> {
    let header = batch.header();
    let has_producer = header.has_producer_id();
    let checked = match batch.validate_produced() {
        Err(batch::ProducedBatchError::ControlBatch) if origin != AppendOrigin::Client => Ok(()),
        // Coordinators write without sequence numbers.
        Err(batch::ProducedBatchError::NegativeSequence { .. })
            if origin != AppendOrigin::Client =>
        {
            Ok(())
        }
        checked => checked,
    };
    checked.map_err(|rejection| from_wire_error(position, rejection))?;
    let is_marker = matches!(origin, AppendOrigin::TransactionMarkers { .. });
    if has_producer && header.producer_epoch < 0 {
        return Err(PartitionRejection::Producer(
            ProducerRejection::NegativeEpoch {
                producer_id: header.producer_id,
                found: header.producer_epoch,
            },
        ));
    }
    let reason = if is_marker != header.attributes.is_control() {
        "transaction markers must be control batches, and other batches must not be"
    } else if is_marker && (!has_producer || header.record_count != 1) {
        "a transaction marker must have a producer id and exactly one record"
    } else if header.attributes.is_transactional() && !has_producer {
        "it is transactional, but has no producer id"
    } else {
        return Ok(());
    };
    Err(invalid(position, reason.to_owned()))
}

pub(super) fn invalid(position: usize, reason: String) -> PartitionRejection {
    PartitionRejection::InvalidRecord { position, reason }
}

fn from_wire_error(position: usize, rejection: batch::ProducedBatchError) -> PartitionRejection {
    use batch::ProducedBatchError as Wire;
    match rejection {
        Wire::UnknownCompression { bits } => PartitionRejection::UnsupportedCompression {
            position,
            found: bits,
        },
        rejection @ (Wire::NoRecords
        | Wire::CountMismatch { .. }
        | Wire::ControlBatch
        | Wire::NegativeSequence { .. }) => invalid(position, rejection.to_string()),
    }
}

/// Writes consecutive offsets starting at `base_offset`, the leader epoch and the optional log
/// append time into validated batches.
pub(super) fn assign(
    mut batches: PooledBuffer,
    base_offset: Offset,
    leader_epoch: i32,
    log_append_time_ms: Option<i64>,
) -> Result<Bytes, batch::Error> {
    let mut rest = &mut batches[..];
    let mut next = base_offset.0;
    while !rest.is_empty() {
        let (mut batch, after) = BatchMut::split_first(rest)?;
        batch.set_base_offset(next)?;
        batch.set_leader_epoch(leader_epoch);
        if let Some(now_ms) = log_append_time_ms {
            batch.set_log_append_time(now_ms);
        }
        next = batch.header().next_offset();
        rest = after;
    }
    Ok(batches.freeze())
}
