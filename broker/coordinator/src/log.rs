//! Encodes the coordinator's records into batches, and replays them from its partition.

use bytes::{Bytes, BytesMut};
use millrace_common::ids::Offset;
use millrace_group::Now;
use millrace_group::state_machine::GroupStateMachine;
use millrace_partition::FetchIsolation;
use millrace_replica::{self as replica, ReadError};
use millrace_wire::batch::split;
use millrace_wire::group_records::GroupRecord;
use millrace_wire::{BatchBuilder, BatchSettings};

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
pub fn encode_appends(records: &[GroupRecord], now: Now) -> Result<Vec<Bytes>, Error> {
    let mut appends = Vec::new();
    let mut append = BytesMut::new();
    let mut batch = Batch::default();
    for record in records {
        let (key, value) = record.encode()?;
        let bytes = key.len() + value.as_ref().map_or(0, Bytes::len);
        if batch.bytes > 0 && batch.bytes + bytes > MAX_BATCH_BYTES {
            append.extend_from_slice(&std::mem::take(&mut batch).build()?);
        }
        if append.len() >= MAX_APPEND_BYTES {
            appends.push(std::mem::take(&mut append).freeze());
        }
        batch.push(now.wall_ms, &key, value.as_deref());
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

impl Default for Batch {
    fn default() -> Batch {
        Batch {
            builder: BatchBuilder::new(BatchSettings::default()),
            bytes: 0,
        }
    }
}

impl Batch {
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
    state_machine: &mut GroupStateMachine,
    handle: &replica::PartitionHandle,
    end_offset: Offset,
) -> Result<u64, Error> {
    let mut from = handle.positions().log_start;
    let mut records = 0;
    while from < end_offset {
        let read = handle.read(from, FetchIsolation::HighWatermark, READ_CHUNK_BYTES)?;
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

fn replay(
    state_machine: &mut GroupStateMachine,
    batch: &millrace_wire::Batch,
) -> Result<u64, String> {
    // Control batches hold transaction markers, and transactional commits are not supported yet.
    if batch.header().attributes.is_control() {
        return Ok(0);
    }
    let mut count = 0;
    let records = batch
        .records(MAX_DECOMPRESSED_BYTES)
        .map_err(|error| error.to_string())?;
    for record in records {
        let record = record.map_err(|error| error.to_string())?;
        count += 1;
        let Some(key) = record.key else {
            tracing::warn!("skipping a __consumer_offsets record that has no key");
            continue;
        };
        match GroupRecord::decode(key, record.value) {
            Ok(Some(record)) => state_machine.replay(&record),
            Ok(None) => {}
            // Skip the record, as Kafka does, so that one bad record does not affect every group.
            Err(error) => {
                tracing::error!(
                    %error,
                    "skipping a __consumer_offsets record that cannot be decoded"
                )
            }
        }
    }
    Ok(count)
}
