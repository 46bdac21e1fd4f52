//! Plans the pools: the broker ID range and the number of brokers of each.
//!
//! **Invariant:** a broker ID belongs to one pool forever, and lowering a number in the spec never
//! removes a broker.

use crate::api::cluster::{Pool, PoolStatus};
use crate::objects::PlannedPool;
use crate::observed::ClusterSnapshot;
use std::collections::{BTreeMap, BTreeSet};

/// The size of each pool's broker ID range.
const IDS_PER_POOL: i32 = 1000;

#[derive(Debug, PartialEq)]
pub struct PoolPlan {
    pub planned: Vec<PlannedPool>,
    /// One message for each requested change that is not carried out, saying what to do instead.
    pub rejections: Vec<String>,
    /// Whether the spec would create a new cluster next to the leftover volumes of an earlier one.
    pub has_volume_conflict: bool,
}

/// Plans the `desired` pools. `known` is the list of pools in the current status.
pub fn plan(desired: Vec<Pool>, known: &[PoolStatus], snapshot: &ClusterSnapshot) -> PoolPlan {
    let mut first_ids = first_ids(known, snapshot);
    let mut rejections = Vec::new();
    let mut planned = Vec::new();
    for spec in desired {
        let first_id = match first_ids.get(&spec.name) {
            Some(first_id) => *first_id,
            None => next_free_range(&first_ids),
        };
        first_ids.insert(spec.name.clone(), first_id);
        let current = current_replicas(&spec.name, first_id, snapshot);
        if current > spec.replicas {
            rejections.push(scale_down_message(&spec, first_id, current));
        }
        planned.push(PlannedPool {
            first_id,
            replicas: spec.replicas.max(current),
            spec,
        });
    }
    let is_planned = |pool: &str| planned.iter().any(|planned| planned.spec.name == pool);
    for set in snapshot.sets.values().filter(|set| !is_planned(&set.pool)) {
        rejections.push(format!(
            "pool {} has {} brokers but was removed from the spec; they keep running because they \
             may hold the only replica of a partition; restore the pool",
            set.pool, set.replicas
        ));
    }
    let claims = snapshot
        .claims
        .values()
        .filter(|claim| !claim.is_terminating);
    let with_claims: BTreeSet<&str> = claims.map(|claim| claim.pool.as_str()).collect();
    let mut orphaned = with_claims.clone();
    orphaned
        .retain(|pool| !is_planned(pool) && !snapshot.sets.values().any(|set| set.pool == *pool));
    for pool in &orphaned {
        rejections.push(format!(
            "pool {pool} is not in the spec, but its volumes exist and hold the data of an earlier \
             cluster with this name; restore the pool, or delete its PersistentVolumeClaims"
        ));
    }
    // During volume expansion the StatefulSet is briefly absent, but its claims still exist.
    let is_known = !snapshot.sets.is_empty() || with_claims.iter().any(|pool| is_planned(pool));
    let has_volume_conflict = !orphaned.is_empty() && !is_known;
    PoolPlan {
        planned,
        rejections,
        has_volume_conflict,
    }
}

fn scale_down_message(spec: &Pool, first_id: i32, current: i32) -> String {
    let removed = match current - spec.replicas {
        1 => format!("broker {}", first_id + current - 1),
        _ => format!(
            "brokers {} to {}",
            first_id + spec.replicas,
            first_id + current - 1
        ),
    };
    format!(
        "pool {} has {current} brokers but the spec requests {}: scaling down is not supported \
         yet, because {removed} may hold the only replica of a partition; set replicas back to \
         {current}",
        spec.name, spec.replicas
    )
}

/// Returns each pool's first broker ID, taken from the status, or else from the StatefulSets, or
/// else from the volume claims.
fn first_ids(known: &[PoolStatus], snapshot: &ClusterSnapshot) -> BTreeMap<String, i32> {
    let claims = snapshot.claims.values().filter_map(|claim| {
        let first_id = claim.id? / IDS_PER_POOL * IDS_PER_POOL;
        Some((claim.pool.clone(), first_id))
    });
    let sets = snapshot.sets.values();
    let sets = sets.map(|set| (set.pool.clone(), set.first_id));
    let known = known.iter();
    let known = known.map(|pool| (pool.name.clone(), pool.first_id));
    claims.chain(sets).chain(known).collect()
}

fn next_free_range(first_ids: &BTreeMap<String, i32>) -> i32 {
    let last = first_ids.values().max();
    last.map_or(0, |last| (last / IDS_PER_POOL + 1) * IDS_PER_POOL)
}

