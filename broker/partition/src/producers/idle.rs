//! Tells how long a partition's producers have been idle, by this replica's clock.
//!
//! Kafka uses the batch timestamps instead. With those, a producer that copies old records would
//! expire at every check, and its duplicates would be accepted.

use super::ProducerStates;
use millrace_common::ids::Offset;

/// Beyond this many observations, those that are closest in time are merged, which only makes
/// their producers seem younger.
const MAX_OBSERVATIONS: usize = 256;

/// At `at_ms`, the partition had been written up to `end`.
#[derive(Clone, Copy, Debug)]
struct Observation {
    at_ms: i64,
    end: Offset,
}

/// A few times at which the end of the log was observed. They date each producer by its last
/// offset, so that no producer needs a time of its own.
#[derive(Clone, Debug, Default)]
pub(crate) struct IdleProducers {
    /// Ascending by `end`. Each is the first observation of at least one producer's last write.
    observations: Vec<Observation>,
}

impl IdleProducers {
    /// Returns the offset below which every write is at least `idle_ms` old. A write counts from
    /// the first call after it, so this must be called periodically.
    pub fn idle_below(&mut self, producers: &ProducerStates, now_ms: i64, idle_ms: i64) -> Offset {
        self.observe(producers, now_ms);

        let is_old = |seen: &&Observation| now_ms.saturating_sub(seen.at_ms) >= idle_ms;
        let newest_old = self.observations.iter().take_while(is_old).last();
        newest_old.map_or(Offset(0), |seen| seen.end)
    }

    fn observe(&mut self, producers: &ProducerStates, at_ms: i64) {
        if let Some((last_offset, _)) = producers.closed.iter().next_back() {
            let end = *last_offset + 1;
            self.observations.push(Observation { at_ms, end });
        }

        // Drop the observations whose producers have all written again, or are forgotten.
        let mut start = Offset(0);
        self.observations.retain(|seen| {
            let oldest = producers.closed.iter_from(&start).next();
            start = start.max(seen.end);
            oldest.is_some_and(|(last_offset, _)| *last_offset < seen.end)
        });

        if self.observations.len() > MAX_OBSERVATIONS {
            let seen = &self.observations;
            let gap_ms = |index: &usize| seen[index + 1].at_ms - seen[index - 1].at_ms;
            let densest = (1..MAX_OBSERVATIONS).min_by_key(gap_ms).unwrap_or(1);
            self.observations.remove(densest);
        }
        self.observations.shrink_to_fit();
    }
}
