//! The assignors' input: members and their subscriptions, in a canonical order.

use super::Subscriber;
use crate::catalog::{TopicCatalog, TopicInfo};
use crate::consumer::Partitions;
use std::cmp::Reverse;
use std::collections::{BTreeMap, HashMap};
use uuid::Uuid;

/// A group's subscriptions. Members are identified by their index in `members`, and racks by a
/// number.
pub struct Subscriptions<'a> {
    /// Static members come first, as in Kafka, so that their order survives a change of member ID.
    pub members: Vec<&'a Subscriber<'a>>,
    pub pools: Vec<TopicPool<'a>>,
    /// The rack of each member.
    pub racks: Vec<Option<usize>>,
    racks_by_name: HashMap<&'a str, usize>,
    /// For each member, its index in the caller's list.
    input_order: Vec<usize>,
}

/// A pool is a set of topics with identical subscribers, so its partitions are interchangeable.
pub struct TopicPool<'a> {
    /// Sorted by name. Every topic has at least one partition.
    pub topics: Vec<&'a TopicInfo>,
    /// Member indexes, ascending. A position in this list is called a subscriber index.
    pub subscribers: Vec<usize>,
}

impl TopicPool<'_> {
    pub fn len(&self) -> usize {
        self.topics.iter().map(|topic| topic.racks.len()).sum()
    }
}

impl<'a> Subscriptions<'a> {
    pub fn new(members: &'a [Subscriber<'a>], catalog: &'a TopicCatalog) -> Subscriptions<'a> {
        let mut input_order: Vec<usize> = (0..members.len()).collect();
        input_order.sort_by_key(|index| {
            let member = &members[*index];
            (member.instance_id.is_none(), member.instance_id, member.id)
        });
        let members: Vec<_> = input_order.iter().map(|index| &members[*index]).collect();
        let mut racks_by_name = HashMap::new();
        let mut racks = Vec::with_capacity(members.len());
        for member in &members {
            let next_number = racks_by_name.len();
            let number =
                |rack: &'a crate::Name| *racks_by_name.entry(&**rack).or_insert(next_number);
            racks.push(member.rack.map(number));
        }
        Subscriptions {
            pools: pools(&members, catalog),
            members,
            racks,
            racks_by_name,
            input_order,
        }
    }

    pub fn has_racks(&self) -> bool {
        !self.racks_by_name.is_empty()
    }

    /// Returns the racks that have both a replica of the partition and a member.
    pub fn replica_racks(
        &self,
        topic: &TopicInfo,
        partition: usize,
    ) -> impl Iterator<Item = usize> {
        topic.racks[partition]
            .iter()
            .filter_map(|rack| self.racks_by_name.get(&**rack).copied())
    }

    /// Reorders the assignments from the canonical member order to the caller's order.
    pub fn in_input_order(&self, mut assignments: Vec<Partitions>) -> Vec<Partitions> {
        let mut reordered = vec![Partitions::new(); assignments.len()];
        for (assignments, input_order) in assignments.iter_mut().zip(&self.input_order) {
            reordered[*input_order] = std::mem::take(assignments);
        }
        reordered
    }
}

/// Groups topics into pools. Pools with the fewest subscribers are the most constrained and come
/// first.
fn pools<'a>(members: &[&Subscriber<'_>], catalog: &'a TopicCatalog) -> Vec<TopicPool<'a>> {
    let mut by_topic: HashMap<Uuid, Vec<usize>> = HashMap::new();
    for (index, member) in members.iter().enumerate() {
        for topic in &member.topics {
            by_topic.entry(*topic).or_default().push(index);
        }
    }
    let mut pools: BTreeMap<Vec<usize>, Vec<&TopicInfo>> = BTreeMap::new();
    for (topic, subscribers) in by_topic {
        if let Some(topic) = catalog
            .topic_by_id(&topic)
            .filter(|topic| !topic.racks.is_empty())
        {
            pools.entry(subscribers).or_default().push(topic);
        }
    }
    let mut pools: Vec<TopicPool<'_>> = pools
        .into_iter()
        .map(|(subscribers, mut topics)| {
            topics.sort_by_key(|topic| &topic.name);
            TopicPool {
                topics,
                subscribers,
            }
        })
        .collect();
    pools.sort_by_key(|pool| {
        (
            pool.subscribers.len(),
            Reverse(pool.len()),
            &pool.topics[0].name,
        )
    });
    pools
}
