//! What is checked in batches before a leader appends them, and what it writes into them: Kafka's rules for message format
//! v2, from the header alone. Records were looked at before, by whoever took them from a client (`api/produce`).

use super::command::{Append, Origin, Refusal};
use super::config::TopicConfig;
use super::producer::ProducerRefusal;
use super::tracked::track;
use millrace_common::ids::Offset;
use bytes::{Bytes, BytesMut};
use millrace_wire::Batch;
use millrace_wire::batch::{self, BatchMut, split};

impl Append {
    /// `batches` as a client sent them, if they are fit to be appended as far as they themselves can tell. They are copied unless this is the only reference.
    pub fn new(
        batches: Bytes,
        now_ms: i64,
        origin: Origin,
        config: &TopicConfig,
    ) -> Result<Append, Refusal> {
        let mut tracked = Vec::with_capacity(1);
        let mut next = Offset(0);
        let mut max_timestamp_ms = -1;
        let mut position = 0;
        for batch in split(batches.clone()) {
            let batch = batch.map_err(|at| Refusal::CorruptBatch {
                position: at.position,
                error: at.error,
            })?;
            check_batch(&batch, position, origin, config)?;
            let header = batch.header();
            let found = track(&batch, next, header.max_timestamp_ms);
            tracked.push(found.map_err(|error| Refusal::CorruptRecords {
                position,
                reason: error.to_string(),
            })?);
            max_timestamp_ms = max_timestamp_ms.max(header.max_timestamp_ms);
            // Each has at most as many as fit 32 bits, and there is no room for so many that 64 would not do.
            next = next + i64::from(header.record_count);
            position += header.size_bytes;
        }
        if tracked.is_empty() {
            return Err(invalid(0, "there is no batch".to_owned()));
        }
        Ok(Append {
            // Copied here, where they were just read, and not by the worker that all partitions wait for.
            batches: BytesMut::from(batches).freeze(),
            tracked,
            records: next.0,
            max_timestamp_ms,
            now_ms,
            origin,
        })
    }
}

fn check_batch(
    batch: &Batch,
    position: usize,
    origin: Origin,
    config: &TopicConfig,
) -> Result<(), Refusal> {
    let header = batch.header();
    if origin == Origin::Client && header.base_offset != 0 {
        let found = header.base_offset;
        return Err(invalid(
            position,
            format!("its base offset is {found}, not 0"),
        ));
    }
    // What a coordinator knows of its groups it cannot take back because it does not fit.
    let is_limited = !matches!(origin, Origin::Coordinator { .. });
    if is_limited && header.size_bytes > config.max_message_bytes as usize {
        return Err(Refusal::MessageTooLarge {
            position,
            bytes: header.size_bytes,
            limit: config.max_message_bytes,
        });
    }
    batch
        .verify_crc()
        .map_err(|error| Refusal::CorruptBatch { position, error })?;
    check_header(batch, position, origin)
}

fn check_header(batch: &Batch, position: usize, origin: Origin) -> Result<(), Refusal> {
    let header = batch.header();
    let has_producer = header.has_producer_id();
    let checked = match batch.validate_produced() {
        Err(batch::Refusal::ControlBatch) if origin != Origin::Client => Ok(()),
        // Coordinators write without sequence numbers.
        Err(batch::Refusal::NegativeSequence { .. }) if origin != Origin::Client => Ok(()),
        checked => checked,
    };
    checked.map_err(|refusal| of_wire(position, refusal))?;
    let is_marker = matches!(origin, Origin::TransactionMarkers { .. });
    if has_producer && header.producer_epoch < 0 {
        return Err(Refusal::Producer(ProducerRefusal::NegativeEpoch {
            producer_id: header.producer_id,
            found: header.producer_epoch,
        }));
    }
    let fault = if is_marker != header.attributes.is_control() {
        "only transaction markers are control batches"
    } else if is_marker && (!has_producer || header.record_count != 1) {
        "a transaction marker is one record of one producer"
    } else if header.attributes.is_transactional() && !has_producer {
        "it is transactional, but has no producer id"
    } else {
        return Ok(());
    };
    Err(invalid(position, fault.to_owned()))
}

fn invalid(position: usize, reason: String) -> Refusal {
    Refusal::InvalidRecord { position, reason }
}

fn of_wire(position: usize, refusal: batch::Refusal) -> Refusal {
    use batch::Refusal as Wire;
    match refusal {
        Wire::UnknownCompression { bits } => Refusal::UnsupportedCompression {
            position,
            found: bits,
        },
        refusal @ (Wire::NoRecords
        | Wire::CountMismatch { .. }
        | Wire::ControlBatch
        | Wire::NegativeSequence { .. }) => invalid(position, refusal.to_string()),
    }
}

/// Writes offsets from `base_offset` on, the leader epoch and, if given, the log-append time into checked batches; in place
/// if `batches` is the only reference to its bytes.
pub(super) fn assign(
    batches: Bytes,
    base_offset: Offset,
    leader_epoch: i32,
    log_append_time_ms: Option<i64>,
) -> Result<Bytes, batch::Error> {
    let mut bytes = BytesMut::from(batches);
    let mut rest = &mut bytes[..];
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
    Ok(bytes.freeze())
}
