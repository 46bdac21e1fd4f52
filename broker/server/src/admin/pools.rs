//! The metrics that show who holds the shared pools. See docs/design/memory.md.

use super::gather::{MetricFamily, MetricValue};
use millrace_api::Broker;
use millrace_common::metrics::{Limit, table};
use millrace_limits::Ledger;
use millrace_replica::PartitionHandle;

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

/// Returns the active producers of the partition that has the most.
fn fullest_partition(partitions: &[PartitionHandle]) -> Option<(&'static str, Ledger)> {
    let views = partitions.iter().map(PartitionHandle::view);
    let fullest = views.max_by_key(|view| view.active_producer_count())?;
    Some((
        Limit::PartitionProducers.label(),
        fullest.active_producer_ledger(),
    ))
}

pub(super) fn pools(families: &mut Vec<MetricFamily>, broker: &Broker) {
    let partitions = broker.replicas.engine().partitions();
    let mut ledgers = ledgers(broker);
    ledgers.extend(fullest_partition(&partitions));

    let mut held = Vec::new();
    let mut allowances = Vec::new();
    let mut used = Vec::new();
    let mut capacities = Vec::new();
    for (pool, ledger) in ledgers {
        let total = ledger.holdings().total();
        used.push((vec![pool.to_owned()], integer(total)));
        capacities.push((vec![pool.to_owned()], integer(ledger.capacity())));

        for (principal, amount) in ledger.holdings().largest() {
            let labels = vec![pool.to_owned(), principal.to_string()];
            let allowance = ledger
                .rule()
                .tenant_limit(ledger.capacity(), total - amount);
            held.push((labels.clone(), integer(amount)));
            allowances.push((labels, integer(allowance)));
        }
    }

    // Without an authorizer, every client is an administrator.
    if !broker.static_config.has_authorizer() {
        allowances.clear();
    }

    let refusals = Limit::ALL.map(|limit| {
        let count = broker.metrics.refusals.count(limit);
        (vec![limit.label().to_owned()], MetricValue::Integer(count))
    });
    let producers = partitions
        .iter()
        .map(|handle| handle.view().producer_count() as u64);
    families.extend([
        MetricFamily::new(&table::POOL_HELD, held),
        MetricFamily::new(&table::POOL_ALLOWANCE, allowances),
        MetricFamily::new(&table::POOL_USED, used),
        MetricFamily::new(&table::POOL_CAPACITY, capacities),
        MetricFamily::new(&table::LIMIT_REFUSALS, refusals),
        MetricFamily::single(&table::PRODUCER_STATES, producers.sum()),
        MetricFamily::single(
            &table::PRODUCER_STATES_EVICTED,
            broker.replicas.engine().evicted_producers(),
        ),
    ]);
}

fn integer(amount: usize) -> MetricValue {
    MetricValue::Integer(amount as u64)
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
