//! From a command to an entry, or to an answer that needs none. Nothing here changes the partition.

use super::Partition;
use super::joining::may_grow;
use crate::append;
use crate::command::{Append, Appended, Origin, Output, Refusal, SetLogStart};
use crate::config::TimestampType;
use crate::producer::{Producer, RecentBatch};
use crate::tail::{Pending, Tail};
use crate::tracked::Tracked;
use millrace_common::ports::Prepared;
use millrace_common::entry::{EntryHeader, EntryKind};
use millrace_common::ids::Offset;
use bytes::Bytes;

/// An append whose batches begin at `header.base_offset`.
pub(super) struct Placed {
    pub(super) header: EntryHeader,
    pub(super) batches: Vec<Tracked>,
}

impl Partition {
    pub(super) fn prepare_append(
        &self,
        tail: &Tail,
        append: Append,
    ) -> Result<(Prepared<Output>, Option<Pending>), Refusal> {
        if let Origin::Coordinator { term } = append.origin
            && term != tail.term
        {
            return Err(Refusal::NotLeader { term });
        }
        let placed = self.place(tail.log_end, &append)?;
        if append.origin == Origin::Client
            && let Some(answer) = self.duplicate(tail, &placed.batches)
        {
            return Ok((answer, None));
        }
        let producers = self.check_producers(tail, &[], &placed.batches, append.origin)?;
        let may_grow = may_grow(&append);
        let time = self.log_append_time_ms(&append);
        let (data, output) = self.assign(tail, &placed, append.batches, time)?;
        let pending = Pending::Batches {
            header: placed.header,
            producers,
            bytes: data.len(),
            may_grow,
        };
        let prepared = Prepared::Entry {
            context: placed.header.encode(),
            data,
            output,
        };
        Ok((prepared, Some(pending)))
    }

