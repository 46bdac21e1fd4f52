//! Turns a command into a raft entry, or into a result that needs no new entry. This code does not
//! modify the partition's committed state or its tail.

use super::Partition;
use super::coalesce::may_grow;
use crate::append;
use crate::batch_effect::BatchEffect;
use crate::command::{Append, AppendInfo, AppendOrigin, Output, PartitionRejection, SetLogStart};
use crate::config::TimestampType;
use crate::producer::{Producer, ProducerBatch, RecentBatch};
use crate::tail::{PendingEntry, UncommittedTail};
use crate::verification::TransactionGuard;
use bytes::Bytes;
use millrace_common::clock_ids::FIRST_UNIQUE_PRODUCER_ID;
use millrace_common::entry::{EntryHeader, EntryKind};
use millrace_common::ids::Offset;
use millrace_common::ports::PreparedCommand;
use millrace_wire::buffer::PooledBuffer;
use std::time::Instant;

/// An append that has been positioned at `header.base_offset`.
pub(super) struct PlacedAppend {
    pub(super) header: EntryHeader,
    pub(super) batches: Vec<BatchEffect>,
}

impl Partition {
    pub(super) fn prepare_append(
        &self,
        tail: &UncommittedTail,
        append: Append,
    ) -> Result<(PreparedCommand<Output>, Option<PendingEntry>), PartitionRejection> {
        if let AppendOrigin::Coordinator { term } = append.origin
            && term != tail.term
        {
            return Err(PartitionRejection::NotLeader { term });
        }
        if append.is_canceled() {
            return Err(PartitionRejection::Canceled);
        }

        if let Some(outcome) = self.intercept_append(tail, append.origin) {
            return outcome;
        }

        let placed = self.place(tail.log_end, &append)?;
        if append.origin == AppendOrigin::Client
            && let Some(prepared) = self.duplicate_result(tail, &placed.batches)
        {
            return Ok((prepared, None));
        }

        let producers = self.check_producers(tail, &[], &placed.batches, &append)?;
        let may_grow = may_grow(&append);
        let time = self.log_append_time_ms(&append);
        let (data, output) = self.assign(tail, &placed, append.batches, time)?;
        let pending = PendingEntry::Batches {
            header: placed.header,
            producers,
            bytes: data.len(),
            may_grow,
        };
        let prepared = PreparedCommand::Entry {
            context: placed.header.encode(),
            data,
            output,
        };
        Ok((prepared, Some(pending)))
    }

    /// Positions an append at `base_offset`, without checking producer state.
    pub(super) fn place(
        &self,
        base_offset: Offset,
        append: &Append,
    ) -> Result<PlacedAppend, PartitionRejection> {
        let exhausted = PartitionRejection::OffsetsExhausted {
            records: append.records.unsigned_abs(),
            log_end: base_offset,
        };
        let fits = base_offset.0.checked_add(append.records).is_some();
        let offsets = fits.then_some(append.records);
        let log_append_time_ms = self.log_append_time_ms(append);
        let needs_append_time = append.lacks_timestamp && log_append_time_ms.is_none();
        let header = EntryHeader {
            kind: EntryKind::Batches,
            base_offset,
            offset_count: offsets.ok_or(exhausted)?,
            max_timestamp_ms: log_append_time_ms.unwrap_or(append.max_timestamp_ms),
            append_time_ms: needs_append_time.then_some(append.now_ms),
        };
        let batches = append
            .effects
            .iter()
            .map(|batch| batch.shifted(base_offset, log_append_time_ms));
        Ok(PlacedAppend {
            header,
            batches: batches.collect(),
        })
    }

    pub(super) fn log_append_time_ms(&self, append: &Append) -> Option<i64> {
        match self.config.message_timestamp_type {
            TimestampType::CreateTime => None,
            TimestampType::LogAppendTime => Some(append.now_ms),
        }
    }

    /// Writes offsets into the batches and returns the bytes to store and the result.
    pub(super) fn assign(
        &self,
        tail: &UncommittedTail,
        placed: &PlacedAppend,
        batches: PooledBuffer,
        log_append_time_ms: Option<i64>,
    ) -> Result<(Bytes, Output), PartitionRejection> {
        let header = &placed.header;
        let base_offset = header.base_offset;
        let epoch = tail.leader_epoch;
        let data = append::assign(batches, base_offset, epoch, log_append_time_ms)
            .map_err(|error| PartitionRejection::CorruptBatch { position: 0, error })?;
        let output = Output::Appended(AppendInfo {
            base_offset: header.base_offset,
            last_offset: header.next_offset() + -1,
            log_append_time_ms,
            log_start: self.committed.log_start,
        });
        Ok((data, output))
    }

