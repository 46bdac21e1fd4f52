//! Volume expansion.
//!
//! The operator patches each claim with the new size. A StatefulSet's volume claim templates are
//! immutable, so the operator also deletes the StatefulSet without its pods and then recreates it.
//! Claims that were already expanded manually are left unchanged.

use super::Error;
use crate::objects::{PlannedPool, names};
use crate::observed::ClusterSnapshot;
use crate::quantity::bytes;
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use kube::Client;
use kube::api::{Api, DeleteParams, Patch, PatchParams, Preconditions, PropagationPolicy};
use serde_json::json;

/// The changes that a pool needs before its StatefulSet can be applied.
#[derive(Debug, PartialEq, Eq)]
pub struct Expansion<'a> {
    /// The claims that are smaller than the desired size.
    pub claims: Vec<&'a str>,
    /// The StatefulSet's name and UID, if its claim template is smaller than the desired size.
    pub set: Option<(&'a str, &'a str)>,
}

pub fn plan_expansion<'a>(pool: &PlannedPool, snapshot: &'a ClusterSnapshot) -> Expansion<'a> {
    let desired = bytes(&pool.spec.storage.size);
    let is_smaller = |size: &Option<Quantity>| {
        let size = size.as_ref().and_then(bytes);
        size.is_some_and(|size| Some(size) < desired)
    };
    let is_this_pool = |other: &str| other == pool.spec.name;
    let claims = snapshot.claims.iter();
    let claims = claims.filter(|(_, claim)| is_this_pool(&claim.pool) && is_smaller(&claim.size));
    let mut sets = snapshot.sets.iter();
    let set = sets.find(|(_, set)| is_this_pool(&set.pool) && is_smaller(&set.volume_size));
    Expansion {
        claims: claims.map(|(name, _)| name.as_str()).collect(),
        set: set.map(|(name, set)| (name.as_str(), set.object.uid.as_str())),
    }
}

/// Resets the pool's volume size to that in its StatefulSet, whose claim template is immutable.
pub fn keep_current_size(pool: &mut PlannedPool, snapshot: &ClusterSnapshot) {
    let set = snapshot
        .sets
        .values()
        .find(|set| set.pool == pool.spec.name);
    if let Some(size) = set.and_then(|set| set.volume_size.clone()) {
        pool.spec.storage.size = size;
    }
}

/// Expands a pool's volumes if needed. Returns whether it wrote anything.
pub async fn expand(
    client: &Client,
    namespace: &str,
    pool: &PlannedPool,
    snapshot: &ClusterSnapshot,
) -> Result<bool, Error> {
    let expansion = plan_expansion(pool, snapshot);
    let size = &pool.spec.storage.size;
    let claims: Api<PersistentVolumeClaim> = Api::namespaced(client.clone(), namespace);
    let parameters = PatchParams {
        field_manager: Some(names::MANAGER.to_owned()),
        ..PatchParams::default()
    };
    let patch = json!({ "spec": { "resources": { "requests": { "storage": size } } } });
    for name in &expansion.claims {
        let patched = claims.patch(name, &parameters, &Patch::Merge(&patch)).await;
        patched.map_err(|error| Error::for_object("PersistentVolumeClaim", name, error))?;
        tracing::info!(
            namespace,
            claim = name,
            size = size.0,
            "requested volume expansion"
        );
    }
    if let Some((name, uid)) = expansion.set {
        let sets: Api<StatefulSet> = Api::namespaced(client.clone(), namespace);
        let parameters = DeleteParams {
            preconditions: Some(Preconditions {
                uid: Some(uid.to_owned()),
                resource_version: None,
            }),
            propagation_policy: Some(PropagationPolicy::Orphan),
            ..DeleteParams::default()
        };
        match sets.delete(name, &parameters).await {
            Ok(_) => {}
            Err(kube::Error::Api(status)) if status.is_not_found() || status.is_conflict() => {}
            Err(error) => return Err(error.into()),
        }
        tracing::info!(
            namespace,
            set = name,
            "recreating the StatefulSet for volume expansion; its pods keep running"
        );
    }
    Ok(!expansion.claims.is_empty() || expansion.set.is_some())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::cluster::{Pool, Storage};
    use crate::observed::{ObservedClaim, ObservedStatefulSet};

    fn pool(size: &str) -> PlannedPool {
        PlannedPool {
            first_id: 0,
            replicas: 1,
            spec: Pool {
                storage: Storage {
                    size: Quantity(size.to_owned()),
                    ..Storage::default()
                },
                ..Pool::new("broker", 1)
            },
        }
    }

    #[test]
    fn only_smaller_volumes_are_expanded() {
        let mut snapshot = ClusterSnapshot::default();
        let set = ObservedStatefulSet {
            pool: "broker".to_owned(),
            volume_size: Some(Quantity("10Gi".to_owned())),
            ..ObservedStatefulSet::default()
        };
        snapshot.sets.insert("events-broker".to_owned(), set);
        for (name, size) in [("one", "10Gi"), ("two", "30Gi")] {
            let claim = ObservedClaim {
                pool: "broker".to_owned(),
                size: Some(Quantity(size.to_owned())),
                ..ObservedClaim::default()
            };
            snapshot.claims.insert(name.to_owned(), claim);
        }
        let same = plan_expansion(&pool("10240Mi"), &snapshot);
        assert!(same.claims.is_empty() && same.set.is_none());
        let larger = plan_expansion(&pool("20Gi"), &snapshot);
        assert_eq!(larger.claims, ["one"]);
        assert_eq!(larger.set, Some(("events-broker", "")));
    }
}
