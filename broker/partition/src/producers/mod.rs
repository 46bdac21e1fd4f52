//! The producer states of a partition, and their open transactions.
//!
//! A replica forgets producers in the order of their last writes: when they [expire](idle), when
//! its broker has too many, and beyond [`MAX_PRODUCERS`]. The leader admits only as many
//! [active] producers as these limits have room for, so no producer is forgotten while it retries
//! a batch with the default timeouts.
//!
//! Replicas may forget producers at different times, and a change of these rules needs no feature
//! level. No offset or aborted transaction depends on a forgotten producer, because a producer with
//! an open transaction is never forgotten.

pub mod active;
mod encoding;
pub(crate) mod idle;
#[cfg(test)]
mod tests;

use super::producer::{EndMarker, Producer, ProducerBatch};
use super::small_map::SmallMap;
use millrace_common::ids::Offset;

/// The most producers without an open transaction that a partition remembers. Their encoding must
/// fit in the message that carries a snapshot to another broker. Coordinators limit the number of
/// open transactions.
pub const MAX_PRODUCERS: usize = 100_000;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ProducerStates {
    by_id: SmallMap<i64, Producer>,
    /// The producers without an open transaction, by their last offset.
    closed: SmallMap<Offset, i64>,
    /// The producers with an open transaction, by its first offset.
    open: SmallMap<Offset, i64>,
    /// Every forgotten producer has its last offset below this, and no producer in `closed` has.
    forgotten_below: Offset,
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

    /// Counts the producers without an open transaction that have written at or above `offset`.
    pub fn count_written_since(&self, offset: Offset) -> usize {
        self.closed.iter_from(&offset).count()
    }

    /// Updates the state for an appended batch.
    pub fn record(&mut self, batch: &ProducerBatch) {
        self.update(batch.producer_id, |producer| producer.record(batch));
    }

    /// Updates the state for an appended marker. Returns the first offset of the transaction it
    /// ended.
    pub fn end_transaction(&mut self, marker: &EndMarker) -> Option<Offset> {
        self.update(marker.producer_id, |producer| {
            producer.end_transaction(marker)
        })
    }

    /// Forgets the producers that last wrote below `offset`, oldest first, until only `keep`
    /// without an open transaction remain. Returns how many were forgotten.
    pub fn forget(&mut self, offset: Offset, keep: usize) -> usize {
        let before = self.len();
        while self.closed.len() > keep
            && let Some((&last_offset, &producer_id)) = self.closed.first()
            && last_offset < offset
        {
            self.closed.remove(&last_offset);
            self.by_id.remove(&producer_id);
            self.forgotten_below = last_offset + 1;
        }
        before - self.len()
    }

    /// Forgets all producers, even those with an open transaction.
    pub fn clear(&mut self) {
        let end = self.last_offset().map_or(Offset(0), |offset| offset + 1);
        *self = ProducerStates {
            forgotten_below: self.forgotten_below.max(end),
            ..ProducerStates::default()
        };
    }

    fn update<T>(&mut self, producer_id: i64, change: impl FnOnce(&mut Producer) -> T) -> T {
        let Some(producer) = self.by_id.get_mut(&producer_id) else {
            let mut producer = Producer::unknown();
            let result = change(&mut producer);
            self.insert(producer_id, producer);
            return result;
        };

        match producer.transaction_start {
            Some(start) => self.open.remove(&start),
            None => self.closed.remove(&producer.last_offset),
        };
        let result = change(producer);
        match producer.transaction_start {
            Some(start) => self.open.insert(start, producer_id),
            None => self.closed.insert(producer.last_offset, producer_id),
        }
        result
    }

    fn insert(&mut self, producer_id: i64, producer: Producer) {
        match producer.transaction_start {
            Some(start) => self.open.insert(start, producer_id),
            None => self.closed.insert(producer.last_offset, producer_id),
        }
        self.by_id.insert(producer_id, producer);
    }
}
