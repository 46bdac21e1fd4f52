//! The state of one idempotent or transactional producer in a partition, and the checks on its next
//! write (KIP-98).
//!
//! Only the leader runs the checks. [`Producer::record`] and [`Producer::end_transaction`] update
//! the state and never fail, because an entry must lead to a valid state whether or not the replica
//! has expired the producer.

use millrace_common::ids::Offset;
use serde::{Deserialize, Serialize};
use std::cmp::Ordering;

/// `producerEpoch` of a producer that is not known, or not idempotent.
pub const NO_EPOCH: i16 = -1;
/// `baseSequence` of a batch without sequence numbers.
pub const NO_SEQUENCE: i32 = -1;
/// The number of recent batches kept for duplicate detection. It equals the number of requests that
/// a client may have in flight.
pub const MAX_RECENT_BATCHES: usize = 5;

/// Adds `by` to `sequence`, wrapping from `i32::MAX` to 0.
pub fn sequence_after(sequence: i32, by: i32) -> i32 {
    let sum = i64::from(sequence) + i64::from(by);
    i32::try_from(sum)
        .unwrap_or_else(|_| i32::try_from(sum - (1i64 << 31)).expect("both are at most i32::MAX"))
}

/// Returns true if `found` comes after `first` by no more records than a client can have in flight.
pub fn is_ahead(found: i32, first: i32) -> bool {
    // Sequence numbers wrap around.
    let ahead = (i64::from(found) - i64::from(first)).rem_euclid(1 << 31);
    (1..1 << 20).contains(&ahead)
}

fn follows(last: i32, next: i32) -> bool {
    i64::from(next) == i64::from(last) + 1 || (next == 0 && last == i32::MAX)
}

/// The producer-related fields of a batch header.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ProducerBatch {
    pub producer_id: i64,
    pub epoch: i16,
    pub first_sequence: i32,
    pub base_offset: Offset,
    pub last_offset: Offset,
    /// The largest timestamp in the batch.
    pub timestamp_ms: i64,
    pub is_transactional: bool,
}

impl ProducerBatch {
    pub fn last_sequence(&self) -> i32 {
        self.to_recent().last_sequence()
    }

    fn to_recent(self) -> RecentBatch {
        RecentBatch {
            first_sequence: self.first_sequence,
            last_offset_delta: i32::try_from(self.last_offset - self.base_offset)
                .expect("a batch has an i32 last offset delta"),
            base_offset: self.base_offset,
            timestamp_ms: self.timestamp_ms,
        }
    }
}

/// The control record that ends a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EndMarker {
    pub producer_id: i64,
    pub epoch: i16,
    pub coordinator_epoch: i32,
    pub is_commit: bool,
    pub offset: Offset,
    pub timestamp_ms: i64,
}

/// A recently appended batch, kept for duplicate detection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RecentBatch {
    pub first_sequence: i32,
    pub last_offset_delta: i32,
    pub base_offset: Offset,
    pub timestamp_ms: i64,
}

impl RecentBatch {
    pub fn last_sequence(&self) -> i32 {
        if self.first_sequence == NO_SEQUENCE {
            return NO_SEQUENCE;
        }
        sequence_after(self.first_sequence, self.last_offset_delta)
    }

    pub fn last_offset(&self) -> Offset {
        self.base_offset + i64::from(self.last_offset_delta)
    }
}

/// The state of one producer in a partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Producer {
    pub(super) epoch: i16,
    /// The coordinator epoch of the last marker, or -1 if there was none.
    pub(super) coordinator_epoch: i32,
    /// The largest timestamp of the last batch or marker.
    pub(super) last_timestamp_ms: i64,
    /// The timestamp of the last marker, or -1 if there was none.
    pub(super) last_marker_ms: i64,
    /// The first offset of the open transaction.
    pub(super) transaction_start: Option<Offset>,
    /// The offset of the last record or marker.
    pub(super) last_offset: Offset,
    /// The recent batches of the current epoch, oldest first.
    pub(super) recent: Box<[RecentBatch]>,
}

