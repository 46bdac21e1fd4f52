//! Simulated producers. Idempotent and transactional producers retry until they get a definite
//! result. Plain producers send each batch once.

use crate::state_machine::{self, into_partition_result};
use bytes::Bytes;
use millrace_common::ports::{PeerId, RaftGroupId};
use millrace_partition::{Output, PartitionRejection, PartitionView};
use millrace_raft::{RaftError, Reply};
use millrace_wire::control::{ControlType, EndMarker};
use millrace_wire::{BatchBuilder, BatchSettings};
use parking_lot::Mutex;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

pub type Response = Result<Output, RaftError<PartitionRejection>>;
type ResponseQueue = Arc<Mutex<Vec<(u64, Response)>>>;

/// Maximum number of in-flight batches per producer, as in Kafka's client.
pub const MAX_OUTSTANDING: usize = 5;

/// The key space is small so that log compaction always has records to remove.
const KEY_COUNT: u64 = 7;

pub struct OutstandingBatch {
    pub sequence: i32,
    pub bytes: Bytes,
    pub crc: u32,
    /// ID of the in-flight request.
    pub request: Option<u64>,
}

pub struct Producer {
    pub id: i64,
    pub epoch: i16,
    pub group: RaftGroupId,
    pub next_sequence: i32,
    pub outstanding: VecDeque<OutstandingBatch>,
    /// `None` if the producer is idempotent but not transactional.
    pub transactions: Option<TransactionState>,
}

/// A producer's transaction state in one partition. Also models the transaction coordinator.
pub struct TransactionState {
    /// From version 2, the coordinator bumps the producer epoch with each marker (KIP-890).
    pub version: u8,
    /// Whether the current transaction may contain records.
    pub is_open: bool,
    pub pending_marker: Option<PendingMarker>,
}

/// A transaction marker that the coordinator retries until the write is acknowledged.
#[derive(Clone, Copy)]
pub struct PendingMarker {
    pub is_commit: bool,
    pub epoch: i16,
    /// ID of the in-flight request.
    pub request: Option<u64>,
}

impl Producer {
    pub fn new(id: i64, group: RaftGroupId, transactions: Option<TransactionState>) -> Producer {
        Producer {
            id,
            epoch: 0,
            group,
            next_sequence: 0,
            outstanding: VecDeque::new(),
            transactions,
        }
    }

    /// Starts to commit or abort the open transaction. A commit requires all batches to be
    /// acknowledged. An abort is possible at any time and discards unacknowledged batches. Returns
    /// false if no transaction can be ended.
    pub fn end_transaction(&mut self, is_commit: bool) -> bool {
        let Some(transactions) = &mut self.transactions else {
            return false;
        };
        let is_ready = transactions.is_open
            && transactions.pending_marker.is_none()
            && (!is_commit || self.outstanding.is_empty());
        if is_ready {
            self.outstanding.clear();
            transactions.pending_marker = Some(PendingMarker {
                is_commit,
                epoch: self.epoch + i16::from(transactions.version >= 2),
                request: None,
            });
        }
        is_ready
    }

    /// Completes the transaction once its marker is in the log.
    pub fn on_marker_written(&mut self, pending_marker: PendingMarker) {
        let Some(transactions) = &mut self.transactions else {
            return;
        };
        transactions.pending_marker = None;
        transactions.is_open = false;
        // It is unknown which records of an aborted transaction arrived, so its sequence numbers
        // cannot be continued.
        let next = if pending_marker.is_commit || transactions.version >= 2 {
            pending_marker.epoch
        } else {
            pending_marker.epoch + 1
        };
        if next != self.epoch {
            (self.epoch, self.next_sequence) = (next, 0);
        }
    }

    /// Returns the marker to write, if the transaction is being ended.
    pub fn pending_marker(&mut self) -> Option<&mut PendingMarker> {
        self.transactions.as_mut()?.pending_marker.as_mut()
    }

    /// Returns the producer fields for the next batch's header.
    pub fn batch_identity(&self) -> BatchIdentity {
        BatchIdentity {
            id: self.id,
            epoch: self.epoch,
            sequence: self.next_sequence,
            is_transactional: self.transactions.is_some(),
        }
    }

    fn is_done(&self) -> bool {
        let has_pending_marker = self
            .transactions
            .as_ref()
            .is_some_and(|transactions| transactions.pending_marker.is_some());
        self.outstanding.is_empty() && !has_pending_marker
    }
}

