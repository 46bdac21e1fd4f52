//! Constraints across settings, such as ordering between two values and required list entries.

use super::derived::SettingsReader;
use super::{quorum, table, tiering};

/// Pairs in which the first setting must not exceed the second.
const LESS_OR_EQUAL: &[(&str, &str)] = &[
    (
        "group.min.session.timeout.ms",
        "group.max.session.timeout.ms",
    ),
    (
        "group.consumer.min.session.timeout.ms",
        "group.consumer.session.timeout.ms",
    ),
    (
        "group.consumer.session.timeout.ms",
        "group.consumer.max.session.timeout.ms",
    ),
    (
        "group.consumer.min.heartbeat.interval.ms",
        "group.consumer.heartbeat.interval.ms",
    ),
    (
        "group.consumer.heartbeat.interval.ms",
        "group.consumer.max.heartbeat.interval.ms",
    ),
    (
        "group.consumer.min.assignment.interval.ms",
        "group.consumer.assignment.interval.ms",
    ),
    (
        "group.consumer.assignment.interval.ms",
        "group.consumer.max.assignment.interval.ms",
    ),
    (
        "group.share.min.heartbeat.interval.ms",
        "group.share.heartbeat.interval.ms",
    ),
    (
        "group.share.heartbeat.interval.ms",
        "group.share.max.heartbeat.interval.ms",
    ),
    (
        "group.share.min.session.timeout.ms",
        "group.share.session.timeout.ms",
    ),
    (
        "group.share.session.timeout.ms",
        "group.share.max.session.timeout.ms",
    ),
    (
        "group.share.min.record.lock.duration.ms",
        "group.share.record.lock.duration.ms",
    ),
    (
        "group.share.record.lock.duration.ms",
        "group.share.max.record.lock.duration.ms",
    ),
    (
        "group.share.min.delivery.count.limit",
        "group.share.delivery.count.limit",
    ),
    (
        "group.share.delivery.count.limit",
        "group.share.max.delivery.count.limit",
    ),
    (
        "group.share.min.partition.max.record.locks",
        "group.share.partition.max.record.locks",
    ),
    (
        "group.share.partition.max.record.locks",
        "group.share.max.partition.max.record.locks",
    ),
    (
        "group.share.min.assignment.interval.ms",
        "group.share.assignment.interval.ms",
    ),
    (
        "group.share.assignment.interval.ms",
        "group.share.max.assignment.interval.ms",
    ),
    ("group.share.max.size", "group.share.max.share.sessions"),
    (
        "group.streams.min.heartbeat.interval.ms",
        "group.streams.heartbeat.interval.ms",
    ),
    (
        "group.streams.heartbeat.interval.ms",
        "group.streams.max.heartbeat.interval.ms",
    ),
    (
        "group.streams.min.session.timeout.ms",
        "group.streams.session.timeout.ms",
    ),
    (
        "group.streams.session.timeout.ms",
        "group.streams.max.session.timeout.ms",
    ),
    (
        "group.streams.min.assignment.interval.ms",
        "group.streams.assignment.interval.ms",
    ),
    (
        "group.streams.assignment.interval.ms",
        "group.streams.max.assignment.interval.ms",
    ),
    (
        "group.streams.num.standby.replicas",
        "group.streams.max.standby.replicas",
    ),
    (
        "log.cleaner.min.compaction.lag.ms",
        "log.cleaner.max.compaction.lag.ms",
    ),
    ("millrace.log.budget.bytes", "millrace.log.limit.bytes"),
];

/// Pairs in which the first setting must be less than the second. With a heartbeat interval as long
/// as the session timeout, every session would expire.
const STRICTLY_LESS: &[(&str, &str)] = &[
    (
        "group.consumer.heartbeat.interval.ms",
        "group.consumer.session.timeout.ms",
    ),
    (
        "group.share.heartbeat.interval.ms",
        "group.share.session.timeout.ms",
    ),
    (
        "group.streams.heartbeat.interval.ms",
        "group.streams.session.timeout.ms",
    ),
];

pub(super) fn check(reader: &mut SettingsReader<'_>) {
    for (low, high) in LESS_OR_EQUAL {
        let (low_value, high_value) = (reader.number(low), reader.number(high));
        // The value -1 stands for a default that is derived from the other setting.
        if low_value > high_value && high_value != -1 {
            let message = format!("{low} ({low_value}) must not exceed {high} ({high_value})");
            reader.report_invalid(setting_to_blame(reader, low, high), message);
        }
    }

    for (low, high) in STRICTLY_LESS {
        let (low_value, high_value) = (reader.number(low), reader.number(high));
        if low_value >= high_value {
            let message = format!("{low} ({low_value}) must be less than {high} ({high_value})");
            reader.report_invalid(setting_to_blame(reader, low, high), message);
        }
    }

    for name in [
        "log.retention.ms",
        "log.retention.minutes",
        "log.retention.hours",
    ] {
        if reader.static_value(name).is_some() && reader.number(name) == 0 {
            let message = "0 would retain no records; use 1 or more, or -1 for unlimited retention"
                .to_owned();
            reader.report_invalid(name, message);
        }
    }

    let queued = "queued.max.request.bytes";
    let largest = "socket.request.max.bytes";
    if reader.number(queued) > 0 && reader.number(queued) < reader.number(largest) {
        let message = format!(
            "must be large enough for one request of {} bytes ({largest})",
            reader.number(largest)
        );
        reader.report_invalid(queued, message);
    }

    quorum::check_peer_timeout(reader);
    check_group_settings(reader);
    tiering::check_broker(reader);
}

/// Returns the setting to report the error against, preferring one that the user set.
fn setting_to_blame(
    reader: &SettingsReader<'_>,
    low: &'static str,
    high: &'static str,
) -> &'static str {
    match reader.static_value(low) {
        Some(_) => low,
        None => high,
    }
}

fn check_group_settings(reader: &mut SettingsReader<'_>) {
    const PROTOCOLS: &str = "group.coordinator.rebalance.protocols";
    const ASSIGNORS: &str = "group.consumer.assignors";
    if !reader.items(PROTOCOLS).iter().any(|name| name == "classic") {
        let message = "the classic protocol is required; use classic,consumer or classic";
        reader.report_invalid(PROTOCOLS, message.to_owned());
    }
    let given = reader.items(ASSIGNORS);
    let mut names: Vec<&str> = given
        .iter()
        .map(|name| table::assignor_name(name))
        .collect();
    if names.is_empty() {
        let message = "at least one assignor is required; the choices are uniform and range";
        reader.report_invalid(ASSIGNORS, message.to_owned());
    }
    names.sort_unstable();
    if let Some(duplicate) = names.windows(2).find(|pair| pair[0] == pair[1]) {
        reader.report_invalid(ASSIGNORS, format!("{} is listed twice", duplicate[0]));
    }
}
