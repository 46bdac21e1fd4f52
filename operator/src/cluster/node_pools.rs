//! Plans the node pools: the broker ID range and the number of brokers of each.
//!
//! **Invariant:** a broker stays planned for as long as it has a pod or a volume, whatever the spec
//! says, until the status records that it is drained.

use crate::api::cluster::{NodePool, NodePoolStatus, Role};
use crate::objects::PlannedNodePool;
use crate::observed::ClusterSnapshot;
use std::collections::{BTreeMap, BTreeSet};

/// The size of each node pool's broker ID range.
pub const IDS_PER_NODE_POOL: i32 = 1000;

#[derive(Debug, PartialEq)]
pub struct NodePoolPlan {
    pub planned: Vec<PlannedNodePool>,
    /// One message for each requested change that is not carried out, saying what to do instead.
    pub rejections: Vec<String>,
    /// Whether the spec would create a new cluster next to the leftover volumes of an earlier one.
    pub has_volume_conflict: bool,
}

/// Plans the `desired` node pools. `known` is the list of pools in the current status, and
/// `drained` has the brokers that are being removed.
pub fn plan(
    mut desired: Vec<NodePool>,
    known: &[NodePoolStatus],
    drained: &[i32],
    snapshot: &ClusterSnapshot,
) -> NodePoolPlan {
    let mut first_ids = first_ids(known, snapshot);
    let mut rejections = Vec::new();

    // A node pool that has left the spec stays in the plan while its StatefulSet exists.
    for set in snapshot.sets.values() {
        if desired.iter().all(|pool| pool.name != set.pool) {
            let status = known.iter().find(|pool| pool.name == set.pool);
            let roles = status.map_or_else(Role::all, |status| status.roles.clone());
            desired.push(NodePool {
                roles,
                ..NodePool::new(&set.pool, 0)
            });
        }
    }

    let mut planned = Vec::new();
    for spec in desired {
        let first_id = match first_ids.get(&spec.name) {
            Some(first_id) => *first_id,
            None => next_free_range(&first_ids, drained),
        };
        first_ids.insert(spec.name.clone(), first_id);
        let replicas = spec
            .replicas
            .max(current_replicas(&spec.name, first_id, snapshot));
        // The IDs of drained brokers are not used again until their volumes are gone.
        let ordinals = drained
            .iter()
            .map(|id| id - first_id)
            .filter(|ordinal| *ordinal >= 0);
        planned.push(PlannedNodePool {
            first_id,
            replicas: ordinals.fold(replicas, i32::min),
            spec,
        });
    }

    // Report the volume claims that belong to no planned node pool.
    let is_planned = |pool: &str| planned.iter().any(|planned| planned.spec.name == pool);
    let claims = snapshot
        .claims
        .values()
        .filter(|claim| !claim.is_terminating && !claim.id.is_some_and(|id| drained.contains(&id)));
    let mut orphaned: BTreeSet<&str> = claims.map(|claim| claim.pool.as_str()).collect();
    orphaned.retain(|pool| !is_planned(pool));
    for pool in &orphaned {
        rejections.push(format!(
            "pool {pool} is not in the spec, but its PersistentVolumeClaims exist and may hold the \
             only copy of records; add the pool to the spec"
        ));
    }

    // Unless a node pool of the spec already runs, a pool's name is probably misspelled. Its nodes
    // would then found a second cluster.
    let mut live_pods = snapshot.pods.values().filter(|pod| !pod.is_terminating);
    let is_running = live_pods.any(|pod| is_planned(&pod.pool));
    let has_volume_conflict = !orphaned.is_empty() && !is_running;

    NodePoolPlan {
        planned,
        rejections,
        has_volume_conflict,
    }
}

/// Returns the IDs of the brokers that run although the spec no longer has them, in ascending
/// order.
pub fn surplus(pools: &[PlannedNodePool]) -> Vec<i32> {
    let ids = pools
        .iter()
        .flat_map(|pool| pool.ids().skip(pool.spec.replicas.unsigned_abs() as usize));
    Vec::from_iter(BTreeSet::from_iter(ids))
}

