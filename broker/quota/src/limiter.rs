//! The quota entry point for request handlers and listeners.

use super::kind::QuotaKind;
use super::meters::Meters;
use super::pacer::{Pacer, Pacing, PacingQueue};
use super::rate::{QuotaWindows, Rate};
use super::table::{ClientIdentity, QuotaLimit, QuotaScope, QuotaTable};
use super::token_bucket::TokenBucket;
use millrace_limits::{AllowanceRule, Holder, Ledger};
use millrace_metadata::Quotas;
use parking_lot::{Mutex, RwLock};
use std::hash::{BuildHasher as _, RandomState};
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// How many connections an address may open within the windows, whatever its quota. An admin client
/// opens one to bootstrap and a second one for its requests.
const MIN_CONNECTIONS: f64 = 2.0;

/// Holds the configured quotas and tracks usage against them. Methods that charge usage return the
/// throttle time in milliseconds.
#[derive(Debug)]
pub struct QuotaLimiter {
    windows: QuotaWindows,
    controller_windows: QuotaWindows,
    /// Whether any quota of each kind is set, in the order of [`QuotaKind::ALL`].
    enabled: [AtomicBool; QuotaKind::ALL.len()],
    current: RwLock<CurrentQuotas>,
    /// Meters are keyed by a hash of the names, since names can be long.
    hasher: RandomState,
    produce: Mutex<Meters<u64, Rate>>,
    fetch: Mutex<Meters<u64, Rate>>,
    request: Mutex<Meters<u64, Rate>>,
    pacers: Mutex<Meters<u64, Pacer>>,
    mutations: Mutex<Meters<u64, TokenBucket>>,
    addresses: Mutex<Meters<IpAddr, Rate>>,
}

#[derive(Debug, Default)]
struct CurrentQuotas {
    quotas: Quotas,
    table: Arc<QuotaTable>,
}

/// A request quota that a client currently exceeds.
struct ExceededQuota {
    bound: f64,
    key: u64,
    throttle_ms: u64,
}

impl QuotaLimiter {
    pub fn new(
        windows: QuotaWindows,
        controller_windows: QuotaWindows,
        max_meters: usize,
        rule: AllowanceRule,
    ) -> QuotaLimiter {
        let ledger = || Ledger::new(max_meters, rule);
        QuotaLimiter {
            windows,
            controller_windows,
            enabled: Default::default(),
            current: RwLock::default(),
            hasher: RandomState::new(),
            produce: Mutex::new(Meters::new(windows, ledger())),
            fetch: Mutex::new(Meters::new(windows, ledger())),
            request: Mutex::new(Meters::new(windows, ledger())),
            pacers: Mutex::new(Meters::new(windows, ledger())),
            mutations: Mutex::new(Meters::new(controller_windows, ledger())),
            addresses: Mutex::new(Meters::new(windows, ledger())),
        }
    }

    /// Replaces the configured quotas.
    pub fn update(&self, quotas: &Quotas) {
        let mut current = self.current.write();
        if Arc::ptr_eq(&current.quotas, quotas) {
            return;
        }
        let table = QuotaTable::new(quotas);
        for (kind, enabled) in QuotaKind::ALL.into_iter().zip(&self.enabled) {
            enabled.store(table.has(kind), Ordering::Release);
            if !table.has(kind) {
                self.clear_meters(kind);
            }
        }
        *current = CurrentQuotas {
            quotas: quotas.clone(),
            table: Arc::new(table),
        };
    }

