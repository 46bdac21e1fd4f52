//! Makes the Kubernetes objects of a resource match its manifests. Clusters and all workloads use
//! the same [`Applier`]. `docs/design/applying-objects.md` explains the decisions.
//!
//! - `owner.rs` decides which objects belong to a resource, and adopts them. Secrets use it too.
//! - `fields.rs` reads `metadata.managedFields` to find out whether an object has been edited.
//! - `objects.rs` reads and writes the objects of one kind.
//! - `services.rs` finds the Services that must be recreated.
//! - `dry_run.rs` checks that an object can be created again, before it is deleted for that.
//! - `delete.rs` has the only function that deletes an object.
//!
//! **Invariant:** a write to an existing object is decided on a direct read from the API server,
//! and fails if the object has changed since that read. The cache only saves reads.

mod delete;
mod dry_run;
mod fields;
mod objects;
mod owner;
mod services;

pub use delete::delete;
pub use dry_run::{check_creation, check_pod_creation};
pub use fields::applied_fields;
pub use objects::ObjectApi;
pub use owner::{Owner, Ownership};
pub use services::check_replacement;

use crate::cluster::Error;
use crate::objects::{Kind, Manifest, names};
use crate::observed::ObservedObject;
use kube::Client;
use kube::api::PatchParams;
use kube::core::Status;
use parking_lot::{Mutex, MutexGuard};
use std::collections::{BTreeMap, HashMap};
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::time::Duration;
use tokio::time::Instant;

/// How long converged objects are not read again. It bounds the lifetime of an edit that no watch
/// reports, and that of a deleted resource's cache entry.
const RESYNC_INTERVAL: Duration = Duration::from_secs(60);

/// Returns the parameters for a merge patch. They name the operator as the field manager, so that
/// the patch is not taken for an edit by someone else.
pub fn merge_parameters() -> PatchParams {
    PatchParams {
        field_manager: Some(names::MANAGER.to_owned()),
        ..PatchParams::default()
    }
}

/// The objects that a resource should have.
#[derive(Hash)]
pub struct DesiredObjects<'a> {
    /// The kinds to apply and prune, in this order. Objects of other kinds are ignored.
    pub kinds: &'a [Kind],
    pub manifests: &'a [Manifest],
    pub pruning: Pruning<'a>,
    /// The objects as the caller's watches show them, if it has watches.
    pub watched: Option<&'a BTreeMap<(Kind, String), ObservedObject>>,
}

/// Selects the objects without a manifest that are deleted.
#[derive(Clone, Copy, Hash)]
pub enum Pruning<'a> {
    Disabled,
    AllExcept(&'a [(Kind, String)]),
}

impl Pruning<'_> {
    /// StatefulSets are never pruned, because their brokers must be drained first.
    fn includes(self, kind: Kind, name: String) -> bool {
        match self {
            Pruning::Disabled => false,
            Pruning::AllExcept(kept) => kind != Kind::StatefulSet && !kept.contains(&(kind, name)),
        }
    }
}

/// The first error of a sync that does not keep the remaining objects from being applied.
#[derive(Default)]
struct DeferredError(Option<Error>);

impl DeferredError {
    /// Stores the error if pods can safely run without the object, and otherwise returns it.
    fn defer(&mut self, kind: Kind, error: Error) -> Result<(), Error> {
        let is_optional = kind.add_on().is_some()
            || matches!(
                kind,
                Kind::Service | Kind::PodDisruptionBudget | Kind::PodMonitor
            );
        if !is_optional || !matches!(error, Error::Rejected { .. } | Error::Terminating { .. }) {
            return Err(error);
        }
        self.0.get_or_insert(error);
        Ok(())
    }
}

/// Returns the error for a manifest whose kind is not installed, or is forbidden to the operator.
fn unavailable_kind(manifest: &Manifest, status: &Status) -> Error {
    let reason = match manifest.kind.add_on() {
        Some(add_on) if status.code == 404 => format!("its kind is unknown; install {add_on}"),
        _ => status.message.clone(),
    };
    Error::Rejected {
        kind: manifest.kind.name(),
        name: manifest.name.clone(),
        reason,
    }
}

/// The UID of a resource, and the kinds of its objects that are synced together.
type SyncKey = (String, Vec<Kind>);

pub struct Applier {
    client: Client,
    /// For each converged set of objects, a hash of the inputs and the time of its last sync.
    converged: Mutex<HashMap<SyncKey, (u64, Instant)>>,
}

