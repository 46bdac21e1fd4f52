//! Compares the uniform assignor with a brute-force search on small groups.

use super::{Group, Member, id, topic};
use crate::consumer::assignor::Assignor;
use proptest::prelude::*;
use std::collections::BTreeMap;
use uuid::Uuid;

const TOPICS: [&str; 4] = ["t", "u", "v", "w"];

/// Generates three members with arbitrary subscriptions and previous assignments.
fn small_group() -> impl Strategy<Value = Group> {
    let topics = prop::collection::vec(prop::sample::subsequence(TOPICS.to_vec(), 1..=4), 3);
    let previous = prop::collection::vec((0..4_usize, prop::sample::select(TOPICS.to_vec())), 9);
    (topics, previous).prop_map(|(topics, previous)| {
        let mut owners: BTreeMap<&str, Vec<usize>> = BTreeMap::new();
        for (owner, topic) in previous {
            owners.entry(topic).or_default().push(owner);
        }
        let lengths = owners
            .iter()
            .map(|(name, owners)| topic(name, &vec![""; owners.len()]));
        let mut group = Group::in_racks(Assignor::Uniform, lengths);
        for (index, topics) in topics.into_iter().enumerate() {
            let owned = |owners: &Vec<usize>| {
                (0..)
                    .zip(owners)
                    .filter(|(_, owner)| **owner == index)
                    .map(|(number, _)| number)
                    .collect()
            };
            group.members.push(Member {
                id: format!("m{index}").into(),
                topics: topics.into_iter().map(id).collect(),
                previous: owners
                    .iter()
                    .map(|(topic, owners)| (id(topic), owned(owners)))
                    .collect(),
                ..Member::default()
            });
        }
        group
    })
}

/// Returns the minimum of (sum of squared loads, partitions moved) over all possible assignments.
fn best(group: &Group) -> (usize, usize) {
    let partitions: Vec<(Uuid, i32)> = group
        .catalog
        .topics()
        .flat_map(|topic| topic.partitions().map(|partition| (topic.id, partition)))
        .collect();
    let mut best = (usize::MAX, usize::MAX);
    try_all(
        group,
        &partitions,
        &mut vec![0; group.members.len()],
        0,
        &mut best,
    );
    best
}

fn try_all(
    group: &Group,
    rest: &[(Uuid, i32)],
    loads: &mut [usize],
    moved: usize,
    best: &mut (usize, usize),
) {
    let Some(((topic, partition), rest)) = rest.split_first() else {
        *best = (*best).min((squares(loads), moved));
        return;
    };
    let mut is_subscribed = false;
    for (index, member) in group
        .members
        .iter()
        .enumerate()
        .filter(|(_, member)| member.topics.contains(topic))
    {
        let stays = member
            .previous
            .get(topic)
            .is_some_and(|previous| previous.contains(partition));
        loads[index] += 1;
        try_all(group, rest, loads, moved + usize::from(!stays), best);
        loads[index] -= 1;
        is_subscribed = true;
    }
    if !is_subscribed {
        try_all(group, rest, loads, moved, best);
    }
}

fn squares(loads: &[usize]) -> usize {
    loads.iter().map(|load| load * load).sum()
}

proptest! {
    #[test]
    fn uniform_is_optimal_in_balance_then_in_moves(group in small_group()) {
        let after = group.clone().assigned();
        prop_assert_eq!((squares(&after.loads()), after.moved_from(&group)), best(&group));
    }
}