/// Returns each node pool's first broker ID, taken from the StatefulSets, or else from the volume
/// claims, or else from the status.
fn first_ids(known: &[NodePoolStatus], snapshot: &ClusterSnapshot) -> BTreeMap<String, i32> {
    let claims = snapshot.claims.values().filter_map(|claim| {
        let first_id = claim.id? / IDS_PER_NODE_POOL * IDS_PER_NODE_POOL;
        Some((claim.pool.clone(), first_id))
    });
    let sets = snapshot
        .sets
        .values()
        .map(|set| (set.pool.clone(), set.first_id));
    let known = known.iter().map(|pool| (pool.name.clone(), pool.first_id));
    known.chain(claims).chain(sets).collect()
}

fn next_free_range(first_ids: &BTreeMap<String, i32>, drained: &[i32]) -> i32 {
    let last = first_ids.values().chain(drained).max();
    last.map_or(0, |last| (last / IDS_PER_NODE_POOL + 1) * IDS_PER_NODE_POOL)
}

/// Returns a node pool's current number of brokers, counting those that have only a volume.
fn current_replicas(pool: &str, first_id: i32, snapshot: &ClusterSnapshot) -> i32 {
    let sets = snapshot.sets.values().filter(|set| set.pool == pool);
    let claims = snapshot
        .claims
        .values()
        .filter(|claim| claim.pool == pool && !claim.is_terminating);
    let by_claim = claims.filter_map(|claim| Some(claim.id? - first_id + 1));
    // A tenant can scale a StatefulSet to any number, and the plan has an entry for each broker.
    sets.map(|set| set.replicas.min(IDS_PER_NODE_POOL))
        .chain(by_claim.filter(|count| *count <= IDS_PER_NODE_POOL))
        .max()
        .unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::observed::{ObservedClaim, ObservedStatefulSet};

    fn status(name: &str, first_id: i32) -> NodePoolStatus {
        NodePoolStatus {
            name: name.to_owned(),
            first_id,
            roles: Role::all(),
            replicas: 0,
            ready_replicas: 0,
            volumes: None,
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
        desired: Vec<NodePool>,
        known: &[NodePoolStatus],
        snapshot: &ClusterSnapshot,
        ranges: &[&str],
    ) -> NodePoolPlan {
        let pools = plan(desired, known, &[], snapshot);
        let actual: Vec<String> = pools
            .planned
            .iter()
            .map(|pool| format!("{} {:?}", pool.spec.name, pool.ids()))
            .collect();
        assert_eq!(actual, ranges);
        pools
    }

    #[test]
    fn each_pool_has_its_own_id_range() {
        let desired = vec![NodePool::new("broker", 3), NodePool::new("large", 2)];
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
        let desired = vec![NodePool::new("new", 1), NodePool::new("large", 2)];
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
            vec![NodePool::new("large", 4)],
            &[],
            &snapshot,
            &["large 1000..1004"],
        );
    }

    #[test]
    fn surplus_brokers_run_until_they_are_drained() {
        let snapshot = with_set("broker", 0, 5);
        let pools = check(
            vec![NodePool::new("broker", 3)],
            &[],
            &snapshot,
            &["broker 0..5"],
        );
        assert_eq!(surplus(&pools.planned), [3, 4]);
        for replicas in [3, 7] {
            let pools = plan(
                vec![NodePool::new("broker", replicas)],
                &[],
                &[3, 4],
                &snapshot,
            );
            assert_eq!(
                pools.planned[0].ids(),
                0..3,
                "a scale-up waits for the old volumes to go"
            );
        }
    }

    #[test]
    fn pool_removed_from_the_spec_runs_until_it_is_drained() {
        let snapshot = with_set("large", 1000, 2);
        let pools = check(
            vec![NodePool::new("new", 1)],
            &[],
            &snapshot,
            &["new 2000..2001", "large 1000..1002"],
        );
        assert_eq!(
            (surplus(&pools.planned), pools.rejections),
            (vec![1000, 1001], vec![])
        );
        let pools = plan(
            vec![NodePool::new("new", 1)],
            &[status("new", 0)],
            &[1000, 1001],
            &snapshot,
        );
        assert_eq!(
            Vec::from_iter(pools.planned.iter().map(PlannedNodePool::ids)),
            [0..1, 1000..1000]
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
        let same = check(
            vec![NodePool::new("broker", 1)],
            &[],
            &snapshot,
            &["broker 0..3"],
        );
        assert!(!same.has_volume_conflict);
        let other = check(
            vec![NodePool::new("large", 1)],
            &[],
            &snapshot,
            &["large 1000..1001"],
        );
        assert!(other.has_volume_conflict);
        assert!(other.rejections[0].contains("pool broker"), "{other:?}");
    }
}
