//! Makes a node pool's volume claims follow its `storage`, as far as Kubernetes allows.
//!
//! - A bound claim is expanded. It never shrinks or changes its class, which the status notes.
//! - A StatefulSet's claim template is immutable, so the operator deletes the StatefulSet without
//!   its pods, and the next reconcile recreates it. A dry run first shows that this will succeed.
//! - A claim without a volume is immutable too, but holds no data. The operator deletes it with its
//!   pod, and the StatefulSet recreates both.

use super::{Error, claims};
use crate::api::cluster::{Storage, VolumesStatus};
use crate::apply::delete;
use crate::objects::{ClusterPlan, Kind, PlannedNodePool};
use crate::observed::{ClusterSnapshot, ObservedClaim};
use crate::quantity::bytes;
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use kube::Client;
use kube::api::{Api, ApiResource, Patch, PatchParams, Preconditions, PropagationPolicy};
use serde_json::json;
use std::collections::BTreeMap;

/// Stops Kubernetes from deleting claims that the spec wants to keep. This cannot wait until the
/// StatefulSet is applied, because a cluster that is stuck or paused may be deleted next.
pub async fn enforce_retention(
    client: &Client,
    plan: &ClusterPlan<'_>,
    snapshot: &ClusterSnapshot,
) -> Result<(), Error> {
    let sets: Api<StatefulSet> = Api::namespaced(client.clone(), &plan.namespace());
    for (name, set) in &snapshot.sets {
        let may_delete = plan
            .pools
            .iter()
            .any(|pool| pool.spec.name == set.pool && plan.deletes_volumes(pool));
        if set.deletes_claims && !may_delete && set.object.owner == plan.cluster.metadata.uid {
            let policy =
                json!({ "persistentVolumeClaimRetentionPolicy": { "whenDeleted": "Retain" } });
            let patch = Patch::Merge(json!({ "spec": policy }));
            sets.patch(name, &PatchParams::default(), &patch).await?;
        }
    }
    Ok(())
}

/// Requests the node pool's size for its smaller volumes. Returns whether it wrote anything, or
/// the first rejection after it has tried all of them.
pub async fn expand(
    client: &Client,
    namespace: &str,
    pool: &PlannedNodePool,
    snapshot: &ClusterSnapshot,
    free_bytes: &BTreeMap<i32, u128>,
) -> Result<bool, Error> {
    let size = &pool.spec.storage.size;
    let mut bound = Vec::from_iter(bound_claims(pool, snapshot));
    sort_fullest_first(&mut bound, free_bytes);

    let mut has_written = false;
    let mut rejection = None;
    for (name, claim) in bound {
        // This also lowers a request that the storage system has been unable to meet.
        if size_of(&claim.capacity) < bytes(size) && size_of(&claim.size) != bytes(size) {
            let patch = json!({ "spec": { "resources": { "requests": { "storage": size } } } });
            match claims::patch(client, namespace, name, patch).await {
                Err(error) if error.needs_user_action() => {
                    rejection.get_or_insert(error);
                    continue;
                }
                result => result?,
            }
            tracing::info!(
                namespace,
                claim = name,
                size = size.0,
                "requested volume expansion"
            );
            has_written = true;
        }
    }
    rejection.map_or(Ok(has_written), Err)
}

/// A storage quota may have room for only some of the claims. Unreported disks come last.
fn sort_fullest_first(claims: &mut [(&String, &ObservedClaim)], free_bytes: &BTreeMap<i32, u128>) {
    claims.sort_by_key(|(_, claim)| {
        let reported = claim.id.and_then(|id| free_bytes.get(&id));
        reported.copied().unwrap_or(u128::MAX)
    });
}

/// Tells the user how to take back an expansion that was rejected.
pub fn expansion_remedy(pool: &PlannedNodePool) -> &'static str {
    if pool.spec.storage.max_size.is_some() {
        "lower storage.size and storage.maxSize to the size of the volumes, or add a pool with \
         larger volumes"
    } else {
        "restore the previous storage.size, or add a pool with larger volumes"
    }
}