/// A transaction that has records in a partition, but no marker.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OpenTransaction {
    pub producer_id: i64,
    pub epoch: i16,
    pub first_offset: i64,
    /// The coordinator epoch and the timestamp of the producer's previous marker, or -1.
    pub coordinator_epoch: i32,
    pub last_marker_ms: i64,
}

/// The reason a producer's batch or marker was rejected. `offset` is the offset it would have been
/// assigned.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ProducerRejection {
    #[error(
        "producer {producer_id} in epoch {epoch} sent sequence {found} for offset {offset}, \
         expected {expected} after {last}"
    )]
    OutOfOrderSequence {
        producer_id: i64,
        epoch: i16,
        offset: Offset,
        found: i32,
        expected: i32,
        /// The last sequence written in this epoch, or -1.
        last: i32,
    },
    #[error(
        "producer {producer_id} sent epoch {found} for offset {offset}, but its current epoch is \
         {current}"
    )]
    InvalidProducerEpoch {
        producer_id: i64,
        offset: Offset,
        found: i16,
        current: i16,
    },
    /// Treated like an epoch older than the current epoch.
    #[error("producer {producer_id} sent epoch {found}, but an epoch must not be negative")]
    NegativeEpoch { producer_id: i64, found: i16 },
    #[error(
        "producer {producer_id} sent non-transactional records for offset {offset} while its \
         transaction from offset {started} is open"
    )]
    InvalidTransactionState {
        producer_id: i64,
        offset: Offset,
        started: Offset,
    },
    #[error(
        "transaction marker for producer {producer_id} has coordinator epoch {found}, but the \
         current coordinator epoch is {current}"
    )]
    TransactionCoordinatorFenced {
        producer_id: i64,
        found: i32,
        current: i32,
    },
}

impl Producer {
    /// Returns the state of a producer that has never written to this partition or has expired.
    pub fn unknown() -> Producer {
        Producer {
            epoch: NO_EPOCH,
            coordinator_epoch: -1,
            last_timestamp_ms: -1,
            last_marker_ms: -1,
            transaction_start: None,
            last_offset: Offset(-1),
            recent: Box::default(),
        }
    }

    pub fn epoch(&self) -> i16 {
        self.epoch
    }

    /// Returns the last sequence number written in the current epoch, or -1.
    pub fn last_sequence(&self) -> i32 {
        self.recent
            .last()
            .map_or(NO_SEQUENCE, RecentBatch::last_sequence)
    }

    pub fn last_offset(&self) -> Offset {
        self.last_offset
    }

    pub fn last_timestamp_ms(&self) -> i64 {
        self.last_timestamp_ms
    }

    pub fn coordinator_epoch(&self) -> i32 {
        self.coordinator_epoch
    }

    pub fn transaction_start(&self) -> Option<Offset> {
        self.transaction_start
    }

    pub(super) fn open_transaction(&self, producer_id: i64) -> Option<OpenTransaction> {
        Some(OpenTransaction {
            producer_id,
            epoch: self.epoch,
            first_offset: self.transaction_start?.0,
            coordinator_epoch: self.coordinator_epoch,
            last_marker_ms: self.last_marker_ms,
        })
    }

    /// Returns the recent batch with the same epoch and the same first and last sequence as
    /// `batch`.
    pub fn duplicate_of(&self, batch: &ProducerBatch) -> Option<RecentBatch> {
        if batch.epoch != self.epoch || batch.first_sequence == NO_SEQUENCE {
            return None;
        }
        self.recent
            .iter()
            .find(|recent| {
                recent.first_sequence == batch.first_sequence
                    && recent.last_sequence() == batch.last_sequence()
            })
            .copied()
    }

    /// Returns true if a batch that this producer sent before `batch` is missing from the log.
    pub fn has_gap_before(&self, batch: &ProducerBatch) -> bool {
        let last = match batch.epoch.cmp(&self.epoch) {
            Ordering::Less => return false,
            Ordering::Equal => self.last_sequence(),
            Ordering::Greater => NO_SEQUENCE,
        };
        batch.first_sequence != NO_SEQUENCE
            && is_ahead(batch.first_sequence, sequence_after(last, 1))
    }

