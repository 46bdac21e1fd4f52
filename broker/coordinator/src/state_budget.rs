//! Bounds the memory of one kind of state, summed over all coordinators on this broker.
//!
//! A measurement locks every coordinator, so the budget adds the growth of each admitted request
//! to its last measurement and measures again from time to time. Requests that add nothing are
//! always admitted, so existing groups keep working at the limit.
//! Each principal has an allowance of the limit: see docs/design/coordinator-allowances.md.

use millrace_common::metrics::{Limit, Refusals};
use millrace_limits::{AllowanceRule, Holder, Holdings, Ledger};
use parking_lot::Mutex;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// State can also grow without a request, when a partition is loaded or a topic gains partitions.
const MAX_MEASUREMENT_AGE: Duration = Duration::from_secs(1);

/// Limits how often rejected requests cause a measurement.
const MIN_MEASUREMENT_AGE: Duration = Duration::from_millis(100);

pub(crate) struct StateBudget {
    limit: Limit,
    limit_bytes: usize,
    rule: AllowanceRule,
    estimate: Mutex<Estimate>,
    refusals: Arc<Refusals>,
}

#[derive(Default)]
struct Estimate {
    measured: Holdings,
    measured_at: Option<Instant>,
    /// The measurement, plus the growth that was admitted since.
    current: Holdings,
}

/// Adds the bytes that another pool has taken from the same memory. They reduce the room of all
/// principals alike.
pub(crate) fn with_unavailable(mut usage: Holdings, bytes: usize) -> Holdings {
    usage.add(&Arc::default(), bytes);
    usage
}

impl StateBudget {
    pub fn new(
        limit: Limit,
        limit_bytes: usize,
        rule: AllowanceRule,
        refusals: &Arc<Refusals>,
    ) -> StateBudget {
        StateBudget {
            limit,
            limit_bytes,
            rule,
            estimate: Mutex::default(),
            refusals: refusals.clone(),
        }
    }

    pub fn limit_bytes(&self) -> usize {
        self.limit_bytes
    }

    /// Returns the pool's name and a ledger with this usage, for metrics.
    pub fn report(&self, usage: Holdings) -> (&'static str, Ledger) {
        (
            self.limit.label(),
            Ledger::with_holdings(self.limit_bytes, self.rule, usage),
        )
    }

    /// Makes the next request measure the state again.
    pub fn invalidate(&self) {
        self.estimate.lock().measured_at = None;
    }

    /// Returns whether the holder's state may grow by `growth_bytes`. `measure` returns the present
    /// size of all state.
    pub fn admit(
        &self,
        holder: &Holder,
        growth_bytes: usize,
        now: Instant,
        measure: impl FnOnce() -> Holdings,
    ) -> bool {
        if growth_bytes == 0 {
            return true;
        }

        let mut estimate = self.estimate.lock();
        let check =
            |usage: &Holdings| usage.check(self.rule, self.limit_bytes, holder, growth_bytes);
        // A measurement delays all callers, so a tenant that was measured at its limit causes only
        // the periodic one.
        let may_fit = holder.is_administrator() || check(&estimate.measured).is_ok();
        let max_age = if may_fit && check(&estimate.current).is_err() {
            MIN_MEASUREMENT_AGE
        } else {
            MAX_MEASUREMENT_AGE
        };
        if estimate.measured_at.is_none_or(|at| now >= at + max_age) {
            let measured = measure();
            *estimate = Estimate {
                current: measured.clone(),
                measured,
                measured_at: Some(now),
            };
        }

        let Err(exceeded) = check(&estimate.current) else {
            estimate.current.add(holder.name(), growth_bytes);
            return true;
        };

        self.refusals.record(self.limit, holder, exceeded);
        false
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn used(bytes: usize) -> Holdings {
        with_unavailable(Holdings::default(), bytes)
    }

    fn budget(limit_bytes: usize) -> (StateBudget, Holder, Instant) {
        let budget = StateBudget::new(
            Limit::GroupOffsets,
            limit_bytes,
            AllowanceRule::DEFAULT,
            &Arc::default(),
        );
        (budget, Holder::administrator("admin"), Instant::now())
    }

    #[test]
    fn growth_is_rejected_at_the_limit_until_state_is_freed() {
        let (budget, admin, start) = budget(100);
        assert!(budget.admit(&admin, 50, start, || used(30)));
        assert!(!budget.admit(&admin, 21, start, || unreachable!("measured too recently")));
        assert!(budget.admit(&admin, 0, start, || unreachable!("nothing is added")));
        assert!(budget.admit(&admin, 21, start + MIN_MEASUREMENT_AGE, || used(10)));
    }

    #[test]
    fn growth_without_requests_is_noticed() {
        let (budget, admin, start) = budget(100);
        assert!(budget.admit(&admin, 1, start, || used(0)));
        assert!(!budget.admit(&admin, 1, start + MAX_MEASUREMENT_AGE, || used(100)));
    }

    #[test]
    fn tenant_at_its_limit_leaves_room_and_causes_no_early_measurement() {
        let (budget, admin, start) = budget(800);
        let mallory = Holder::tenant("mallory");
        let mut usage = Holdings::default();
        usage.add(mallory.name(), 350);
        assert!(!budget.admit(&mallory, 1, start, || usage));
        let admit = |holder: &Holder, bytes| {
            budget.admit(
                holder,
                bytes,
                start + MIN_MEASUREMENT_AGE,
                || unreachable!(),
            )
        };
        assert!(!admit(&mallory, 1));
        assert!(admit(&Holder::tenant("alice"), 175));
        assert!(admit(&admin, 275));
    }
}