/// Resets the node pool's volume size to that in its StatefulSet, after an expansion was rejected.
pub fn keep_current_size(pool: &mut PlannedNodePool, snapshot: &ClusterSnapshot) {
    let set = snapshot
        .sets
        .values()
        .find(|set| set.pool == pool.spec.name);
    if let Some(size) = set.and_then(|set| set.claim_template.size.clone()) {
        pool.spec.storage.size = size;
    }
}

/// Returns the node pools whose StatefulSets may be recreated. During a trial, a StatefulSet is the
/// only record of the pod template that worked.
pub fn changeable_pools<'a>(
    plan: &'a ClusterPlan<'_>,
) -> impl Iterator<Item = &'a PlannedNodePool> {
    plan.pools
        .iter()
        .filter(|pool| !pool.is_removed() && !plan.trial.kept_sets.contains_key(&pool.spec.name))
}

/// Returns the names of the StatefulSets whose claim templates are outdated.
pub fn outdated_sets<'a>(plan: &ClusterPlan<'_>, snapshot: &'a ClusterSnapshot) -> Vec<&'a String> {
    changeable_pools(plan)
        .filter_map(|pool| {
            let (name, set) = snapshot.set_of(&pool.spec.name)?;
            is_template_outdated(plan, pool, &set.claim_template).then_some(name)
        })
        .collect()
}

fn is_template_outdated(
    plan: &ClusterPlan<'_>,
    pool: &PlannedNodePool,
    template: &ObservedClaim,
) -> bool {
    let storage = &pool.spec.storage;
    size_of(&template.size) != bytes(&storage.size)
        || template.class != storage.storage_class
        || template.specified_class != storage.storage_class
        || template.added_metadata != plan.claim_metadata()
        || template.cluster_id.as_deref() != plan.decided_id()
}

/// Deletes the node pool's StatefulSet if its claim template is outdated, or else the outdated
/// claims that have no volume. The caller has checked that the StatefulSet can be created again.
pub async fn delete_outdated(
    client: &Client,
    plan: &ClusterPlan<'_>,
    pool: &PlannedNodePool,
    snapshot: &ClusterSnapshot,
) -> Result<(), Error> {
    let namespace = &plan.namespace();
    let storage = &pool.spec.storage;
    let Some((name, set)) = snapshot.set_of(&pool.spec.name) else {
        return Ok(());
    };

    // A claim template is immutable, so delete the StatefulSet and leave its pods running.
    if is_template_outdated(plan, pool, &set.claim_template) {
        let resource = Kind::StatefulSet.resource();
        let same_set = same_object(&set.object.uid, None);
        delete(
            client,
            &resource,
            namespace,
            name,
            same_set,
            PropagationPolicy::Orphan,
        )
        .await?;
        return Ok(());
    }

    for (name, claim) in claims_of(pool, snapshot) {
        if claim.is_blank() && is_outdated(claim, storage) {
            delete_with_pod(client, namespace, name, claim, snapshot).await?;
        }
    }
    Ok(())
}

/// Deletes a claim and its broker's pod, so that the StatefulSet recreates both. Returns false if
/// the claim has changed since it was observed, for example by being bound.
pub async fn delete_with_pod(
    client: &Client,
    namespace: &str,
    name: &str,
    claim: &ObservedClaim,
    snapshot: &ClusterSnapshot,
) -> Result<bool, Error> {
    let remove = async |resource: ApiResource, name: &str, preconditions| {
        let propagation = PropagationPolicy::Background;
        delete(
            client,
            &resource,
            namespace,
            name,
            preconditions,
            propagation,
        )
        .await
    };

    let same_claim = same_object(&claim.uid, claim.resource_version.clone());
    if !remove(
        ApiResource::erase::<PersistentVolumeClaim>(&()),
        name,
        same_claim,
    )
    .await?
    {
        return Ok(false);
    }

    let mut pods = snapshot.pods.iter();
    if let Some((name, pod)) = pods.find(|(_, pod)| Some(pod.id) == claim.id) {
        remove(
            ApiResource::erase::<Pod>(&()),
            name,
            same_object(&pod.uid, None),
        )
        .await?;
    }
    Ok(true)
}

