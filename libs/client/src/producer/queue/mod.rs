//! One partition's queue of batches, oldest first. A pure state machine that decides what can be
//! sent and how to handle each response.
//!
//! Batches get sequence numbers in the order in which they are first sent. A failed batch is resent
//! only once it is the oldest, and no new batch is sent before it. The broker therefore never
//! accepts a later sequence before an earlier one. A batch that arrives out of order because of a
//! failure is rejected by the broker and retried here.
//!
//! The broker recognizes a retry only by its epoch and sequence, and only among the producer's last
//! five batches. While a batch's outcome is unknown, the batch therefore keeps its epoch and
//! sequence, and fewer than `max_in_flight` later batches are sent.
//!
//! - [`batch`]: a queued batch.
//! - [`sequences`]: producer epochs and sequence numbers.
//! - [`completion`]: handling of responses, retries and expiry.

mod batch;
mod completion;
mod sequences;
#[cfg(test)]
mod tests;

pub use batch::{Payload, record_bytes};
pub use completion::{Completion, RetryLimits};
pub use sequences::ProducerIdentity;

use super::BatchOutcome;
use crate::TopicPartition;
use batch::QueuedBatch;
use millrace_wire::record::Record;
use sequences::Sequences;
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// A batch that the sender has taken from its queue, to encode and send it.
#[derive(Debug)]
pub struct OutgoingBatch {
    pub key: u64,
    pub payload: Payload,
    /// The producer ID and epoch with the base sequence. `None` without idempotence.
    pub identity: Option<(ProducerIdentity, i32)>,
    pub size_bytes: usize,
}

/// The place of a newly queued record: its batch's eventual outcome, and its index in that batch.
pub struct PushResult {
    pub outcome: Arc<BatchOutcome>,
    pub index: u32,
    /// Whether the sender must be woken.
    pub wake: bool,
}

/// Whether a partition has a batch to send.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Readiness {
    /// A batch can be sent now. It was created at `since`.
    Ready { since: Instant },
    /// A batch can be sent at this time, when its linger or its retry backoff ends.
    At(Instant),
    /// There is nothing to send, or nothing until a response arrives.
    NotReady,
}

/// The queued and in-flight batches of one partition, and their sequence numbers.
#[derive(Debug)]
pub struct PartitionQueue {
    partition: TopicPartition,
    batches: VecDeque<QueuedBatch>,
    next_key: u64,
    /// The limit on the batches that have been sent, counted from the oldest unfinished batch. The
    /// sender's limit for each broker does not suffice, because the leader may change.
    max_in_flight: usize,
    sequences: Sequences,
}

impl PartitionQueue {
    pub fn new(partition: TopicPartition, max_in_flight: usize) -> PartitionQueue {
        PartitionQueue {
            partition,
            batches: VecDeque::new(),
            next_key: 0,
            max_in_flight,
            sequences: Sequences::default(),
        }
    }

    pub fn push(
        &mut self,
        timestamp_ms: i64,
        record: Record,
        size_bytes: usize,
        batch_bytes: usize,
        now: Instant,
    ) -> PushResult {
        let has_space = |batch: &QueuedBatch| batch.has_space_for(size_bytes, batch_bytes);
        if let Some(last) = self.batches.back_mut()
            && !has_space(last)
        {
            last.is_full = true;
        }
        let is_new = !self.batches.back().is_some_and(has_space);
        if is_new {
            // Preallocate the size of the previous batch, to avoid copying as the buffer grows.
            let expected_bytes = self
                .batches
                .back()
                .map_or(0, |last| last.size_bytes.min(batch_bytes));
            let outcome = BatchOutcome::new(self.partition.clone());
            let batch = QueuedBatch::new(self.next_key, now, outcome, expected_bytes);
            self.batches.push_back(batch);
            self.next_key += 1;
        }
        let position = self.batches.len() - 1;
        // If an earlier full batch is still unsent, this push makes nothing new sendable.
        let has_backlog = position >= 2 && !self.batches[position - 2].is_in_flight();
        let batch = &mut self.batches[position];
        let index = batch.push(timestamp_ms, record, size_bytes, batch_bytes);
        PushResult {
            outcome: Arc::clone(&batch.outcome),
            index,
            wake: (is_new || batch.is_full) && !has_backlog,
        }
    }

    pub fn is_empty(&self) -> bool {
        self.batches.is_empty()
    }

    pub fn outcomes(&self) -> impl Iterator<Item = Arc<BatchOutcome>> + '_ {
        self.batches.iter().map(|batch| Arc::clone(&batch.outcome))
    }

    pub fn readiness(&self, now: Instant, linger: Duration, is_flushing: bool) -> Readiness {
        let Some(position) = self.batches.iter().position(|batch| !batch.is_in_flight()) else {
            return Readiness::NotReady;
        };
        let batch = &self.batches[position];
        if self.must_await_response(position) {
            return Readiness::NotReady;
        }
        let due = match batch.retry_at {
            Some(retry_at) => retry_at,
            None if batch.is_full || is_flushing => batch.created,
            None => batch.created + linger,
        };
        if due <= now {
            Readiness::Ready {
                since: batch.created,
            }
        } else {
            Readiness::At(due)
        }
    }

    /// Returns whether the batch at `position` must wait until a batch in flight has completed.
    fn must_await_response(&self, position: usize) -> bool {
        if self.sequences.requires_single_in_flight() {
            // No batch beyond this window can be in flight.
            let mut window = self.batches.iter().take(self.max_in_flight);
            return window.any(QueuedBatch::is_in_flight);
        }
        let batch = &self.batches[position];
        if batch.attempts > 0 {
            return position > 0;
        }
        batch.key - self.batches[0].key >= self.max_in_flight as u64
    }

    /// Returns whether the epoch would overflow, so that a new producer ID is needed.
    pub fn is_epoch_exhausted(&self, identity: ProducerIdentity) -> bool {
        self.sequences.is_epoch_exhausted(identity)
    }

    /// Takes the batch that [`PartitionQueue::readiness`] reported as ready, marking it in flight.
    pub fn take(&mut self, identity: Option<ProducerIdentity>) -> Option<OutgoingBatch> {
        let position = self
            .batches
            .iter()
            .position(|batch| !batch.is_in_flight())?;
        if let Some(identity) = identity
            && self.batches[position].sequence.is_none()
            && self.sequences.restart_if_needed(identity, position == 0)
        {
            for batch in &mut self.batches {
                batch.sequence = None;
            }
        }
        let batch = &mut self.batches[position];
        let payload = batch.payload.take()?;
        // Close the batch, also for retries. A record appended now would be acknowledged without
        // ever being sent.
        batch.is_full = true;
        let sequence = &mut batch.sequence;
        let records = batch.record_count;
        let identity = self.sequences.assign(sequence, records);
        Some(OutgoingBatch {
            key: batch.key,
            payload,
            identity,
            size_bytes: batch.size_bytes,
        })
    }
}
