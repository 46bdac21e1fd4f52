//! A bounded map of usage meters for recently active clients.

use super::rate::{QuotaWindows, Rate};
use super::token_bucket::TokenBucket;
use std::collections::HashMap;
use std::hash::Hash;

/// Maximum clients tracked individually. Further clients share one meter until others expire, so a
/// client cannot evade its quota by changing its name.
const MAX_METERS: usize = 10_000;

/// A usage measurement that returns to its initial state after a period of inactivity.
pub trait Meter {
    fn is_expired(&self, windows: QuotaWindows, now_ms: u64) -> bool;
}

impl Meter for Rate {
    fn is_expired(&self, windows: QuotaWindows, now_ms: u64) -> bool {
        Rate::is_expired(self, windows, now_ms)
    }
}

impl Meter for TokenBucket {
    fn is_expired(&self, windows: QuotaWindows, now_ms: u64) -> bool {
        self.is_full(windows, now_ms)
    }
}

#[derive(Debug)]
pub struct Meters<K, M> {
    by_key: HashMap<K, M>,
    /// The meter shared by clients that did not fit in the map.
    overflow: Option<M>,
    max: usize,
    windows: QuotaWindows,
    swept_ms: u64,
}

/// Minimum interval between sweeps for expired meters.
const SWEEP_INTERVAL_MS: u64 = 1_000;

impl<K: Hash + Eq, M: Meter> Meters<K, M> {
    pub fn new(windows: QuotaWindows) -> Meters<K, M> {
        Meters::bounded(windows, MAX_METERS)
    }

    fn bounded(windows: QuotaWindows, max: usize) -> Meters<K, M> {
        Meters {
            by_key: HashMap::new(),
            overflow: None,
            max,
            windows,
            swept_ms: 0,
        }
    }

    pub fn get(&mut self, key: K, now_ms: u64, new: impl FnOnce() -> M) -> &mut M {
        if !self.by_key.contains_key(&key) {
            self.sweep(now_ms);
            if self.by_key.len() >= self.max {
                return self.overflow.get_or_insert_with(new);
            }
        }
        self.by_key.entry(key).or_insert_with(new)
    }

    fn sweep(&mut self, now_ms: u64) {
        if now_ms.saturating_sub(self.swept_ms) >= SWEEP_INTERVAL_MS {
            self.swept_ms = now_ms;
            let is_expired = |meter: &M| meter.is_expired(self.windows, now_ms);
            self.by_key.retain(|_, meter| !is_expired(meter));
            if self.overflow.as_ref().is_some_and(is_expired) {
                self.overflow = None;
            }
        }
    }

    pub fn clear(&mut self) {
        self.by_key.clear();
        self.overflow = None;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A meter that expires 10 s after its creation.
    struct FakeMeter(u64);

    impl Meter for FakeMeter {
        fn is_expired(&self, _: QuotaWindows, now_ms: u64) -> bool {
            now_ms - self.0 >= 10_000
        }
    }

    #[test]
    fn overflow_clients_share_a_meter_until_others_expire() {
        let mut meters = Meters::bounded(QuotaWindows::new(1, 1), 2);
        let mut created_at = |key: u32, now_ms| meters.get(key, now_ms, || FakeMeter(now_ms)).0;
        assert_eq!(created_at(1, 1), 1);
        assert_eq!(created_at(2, 2), 2);
        assert_eq!(created_at(3, 3), 3);
        assert_eq!(created_at(4, 4), 3, "shares the overflow meter");
        assert_eq!(created_at(1, 5), 1, "a tracked client keeps its own meter");
        assert_eq!(created_at(5, 10_001), 10_001, "the first meter has expired");
        assert_eq!(created_at(2, 10_500), 2);
        assert_eq!(created_at(3, 11_500), 11_500);
    }
}
