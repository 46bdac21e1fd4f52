//! Paces the expensive requests of a principal that exceeds its request quota.
//!
//! One request starts in each throttle time, as it would on one muted connection. Further requests
//! pass while the paced requests alone stay within the quota. Otherwise a user's busy producers
//! would make the cheap requests of its other clients time out.

use super::meters::Meter;
use super::rate::QuotaWindows;
use std::sync::Arc;
use std::time::Duration;

/// Whether a client may start expensive work.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Pacing {
    WithinQuota,
    /// The quota is exceeded, but this is the first request of a throttle time.
    Admitted,
    /// The quota is exceeded, but paced requests have been cheap, so this one may take a turn.
    WithinAllowance,
    /// The request must try again after this time.
    Wait(Duration),
}

/// A fair lock that a request holds while it waits for a pacer, so that requests pass in order.
pub type PacingQueue = Arc<tokio::sync::Mutex<()>>;

#[derive(Debug, Default)]
pub(crate) struct Pacer {
    pub queue: PacingQueue,
    /// The end of the current throttle time.
    paced_until_ms: u64,
    /// The usage that paced requests may still cause in this throttle time. A debt is negative.
    allowance: f64,
}

impl Pacer {
    /// Decides on a request of a client that exceeds `limit` and is throttled for `throttle_ms`.
    pub fn pace(
        &mut self,
        windows: QuotaWindows,
        limit: f64,
        throttle_ms: u64,
        now_ms: u64,
    ) -> Pacing {
        if now_ms >= self.paced_until_ms {
            let usage_in = |ms: u64| limit * ms as f64 / 1_000.0;
            // A debt lasts no longer than a sample, and is also repaid while no request is paced.
            let carried = self.allowance.max(-usage_in(windows.span_ms()))
                + usage_in(now_ms - self.paced_until_ms);
            self.allowance = carried.min(0.0) + usage_in(throttle_ms);
            self.paced_until_ms = now_ms + throttle_ms;
            Pacing::Admitted
        } else if self.allowance > 0.0 {
            Pacing::WithinAllowance
        } else {
            Pacing::Wait(Duration::from_millis(self.paced_until_ms - now_ms))
        }
    }

    /// Deducts the usage of a request that [`Pacer::pace`] has let pass.
    pub fn spend_allowance(&mut self, amount: f64) {
        self.allowance -= amount;
    }
}

impl Meter for Pacer {
    fn is_expired(&self, windows: QuotaWindows, now_ms: u64) -> bool {
        Arc::strong_count(&self.queue) == 1
            && now_ms.saturating_sub(self.paced_until_ms) >= windows.span_ms()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pace(pacer: &mut Pacer, now_ms: u64) -> Pacing {
        pacer.pace(QuotaWindows::new(11, 1), 1.0, 1_000, now_ms)
    }

    #[test]
    fn cheap_requests_share_a_throttle_time() {
        let mut pacer = Pacer::default();
        assert_eq!(pace(&mut pacer, 0), Pacing::Admitted);
        for _ in 0..128 {
            assert_eq!(pace(&mut pacer, 0), Pacing::WithinAllowance);
            pacer.spend_allowance(1.0 / 128.0);
        }
        assert_eq!(pace(&mut pacer, 0), Pacing::Wait(Duration::from_secs(1)));
    }

    #[test]
    fn one_expensive_request_starts_in_each_throttle_time() {
        let mut pacer = Pacer::default();
        assert_eq!(pace(&mut pacer, 0), Pacing::Admitted);
        pacer.spend_allowance(5.0);
        let wait = Pacing::Wait(Duration::from_millis(600));
        assert_eq!(
            [400, 1_000, 1_400].map(|now_ms| pace(&mut pacer, now_ms)),
            [wait, Pacing::Admitted, wait]
        );
    }
}
