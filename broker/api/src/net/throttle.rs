//! Connection creation rate limits (KIP-612), broker-wide and per IP address.

use crate::Broker;
use millrace_quota::{QuotaWindows, Rate};
use parking_lot::Mutex;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

/// Maximum throttled connections kept open to delay their clients' retries. Further ones are closed
/// immediately.
const MAX_DELAYED_CLOSES: usize = 1_000;

#[derive(Debug, Default)]
pub struct ConnectionThrottle {
    broker_rate: Mutex<Rate>,
    delayed: Arc<AtomicUsize>,
}

/// A permit to keep one throttled connection open.
#[derive(Debug)]
pub struct DelayedClosePermit(Arc<AtomicUsize>);

impl Drop for DelayedClosePermit {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::AcqRel);
    }
}

impl ConnectionThrottle {
    /// Records a new connection and returns how long to pause the accept loop
    /// (`max.connection.creation.rate`).
    pub fn accept_delay(&self, broker: &Broker, limit: i32) -> Duration {
        let config = &broker.static_config;
        if limit == i32::MAX {
            return Duration::ZERO;
        }
        let windows = QuotaWindows::new(config.quota_window_num, config.quota_window_size_seconds);
        // In Kafka, a limit of 0 waits forever. Here the wait is capped at one quota window.
        let limit = f64::from(limit).max(f64::MIN_POSITIVE);
        Duration::from_millis(self.accept_delay_ms(windows, limit, broker.quotas.now_ms()))
    }

    fn accept_delay_ms(&self, windows: QuotaWindows, limit: f64, now_ms: u64) -> u64 {
        let mut broker_rate = self.broker_rate.lock();
        broker_rate.record(windows, 1.0, now_ms);
        let excess_ms = broker_rate.excess_ms(windows, limit, now_ms);
        excess_ms.min(windows.length_ms)
    }

    /// If `ip` exceeds its rate, returns how long to keep the connection open, unserved, before
    /// closing it.
    pub fn close_delay(&self, broker: &Broker, ip: IpAddr) -> Option<Duration> {
        if broker.static_config.ignore_dynamic_connection_limits {
            return None;
        }
        let quotas = &broker.quotas;
        let ms = quotas.limiter.record_connection(ip, quotas.now_ms());
        (ms > 0).then(|| Duration::from_millis(ms))
    }

    pub fn try_acquire(&self) -> Option<DelayedClosePermit> {
        let delayed = self.delayed.fetch_add(1, Ordering::AcqRel);
        let permit = DelayedClosePermit(self.delayed.clone());
        (delayed < MAX_DELAYED_CLOSES).then_some(permit)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn accept_delay_is_at_most_one_window() {
        let throttle = ConnectionThrottle::default();
        let windows = QuotaWindows::new(11, 1);
        for _ in 0..20 {
            assert_eq!(throttle.accept_delay_ms(windows, 2.0, 0), 0);
        }
        assert_eq!(throttle.accept_delay_ms(windows, 2.0, 0), 500);
        for _ in 0..20 {
            assert!((500..=1_000).contains(&throttle.accept_delay_ms(windows, 2.0, 0)));
        }
    }

    #[test]
    fn delayed_closes_are_bounded() {
        let throttle = ConnectionThrottle::default();
        let mut delayed: Vec<_> = (0..MAX_DELAYED_CLOSES)
            .filter_map(|_| throttle.try_acquire())
            .collect();
        assert_eq!(delayed.len(), MAX_DELAYED_CLOSES);
        assert!(throttle.try_acquire().is_none());
        assert!(
            throttle.try_acquire().is_none(),
            "a failed attempt does not change the count"
        );
        delayed.pop();
        assert!(throttle.try_acquire().is_some());
    }
}
