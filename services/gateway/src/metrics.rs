//! The gateway's own Prometheus metrics, which are served on `metrics.listener`.
//!
//! Requests update the counters and histograms as they run. The gauges are computed from the
//! gateway's state at each scrape.

use crate::Gateway;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::metrics::histogram::{Histogram, exponential_buckets};
use prometheus_client::registry::Registry;
use std::sync::Arc;
use std::time::Duration;

type Labels<const N: usize> = [(&'static str, String); N];

/// The metrics of one replica. [`Metrics::encode`] has the name and description of each.
pub struct Metrics {
    requests: Family<Labels<3>, Counter>,
    durations: Family<Labels<2>, Histogram, fn() -> Histogram>,
    pub(crate) produced_records: Counter,
    pub(crate) scanned_bytes: Counter,
    pub(crate) forwarded_requests: Counter,
    pool_held: Family<Labels<2>, Gauge>,
    pool_capacity: Family<Labels<1>, Gauge>,
    work_seconds: Counter<f64>,
    sessions: Gauge,
    instances: Gauge,
    scans: Gauge,
    scrape_errors: Gauge,
    schema_versions: Gauge,
    registry_ready: Gauge,
    registry_writer: Gauge,
}

impl Default for Metrics {
    fn default() -> Metrics {
        Metrics {
            requests: Family::default(),
            durations: Family::new_with_constructor(|| {
                Histogram::new(exponential_buckets(0.001, 4.0, 8))
            }),
            produced_records: Counter::default(),
            scanned_bytes: Counter::default(),
            forwarded_requests: Counter::default(),
            pool_held: Family::default(),
            pool_capacity: Family::default(),
            work_seconds: Counter::default(),
            sessions: Gauge::default(),
            instances: Gauge::default(),
            scans: Gauge::default(),
            scrape_errors: Gauge::default(),
            schema_versions: Gauge::default(),
            registry_ready: Gauge::default(),
            registry_writer: Gauge::default(),
        }
    }
}

impl Metrics {
    /// Counts a response. `route` is a path template, so that callers cannot add label values.
    pub fn record_request(&self, method: &str, route: &str, status: u16, duration: Duration) {
        let method = ("method", method.to_owned());
        let route = ("route", route.to_owned());
        let labels = [method.clone(), route.clone()];
        let seconds = duration.as_secs_f64();
        self.durations.get_or_create(&labels).observe(seconds);
        let labels = [method, route, ("status", status.to_string())];
        self.requests.get_or_create(&labels).inc();
    }

    /// Publishes the size of a pool and its largest holders.
    pub fn record_pool(&self, pool: &str, capacity: usize, holders: &[(Arc<str>, usize)]) {
        let pool = || ("pool", pool.to_owned());
        self.pool_capacity
            .get_or_create(&[pool()])
            .set(capacity as i64);
        for (name, held) in holders {
            self.pool_held
                .get_or_create(&[pool(), ("principal", name.to_string())])
                .set(*held as i64);
        }
    }

    /// Returns the metrics in the OpenMetrics text format.
    pub fn encode(&self) -> String {
        let mut registry = Registry::with_prefix("millrace_gateway");
        macro_rules! register {
            ($($field:ident $name:literal $help:literal,)*) => {
                $(registry.register($name, $help, self.$field.clone());)*
            };
        }
        register! {
            requests "requests" "HTTP requests by method, route and status",
            durations "request_duration_seconds" "Time until the response starts",
            produced_records "produced_records" "Records that the brokers have acknowledged",
            scanned_bytes "scanned_bytes" "Bytes of records that reads, searches and tails scanned",
            forwarded_requests "forwarded_requests" "Requests forwarded to another replica",
            pool_held "pool_held" "Amount of each shared pool that its largest holders hold",
            pool_capacity "pool_capacity" "Size of each shared pool",
            work_seconds "work_seconds" "Time that the work pool spent on untrusted input",
            sessions "sessions" "Credentials with open broker connections",
            instances "consumer_instances" "Consumer instances on this replica",
            scans "scans" "Reads, searches and tails in progress",
            scrape_errors "broker_scrape_errors" "Brokers whose last scrape failed",
            schema_versions "schema_versions" "Stored schema versions, including soft-deleted ones",
            registry_ready "registry_ready" "Whether the registry has loaded its topic",
            registry_writer "registry_writer" "Whether this replica is the registry's writer",
        }
        let mut text = String::new();
        // Writing to a string cannot fail.
        let _ = prometheus_client::encoding::text::encode(&mut text, &registry);
        text
    }
}

/// Updates the gauges and encodes all metrics.
pub(crate) fn scrape(gateway: &Gateway) -> String {
    let metrics = &gateway.metrics;
    let registry = gateway.registry.as_ref();
    let state = registry.and_then(|registry| registry.local_state().ok());
    let is_writer = registry.is_some_and(|registry| registry.is_writer());
    metrics.pool_held.clear();
    let work = gateway.work.stats();
    let mut jobs = millrace_limits::Holdings::default();
    jobs.extend(work.holders.iter().map(|(name, count)| (name, *count)));
    metrics.record_pool("work", gateway.config.work_threads.max(2), &jobs.largest());
    metrics
        .work_seconds
        .inc_by((work.busy.as_secs_f64() - metrics.work_seconds.get()).max(0.0));
    let registry_pools = registry.into_iter().flat_map(|registry| registry.ledgers());
    for (pool, ledger) in gateway.pools.ledgers().into_iter().chain(registry_pools) {
        metrics.record_pool(pool, ledger.capacity(), &ledger.holdings().largest());
    }
    for (gauge, value) in [
        (&metrics.sessions, gateway.sessions.count()),
        (&metrics.instances, gateway.consumers.count()),
        (&metrics.scans, gateway.pools.scans.used()),
        (&metrics.scrape_errors, gateway.history.lock().errors.len()),
        (&metrics.registry_ready, state.is_some().into()),
        (&metrics.registry_writer, is_writer.into()),
        (
            &metrics.schema_versions,
            state.map_or(0, |state| state.count()),
        ),
    ] {
        gauge.set(value as i64);
    }
    metrics.encode()
}