/// The producer and sequence number of a batch.
#[derive(Clone, Copy)]
pub struct BatchIdentity {
    pub id: i64,
    pub epoch: i16,
    pub sequence: i32,
    pub is_transactional: bool,
}

#[derive(Clone, Copy)]
pub enum Request {
    Idempotent {
        producer: usize,
        epoch: i16,
        sequence: i32,
        broker: usize,
    },
    Marker {
        producer: usize,
    },
    /// A non-idempotent produce request: acks=all, or acks=1 if `leader` is set.
    Plain {
        group: RaftGroupId,
        crc: u32,
        leader: Option<PeerId>,
    },
    LogStart {
        group: RaftGroupId,
        offset: Option<i64>,
    },
}

#[derive(Default)]
pub struct Clients {
    pub producers: Vec<Producer>,
    pub requests: BTreeMap<u64, Request>,
    next_request: u64,
    records_created: u64,
    responses: ResponseQueue,
    /// Error responses that have not reached their producers yet.
    pub delayed_responses: Vec<(u64, Response)>,
}

impl Clients {
    pub fn request(
        &mut self,
        request: Request,
    ) -> (u64, Reply<state_machine::Output, state_machine::Rejection>) {
        self.request_for_partition(None, request)
    }

    /// Like `request`, but also reports the response to the partition, which tracks failed produce
    /// requests.
    pub fn request_for_partition(
        &mut self,
        partition: Option<PartitionView>,
        request: Request,
    ) -> (u64, Reply<state_machine::Output, state_machine::Rejection>) {
        self.next_request += 1;
        let id = self.next_request;
        self.requests.insert(id, request);
        let responses = self.responses.clone();
        let reply = Reply::new(move |response| {
            let response = into_partition_result(response);
            if let Some(partition) = partition {
                partition.record_result(&response, None);
            }
            responses.lock().push((id, response));
        });
        (id, reply)
    }

    pub fn take_responses(&self) -> Vec<(u64, Response)> {
        std::mem::take(&mut *self.responses.lock())
    }

    /// Builds a batch with unique contents and returns it with its CRC.
    pub fn batch(
        &mut self,
        records: usize,
        bytes: usize,
        batch_identity: Option<BatchIdentity>,
        now_ms: i64,
    ) -> (Bytes, u32) {
        let mut settings = BatchSettings::default();
        if let Some(batch_identity) = batch_identity {
            settings.producer_id = batch_identity.id;
            settings.producer_epoch = batch_identity.epoch;
            settings.base_sequence = batch_identity.sequence;
            settings.is_transactional = batch_identity.is_transactional;
        }
        let mut builder = BatchBuilder::new(settings);
        for _ in 0..records {
            self.records_created += 1;
            let hash = (self.records_created.wrapping_mul(0x9e37_79b9_7f4a_7c15)) >> 40;
            let key = format!("key {}", hash % KEY_COUNT);
            let mut value = format!("{}:", self.records_created).into_bytes();
            value.resize(value.len() + bytes, b'.');
            let is_tombstone = (hash >> 8).is_multiple_of(6);
            let value = (!is_tombstone).then_some(&value[..]);
            builder.push(now_ms, Some(key.as_bytes()), value);
        }
        let batch = builder.build().expect("the batch is valid");
        let crc = u32::from_be_bytes([batch[17], batch[18], batch[19], batch[20]]);
        (batch, crc)
    }

    /// Builds the control batch that ends a producer's transaction.
    pub fn marker(id: i64, pending_marker: PendingMarker, now_ms: i64) -> Bytes {
        let mut builder = BatchBuilder::new(BatchSettings {
            producer_id: id,
            producer_epoch: pending_marker.epoch,
            is_transactional: true,
            is_control: true,
            ..BatchSettings::default()
        });
        let control = if pending_marker.is_commit {
            ControlType::Commit
        } else {
            ControlType::Abort
        };
        let value = EndMarker {
            coordinator_epoch: 0,
        };
        builder.push(now_ms, Some(&control.encode_key()), Some(&value.encode()));
        builder.build().expect("the marker is valid")
    }

    /// Returns whether all batches and markers have been acknowledged.
    pub fn are_done(&self) -> bool {
        self.producers.iter().all(Producer::is_done)
    }
}
