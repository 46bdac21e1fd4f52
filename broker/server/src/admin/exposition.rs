//! Encodes metrics in the OpenMetrics text format.

use super::gather::{MetricFamily, MetricValue, Series};
use millrace_common::metrics::table::MetricKind;
use millrace_common::metrics::{BOUNDS_US, HistogramSnapshot};
use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, MetricEncoder, NoLabelSet, text};
use prometheus_client::metrics::MetricType;
use prometheus_client::registry::Registry;
use std::fmt::Error;

const US_PER_SECOND: f64 = 1e6;

pub fn write(families: Vec<MetricFamily>) -> Result<String, Error> {
    let mut registry = Registry::default();
    registry.register_collector(Box::new(Page(families)));
    let mut page = String::new();
    text::encode(&mut page, &registry)?;
    Ok(page)
}

#[derive(Debug)]
struct Page(Vec<MetricFamily>);

impl Collector for Page {
    fn encode(&self, mut encoder: DescriptorEncoder) -> Result<(), Error> {
        for MetricFamily { metric, series } in &self.0 {
            let kind = match metric.kind {
                MetricKind::Counter => MetricType::Counter,
                MetricKind::Gauge => MetricType::Gauge,
                MetricKind::Histogram => MetricType::Histogram,
            };
            let mut family = encoder.encode_descriptor(metric.name, metric.help, None, kind)?;
            for Series { labels, value } in series {
                debug_assert_eq!(labels.len(), metric.labels.len(), "{}", metric.name);
                if labels.is_empty() {
                    encode_value(&mut family, metric.kind, value)?
                } else {
                    let pairs: Vec<(&str, &str)> = metric
                        .labels
                        .iter()
                        .copied()
                        .zip(labels.iter().map(String::as_str))
                        .collect();
                    encode_value(&mut family.encode_family(&pairs)?, metric.kind, value)?;
                }
            }
        }
        Ok(())
    }
}

fn encode_value(
    encoder: &mut MetricEncoder,
    kind: MetricKind,
    value: &MetricValue,
) -> Result<(), Error> {
    match (kind, value) {
        (MetricKind::Counter, MetricValue::Integer(value)) => {
            encoder.encode_counter::<NoLabelSet, _, u64>(value, None)
        }
        (MetricKind::Counter, MetricValue::Float(value)) => {
            encoder.encode_counter::<NoLabelSet, _, u64>(value, None)
        }
        (MetricKind::Gauge, MetricValue::Integer(value)) => encoder.encode_gauge(value),
        (MetricKind::Gauge, MetricValue::Float(value)) => encoder.encode_gauge(value),
        (MetricKind::Histogram, MetricValue::Histogram(times)) => histogram(encoder, times),
        // The value does not match its metric's kind. This is a bug that any test of `/metrics`
        // would catch.
        (MetricKind::Counter | MetricKind::Gauge, MetricValue::Histogram(_))
        | (MetricKind::Histogram, MetricValue::Integer(_) | MetricValue::Float(_)) => Err(Error),
    }
}

fn histogram(encoder: &mut MetricEncoder, times: &HistogramSnapshot) -> Result<(), Error> {
    let bounds = BOUNDS_US.iter().map(|bound| *bound as f64 / US_PER_SECOND);
    let buckets: Vec<(f64, u64)> = bounds.chain([f64::INFINITY]).zip(times.counts).collect();
    let sum = times.sum_us as f64 / US_PER_SECOND;
    encoder.encode_histogram::<NoLabelSet>(sum, times.count(), &buckets, None)
}

#[cfg(test)]
mod tests {
    use super::*;
    use expect_test::expect;
    use millrace_common::metrics::Histogram;
    use millrace_common::metrics::table::{LOG_SYNC_DURATION, READY, REQUESTS};
    use std::time::Duration;

    #[test]
    fn output_is_openmetrics_text() {
        let times = Histogram::default();
        times.record(Duration::from_millis(2));
        times.record(Duration::from_secs(60));
        let labels = |label: &str| vec![label.to_owned()];
        let families = vec![
            MetricFamily::new(&READY, [(vec![], MetricValue::Integer(1))]),
            MetricFamily::new(
                &REQUESTS,
                [
                    (labels("a \"b\"\n"), MetricValue::Integer(7)),
                    (labels("c"), MetricValue::Integer(0)),
                ],
            ),
            MetricFamily::new(
                &LOG_SYNC_DURATION,
                [(labels("d"), MetricValue::Histogram(Box::new(times.read())))],
            ),
        ];
        let page = write(families).expect("encoding should succeed");
        expect![[r##"
            # HELP millrace_ready 1 while the broker serves clients, and 0 during startup and shutdown (the same as /readyz).
            # TYPE millrace_ready gauge
            millrace_ready 1
            # HELP millrace_requests Requests handled, including those that have no response.
            # TYPE millrace_requests counter
            millrace_requests_total{api="a \"b\"\n"} 7
            millrace_requests_total{api="c"} 0
            # HELP millrace_log_sync_duration_seconds Duration of shared log syncs. Each sync makes one group of appends durable.
            # TYPE millrace_log_sync_duration_seconds histogram
            millrace_log_sync_duration_seconds_sum{directory="d"} 60.002
            millrace_log_sync_duration_seconds_count{directory="d"} 2
            millrace_log_sync_duration_seconds_bucket{le="0.0001",directory="d"} 0
            millrace_log_sync_duration_seconds_bucket{le="0.00025",directory="d"} 0
            millrace_log_sync_duration_seconds_bucket{le="0.0005",directory="d"} 0
            millrace_log_sync_duration_seconds_bucket{le="0.001",directory="d"} 0
            millrace_log_sync_duration_seconds_bucket{le="0.0025",directory="d"} 1
            millrace_log_sync_duration_seconds_bucket{le="0.005",directory="d"} 1
            millrace_log_sync_duration_seconds_bucket{le="0.01",directory="d"} 1
            millrace_log_sync_duration_seconds_bucket{le="0.025",directory="d"} 1
            millrace_log_sync_duration_seconds_bucket{le="0.05",directory="d"} 1
            millrace_log_sync_duration_seconds_bucket{le="0.1",directory="d"} 1
            millrace_log_sync_duration_seconds_bucket{le="0.25",directory="d"} 1
            millrace_log_sync_duration_seconds_bucket{le="0.5",directory="d"} 1
            millrace_log_sync_duration_seconds_bucket{le="1.0",directory="d"} 1
            millrace_log_sync_duration_seconds_bucket{le="2.5",directory="d"} 1
            millrace_log_sync_duration_seconds_bucket{le="5.0",directory="d"} 1
            millrace_log_sync_duration_seconds_bucket{le="10.0",directory="d"} 1
            millrace_log_sync_duration_seconds_bucket{le="+Inf",directory="d"} 2
            # EOF
        "##]].assert_eq(&page);
    }
}
