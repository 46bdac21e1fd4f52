//! The recent history of a shared log's writes, from which sealing predicts the near future.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

/// The share that is written twice covers at least this time and this many bytes, since a round
/// seals much at once.
const SHARE_MIN_TIME: Duration = Duration::from_mins(10);
const SHARE_MIN_BYTES: u64 = 4 << 30;

/// The totals of a log directory at one time.
#[derive(Clone, Copy, Debug)]
pub(super) struct PaceSample {
    pub at: Instant,
    pub written_bytes: u64,
    pub sealed_bytes: u64,
}

pub(super) struct LogPace {
    /// Oldest first, and never empty.
    samples: VecDeque<PaceSample>,
    /// The time that the samples cover.
    history: Duration,
}

impl LogPace {
    pub fn new(first: PaceSample, history: Duration) -> LogPace {
        LogPace {
            samples: [first].into(),
            history,
        }
    }

    pub fn record(&mut self, sample: PaceSample) {
        self.samples.push_back(sample);
        while sample.at - self.samples[1].at > self.history {
            self.samples.pop_front();
        }
    }

    /// Returns the bytes that were written in the `duration` before `now`, or would have been at
    /// the rate so far.
    pub fn bytes_in(&self, duration: Duration, now: PaceSample) -> u64 {
        let since = self.newest_where(|sample| now.at - sample.at >= duration);
        let bytes = now.written_bytes - since.written_bytes;
        (bytes as f64 * duration.div_duration_f64(now.at - since.at)) as u64
    }

    /// Returns the bytes that were recently sealed for each byte written. That is unknown until the
    /// writes exceed `replayed_bytes`, because no round needs to seal any of them before.
    pub fn share_written_twice(&self, now: PaceSample, replayed_bytes: u64) -> Option<f64> {
        let written_since = |sample: &PaceSample| now.written_bytes - sample.written_bytes;
        let since = self.newest_where(|sample| {
            now.at - sample.at >= SHARE_MIN_TIME && written_since(sample) >= SHARE_MIN_BYTES
        });

        let sealed = (now.sealed_bytes - since.sealed_bytes) as f64;
        let written = written_since(&since);
        (written > replayed_bytes).then(|| (sealed / written as f64).min(1.0))
    }

    /// Returns the newest sample that is old enough, or else the oldest.
    fn newest_where(&self, is_old_enough: impl Fn(&PaceSample) -> bool) -> PaceSample {
        let count = self.samples.partition_point(is_old_enough);
        self.samples[count.saturating_sub(1)]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const GIB: u64 = 1 << 30;

    fn sample(start: Instant, seconds: u64, written_gib: u64, sealed_gib: u64) -> PaceSample {
        PaceSample {
            at: start + Duration::from_secs(seconds),
            written_bytes: written_gib * GIB,
            sealed_bytes: sealed_gib * GIB,
        }
    }

    #[test]
    fn pace_follows_the_newest_writes_and_extrapolates_beyond_them() {
        let start = Instant::now();
        let at = |seconds, gib| sample(start, seconds, gib, 0);
        let mut pace = LogPace::new(at(0, 0), Duration::from_secs(16));
        assert_eq!(pace.bytes_in(Duration::from_secs(8), at(0, 0)), 0);
        assert_eq!(pace.bytes_in(Duration::from_secs(800), at(400, 4)), 8 * GIB);

        (4..=100).for_each(|gib| pace.record(at(396 + gib, gib)));
        assert_eq!(pace.bytes_in(Duration::from_secs(8), at(496, 100)), 8 * GIB);
        assert_eq!(pace.samples.len(), 18);
    }

    #[test]
    fn share_written_twice_covers_only_recent_writes() {
        let start = Instant::now();
        let mut pace = LogPace::new(sample(start, 0, 0, 0), Duration::from_hours(2));
        assert_eq!(pace.share_written_twice(sample(start, 9, 1, 0), GIB), None);

        pace.record(sample(start, 600, 8, 8));
        assert_eq!(
            pace.share_written_twice(sample(start, 600, 8, 8), GIB),
            Some(1.0)
        );
        assert_eq!(
            pace.share_written_twice(sample(start, 1200, 16, 10), GIB),
            Some(0.25)
        );
    }
}
