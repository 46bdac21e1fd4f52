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
    ledgers
}

pub(super) fn pools(families: &mut Vec<MetricFamily>, broker: &Broker) {
    let (mut held, mut capacities) = (Vec::new(), Vec::new());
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