    /// Returns the result for an append that entirely duplicates an earlier append. A well-behaved
    /// client never sends a partial duplicate, which fails the sequence check.
    fn duplicate_result(
        &self,
        tail: &UncommittedTail,
        batches: &[BatchEffect],
    ) -> Option<PreparedCommand<Output>> {
        let mut originals: Option<(RecentBatch, RecentBatch)> = None;
        for batch in batches {
            let BatchEffect::Records(batch) = batch else {
                return None;
            };
            let original = tail
                .producer(&self.committed, batch.producer_id)
                .duplicate_of(batch)
                .filter(|original| !self.is_from_other_producer(tail, batch, original))?;
            originals = Some(match originals {
                None => (original, original),
                Some((first, last)) if original.base_offset == last.last_offset() + 1 => {
                    (first, original)
                }
                Some(_) => return None,
            });
        }

        let (first, last) = originals?;
        let output = Output::Appended(AppendInfo {
            base_offset: first.base_offset,
            last_offset: last.last_offset(),
            log_append_time_ms: match self.config.message_timestamp_type {
                TimestampType::CreateTime => None,
                TimestampType::LogAppendTime => Some(last.timestamp_ms),
            },
            log_start: self.committed.log_start,
        });
        Some(match tail.index_of(last.last_offset()) {
            Some(index) if last.last_offset() >= self.committed.high_watermark => {
                PreparedCommand::After { index, output }
            }
            _ => PreparedCommand::Done(output),
        })
    }

    /// Returns whether `batch` only looks like a retry of `original`, because a mirror's source has
    /// assigned the same producer ID as this cluster. The batch then fails the sequence check.
    fn is_from_other_producer(
        &self,
        tail: &UncommittedTail,
        batch: &ProducerBatch,
        original: &RecentBatch,
    ) -> bool {
        tail.mirror.is_some()
            && batch.producer_id < FIRST_UNIQUE_PRODUCER_ID
            && self.config.message_timestamp_type == TimestampType::CreateTime
            && batch.timestamp_ms != original.timestamp_ms
    }

    fn check_verified(
        &self,
        append: &Append,
        batch: &ProducerBatch,
    ) -> Result<(), PartitionRejection> {
        let producer_id = batch.producer_id;
        if self
            .view
            .verifications()
            .is_verified(producer_id, batch.epoch)
        {
            return Ok(());
        }
        self.view
            .record_retriable_rejection_of(append.holder.as_ref());
        Err(PartitionRejection::TransactionNotVerified { producer_id })
    }

    /// Counts the producer as active. This must be the last check of a batch, because the replicas
    /// count only the batches that are appended.
    fn admit_producer(
        &self,
        append: &Append,
        producer: &Producer,
        batch: &ProducerBatch,
    ) -> Result<(), PartitionRejection> {
        let (Some(holder), Some(active)) = (&append.holder, &append.active_producers) else {
            return Ok(());
        };
        let mut partition = self.view.active_producers();
        if active.admit(&mut partition, holder, producer, batch, Instant::now()) {
            return Ok(());
        }

        drop(partition);
        self.view.record_retriable_rejection_of(Some(holder));
        Err(PartitionRejection::TooManyProducers)
    }

    fn check_marker_guard(
        &self,
        tail: &UncommittedTail,
        producer_id: i64,
        guard: TransactionGuard,
    ) -> Result<(), PartitionRejection> {
        let TransactionGuard::Marker {
            leader_epoch,
            prepared_at,
        } = guard
        else {
            return Ok(());
        };
        // Verifications do not survive a leader change, so an older marker cannot be judged.
        if leader_epoch != tail.leader_epoch {
            return Err(PartitionRejection::NotLeader { term: tail.term });
        }
        if self
            .view
            .verifications()
            .has_later_transaction(producer_id, prepared_at)
        {
            Err(PartitionRejection::StaleMarker { producer_id })
        } else {
            Ok(())
        }
    }

