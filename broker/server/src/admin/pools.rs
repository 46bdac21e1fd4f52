//! The metrics that show who holds the shared pools. See docs/design/memory.md.

use super::gather::{MetricFamily, MetricValue};
use millrace_api::Broker;
use millrace_common::metrics::table;
use millrace_limits::Ledger;

/// Returns the label and the ledger of every shared pool.
fn ledgers(broker: &Broker) -> Vec<(&'static str, Ledger)> {
    let mut ledgers = Vec::new();
    ledgers.extend(broker.pools());
    ledgers.extend(broker.groups.pools());
    ledgers.extend(broker.transactions.pools());
    ledgers.extend(broker.telemetry.pools());
    ledgers.extend(broker.metadata_pools());
    ledgers
}

pub(super) fn pools(families: &mut Vec<MetricFamily>, broker: &Broker) {
    let mut held = Vec::new();
    let mut capacities = Vec::new();
    let value = |amount: usize| MetricValue::Integer(amount as u64);
    for (pool, ledger) in ledgers(broker) {
        capacities.push((vec![pool.to_owned()], value(ledger.capacity())));
        for (principal, amount) in ledger.holdings().largest() {
            held.push((vec![pool.to_owned(), principal.to_string()], value(amount)));
        }
    }
    families.extend([
        MetricFamily::new(&table::POOL_HELD, held),
        MetricFamily::new(&table::POOL_CAPACITY, capacities),
    ]);
}

pub(super) fn work(families: &mut Vec<MetricFamily>, broker: &Broker) {
    let mut jobs = Vec::new();
    let mut queued = Vec::new();
    let mut seconds = Vec::new();
    for (pool, stats) in broker.work.stats() {
        for (principal, count) in stats.holders {
            jobs.push((
                vec![pool.to_owned(), principal.to_string()],
                MetricValue::Integer(count as u64),
            ));
        }
        queued.push((
            vec![pool.to_owned()],
            MetricValue::Integer(stats.queued as u64),
        ));
        seconds.push((
            vec![pool.to_owned()],
            MetricValue::Float(stats.busy.as_secs_f64()),
        ));
    }
    families.extend([
        MetricFamily::new(&table::WORK_JOBS, jobs),
        MetricFamily::new(&table::WORK_QUEUED, queued),
        MetricFamily::new(&table::WORK_SECONDS, seconds),
    ]);
}
