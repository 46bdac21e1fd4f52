//! Creates and updates a cluster's objects with server-side apply, and prunes the ones that are no
//! longer desired.
//!
//! **Invariant:** an up-to-date object is not written again. An object is up to date if the same
//! manifest was applied before, and the object has not changed since or the watch has not yet
//! caught up with that write.

use super::Error;
use crate::api::KafkaCluster;
use crate::objects::{Kind, Manifest, names};
use crate::observed::{ClusterSnapshot, ObservedObject};
use crate::preconditions;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use kube::api::{
    Api, DeleteParams, ListParams, Patch, PatchParams, Preconditions, PropagationPolicy,
    ValidationDirective,
};
use kube::core::{DynamicObject, PartialObjectMeta};
use kube::{Client, Resource as _, ResourceExt as _};
use sha2::{Digest as _, Sha256};
use std::collections::HashMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::time::Instant;

/// An object's namespace, kind and name.
type ObjectId = (String, Kind, String);

pub struct Applier {
    client: Client,
    applied: Mutex<HashMap<ObjectId, LastApplied>>,
}

/// How long the watch may keep showing an object's previous state after a write.
const WATCH_LAG: Duration = Duration::from_secs(5);

/// A record of the last apply to an object.
#[derive(Clone, Debug)]
struct LastApplied {
    manifest_hash: [u8; 32],
    applied_at: Instant,
    /// The object as the watch showed it before the write.
    before: Option<ObservedObject>,
    after: ObservedObject,
    /// Whether the watch has shown the result of the write.
    is_observed: bool,
}

impl LastApplied {
    fn is_up_to_date(
        &self,
        manifest_hash: [u8; 32],
        observed: Option<&ObservedObject>,
        now: Instant,
    ) -> bool {
        let is_watch_lagging = || {
            !self.is_observed
                && now.duration_since(self.applied_at) < WATCH_LAG
                && observed == self.before.as_ref()
        };
        self.manifest_hash == manifest_hash && (observed == Some(&self.after) || is_watch_lagging())
    }
}

impl Applier {
    pub fn new(client: Client) -> Applier {
        Applier {
            client,
            applied: Mutex::default(),
        }
    }

    /// Applies the manifests that are not up to date, and returns whether it wrote any.
    pub async fn apply(
        &self,
        namespace: &str,
        owner: &OwnerReference,
        manifests: &[Manifest],
        snapshot: &ClusterSnapshot,
    ) -> Result<bool, Error> {
        let mut has_written = false;
        for manifest in manifests {
            let Manifest { kind, name, body } = manifest;
            let observed = snapshot.objects.get(&(*kind, name.clone()));
            let manifest_hash: [u8; 32] = Sha256::digest(body.to_string()).into();
            let key = (namespace.to_owned(), *kind, name.clone());
            if let Some(applied) = self.lock().get_mut(&key) {
                // Once the watch has shown the write, an object that is missing has been deleted.
                applied.is_observed |= observed == Some(&applied.after);
                if applied.is_up_to_date(manifest_hash, observed, Instant::now()) {
                    continue;
                }
            }
            let written = match self.write(namespace, owner, manifest, observed).await {
                // The Prometheus Operator and its CRDs have been uninstalled.
                Err(Error::Api(kube::Error::Api(status)))
                    if *kind == Kind::PodMonitor && status.is_not_found() =>
                {
                    continue;
                }
                written => written?,
            };
            tracing::info!(namespace, kind = ?kind, name, "applied");
            let applied = LastApplied {
                manifest_hash,
                applied_at: Instant::now(),
                before: observed.cloned(),
                after: ObservedObject::new(*kind, &written.metadata),
                is_observed: false,
            };
            self.lock().insert(key, applied);
            has_written = true;
        }
        Ok(has_written)
    }