    /// Checks whether `batch` may be appended. Sequence numbers are checked only for clients,
    /// because coordinators write without them.
    pub fn check(&self, batch: &ProducerBatch, is_client: bool) -> Result<(), ProducerRejection> {
        if batch.epoch < self.epoch {
            return Err(self.fenced(batch.producer_id, batch.epoch, batch.base_offset));
        }
        if is_client {
            self.check_sequence(batch)?;
        }
        match self.transaction_start {
            Some(started) if !batch.is_transactional => {
                Err(ProducerRejection::InvalidTransactionState {
                    producer_id: batch.producer_id,
                    offset: batch.base_offset,
                    started,
                })
            }
            _ => Ok(()),
        }
    }

    /// Checks that a producer that is new to the partition starts at sequence 0. Protocol V2 can
    /// require this, because each transaction has a new epoch (KIP-890).
    pub fn check_first_sequence(&self, batch: &ProducerBatch) -> Result<(), ProducerRejection> {
        let known = Producer {
            epoch: batch.epoch,
            ..Producer::unknown()
        };
        match self.epoch {
            NO_EPOCH => known.check_sequence(batch),
            _ => Ok(()),
        }
    }

    fn check_sequence(&self, batch: &ProducerBatch) -> Result<(), ProducerRejection> {
        // Accept any first sequence from an unknown producer, because retention may have removed
        // all of its records (KIP-360).
        if self.epoch == NO_EPOCH {
            return Ok(());
        }
        // A new epoch starts at sequence 0. The current epoch continues from its last sequence.
        let last = if batch.epoch == self.epoch {
            self.last_sequence()
        } else {
            NO_SEQUENCE
        };
        if follows(last, batch.first_sequence) {
            return Ok(());
        }
        Err(ProducerRejection::OutOfOrderSequence {
            producer_id: batch.producer_id,
            epoch: batch.epoch,
            offset: batch.base_offset,
            found: batch.first_sequence,
            expected: sequence_after(last, 1),
            last,
        })
    }

    /// Checks whether `marker` may be appended. From transaction version 2 on, the coordinator
    /// bumps the epoch before it writes a marker. A marker with the current epoch is therefore
    /// stale, unless it is a retry of the marker that ended the transaction (KIP-890, KAFKA-19999).
    pub fn check_marker(
        &self,
        marker: &EndMarker,
        transaction_version: u8,
    ) -> Result<(), ProducerRejection> {
        let is_retry = marker.epoch == self.epoch && self.transaction_start.is_none();
        let is_stale = marker.epoch == self.epoch && transaction_version >= 2 && !is_retry;
        if marker.epoch < self.epoch || is_stale {
            return Err(self.fenced(marker.producer_id, marker.epoch, marker.offset));
        }
        if marker.coordinator_epoch < self.coordinator_epoch {
            return Err(ProducerRejection::TransactionCoordinatorFenced {
                producer_id: marker.producer_id,
                found: marker.coordinator_epoch,
                current: self.coordinator_epoch,
            });
        }
        Ok(())
    }

    fn fenced(&self, producer_id: i64, found: i16, offset: Offset) -> ProducerRejection {
        ProducerRejection::InvalidProducerEpoch {
            producer_id,
            offset,
            found,
            current: self.epoch,
        }
    }

    /// Updates the state for an appended batch.
    pub fn record(&mut self, batch: &ProducerBatch) {
        self.set_epoch(batch.epoch);
        if self.recent.len() == MAX_RECENT_BATCHES {
            self.recent[0] = batch.to_recent();
            self.recent.rotate_left(1);
        } else {
            self.recent = [&self.recent[..], &[batch.to_recent()]].concat().into();
        }

        self.last_timestamp_ms = batch.timestamp_ms;
        self.last_offset = batch.last_offset;
        if batch.is_transactional && self.transaction_start.is_none() {
            self.transaction_start = Some(batch.base_offset);
        }
    }

