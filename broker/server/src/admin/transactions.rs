//! Transaction metrics.

use super::gather::{MetricFamily, MetricValue};
use millrace_api::Broker;
use millrace_common::metrics::table;
use millrace_process::clock;
use millrace_transaction::TransactionState;

pub fn transactions(families: &mut Vec<MetricFamily>, broker: &Broker) {
    let now_ms = clock::now_ms();
    let mut counts = TransactionState::ALL.map(|_| 0);
    let mut oldest_ms = now_ms;
    for coordinator in broker.transactions.ready() {
        coordinator.inspect(|transactions| {
            for (_, transaction) in transactions.iter() {
                counts[transaction.state as usize] += 1;
                if transaction.state.is_unfinished() {
                    oldest_ms = oldest_ms.min(transaction.start_ms);
                }
            }
        });
    }

    let by_state = TransactionState::ALL.map(|state| {
        (
            vec![state.name().to_owned()],
            MetricValue::Integer(counts[state as usize]),
        )
    });
    let lag = broker
        .replicas
        .engine()
        .partitions()
        .into_iter()
        .map(|handle| handle.positions())
        .filter(|it| it.is_serving_leader())
        .map(|it| it.high_watermark - it.last_stable)
        .max()
        .unwrap_or(0);
    let age = MetricValue::Float((now_ms - oldest_ms) as f64 / 1000.0);

    families.extend([
        MetricFamily::new(&table::TRANSACTIONS, by_state),
        MetricFamily::new(&table::OLDEST_TRANSACTION_AGE, [(Vec::new(), age)]),
        MetricFamily::new(
            &table::LAST_STABLE_OFFSET_LAG,
            [(Vec::new(), MetricValue::Integer(lag.unsigned_abs()))],
        ),
    ]);
}