    async fn write(
        &self,
        namespace: &str,
        owner: &OwnerReference,
        manifest: &Manifest,
        observed: Option<&ObservedObject>,
    ) -> Result<PartialObjectMeta<DynamicObject>, Error> {
        let Manifest { kind, name, body } = manifest;
        let api = self.api(namespace, *kind);
        match observed {
            Some(observed) if observed.owner.as_ref().is_none_or(|uid| *uid == owner.uid) => {}
            Some(_) => return Err(pending_deletion(manifest)),
            None => check_ownership(&api, &owner.uid, manifest).await?,
        }
        // The object may have been orphaned even if the snapshot still shows its owner.
        preconditions::check_live_owner(&self.client, namespace, owner).await?;
        let parameters = PatchParams {
            field_validation: Some(ValidationDirective::Strict),
            ..PatchParams::apply(names::MANAGER).force()
        };
        let written = api.patch(name, &parameters, &Patch::Apply(body)).await;
        written.map_err(|error| Error::for_object(kind.name(), name, error))
    }

    /// Deletes the cluster's objects that are no longer desired. StatefulSets are never pruned,
    /// because their brokers must be drained first.
    pub async fn prune(
        &self,
        namespace: &str,
        owner: &str,
        manifests: &[Manifest],
        snapshot: &ClusterSnapshot,
    ) -> Result<(), Error> {
        for ((kind, name), observed) in orphans(owner, manifests, snapshot) {
            let parameters = DeleteParams {
                preconditions: Some(Preconditions {
                    uid: Some(observed.uid.clone()),
                    resource_version: None,
                }),
                propagation_policy: Some(PropagationPolicy::Background),
                ..DeleteParams::default()
            };
            match self.api(namespace, *kind).delete(name, &parameters).await {
                Ok(_) => {
                    tracing::info!(
                        namespace,
                        kind = ?kind,
                        name,
                        "deleted an object that is no longer needed"
                    )
                }
                Err(kube::Error::Api(status)) if status.is_not_found() || status.is_conflict() => {}
                Err(error) => return Err(error.into()),
            }
            let key = (namespace.to_owned(), *kind, name.clone());
            self.lock().remove(&key);
        }
        Ok(())
    }

    /// Drops the records of a deleted cluster's objects.
    pub fn forget(&self, namespace: &str, snapshot: &ClusterSnapshot) {
        let mut applied = self.lock();
        for (kind, name) in snapshot.objects.keys() {
            applied.remove(&(namespace.to_owned(), *kind, name.clone()));
        }
    }

    fn api(&self, namespace: &str, kind: Kind) -> Api<PartialObjectMeta<DynamicObject>> {
        Api::namespaced_with(self.client.clone(), namespace, &kind.resource())
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<ObjectId, LastApplied>> {
        self.applied.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Fails if an object with this name exists but is not owned by this cluster, so that it is never
/// taken over.
async fn check_ownership(
    api: &Api<PartialObjectMeta<DynamicObject>>,
    owner: &str,
    manifest: &Manifest,
) -> Result<(), Error> {
    // List by name instead of using `get`, so that the operator needs only the `list` permission.
    let named = ListParams::default().fields(&format!("metadata.name={}", manifest.name));
    let Some(found) = api.list(&named).await?.items.pop() else {
        return Ok(());
    };
    let mut owners = found.owner_references().iter();
    match owners.find(|other| other.kind == KafkaCluster::kind(&())) {
        Some(other) if other.uid == owner => Ok(()),
        Some(_) => Err(pending_deletion(manifest)),
        None => Err(Error::NotOwned {
            kind: manifest.kind.name(),
            name: manifest.name.clone(),
        }),
    }
}

fn pending_deletion(manifest: &Manifest) -> Error {
    Error::PendingDeletion {
        kind: manifest.kind.name(),
        name: manifest.name.clone(),
    }
}

fn orphans<'a>(
    owner: &'a str,
    manifests: &'a [Manifest],
    snapshot: &'a ClusterSnapshot,
) -> impl Iterator<Item = (&'a (Kind, String), &'a ObservedObject)> {
    let is_desired = move |key: &(Kind, String)| {
        let mut desired = manifests.iter();
        desired.any(|manifest| (manifest.kind, &manifest.name) == (key.0, &key.1))
    };
    // A pool's ConfigMap is needed for as long as its StatefulSet exists.
    let belongs_to_pool = |key: &(Kind, String)| {
        key.0 == Kind::StatefulSet
            || (key.0 == Kind::ConfigMap && snapshot.sets.contains_key(&key.1))
    };
    snapshot.objects.iter().filter(move |(key, observed)| {
        observed.owner.as_deref() == Some(owner) && !belongs_to_pool(key) && !is_desired(key)
    })
}
