//! Applies a resource's objects, and deletes those that it no longer needs.
//!
//! Each object has an annotation with the hash of its manifest, so a restarted operator rewrites
//! nothing.

use super::{Workload, WorkloadContext};
use crate::cluster::Error;
use crate::objects::{Kind, Manifest, find_privileges, names};
use crate::secrets::short_hash;
use kube::ResourceExt as _;
use kube::api::{Api, DeleteParams, ListParams, Patch, PatchParams, ValidationDirective};
use kube::core::{DynamicObject, PartialObjectMeta};
use std::collections::HashMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::time::Instant;

const HASH_ANNOTATION: &str = "millrace.dev/manifest-hash";
/// While the manifests are unchanged, a deleted or edited object is restored within this time.
const RESYNC_INTERVAL: Duration = Duration::from_secs(60);

type Metadata = PartialObjectMeta<DynamicObject>;

/// For the UID of each resource, the hash of its manifests and when they were last synced.
#[derive(Default)]
pub struct SyncCache(Mutex<HashMap<String, (String, Instant)>>);

impl SyncCache {
    /// Returns the entries that have not expired.
    fn lock(&self) -> MutexGuard<'_, HashMap<String, (String, Instant)>> {
        let mut entries = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        entries.retain(|_, (_, synced_at)| synced_at.elapsed() < RESYNC_INTERVAL);
        entries
    }
}

impl WorkloadContext {
    /// Makes the resource's objects of the given kinds match `manifests`, in the order of `kinds`.
    pub async fn sync(
        &self,
        workload: &Workload,
        kinds: &[Kind],
        manifests: &[Manifest],
    ) -> Result<(), Error> {
        let hash = short_hash(&String::from_iter(manifests.iter().map(hash_of)));
        let uid = &workload.owner.uid;
        if self
            .synced
            .lock()
            .get(uid)
            .is_some_and(|(synced, _)| *synced == hash)
        {
            return Ok(());
        }
        self.synced.lock().remove(uid);
        self.check_manifests(workload, manifests)?;
        for kind in kinds {
            let desired = manifests.iter().filter(|manifest| manifest.kind == *kind);
            self.sync_kind(workload, *kind, desired).await?;
        }
        self.synced
            .lock()
            .insert(uid.clone(), (hash, Instant::now()));
        Ok(())
    }

    /// The spec has been checked, but a KafkaStream's pods are built from its status.
    fn check_manifests(&self, workload: &Workload, manifests: &[Manifest]) -> Result<(), Error> {
        for Manifest { kind, name, body } in manifests {
            let template = &body["spec"]["template"];
            let fields = find_privileges(template, &workload.name());
            if !(template.is_null() || fields.is_empty() || self.allows_privileges) {
                let reason = format!(
                    "it would have host access or privileges: {}",
                    fields.join(", ")
                );
                return Err(Error::Rejected {
                    kind: kind.name(),
                    name: name.clone(),
                    reason,
                });
            }
        }
        Ok(())
    }

    async fn sync_kind(
        &self,
        workload: &Workload,
        kind: Kind,
        desired: impl Iterator<Item = &Manifest>,
    ) -> Result<(), Error> {
        let api = self.api(workload, kind);
        let selected = ListParams::default().labels(&workload.selector());
        let mut owned = match api.list(&selected).await {
            // The Prometheus Operator and its CRDs have been uninstalled.
            Err(kube::Error::Api(status)) if kind == Kind::PodMonitor && status.is_not_found() => {
                return Ok(());
            }
            listed => listed?.items,
        };
        owned.retain(|object| is_owned(object, workload));
        for manifest in desired {
            let name = &manifest.name;
            let hash = hash_of(manifest);
            let position = owned.iter().position(|object| object.name_any() == *name);
            match position.map(|index| owned.swap_remove(index)) {
                Some(object) if is_up_to_date(&object, &hash) => continue,
                Some(_) => {}
                None => check_unclaimed(&api, workload, manifest).await?,
            }
            let mut body = manifest.body.clone();
            body["metadata"]["annotations"][HASH_ANNOTATION] = hash.into();
            let parameters = PatchParams {
                field_validation: Some(ValidationDirective::Strict),
                ..PatchParams::apply(names::MANAGER).force()
            };
            let written = api.patch(name, &parameters, &Patch::Apply(&body)).await;
            written.map_err(|error| Error::for_object(kind.name(), name, error))?;
            tracing::info!(namespace = workload.key.namespace, ?kind, name, "applied");
        }
        for object in owned {
            self.delete(workload, kind, &object.name_any()).await?;
        }
        Ok(())
    }

    /// Deletes an object in the resource's namespace, if it exists.
    pub async fn delete(&self, workload: &Workload, kind: Kind, name: &str) -> Result<(), Error> {
        match self
            .api(workload, kind)
            .delete(name, &DeleteParams::background())
            .await
        {
            Ok(_) => tracing::info!(namespace = workload.key.namespace, ?kind, name, "deleted"),
            Err(kube::Error::Api(status)) if status.is_not_found() => {}
            Err(error) => return Err(error.into()),
        }
        Ok(())
    }

    fn api(&self, workload: &Workload, kind: Kind) -> Api<Metadata> {
        Api::namespaced_with(
            self.client().clone(),
            &workload.key.namespace,
            &kind.resource(),
        )
    }
}

fn hash_of(manifest: &Manifest) -> String {
    short_hash(&manifest.body.to_string())
}

/// An object that has been edited by hand is applied again, which takes back the edited fields.
fn is_up_to_date(object: &Metadata, hash: &str) -> bool {
    let mut managers = object
        .managed_fields()
        .iter()
        .filter_map(|it| it.manager.as_deref());
    object
        .annotations()
        .get(HASH_ANNOTATION)
        .is_some_and(|it| it == hash)
        && !managers.any(|manager| manager.starts_with("kubectl"))
}

fn is_owned(object: &Metadata, workload: &Workload) -> bool {
    let mut owners = object.owner_references().iter();
    owners.any(|owner| owner.uid == workload.owner.uid)
}

/// Fails if the name belongs to an object of another owner, so that it is never taken over.
async fn check_unclaimed(
    api: &Api<Metadata>,
    workload: &Workload,
    manifest: &Manifest,
) -> Result<(), Error> {
    let (kind, name) = (manifest.kind.name(), manifest.name.clone());
    let named = ListParams::default().fields(&format!("metadata.name={name}"));
    let found = api.list(&named).await?.items.pop();
    let Some(found) = found.filter(|found| !is_owned(found, workload)) else {
        return Ok(());
    };
    let mut owners = found.owner_references().iter();
    match owners.any(|it| (&it.kind, &it.name) == (&workload.owner.kind, &workload.owner.name)) {
        true => Err(Error::PendingDeletion { kind, name }),
        false => Err(Error::NotOwned { kind, name }),
    }
}
