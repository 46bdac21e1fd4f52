//! Bounds the memory of one kind of state, summed over all coordinators on this broker.
//!
//! Measuring the state means walking all of it, so the budget adds the growth of each admitted
//! request to its last measurement and measures again from time to time. Requests that add nothing
//! are always admitted, so existing groups keep working at the limit.

use millrace_common::log_limiter::LogLimiter;
use millrace_common::memory_plan::MemoryHolder;
use parking_lot::Mutex;
use std::time::{Duration, Instant};

/// State can also grow without a request, when a partition is loaded or a topic gains partitions.
const MAX_MEASUREMENT_AGE: Duration = Duration::from_secs(1);

/// Limits how often rejected requests cause a measurement.
const MIN_MEASUREMENT_AGE: Duration = Duration::from_millis(100);

pub(crate) struct StateBudget {
    holder: MemoryHolder,
    limit_bytes: usize,
    estimate: Mutex<Estimate>,
    log_limiter: LogLimiter,
}

#[derive(Default)]
struct Estimate {
    bytes: usize,
    measured_at: Option<Instant>,
}

impl StateBudget {
    pub fn new(holder: MemoryHolder, limit_bytes: usize) -> StateBudget {
        StateBudget {
            holder,
            limit_bytes,
            estimate: Mutex::default(),
            log_limiter: LogLimiter::default(),
        }
    }

    /// Returns whether the state may grow by `growth_bytes`. `measure` returns its present size.
    pub fn admit(
        &self,
        growth_bytes: usize,
        now: Instant,
        measure: impl FnOnce() -> usize,
    ) -> bool {
        if growth_bytes == 0 {
            return true;
        }
        let mut estimate = self.estimate.lock();
        let fits = |estimate: &Estimate| estimate.bytes + growth_bytes <= self.limit_bytes;
        let max_age = if fits(&estimate) {
            MAX_MEASUREMENT_AGE
        } else {
            MIN_MEASUREMENT_AGE
        };
        if estimate.measured_at.is_none_or(|at| now >= at + max_age) {
            *estimate = Estimate {
                bytes: measure(),
                measured_at: Some(now),
            };
        }
        if fits(&estimate) {
            estimate.bytes += growth_bytes;
            return true;
        }
        if let Some(more) = self.log_limiter.try_acquire() {
            tracing::warn!(
                holder = self.holder.label(),
                used_bytes = estimate.bytes,
                growth_bytes,
                limit_bytes = self.limit_bytes,
                more,
                "rejecting a request that would exceed the memory for groups or transactions; \
                 remove unused ones or raise millrace.memory.bytes"
            );
        }
        false
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn growth_is_rejected_at_the_limit_until_state_is_freed() {
        let budget = StateBudget::new(MemoryHolder::GroupOffsets, 100);
        let start = Instant::now();
        assert!(budget.admit(50, start, || 30));
        assert!(!budget.admit(21, start, || unreachable!("measured too recently")));
        assert!(budget.admit(0, start, || unreachable!("nothing is added")));
        assert!(budget.admit(21, start + MIN_MEASUREMENT_AGE, || 10));
    }

    #[test]
    fn growth_without_requests_is_noticed() {
        let budget = StateBudget::new(MemoryHolder::GroupMembers, 100);
        let start = Instant::now();
        assert!(budget.admit(1, start, || 0));
        assert!(!budget.admit(1, start + MAX_MEASUREMENT_AGE, || 100));
    }
}
