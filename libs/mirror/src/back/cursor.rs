//! The copier's position in one partition of Kafka, and the choice of its next write.
//!
//! For Millrace's log `a b - - c`, the writes are a batch with `a b`, two markers, and a batch with
//! `c`. Sequence numbers count only records, so `c` has the sequence 2 and the offset 4.

use super::{MAX_MARKERS, RECORD_PRODUCER_ID};
use bytes::Bytes;
use millrace_client::batches::CommittedRecords;
use millrace_client::consumer::ConsumerRecord;
use millrace_wire::compression::Compression;
use millrace_wire::record::Record;
use millrace_wire::{BatchBuilder, BatchHeader, BatchSettings, batch, builder};
use std::collections::VecDeque;

/// An upper bound on the bytes that a record takes in addition to its key, value and headers.
const RECORD_OVERHEAD_BYTES: usize = 36;

/// The end of the copier's work in a partition of Kafka.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Cursor {
    pub offset: i64,
    /// The sequence number of the next record, with which Kafka rejects a repeated or late batch.
    pub sequence: i32,
    /// A time at which Millrace had no record at or above `offset` yet.
    pub caught_up_ms: i64,
}

/// One request's work in a partition.
#[derive(Debug)]
pub(super) enum Write {
    Markers(i64),
    Batch(Bytes),
}

/// The part of Millrace's log that was fetched for a cursor, and is not written yet.
pub(super) struct Backlog {
    records: VecDeque<ConsumerRecord>,
    /// The headers of Millrace's batches, in order.
    headers: Vec<BatchHeader>,
    /// Each offset below this one has a record in `records`, or has no committed record.
    pub end: i64,
    /// The time of the fetch, if it reached the end of Millrace's log.
    complete_at_ms: Option<i64>,
}

impl Backlog {
    pub fn new(fetched: CommittedRecords, fetched_ms: i64) -> Backlog {
        let headers = batch::headers(&fetched.batches.bytes)
            .take_while(|header| header.base_offset < fetched.next_offset)
            .collect();
        let is_complete = fetched.next_offset >= fetched.last_stable_offset;
        Backlog {
            records: fetched.records.into(),
            headers,
            end: fetched.next_offset,
            complete_at_ms: is_complete.then_some(fetched_ms),
        }
    }

    /// Returns the backlog for offsets that Millrace has deleted.
    pub fn deleted_below(end: i64) -> Backlog {
        Backlog {
            records: VecDeque::new(),
            headers: Vec::new(),
            end,
            complete_at_ms: None,
        }
    }

    /// Returns whether Millrace has removed a record that could be older than `horizon_ms`.
    /// Compaction keeps a tombstone that is younger than `delete.retention.ms`.
    pub fn may_lack_tombstones(&self, cursor: &Cursor, horizon_ms: i64) -> bool {
        let mut offset = cursor.offset;
        let mut written_after_ms = cursor.caught_up_ms;
        for header in &self.headers {
            let first = offset.min(header.base_offset);
            if first + i64::from(header.record_count) < header.next_offset() {
                return written_after_ms < horizon_ms;
            }
            offset = header.next_offset();
            written_after_ms = written_after_ms.max(header.max_timestamp_ms);
        }
        offset < self.end && written_after_ms < horizon_ms
    }

    /// Takes the next write. Returns it with the cursor that applies once it has succeeded.
    pub fn take_write(
        &mut self,
        cursor: Cursor,
        batch_bytes: usize,
        max_markers: i64,
    ) -> Result<(Write, Cursor), builder::Error> {
        let next_record = self
            .records
            .front()
            .map_or(self.end, |record| record.offset);
        if next_record > cursor.offset {
            let count = (next_record - cursor.offset).min(max_markers.clamp(1, MAX_MARKERS));
            let offset = cursor.offset + count;
            let next = self.with_time(Cursor { offset, ..cursor });
            return Ok((Write::Markers(count), next));
        }

        let mut builder = BatchBuilder::new(BatchSettings {
            compression: self.codec_at(cursor.offset),
            producer_id: RECORD_PRODUCER_ID,
            producer_epoch: 0,
            base_sequence: cursor.sequence,
            ..BatchSettings::default()
        });
        let mut next = cursor;
        while let Some(record) = self.records.pop_front() {
            let bytes =
                RECORD_OVERHEAD_BYTES + record.payload_bytes() + record.headers.size_bytes();
            let is_full = builder.record_count() > 0 && builder.size_bytes() + bytes > batch_bytes;
            if is_full || record.offset != next.offset {
                self.records.push_front(record);
                break;
            }

            let copy = Record {
                offset_delta: builder.record_count() as i32,
                key: record.key,
                value: record.value,
                headers: record.headers,
                ..Record::default()
            };
            builder.push_record(record.timestamp_ms, copy);
            next.offset += 1;
            next.sequence = sequence_after(next.sequence);
            next.caught_up_ms = next.caught_up_ms.max(record.timestamp_ms);
        }
        Ok((Write::Batch(builder.build()?), self.with_time(next)))
    }