/// Returns a pool's current number of brokers. For a cluster recreated on existing volumes, the
/// volume claims determine it.
fn current_replicas(pool: &str, first_id: i32, snapshot: &ClusterSnapshot) -> i32 {
    if let Some(set) = snapshot.sets.values().find(|set| set.pool == pool) {
        return set.replicas;
    }
    let claims = snapshot.claims.values();
    let ids = claims
        .filter(|claim| claim.pool == pool && !claim.is_terminating)
        .filter_map(|claim| claim.id);
    ids.max().map_or(0, |last| last - first_id + 1)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::cluster::Storage;
    use crate::observed::{ObservedClaim, ObservedStatefulSet};

    fn pool(name: &str, replicas: i32) -> Pool {
        Pool {
            name: name.to_owned(),
            replicas,
            storage: Storage::default(),
            resources: None,
            template: None,
        }
    }

    fn status(name: &str, first_id: i32) -> PoolStatus {
        PoolStatus {
            name: name.to_owned(),
            first_id,
            replicas: 0,
            ready_replicas: 0,
        }
    }

    fn with_set(pool: &str, first_id: i32, replicas: i32) -> ClusterSnapshot {
        let set = ObservedStatefulSet {
            pool: pool.to_owned(),
            first_id,
            replicas,
            ..ObservedStatefulSet::default()
        };
        let mut snapshot = ClusterSnapshot::default();
        snapshot.sets.insert(format!("events-{pool}"), set);
        snapshot
    }

    fn check(
        desired: Vec<Pool>,
        known: &[PoolStatus],
        snapshot: &ClusterSnapshot,
        ranges: &[&str],
    ) -> PoolPlan {
        let pools = plan(desired, known, snapshot);
        let planned = pools.planned.iter();
        let actual: Vec<String> = planned
            .map(|pool| format!("{} {:?}", pool.spec.name, pool.ids()))
            .collect();
        assert_eq!(actual, ranges);
        pools
    }

    #[test]
    fn each_pool_has_its_own_id_range() {
        let desired = vec![pool("broker", 3), pool("large", 2)];
        let snapshot = ClusterSnapshot::default();
        check(
            desired,
            &[],
            &snapshot,
            &["broker 0..3", "large 1000..1002"],
        );
    }

    #[test]
    fn ids_are_stable_when_pools_are_reordered() {
        let desired = vec![pool("new", 1), pool("large", 2)];
        let known = [status("large", 1000), status("gone", 2000)];
        let snapshot = ClusterSnapshot::default();
        check(
            desired,
            &known,
            &snapshot,
            &["new 3000..3001", "large 1000..1002"],
        );
    }

    #[test]
    fn ids_are_recovered_from_stateful_sets() {
        let snapshot = with_set("large", 1000, 2);
        check(
            vec![pool("large", 4)],
            &[],
            &snapshot,
            &["large 1000..1004"],
        );
    }

    #[test]
    fn scale_down_is_rejected_and_names_the_brokers() {
        let snapshot = with_set("broker", 0, 5);
        let pools = check(vec![pool("broker", 3)], &[], &snapshot, &["broker 0..5"]);
        assert_eq!(pools.rejections.len(), 1);
        assert!(pools.rejections[0].contains("brokers 3 to 4"), "{pools:?}");
    }

    #[test]
    fn pool_removed_from_the_spec_is_kept() {
        let snapshot = with_set("large", 1000, 2);
        let pools = check(vec![pool("new", 1)], &[], &snapshot, &["new 2000..2001"]);
        assert!(
            pools.rejections[0].contains("restore the pool"),
            "{pools:?}"
        );
    }

    #[test]
    fn recreated_cluster_has_one_broker_per_volume() {
        let mut snapshot = ClusterSnapshot::default();
        for id in 0..3 {
            let claim = ObservedClaim {
                pool: "broker".to_owned(),
                id: Some(id),
                ..ObservedClaim::default()
            };
            snapshot
                .claims
                .insert(format!("data-events-broker-{id}"), claim);
        }
        let same = check(vec![pool("broker", 1)], &[], &snapshot, &["broker 0..3"]);
        assert!(!same.has_volume_conflict);
        let other = check(
            vec![pool("large", 1)],
            &[],
            &snapshot,
            &["large 1000..1001"],
        );
        assert!(other.has_volume_conflict);
        assert!(other.rejections[0].contains("pool broker"), "{other:?}");
    }
}
