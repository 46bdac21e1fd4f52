//! Decides which object manages a topic or a user that several objects name.
//!
//! A GitOps tool renames an object by creating the new one and deleting the old one. The new object
//! reports `Taken` while it has a *rival*, which is an object that ranks higher. The old object's
//! finalizer then finds its *successor*, and hands over instead of deleting anything in Kafka.
//!
//! **Invariant:** ownership is recorded in the successor's status or in the ledger before the
//! finalizer is removed, so a restart of the operator cannot lose it.

use super::ledger::{Owners, Recorded};
use super::name_index::NameIndex;
use super::{Outcome, finalizer, teardown};
use crate::api::KafkaCluster;
use crate::api::conditions::{Condition, READY};
use crate::api::grant::Access;
use crate::object_key::ObjectKey;
use crate::scope::{WatchScope, merged_list};
use kube::ResourceExt as _;
use kube::api::{Api, ApiResource, DynamicObject, ListParams};
use serde_json::json;

/// The status reason of an object whose topic or user exists and may not be adopted.
pub const ADOPTION_NOT_ALLOWED: &str = "AdoptionNotAllowed";
/// The status reason of an object that has a rival.
pub const TAKEN: &str = "Taken";

/// An object that asks for a topic or a user.
pub trait Contender: Recorded {
    /// The field of the spec that overrides `metadata.name`. The CRD must make it selectable.
    const NAME_FIELD: &'static str;

    fn kafka_name(&self) -> &str;

    /// Identifies the topic or user that the status records as this object's own.
    fn owned_id(&self) -> Option<&str>;

    /// Returns whether the status has an owned ID that the ledger confirms.
    fn is_owner(&self, owners: &Owners) -> bool {
        self.owned_id()
            .is_some_and(|owned_id| owners.confirms(self, owned_id))
    }

    /// Returns the access that the cluster grants this object, if any.
    fn access(&self, cluster: &KafkaCluster) -> Option<Access>;

    /// Returns whether objects of a lower rank must wait for this object.
    fn competes(&self, cluster: &KafkaCluster, owners: &Owners) -> bool;
}

/// Returns whether the object was denied an existing topic or user.
pub fn is_adoption_denied<'a>(mut conditions: impl Iterator<Item = &'a Condition>) -> bool {
    conditions.any(|condition| condition.type_ == READY && condition.reason == ADOPTION_NOT_ALLOWED)
}

/// Returns an object that takes precedence over `object`.
pub fn rival<K: Contender>(
    objects: &NameIndex<K>,
    object: &K,
    cluster: &KafkaCluster,
    owners: &Owners,
) -> Option<ObjectKey> {
    objects.find(object.kafka_name(), |other| {
        takes_precedence(other, object, cluster, owners)
    })
}

/// Returns whether another object owns the topic or user, whatever the rank of `object`.
pub fn is_owned_by_another<K: Contender>(
    objects: &NameIndex<K>,
    object: &K,
    cluster: &KafkaCluster,
    owners: &Owners,
) -> bool {
    let holder = objects.find(object.kafka_name(), |other| {
        is_duplicate(other, object) && other.is_owner(owners) && other.competes(cluster, owners)
    });
    holder.is_some()
}

/// Returns the outcome for an object that has a rival. It advises a deletion only if `successor`
/// would accept the object. `noun` is "topic", "user" or "subject".
pub fn taken<K: Contender>(noun: &str, object: &K, access: Access, rival: &ObjectKey) -> Outcome {
    let shares_namespace = object.meta().namespace.as_ref() == Some(&rival.namespace);
    let advice = if access == Access::Adopt || shares_namespace {
        "delete one of the two".to_owned()
    } else {
        format!(
            "this namespace may not take it over, so deleting {rival} can delete the {noun}; to \
             move it here, first ask the owner of KafkaCluster {} to set adoptExisting: true in \
             this namespace's entry in spec.grants",
            object.cluster_key()
        )
    };
    let name = object.kafka_name();
    let kind = K::kind(&());
    let message = format!("{noun} {name} is already managed by {kind} {rival}; {advice}");
    Outcome::rejected(TAKEN, message)
}

/// Returns whether `other` names the same topic or user and ranks higher. The current owner
/// ranks first, then an object that is not being deleted, and then the older object.
pub fn takes_precedence<K: Contender>(
    other: &K,
    object: &K,
    cluster: &KafkaCluster,
    owners: &Owners,
) -> bool {
    let rank = |object: &K| {
        let age = (object.creation_timestamp(), object.uid());
        (!object.is_owner(owners), is_deleted(object), age)
    };
    is_duplicate(other, object)
        && (!is_deleted(other) || finalizer::is_present::<K>(other))
        && other.competes(cluster, owners)
        && rank(other) < rank(object)
}

/// Returns the object that takes over from the deleted `object`. Its spec has only the cluster and
/// the name. Without a `cluster` and its grants, only the same namespace can take over.
pub async fn successor<K: Contender>(
    scope: &WatchScope,
    object: &K,
    cluster: Option<&KafkaCluster>,
    owners: &Owners,
) -> Result<Option<K>, kube::Error> {
    let is_co_owner = |other: &K| other.is_owner(owners) && other.owned_id() == object.owned_id();
    let shares_namespace = |other: &K| other.meta().namespace == object.meta().namespace;
    let mut candidates = list_duplicates(scope, object).await?;
    candidates.retain(|other| match cluster.map(|cluster| other.access(cluster)) {
        Some(None) => false,
        Some(Some(Access::Adopt)) => true,
        Some(Some(Access::Create)) | None => shares_namespace(other) || is_co_owner(other),
    });
    // A co-owner ranks first, so that an interrupted handover resumes with the same object.
    candidates.sort_by_key(|other| {
        let age = (other.creation_timestamp(), other.uid());
        (!is_co_owner(other), !shares_namespace(other), age)
    });
    for candidate in candidates {
        let namespace = candidate.namespace().unwrap_or_default();
        if !is_deleted(&candidate) && !teardown::is_terminating(&scope.client, &namespace).await? {
            return Ok(Some(candidate));
        }
    }
    Ok(None)
}

/// Asks the API server, because the watch may not show a new object yet. Only the cluster and the
/// name are parsed from each spec, so that an object with a mistake elsewhere still counts.
async fn list_duplicates<K: Contender>(
    scope: &WatchScope,
    object: &K,
) -> Result<Vec<K>, kube::Error> {
    let apis: Vec<Api<DynamicObject>> = scope.apis_with(&ApiResource::erase::<K>(&()));
    let mut duplicates = Vec::new();
    for field in [
        "metadata.name".to_owned(),
        format!("spec.{}", K::NAME_FIELD),
    ] {
        let selector = ListParams::default().fields(&format!("{field}={}", object.kafka_name()));
        for other in merged_list(&apis, &selector).await? {
            let spec = &other.data["spec"];
            let reduced = serde_json::from_value(json!({
                "metadata": other.metadata,
                "spec": { "clusterRef": spec["clusterRef"], K::NAME_FIELD: spec[K::NAME_FIELD] },
                "status": other.data["status"],
            }));
            duplicates.extend(reduced.ok().filter(|other| is_duplicate(other, object)));
        }
    }
    Ok(duplicates)
}

fn is_duplicate<K: Contender>(other: &K, object: &K) -> bool {
    other.kafka_name() == object.kafka_name()
        && other.meta().uid != object.meta().uid
        && other.cluster_key() == object.cluster_key()
}

fn is_deleted(object: &impl Contender) -> bool {
    object.meta().deletion_timestamp.is_some()
}