impl Applier {
    pub fn new(client: Client) -> Applier {
        Applier {
            client,
            converged: Mutex::default(),
        }
    }

    /// Adopts, prunes and applies the owner's objects. Returns true if it changed a desired object,
    /// or if the caller's watches do not show the current version of one yet. A `DeferredError`
    /// is returned after all other objects have been applied.
    pub async fn sync(&self, owner: &Owner, desired: &DesiredObjects<'_>) -> Result<bool, Error> {
        let mut hasher = DefaultHasher::new();
        (desired, &owner.annotations).hash(&mut hasher);
        let uid = &owner.reference.uid;
        let key = (uid.clone(), desired.kinds.to_vec());
        let hash = hasher.finish();
        if self
            .unexpired()
            .get(&key)
            .is_some_and(|(last, _)| *last == hash)
        {
            return Ok(false);
        }

        // This sync may undo an earlier one with which it shares a kind.
        self.unexpired().retain(|(other, kinds), _| {
            other != uid || !kinds.iter().any(|kind| desired.kinds.contains(kind))
        });

        let mut has_changed = false;
        let mut deferred = DeferredError::default();
        for &kind in desired.kinds {
            has_changed |= match self.sync_kind(owner, kind, desired, &mut deferred).await {
                // The Prometheus Operator and its CRDs have been uninstalled.
                Err(Error::Api(kube::Error::Api(status)))
                    if kind == Kind::PodMonitor && status.code == 404 =>
                {
                    false
                }
                // A missing add-on matters only to a resource that needs it.
                Err(Error::Api(kube::Error::Api(status)))
                    if kind.add_on().is_some() && matches!(status.code, 403 | 404) =>
                {
                    let mut manifests = desired.manifests.iter();
                    if let Some(manifest) = manifests.find(|manifest| manifest.kind == kind) {
                        deferred.defer(kind, unavailable_kind(manifest, &status))?;
                    }
                    false
                }
                result => result?,
            };
        }
        if let Some(error) = deferred.0 {
            return Err(error);
        }
        if !has_changed {
            self.unexpired().insert(key, (hash, Instant::now()));
        }
        Ok(has_changed)
    }

    async fn sync_kind(
        &self,
        owner: &Owner,
        kind: Kind,
        desired: &DesiredObjects<'_>,
        deferred: &mut DeferredError,
    ) -> Result<bool, Error> {
        let api = ObjectApi::new(&self.client, owner, kind);
        if kind == Kind::Service {
            for conflict in
                services::find_conflicting(&self.client, owner, desired.manifests).await?
            {
                let deleted = conflict.delete_if_replaceable(&self.client, owner).await;
                deleted.or_else(|error| deferred.defer(kind, error))?;
            }
        }

        let mut listed = api.list().await?;
        let manifests: Vec<_> = desired
            .manifests
            .iter()
            .filter(|manifest| manifest.kind == kind)
            .map(|manifest| (manifest, listed.remove(&manifest.name)))
            .collect();

        // Pruning comes first, because a renamed object may need its predecessor's quota.
        for (name, object) in listed {
            if let Some(object) = api.owned_surplus(object).await?
                && desired.pruning.includes(kind, name)
            {
                let deleted = api.delete(&object).await;
                deleted.or_else(|error| deferred.defer(kind, error))?;
            }
        }

        let mut has_changed = false;
        for (manifest, mut current) in manifests {
            // An object that lacks the labels is not in the list.
            if current.is_none() {
                current = api.get(&manifest.name).await?;
            }

            let before = (current.as_ref()).map(|object| ObservedObject::new(kind, object));
            let after = match api.apply(manifest, current).await {
                Ok(object) => ObservedObject::new(kind, &object),
                Err(error) => {
                    deferred.defer(kind, error)?;
                    continue;
                }
            };
            let key = (kind, manifest.name.clone());
            let watched = desired.watched.filter(|_| kind.add_on().is_none());
            has_changed |= before.as_ref() != Some(&after)
                || watched.is_some_and(|watched| watched.get(&key) != Some(&after));
        }
        Ok(has_changed)
    }

    /// Returns the entries that have not expired.
    fn unexpired(&self) -> MutexGuard<'_, HashMap<SyncKey, (u64, Instant)>> {
        let mut entries = self.converged.lock();
        entries.retain(|_, (_, synced_at)| synced_at.elapsed() < RESYNC_INTERVAL);
        entries
    }
}