    /// A cursor at the end of Millrace's log need not rely on the timestamps of records.
    fn with_time(&self, mut cursor: Cursor) -> Cursor {
        if cursor.offset == self.end {
            cursor.caught_up_ms = self.complete_at_ms.unwrap_or(cursor.caught_up_ms);
        }
        cursor
    }

    /// A record may fit into `max.message.bytes` only with the codec that its producer chose.
    fn codec_at(&self, offset: i64) -> Compression {
        let index = self
            .headers
            .partition_point(|header| header.next_offset() <= offset);
        self.headers
            .get(index)
            .and_then(|header| header.attributes.compression().ok())
            .unwrap_or(Compression::None)
    }
}

/// Sequence numbers wrap around to 0.
pub(super) fn sequence_after(sequence: i32) -> i32 {
    sequence.checked_add(1).unwrap_or(0)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use millrace_client::batches::FetchedBatches;
    use millrace_wire::batch::TimestampType;

    const START: Cursor = Cursor {
        offset: 0,
        sequence: 0,
        caught_up_ms: 0,
    };

    /// A log has one character for each offset: `r` for a record, `z` for a compressed one, `a` for
    /// an aborted one, and `-` for one that compaction has removed. Offsets serve as timestamps.
    fn backlog(log: &str) -> Backlog {
        let mut bytes = Vec::new();
        let mut records = Vec::new();
        for (kind, offset) in log.chars().zip(0..).filter(|(kind, _)| *kind != '-') {
            let mut builder = BatchBuilder::new(BatchSettings {
                base_offset: offset,
                compression: match kind {
                    'z' => Compression::Gzip,
                    _ => Compression::None,
                },
                ..BatchSettings::default()
            });
            builder.push(offset, None, Some(&[0; 100]));
            bytes.extend(builder.build().unwrap());
            records.extend((kind != 'a').then(|| ConsumerRecord {
                topic: "orders".into(),
                partition: 0,
                offset,
                leader_epoch: 0,
                timestamp_ms: offset,
                timestamp_type: TimestampType::Create,
                key: None,
                value: Some(vec![0; 100].into()),
                headers: Default::default(),
                memory: None,
            }));
        }

        let fetched = CommittedRecords {
            batches: FetchedBatches {
                bytes: bytes.into(),
                ..FetchedBatches::default()
            },
            records,
            next_offset: log.len() as i64,
            last_stable_offset: log.len() as i64,
        };
        Backlog::new(fetched, 0)
    }

    /// Describes a batch as `COUNT@SEQUENCE`, with a `z` if it is compressed.
    fn writes(log: &str, mut cursor: Cursor, batch_bytes: usize) -> String {
        let mut backlog = backlog(log);
        let mut words = Vec::new();
        while cursor.offset < backlog.end {
            let (write, next) = backlog.take_write(cursor, batch_bytes, 3).unwrap();
            cursor = next;
            words.push(match write {
                Write::Markers(count) => "-".repeat(count as usize),
                Write::Batch(bytes) => {
                    let header = BatchHeader::decode(&bytes).unwrap();
                    let is_plain = header.attributes.compression() == Ok(Compression::None);
                    let codec = if is_plain { "" } else { "z" };
                    format!("{}@{}{codec}", header.record_count, header.base_sequence)
                }
            });
        }
        words.join(" ")
    }

    #[test]
    fn each_offset_without_a_committed_record_gets_one_marker() {
        assert_eq!(writes("-rr--aa-ra", START, 1000), "- 2@0 --- -- 1@2 -");
    }

    #[test]
    fn batches_respect_the_size_but_admit_one_large_record_with_its_codec() {
        assert_eq!(writes("rrrrr", START, 320), "2@0 2@2 1@4");
        assert_eq!(writes("rzr", START, 10), "1@0 1@1z 1@2");
    }

    #[test]
    fn sequence_wraps_around() {
        let sequence = i32::MAX;
        let cursor = Cursor { sequence, ..START };
        assert_eq!(writes("rr-r", cursor, 1000), "2@2147483647 - 1@1");
    }

    #[test]
    fn only_an_old_gap_from_compaction_may_hide_a_tombstone() {
        assert!(backlog("rrr-r").may_lack_tombstones(&START, 3));
        assert!(!backlog("rrr-r").may_lack_tombstones(&START, 2));
        assert!(!backlog("rraar").may_lack_tombstones(&START, 100));
        assert!(Backlog::deleted_below(5).may_lack_tombstones(&START, 1));
    }
}
