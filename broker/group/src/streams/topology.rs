//! The topology of an application, and the checks that do not depend on the existing topics.

use super::{TaskKey, TaskRole};
use crate::classic::MAX_GROUP_RECORD_BYTES;
use crate::{GroupRejection, Name};
use millrace_wire::ErrorCode;
use millrace_wire::group_records::streams_group_topology_value::{
    CopartitionGroup, Subtopology, TopicInfo,
};
use std::collections::{BTreeMap, BTreeSet};

/// Partition counts by topic name.
pub(super) type PartitionCounts<'a> = BTreeMap<&'a str, i32>;

#[derive(Debug, Default, PartialEq)]
pub struct Topology {
    pub epoch: i32,
    /// The subtopologies, sorted by ID.
    pub subtopologies: Vec<Subtopology>,
    /// The position of the subtopology that reads each source topic and repartition topic.
    pub(super) readers: BTreeMap<Name, usize>,
}

impl Topology {
    pub fn new(epoch: i32, mut subtopologies: Vec<Subtopology>) -> Topology {
        subtopologies.sort_by(|left, right| left.subtopology_id.cmp(&right.subtopology_id));
        let mut readers = BTreeMap::new();
        for (position, subtopology) in subtopologies.iter().enumerate() {
            readers.extend(inputs(subtopology).map(|topic| (Name::from(topic), position)));
        }
        Topology {
            epoch,
            subtopologies,
            readers,
        }
    }

    /// Returns every topic that the topology names.
    pub fn topics(&self) -> BTreeSet<&str> {
        let mut topics = BTreeSet::from_iter(self.readers.keys().map(|topic| &**topic));
        for subtopology in &self.subtopologies {
            topics.extend(
                subtopology
                    .repartition_sink_topics
                    .iter()
                    .map(|topic| topic.as_str()),
            );
            topics.extend(
                subtopology
                    .state_changelog_topics
                    .iter()
                    .map(|topic| topic.name.as_str()),
            );
        }
        topics
    }

    /// Returns the topics that the broker creates. A source topic that doubles as a changelog
    /// belongs to the user, and is not among them.
    pub(super) fn internal_topics(&self) -> impl Iterator<Item = &TopicInfo> {
        self.subtopologies.iter().flat_map(move |subtopology| {
            subtopology
                .state_changelog_topics
                .iter()
                .filter(move |topic| !self.readers.contains_key(topic.name.as_str()))
                .chain(&subtopology.repartition_source_topics)
        })
    }

    pub(super) fn source_topics(&self) -> impl Iterator<Item = &str> {
        self.subtopologies
            .iter()
            .flat_map(|subtopology| &subtopology.source_topics)
            .map(|topic| topic.as_str())
    }

    /// Returns the key of the active tasks that read a topic. Its ID is empty if there are none.
    pub(crate) fn active_key(&self, topic: &str) -> TaskKey {
        let reader = self
            .readers
            .get(topic)
            .map(|position| &self.subtopologies[*position]);
        TaskRole::Active.key(reader.map_or("", |reader| reader.subtopology_id.as_str()))
    }

    /// Returns the counts of the source topics, and of the repartition topics that specify one.
    pub(super) fn fixed_counts(&self, source_count: impl Fn(&str) -> i32) -> PartitionCounts<'_> {
        self.internal_topics()
            .filter(|topic| topic.partitions > 0)
            .map(|topic| (topic.name.as_str(), topic.partitions))
            .chain(
                self.source_topics()
                    .map(|topic| (topic, source_count(topic))),
            )
            .collect()
    }

    /// Gives each other repartition topic the largest count among the inputs of its writers.
    pub(super) fn propagate<'a>(&'a self, mut counts: PartitionCounts<'a>) -> PartitionCounts<'a> {
        // The largest count is taken first, so one visit to each subtopology is enough.
        let mut pending = BTreeSet::from_iter(counts.iter().map(|(topic, count)| (*count, *topic)));
        let mut visited = BTreeSet::new();
        while let Some((count, topic)) = pending.pop_last() {
            if let Some(&reader) = self.readers.get(topic)
                && visited.insert(reader)
            {
                for sink in &self.subtopologies[reader].repartition_sink_topics {
                    let sink_count = *counts.entry(sink.as_str()).or_insert(count);
                    pending.insert((sink_count, sink.as_str()));
                }
            }
        }
        counts
    }

    /// Rejects a topology that could not run, whichever topics exist.
    pub fn validate(&self) -> Result<(), GroupRejection> {
        let invalid =
            |message: String| GroupRejection::new(ErrorCode::StreamsInvalidTopology, message);
        if self.bytes() > MAX_GROUP_RECORD_BYTES {
            return Err(invalid(format!(
                "The topology needs more than {MAX_GROUP_RECORD_BYTES} bytes; split it."
            )));
        }

        let counts = self.propagate(self.fixed_counts(|_| 1));
        for (position, subtopology) in self.subtopologies.iter().enumerate() {
            let id = subtopology.subtopology_id.as_str();
            self.check_subtopology(position, &counts)
                .map_err(|reason| invalid(format!("Subtopology {id} is invalid: {reason}.")))?;
        }
        Ok(())
    }

    fn check_subtopology(
        &self,
        position: usize,
        counts: &PartitionCounts<'_>,
    ) -> Result<(), String> {
        let subtopology = &self.subtopologies[position];
        let next = self.subtopologies.get(position + 1);
        if next.is_some_and(|next| next.subtopology_id == subtopology.subtopology_id) {
            return Err("another subtopology has the same ID".to_owned());
        }
        if inputs(subtopology).next().is_none() {
            return Err("it reads no topic".to_owned());
        }

        for topic in inputs(subtopology) {
            // A group has one offset for each partition, so two readers would overwrite each other.
            if self.readers.get(topic) != Some(&position) {
                return Err(format!("another subtopology also reads {topic}"));
            }
            if !counts.contains_key(topic) {
                return Err(format!("no source topic determines the size of {topic}"));
            }
        }
        for changelog in &subtopology.state_changelog_topics {
            if changelog.partitions != 0 {
                let topic = changelog.name.as_str();
                return Err(format!("changelog {topic} must not set a partition count"));
            }
        }

        let is_dangling = |group: &CopartitionGroup| copartitioned(subtopology, group).is_none();
        if subtopology.copartition_groups.iter().any(is_dangling) {
            return Err("a copartition group has an index that is out of range".to_owned());
        }
        Ok(())
    }
}

/// Returns the topics that a subtopology reads.
pub(super) fn inputs(subtopology: &Subtopology) -> impl Iterator<Item = &str> {
    subtopology
        .source_topics
        .iter()
        .chain(
            subtopology
                .repartition_source_topics
                .iter()
                .map(|topic| &topic.name),
        )
        .map(|topic| topic.as_str())
}

/// Returns the topics of a copartition group, or `None` if one of its indexes is out of range.
pub(super) fn copartitioned<'a>(
    subtopology: &'a Subtopology,
    group: &CopartitionGroup,
) -> Option<BTreeSet<&'a str>> {
    let mut topics = BTreeSet::new();
    for index in &group.source_topics {
        let index = usize::try_from(*index).ok()?;
        topics.insert(subtopology.source_topics.get(index)?.as_str());
    }
    for index in &group.repartition_source_topics {
        let index = usize::try_from(*index).ok()?;
        topics.insert(
            subtopology
                .repartition_source_topics
                .get(index)?
                .name
                .as_str(),
        );
    }
    Some(topics)
}
