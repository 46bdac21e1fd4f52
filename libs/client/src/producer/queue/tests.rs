//! Tests of the per-partition batch queue.

use super::*;
use crate::Error;
use crate::producer::BatchAck;
use bytes::Bytes;
use millrace_wire::ErrorCode;
use std::assert_matches;

const MAX_IN_FLIGHT: usize = 5;
const LIMITS: RetryLimits = RetryLimits {
    retries: 10,
    delivery_timeout: Duration::from_secs(120),
    may_bump_epoch: true,
};
const ACK: BatchAck = BatchAck {
    base_offset: 7,
    log_append_time_ms: None,
};
const IDENTITY: ProducerIdentity = ProducerIdentity {
    producer_id: 9,
    epoch: 0,
};

struct TestPartition {
    queue: PartitionQueue,
    now: Instant,
}

impl TestPartition {
    fn new() -> TestPartition {
        TestPartition {
            queue: PartitionQueue::new(TopicPartition::new("t", 0), MAX_IN_FLIGHT),
            now: Instant::now(),
        }
    }

    /// Queues a full batch of two records.
    fn batch(&mut self) -> Arc<BatchOutcome> {
        self.queue.push(0, Record::default(), 50, 161, self.now);
        self.queue
            .push(0, Record::default(), 50, 161, self.now)
            .outcome
    }

    /// Takes the next ready batch and returns its key, sequence and epoch.
    fn take(&mut self) -> Option<(u64, i32, i16)> {
        let ready = self
            .queue
            .readiness(self.now, Duration::from_millis(5), false);
        if !matches!(ready, Readiness::Ready { .. }) {
            return None;
        }
        let outgoing = self.queue.take(Some(IDENTITY)).expect("a batch");
        let (identity, sequence) = outgoing.identity.expect("an identity");
        Some((outgoing.key, sequence, identity.epoch))
    }

    /// Creates a partition whose broker has already accepted a batch from this producer.
    fn established() -> TestPartition {
        let mut partition = TestPartition::new();
        partition.queue.sequences = Sequences::established(IDENTITY);
        partition
    }

    fn complete(&mut self, key: u64, result: Result<BatchAck, ErrorCode>) -> Completion {
        let result = result.map_err(|code| Error::from_code(code, None));
        let encoded = Bytes::from_static(b"encoded");
        self.queue
            .complete(key, result, encoded, self.now, &|_| Duration::ZERO, LIMITS)
    }
}

#[test]
fn a_batch_waits_for_linger_unless_it_is_full() {
    let mut partition = TestPartition::new();
    let linger = Duration::from_millis(5);
    let start = partition.now;
    assert!(
        partition
            .queue
            .push(0, Record::default(), 50, 161, start)
            .wake
    );
    let check = |queue: &PartitionQueue, now, flushing, expected| {
        assert_eq!(queue.readiness(now, linger, flushing), expected);
    };
    let ready = Readiness::Ready { since: start };
    check(
        &partition.queue,
        start,
        false,
        Readiness::At(start + linger),
    );
    check(&partition.queue, start, true, ready);
    check(&partition.queue, start + linger, false, ready);
    assert!(
        partition
            .queue
            .push(0, Record::default(), 50, 161, start)
            .wake
    );
    check(&partition.queue, start, false, ready);
}

#[test]
fn batches_are_pipelined_with_increasing_sequences() {
    let mut partition = TestPartition::established();
    for _ in 0..3 {
        partition.batch();
    }
    assert_eq!(partition.take(), Some((0, 0, 0)));
    assert_eq!(partition.take(), Some((1, 2, 0)));
    assert_eq!(partition.take(), Some((2, 4, 0)));
    assert_eq!(partition.take(), None);
}

