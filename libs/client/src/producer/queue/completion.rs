//! Handles a batch's response or timeout: the batch succeeds, is retried or fails.
//!
//! A batch that will be retried keeps its place in the queue. A batch that fails after it got a
//! sequence number may leave a gap, at which the broker would reject all later batches. The queue
//! then requests an epoch bump, which restarts the sequences. Later batches that were already sent
//! are first retried in the old epoch, because the broker may have written them.

use super::{PartitionQueue, Payload};
use crate::Error;
use crate::producer::BatchAck;
use bytes::Bytes;
use millrace_wire::ErrorCode;
use millrace_wire::batch::HEADER_BYTES;
use std::time::{Duration, Instant};

/// Limits on how often and for how long a batch is retried.
#[derive(Clone, Copy, Debug)]
pub struct RetryLimits {
    pub retries: u32,
    pub delivery_timeout: Duration,
    /// False for a transactional producer, whose epoch only the coordinator may bump.
    pub may_bump_epoch: bool,
}

/// The effect of completing or expiring batches.
#[derive(Debug, Default)]
pub struct Completion {
    pub freed_bytes: usize,
    /// If the batch will be retried: the error, and the number of attempts so far.
    pub retry: Option<(Error, u32)>,
    /// The error of the first batch that failed for good.
    pub failure: Option<Error>,
}

impl Completion {
    /// Adds the effect of removing more batches.
    pub fn merge(&mut self, removed: Completion) {
        self.freed_bytes += removed.freed_bytes;
        self.failure = self.failure.take().or(removed.failure);
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ErrorAction {
    Retry,
    RetryInNewEpoch,
    Fail,
}

impl PartitionQueue {
    /// Applies the result of sending a batch. `encoded` holds the sent bytes, which are kept for a
    /// retry.
    pub fn complete(
        &mut self,
        key: u64,
        result: Result<BatchAck, Error>,
        encoded: Bytes,
        now: Instant,
        backoff: &dyn Fn(u32) -> Duration,
        limits: RetryLimits,
    ) -> Completion {
        let Some(index) = self.batches.iter().position(|batch| batch.key == key) else {
            return Completion::default();
        };

        let error = match result {
            Ok(ack) => {
                self.sequences.mark_established();
                return self.remove(index, Ok(ack));
            }
            Err(error) => error,
        };
        if error.code() == Some(ErrorCode::DuplicateSequenceNumber) {
            // An earlier attempt wrote the batch, but the broker no longer knows at which offset.
            let ack = BatchAck {
                base_offset: -1,
                log_append_time_ms: None,
            };
            self.sequences.mark_established();
            return self.remove(index, Ok(ack));
        }

        let action = self.action_for(index, &error, limits);
        let batch = &mut self.batches[index];
        let is_expired = now >= batch.created + limits.delivery_timeout;
        if action == ErrorAction::Fail || batch.attempts >= limits.retries || is_expired {
            if batch.sequence.is_some() {
                self.sequences.request_epoch_bump();
            }
            return self.remove(index, Err(error));
        }

        if action == ErrorAction::RetryInNewEpoch {
            batch.sequence = None;
            self.sequences.request_epoch_bump();
        }
        batch.has_unanswered_attempt |=
            matches!(error, Error::Disconnected { .. } | Error::TimedOut { .. });
        batch.attempts += 1;
        batch.retry_at = Some(now + backoff(batch.attempts - 1));
        batch.payload = Some(Payload::Encoded(encoded));
        Completion {
            retry: Some((error, batch.attempts)),
            ..Completion::default()
        }
    }

    fn action_for(&self, index: usize, error: &Error, limits: RetryLimits) -> ErrorAction {
        let has_sequence = self.batches[index].sequence.is_some();
        match error.code() {
            // An earlier batch failed. This batch's sequence will be in order again on retry.
            Some(ErrorCode::OutOfOrderSequenceNumber) if index > 0 => ErrorAction::Retry,
            // The unanswered attempts of the failed batch and of this one can still arrive. This
            // batch would then be written in both epochs.
            Some(ErrorCode::OutOfOrderSequenceNumber)
                if self.batches[index].has_unanswered_attempt =>
            {
                ErrorAction::Fail
            }
            // An earlier batch failed for good and left a gap, so no later batch was written. In a
            // transaction, that failure makes the sender discard the retry.
            Some(ErrorCode::OutOfOrderSequenceNumber) if self.sequences.needs_epoch_bump() => {
                ErrorAction::RetryInNewEpoch
            }
            // The broker has lost the producer's state because all its records were deleted
            // (KIP-360).
            Some(ErrorCode::UnknownProducerId | ErrorCode::InvalidProducerEpoch)
                if has_sequence && limits.may_bump_epoch =>
            {
                ErrorAction::RetryInNewEpoch
            }
            _ if error.is_retriable() => ErrorAction::Retry,
            _ => ErrorAction::Fail,
        }
    }

    fn remove(&mut self, index: usize, result: Result<BatchAck, Error>) -> Completion {
        let Some(batch) = self.batches.remove(index) else {
            return Completion::default();
        };
        let failure = result.as_ref().err().cloned();
        batch.outcome.complete(result);
        Completion {
            freed_bytes: batch.size_bytes - HEADER_BYTES,
            retry: None,
            failure,
        }
    }

    /// Fails queued batches that have exceeded the delivery timeout. In-flight batches are failed
    /// when their response arrives.
    pub fn expire(&mut self, now: Instant, limits: RetryLimits) -> Completion {
        let mut completion = Completion::default();
        // Check only the oldest queued batch each time, since there may be thousands.
        while self.expires_at(limits).is_some_and(|at| now >= at)
            && let Some(index) = self.batches.iter().position(|batch| !batch.is_in_flight())
        {
            if self.batches[index].sequence.is_some() {
                self.sequences.request_epoch_bump();
            }
            let expired = Error::TimedOut {
                operation: format!(
                    "delivery of {} record(s) to {}",
                    self.batches[index].record_count, self.partition
                ),
                after: limits.delivery_timeout,
            };
            completion.merge(self.remove(index, Err(expired)));
        }
        completion
    }

    /// Fails the batches that are not in flight, because the client may not send them.
    pub fn reject_queued(&mut self, error: &Error) -> Completion {
        let mut completion = Completion::default();
        while let Some(index) = self.batches.iter().position(|batch| !batch.is_in_flight()) {
            if self.batches[index].sequence.is_some() {
                self.sequences.request_epoch_bump();
            }
            completion.merge(self.remove(index, Err(error.clone())));
        }
        completion
    }

    /// Fails the batches that are not in flight, because their transaction will be aborted. This
    /// may leave a gap in the sequences, which the epoch bump of the abort closes.
    pub fn discard_queued(&mut self) -> Completion {
        let mut completion = Completion::default();
        self.batches.retain(|batch| {
            if !batch.is_in_flight() {
                batch.outcome.complete(Err(Error::TransactionAborted));
                completion.freed_bytes += batch.size_bytes - HEADER_BYTES;
            }
            batch.is_in_flight()
        });
        completion
    }

    pub fn fail_all(&mut self, error: &Error) {
        for batch in self.batches.drain(..) {
            batch.outcome.complete(Err(error.clone()));
        }
    }

    /// Returns when the oldest queued batch expires.
    pub fn expires_at(&self, limits: RetryLimits) -> Option<Instant> {
        let waiting = self.batches.iter().find(|batch| !batch.is_in_flight())?;
        Some(waiting.created + limits.delivery_timeout)
    }
}
