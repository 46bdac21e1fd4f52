//! Checks against the API server, for actions that would destroy data if a watch were behind.
//!
//! A resource version guards a write only to the object that was read. It guards neither a write to
//! another object nor a Kafka request. A failed check returns a conflict, as a guarded write does,
//! so the reconcile is retried without a warning.

use crate::object_key::ObjectKey;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{ObjectMeta, OwnerReference};
use kube::api::{Api, ApiResource, DynamicObject, GroupVersionKind};
use kube::core::Status;
use kube::{Client, Resource};

/// Fails if `owner` has been deleted or is being deleted. Call this before adding an owner
/// reference. If `kubectl delete --cascade=orphan` has removed that reference, restoring it would
/// make the garbage collector delete the object.
pub async fn check_live_owner(
    client: &Client,
    namespace: &str,
    owner: &OwnerReference,
) -> Result<(), kube::Error> {
    let (group, version) = owner.api_version.split_once('/').unwrap_or_default();
    let resource = ApiResource::from_gvk(&GroupVersionKind::gvk(group, version, &owner.kind));
    check(client, &resource, namespace, &owner.name, |current| {
        current.uid.as_ref() == Some(&owner.uid) && current.deletion_timestamp.is_none()
    })
    .await
}

/// Fails if the object has been changed or deleted since it was read.
pub async fn check_unchanged<K: Resource<DynamicType = ()>>(
    client: &Client,
    object: &K,
) -> Result<(), kube::Error> {
    let resource = ApiResource::erase::<K>(&());
    let key = ObjectKey::of(object);
    check(client, &resource, &key.namespace, &key.name, |current| {
        current.resource_version == object.meta().resource_version
    })
    .await
}

async fn check(
    client: &Client,
    resource: &ApiResource,
    namespace: &str,
    name: &str,
    is_expected: impl FnOnce(&ObjectMeta) -> bool,
) -> Result<(), kube::Error> {
    let objects: Api<DynamicObject> = Api::namespaced_with(client.clone(), namespace, resource);
    let current = objects.get_opt(name).await?;
    if current.is_some_and(|current| is_expected(&current.metadata)) {
        return Ok(());
    }
    Err(conflict(&resource.kind, name))
}

/// Returns the error for an object that is no longer as it was read.
pub fn conflict(kind: &str, name: &str) -> kube::Error {
    let message = format!("{kind} {name} has been changed or deleted");
    kube::Error::Api(Status::failure(&message, "Conflict").with_code(409).boxed())
}
