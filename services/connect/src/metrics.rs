//! The Prometheus metrics of the tasks.
//!
//! Each task updates its own [`TaskMetrics`]. A scrape copies them into a new registry, so the
//! series of a deleted connector disappear without having to be unregistered.

use crate::worker::{Connector, TaskState};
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
}

/// Encodes the metrics of the given connectors and of their tasks.
pub fn encode(connectors: &[Connector]) -> String {
    let mut registry = Registry::with_prefix("millrace_connect");
    let label = |connector: &Connector| ("connector", escape(&connector.definition.name));
    let labeled = || {
        connectors.iter().flat_map(|connector| {
            connector.tasks.iter().enumerate().map(move |(id, task)| {
                (
                    [label(connector), ("task", id.to_string())],
                    connector,
                    task,
                )
            })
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
        for (labels, _, task) in labeled() {
            family
                .get_or_create(&labels)
                .inc_by(counter(&task.metrics).get());
        }
        registry.register(name, help, family);
    }

    let gauges: [(_, _, fn(TaskState) -> bool); 2] = [
        ("task_failed", "Whether the task has failed", |state| {
            matches!(state, TaskState::Failed(_))
        }),
        (
            "task_retrying",
            "Whether the task is waiting for its external system, for Kafka or for a topic",
            |state| matches!(state, TaskState::Retrying(_)),
        ),
    ];
    for (name, help, is_set) in gauges {
        let family = Family::<Labels, Gauge>::default();
        for (labels, connector, task) in labeled() {
            family
                .get_or_create(&labels)
                .set(is_set(connector.state_of(task)).into());
        }
        registry.register(name, help, family);
    }

    let lags = Family::<[(&'static str, String); 1], Gauge>::default();
    for connector in connectors {
        if let Some(lag) = connector.lag_records().and_then(|lag| lag.try_into().ok()) {
            lags.get_or_create(&[label(connector)]).set(lag);
        }
    }
    let help = "Records that the sink's group has yet to commit; absent while that is unknown";
    registry.register("sink_lag_records", help, lags);

    let mut text = String::new();
    prometheus_client::encoding::text::encode(&mut text, &registry)
        .expect("writing to a string succeeds");
    text
}

fn escape(label: &str) -> String {
    label.replace('\\', "\\\\").replace('"', "\\\"")
}