    /// Validates `batches` against producer state and returns each producer's state after them.
    /// `pending` holds the producer states of the entry being built.
    pub(super) fn check_producers(
        &self,
        tail: &UncommittedTail,
        pending: &[(i64, Producer)],
        batches: &[BatchEffect],
        append: &Append,
    ) -> Result<Vec<(i64, Producer)>, PartitionRejection> {
        let origin = append.origin;
        let guard = append.guard;
        let mut producers: Vec<(i64, Producer)> = Vec::new();
        let is_client = origin == AppendOrigin::Client;

        for batch in batches {
            match batch {
                BatchEffect::Plain => {}
                BatchEffect::Records(batch) => {
                    let producer =
                        self.producer_in(&mut producers, tail, pending, batch.producer_id);
                    if is_client
                        && producer.has_gap_before(batch)
                        && self
                            .view
                            .must_await_earlier_batch(batch, append.holder.as_ref())
                    {
                        let producer_id = batch.producer_id;
                        return Err(PartitionRejection::AwaitingEarlierBatch { producer_id });
                    }
                    producer.check(batch, is_client)?;
                    if let TransactionGuard::Verified { is_v2 } = guard {
                        self.check_verified(append, batch)?;
                        if is_v2 && is_client {
                            producer.check_first_sequence(batch)?;
                        }
                    }
                    self.admit_producer(append, producer, batch)?;
                    producer.record(batch);
                }
                BatchEffect::Marker(marker) => {
                    self.check_marker_guard(tail, marker.producer_id, guard)?;
                    let version = match origin {
                        AppendOrigin::TransactionMarkers {
                            transaction_version,
                        } => transaction_version,
                        AppendOrigin::Client | AppendOrigin::Coordinator { .. } => 0,
                    };
                    let producer =
                        self.producer_in(&mut producers, tail, pending, marker.producer_id);
                    if let TransactionGuard::OpenTransaction { first_offset } = guard
                        && producer.transaction_start() != Some(Offset(first_offset))
                    {
                        let producer_id = marker.producer_id;
                        return Err(PartitionRejection::StaleMarker { producer_id });
                    }
                    producer.check_marker(marker, version)?;
                    producer.end_transaction(marker);
                }
            }
        }
        Ok(producers)
    }

    fn producer_in<'a>(
        &self,
        producers: &'a mut Vec<(i64, Producer)>,
        tail: &UncommittedTail,
        pending: &[(i64, Producer)],
        producer_id: i64,
    ) -> &'a mut Producer {
        let at = producers
            .iter()
            .position(|(id, _)| *id == producer_id)
            .unwrap_or_else(|| {
                producers.push((producer_id, self.producer(tail, pending, producer_id)));
                producers.len() - 1
            });
        &mut producers[at].1
    }

    /// Returns the producer's state, including in-flight and pending batches.
    pub(super) fn producer(
        &self,
        tail: &UncommittedTail,
        pending: &[(i64, Producer)],
        producer_id: i64,
    ) -> Producer {
        match pending.iter().find(|(id, _)| *id == producer_id) {
            Some((_, producer)) => producer.clone(),
            None => tail.producer(&self.committed, producer_id),
        }
    }

    pub(super) fn prepare_log_start(
        &self,
        tail: &UncommittedTail,
        command: SetLogStart,
        kind: EntryKind,
    ) -> Result<(PreparedCommand<Output>, Option<PendingEntry>), PartitionRejection> {
        if !self.config.cleanup_policy.is_delete() {
            return Err(PartitionRejection::DeletionNotAllowed);
        }
        let high_watermark = self.committed.high_watermark;
        let offset = command.offset.unwrap_or(high_watermark);
        if offset < Offset(0) || offset > high_watermark {
            return Err(PartitionRejection::OffsetOutOfRange {
                found: offset,
                log_start: self.committed.log_start,
                high_watermark,
            });
        }

        // DeleteRecords needs an entry even below the log start, because expired records may still
        // be on the disks.
        let erases_more = kind == EntryKind::DeleteRecords && offset > self.committed.deleted_to;
        if offset <= self.committed.log_start && !erases_more {
            let output = Output::LogStart(self.committed.log_start);
            return Ok((PreparedCommand::Done(output), None));
        }
        if offset <= tail.log_start
            && !erases_more
            && let Some((index, log_start)) = tail.in_flight_log_start(offset)
        {
            let output = Output::LogStart(log_start);
            return Ok((PreparedCommand::After { index, output }, None));
        }

        let header = EntryHeader::without_records(kind, offset);
        let prepared = PreparedCommand::Entry {
            context: header.encode(),
            data: Bytes::new(),
            output: Output::LogStart(offset.max(tail.log_start)),
        };
        Ok((prepared, Some(PendingEntry::LogStart(offset))))
    }
}
