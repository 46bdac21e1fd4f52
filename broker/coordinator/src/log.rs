//! Encodes the coordinator's records into batches, and replays them from its partition.

use crate::machine::{CoordinatorMachine, EncodedRecord};
use bytes::{Bytes, BytesMut};
use millrace_common::ids::Offset;
use millrace_partition::FetchIsolation;
use millrace_replica::{self as replica, ReadError};
use millrace_wire::batch::split;
use millrace_wire::control::ControlType;
use millrace_wire::{BatchBuilder, BatchSettings};
use std::ops::Range;

/// Target maximum size of a batch, well below `max.message.bytes`.
const MAX_BATCH_BYTES: usize = 512 << 10;

/// The records of one step are written in one atomic append, up to this size.
const MAX_APPEND_BYTES: usize = 8 << 20;

/// How much of the log is read at a time during loading.
const READ_CHUNK_BYTES: u64 = 4 << 20;

/// Limit on the decompressed size of a batch. Batches written by another broker may be compressed.
const MAX_DECOMPRESSED_BYTES: usize = 64 << 20;

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(transparent)]
    Wire(#[from] millrace_wire::Error),
    #[error(transparent)]
    Build(#[from] millrace_wire::builder::Error),
    #[error(transparent)]
    Read(#[from] ReadError),
    #[error("batch at offset {offset}: {reason}")]
    Batch { offset: Offset, reason: String },
}

/// Encodes records into append payloads. There is only one unless they exceed `MAX_APPEND_BYTES`.
pub fn encode_appends(
    records: &[EncodedRecord],
    settings: BatchSettings,
    now_ms: i64,
) -> Result<Vec<Bytes>, Error> {
    let mut appends = Vec::new();
    let mut append = BytesMut::new();
    let mut batch = Batch::new(settings);
    for (key, value) in records {
        let bytes = key.len() + value.as_ref().map_or(0, Bytes::len);
        if batch.bytes > 0 && batch.bytes + bytes > MAX_BATCH_BYTES {
            append.extend_from_slice(&std::mem::replace(&mut batch, Batch::new(settings)).build()?);
        }
        if append.len() >= MAX_APPEND_BYTES {
            appends.push(std::mem::take(&mut append).freeze());
        }
        batch.push(now_ms, key, value.as_deref());
    }
    if batch.bytes > 0 {
        append.extend_from_slice(&batch.build()?);
    }
    if !append.is_empty() {
        appends.push(append.freeze());
    }
    Ok(appends)
}

struct Batch {
    builder: BatchBuilder,
    bytes: usize,
}

impl Batch {
    fn new(settings: BatchSettings) -> Batch {
        Batch {
            builder: BatchBuilder::new(settings),
            bytes: 0,
        }
    }

    fn push(&mut self, timestamp_ms: i64, key: &[u8], value: Option<&[u8]>) {
        self.bytes += key.len() + value.map_or(0, <[u8]>::len);
        self.builder.push(timestamp_ms, Some(key), value);
    }

    fn build(self) -> Result<Bytes, Error> {
        Ok(self.builder.build()?)
    }
}

/// Replays all records below `end_offset` into the state machine and returns their count. Blocks on
/// disk I/O.
pub fn load(
    state_machine: &mut impl CoordinatorMachine,
    handle: &replica::PartitionHandle,
    end_offset: Offset,
) -> Result<u64, Error> {
    let offsets = handle.positions().log_start..end_offset;
    load_with(state_machine, offsets, |from, max_bytes| {
        handle.read(from, FetchIsolation::HighWatermark, max_bytes)
    })
}

/// Like [`load`], with the batches that `read` returns for an offset and a size limit.
pub fn load_with(
    state_machine: &mut impl CoordinatorMachine,
    offsets: Range<Offset>,
    read: impl Fn(Offset, u64) -> Result<Bytes, ReadError>,
) -> Result<u64, Error> {
    let mut from = offsets.start;
    let mut records = 0;
    while from < offsets.end {
        let read = read(from, READ_CHUNK_BYTES)?;
        let before = from;
        for batch in split(read) {
            let corrupt = |offset: Offset, reason: String| Error::Batch { offset, reason };
            let batch = batch.map_err(|at| corrupt(from, at.error.to_string()))?;
            records += replay(state_machine, &batch).map_err(|reason| corrupt(from, reason))?;
            from = from.max(Offset(batch.header().next_offset()));
        }
        // The read made no progress: compaction removed the remaining records.
        if from == before {
            break;
        }
    }
    Ok(records)
}

fn replay<M: CoordinatorMachine>(
    state_machine: &mut M,
    batch: &millrace_wire::Batch,
) -> Result<u64, String> {
    let header = batch.header();
    let producer_id = header
        .attributes
        .is_transactional()
        .then_some(header.producer_id);

    let mut count = 0;
    let records = batch
        .records(MAX_DECOMPRESSED_BYTES)
        .map_err(|error| error.to_string())?;
    for record in records {
        let record = record.map_err(|error| error.to_string())?;
        count += 1;
        let Some(key) = record.key else {
            tracing::warn!(topic = M::TOPIC, "skipping a record that has no key");
            continue;
        };

        if header.attributes.is_control() {
            match ControlType::decode_key(&key).map_err(|error| error.to_string())? {
                ControlType::Commit => state_machine.replay_marker(header.producer_id, true),
                ControlType::Abort => state_machine.replay_marker(header.producer_id, false),
                ControlType::Other(_) => {}
            }
            continue;
        }

        let offset = header.base_offset + i64::from(record.offset_delta);
        // Skip a bad record, as Kafka does, so that it does not affect every other key.
        if let Err(error) = state_machine.replay_record(offset, producer_id, (key, record.value)) {
            tracing::error!(topic = M::TOPIC, %error, "skipping a record that cannot be decoded");
        }
    }
    Ok(count)
}
