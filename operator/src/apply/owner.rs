//! Decides which objects belong to a resource, by the same rule for all kinds.
//!
//! `kubectl delete --cascade=orphan` and a restore from a backup leave objects without owner
//! references. A resource adopts such an object if the object has all of the resource's labels.

use super::{fields, merge_parameters};
use crate::preconditions;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{ObjectMeta, OwnerReference};
use kube::api::{Api, Patch};
use kube::core::{ApiResource, DynamicObject, PartialObjectMeta};
use kube::{Client, Resource, ResourceExt as _};
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// A custom resource in its role as the owner of objects in its namespace.
#[derive(Clone, Debug)]
pub struct Owner {
    pub namespace: String,
    pub reference: OwnerReference,
    /// The labels that all of the resource's objects have.
    pub labels: BTreeMap<String, String>,
    /// The resource's own annotations. A user can change one to have the objects checked at once.
    pub(super) annotations: BTreeMap<String, String>,
    pub(super) is_terminating: bool,
}

/// The relation of an existing object to a resource.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ownership {
    Owned,
    Adoptable,
    /// The object refers to a deleted resource of the same name. It is not adopted, because the
    /// user asked for its deletion, and the garbage collector may already be deleting it.
    PendingDeletion,
    Foreign,
}

impl Owner {
    pub fn new(
        resource: &impl Resource<DynamicType = ()>,
        labels: BTreeMap<String, String>,
    ) -> Owner {
        Owner {
            namespace: resource.namespace().unwrap_or_default(),
            reference: resource.controller_owner_ref(&()).unwrap_or_default(),
            labels,
            annotations: resource.annotations().clone(),
            is_terminating: resource.meta().deletion_timestamp.is_some(),
        }
    }

    /// Returns the label selector for the resource's objects.
    pub fn selector(&self) -> String {
        Vec::from_iter(
            self.labels
                .iter()
                .map(|(name, value)| format!("{name}={value}")),
        )
        .join(",")
    }

    /// Returns whether the object has all of the resource's labels and no owner.
    pub fn is_orphan(&self, object: &ObjectMeta) -> bool {
        let label = |name: &String| object.labels.as_ref()?.get(name);
        object.owner_references.as_ref().is_none_or(Vec::is_empty)
            && (self.labels.iter()).all(|(name, value)| label(name) == Some(value))
    }

    pub fn ownership(&self, object: &ObjectMeta) -> Ownership {
        let own = &self.reference;
        let references = object.owner_references.as_deref().unwrap_or_default();
        let is_predecessor = |other: &OwnerReference| {
            (&other.api_version, &other.kind, &other.name)
                == (&own.api_version, &own.kind, &own.name)
        };
        if references.iter().any(|other| other.uid == own.uid) {
            Ownership::Owned
        } else if references.iter().any(is_predecessor) {
            Ownership::PendingDeletion
        } else if self.is_orphan(object) && !self.is_terminating {
            Ownership::Adoptable
        } else {
            Ownership::Foreign
        }
    }

    /// Adds the owner reference to an adoptable object, and returns its new metadata. Fails with a
    /// conflict if the object has changed or the resource has been deleted.
    pub async fn adopt(
        &self,
        client: &Client,
        resource: &ApiResource,
        object: &ObjectMeta,
    ) -> Result<ObjectMeta, kube::Error> {
        let namespace = &self.namespace;
        preconditions::check_live_owner(client, namespace, &self.reference).await?;
        let patch = json!({ "metadata": {
            "ownerReferences": [self.reference],
            "managedFields": fields::release(object, fields::is_from_restore),
        }});
        let api = Api::namespaced_with(client.clone(), namespace, resource);
        let adopted = merge_patch(&api, object, patch).await?;
        tracing::info!(
            namespace,
            kind = resource.kind,
            name = object.name,
            "adopted"
        );
        Ok(adopted)
    }
}

/// Sends a JSON merge patch, which fails with a conflict if the object has changed.
pub(super) async fn merge_patch(
    api: &Api<PartialObjectMeta<DynamicObject>>,
    object: &ObjectMeta,
    mut patch: Value,
) -> Result<ObjectMeta, kube::Error> {
    patch["metadata"]["resourceVersion"] = json!(object.resource_version);
    let parameters = merge_parameters();
    let name = object.name.as_deref().unwrap_or_default();
    let patched = api.patch(name, &parameters, &Patch::Merge(patch)).await?;
    Ok(patched.metadata)
}