    /// Updates the state for an appended marker. Returns the first offset of the transaction it
    /// ended, if that transaction had records in this partition.
    pub fn end_transaction(&mut self, marker: &EndMarker) -> Option<Offset> {
        self.set_epoch(marker.epoch);
        self.coordinator_epoch = marker.coordinator_epoch;
        self.last_timestamp_ms = marker.timestamp_ms;
        self.last_marker_ms = marker.timestamp_ms;
        self.last_offset = marker.offset;
        self.transaction_start.take()
    }

    fn set_epoch(&mut self, epoch: i16) {
        if self.epoch != epoch {
            self.recent = Box::default();
            self.epoch = epoch;
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use expect_test::{Expect, expect};
    use proptest::prelude::*;
    use std::fmt::Write;

    /// Runs a script and compares the outcome of each line with `expected`. `EPOCH FIRST..LAST`
    /// appends as a client, inside a transaction if followed by `txn`. `end EPOCH by COORDINATOR`
    /// appends a marker, with transaction version 2 if followed by `v2`.
    fn check(script: &str, expected: Expect) {
        let mut producer = Producer::unknown();
        let mut next = Offset(0);
        let mut trace = String::new();
        for line in script.lines().map(str::trim).filter(|l| !l.is_empty()) {
            let words: Vec<&str> = line.split_whitespace().collect();
            let outcome = if words[0] == "end" {
                let marker = EndMarker {
                    producer_id: 1,
                    epoch: words[1].parse().unwrap(),
                    coordinator_epoch: words[3].parse().unwrap(),
                    is_commit: true,
                    offset: next,
                    timestamp_ms: 0,
                };
                let version = if line.contains("v2") { 2 } else { 1 };
                producer.check_marker(&marker, version).map(|()| {
                    next = next + 1;
                    match producer.end_transaction(&marker) {
                        Some(start) => format!("ends the transaction from {start}"),
                        None => "ends nothing".to_owned(),
                    }
                })
            } else {
                let (first, last) = words[1].split_once("..").unwrap();
                let first: i32 = first.parse().unwrap();
                let last: i32 = last.parse().unwrap();
                let delta = (i64::from(last) - i64::from(first)).rem_euclid(1 << 31);
                let batch = ProducerBatch {
                    producer_id: 1,
                    epoch: words[0].parse().unwrap(),
                    first_sequence: first,
                    base_offset: next,
                    last_offset: next + delta,
                    timestamp_ms: 0,
                    is_transactional: line.contains("txn"),
                };
                match producer.duplicate_of(&batch) {
                    Some(original) => Ok(format!("duplicate of {}", original.base_offset)),
                    None => producer.check(&batch, true).map(|()| {
                        producer.record(&batch);
                        next = batch.last_offset + 1;
                        format!("at {}", batch.base_offset)
                    }),
                }
            };
            let outcome = outcome.unwrap_or_else(|rejection| format!("rejected: {rejection}"));
            writeln!(trace, "{line}: {outcome}").unwrap();
        }
        expected.assert_eq(&trace);
    }

    #[test]
    fn duplicates_are_detected_and_gaps_are_rejected() {
        check(
            "0 0..4
             0 5..9
             0 0..4
             0 5..9
             0 11..12
             0 5..8
             0 10..10",
            expect![[r#"
                0 0..4: at 0
                0 5..9: at 5
                0 0..4: duplicate of 0
                0 5..9: duplicate of 5
                0 11..12: rejected: producer 1 in epoch 0 sent sequence 11 for offset 10, expected 10 after 9
                0 5..8: rejected: producer 1 in epoch 0 sent sequence 5 for offset 10, expected 10 after 9
                0 10..10: at 10
            "#]],
        );
    }

    #[test]
    fn only_the_last_five_batches_are_deduplicated() {
        check(
            "0 0..0
             0 1..1
             0 2..2
             0 3..3
             0 4..4
             0 0..0
             0 5..5
             0 0..0
             0 1..1",
            expect![[r#"
                0 0..0: at 0
                0 1..1: at 1
                0 2..2: at 2
                0 3..3: at 3
                0 4..4: at 4
                0 0..0: duplicate of 0
                0 5..5: at 5
                0 0..0: rejected: producer 1 in epoch 0 sent sequence 0 for offset 6, expected 6 after 5
                0 1..1: duplicate of 1
            "#]],
        );
    }

    #[test]
    fn a_new_epoch_begins_at_zero_and_fences_the_old_one() {
        check(
            "3 0..4
             4 5..6
             4 0..1
             3 5..6
             4 2..2",
            expect![[r#"
                3 0..4: at 0
                4 5..6: rejected: producer 1 in epoch 4 sent sequence 5 for offset 5, expected 0 after -1
                4 0..1: at 5
                3 5..6: rejected: producer 1 sent epoch 3 for offset 7, but its current epoch is 4
                4 2..2: at 7
            "#]],
        );
    }

    #[test]
    fn unknown_producer_may_start_at_any_sequence() {
        check(
            "2 57..59
             2 60..60
             2 62..62",
            expect![[r#"
                2 57..59: at 0
                2 60..60: at 3
                2 62..62: rejected: producer 1 in epoch 2 sent sequence 62 for offset 4, expected 61 after 60
            "#]],
        );
    }

    #[test]
    fn sequences_wrap_from_the_largest_to_zero() {
        check(
            "0 2147483645..2147483647
             0 0..1
             0 2147483645..2147483647
             0 2..2147483647
             0 2147483647..0
             0 0..0",
            expect![[r#"
                0 2147483645..2147483647: at 0
                0 0..1: at 3
                0 2147483645..2147483647: duplicate of 0
                0 2..2147483647: at 5
                0 2147483647..0: rejected: producer 1 in epoch 0 sent sequence 2147483647 for offset 2147483651, expected 0 after 2147483647
                0 0..0: at 2147483651
            "#]],
        );
        check(
            "0 2147483646..1
             0 2147483646..1
             0 2..2",
            expect![[r#"
                0 2147483646..1: at 0
                0 2147483646..1: duplicate of 0
                0 2..2: at 4
            "#]],
        );
    }

    #[test]
    fn a_marker_ends_the_transaction_and_keeps_the_sequence_of_its_epoch() {
        check(
            "0 0..4 txn
             0 5..5
             0 5..6 txn
             end 0 by 7
             0 7..7
             end 0 by 6",
            expect![[r#"
                0 0..4 txn: at 0
                0 5..5: rejected: producer 1 sent non-transactional records for offset 5 while its transaction from offset 0 is open
                0 5..6 txn: at 5
                end 0 by 7: ends the transaction from 0
                0 7..7: at 8
                end 0 by 6: rejected: transaction marker for producer 1 has coordinator epoch 6, but the current coordinator epoch is 7
            "#]],
        );
    }

    #[test]
    fn a_marker_of_transaction_version_2_bumps_the_epoch_and_may_be_repeated() {
        check(
            "0 0..4 txn
             end 0 by 1 v2
             end 1 by 1 v2
             end 1 by 1 v2
             0 5..5 txn
             1 5..5 txn
             1 0..0 txn
             end 1 by 1 v2",
            expect![[r#"
                0 0..4 txn: at 0
                end 0 by 1 v2: rejected: producer 1 sent epoch 0 for offset 5, but its current epoch is 0
                end 1 by 1 v2: ends the transaction from 0
                end 1 by 1 v2: ends nothing
                0 5..5 txn: rejected: producer 1 sent epoch 0 for offset 7, but its current epoch is 1
                1 5..5 txn: rejected: producer 1 in epoch 1 sent sequence 5 for offset 7, expected 0 after -1
                1 0..0 txn: at 7
                end 1 by 1 v2: rejected: producer 1 sent epoch 1 for offset 8, but its current epoch is 1
            "#]],
        );
    }

    proptest! {
        #[test]
        fn wrapped_sequence_is_never_negative(sequence in 0..=i32::MAX, by in 0..=i32::MAX) {
            let after = sequence_after(sequence, by);
            prop_assert!(after >= 0);
            prop_assert_eq!((i64::from(sequence) + i64::from(by)) % (1 << 31), i64::from(after));
        }
    }
}
