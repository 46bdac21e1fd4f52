//! Property tests for both assignors.

use super::{Group, Member, id, load, sorted, topic, topic_partitions};
use crate::Name;
use crate::consumer::Partitions;
use crate::consumer::assignor::Assignor;
use proptest::prelude::*;
use std::collections::{BTreeMap, BTreeSet};
use uuid::Uuid;

const TOPICS: [&str; 6] = ["t", "u", "v", "w", "x", "y"];

fn any_topics(racks: &'static str) -> impl Strategy<Value = Vec<super::TopicInfo>> {
    let partitions = prop::collection::vec(
        prop::sample::select(vec!["", "x", "y", "z", "xy", "xz", "yz"]),
        0..12,
    );
    prop::collection::vec(partitions, 1..TOPICS.len()).prop_map(move |topics| {
        let topics = topics
            .iter()
            .zip(TOPICS)
            .map(|(partitions, name)| match racks {
                "" => topic(name, &vec![""; partitions.len()]),
                _ => topic(name, partitions),
            });
        topics.collect()
    })
}

fn any_member() -> impl Strategy<Value = Member> {
    let numbers = prop::collection::btree_set(-1..12_i32, 1..6);
    let topics = prop::sample::subsequence(TOPICS.to_vec(), 0..=TOPICS.len());
    let previous = prop::collection::vec((prop::sample::select(TOPICS.to_vec()), numbers), 0..4);
    let rack = prop::option::of(prop::sample::select(vec!["x", "y", "z", "q"]));
    (topics, previous, rack, any::<bool>()).prop_map(|(topics, previous, rack, is_static)| Member {
        topics: topics.into_iter().map(id).collect(),
        previous: previous
            .into_iter()
            .map(|(topic, numbers)| (id(topic), numbers))
            .collect(),
        rack: rack.map(Name::from),
        instance_id: is_static.then(|| "".into()),
        ..Member::default()
    })
}

/// Generates an arbitrary group.
fn any_group(racks: &'static str) -> impl Strategy<Value = Group> {
    let assignor = prop::sample::select(Assignor::ALL.to_vec());
    let members = prop::collection::vec(any_member(), 0..9);
    (assignor, any_topics(racks), members).prop_map(move |(assignor, topics, members)| {
        let mut group = Group::in_racks(assignor, topics);
        for (index, member) in members.into_iter().enumerate() {
            // Order the instance IDs differently from the member IDs.
            let instance_id = member
                .instance_id
                .as_ref()
                .map(|_| format!("i{}", index * 7 % 9).into());
            let rack = member.rack.clone().filter(|_| !racks.is_empty());
            let id = format!("m{index}").into();
            group.members.push(Member {
                id,
                instance_id,
                rack,
                ..member
            });
        }
        group
    })
}

/// Generates an already assigned group in which all members subscribe to all topics.
fn any_homogeneous_group(racks: &'static str) -> impl Strategy<Value = Group> {
    any_group(racks).prop_map(|mut group| {
        group.assignor = Assignor::Uniform;
        for member in &mut group.members {
            member.topics = TOPICS.map(id).into();
        }
        group.assigned()
    })
}

/// Returns true if a chain of moves leads from this member to one whose load is at least two lower.
fn can_offload(group: &Group, from: usize) -> bool {
    let loads = group.loads();
    let mut reached = BTreeSet::from([from]);
    let mut open = vec![from];
    while let Some(index) = open.pop() {
        for topic in group.members[index].previous.keys() {
            let receivers = (0..loads.len()).filter(|to| group.members[*to].topics.contains(topic));
            for to in receivers {
                if loads[to] + 2 <= loads[from] {
                    return true;
                }
                if reached.insert(to) {
                    open.push(to);
                }
            }
        }
    }
    false
}

