//! Helpers for describing groups and their expected assignments in a compact text form.

mod exhaustive;
mod properties;
mod range;
mod uniform;

use super::{Assignor, Subscriber};
use crate::Name;
use crate::catalog::{TopicCatalog, TopicInfo};
use crate::consumer::Partitions;
use std::collections::{BTreeMap, BTreeSet};
use uuid::Uuid;

#[derive(Clone, Debug, Default)]
struct Member {
    id: Name,
    instance_id: Option<Name>,
    rack: Option<Name>,
    topics: BTreeSet<Uuid>,
    previous: Partitions,
}

/// A test group, with each member's previous assignment.
#[derive(Clone, Debug)]
struct Group {
    assignor: Assignor,
    catalog: TopicCatalog,
    members: Vec<Member>,
}

fn id(topic: &str) -> Uuid {
    let mut bytes = [0; 16];
    bytes[..topic.len()].copy_from_slice(topic.as_bytes());
    Uuid::from_bytes(bytes)
}

/// Builds a topic. Each string lists the replica racks of one partition, one letter per rack.
fn topic(name: &str, racks: &[&str]) -> TopicInfo {
    let replicas = |racks: &&str| racks.chars().map(|rack| rack.to_string().into()).collect();
    TopicInfo {
        id: id(name),
        name: name.into(),
        racks: racks.iter().map(replicas).collect(),
    }
}

/// Parses partitions written as `t 0 1 2, u 5`.
fn partitions(text: &str) -> Partitions {
    let topics = text
        .split(',')
        .filter(|topic| !topic.trim().is_empty())
        .map(|topic| {
            let mut words = topic.split_whitespace();
            let name = words.next().expect("a topic's name");
            (
                id(name),
                words
                    .map(|word| word.parse().expect("a partition's number"))
                    .collect(),
            )
        });
    topics.collect()
}

fn text(partitions: &Partitions) -> String {
    let topics = partitions.iter().map(|(topic, partitions)| {
        let name: String = topic
            .as_bytes()
            .iter()
            .take_while(|byte| **byte != 0)
            .map(|byte| char::from(*byte))
            .collect();
        let numbers = partitions.iter().map(|partition| format!(" {partition}"));
        name + &numbers.collect::<String>()
    });
    topics.collect::<Vec<_>>().join(", ")
}

impl Group {
    /// Creates a group without racks from topics and partition counts, written as `t 3, u 1`.
    fn new(assignor: Assignor, topics: &str) -> Group {
        let topics = topics.split(',').map(|entry| {
            let mut words = entry.split_whitespace();
            let name = words.next().expect("a topic's name");
            let len = words.next().expect("a number of partitions");
            topic(name, &vec![""; len.parse().expect("a number")])
        });
        Group {
            assignor,
            catalog: topics.collect(),
            members: Vec::new(),
        }
    }

    fn in_racks(assignor: Assignor, topics: impl IntoIterator<Item = TopicInfo>) -> Group {
        Group {
            assignor,
            catalog: topics.into_iter().collect(),
            members: Vec::new(),
        }
    }

    fn member(mut self, id_: &str, topics: &str, previous: &str) -> Group {
        self.members.push(Member {
            id: id_.into(),
            topics: topics.split_whitespace().map(id).collect(),
            previous: partitions(previous),
            ..Member::default()
        });
        self
    }

    /// Sets the rack of the most recently added member.
    fn rack(mut self, rack: &str) -> Group {
        self.members.last_mut().expect("a member").rack = Some(rack.into());
        self
    }

    fn instance(mut self, instance_id: &str) -> Group {
        self.members.last_mut().expect("a member").instance_id = Some(instance_id.into());
        self
    }

    fn without(mut self, id: &str) -> Group {
        self.members.retain(|member| &*member.id != id);
        self
    }

    fn assign(&self) -> Vec<Partitions> {
        let subscribers: Vec<Subscriber<'_>> = self
            .members
            .iter()
            .map(|member| Subscriber {
                id: &member.id,
                instance_id: member.instance_id.as_ref(),
                rack: member.rack.as_ref(),
                topics: member.topics.clone(),
                previous: &member.previous,
            })
            .collect();
        self.assignor.assign(&subscribers, &self.catalog)
    }

    /// Runs the assignor and stores the result as each member's previous assignment.
    fn assigned(mut self) -> Group {
        let assigned = self.assign();
        for (member, assigned) in self.members.iter_mut().zip(assigned) {
            member.previous = assigned;
        }
        self
    }

    /// Asserts the assignment, written as `a: t 0 1; b: t 2`.
    fn check(&self, expected: &str) {
        let assigned = self.assign();
        let members = self
            .members
            .iter()
            .zip(&assigned)
            .map(|(member, assigned)| {
                format!("{}: {}", member.id, text(assigned))
                    .trim()
                    .to_string()
            });
        assert_eq!(members.collect::<Vec<_>>().join("; "), expected);
    }

    fn loads(&self) -> Vec<usize> {
        self.members
            .iter()
            .map(|member| load(&member.previous))
            .collect()
    }

    /// Counts the partitions that are assigned to a member that did not have them in `before`.
    fn moved_from(&self, before: &Group) -> usize {
        let previous: BTreeMap<&Name, &Partitions> = before
            .members
            .iter()
            .map(|member| (&member.id, &member.previous))
            .collect();
        let arrived = self.members.iter().map(|member| {
            let previous = previous.get(&member.id);
            let stayed = |(topic, partition): &(Uuid, i32)| {
                previous.is_some_and(|previous| {
                    previous
                        .get(topic)
                        .is_some_and(|previous| previous.contains(partition))
                })
            };
            topic_partitions(&member.previous)
                .filter(|entry| !stayed(entry))
                .count()
        });
        arrived.sum()
    }
}

fn load(partitions: &Partitions) -> usize {
    partitions.values().map(BTreeSet::len).sum()
}

fn topic_partitions(partitions: &Partitions) -> impl Iterator<Item = (Uuid, i32)> {
    partitions
        .iter()
        .flat_map(|(topic, partitions)| partitions.iter().map(|partition| (*topic, *partition)))
}

fn sorted(mut loads: Vec<usize>) -> Vec<usize> {
    loads.sort_unstable();
    loads
}
