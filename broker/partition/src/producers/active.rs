//! Limits the producers that write at the same time, so that no replica has to forget one of them.
//!
//! A forgotten producer's retry would be appended twice. Replicas therefore make room by forgetting
//! only idle producers, and the leader rejects a further producer while too many are *active*:
//! they have written to the partition in the current period of [`ACTIVE_PERIOD`], or in the one
//! before. An active producer is never rejected, and neither is the retry of an appended batch.
//!
//! Each principal has an allowance of one partition's active producers, and of those in all the
//! partitions that a broker leads. The leader keeps only counts. A producer's last offset shows
//! whether it has been counted already.

use super::MAX_PRODUCERS;
use crate::producer::{Producer, ProducerBatch};
use millrace_common::ids::Offset;
use millrace_common::metrics::{Limit, Refusals};
use millrace_limits::{AllowanceExceeded, AllowanceRule, Holder, Holdings, Ledger};
use parking_lot::Mutex;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// How long a producer may retry a batch. This is librdkafka's default `delivery.timeout.ms`, and
/// Java's is shorter.
pub const ACTIVE_PERIOD: Duration = Duration::from_secs(300);

/// The active producers in all partitions that a broker leads. A producer counts once for each.
#[derive(Debug)]
pub struct ActiveProducers {
    capacity: usize,
    rule: AllowanceRule,
    started_at: Instant,
    counts: Mutex<ActiveCounts>,
    refusals: Arc<Refusals>,
}

/// The active producers of one partition, since this replica became its leader.
#[derive(Debug, Default)]
pub(crate) struct PartitionProducers {
    counts: ActiveCounts,
    /// The first offsets that were written in the current and in the previous period.
    current_start: Offset,
    previous_start: Offset,
    last_counted_at: Option<Instant>,
}

/// The number of producers of each principal.
#[derive(Debug, Default)]
struct ActiveCounts {
    /// The number of the current period.
    period: u64,
    /// The producers that have written in the current period.
    current: Holdings,
    /// Those, and the producers that have written in the previous period.
    active: Holdings,
}

impl ActiveCounts {
    fn advance_to(&mut self, period: u64) {
        if period <= self.period {
            return;
        }
        self.active = std::mem::take(&mut self.current);
        if period > self.period + 1 {
            self.active = Holdings::default();
        }
        self.period = period;
    }

    /// Counts a producer's first write in the current period.
    fn add(&mut self, holder: &Holder, was_active: bool) {
        self.current.add(holder.name(), 1);
        if !was_active {
            self.active.add(holder.name(), 1);
        }
    }
}

impl ActiveProducers {
    pub fn new(capacity: usize, rule: AllowanceRule, refusals: Arc<Refusals>) -> ActiveProducers {
        ActiveProducers {
            capacity,
            rule,
            started_at: Instant::now(),
            counts: Mutex::default(),
            refusals,
        }
    }

    /// Returns the active producers of each principal, for metrics.
    pub fn ledger(&self) -> Ledger {
        let mut counts = self.counts.lock();
        counts.advance_to(self.period_at(Instant::now()));
        Ledger::with_holdings(self.capacity, self.rule, counts.active.clone())
    }

    /// Counts the producer of `batch` as active, or returns false if the batch must be retried
    /// later. `producer` is its state before that batch.
    pub(crate) fn admit(
        &self,
        partition: &mut PartitionProducers,
        holder: &Holder,
        producer: &Producer,
        batch: &ProducerBatch,
        now: Instant,
    ) -> bool {
        let period = self.period_at(now);
        partition.advance_to(period, batch.base_offset, now);
        if producer.last_offset >= partition.current_start {
            return true;
        }

        let mut counts = self.counts.lock();
        counts.advance_to(period);
        let was_active = producer.last_offset >= partition.previous_start;
        if !was_active
            && let Err((limit, exceeded)) = self.check(&counts, &partition.counts, holder)
        {
            drop(counts);
            self.refusals.record(limit, holder, exceeded);
            return false;
        }

        counts.add(holder, was_active);
        partition.counts.add(holder, was_active);
        true
    }

    fn check(
        &self,
        broker: &ActiveCounts,
        partition: &ActiveCounts,
        holder: &Holder,
    ) -> Result<(), (Limit, AllowanceExceeded)> {
        partition
            .active
            .check(AllowanceRule::FLEET, MAX_PRODUCERS, holder, 1)
            .map_err(|exceeded| (Limit::PartitionProducers, exceeded))?;
        broker
            .active
            .check(self.rule, self.capacity, holder, 1)
            .map_err(|exceeded| (Limit::ActiveProducers, exceeded))
    }