proptest! {
    #[test]
    fn range_moves_no_more_than_a_fresh_layout(mut group in any_group("")) {
        group.assignor = Assignor::Range;
        let mut from_scratch = group.clone();
        for member in &mut from_scratch.members {
            member.previous.clear();
        }
        prop_assert!(group.clone().assigned().moved_from(&group) <= from_scratch.assigned().moved_from(&group));
    }

    #[test]
    fn each_partition_goes_to_exactly_one_subscriber(group in any_group("xyz")) {
        let group = group.assigned();
        let mut owned = BTreeSet::new();
        for member in &group.members {
            for (topic, partitions) in &member.previous {
                prop_assert!(member.topics.contains(topic));
                prop_assert!(!partitions.is_empty());
            }
            for partition in topic_partitions(&member.previous) {
                prop_assert!(owned.insert(partition), "{partition:?} twice");
            }
        }
        let subscribed: BTreeSet<Uuid> = group.members.iter().flat_map(|member| member.topics.clone()).collect();
        let all = group
            .catalog
            .topics()
            .filter(|topic| subscribed.contains(&topic.id))
            .flat_map(|topic| topic.partitions().map(|partition| (topic.id, partition)));
        prop_assert_eq!(owned, all.collect());
    }

    #[test]
    fn assignment_is_idempotent(group in any_group("xyz")) {
        let group = group.assigned();
        let again = group.clone().assigned();
        prop_assert_eq!(again.moved_from(&group), 0);
    }

    #[test]
    fn the_order_of_the_members_does_not_matter(group in any_group("xyz"), order in any::<prop::sample::Index>()) {
        let by_id = |group: &Group| -> BTreeMap<Name, Partitions> {
            let ids = group.members.iter().map(|member| member.id.clone());
            ids.zip(group.assign()).collect()
        };
        let mut other = group.clone();
        other.members.reverse();
        if !other.members.is_empty() {
            let by = order.index(other.members.len());
            other.members.rotate_left(by);
        }
        prop_assert_eq!(by_id(&group), by_id(&other));
    }

    #[test]
    fn no_chain_of_moves_improves_balance(mut group in any_group("xyz")) {
        group.assignor = Assignor::Uniform;
        let group = group.assigned();
        for from in 0..group.members.len() {
            prop_assert!(!can_offload(&group, from), "{:?}", group.loads());
        }
    }

    #[test]
    fn rack_awareness_does_not_affect_balance(mut group in any_group("xyz")) {
        group.assignor = Assignor::Uniform;
        let mut without = group.clone();
        for member in &mut without.members {
            member.rack = None;
        }
        let group = group.assigned();
        let without = without.assigned();
        prop_assert_eq!(sorted(group.loads()), sorted(without.loads()));
    }

    #[test]
    fn no_swap_improves_rack_matches(group in any_homogeneous_group("xyz")) {
        let racks: BTreeMap<(Uuid, i32), BTreeSet<Name>> = group
            .catalog
            .topics()
            .flat_map(|topic| topic.partitions().map(|index| ((topic.id, index), topic.racks[index as usize].clone())))
            .collect();
        let owned: Vec<((Uuid, i32), &Member)> =
            group.members.iter().flat_map(|member| topic_partitions(&member.previous).map(move |partition| (partition, member))).collect();
        let rack_match = |partition: &(Uuid, i32), by: &Member| usize::from(by.rack.as_ref().is_some_and(|rack| racks[partition].contains(rack)));
        for (partition, owner) in &owned {
            for (other, other_owner) in &owned {
                prop_assert!(rack_match(partition, owner) + rack_match(other, other_owner) >= rack_match(partition, other_owner) + rack_match(other, owner));
            }
            for receiver in group.members.iter().filter(|receiver| load(&receiver.previous) < load(&owner.previous)) {
                prop_assert!(rack_match(partition, owner) >= rack_match(partition, receiver));
            }
        }
    }

    #[test]
    fn join_moves_only_the_new_members_share(before in any_homogeneous_group("")) {
        let after = before.clone().member("new", &TOPICS.join(" "), "").assigned();
        let total: usize = after.loads().iter().sum();
        prop_assert_eq!(after.moved_from(&before), total / after.members.len());
    }

    #[test]
    fn leave_moves_only_the_departed_members_partitions(mut before in any_homogeneous_group(""), index in any::<prop::sample::Index>()) {
        prop_assume!(before.members.len() > 1);
        let mut after = before.clone();
        let left = after.members.remove(index.index(before.members.len()));
        let after = after.assigned();
        before.members.retain(|member| member.id != left.id);
        prop_assert_eq!(after.moved_from(&before), load(&left.previous));
    }

    #[test]
    fn ranges_are_contiguous_balanced_and_copartitioned(mut group in any_group("xyz")) {
        group.assignor = Assignor::Range;
        let group = group.assigned();
        let mut classes: BTreeMap<(usize, Vec<usize>), Vec<Vec<i32>>> = BTreeMap::new();
        for topic in group.catalog.topics() {
            let subscribers: Vec<usize> =
                (0..group.members.len()).filter(|index| group.members[*index].topics.contains(&topic.id)).collect();
            let previous = subscribers.iter().map(|index| group.members[*index].previous.get(&topic.id).cloned().unwrap_or_default());
            let ranges: Vec<Vec<i32>> = previous.map(|previous| previous.into_iter().collect()).collect();
            for range in &ranges {
                prop_assert!(range.windows(2).all(|two| two[0] + 1 == two[1]), "{range:?} has a gap");
                let share = topic.racks.len() / ranges.len();
                prop_assert!(range.len() == share || range.len() == share + 1, "{ranges:?}");
            }
            let class = classes.entry((topic.racks.len(), subscribers)).or_insert_with(|| ranges.clone());
            prop_assert_eq!(class, &ranges);
        }
    }
}
