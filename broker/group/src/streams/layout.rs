//! Derives the sizes of the internal topics and the number of tasks from the existing topics.

use super::topology::{PartitionCounts, copartitioned, inputs};
use super::{StatusCode, StreamsStatus, Topology};
use crate::Name;
use crate::catalog::TopicCatalog;
use millrace_wire::group_records::streams_group_topology_value::TopicInfo;
use std::collections::{BTreeMap, BTreeSet};

/// The number of topics that a status names.
const MAX_LISTED_TOPICS: usize = 10;

/// A topology applied to one version of the topic catalog.
#[derive(Debug, Default)]
pub struct Layout {
    /// The reason why the group is not ready.
    pub problem: Option<StreamsStatus>,
    /// The partition count that each topic must have, or nothing if the counts are unknown.
    pub partition_counts: BTreeMap<Name, i32>,
    /// The internal topics to create, with their partition counts.
    pub missing_topics: BTreeMap<Name, TopicInfo>,
    /// The tasks by subtopology. A group that is not ready has none.
    pub(super) tasks: BTreeMap<Name, SubtopologyTasks>,
    pub(super) metadata_hash: i64,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct SubtopologyTasks {
    pub count: i32,
    /// True if the tasks have a changelog, from which standby tasks can copy their state.
    pub is_stateful: bool,
}

impl Layout {
    pub fn new(topology: &Topology, catalog: &TopicCatalog) -> Layout {
        let mut layout = Layout::derive(topology, catalog).unwrap_or_else(|problem| Layout {
            problem: Some(problem),
            ..Layout::default()
        });
        layout.metadata_hash = catalog.metadata_hash(topology.topics().into_iter());
        layout
    }

    fn derive(topology: &Topology, catalog: &TopicCatalog) -> Result<Layout, StreamsStatus> {
        let mut counts = input_counts(topology, catalog)?;
        let mut layout = Layout::default();

        // A changelog has one partition for each task.
        for subtopology in &topology.subtopologies {
            let count = largest_count(&counts, inputs(subtopology));
            for changelog in &subtopology.state_changelog_topics {
                let size = counts.entry(changelog.name.as_str()).or_default();
                if !topology.readers.contains_key(changelog.name.as_str()) {
                    *size = count.max(*size);
                }
            }
            let id = Name::from(subtopology.subtopology_id.as_str());
            let is_stateful = !subtopology.state_changelog_topics.is_empty();
            layout
                .tasks
                .insert(id, SubtopologyTasks { count, is_stateful });
        }

        for topic in topology.internal_topics() {
            let name = topic.name.as_str();
            let expected = counts.get(name).copied().unwrap_or(0);
            let actual = existing_count(catalog, name);
            if actual == 0 {
                let sized = topic.clone().with_partitions(expected);
                layout.missing_topics.insert(name.into(), sized);
            } else if actual != expected {
                return Err(
                    StatusCode::IncorrectlyPartitionedTopics.with_detail(format!(
                        "Internal topic {name} has {actual} partitions, but needs {expected}."
                    )),
                );
            }
        }

        if !layout.missing_topics.is_empty() {
            let names = list(layout.missing_topics.keys().map(|name| &**name));
            let detail = format!("These internal topics do not exist yet: {names}.");
            layout.problem = Some(StatusCode::MissingInternalTopics.with_detail(detail));
            layout.tasks.clear();
        }
        layout.partition_counts = counts
            .into_iter()
            .map(|(topic, count)| (Name::from(topic), count))
            .collect();
        Ok(layout)
    }
}

/// Returns the partition counts of the source topics and the repartition topics.
fn input_counts<'a>(
    topology: &'a Topology,
    catalog: &TopicCatalog,
) -> Result<PartitionCounts<'a>, StreamsStatus> {
    let missing = list(
        topology
            .source_topics()
            .filter(|topic| catalog.topic_by_name(topic).is_none()),
    );
    if !missing.is_empty() {
        let detail = format!("These source topics do not exist: {missing}.");
        return Err(StatusCode::MissingSourceTopics.with_detail(detail));
    }

    let fixed = topology.fixed_counts(|topic| existing_count(catalog, topic));
    let mut counts = topology.propagate(fixed.clone());

    // As in the classic protocol, aligning a topic does not resize the topics downstream of it. A
    // converted application therefore finds its internal topics at the expected sizes.
    for subtopology in &topology.subtopologies {
        for group in &subtopology.copartition_groups {
            let topics = copartitioned(subtopology, group).unwrap_or_default();
            let required: BTreeSet<i32> = topics
                .iter()
                .filter_map(|topic| fixed.get(topic).copied())
                .collect();
            if required.len() > 1 {
                let names = list(topics.into_iter());
                let detail = format!("These joined topics need equal partition counts: {names}.");
                return Err(StatusCode::IncorrectlyPartitionedTopics.with_detail(detail));
            }

            let largest = largest_count(&counts, topics.iter().copied());
            let count = required.first().copied().unwrap_or(largest);
            counts.extend(topics.into_iter().map(|topic| (topic, count)));
        }
    }
    Ok(counts)
}

/// Returns a topic's partition count, or 0 if the topic does not exist.
pub(super) fn existing_count(catalog: &TopicCatalog, name: &str) -> i32 {
    catalog
        .topic_by_name(name)
        .map_or(0, |topic| topic.partitions().end)
}

fn largest_count<'a>(counts: &PartitionCounts<'_>, topics: impl Iterator<Item = &'a str>) -> i32 {
    topics
        .filter_map(|topic| counts.get(topic).copied())
        .max()
        .unwrap_or(0)
}

fn list<'a>(mut topics: impl Iterator<Item = &'a str>) -> String {
    let names = Vec::from_iter(topics.by_ref().take(MAX_LISTED_TOPICS)).join(", ");
    match topics.count() {
        0 => names,
        others => format!("{names} and {others} more"),
    }
}
