//! The producer states of a partition, their open transactions, and the expiration of idle
//! producers.

use super::codec::{DecodeError, Reader, encoded_count};
use super::producer::{EndMarker, MAX_RECENT_BATCHES, Producer, ProducerBatch, RecentBatch};
use super::small_map::SmallMap;
use bytes::{BufMut, BytesMut};
use millrace_common::ids::Offset;
use std::collections::VecDeque;

/// The maximum number of producers tracked per partition. Beyond it, the producer that has been
/// idle longest is evicted as if it had expired. Producers with an open transaction are never
/// evicted, because the last stable offset depends on them. They do not count either, so that they
/// leave room for the other producers. Their coordinators limit their number.
///
/// Like [expiration](IdleProducers), eviction may differ between replicas, so a change of this rule
/// needs no feature level. No offset or aborted transaction depends on an evicted producer.
pub const MAX_PRODUCERS: usize = 10_000;

const VERSION: u8 = 1;
const PRODUCER_LEN: usize = 8 + 2 + 4 + 8 + 8 + 8 + 1;
/// `transaction_start` of a producer without an open transaction.
const NO_TRANSACTION: i64 = -1;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ProducerStates {
    by_id: SmallMap<i64, Producer>,
    /// Producer ids by whether they have an open transaction, and then by last written offset.
    eviction_order: SmallMap<(bool, Offset), i64>,
    /// Open transactions by their first offset.
    open: SmallMap<Offset, i64>,
}

impl ProducerStates {
    pub fn get(&self, producer_id: i64) -> Option<&Producer> {
        self.by_id.get(&producer_id)
    }

    pub fn len(&self) -> usize {
        self.by_id.len()
    }

    pub fn is_empty(&self) -> bool {
        self.by_id.is_empty()
    }

    pub fn iter(&self) -> impl Iterator<Item = (i64, &Producer)> {
        self.by_id.iter().map(|(id, producer)| (*id, producer))
    }

    /// Returns the first offset of the oldest open transaction.
    pub fn first_unstable(&self) -> Option<Offset> {
        self.open.first().map(|(offset, _)| *offset)
    }

    /// Returns the producers that have an open transaction.
    pub fn in_transaction(&self) -> impl Iterator<Item = i64> {
        self.open.iter().map(|(_, producer_id)| *producer_id)
    }

    /// Returns the last offset written by any tracked producer.
    pub fn last_offset(&self) -> Option<Offset> {
        self.iter().map(|(_, producer)| producer.last_offset).max()
    }

    /// Updates the state for an appended batch.
    pub fn record(&mut self, batch: &ProducerBatch) {
        let mut producer = self.take(batch.producer_id);
        producer.record(batch);
        self.put(batch.producer_id, producer);
        self.evict_beyond(MAX_PRODUCERS + self.open.len());
    }

    /// Updates the state for an appended marker. Returns the first offset of the transaction it
    /// ended.
    pub fn end_transaction(&mut self, marker: &EndMarker) -> Option<Offset> {
        let mut producer = self.take(marker.producer_id);
        let started = producer.end_transaction(marker);
        self.put(marker.producer_id, producer);
        self.evict_beyond(MAX_PRODUCERS + self.open.len());
        started
    }

    pub fn remove(&mut self, producer_id: i64) {
        self.take(producer_id);
    }

    fn take(&mut self, producer_id: i64) -> Producer {
        let Some(producer) = self.by_id.remove(&producer_id) else {
            return Producer::unknown();
        };
        self.eviction_order.remove(&eviction_key(&producer));
        if let Some(start) = producer.transaction_start {
            self.open.remove(&start);
        }
        producer
    }

    fn put(&mut self, producer_id: i64, producer: Producer) {
        self.eviction_order
            .insert(eviction_key(&producer), producer_id);
        if let Some(start) = producer.transaction_start {
            self.open.insert(start, producer_id);
        }
        self.by_id.insert(producer_id, producer);
    }

    fn evict_beyond(&mut self, limit: usize) {
        while self.by_id.len() > limit {
            let Some((&(false, _), &producer_id)) = self.eviction_order.first() else {
                return;
            };
            self.remove(producer_id);
        }
    }