fn same_object(uid: &str, resource_version: Option<String>) -> Preconditions {
    Preconditions {
        uid: Some(uid.to_owned()),
        resource_version,
    }
}

/// Compares with the class that the spec had, because Kubernetes fills in the default class.
fn is_outdated(claim: &ObservedClaim, storage: &Storage) -> bool {
    let class = &storage.storage_class;
    size_of(&claim.size) != bytes(&storage.size)
        || (claim.specified_class != *class && claim.class != *class)
}

/// Summarizes the node pool's volumes, against which the API server validates edits of the class.
pub fn status(pool: &PlannedNodePool, snapshot: &ClusterSnapshot) -> Option<VolumesStatus> {
    let claims = Vec::from_iter(bound_claims(pool, snapshot).map(|(_, claim)| claim));
    let sizes = claims
        .iter()
        .flat_map(|claim| claim.size.iter().chain(&claim.capacity));
    let class = &claims.first()?.class;
    let is_uniform = claims.iter().all(|claim| claim.class == *class);
    Some(VolumesStatus {
        size: sizes.min_by_key(|size| bytes(size))?.clone(),
        storage_class: class.clone().filter(|_| is_uniform),
    })
}

/// Notes that the node pool's volumes will not grow by themselves any further.
pub fn limit_note(pool: &PlannedNodePool) -> Option<String> {
    let name = &pool.spec.name;
    let storage = &pool.spec.storage;
    let is_reached = bytes(&storage.size)? >= size_of(&storage.max_size)?;
    is_reached.then(|| format!("pool {name} has reached storage.maxSize"))
}

/// Describes the first of the node pool's volumes that differs from the spec.
pub fn difference(pool: &PlannedNodePool, snapshot: &ClusterSnapshot) -> Option<String> {
    let Storage {
        size,
        storage_class,
        ..
    } = &pool.spec.storage;
    bound_claims(pool, snapshot).find_map(|(name, claim)| {
        let actual = &claim.capacity.as_ref()?.0;
        let desired = &size.0;
        if storage_class.is_some() && claim.class != *storage_class {
            let class = claim.class.as_deref().unwrap_or_default();
            Some(format!(
                "{name} keeps the class {class:?}, because a volume cannot change it"
            ))
        } else if size_of(&claim.capacity) < bytes(size) {
            Some(format!(
                "{name} has not grown from {actual} to {desired} yet"
            ))
        } else if size_of(&claim.size) > size_of(&claim.capacity) {
            Some(format!("{name} still requests {}", claim.size.as_ref()?.0))
        } else if size_of(&claim.size).min(size_of(&claim.capacity)) > bytes(size) {
            Some(format!(
                "{name} keeps {actual}, because a volume cannot shrink to {desired}"
            ))
        } else {
            None
        }
    })
}

fn claims_of<'a>(
    pool: &PlannedNodePool,
    snapshot: &'a ClusterSnapshot,
) -> impl Iterator<Item = (&'a String, &'a ObservedClaim)> {
    snapshot.claims.iter().filter(|(_, claim)| {
        claim.pool == pool.spec.name && claim.is_labeled && !claim.is_terminating
    })
}

pub fn bound_claims<'a>(
    pool: &PlannedNodePool,
    snapshot: &'a ClusterSnapshot,
) -> impl Iterator<Item = (&'a String, &'a ObservedClaim)> {
    claims_of(pool, snapshot).filter(|(_, claim)| claim.capacity.is_some())
}

fn size_of(quantity: &Option<Quantity>) -> Option<u128> {
    quantity.as_ref().and_then(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fullest_disk_is_expanded_first() {
        let name = String::new();
        let claims = [0, 1, 2].map(|id| ObservedClaim {
            id: Some(id),
            ..ObservedClaim::default()
        });
        let mut named = claims.each_ref().map(|claim| (&name, claim));
        sort_fullest_first(&mut named, &[(1, 900), (2, 5)].into());
        assert_eq!(named.map(|(_, claim)| claim.id), [2, 1, 0].map(Some));
    }
}
