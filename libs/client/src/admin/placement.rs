//! Replica placement when a topic's replication factor changes.
//!
//! The operator, `millracectl` and the console all use it, so they choose the same brokers.

use std::collections::{BTreeMap, BTreeSet};

/// The rack of each broker that is up.
pub type BrokerRacks = BTreeMap<i32, Option<String>>;

/// Returns each partition's replicas for the new replication factor, or `None` if there are too few
/// brokers. Existing replicas are kept where possible, especially the first, which is the preferred
/// leader. The `cordoned` brokers receive no new replica.
pub fn with_replication_factor(
    partitions: &[Vec<i32>],
    brokers: &BrokerRacks,
    cordoned: &[i32],
    replication_factor: usize,
) -> Option<Vec<Vec<i32>>> {
    let mut load: BTreeMap<i32, usize> = brokers.keys().map(|id| (*id, 0)).collect();
    for id in partitions.iter().flatten() {
        *load.entry(*id).or_default() += 1;
    }
    let resized = partitions.iter().map(|replicas| {
        let mut replicas = replicas.clone();
        while replicas.len() > replication_factor {
            let removed = replica_to_remove(&replicas, brokers, &load)?;
            replicas.retain(|id| *id != removed);
            load.entry(removed).and_modify(|load| *load -= 1);
        }
        while replicas.len() < replication_factor {
            let added = replica_to_add(&replicas, brokers, cordoned, &load)?;
            replicas.push(added);
            load.entry(added).and_modify(|load| *load += 1);
        }
        Some(replicas)
    });
    resized.collect()
}

/// Returns whether [`with_replication_factor`] ends within a fraction of a second. The brokers
/// choose its input, and it runs on a thread that all tenants share.
pub fn is_affordable(partitions: &[Vec<i32>], brokers: usize, replication_factor: usize) -> bool {
    const MAX_STEPS: usize = 20_000_000;
    let steps = partitions.iter().map(|replicas| {
        let longest = replicas.len().max(replication_factor);
        let changes = replicas.len().abs_diff(replication_factor);
        changes
            .saturating_mul(longest)
            .saturating_mul(longest.max(brokers))
    });
    steps.fold(0, usize::saturating_add) <= MAX_STEPS
}

/// Picks a broker for a new replica, preferring an unused rack and then the lowest load.
fn replica_to_add(
    replicas: &[i32],
    brokers: &BrokerRacks,
    cordoned: &[i32],
    load: &BTreeMap<i32, usize>,
) -> Option<i32> {
    let racks: BTreeSet<_> = replicas.iter().filter_map(|id| brokers.get(id)).collect();
    let candidates = brokers
        .iter()
        .filter(|(id, _)| !replicas.contains(id) && !cordoned.contains(id));
    let best = candidates.min_by_key(|(id, rack)| {
        let is_rack_taken = rack.is_some() && racks.contains(rack);
        (is_rack_taken, load.get(id), **id)
    });
    best.map(|(id, _)| *id)
}

/// Picks a replica to remove. A replica on a down broker goes first, since otherwise only such
/// replicas might remain. Failing that, keeps the first replica, and prefers one that shares its
/// rack with another and then the highest load.
fn replica_to_remove(
    replicas: &[i32],
    brokers: &BrokerRacks,
    load: &BTreeMap<i32, usize>,
) -> Option<i32> {
    if let Some(down) = replicas.iter().find(|id| !brokers.contains_key(id)) {
        return Some(*down);
    }
    let rack = |id: &i32| brokers.get(id).cloned().flatten();
    let others = replicas.iter().skip(1);
    let best = others.max_by_key(|id| {
        let same = replicas.iter().filter(|other| rack(other) == rack(id));
        (same.count() > 1, load.get(id), **id)
    });
    best.copied()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Assigns the racks a, b and c round-robin, starting with broker 0.
    fn brokers(count: i32) -> BrokerRacks {
        let racks = ["a", "b", "c"].into_iter().cycle().map(str::to_owned);
        (0..count).zip(racks.map(Some)).collect()
    }

    fn check(
        partitions: &[&[i32]],
        count: i32,
        replication_factor: usize,
        expected: Option<&[&[i32]]>,
    ) {
        let partitions: Vec<Vec<i32>> = partitions.iter().map(|ids| ids.to_vec()).collect();
        let expected = expected.map(|all| all.iter().map(|ids| ids.to_vec()).collect());
        assert_eq!(
            with_replication_factor(&partitions, &brokers(count), &[], replication_factor),
            expected
        );
    }

    #[test]
    fn only_absurd_changes_are_too_expensive() {
        assert!(is_affordable(&vec![vec![0]; 10_000], 100, 3));
        assert!(!is_affordable(&[Vec::from_iter(0..1000)], 1000, 1));
    }

    #[test]
    fn new_replicas_go_to_other_racks_and_spread_over_brokers() {
        let expected: &[&[i32]] = &[&[0, 4, 5], &[1, 3, 2], &[2, 0, 1]];
        check(&[&[0], &[1], &[2]], 6, 3, Some(expected));
    }

    #[test]
    fn cordoned_broker_gets_no_replica_but_occupies_its_rack() {
        let placed = with_replication_factor(&[vec![0]], &brokers(5), &[0, 1, 2], 2);
        assert_eq!(placed, Some(vec![vec![0, 4]]));
    }

    #[test]
    fn shrinking_keeps_the_first_replica_and_rack_diversity() {
        check(&[&[0, 3, 1]], 6, 2, Some(&[&[0, 1]]));
        check(&[&[0, 1, 2]], 3, 1, Some(&[&[0]]));
    }

    #[test]
    fn replicas_on_down_brokers_are_removed_first() {
        check(&[&[0, 7, 2]], 3, 2, Some(&[&[0, 2]]));
        check(&[&[7, 0, 2]], 3, 2, Some(&[&[0, 2]]));
    }

    #[test]
    fn replication_factor_cannot_exceed_the_broker_count() {
        check(&[&[0, 1]], 2, 3, None);
    }
}
