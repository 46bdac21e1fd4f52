//! An average of how long something has taken in the last few seconds.

use std::time::{Duration, Instant};

/// A sample replaces the average if this much time has passed since the previous one.
const MEMORY: Duration = Duration::from_secs(2);

/// Each sample is weighted by the time since the previous one. One operation of a second thus
/// counts as much as a thousand of a millisecond, as it does for a request at a random time.
#[derive(Clone, Copy, Debug, Default)]
pub struct RecentDuration {
    average: Duration,
    sampled_at: Option<Instant>,
}

impl RecentDuration {
    /// Adds an operation that has ended at `now`. A long one counts only as [`MEMORY`], so that the
    /// average soon forgets it.
    pub fn record(&mut self, duration: Duration, now: Instant) {
        let gap = self.sampled_at.map_or(MEMORY, |at| now - at);
        let weight = gap.min(MEMORY).div_duration_f64(MEMORY);
        self.average = self.average.mul_f64(1.0 - weight) + duration.min(MEMORY).mul_f64(weight);
        self.sampled_at = Some(now);
    }

    /// Returns the average as of the latest sample, or zero without any.
    pub fn average(&self) -> Duration {
        self.average
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slow_operations_count_for_the_time_that_they_take() {
        let mut recent = RecentDuration::default();
        let mut now = Instant::now();
        let mut run = |count, ms| {
            for _ in 0..count {
                now += Duration::from_millis(ms);
                recent.record(Duration::from_millis(ms), now);
            }
            recent.average().as_millis()
        };

        let mixed = (0..10).map(|_| (run(1, 900), run(100, 1)).1).last();
        assert!(mixed > Some(700), "{mixed:?}");
        assert!(run(8_000, 1) < 20);
    }
}