#[test]
fn failed_batch_is_retried_first_with_the_same_sequence() {
    let mut partition = TestPartition::established();
    for _ in 0..4 {
        partition.batch();
    }
    assert_eq!(
        [partition.take(), partition.take(), partition.take()].map(|t| t.expect("sent").0),
        [0, 1, 2]
    );
    partition.complete(1, Err(ErrorCode::OutOfOrderSequenceNumber));
    assert_eq!(partition.take(), None, "the oldest is in flight");
    partition.complete(0, Err(ErrorCode::NotLeaderOrFollower));
    assert_eq!(partition.take(), Some((0, 0, 0)));
    assert_eq!(partition.take(), None, "the second must wait for the first");
    partition.complete(0, Ok(ACK));
    assert_eq!(partition.take(), Some((1, 2, 0)));
    partition.complete(1, Ok(ACK));
    partition.complete(2, Ok(ACK));
    assert_eq!(partition.take(), Some((3, 6, 0)));
}

#[test]
fn sequence_gap_bumps_the_epoch_once_nothing_is_in_flight() {
    let mut partition = TestPartition::established();
    for _ in 0..3 {
        partition.batch();
    }
    partition.take();
    partition.take();
    partition.complete(0, Err(ErrorCode::MessageTooLarge));
    assert_eq!(partition.take(), None, "batch 1 is in flight");
    partition.complete(1, Err(ErrorCode::OutOfOrderSequenceNumber));
    assert_eq!(partition.take(), Some((1, 0, 1)));
    partition.complete(1, Ok(ACK));
    assert_eq!(partition.take(), Some((2, 2, 1)));
}

#[test]
fn first_batch_of_an_epoch_is_not_pipelined() {
    let mut partition = TestPartition::new();
    for _ in 0..3 {
        partition.batch();
    }
    assert_eq!(partition.take(), Some((0, 0, 0)));
    assert_eq!(
        partition.take(),
        None,
        "the broker does not know the producer yet"
    );
    partition.complete(0, Err(ErrorCode::NotLeaderOrFollower));
    assert_eq!(partition.take(), Some((0, 0, 0)));
    assert_eq!(partition.take(), None);
    partition.complete(0, Ok(ACK));
    assert_eq!(partition.take(), Some((1, 2, 0)));
    assert_eq!(partition.take(), Some((2, 4, 0)));
}

#[test]
fn an_out_of_order_oldest_batch_fails_since_records_are_missing() {
    let mut partition = TestPartition::new();
    let outcome = partition.batch();
    partition.take();
    partition.complete(0, Err(ErrorCode::OutOfOrderSequenceNumber));
    let (_, result) = outcome.result.get().expect("completed");
    assert!(result.is_err());
}

#[test]
fn a_duplicate_is_a_success_without_an_offset() {
    let mut partition = TestPartition::new();
    let outcome = partition.batch();
    partition.take();
    let freed = partition
        .complete(0, Err(ErrorCode::DuplicateSequenceNumber))
        .freed_bytes;
    assert_eq!(freed, 100);
    let (_, result) = outcome.result.get().expect("completed");
    assert_eq!(result.as_ref().expect("written").base_offset, -1);
}

#[test]
fn expired_batch_fails_and_frees_its_memory() {
    let mut partition = TestPartition::new();
    let outcome = partition.batch();
    partition.now += LIMITS.delivery_timeout;
    assert_eq!(
        partition.queue.expire(partition.now, LIMITS).freed_bytes,
        100
    );
    assert!(outcome.result.get().expect("completed").1.is_err());
    assert!(partition.queue.is_empty());
}

#[test]
fn transactional_batch_is_not_retried_in_a_new_epoch() {
    let mut partition = TestPartition::established();
    partition.batch();
    partition.take();
    let limits = RetryLimits {
        may_bump_epoch: false,
        ..LIMITS
    };
    let fenced = Err(Error::from_code(ErrorCode::InvalidProducerEpoch, None));
    let now = partition.now;
    let backoff = |_| Duration::ZERO;
    let completion = partition
        .queue
        .complete(0, fenced, Bytes::new(), now, &backoff, limits);
    let code = completion.failure.and_then(|error| error.code());
    assert_eq!(code, Some(ErrorCode::InvalidProducerEpoch));
    assert!(partition.queue.is_empty());
}

