//! A bounded map of usage meters for recently active clients.

use super::rate::{QuotaWindows, Rate};
use super::token_bucket::TokenBucket;
use millrace_limits::{Holder, Ledger};
use std::collections::hash_map::{Entry, HashMap};
use std::hash::Hash;
use std::sync::Arc;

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
    /// Each meter, with the name of the holder that it is charged to.
    by_key: HashMap<K, (M, Arc<str>)>,
    /// Counts the meters of each holder (a principal or an IP address), so that none fills the map.
    ledger: Ledger,
    /// For each holder, the meter of all its clients beyond its allowance. If this map is full too,
    /// further holders share the meter with the key `None`.
    overflow: HashMap<Option<Arc<str>>, M>,
    windows: QuotaWindows,
    swept_ms: u64,
}

/// Minimum interval between sweeps for expired meters.
const SWEEP_INTERVAL_MS: u64 = 1_000;

impl<K: Hash + Eq, M: Meter> Meters<K, M> {
    /// `ledger` limits the clients that are tracked individually. A principal's clients beyond its
    /// allowance use one meter until others expire, so a client cannot evade its quota by changing
    /// its name.
    pub fn new(windows: QuotaWindows, ledger: Ledger) -> Meters<K, M> {
        Meters {
            by_key: HashMap::new(),
            ledger,
            overflow: HashMap::new(),
            windows,
            swept_ms: 0,
        }
    }

    /// Returns the meter for `key`. `holder` and `new` are called only if there is none yet.
    pub fn get(
        &mut self,
        key: K,
        now_ms: u64,
        holder: impl FnOnce() -> Holder,
        new: impl FnOnce() -> M,
    ) -> &mut M {
        if !self.by_key.contains_key(&key) {
            self.sweep(now_ms);
        }
        let vacant = match self.by_key.entry(key) {
            Entry::Occupied(occupied) => return &mut occupied.into_mut().0,
            Entry::Vacant(vacant) => vacant,
        };
        let holder = holder();
        if self.ledger.try_add(&holder, 1).is_ok() {
            return &mut vacant.insert((new(), holder.name().clone())).0;
        }
        let mut name = Some(holder.name().clone());
        if self.overflow.len() >= self.ledger.capacity() && !self.overflow.contains_key(&name) {
            name = None;
        }
        self.overflow.entry(name).or_insert_with(new)
    }

    /// Returns the ledger of the meters that have not expired.
    pub fn ledger(&mut self, now_ms: u64) -> Ledger {
        self.sweep(now_ms);
        self.ledger.clone()
    }

    fn sweep(&mut self, now_ms: u64) {
        if now_ms.saturating_sub(self.swept_ms) >= SWEEP_INTERVAL_MS {
            self.swept_ms = now_ms;
            let windows = self.windows;
            self.remove_if(|meter| meter.is_expired(windows, now_ms));
        }
    }

    pub fn clear(&mut self) {
        self.remove_if(|_| true);
    }

    fn remove_if(&mut self, matches: impl Fn(&M) -> bool) {
        for (_, (_, name)) in self.by_key.extract_if(|_, (meter, _)| matches(meter)) {
            self.ledger.subtract(&name, 1);
        }
        self.overflow.retain(|_, meter| !matches(meter));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use millrace_limits::AllowanceRule;

    /// A meter that expires 10 s after its creation.
    struct FakeMeter(u64);

    impl Meter for FakeMeter {
        fn is_expired(&self, _: QuotaWindows, now_ms: u64) -> bool {
            now_ms - self.0 >= 10_000
        }
    }

    fn meters(capacity: usize) -> Meters<u32, FakeMeter> {
        Meters::new(
            QuotaWindows::new(1, 1),
            Ledger::new(capacity, AllowanceRule::DEFAULT),
        )
    }

    #[test]
    fn tenant_with_many_client_ids_shares_no_meter_with_another() {
        let mut meters = meters(16);
        for (tenant, keys) in [(1, 0..100), (2, 100..200)] {
            for key in keys {
                let holder = || Holder::tenant(tenant.to_string());
                assert_eq!(meters.get(key, 2, holder, || FakeMeter(tenant)).0, tenant);
            }
        }
        assert_eq!(meters.ledger(2).holdings().total(), 7 + 4);
        assert_eq!(meters.ledger(20_000).holdings().total(), 0);
    }

    #[test]
    fn overflow_clients_share_a_meter_until_others_expire() {
        let mut meters = meters(2);
        let holder = || Holder::administrator("admin");
        let mut created_at =
            |key: u32, now_ms| meters.get(key, now_ms, holder, || FakeMeter(now_ms)).0;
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
