//! The `range` assignor, compatible with the Java client's.
//!
//! For each topic, every subscriber gets a contiguous range of partitions. If the partitions do not
//! divide evenly, the first subscribers get one more each.

use crate::TopicPartition;
use crate::producer::partitioner::partition_for_key;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

pub const NAME: &str = "range";

/// The member that gets the first partitions of a topic.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum FirstMember {
    /// The same member for all topics, as in the Java client. That member gets every topic that has
    /// a single partition.
    Lowest,
    /// The member that a hash of the topic's name selects. A new topic then moves no other topic.
    ByTopicName,
}

/// A group member and the topics that it subscribes to, as input to the assignor.
#[derive(Clone, Debug)]
pub struct Subscriber {
    pub member_id: String,
    pub instance_id: Option<String>,
    pub topics: BTreeSet<String>,
}

/// Returns each member's partitions. Static members come first, ordered by instance ID, followed by
/// the others, ordered by member ID.
pub fn assign(
    subscribers: &[Subscriber],
    partitions: &BTreeMap<String, i32>,
    first_member: FirstMember,
) -> BTreeMap<String, Vec<TopicPartition>> {
    let mut members: Vec<&Subscriber> = subscribers.iter().collect();
    members.sort_by_key(|member| {
        (
            member.instance_id.is_none(),
            member.instance_id.as_deref(),
            &member.member_id,
        )
    });
    let member_ids = members.iter().map(|member| member.member_id.clone());
    let mut assigned: BTreeMap<String, Vec<TopicPartition>> =
        member_ids.map(|id| (id, Vec::new())).collect();
    for (topic, &count) in partitions {
        let name: Arc<str> = Arc::from(topic.as_str());
        let mut subscribed: Vec<&&Subscriber> = members
            .iter()
            .filter(|member| member.topics.contains(topic))
            .collect();
        let Ok(subscriber_count) = i32::try_from(subscribed.len()) else {
            continue;
        };
        if subscriber_count == 0 {
            continue;
        }
        if first_member == FirstMember::ByTopicName {
            let first = partition_for_key(topic.as_bytes(), subscriber_count);
            subscribed.rotate_left(first as usize);
        }

        let mut next = 0;
        for (member, index) in subscribed.iter().zip(0..) {
            let share = count / subscriber_count + i32::from(index < count % subscriber_count);
            if let Some(member_partitions) = assigned.get_mut(&member.member_id) {
                let ids = next..next + share;
                member_partitions.extend(ids.map(|id| TopicPartition::new(Arc::clone(&name), id)));
            }
            next += share;
        }
    }
    assigned
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn subscriber(member_id: &str, instance_id: Option<&str>, topics: &[&str]) -> Subscriber {
        Subscriber {
            member_id: member_id.to_owned(),
            instance_id: instance_id.map(str::to_owned),
            topics: topics.iter().map(|&topic| topic.to_owned()).collect(),
        }
    }

    fn format_assignment(assigned: &BTreeMap<String, Vec<TopicPartition>>) -> Vec<String> {
        let members = assigned.iter().map(|(member, partitions)| {
            let partitions: Vec<String> = partitions.iter().map(ToString::to_string).collect();
            format!("{member}: {}", partitions.join(" "))
        });
        members.collect()
    }

    /// The expected assignment is the one that a Java group leader computed for the same input.
    #[test]
    fn static_members_sort_first_and_first_members_get_the_remainder() {
        let members = [
            subscriber("console", None, &["t1", "t2"]),
            subscriber("inst-1-x", Some("inst-1"), &["t1"]),
        ];
        let partitions = BTreeMap::from([("t1".to_owned(), 3), ("t2".to_owned(), 1)]);
        assert_eq!(
            format_assignment(&assign(&members, &partitions, FirstMember::Lowest)),
            ["console: t1-2 t2-0", "inst-1-x: t1-0 t1-1"]
        );
    }

    #[test]
    fn surplus_members_get_no_partitions() {
        let members = ["a", "b", "c"].map(|id| subscriber(id, None, &["t"]));
        let partitions = BTreeMap::from([("t".to_owned(), 2)]);
        assert_eq!(
            format_assignment(&assign(&members, &partitions, FirstMember::Lowest)),
            ["a: t-0", "b: t-1", "c: "]
        );
    }

    #[test]
    fn topics_with_one_partition_can_be_spread_over_the_members() {
        let names = Vec::from_iter((0..100).map(|number| format!("topic-{number}")));
        let topics = Vec::from_iter(names.iter().map(String::as_str));
        let members = ["a", "b", "c"].map(|id| subscriber(id, None, &topics));
        let partitions = names.iter().map(|name| (name.clone(), 1)).collect();

        let assigned = assign(&members, &partitions, FirstMember::ByTopicName);
        assert!(assigned.values().all(|share| share.len() >= 20));
    }

    proptest! {
        #[test]
        fn every_subscribed_partition_has_exactly_one_owner(
            subscriptions in proptest::collection::vec(proptest::collection::btree_set("[a-d]", 0..4), 0..6),
            counts in proptest::collection::btree_map("[a-d]", 0..9i32, 0..4),
            first_member in prop_oneof![Just(FirstMember::Lowest), Just(FirstMember::ByTopicName)],
        ) {
            let members: Vec<Subscriber> = subscriptions
                .into_iter()
                .zip(0..)
                .map(|(topics, id)| Subscriber { member_id: format!("m{id}"), instance_id: None, topics })
                .collect();
            let assigned = assign(&members, &counts, first_member);
            let mut owned: Vec<&TopicPartition> = assigned.values().flatten().collect();
            owned.sort();
            let expected: Vec<TopicPartition> = counts
                .iter()
                .filter(|(topic, _)| members.iter().any(|member| member.topics.contains(*topic)))
                .flat_map(|(topic, &count)| (0..count).map(|id| TopicPartition::new(topic.as_str(), id)))
                .collect();
            prop_assert_eq!(owned, expected.iter().collect::<Vec<_>>());
        }
    }
}
