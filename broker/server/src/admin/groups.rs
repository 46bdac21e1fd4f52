//! Metrics of consumer, streams and share groups.
//!
//! Only a group's coordinator has its committed offsets, so the coordinator reports the whole lag.
//! It takes a partition's end from its own replica if that is in sync. For the other partitions, a
//! scrape first asks their leaders. An offset whose leader does not answer counts as unknown.

use super::gather::{MetricFamily, MetricValue};
use millrace_api::Broker;
use millrace_cluster::LogRange;
use millrace_common::metrics::{OTHER, table};
use millrace_common::ports::RaftGroupId;
use millrace_group::Name;
use millrace_group::offsets::OffsetsByTopic;
use millrace_group::state_machine::Group;
use millrace_replica::PartitionHandle;
use std::collections::{BTreeMap, BTreeSet, HashMap};

/// All group states, so that a state with no groups is reported as 0 instead of missing.
const STATES: [&str; 6] = [
    "Empty",
    "PreparingRebalance",
    "CompletingRebalance",
    "Assigning",
    "Reconciling",
    "Stable",
];

const STREAMS_STATES: [&str; 5] = ["Empty", "NotReady", "Assigning", "Reconciling", "Stable"];

/// The offsets of partitions as their leaders on other brokers reported them.
pub type RemoteRanges = HashMap<RaftGroupId, LogRange>;

/// The committed offset of a consumer group in one existing partition.
struct Commit<'a> {
    group: &'a Name,
    topic: &'a Name,
    offset: i64,
    /// The partition's raft group.
    partition: RaftGroupId,
    /// This broker's replica, if it is in sync.
    local_replica: Option<&'a PartitionHandle>,
}

/// The number of groups in each state, and of their members.
struct GroupCensus {
    states: Vec<(Vec<String>, MetricValue)>,
    members: MetricValue,
}

impl GroupCensus {
    fn take(broker: &Broker, states: &[&'static str], includes: fn(&Group) -> bool) -> GroupCensus {
        let mut counts = BTreeMap::from_iter(states.iter().map(|state| (*state, 0_u64)));
        let mut members = 0;
        for coordinator in broker.groups.ready() {
            coordinator.inspect(|state_machine| {
                for group in state_machine.groups().filter(|group| includes(group)) {
                    *counts.entry(group.state()).or_default() += 1;
                    members += group.member_count() as u64;
                }
            });
        }

        GroupCensus {
            states: counts
                .into_iter()
                .map(|(state, count)| (vec![state.to_owned()], MetricValue::Integer(count)))
                .collect(),
            members: MetricValue::Integer(members),
        }
    }
}

pub fn groups(families: &mut Vec<MetricFamily>, broker: &Broker, remote: &RemoteRanges) {
    let census = GroupCensus::take(broker, &STATES, |group| {
        matches!(group, Group::Classic(_) | Group::Consumer(_))
    });

    let mut lags: BTreeMap<(Name, Name), u64> = BTreeMap::new();
    let mut unknown: BTreeMap<(Name, Name), u64> = BTreeMap::new();
    for_each_commit(broker, |commit| {
        let key = (commit.group.clone(), commit.topic.clone());
        let range = remote.get(&commit.partition).copied();
        let Some(range) = range.or_else(|| commit.local_replica.map(LogRange::of)) else {
            *unknown.entry(key).or_default() += 1;
            return;
        };
        // Records that were deleted before being read do not count as lag.
        let read = commit.offset.max(range.log_start);
        let behind = range.high_watermark.saturating_sub(read).max(0);
        *lags.entry(key).or_default() += behind.unsigned_abs();
    });

    let max_series = broker.static_config.metrics_max_group_topics;
    families.extend([
        MetricFamily::new(&table::GROUPS, census.states),
        MetricFamily::new(&table::GROUP_MEMBERS, [(Vec::new(), census.members)]),
        MetricFamily::new(&table::GROUP_LAG, bounded(lags, max_series)),
        MetricFamily::new(&table::GROUP_LAG_UNKNOWN, bounded(unknown, max_series)),
    ]);
}

pub fn streams_groups(families: &mut Vec<MetricFamily>, broker: &Broker) {
    let census = GroupCensus::take(broker, &STREAMS_STATES, |group| {
        matches!(group, Group::Streams(_))
    });
    families.extend([
        MetricFamily::new(&table::STREAMS_GROUPS, census.states),
        MetricFamily::new(
            &table::STREAMS_GROUP_MEMBERS,
            [(Vec::new(), census.members)],
        ),
    ]);
}

pub fn share_groups(families: &mut Vec<MetricFamily>, broker: &Broker) {
    let census = GroupCensus::take(broker, &["Empty", "Stable"], |group| {
        matches!(group, Group::Share(_))
    });

    // A topic for which no leader answered has no series, instead of a lag of 0.
    let mut lags = BTreeMap::new();
    let mut unknown = BTreeMap::new();
    for (key, lag) in broker.groups.share_lags() {
        if lag.unknown_partitions > 0 {
            unknown.insert(key.clone(), lag.unknown_partitions);
        }
        if lag.unknown_partitions == 0 || lag.records > 0 {
            lags.insert(key, lag.records);
        }
    }

    let max_series = broker.static_config.metrics_max_group_topics;
    families.extend([
        MetricFamily::new(&table::SHARE_GROUPS, census.states),
        MetricFamily::new(&table::SHARE_GROUP_MEMBERS, [(Vec::new(), census.members)]),
        MetricFamily::new(&table::SHARE_GROUP_LAG, bounded(lags, max_series)),
        MetricFamily::new(
            &table::SHARE_GROUP_LAG_UNKNOWN,
            bounded(unknown, max_series),
        ),
    ]);
}

/// Returns the partitions that have a committed offset here, but no replica that is in sync.
pub fn remote_partitions(broker: &Broker) -> BTreeSet<RaftGroupId> {
    let mut partitions = BTreeSet::new();
    for_each_commit(broker, |commit| {
        if commit.local_replica.is_none() {
            partitions.insert(commit.partition);
        }
    });
    partitions
}

/// Visits the committed offsets of all groups that this broker coordinates.
fn for_each_commit(broker: &Broker, mut visit: impl FnMut(Commit)) {
    let hosting = broker.replicas.hosted();
    let leaders = broker.replicas.cluster().leaders();
    let mut visit_topics = |group: &Name, topics: &OffsetsByTopic| {
        for (name, partitions) in topics {
            let Some(hosted) = hosting.topic(name) else {
                continue;
            };
            for (index, committed) in partitions {
                if committed.belongs_to(&hosted.topic.id) && hosted.has_partition(*index) {
                    let partition = hosted.topic.partitions[*index as usize].group;
                    let leader = leaders.get(partition);
                    let is_in_sync =
                        leader.is_some_and(|leader| leader.in_sync.contains(&broker.id()));
                    visit(Commit {
                        group,
                        topic: name,
                        offset: committed.offset,
                        partition,
                        local_replica: hosted.partition(*index).filter(|_| is_in_sync),
                    });
                }
            }
        }
    };
    for coordinator in broker.groups.ready() {
        coordinator.inspect(|state_machine| {
            for (group, topics) in state_machine.offsets().groups() {
                visit_topics(group, topics);
            }
        });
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
