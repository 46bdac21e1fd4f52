//! Keeps one principal from pushing another principal's producers out of a partition.
//!
//! A partition forgets a producer after [`MAX_PRODUCERS`] others have written, and would then
//! append a retried batch twice. The log does not name principals, so the replicas cannot choose
//! fairly which producer to forget. Instead, the leader tracks the recent writers in the order of
//! its log. A tenant's new producer must fit in the tenant's allowance, or else displace the oldest
//! writer, and waits if that writer belongs to a principal with fewer producers. A principal that
//! is alone in a partition is therefore never delayed, and still leaves room for the next.

use crate::producers::MAX_PRODUCERS;
use crate::small_map::SmallMap;
use millrace_limits::{AllowanceRule, Holder, Holdings};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// How long a producer may retry a batch. This is the default of `delivery.timeout.ms`.
const ACTIVE_PERIOD: Duration = Duration::from_secs(120);

/// A tenant's allowance is larger than in other pools, because one principal often stands for a
/// whole fleet of producers. The first tenant gets 7,875 producers and the second 788.
const TENANT_PERCENT: usize = 90;

#[derive(Debug)]
struct LastWrite {
    producer_id: i64,
    owner: Arc<str>,
    at: Instant,
}

/// The producers that have appended a batch through this leader within [`ACTIVE_PERIOD`].
#[derive(Debug, Default)]
pub(super) struct ActiveProducers {
    /// Each producer's last write by its serial number, so the first is displaced next.
    writes: SmallMap<u64, LastWrite>,
    serial_by_producer: SmallMap<i64, u64>,
    last_serial: u64,
    counts: Holdings,
}

impl ActiveProducers {
    /// Records a write, or returns false if it must be retried later.
    pub(super) fn admit(&mut self, holder: &Holder, producer_id: i64, now: Instant) -> bool {
        self.expire(now);
        let serial = self.serial_by_producer.get(&producer_id);
        let owner = match serial.and_then(|serial| self.writes.remove(serial)) {
            Some(previous) => previous.owner,
            None => {
                if !self.make_room_for(holder) {
                    return false;
                }
                self.counts.add(holder.name(), 1);
                holder.name().clone()
            }
        };
        self.last_serial += 1;
        self.serial_by_producer
            .insert(producer_id, self.last_serial);
        let write = LastWrite {
            producer_id,
            owner,
            at: now,
        };
        self.writes.insert(self.last_serial, write);
        true
    }

    pub(super) fn expire(&mut self, now: Instant) {
        while self
            .oldest()
            .is_some_and(|write| now >= write.at + ACTIVE_PERIOD)
        {
            self.remove_oldest();
        }
        if self.writes.is_empty() {
            // Empty maps keep their memory.
            *self = ActiveProducers::default();
        }
    }

    fn make_room_for(&mut self, holder: &Holder) -> bool {
        let rule = AllowanceRule::new(TENANT_PERCENT);
        if self.counts.check(rule, MAX_PRODUCERS, holder, 1).is_ok() {
            return true;
        }
        let own_count = self.counts.held_by(holder.name());
        let has_fewer = |write: &LastWrite| self.counts.held_by(&write.owner) < own_count;
        if !holder.is_administrator() && self.oldest().is_some_and(has_fewer) {
            return false;
        }
        self.remove_oldest();
        true
    }

    fn oldest(&self) -> Option<&LastWrite> {
        self.writes.first().map(|(_, write)| write)
    }

    fn remove_oldest(&mut self) {
        let oldest = self.writes.first().map(|(serial, _)| *serial);
        if let Some(write) = oldest.and_then(|serial| self.writes.remove(&serial)) {
            self.serial_by_producer.remove(&write.producer_id);
            self.counts.subtract(&write.owner, 1);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FULL: i64 = MAX_PRODUCERS as i64;
    const ALLOWANCE: i64 = 7_875;

    #[test]
    fn flood_displaces_its_own_and_idle_producers_only() {
        let mut active = ActiveProducers::default();
        let now = Instant::now();
        let alice = Holder::tenant("alice");
        let mallory = Holder::tenant("mallory");
        assert!((1..=2 * FULL).all(|id| active.admit(&mallory, id, now)));
        assert!(active.admit(&alice, 0, now));
        assert!((1..=ALLOWANCE).all(|id| active.admit(&mallory, id, now)));
        assert!(!active.admit(&mallory, FULL, now));
        assert!(active.admit(&mallory, 1, now), "known producers continue");
        assert!(active.admit(&mallory, FULL, now + ACTIVE_PERIOD));
    }

    #[test]
    fn flood_leaves_room_for_other_tenants_behind_an_idle_producer() {
        let mut active = ActiveProducers::default();
        let now = Instant::now();
        assert!(active.admit(&Holder::tenant("alice"), 0, now));
        for id in 1..=FULL {
            active.admit(&Holder::tenant("mallory"), id, now);
        }
        assert!((1..=700).all(|id| active.admit(&Holder::tenant("bob"), FULL + id, now)));
        assert!(active.serial_by_producer.contains_key(&0));
    }
}
