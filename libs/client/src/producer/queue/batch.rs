//! A queued or in-flight batch, and record size estimation.
//!
//! A batch collects records until it is full or is first sent. The sender takes its [`Payload`] for
//! each attempt, and returns the encoded bytes if the batch must be retried. Sizes are estimated
//! before compression.

use crate::producer::{BatchOutcome, ProducerRecord};
use bytes::Bytes;
use millrace_wire::batch::HEADER_BYTES;
use millrace_wire::builder::{BatchBuilder, BatchSettings};
use millrace_wire::record::Record;
use std::sync::Arc;
use std::time::Instant;

/// An upper bound on a record's encoding overhead, assuming small deltas and lengths.
const RECORD_OVERHEAD_BYTES: usize = 21;

/// Returns an upper bound on a record's encoded size in a batch.
pub fn record_bytes(record: &ProducerRecord) -> usize {
    let headers: usize = record
        .headers
        .iter()
        .map(|(key, value)| 10 + key.len() + value.map_or(0, |value| value.len()))
        .sum();
    let field = |bytes: &Option<Bytes>| bytes.as_ref().map_or(0, Bytes::len);
    RECORD_OVERHEAD_BYTES + field(&record.key) + field(&record.value) + headers
}

/// The contents of a batch: its records before the first attempt, and the sent bytes for a retry.
#[derive(Clone, Debug)]
pub enum Payload {
    Records(BatchBuilder),
    Encoded(Bytes),
}

/// A batch in a partition's queue, where it stays until it has succeeded or failed for good.
#[derive(Debug)]
pub(super) struct QueuedBatch {
    /// Identifies the batch in its queue, so that a response can be matched with it.
    pub key: u64,
    /// `None` while the batch is in flight.
    pub payload: Option<Payload>,
    pub record_count: u32,
    pub size_bytes: usize,
    pub created: Instant,
    /// Whether the batch is closed to further records.
    pub is_full: bool,
    pub attempts: u32,
    /// Whether an attempt got no response, and may still be on its way to the broker.
    pub has_unanswered_attempt: bool,
    pub retry_at: Option<Instant>,
    /// `None` until the batch is sent, and again when it must be renumbered in a new epoch.
    pub sequence: Option<i32>,
    pub outcome: Arc<BatchOutcome>,
}

impl QueuedBatch {
    pub fn new(
        key: u64,
        now: Instant,
        outcome: BatchOutcome,
        expected_bytes: usize,
    ) -> QueuedBatch {
        let mut records = BatchBuilder::new(BatchSettings::default());
        records.reserve(expected_bytes.saturating_sub(HEADER_BYTES));
        QueuedBatch {
            key,
            payload: Some(Payload::Records(records)),
            record_count: 0,
            size_bytes: HEADER_BYTES,
            created: now,
            is_full: false,
            attempts: 0,
            has_unanswered_attempt: false,
            retry_at: None,
            sequence: None,
            outcome: Arc::new(outcome),
        }
    }

    pub fn is_in_flight(&self) -> bool {
        self.payload.is_none()
    }

    pub fn has_space_for(&self, size_bytes: usize, batch_bytes: usize) -> bool {
        !self.is_full && !self.is_in_flight() && self.size_bytes + size_bytes <= batch_bytes
    }

    /// Appends a record and returns its index in the batch.
    pub fn push(
        &mut self,
        timestamp_ms: i64,
        record: Record,
        size_bytes: usize,
        batch_bytes: usize,
    ) -> u32 {
        let index = self.record_count;
        let offset_delta = i32::try_from(index).unwrap_or(i32::MAX);
        if let Some(Payload::Records(records)) = &mut self.payload {
            let record = Record {
                offset_delta,
                ..record
            };
            records.push_record(timestamp_ms, record);
        }
        self.record_count += 1;
        self.size_bytes += size_bytes;
        self.is_full = self.size_bytes >= batch_bytes;
        index
    }
}