    /// An append at `base_offset`, but for what its producers sent before.
    pub(super) fn place(&self, base_offset: Offset, append: &Append) -> Result<Placed, Refusal> {
        let exhausted = Refusal::OffsetsExhausted {
            records: append.records.unsigned_abs(),
            log_end: base_offset,
        };
        let is_room = base_offset.0.checked_add(append.records).is_some();
        let offsets = u32::try_from(append.records).ok().filter(|_| is_room);
        let log_append_time_ms = self.log_append_time_ms(append);
        let header = EntryHeader {
            kind: EntryKind::Batches,
            base_offset,
            offsets: offsets.ok_or(exhausted)?,
            max_timestamp_ms: log_append_time_ms.unwrap_or(append.max_timestamp_ms),
        };
        let batches = append.tracked.iter();
        let batches = batches.map(|batch| batch.placed(base_offset, log_append_time_ms));
        Ok(Placed {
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

    /// The bytes as they are stored, and the answer. The only reference to the bytes is changed in place.
    pub(super) fn assign(
        &self,
        tail: &Tail,
        placed: &Placed,
        batches: Bytes,
        log_append_time_ms: Option<i64>,
    ) -> Result<(Bytes, Output), Refusal> {
        let header = &placed.header;
        let (base_offset, epoch) = (header.base_offset, tail.leader_epoch);
        let data = append::assign(batches, base_offset, epoch, log_append_time_ms)
            .map_err(|error| Refusal::CorruptBatch { position: 0, error })?;
        let output = Output::Appended(Appended {
            base_offset: header.base_offset,
            last_offset: header.next_offset() + -1,
            log_append_time_ms,
            log_start: self.committed.log_start,
        });
        Ok((data, output))
    }

    /// The answer to an append that repeats an earlier one, whole. One that repeats it in part was never sent by a client
    /// that keeps its order, and fails the check of sequences.
    fn duplicate(&self, tail: &Tail, batches: &[Tracked]) -> Option<Prepared<Output>> {
        let mut originals: Option<(RecentBatch, RecentBatch)> = None;
        for batch in batches {
            let Tracked::Records(batch) = batch else {
                return None;
            };
            let original = tail
                .producer(&self.committed, batch.producer_id)
                .duplicate_of(batch)?;
            originals = Some(match originals {
                None => (original, original),
                Some((first, last)) if original.base_offset == last.last_offset + 1 => {
                    (first, original)
                }
                Some(_) => return None,
            });
        }
        let (first, last) = originals?;
        let output = Output::Appended(Appended {
            base_offset: first.base_offset,
            last_offset: last.last_offset,
            log_append_time_ms: match self.config.message_timestamp_type {
                TimestampType::CreateTime => None,
                TimestampType::LogAppendTime => Some(last.timestamp_ms),
            },
            log_start: self.committed.log_start,
        });
        Some(match tail.index_of(last.last_offset) {
            Some(index) if last.last_offset >= self.committed.high_watermark => {
                Prepared::After { index, output }
            }
            _ => Prepared::Done(output),
        })
    }

    /// The producers of `batches` as they are after them; `pending` are those of the entry that is being made.
    pub(super) fn check_producers(
        &self,
        tail: &Tail,
        pending: &[(i64, Producer)],
        batches: &[Tracked],
        origin: Origin,
    ) -> Result<Vec<(i64, Producer)>, Refusal> {
        let mut producers: Vec<(i64, Producer)> = Vec::new();
        let is_client = origin == Origin::Client;
        for batch in batches {
            match batch {
                Tracked::Plain => {}
                Tracked::Records(batch) => {
                    let producer =
                        self.producer_in(&mut producers, tail, pending, batch.producer_id);
                    if is_client && producer.lacks_before(batch) && self.view.is_out_of_turn(batch)
                    {
                        let producer_id = batch.producer_id;
                        return Err(Refusal::OutOfTurn { producer_id });
                    }
                    producer.check(batch, is_client)?;
                    producer.record(batch);
                }
                Tracked::End(marker) => {
                    let version = match origin {
                        Origin::TransactionMarkers {
                            transaction_version,
                        } => transaction_version,
                        Origin::Client | Origin::Coordinator { .. } => 0,
                    };
                    let producer =
                        self.producer_in(&mut producers, tail, pending, marker.producer_id);
                    producer.check_end(marker, version)?;
                    producer.end(marker);
                }
            }
        }
        Ok(producers)
    }

    fn producer_in<'a>(
        &self,
        producers: &'a mut Vec<(i64, Producer)>,
        tail: &Tail,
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

    /// The producer with all that is in flight, and all that is pending.
    pub(super) fn producer(
        &self,
        tail: &Tail,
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
        tail: &Tail,
        command: SetLogStart,
    ) -> Result<(Prepared<Output>, Option<Pending>), Refusal> {
        if !self.config.cleanup_policy.is_delete() {
            return Err(Refusal::DeletionNotAllowed);
        }
        let high_watermark = self.committed.high_watermark;
        let offset = command.offset.unwrap_or(high_watermark);
        if offset < Offset(0) || offset > high_watermark {
            return Err(Refusal::OffsetOutOfRange {
                found: offset,
                log_start: self.committed.log_start,
                high_watermark,
            });
        }
        if offset <= self.committed.log_start {
            let output = Output::LogStart(self.committed.log_start);
            return Ok((Prepared::Done(output), None));
        }
        if offset <= tail.log_start
            && let Some((index, log_start)) = tail.in_flight_log_start(offset)
        {
            let output = Output::LogStart(log_start);
            return Ok((Prepared::After { index, output }, None));
        }
        let header = EntryHeader {
            kind: EntryKind::LogStart,
            base_offset: offset,
            offsets: 0,
            max_timestamp_ms: -1,
        };
        let prepared = Prepared::Entry {
            context: header.encode(),
            data: Bytes::new(),
            output: Output::LogStart(offset),
        };
        Ok((prepared, Some(Pending::LogStart(offset))))
    }
}
