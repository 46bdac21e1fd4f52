//! Reads and writes a resource's objects of one kind. Only their metadata is read.

use super::fields;
use super::owner::{Owner, Ownership, merge_patch};
use crate::cluster::Error;
use crate::objects::{Kind, Manifest, names};
use crate::preconditions;
use crate::secrets::short_hash;
use kube::api::{
    Api, ListParams, Patch, PatchParams, Preconditions, PropagationPolicy, ValidationDirective,
};
use kube::core::{DynamicObject, ObjectMeta, PartialObjectMeta};
use kube::{Client, ResourceExt as _};
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// Holds the hash of the manifest that was applied last.
const HASH_ANNOTATION: &str = "millrace.dev/manifest-hash";
/// Holds the name in that manifest, which distinguishes the object from a user's copy of it.
const NAME_ANNOTATION: &str = "millrace.dev/manifest-name";

pub struct ObjectApi<'a> {
    client: &'a Client,
    owner: &'a Owner,
    kind: Kind,
    api: Api<PartialObjectMeta<DynamicObject>>,
}

impl<'a> ObjectApi<'a> {
    pub fn new(client: &'a Client, owner: &'a Owner, kind: Kind) -> ObjectApi<'a> {
        let api = Api::namespaced_with(client.clone(), &owner.namespace, &kind.resource());
        ObjectApi {
            client,
            owner,
            kind,
            api,
        }
    }

    /// Returns the objects that have the owner's labels, by name.
    pub async fn list(&self) -> Result<BTreeMap<String, ObjectMeta>, Error> {
        let selected = ListParams::default().labels(&self.owner.selector());
        Ok(self
            .api
            .list(&selected)
            .await?
            .into_iter()
            .map(|object| (object.name_any(), object.metadata))
            .collect())
    }

    /// Lists by name, so that the operator does not need the `get` permission.
    pub async fn get(&self, name: &str) -> Result<Option<ObjectMeta>, Error> {
        let named = ListParams::default().fields(&format!("metadata.name={name}"));
        let found = self.api.list(&named).await?.items.pop();
        Ok(found.map(|object| object.metadata))
    }

    /// Deletes the object. Fails with a conflict if it has changed, because it may have been
    /// orphaned.
    pub async fn delete(&self, object: &ObjectMeta) -> Result<(), Error> {
        if object.deletion_timestamp.is_some() {
            return Ok(());
        }
        let resource = &self.kind.resource();
        let namespace = &self.owner.namespace;
        let name = object.name.as_deref().unwrap_or_default();
        let unchanged = Preconditions {
            uid: object.uid.clone(),
            resource_version: object.resource_version.clone(),
        };
        let propagation = PropagationPolicy::Background;
        if !super::delete(
            self.client,
            resource,
            namespace,
            name,
            unchanged,
            propagation,
        )
        .await
        .map_err(|error| Error::for_object(self.kind.name(), name, error))?
        {
            return Err(preconditions::conflict(&resource.kind, name).into());
        }
        tracing::info!(namespace, kind = ?self.kind, name, "deleted");
        Ok(())
    }

    /// Returns an object without a manifest if it belongs to the owner. Labels are not enough to
    /// adopt it, because users put them on their own objects too.
    pub(super) async fn owned_surplus(
        &self,
        object: ObjectMeta,
    ) -> Result<Option<ObjectMeta>, Error> {
        let is_original = annotation(&object, NAME_ANNOTATION) == object.name.as_ref();
        match self.owner.ownership(&object) {
            Ownership::Owned if !is_copy(&object) => Ok(Some(object)),
            Ownership::Adoptable if is_original => self.adopt(&object).await.map(Some),
            _ => Ok(None),
        }
    }

    /// Applies the manifest unless `current` is up to date, and returns the resulting metadata.
    pub(super) async fn apply(
        &self,
        manifest: &Manifest,
        current: Option<ObjectMeta>,
    ) -> Result<ObjectMeta, Error> {
        let kind = self.kind.name();
        let name = manifest.name.clone();
        let classify = |error| Error::for_object(kind, &manifest.name, error);
        let Some(current) = current else {
            return self.create(manifest).await.map_err(classify);
        };
        let current = match self.owner.ownership(&current) {
            Ownership::Owned => current,
            Ownership::Adoptable => self.adopt(&current).await?,
            Ownership::PendingDeletion => return Err(Error::PendingDeletion { kind, name }),
            Ownership::Foreign => return Err(Error::NotOwned { kind, name }),
        };
        if is_up_to_date(&current, manifest) {
            return Ok(current);
        }
        if current.deletion_timestamp.is_some() {
            return Err(Error::Terminating { kind, name });
        }
        // A field that is new in the manifest also counts as an edit. Telling them apart would need
        // the previous manifest, and a missed edit would block the object forever.
        let may_be_edited = !fields::owns_all(&current, &manifest.body);
        match self.write(manifest, Some(&current)).await {
            Err(kube::Error::Api(status)) if status.is_invalid() && may_be_edited => {
                self.replace_lists(manifest, &current).await
            }
            written => written,
        }
        .map_err(classify)
    }

    async fn adopt(&self, object: &ObjectMeta) -> Result<ObjectMeta, Error> {
        let name = object.name.as_deref().unwrap_or_default();
        let adopted = self
            .owner
            .adopt(self.client, &self.kind.resource(), object)
            .await;
        adopted.map_err(|error| Error::for_object(self.kind.name(), name, error))
    }

    async fn create(&self, manifest: &Manifest) -> Result<ObjectMeta, kube::Error> {
        let owner = self.owner;
        // A deleted owner's new StatefulSet would adopt orphaned pods, and be garbage-collected
        // with them. A reconciler that knows of the deletion creates objects only to clean up.
        if !owner.is_terminating {
            preconditions::check_live_owner(self.client, &owner.namespace, &owner.reference)
                .await?;
        }
        self.write(manifest, None).await
    }

    /// Reverts an edit that server-side apply cannot merge. For example, a renumbered port counts
    /// as another manager's list item, and its name collides with the restored port's. A merge
    /// patch replaces whole lists.
    async fn replace_lists(
        &self,
        manifest: &Manifest,
        current: &ObjectMeta,
    ) -> Result<ObjectMeta, kube::Error> {
        let mut patch = manifest.body.clone();
        // The strategies `OnDelete` and `Recreate` are invalid while `rollingUpdate` is set.
        for path in ["/spec/updateStrategy", "/spec/strategy"] {
            if let Some(Value::Object(strategy)) = patch.pointer_mut(path) {
                strategy.entry("rollingUpdate").or_insert(Value::Null);
            }
        }
        let patched = merge_patch(&self.api, current, patch).await?;
        let entries = fields::release(&patched, fields::is_from_own_merge_patch);
        let release = json!({ "metadata": { "managedFields": entries } });
        let released = merge_patch(&self.api, &patched, release).await?;
        self.write(manifest, Some(&released)).await
    }

    async fn write(
        &self,
        manifest: &Manifest,
        current: Option<&ObjectMeta>,
    ) -> Result<ObjectMeta, kube::Error> {
        let name = &manifest.name;
        let mut body = manifest.body.clone();
        let metadata = &mut body["metadata"];
        metadata["annotations"][HASH_ANNOTATION] = json!(hash(manifest));
        metadata["annotations"][NAME_ANNOTATION] = json!(name);
        if let Some(current) = current {
            // Without the UID, the request would recreate a deleted object.
            metadata["uid"] = json!(current.uid);
            metadata["resourceVersion"] = json!(current.resource_version);
        }
        let parameters = PatchParams {
            field_validation: Some(ValidationDirective::Strict),
            ..PatchParams::apply(names::MANAGER).force()
        };
        let written = self
            .api
            .patch(name, &parameters, &Patch::Apply(body))
            .await?;
        tracing::info!(namespace = self.owner.namespace, kind = ?self.kind, name, "applied");
        Ok(written.metadata)
    }
}

pub(super) fn is_up_to_date(object: &ObjectMeta, manifest: &Manifest) -> bool {
    fields::owns_all(object, &manifest.body)
        && annotation(object, HASH_ANNOTATION) == Some(&hash(manifest))
        && annotation(object, NAME_ANNOTATION) == Some(&manifest.name)
}

/// Returns whether the object is a user's renamed copy, which may have kept the owner reference.
pub(super) fn is_copy(object: &ObjectMeta) -> bool {
    annotation(object, NAME_ANNOTATION).is_some_and(|name| Some(name) != object.name.as_ref())
}

fn hash(manifest: &Manifest) -> String {
    short_hash(&manifest.body.to_string())
}

fn annotation<'a>(object: &'a ObjectMeta, name: &str) -> Option<&'a String> {
    object.annotations.as_ref()?.get(name)
}