    /// Returns the label and the ledger of each table of meters.
    pub fn pools(&self, now_ms: u64) -> [(&'static str, Ledger); 6] {
        let produce = self.produce.lock().ledger(now_ms);
        let fetch = self.fetch.lock().ledger(now_ms);
        let request = self.request.lock().ledger(now_ms);
        let pacers = self.pacers.lock().ledger(now_ms);
        let mutations = self.mutations.lock().ledger(now_ms);
        let addresses = self.addresses.lock().ledger(now_ms);
        [
            ("produce_meters", produce),
            ("fetch_meters", fetch),
            ("request_meters", request),
            ("pacing_meters", pacers),
            ("mutation_meters", mutations),
            ("connection_meters", addresses),
        ]
    }

    fn clear_meters(&self, kind: QuotaKind) {
        match kind {
            QuotaKind::Produce => self.produce.lock().clear(),
            QuotaKind::Fetch => self.fetch.lock().clear(),
            QuotaKind::Request => {
                self.request.lock().clear();
                self.pacers.lock().clear();
            }
            QuotaKind::ControllerMutation => self.mutations.lock().clear(),
            QuotaKind::ConnectionCreation => self.addresses.lock().clear(),
        }
    }

    /// Returns whether any quota of this kind is set. If not, callers can skip all accounting.
    pub fn is_enabled(&self, kind: QuotaKind) -> bool {
        self.enabled[kind as usize].load(Ordering::Acquire)
    }

    fn table(&self) -> Arc<QuotaTable> {
        let current = self.current.read();
        current.table.clone()
    }

    fn limit(&self, kind: QuotaKind, client: ClientIdentity<'_>) -> Option<(QuotaLimit, u64)> {
        if !self.is_enabled(kind) {
            return None;
        }
        let limit = self.table().limit(kind, client)?;
        let key = match limit.scope {
            QuotaScope::UserAndClientId => (Some(client.user), Some(client.client_id)),
            QuotaScope::User => (Some(client.user), None),
            QuotaScope::ClientId => (None, Some(client.client_id)),
        };
        // A tenant must not throttle an administrator by using its client ID, or by logging in
        // under its name on a listener where that name is no super user.
        Some((limit, self.hasher.hash_one((key, client.is_administrator))))
    }

    fn rates(&self, kind: QuotaKind) -> Option<&Mutex<Meters<u64, Rate>>> {
        match kind {
            QuotaKind::Produce => Some(&self.produce),
            QuotaKind::Fetch => Some(&self.fetch),
            QuotaKind::Request => Some(&self.request),
            QuotaKind::ControllerMutation | QuotaKind::ConnectionCreation => None,
        }
    }

    /// Charges `amount`, in bytes or in percent of a second, and returns the throttle time.
    pub fn charge(
        &self,
        kind: QuotaKind,
        client: ClientIdentity<'_>,
        amount: f64,
        now_ms: u64,
    ) -> u64 {
        let Some((limit, key)) = self.limit(kind, client) else {
            return 0;
        };
        let Some(rates) = self.rates(kind) else {
            return 0;
        };
        let mut rates = rates.lock();
        let rate = rates.get(key, now_ms, || client.holder(), Rate::default);
        rate.record(self.windows, amount, now_ms);
        let excess_ms = rate.excess_ms(self.windows, limit.bound, now_ms);
        match kind {
            // Request time throttling is capped at one window.
            QuotaKind::Request => excess_ms.min(self.windows.length_ms),
            _ => excess_ms,
        }
    }

    /// Decides whether the client's request quota admits expensive work, on any of its connections.
    pub fn pace(&self, client: ClientIdentity<'_>, now_ms: u64) -> Pacing {
        let Some(quota) = self.exceeded_request_quota(client, now_ms) else {
            return Pacing::WithinQuota;
        };
        self.with_pacer(quota.key, client, now_ms, |pacer| {
            pacer.pace(self.windows, quota.bound, quota.throttle_ms, now_ms)
        })
    }

    /// Returns the queue for [`QuotaLimiter::pace`], if the client exceeds its request quota.
    pub fn pacing_queue(&self, client: ClientIdentity<'_>, now_ms: u64) -> Option<PacingQueue> {
        let key = self.exceeded_request_quota(client, now_ms)?.key;
        Some(self.with_pacer(key, client, now_ms, |pacer| pacer.queue.clone()))
    }

    /// Deducts the time of a request that passed in excess of the quota. The time must be charged as
    /// well.
    pub fn spend_allowance(&self, client: ClientIdentity<'_>, percent: f64, now_ms: u64) {
        if let Some((_, key)) = self.limit(QuotaKind::Request, client) {
            self.with_pacer(key, client, now_ms, |pacer| pacer.spend_allowance(percent));
        }
    }

    /// Returns the request quota, its key and the throttle time, if the client exceeds that quota.
    fn exceeded_request_quota(
        &self,
        client: ClientIdentity<'_>,
        now_ms: u64,
    ) -> Option<ExceededQuota> {
        let (limit, key) = self.limit(QuotaKind::Request, client)?;
        let mut rates = self.request.lock();
        let rate = rates.get(key, now_ms, || client.holder(), Rate::default);
        let excess_ms = rate.excess_ms(self.windows, limit.bound, now_ms);
        (excess_ms > 0).then_some(ExceededQuota {
            bound: limit.bound,
            key,
            throttle_ms: excess_ms.min(self.windows.length_ms),
        })
    }

    /// Users that share a quota by client ID have a pacer each, so that the backlog of one user does
    /// not delay another.
    fn with_pacer<T>(
        &self,
        quota_key: u64,
        client: ClientIdentity<'_>,
        now_ms: u64,
        visit: impl FnOnce(&mut Pacer) -> T,
    ) -> T {
        let key = self.hasher.hash_one((quota_key, client.user));
        let mut pacers = self.pacers.lock();
        visit(pacers.get(key, now_ms, || client.holder(), Pacer::default))
    }

    /// Reverses an earlier charge.
    pub fn refund(&self, kind: QuotaKind, client: ClientIdentity<'_>, amount: f64, now_ms: u64) {
        if let Some((_, key)) = self.limit(kind, client)
            && let Some(rates) = self.rates(kind)
        {
            let mut rates = rates.lock();
            let rate = rates.get(key, now_ms, || client.holder(), Rate::default);
            rate.record(self.windows, -amount, now_ms);
        }
    }

    /// Returns the largest single charge that does not throttle a client with no prior usage.
    pub fn max_charge(&self, kind: QuotaKind, client: ClientIdentity<'_>) -> Option<f64> {
        let (limit, _) = self.limit(kind, client)?;
        // With a single window, Kafka's formula would allow nothing.
        let windows = self.windows.count.saturating_sub(1).max(1);
        Some(limit.bound * f64::from(windows) * self.windows.length_s())
    }

    /// Charges created or deleted partitions in strict mode. While the client is in debt, charges
    /// nothing and returns the throttle time as an error.
    pub fn charge_mutations_strict(
        &self,
        client: ClientIdentity<'_>,
        partitions: f64,
        now_ms: u64,
    ) -> Result<(), u64> {
        let Some((limit, key)) = self.limit(QuotaKind::ControllerMutation, client) else {
            return Ok(());
        };
        let windows = self.controller_windows;
        let mut mutations = self.mutations.lock();
        let new = || TokenBucket::new(windows, limit.bound, now_ms);
        let tokens = mutations.get(key, now_ms, || client.holder(), new);
        match tokens.debt_ms(windows, limit.bound, now_ms) {
            0 => {
                tokens.take(windows, limit.bound, partitions, now_ms);
                Ok(())
            }
            debt_ms => Err(debt_ms),
        }
    }

    /// Charges created or deleted partitions for older clients, whose requests cannot be rejected.
    /// Returns the throttle time.
    pub fn charge_mutations_permissive(
        &self,
        client: ClientIdentity<'_>,
        partitions: f64,
        now_ms: u64,
    ) -> u64 {
        let Some((limit, key)) = self.limit(QuotaKind::ControllerMutation, client) else {
            return 0;
        };
        let windows = self.controller_windows;
        let mut mutations = self.mutations.lock();
        let new = || TokenBucket::new(windows, limit.bound, now_ms);
        let tokens = mutations.get(key, now_ms, || client.holder(), new);
        tokens.take(windows, limit.bound, partitions, now_ms);
        tokens.debt_ms(windows, limit.bound, now_ms)
    }

    /// Records a connection from `ip` and returns the throttle time. A throttled connection is not
    /// counted.
    pub fn record_connection(&self, ip: IpAddr, now_ms: u64) -> u64 {
        if !self.is_enabled(QuotaKind::ConnectionCreation) {
            return 0;
        }
        let Some(bound) = self.table().ip_limit(ip) else {
            return 0;
        };
        let mut addresses = self.addresses.lock();
        let rate = addresses.get(ip, now_ms, || Holder::address(ip), Rate::default);
        // Always admit the first connections, which an administrator needs to change the quota.
        // With a single short window, even one connection would exceed the rate.
        let is_first = rate.total(self.windows, now_ms) < MIN_CONNECTIONS;
        rate.record(self.windows, 1.0, now_ms);
        if is_first {
            return 0;
        }
        let excess_ms = rate.excess_ms(self.windows, bound, now_ms);
        if excess_ms > 0 {
            rate.record(self.windows, -1.0, now_ms);
        }
        excess_ms.min(self.windows.length_ms)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use millrace_metadata::{QuotaEntity, QuotaName};
    use std::assert_matches;
    use std::collections::BTreeMap;

    fn limiter() -> QuotaLimiter {
        QuotaLimiter::new(
            QuotaWindows::new(11, 1),
            QuotaWindows::new(11, 1),
            10_000,
            AllowanceRule::DEFAULT,
        )
    }

    fn client_quota(name: QuotaName, kind: QuotaKind, bound: f64) -> Quotas {
        let entity = QuotaEntity {
            client_id: Some(name),
            ..Default::default()
        };
        let values = BTreeMap::from([(kind.key().to_owned(), bound)]);
        Quotas::new(BTreeMap::from([(entity, values)]))
    }

    fn client(client_id: &str) -> ClientIdentity<'_> {
        ClientIdentity {
            user: "ANONYMOUS",
            client_id,
            is_administrator: false,
        }
    }

    #[test]
    fn kind_discriminants_match_list_order() {
        for (index, kind) in QuotaKind::ALL.into_iter().enumerate() {
            assert_eq!(kind as usize, index);
        }
    }

    #[test]
    fn default_quota_applies_per_client() {
        let limiter = limiter();
        assert!(!limiter.is_enabled(QuotaKind::Produce));
        assert_eq!(limiter.charge(QuotaKind::Produce, client("a"), 1e9, 0), 0);
        limiter.update(&client_quota(QuotaName::Default, QuotaKind::Produce, 100.0));
        assert!(limiter.is_enabled(QuotaKind::Produce));
        assert_eq!(
            limiter.charge(QuotaKind::Produce, client("a"), 2_000.0, 0),
            10_000
        );
        assert_eq!(limiter.charge(QuotaKind::Produce, client("b"), 500.0, 0), 0);
        limiter.refund(QuotaKind::Produce, client("a"), 2_000.0, 0);
        assert_eq!(limiter.charge(QuotaKind::Produce, client("a"), 500.0, 0), 0);
    }

    #[test]
    fn tenant_does_not_throttle_an_administrator_of_the_same_name() {
        let limiter = limiter();
        let kind = QuotaKind::Produce;
        limiter.update(&client_quota(QuotaName::Default, kind, 100.0));
        assert!(limiter.charge(kind, client("a"), 1e6, 0) > 0);
        let administrator = ClientIdentity {
            is_administrator: true,
            ..client("a")
        };
        assert_eq!(limiter.charge(kind, administrator, 500.0, 0), 0);
    }

    #[test]
    fn removing_a_quota_clears_its_usage() {
        let limiter = limiter();
        let quotas = client_quota(QuotaName::Default, QuotaKind::Produce, 100.0);
        limiter.update(&quotas);
        assert!(limiter.charge(QuotaKind::Produce, client("a"), 1e6, 0) > 0);
        limiter.update(&Quotas::default());
        assert_eq!(limiter.charge(QuotaKind::Produce, client("a"), 1e6, 0), 0);
        limiter.update(&quotas);
        assert_eq!(limiter.charge(QuotaKind::Produce, client("a"), 500.0, 0), 0);
    }

    #[test]
    fn request_time_throttle_is_at_most_one_window() {
        let limiter = limiter();
        limiter.update(&client_quota(QuotaName::Default, QuotaKind::Request, 1.0));
        assert_eq!(
            limiter.charge(QuotaKind::Request, client("a"), 100_000.0, 0),
            1_000
        );
    }

    #[test]
    fn users_that_share_a_request_quota_are_paced_apart_while_it_is_exceeded() {
        let limiter = limiter();
        limiter.update(&client_quota(QuotaName::Default, QuotaKind::Request, 1.0));
        let [alice, mallory] = ["alice", "mallory"].map(|user| ClientIdentity {
            user,
            ..client("a")
        });
        assert_eq!(limiter.pace(mallory, 0), Pacing::WithinQuota);
        limiter.charge(QuotaKind::Request, mallory, 100.0, 0);
        assert_eq!(limiter.pace(mallory, 0), Pacing::Admitted);
        limiter.spend_allowance(mallory, 5.0, 0);
        assert_matches!(limiter.pace(mallory, 400), Pacing::Wait(_));
        assert_eq!(limiter.pace(alice, 400), Pacing::Admitted);
        assert_eq!(limiter.pace(mallory, 11_000), Pacing::WithinQuota);
    }

    #[test]
    fn strict_mutations_stop_at_debt_and_permissive_ones_add_to_it() {
        let limiter = limiter();
        let quotas = client_quota(
            QuotaName::Named("a".to_owned()),
            QuotaKind::ControllerMutation,
            1.0,
        );
        limiter.update(&quotas);
        assert_eq!(limiter.charge_mutations_strict(client("b"), 1e9, 0), Ok(()));
        assert_eq!(
            limiter.charge_mutations_strict(client("a"), 13.0, 0),
            Ok(())
        );
        assert_eq!(
            limiter.charge_mutations_strict(client("a"), 1.0, 0),
            Err(2_000)
        );
        assert_eq!(
            limiter.charge_mutations_strict(client("a"), 1.0, 1_500),
            Err(500)
        );
        assert_eq!(
            limiter.charge_mutations_permissive(client("a"), 1.0, 1_500),
            1_500
        );
        assert_eq!(
            limiter.charge_mutations_strict(client("a"), 1.0, 3_000),
            Ok(())
        );
    }

    #[test]
    fn no_connection_quota_locks_an_admin_client_out() {
        let windows = QuotaWindows::new(1, 1);
        let limiter = QuotaLimiter::new(windows, windows, 10_000, AllowanceRule::DEFAULT);
        let entity = QuotaEntity {
            ip: Some(QuotaName::Default),
            ..Default::default()
        };
        let values = BTreeMap::from([(QuotaKind::ConnectionCreation.key().to_owned(), 1e-7)]);
        limiter.update(&Quotas::new(BTreeMap::from([(entity, values)])));
        let throttled =
            [0, 0, 0, 5_000].map(|ms| limiter.record_connection([10, 0, 0, 1].into(), ms));
        assert_eq!(throttled, [0, 0, 1_000, 0]);
    }

    #[test]
    fn throttled_connection_is_not_counted() {
        let limiter = limiter();
        let ip = IpAddr::from([10, 0, 0, 1]);
        assert_eq!(limiter.record_connection(ip, 0), 0);
        let entity = QuotaEntity {
            ip: Some(QuotaName::Default),
            ..Default::default()
        };
        let key = QuotaKind::ConnectionCreation.key().to_owned();
        let values = BTreeMap::from([(key, 1.0)]);
        limiter.update(&Quotas::new(BTreeMap::from([(entity, values)])));
        for _ in 0..10 {
            assert_eq!(limiter.record_connection(ip, 0), 0);
        }
        for _ in 0..100 {
            assert_eq!(limiter.record_connection(ip, 0), 1_000);
        }
        assert_eq!(limiter.record_connection(IpAddr::from([10, 0, 0, 2]), 0), 0);
        assert_eq!(
            limiter.record_connection(ip, 1_000),
            1_000,
            "the rate is still 10 connections in 10 s"
        );
        assert_eq!(limiter.record_connection(ip, 11_000), 0);
    }
}
