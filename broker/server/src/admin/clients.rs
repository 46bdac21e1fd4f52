//! Exposes the metrics that clients have pushed (KIP-714).

use super::gather::{MetricFamily, MetricValue};
use millrace_api::Broker;
use millrace_common::metrics::table;
use millrace_quota::telemetry::series::Series;
use millrace_wire::uuid;
use std::time::Instant;

pub fn clients(families: &mut Vec<MetricFamily>, broker: &Broker) {
    let snapshot = broker.telemetry.snapshot(Instant::now());
    let (counters, gauges): (Vec<Series>, Vec<Series>) = snapshot
        .series
        .into_iter()
        .partition(|series| series.is_counter);
    let series = |series: Series| {
        let labels = vec![
            series.metric,
            series.client_id,
            uuid::to_text(series.instance),
            series.attributes,
        ];
        (labels, MetricValue::Float(series.value))
    };
    let instances = MetricValue::Integer(snapshot.instances as u64);
    families.extend([
        MetricFamily::new(&table::CLIENT_INSTANCES, [(Vec::new(), instances)]),
        MetricFamily::new(&table::CLIENT_GAUGES, gauges.into_iter().map(series)),
        MetricFamily::new(&table::CLIENT_COUNTERS, counters.into_iter().map(series)),
        MetricFamily::new(
            &table::CLIENT_SERIES_DROPPED,
            [(Vec::new(), MetricValue::Integer(snapshot.dropped))],
        ),
    ]);
}
