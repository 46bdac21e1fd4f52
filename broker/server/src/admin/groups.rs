//! Consumer group metrics.

use super::gather::{MetricFamily, MetricValue};
use millrace_api::Broker;
use millrace_cluster::reconcile::HostedTopics;
use millrace_common::metrics::{OTHER, table};
use millrace_group::Name;
use millrace_group::offsets::OffsetsByTopic;
use std::collections::BTreeMap;

/// All group states, so that a state with no groups is reported as 0 instead of missing.
const STATES: [&str; 6] = [
    "Empty",
    "PreparingRebalance",
    "CompletingRebalance",
    "Assigning",
    "Reconciling",
    "Stable",
];

pub fn groups(families: &mut Vec<MetricFamily>, broker: &Broker) {
    let hosting = broker.replicas.hosted();
    let mut states: BTreeMap<&str, u64> = STATES.map(|state| (state, 0)).into();
    let mut members = 0;
    let mut lags: BTreeMap<(Name, Name), u64> = BTreeMap::new();
    for coordinator in broker.groups.ready() {
        coordinator.inspect(|state_machine| {
            for group in state_machine.groups() {
                *states.entry(group.state()).or_default() += 1;
                members += group.member_count() as u64;
            }
            for (group, topics) in state_machine.offsets().groups() {
                add_lag(&mut lags, &hosting, group, topics);
            }
        });
    }
    let series =
        |(label, count): (&str, u64)| (vec![label.to_owned()], MetricValue::Integer(count));
    families.extend([
        MetricFamily::new(&table::GROUPS, states.into_iter().map(series)),
        MetricFamily::new(
            &table::GROUP_MEMBERS,
            [(Vec::new(), MetricValue::Integer(members))],
        ),
        MetricFamily::new(
            &table::GROUP_LAG,
            bounded(lags, broker.static_config.metrics_max_group_topics),
        ),
    ]);
}

/// Adds a group's lag per topic. Only its coordinator has a group's offsets, so this counts every
/// partition with a local replica, whether it leads or follows.
fn add_lag(
    lags: &mut BTreeMap<(Name, Name), u64>,
    hosting: &HostedTopics,
    group: &Name,
    topics: &OffsetsByTopic,
) {
    for (name, partitions) in topics {
        let Some(topic) = hosting.topic(name) else {
            continue;
        };
        for (index, committed) in partitions {
            if !committed.belongs_to(&topic.topic.id) {
                continue;
            }
            let Some(positions) = topic.partition(*index).map(|handle| handle.positions()) else {
                continue;
            };
            // Records that were deleted before being read do not count as lag.
            let read = committed.offset.max(positions.log_start.0);
            let behind = positions.high_watermark.0.saturating_sub(read).max(0);
            *lags.entry((group.clone(), name.clone())).or_default() += behind.unsigned_abs();
        }
    }
}

/// Labels the first `max` entries by name, and sums the rest into one series.
fn bounded(
    lags: BTreeMap<(Name, Name), u64>,
    max: usize,
) -> impl Iterator<Item = (Vec<String>, MetricValue)> {
    let mut lags = lags.into_iter();
    let named: Vec<_> = lags.by_ref().take(max).collect();
    let other: u64 = lags.map(|(_, lag)| lag).sum();
    let other = ((Name::from(OTHER), Name::from(OTHER)), other);
    named
        .into_iter()
        .chain([other])
        .map(|((group, topic), lag)| {
            (
                vec![group.to_string(), topic.to_string()],
                MetricValue::Integer(lag),
            )
        })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lags_beyond_the_limit_are_summed() {
        let lag = |group: &str, lag| ((Name::from(group), Name::from("t")), lag);
        let lags = BTreeMap::from([lag("a", 1), lag("b", 2), lag("c", 4)]);
        let series: Vec<_> = bounded(lags, 1)
            .map(|(labels, value)| match value {
                MetricValue::Integer(lag) => (labels[0].clone(), lag),
                other => panic!("{other:?}"),
            })
            .collect();
        assert_eq!(series, [("a".to_owned(), 1), (OTHER.to_owned(), 6)]);
    }
}
