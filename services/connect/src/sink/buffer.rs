//! Cuts the records of each partition into ranges. This module does no I/O.
//!
//! Records wait in one queue for each partition. A range is ready when it has enough records, when
//! it has waited long enough, or when all queues together are too large; see [`Batching`]. The
//! exception is a range that an earlier task may have written. It keeps its old bounds, and is
//! ready only when the consumer has reached its end.

use super::{Batching, Offsets};
use millrace_client::TopicPartition;
use millrace_client::consumer::ConsumerRecord;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// All records of a partition with offsets from `start` to just before `end`.
#[derive(Debug)]
pub struct Range {
    pub partition: TopicPartition,
    pub start: i64,
    pub end: i64,
    pub records: Vec<ConsumerRecord>,
    /// With [`Batching::repeats_ranges`], a random number that all attempts to write this range
    /// share. A replay after a reset of the offsets has another, even if its bounds are the same.
    pub id: u64,
}

#[derive(Default)]
struct PartitionQueue {
    records: Vec<ConsumerRecord>,
    bytes: usize,
    /// When the first of the records arrived.
    since: Option<Instant>,
    /// The bounds of a range that an earlier task may have written.
    repeated: Option<(i64, i64)>,
    /// The offset after the last record that was pushed.
    next_offset: i64,
}

/// The records that a sink task has consumed but not yet written, by partition.
pub struct RangeBuffer {
    batching: Batching,
    queues: BTreeMap<TopicPartition, PartitionQueue>,
}

impl RangeBuffer {
    /// `repeated` holds the bounds that the first range of a partition must have.
    pub fn new(batching: Batching, repeated: BTreeMap<TopicPartition, (i64, i64)>) -> RangeBuffer {
        let queues = repeated.into_iter().map(|(partition, bounds)| {
            (
                partition,
                PartitionQueue {
                    repeated: Some(bounds),
                    ..PartitionQueue::default()
                },
            )
        });
        RangeBuffer {
            batching,
            queues: queues.collect(),
        }
    }

    /// Queues a record. Returns false if the partition's offsets went backwards, as when its topic
    /// is recreated.
    #[must_use]
    pub fn push(&mut self, record: ConsumerRecord, now: Instant) -> bool {
        let queue = self
            .queues
            .entry(TopicPartition::new(record.topic.clone(), record.partition))
            .or_default();
        if record.offset < queue.next_offset {
            return false;
        }
        queue.next_offset = record.offset + 1;
        queue.bytes += record.size_bytes();
        queue.since.get_or_insert(now);
        queue.records.push(record);
        true
    }

    /// Returns whether everything before the consumer's position in a partition has been written.
    pub fn is_drained(&self, partition: &TopicPartition) -> bool {
        self.queues
            .get(partition)
            .is_none_or(|queue| queue.records.is_empty() && queue.repeated.is_none())
    }

    /// Makes records ready without waiting for more.
    pub fn stop_collecting(&mut self) {
        self.batching.linger = Duration::ZERO;
    }

    /// Removes at most one range for each partition. `positions` are those of the consumer.
    pub fn take_ready(&mut self, positions: &Offsets, now: Instant) -> Vec<Range> {
        let Batching {
            max_records,
            linger,
            max_bytes,
            ..
        } = self.batching;
        let is_full = self.queues.values().map(|queue| queue.bytes).sum::<usize>() > max_bytes;

        let ready = self.queues.iter_mut().filter_map(|(partition, queue)| {
            let (start, end) = match queue.repeated {
                Some((_, end))
                    if positions
                        .get(partition)
                        .is_none_or(|position| *position < end) =>
                {
                    return None;
                }
                Some(bounds) => bounds,
                None if is_full
                    || queue.records.len() >= max_records
                    || now >= queue.since? + linger =>
                {
                    let last = queue.records[..queue.records.len().min(max_records)].last()?;
                    (queue.records[0].offset, last.offset + 1)
                }
                None => return None,
            };

            let rest = queue
                .records
                .split_off(queue.records.partition_point(|record| record.offset < end));
            let records = std::mem::replace(&mut queue.records, rest);
            queue.bytes -= records
                .iter()
                .map(ConsumerRecord::size_bytes)
                .sum::<usize>();
            queue.since = (!queue.records.is_empty()).then_some(now);
            queue.repeated = None;

            Some(Range {
                partition: partition.clone(),
                start,
                end,
                records,
                id: 0,
            })
        });
        ready.collect()
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use millrace_client::wire::batch::TimestampType;

    const LINGER: Duration = Duration::from_secs(60);
    const BATCHING: Batching = Batching {
        max_records: 3,
        linger: LINGER,
        max_bytes: usize::MAX,
        repeats_ranges: true,
    };

    pub fn partition() -> TopicPartition {
        TopicPartition::new("orders", 0)
    }

    pub fn record(offset: i64) -> ConsumerRecord {
        ConsumerRecord {
            topic: partition().topic,
            partition: 0,
            offset,
            leader_epoch: 0,
            timestamp_ms: 0,
            timestamp_type: TimestampType::Create,
            key: None,
            value: None,
            headers: Default::default(),
            memory: None,
        }
    }

    fn push(buffer: &mut RangeBuffer, offset: i64, now: Instant) -> bool {
        buffer.push(record(offset), now)
    }

    /// Returns the bounds and the number of records of each range.
    fn take(buffer: &mut RangeBuffer, position: i64, now: Instant) -> Vec<(i64, i64, usize)> {
        let ranges = buffer.take_ready(&[(partition(), position)].into(), now);
        ranges
            .iter()
            .map(|range| (range.start, range.end, range.records.len()))
            .collect()
    }

    #[test]
    fn range_ends_at_its_size_its_age_or_the_memory_limit() {
        let mut buffer = RangeBuffer::new(BATCHING, BTreeMap::new());
        let now = Instant::now();
        assert!((0..4).all(|offset| push(&mut buffer, offset, now)));
        assert_eq!(take(&mut buffer, 4, now), [(0, 3, 3)]);
        assert_eq!(take(&mut buffer, 4, now), []);
        assert!(!buffer.is_drained(&partition()));
        assert_eq!(take(&mut buffer, 4, now + LINGER), [(3, 4, 1)]);
        assert!(!push(&mut buffer, 0, now));
        let mut small = RangeBuffer::new(
            Batching {
                max_bytes: 1,
                ..BATCHING
            },
            BTreeMap::new(),
        );
        assert!(push(&mut small, 0, now));
        assert_eq!(take(&mut small, 1, now), [(0, 1, 1)]);
    }

    #[test]
    fn repeated_range_keeps_its_bounds_even_after_compaction() {
        let mut buffer = RangeBuffer::new(BATCHING, [(partition(), (0, 6))].into());
        let now = Instant::now();
        assert!((1..5).all(|offset| push(&mut buffer, offset, now)));
        assert_eq!(take(&mut buffer, 5, now + LINGER), []);
        assert!(push(&mut buffer, 7, now));
        assert_eq!(take(&mut buffer, 8, now), [(0, 6, 4)]);
    }
}