    pub(super) fn encode(&self, out: &mut BytesMut) {
        out.put_u8(VERSION);
        out.put_u32(encoded_count(self.by_id.len()));
        for (producer_id, producer) in self.by_id.iter() {
            out.put_i64(*producer_id);
            out.put_i16(producer.epoch);
            out.put_i32(producer.coordinator_epoch);
            out.put_i64(producer.last_timestamp_ms);
            out.put_i64(producer.transaction_start.map_or(NO_TRANSACTION, |o| o.0));
            out.put_i64(producer.last_offset.0);
            out.put_u8(
                u8::try_from(producer.recent.len())
                    .expect("a producer has at most five recent batches"),
            );
            for recent in &producer.recent {
                out.put_i32(recent.first_sequence);
                out.put_i32(recent.last_sequence);
                out.put_i64(recent.base_offset.0);
                out.put_i64(recent.last_offset.0);
                out.put_i64(recent.timestamp_ms);
            }
        }
    }

    pub(super) fn decode(reader: &mut Reader<'_>) -> Result<ProducerStates, DecodeError> {
        reader.version("producers", VERSION)?;
        let count = reader.count("number of producers", PRODUCER_LEN)?;
        let mut producers = ProducerStates::default();

        for _ in 0..count {
            let producer_id = reader.i64("producer id")?;
            let producer = Producer {
                epoch: reader.i16("producer epoch")?,
                coordinator_epoch: reader.i32("coordinator epoch")?,
                last_timestamp_ms: reader.i64("last timestamp of a producer")?,
                transaction_start: match reader.i64("first offset of a transaction")? {
                    NO_TRANSACTION => None,
                    start => Some(Offset(start)),
                },
                last_offset: Offset(reader.i64("last offset of a producer")?),
                recent: decode_recent(reader)?,
            };

            if producers
                .by_id
                .iter()
                .next_back()
                .is_some_and(|(last, _)| *last >= producer_id)
            {
                return Err(reader.invalid(
                    "producer id",
                    producer_id,
                    "producer ids must be in ascending order",
                ));
            }
            let keys = [false, true].map(|is_open| (is_open, producer.last_offset));
            if keys
                .iter()
                .any(|key| producers.eviction_order.contains_key(key))
            {
                return Err(reader.invalid(
                    "last offset of a producer",
                    producer.last_offset.0,
                    "another producer has the same last offset",
                ));
            }
            if let Some(start) = producer.transaction_start
                && (start.0 < 0 || producers.open.contains_key(&start))
            {
                return Err(reader.invalid(
                    "first offset of a transaction",
                    start.0,
                    "must not be negative or shared with another transaction",
                ));
            }

            producers.put(producer_id, producer);
        }
        Ok(producers)
    }
}

fn eviction_key(producer: &Producer) -> (bool, Offset) {
    (producer.transaction_start.is_some(), producer.last_offset)
}

fn decode_recent(reader: &mut Reader<'_>) -> Result<VecDeque<RecentBatch>, DecodeError> {
    let count = usize::from(reader.u8("number of recent batches")?);
    if count > MAX_RECENT_BATCHES {
        return Err(reader.invalid(
            "number of recent batches",
            count as i64,
            "must be at most 5",
        ));
    }
    let mut recent = VecDeque::with_capacity(count);
    for _ in 0..count {
        recent.push_back(RecentBatch {
            first_sequence: reader.i32("first sequence")?,
            last_sequence: reader.i32("last sequence")?,
            base_offset: Offset(reader.i64("base offset of a recent batch")?),
            last_offset: Offset(reader.i64("last offset of a recent batch")?),
            timestamp_ms: reader.i64("timestamp of a recent batch")?,
        });
    }
    Ok(recent)
}

/// Finds producers that have been idle for `producer.id.expiration.ms` by this replica's clock.
///
/// Expiration is not replicated. Replicas may expire a producer at different times, because `apply`
/// does not depend on whether a producer is tracked (see [`Producer`]). Kafka uses the batch
/// timestamps instead. With those, a producer that copies old records would expire at every check,
/// and its duplicates would be accepted.
#[derive(Clone, Debug, Default)]
pub struct IdleProducers {
    /// Each producer's last offset, and the local time at which that offset was first observed.
    since: SmallMap<i64, (Offset, i64)>,
}

