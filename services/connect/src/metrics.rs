//! The Prometheus metrics of the tasks.
//!
//! Each task updates its own [`TaskMetrics`]. A scrape copies them into a new registry, so the
//! series of a deleted connector disappear without having to be unregistered.

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;

type Labels = [(&'static str, String); 2];

/// The metrics of one task. They continue across its restarts.
#[derive(Clone, Default)]
pub struct TaskMetrics {
    pub read: Counter,
    pub written: Counter,
    pub rejected: Counter,
    pub retries: Counter,
    pub failed: Gauge,
    pub retrying: Gauge,
}

/// Encodes the metrics of the given tasks, each with its connector's name and its own number.
pub fn encode(tasks: &[(String, usize, TaskMetrics)]) -> String {
    let mut registry = Registry::with_prefix("millrace_connect");
    let labeled = || {
        tasks.iter().map(|(connector, id, metrics)| {
            (
                [("connector", escape(connector)), ("task", id.to_string())],
                metrics,
            )
        })
    };
    let counters: [(_, _, fn(&TaskMetrics) -> &Counter); 4] = [
        (
            "records_read",
            "Records read from a topic or from the source system",
            |task| &task.read,
        ),
        (
            "records_written",
            "Records that the target has accepted",
            |task| &task.written,
        ),
        (
            "records_rejected",
            "Bad records that were skipped or sent to the dead-letter topic",
            |task| &task.rejected,
        ),
        ("retries", "Reconnections after an outage", |task| {
            &task.retries
        }),
    ];
    for (name, help, counter) in counters {
        let family = Family::<Labels, Counter>::default();
        for (labels, metrics) in labeled() {
            family.get_or_create(&labels).inc_by(counter(metrics).get());
        }
        registry.register(name, help, family);
    }
    let gauges: [(_, _, fn(&TaskMetrics) -> &Gauge); 2] = [
        ("task_failed", "Whether the task has failed", |task| {
            &task.failed
        }),
        (
            "task_retrying",
            "Whether the task is waiting for an outage to end",
            |task| &task.retrying,
        ),
    ];
    for (name, help, gauge) in gauges {
        let family = Family::<Labels, Gauge>::default();
        for (labels, metrics) in labeled() {
            family.get_or_create(&labels).set(gauge(metrics).get());
        }
        registry.register(name, help, family);
    }
    let mut text = String::new();
    prometheus_client::encoding::text::encode(&mut text, &registry)
        .expect("writing to a string succeeds");
    text
}

fn escape(label: &str) -> String {
    label.replace('\\', "\\\\").replace('"', "\\\"")
}
