//! Predicts whether a partition's records leave the disk before the shared log needs their space.
//!
//! If they do, an indexed run saves copying them. If they do not, it is cheaper to copy them early,
//! while they are in the page cache. A wrong prediction costs only disk bandwidth.

use millrace_partition::TopicConfig;
use millrace_storage::log_dir::{LogDir, LogDirOptions};
use std::collections::VecDeque;
use std::time::{Duration, Instant};

/// A record must expire within this part of the time that the log takes to fill its budget. The
/// rest allows for the intervals of retention and uploads.
const MAX_LIFETIME_PER_BUDGET: f64 = 0.75;

/// An erasure pass waits for indexed runs to expire for a third of `millrace.erase.delay.ms`.
const ERASE_DELAY_DIVISOR: u32 = 3;

/// The times at which the shared log reached certain sizes, over its largest possible budget.
pub(super) struct LogPace {
    /// The bytes written by each time, oldest first, about one segment apart.
    samples: VecDeque<(Instant, u64)>,
    segment_bytes: u64,
    max_bytes: u64,
}

impl LogPace {
    pub fn new(options: &LogDirOptions, now: Instant) -> LogPace {
        LogPace {
            samples: [(now, 0)].into(),
            segment_bytes: options.log.segment_bytes,
            max_bytes: options.max_log_budget_bytes,
        }
    }

    pub fn record(&mut self, now: Instant, written: u64) {
        if self
            .samples
            .back()
            .is_none_or(|(_, before)| written - before >= self.segment_bytes)
        {
            self.samples.push_back((now, written));
            while self
                .samples
                .get(1)
                .is_some_and(|(_, before)| written - before >= self.max_bytes)
            {
                self.samples.pop_front();
            }
        }
    }

    /// Returns how long the newest `bytes` took to write, or would take at the rate so far.
    fn time_for(&self, bytes: u64, now: Instant) -> Duration {
        let written = self.samples.back().map_or(0, |(_, written)| *written);
        let older = self
            .samples
            .partition_point(|(_, before)| written - before >= bytes);
        let (since, before) = self.samples[older.saturating_sub(1)];
        scale(now - since, bytes, written - before)
    }
}

/// Returns `duration` times `numerator / denominator`, or the maximum if that is out of range.
fn scale(duration: Duration, numerator: u64, denominator: u64) -> Duration {
    let seconds = duration.as_secs_f64() * numerator as f64 / denominator as f64;
    Duration::try_from_secs_f64(seconds).unwrap_or(Duration::MAX)
}

/// Selects the partitions that get indexed runs in one round.
#[derive(Debug)]
pub(super) enum ShortLivedRule {
    /// The budget has no room for indexed segments, or the cluster does not allow them yet.
    None,
    /// An administrator has set a large budget, which asks for records to stay in the log.
    All,
    Within {
        max_lifetime: Duration,
        /// How long the replayed log took to write.
        replayed_time: Duration,
    },
}

impl ShortLivedRule {
    pub fn new(
        log_dir: &LogDir,
        pace: &LogPace,
        erase_delay: Duration,
        now: Instant,
    ) -> ShortLivedRule {
        let budget = log_dir.log_budget_bytes();
        let log = &log_dir.log;
        if budget / 2 < log.bounds().budget_bytes {
            return ShortLivedRule::None;
        }
        if log_dir.options().max_log_budget_bytes < budget {
            return ShortLivedRule::All;
        }
        let usable = (budget as f64 * MAX_LIFETIME_PER_BUDGET) as u64;
        ShortLivedRule::Within {
            max_lifetime: pace
                .time_for(usable, now)
                .min(erase_delay / ERASE_DELAY_DIVISOR),
            replayed_time: pace.time_for(log.replayed_bytes(), now),
        }
    }

    /// `tail_bytes` returns the size of the partition's records in the replayed log.
    pub fn applies_to(&self, config: &TopicConfig, tail_bytes: impl FnOnce() -> u64) -> bool {
        // Log compaction reads and rewrites the runs anyway.
        if config.cleanup_policy.is_compact() {
            return false;
        }
        let (max_lifetime, replayed_time) = match self {
            ShortLivedRule::None => return false,
            ShortLivedRule::All => return true,
            ShortLivedRule::Within {
                max_lifetime,
                replayed_time,
            } => (*max_lifetime, *replayed_time),
        };
        let (max_age_ms, max_bytes) = match config.tiering {
            Some(tiering) => (tiering.local_retention_ms, tiering.local_retention_bytes),
            None => (config.retention_ms, config.retention_bytes),
        };
        let expires_by_age = |ms: i64| Duration::from_millis(ms.unsigned_abs()) <= max_lifetime;
        let expires_by_size = |bytes| scale(replayed_time, bytes, tail_bytes()) <= max_lifetime;
        config.cleanup_policy.is_delete()
            && (max_age_ms.is_some_and(expires_by_age) || max_bytes.is_some_and(expires_by_size))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use millrace_partition::config::CleanupPolicy;

    const GIB: u64 = 1 << 30;

    #[test]
    fn pace_follows_the_newest_writes_and_extrapolates_beyond_them() {
        let options = LogDirOptions {
            max_log_budget_bytes: 16 * GIB,
            ..LogDirOptions::default()
        };
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        let mut pace = LogPace::new(&options, start);
        assert_eq!(pace.time_for(GIB, at(10)), Duration::MAX);
        (1..=4).for_each(|n| pace.record(at(100 * n), n * GIB));
        assert_eq!(pace.time_for(8 * GIB, at(400)).as_secs(), 800);
        (5..=100).for_each(|n| pace.record(at(396 + n), n * GIB));
        assert_eq!(pace.time_for(8 * GIB, at(496)).as_secs(), 8);
        assert_eq!(pace.samples.len(), 17);
    }

    #[test]
    fn only_records_that_expire_in_time_are_short_lived() {
        let rule = ShortLivedRule::Within {
            max_lifetime: Duration::from_secs(600),
            replayed_time: Duration::from_secs(60),
        };
        let config = |retention_ms, retention_bytes| TopicConfig {
            retention_ms,
            retention_bytes,
            ..TopicConfig::default()
        };
        assert!(rule.applies_to(&config(Some(600_000), None), || 0));
        assert!(!rule.applies_to(&config(Some(600_001), None), || 0));
        assert!(!rule.applies_to(&config(None, None), || GIB));
        assert!(rule.applies_to(&config(None, Some(GIB)), || GIB / 8));
        assert!(!rule.applies_to(&config(None, Some(GIB)), || GIB / 16));
        assert!(!rule.applies_to(&config(None, Some(GIB)), || 0));
        let compacted = TopicConfig {
            cleanup_policy: CleanupPolicy::Compact,
            ..config(Some(1), None)
        };
        assert!(!rule.applies_to(&compacted, || GIB));
        assert!(!ShortLivedRule::All.applies_to(&compacted, || GIB));
    }
}