    fn period_at(&self, now: Instant) -> u64 {
        now.saturating_duration_since(self.started_at).as_secs() / ACTIVE_PERIOD.as_secs()
    }
}

impl PartitionProducers {
    /// Returns the active producers of each principal as of the last write, for metrics.
    pub fn ledger(&self) -> Ledger {
        let active = self.counts.active.clone();
        Ledger::with_holdings(MAX_PRODUCERS, AllowanceRule::FLEET, active)
    }

    /// Returns the number of active producers. It frees the counts if they are all outdated.
    pub fn count(&mut self, now: Instant) -> usize {
        let is_outdated = |at: Instant| now >= at + 2 * ACTIVE_PERIOD;
        if self.last_counted_at.is_some_and(is_outdated) {
            *self = PartitionProducers::default();
        }
        self.counts.active.total()
    }

    fn advance_to(&mut self, period: u64, log_end: Offset, now: Instant) {
        let is_first = self.last_counted_at.replace(now).is_none();
        if !is_first && period <= self.counts.period {
            return;
        }

        let follows = !is_first && period == self.counts.period + 1;
        self.previous_start = if follows { self.current_start } else { log_end };
        self.current_start = log_end;
        self.counts.advance_to(period);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::producers::ProducerStates;

    /// A leader of one partition, on a broker that has room for 800 active producers.
    struct Leader {
        broker: ActiveProducers,
        partition: PartitionProducers,
        states: ProducerStates,
        log_end: Offset,
        now: Instant,
    }

    impl Leader {
        fn new() -> Leader {
            Leader {
                broker: ActiveProducers::new(800, AllowanceRule::DEFAULT, Arc::default()),
                partition: PartitionProducers::default(),
                states: ProducerStates::default(),
                log_end: Offset(0),
                now: Instant::now(),
            }
        }

        /// Writes one batch for each producer, and returns how many were admitted.
        fn write(&mut self, tenant: &str, producer_ids: std::ops::Range<i64>) -> usize {
            let holder = Holder::tenant(tenant);
            let admitted = producer_ids.filter(|id| {
                let batch = crate::producers::tests::batch(*id, self.log_end.0, false);
                let producer = self.states.get(*id).cloned();
                let producer = producer.unwrap_or_else(Producer::unknown);

                let partition = &mut self.partition;
                let is_admitted = self
                    .broker
                    .admit(partition, &holder, &producer, &batch, self.now);
                if is_admitted {
                    self.states.record(&batch);
                    self.log_end = self.log_end + 1;
                }
                is_admitted
            });
            admitted.count()
        }
    }

    #[test]
    fn flood_is_rejected_and_leaves_room_for_other_tenants() {
        let mut leader = Leader::new();
        assert_eq!(leader.write("mallory", 0..1000), 350);
        assert_eq!(leader.write("alice", 1000..2000), 175);
        assert_eq!(leader.write("mallory", 0..350), 350, "active producers");
        assert_eq!(leader.broker.refusals.count(Limit::ActiveProducers), 1475);
    }

    #[test]
    fn producer_counts_once_while_it_keeps_writing() {
        let mut leader = Leader::new();
        for _ in 0..4 {
            leader.write("alice", 0..300);
            leader.write("alice", 0..300);
            assert_eq!(leader.partition.count(leader.now), 300);
            leader.now += ACTIVE_PERIOD;
        }
        assert_eq!(leader.write("alice", 300..1000), 50);
    }

    #[test]
    fn producer_is_active_for_at_least_one_period() {
        let mut leader = Leader::new();
        assert_eq!(leader.write("alice", 0..350), 350);

        leader.now += ACTIVE_PERIOD;
        assert_eq!(leader.write("alice", 1000..2000), 0);
        leader.now += ACTIVE_PERIOD;
        assert_eq!(leader.write("alice", 1000..2000), 350);
    }

    #[test]
    fn waking_idle_producers_does_not_exceed_the_allowance() {
        let mut leader = Leader::new();
        leader.write("mallory", 0..350);
        leader.now += 2 * ACTIVE_PERIOD;
        leader.write("mallory", 350..700);

        assert_eq!(leader.write("mallory", 0..350), 0);
        assert_eq!(leader.write("alice", 1000..2000), 175);
    }
}