#[test]
fn discarding_keeps_in_flight_batches() {
    let mut partition = TestPartition::established();
    let in_flight = partition.batch();
    let queued = partition.batch();
    partition.take();
    assert_eq!(partition.queue.discard_queued().freed_bytes, 100);
    assert!(in_flight.result.get().is_none());
    let (_, result) = queued.result.get().expect("completed");
    assert_matches!(result, Err(Error::TransactionAborted));
}

#[test]
fn retried_batch_accepts_no_new_records() {
    let mut partition = TestPartition::new();
    let push = |partition: &mut TestPartition| {
        let now = partition.now;
        partition.queue.push(0, Record::default(), 10, 1_000, now)
    };
    let sent = push(&mut partition).outcome;
    partition.now += Duration::from_secs(1);
    partition.take().expect("the linger time has elapsed");
    partition.complete(0, Err(ErrorCode::NotLeaderOrFollower));
    let late = push(&mut partition);
    assert!(!Arc::ptr_eq(&late.outcome, &sent));
    assert_eq!(late.index, 0);
}

/// Returns a partition whose batch 0 has expired, and whose younger batch 1 awaits a retry. The
/// broker may have written both. Batch 2 has not been sent.
fn after_an_outage() -> TestPartition {
    let mut partition = TestPartition::established();
    for _ in 0..2 {
        partition.batch();
        partition.take();
        partition.now += LIMITS.delivery_timeout / 2;
    }
    partition.batch();
    for key in [0, 1] {
        partition.complete(key, Err(ErrorCode::RequestTimedOut));
    }
    partition
}

#[test]
fn batch_with_an_unknown_outcome_keeps_its_epoch_and_sequence() {
    let mut partition = after_an_outage();
    assert_eq!(partition.take(), Some((1, 2, 0)));
    partition.complete(1, Ok(ACK));
    assert_eq!(partition.take(), Some((2, 0, 1)));
}

#[test]
fn batch_is_renumbered_once_the_broker_reports_the_gap_before_it() {
    let mut partition = after_an_outage();
    partition.take();
    partition.complete(1, Err(ErrorCode::OutOfOrderSequenceNumber));
    assert_eq!(partition.take(), Some((1, 0, 1)));
}

#[test]
fn batch_whose_first_attempt_may_still_arrive_is_not_renumbered() {
    let mut partition = after_an_outage();
    partition.take();
    let timeout = Error::TimedOut {
        operation: "produce".to_owned(),
        after: Duration::ZERO,
    };
    let now = partition.now;
    let queue = &mut partition.queue;
    queue.complete(
        1,
        Err(timeout),
        Bytes::new(),
        now,
        &|_| Duration::ZERO,
        LIMITS,
    );

    partition.take();
    let completion = partition.complete(1, Err(ErrorCode::OutOfOrderSequenceNumber));
    assert!(completion.failure.is_some());
    assert_eq!(partition.take(), Some((2, 0, 1)));
}

#[test]
fn epoch_bump_waits_for_later_batches_in_flight() {
    let mut partition = TestPartition::established();
    for _ in 0..2 {
        partition.batch();
        partition.take();
    }
    partition.complete(0, Err(ErrorCode::UnknownProducerId));
    assert_eq!(partition.take(), None);
    partition.complete(1, Err(ErrorCode::UnknownProducerId));
    assert_eq!(partition.take(), Some((0, 0, 1)));
}

#[test]
fn unanswered_batch_limits_how_many_later_batches_are_sent() {
    let mut partition = TestPartition::established();
    for _ in 0..=MAX_IN_FLIGHT {
        partition.batch();
    }
    partition.take();
    // A new leader acknowledges these, while the old leader stays silent.
    for _ in 1..MAX_IN_FLIGHT {
        let (key, ..) = partition.take().expect("a batch");
        partition.complete(key, Ok(ACK));
    }
    assert_eq!(partition.take(), None);
    partition.complete(0, Ok(ACK));
    assert!(partition.take().is_some());
}
