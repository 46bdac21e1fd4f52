//! The validation of topologies, and the sizes of their internal topics.

use super::harness::Harness;
use crate::consumer::record::text;
use crate::streams::{Layout, StatusCode, Topology};
use millrace_wire::group_records::streams_group_topology_value::{
    CopartitionGroup, Subtopology, TopicInfo,
};

/// Builds a subtopology from words such as `source:t`. The word `join` copartitions its inputs.
pub fn subtopology(id: &str, words: &str) -> Subtopology {
    let mut built = Subtopology::default().with_subtopology_id(text(id));
    for word in words.split_whitespace() {
        let (kind, name) = word.split_once(':').unwrap_or((word, ""));
        let topic = TopicInfo::default().with_name(text(name));
        match kind {
            "source" => built.source_topics.push(topic.name),
            "sink" => built.repartition_sink_topics.push(topic.name),
            "repartition" => built.repartition_source_topics.push(topic),
            "changelog" => built.state_changelog_topics.push(topic),
            "join" => {
                let indexes = |count: usize| Vec::from_iter(0..count as i16);
                let group = CopartitionGroup::default()
                    .with_source_topics(indexes(built.source_topics.len()))
                    .with_repartition_source_topics(indexes(built.repartition_source_topics.len()));
                built.copartition_groups.push(group);
            }
            other => panic!("unknown word: {other}"),
        }
    }
    built
}

/// Builds a topology from subtopologies that are separated by `|`.
fn topology(description: &str) -> Topology {
    let subtopologies = description
        .split('|')
        .enumerate()
        .map(|(id, words)| subtopology(&id.to_string(), words));
    Topology::new(0, subtopologies.collect())
}

fn layout(description: &str) -> Layout {
    let mut harness = Harness::new();
    harness.run("topics two=2 five=5");
    let topology = topology(description);
    topology.validate().unwrap();
    Layout::new(&topology, harness.state_machine.catalog())
}

#[test]
fn internal_topics_follow_their_inputs() {
    for (description, expected) in [
        ("source:two source:five changelog:c", "c=5"),
        ("source:two source:five changelog:two", ""),
        ("source:two sink:r repartition:r", "r=2"),
        (
            "repartition:r changelog:c | source:two sink:r | source:five sink:r",
            "c=5 r=5",
        ),
        (
            "source:five sink:r | source:two repartition:r join changelog:c",
            "c=2 r=2",
        ),
        (
            "source:two sink:q | source:five sink:r | repartition:q repartition:r join",
            "q=5 r=5",
        ),
    ] {
        let sizes: Vec<String> = layout(description)
            .missing_topics
            .iter()
            .map(|(name, topic)| format!("{name}={}", topic.partitions))
            .collect();
        assert_eq!(sizes.join(" "), expected, "{description}");
    }
}

#[test]
fn unsuitable_topics_are_reported_and_nothing_is_created() {
    let mismatch = StatusCode::IncorrectlyPartitionedTopics;
    for (description, expected) in [
        ("source:absent changelog:c", StatusCode::MissingSourceTopics),
        ("source:two source:five join changelog:c", mismatch),
        ("source:two changelog:c changelog:five", mismatch),
    ] {
        let layout = layout(description);
        assert!(layout.missing_topics.is_empty(), "{description}");
        assert_eq!(layout.problem.unwrap().code, expected, "{description}");
    }
}

#[test]
fn topology_that_cannot_run_is_rejected() {
    for (description, reason) in [
        ("changelog:c", "reads no topic"),
        ("source:t | source:t", "also reads t"),
        ("repartition:r sink:r", "the size of r"),
    ] {
        let message = topology(description).validate().unwrap_err().message;
        assert!(message.contains(reason), "{message}");
    }
}