impl IdleProducers {
    /// Returns the producers that have expired. Must be called periodically.
    pub fn expired(
        &mut self,
        producers: &ProducerStates,
        now_ms: i64,
        expiration_ms: i64,
    ) -> Vec<i64> {
        let mut expired = Vec::new();
        let mut since = SmallMap::default();
        for (id, producer) in producers.iter() {
            match self.since.get(&id) {
                Some((last_offset, idle_since_ms)) if *last_offset == producer.last_offset => {
                    let idle_ms = now_ms.saturating_sub(*idle_since_ms);
                    if idle_ms >= expiration_ms && producer.transaction_start.is_none() {
                        expired.push(id);
                    } else {
                        since.insert(id, (*last_offset, *idle_since_ms));
                    }
                }
                _ => {
                    since.insert(id, (producer.last_offset, now_ms));
                }
            }
        }
        self.since = since;
        expired
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use proptest::prelude::*;

    fn batch(producer_id: i64, offset: i64, is_transactional: bool) -> ProducerBatch {
        ProducerBatch {
            producer_id,
            epoch: 0,
            first_sequence: 0,
            base_offset: Offset(offset),
            last_offset: Offset(offset),
            timestamp_ms: 0,
            is_transactional,
        }
    }

    fn marker(producer_id: i64, offset: i64) -> EndMarker {
        EndMarker {
            producer_id,
            epoch: 0,
            coordinator_epoch: 0,
            is_commit: true,
            offset: Offset(offset),
            timestamp_ms: 0,
        }
    }

    #[test]
    fn the_first_open_transaction_is_unstable_until_it_ends() {
        let mut producers = ProducerStates::default();
        producers.record(&batch(1, 0, false));
        assert_eq!(producers.first_unstable(), None);
        producers.record(&batch(2, 1, true));
        producers.record(&batch(3, 2, true));
        producers.record(&batch(2, 3, true));
        assert_eq!(producers.first_unstable(), Some(Offset(1)));
        assert_eq!(producers.end_transaction(&marker(2, 4)), Some(Offset(1)));
        assert_eq!(producers.first_unstable(), Some(Offset(2)));
        assert_eq!(producers.end_transaction(&marker(3, 5)), Some(Offset(2)));
        assert_eq!(producers.first_unstable(), None);
    }

    #[test]
    fn longest_idle_producer_without_a_transaction_is_evicted() {
        let mut producers = ProducerStates::default();
        producers.record(&batch(1, 0, true));
        producers.record(&batch(2, 1, false));
        producers.record(&batch(3, 2, false));
        producers.record(&batch(2, 3, false));
        producers.evict_beyond(2);
        let left: Vec<i64> = producers.iter().map(|(id, _)| id).collect();
        assert_eq!(left, [1, 2]);
        producers.evict_beyond(0);
        let left: Vec<i64> = producers.iter().map(|(id, _)| id).collect();
        assert_eq!(
            left,
            [1],
            "a producer with an open transaction is never evicted"
        );
    }

    #[test]
    fn idle_producer_expires() {
        let mut producers = ProducerStates::default();
        let mut idle = IdleProducers::default();
        producers.record(&batch(1, 0, false));
        producers.record(&batch(2, 1, false));
        producers.record(&batch(3, 2, true));
        assert!(idle.expired(&producers, 1_000, 100).is_empty());
        producers.record(&batch(2, 3, false));
        assert!(idle.expired(&producers, 1_099, 100).is_empty());
        assert_eq!(idle.expired(&producers, 1_100, 100), [1]);
        producers.remove(1);
        assert_eq!(idle.expired(&producers, 9_000, 100), [2]);
    }

    proptest! {
        #[test]
        fn replicas_with_different_eviction_rules_agree_on_transactions(
            steps in prop::collection::vec((0i64..8, any::<bool>(), any::<bool>()), 0..100),
        ) {
            let mut older = ProducerStates::default();
            let mut newer = ProducerStates::default();
            for (offset, (id, is_marker, is_transactional)) in (0..).zip(steps) {
                if is_marker {
                    let marker = marker(id, offset);
                    prop_assert_eq!(older.end_transaction(&marker), newer.end_transaction(&marker));
                } else {
                    older.record(&batch(id, offset, is_transactional));
                    newer.record(&batch(id, offset, is_transactional));
                }
                older.evict_beyond(3);
                newer.evict_beyond(3 + newer.open.len());
                prop_assert_eq!(&older.open, &newer.open);
                prop_assert!(older.iter().all(|(id, _)| newer.get(id).is_some()));
            }
        }

        #[test]
        fn encoding_round_trips(steps in prop::collection::vec((0i64..6, any::<bool>(), any::<bool>()), 0..60)) {
            let mut before = ProducerStates::default();
            for (offset, (id, is_marker, is_transactional)) in steps.into_iter().enumerate() {
                if is_marker {
                    before.end_transaction(&marker(id, offset as i64));
                } else {
                    before.record(&batch(id, offset as i64, is_transactional));
                }
            }
            let mut bytes = BytesMut::new();
            before.encode(&mut bytes);
            prop_assert_eq!(ProducerStates::decode(&mut Reader::new(&bytes)).unwrap(), before);
        }

        #[test]
        fn decoding_arbitrary_bytes_never_panics(bytes in prop::collection::vec(any::<u8>(), 0..200)) {
            let _ = ProducerStates::decode(&mut Reader::new(&bytes));
        }
    }
}
