//! Selects which partitions each member gets, once the counts are known.
//!
//! A pool's partitions are numbered consecutively across its topics.

use crate::consumer::Partitions;
use crate::consumer::assignor::subscriptions::{Subscriptions, TopicPool};
use std::collections::{HashMap, VecDeque};

/// Returns, for each pool and partition, the subscriber index of its previous owner, if that member
/// still subscribes. If several members had the partition, the first one wins.
pub fn previous_owners(subscriptions: &Subscriptions<'_>) -> Vec<Vec<Option<usize>>> {
    let mut previous_owners = Vec::with_capacity(subscriptions.pools.len());
    let mut topic_positions = HashMap::new();
    for (index, pool) in subscriptions.pools.iter().enumerate() {
        let mut first = 0;
        for topic in &pool.topics {
            topic_positions.insert(topic.id, (index, first, topic.racks.len()));
            first += topic.racks.len();
        }
        previous_owners.push(vec![None; first]);
    }
    for (index, member) in subscriptions.members.iter().enumerate() {
        for (topic, previous) in member.previous {
            let Some((pool, first, len)) = topic_positions.get(topic).copied() else {
                continue;
            };
            let Ok(subscriber) = subscriptions.pools[pool].subscribers.binary_search(&index) else {
                continue;
            };
            for partition in previous
                .iter()
                .filter_map(|number| usize::try_from(*number).ok())
            {
                if partition < len {
                    previous_owners[pool][first + partition].get_or_insert(subscriber);
                }
            }
        }
    }
    previous_owners
}

/// Returns, for each partition of a pool, the racks that have both a replica and a member.
pub fn replica_racks(subscriptions: &Subscriptions<'_>, pool: &TopicPool<'_>) -> Vec<Vec<usize>> {
    let partitions = pool.topics.iter().flat_map(|topic| {
        let partitions = 0..topic.racks.len();
        partitions.map(|partition| subscriptions.replica_racks(topic, partition).collect())
    });
    partitions.collect()
}

/// Returns the subscriber index of the new owner of each partition in a pool.
pub fn pool_owners(
    subscriptions: &Subscriptions<'_>,
    pool: usize,
    previous_owners: &[Option<usize>],
    replicas: &[Vec<usize>],
    shares: &[usize],
) -> Vec<usize> {
    let pool = &subscriptions.pools[pool];
    let rack = |subscriber: usize| subscriptions.racks[pool.subscribers[subscriber]];
    let mut needs = shares.to_vec();
    let mut owners = vec![None; previous_owners.len()];
    // A member keeps its rack-local partitions in preference to its other previous partitions.
    for wants_match in [true, false] {
        for (partition, subscriber) in previous_owners.iter().enumerate() {
            let Some(subscriber) = *subscriber else {
                continue;
            };
            let matches = rack(subscriber).is_some_and(|rack| replicas[partition].contains(&rack));
            if matches == wants_match && needs[subscriber] > 0 {
                needs[subscriber] -= 1;
                owners[partition] = Some(subscriber);
            }
        }
    }
    if subscriptions.has_racks() {
        assign_by_rack(&mut owners, &mut needs, replicas, rack);
    }
    assign_round_robin(owners, &needs)
}

/// Assigns free partitions to members in their replica racks, preferring the rack that needs the
/// most partitions.
fn assign_by_rack(
    owners: &mut [Option<usize>],
    needs: &mut [usize],
    replicas: &[Vec<usize>],
    rack: impl Fn(usize) -> Option<usize>,
) {
    let mut waiting: HashMap<usize, (usize, VecDeque<usize>)> = HashMap::new();
    for (subscriber, need) in needs.iter().enumerate().filter(|(_, need)| **need > 0) {
        if let Some(rack) = rack(subscriber) {
            let (needed, subscribers) = waiting.entry(rack).or_default();
            *needed += need;
            subscribers.push_back(subscriber);
        }
    }

    for (owner, replicas) in owners.iter_mut().zip(replicas) {
        if owner.is_some() {
            continue;
        }
        let Some(rack) = replicas
            .iter()
            .copied()
            .max_by_key(|rack| waiting.get(rack).map_or(0, |(needed, _)| *needed))
        else {
            continue;
        };
        let Some((needed, subscribers)) = waiting.get_mut(&rack) else {
            continue;
        };
        let Some(subscriber) = subscribers.pop_front() else {
            continue;
        };

        *owner = Some(subscriber);
        *needed -= 1;
        needs[subscriber] -= 1;
        if needs[subscriber] > 0 {
            subscribers.push_back(subscriber);
        }
    }
}

/// Assigns the remaining partitions round-robin, which spreads each topic across the members.
fn assign_round_robin(owners: Vec<Option<usize>>, needs: &[usize]) -> Vec<usize> {
    let mut needs: VecDeque<(usize, usize)> = needs
        .iter()
        .copied()
        .enumerate()
        .filter(|(_, need)| *need > 0)
        .collect();
    let assign = |owner: Option<usize>| {
        owner.unwrap_or_else(|| {
            let (subscriber, need) = needs.pop_front().expect("shares add up to the pool");
            if need > 1 {
                needs.push_back((subscriber, need - 1));
            }
            subscriber
        })
    };
    owners.into_iter().map(assign).collect()
}

/// Converts per-partition owners into one assignment per member.
pub fn to_assignments(subscriptions: &Subscriptions<'_>, owners: &[Vec<usize>]) -> Vec<Partitions> {
    let mut assignments = vec![Partitions::new(); subscriptions.members.len()];
    for (pool, owners) in subscriptions.pools.iter().zip(owners) {
        let numbered = pool
            .topics
            .iter()
            .flat_map(|topic| topic.partitions().map(|partition| (topic.id, partition)));
        for ((topic, partition), subscriber) in numbered.zip(owners) {
            let assignments = &mut assignments[pool.subscribers[*subscriber]];
            assignments.entry(topic).or_default().insert(partition);
        }
    }
    assignments
}
