//! Summaries of the objects that the operator creates, with just enough detail to detect changes.

use super::CLUSTER_LABEL;
use crate::api::listener::Listener;
use crate::api::template::Metadata;
use crate::objects::names::NODE_POOL_LABEL;
use crate::objects::served_listeners::LISTENERS_ANNOTATION;
use crate::objects::{
    ADDED_METADATA_ANNOTATION, CLUSTER_ID_ANNOTATION, Kind, REQUIRED_SPREAD_ANNOTATION,
    REVISION_ANNOTATION, SETTINGS_ANNOTATION, STORAGE_CLASS_ANNOTATION, TRIAL_ANNOTATION,
};
use k8s_openapi::api::apps::v1::StatefulSetPersistentVolumeClaimRetentionPolicy;
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::ResourceExt;
use kube::core::ObjectMeta;
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::sync::Arc;

/// An object's identity and version. Equal values mean the same object with the same desired state.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct ObservedObject {
    pub uid: String,
    /// The UID of the KafkaCluster that owns the object.
    pub owner: Option<String>,
    version: Version,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum Version {
    /// The generation, plus a hash of the labels and annotations, which it does not cover.
    Generation(i64, u64),
    /// The resource version, which changes with every write.
    Resource(String),
}

impl Default for Version {
    fn default() -> Version {
        Version::Resource(String::new())
    }
}

impl ObservedObject {
    pub fn new(kind: Kind, object: &ObjectMeta) -> ObservedObject {
        let generation = object.generation.filter(|_| kind.has_generation());
        let version = match generation {
            Some(generation) => Version::Generation(generation, metadata_hash(object)),
            None => Version::Resource(object.resource_version.clone().unwrap_or_default()),
        };
        let mut owners = object.owner_references.iter().flatten();
        ObservedObject {
            uid: object.uid.clone().unwrap_or_default(),
            owner: owners
                .find(|owner| owner.controller == Some(true))
                .map(|owner| owner.uid.clone()),
            version,
        }
    }
}

fn metadata_hash(object: &ObjectMeta) -> u64 {
    let mut hasher = DefaultHasher::new();
    object.labels.hash(&mut hasher);
    object.annotations.hash(&mut hasher);
    hasher.finish()
}

/// The fields of a StatefulSet that the operator reads.
#[derive(Clone, Debug, Deserialize, kube::Resource)]
#[resource(inherit = k8s_openapi::api::apps::v1::StatefulSet)]
pub struct StatefulSet {
    pub metadata: ObjectMeta,
    #[serde(default)]
    pub spec: SetSpec,
    #[serde(default)]
    pub status: SetStatus,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct SetStatus {
    observed_generation: Option<i64>,
    update_revision: Option<String>,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct SetSpec {
    replicas: Option<i32>,
    ordinals: Option<Ordinals>,
    #[serde(default)]
    selector: LabelSelector,
    #[serde(default)]
    volume_claim_templates: Value,
    #[serde(default)]
    persistent_volume_claim_retention_policy: StatefulSetPersistentVolumeClaimRetentionPolicy,
    #[serde(default)]
    template: Value,
}

#[derive(Clone, Debug, Default, Deserialize)]
struct Ordinals {
    start: Option<i32>,
}

/// The fields of a PersistentVolumeClaim that the operator reads.
#[derive(Clone, Debug, Deserialize, kube::Resource)]
#[resource(inherit = k8s_openapi::api::core::v1::PersistentVolumeClaim)]
pub struct Claim {
    pub metadata: ObjectMeta,
    #[serde(default)]
    spec: ClaimSpec,
    #[serde(default)]
    status: ClaimStatus,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase")]
struct ClaimSpec {
    #[serde(default)]
    resources: ClaimResources,
    storage_class_name: Option<String>,
    volume_name: Option<String>,
    selector: Option<IgnoredAny>,
    data_source: Option<IgnoredAny>,
    data_source_ref: Option<IgnoredAny>,
}

#[derive(Clone, Debug, Default, Deserialize)]
struct ClaimStatus {
    #[serde(default)]
    capacity: BTreeMap<String, Quantity>,
}

#[derive(Clone, Debug, Default, Deserialize)]
struct ClaimResources {
    #[serde(default)]
    requests: BTreeMap<String, Quantity>,
}

/// The cached summary of a StatefulSet.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ObservedStatefulSet {
    pub object: ObservedObject,
    pub pool: String,
    pub first_id: i32,
    pub replicas: i32,
    pub claim_template: ObservedClaim,
    /// Whether Kubernetes deletes the claims together with the StatefulSet.
    pub deletes_claims: bool,
    /// The settings file of new pods.
    pub settings: String,
    /// The listeners of new pods, as JSON.
    pub listeners: Option<String>,
    /// Whether new pods get the operator's hard constraint on racks.
    pub requires_spread: bool,
    /// The revision of new pods.
    pub revision: String,
    /// Whether the StatefulSet controller has observed the latest spec, so that new pods use it.
    pub is_generation_observed: bool,
    /// The name that the StatefulSet controller has given to the pod template.
    pub controller_revision: Option<String>,
    /// Whether the pod template is kept because a change is on trial.
    pub has_trial: bool,
    /// The pod template and the claim templates, as JSON text because that takes the least memory.
    pub templates: Arc<str>,
}

impl ObservedStatefulSet {
    /// Returns the pod template and the list of claim templates.
    pub fn templates(&self) -> (Value, Value) {
        serde_json::from_str(&self.templates).unwrap_or_default()
    }

    pub fn parsed_listeners(&self) -> Option<Vec<Listener>> {
        serde_json::from_str(self.listeners.as_ref()?).ok()
    }
}

impl From<StatefulSet> for ObservedStatefulSet {
    fn from(set: StatefulSet) -> ObservedStatefulSet {
        let listeners = set.annotations().get(LISTENERS_ANNOTATION).cloned();
        let has_trial = set.annotations().contains_key(TRIAL_ANNOTATION);
        let template = Claim::deserialize(&set.spec.volume_claim_templates[0]).ok();
        let templates = json!([set.spec.template, set.spec.volume_claim_templates]);
        // The selector is immutable. An edited label would look like a node pool that must be
        // drained.
        let mut selector = set.spec.selector.match_labels.unwrap_or_default();
        let annotation = |name| set.spec.template["metadata"]["annotations"][name].as_str();
        let retention = &set.spec.persistent_volume_claim_retention_policy;
        let ordinals = set.spec.ordinals.as_ref();
        ObservedStatefulSet {
            object: ObservedObject::new(Kind::StatefulSet, &set.metadata),
            pool: selector.remove(NODE_POOL_LABEL).unwrap_or_default(),
            first_id: ordinals
                .and_then(|ordinals| ordinals.start)
                .unwrap_or_default(),
            // The Kubernetes default.
            replicas: set.spec.replicas.unwrap_or(1),
            deletes_claims: retention.when_deleted.as_deref() == Some("Delete"),
            settings: annotation(SETTINGS_ANNOTATION)
                .unwrap_or_default()
                .to_owned(),
            listeners,
            revision: annotation(REVISION_ANNOTATION)
                .unwrap_or_default()
                .to_owned(),
            requires_spread: annotation(REQUIRED_SPREAD_ANNOTATION).is_some(),
            controller_revision: set.status.update_revision,
            has_trial,
            templates: templates.to_string().into(),
            claim_template: template.map(ObservedClaim::from).unwrap_or_default(),
            is_generation_observed: set.status.observed_generation >= set.metadata.generation,
        }
    }
}

/// The cached summary of a broker's volume claim, which outlives its cluster if it is retained.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ObservedClaim {
    pub uid: String,
    pub pool: String,
    /// The broker ID. `None` if the name does not end in an ordinal, and so is not a broker's
    /// claim.
    pub id: Option<i32>,
    pub cluster_id: Option<String>,
    /// The requested size.
    pub size: Option<Quantity>,
    /// The size of the volume. `None` until the claim is bound.
    pub capacity: Option<Quantity>,
    pub volume_name: Option<String>,
    pub class: Option<String>,
    /// The storage class that the KafkaCluster asked for when the claim was created. `class` can
    /// differ, because Kubernetes fills in its default StorageClass if none was asked for.
    pub specified_class: Option<String>,
    /// Whether the claim names a volume or a snapshot, or selects volumes by their labels.
    pub has_source: bool,
    /// Whether the claim has the labels of a node pool.
    pub is_labeled: bool,
    /// The labels and annotations from `objectMetadata` that the claim still has.
    pub added_metadata: Metadata,
    pub created_at: Option<Time>,
    pub resource_version: Option<String>,
    pub is_terminating: bool,
}

impl ObservedClaim {
    /// Returns true if the claim is from the node pool's template, and still waits for an empty
    /// volume.
    pub fn is_blank(&self) -> bool {
        self.is_labeled && self.capacity.is_none() && !self.has_source
    }
}

impl From<Claim> for ObservedClaim {
    fn from(claim: Claim) -> ObservedClaim {
        let name = claim.name_any();
        let cluster_id = claim.annotations().get(CLUSTER_ID_ANNOTATION);
        let spec = &claim.spec;
        let sources = [spec.selector, spec.data_source, spec.data_source_ref];
        ObservedClaim {
            uid: claim.uid().unwrap_or_default(),
            pool: label(&claim, NODE_POOL_LABEL),
            id: name.rsplit_once('-').and_then(|(_, id)| id.parse().ok()),
            cluster_id: cluster_id.cloned(),
            size: spec.resources.requests.get("storage").cloned(),
            capacity: claim.status.capacity.get("storage").cloned(),
            class: spec.storage_class_name.clone(),
            specified_class: claim.annotations().get(STORAGE_CLASS_ANNOTATION).cloned(),
            volume_name: spec.volume_name.clone(),
            has_source: spec.volume_name.is_some() || sources.iter().any(Option::is_some),
            is_labeled: [CLUSTER_LABEL, NODE_POOL_LABEL]
                .iter()
                .all(|name| claim.labels().contains_key(*name)),
            added_metadata: added_metadata(&claim).unwrap_or_default(),
            created_at: claim.creation_timestamp(),
            resource_version: claim.resource_version(),
            is_terminating: claim.metadata.deletion_timestamp.is_some(),
        }
    }
}

fn added_metadata(claim: &Claim) -> Option<Metadata> {
    let record = claim.annotations().get(ADDED_METADATA_ANNOTATION)?;
    let mut added: Metadata = serde_json::from_str(record).ok()?;
    added
        .labels
        .retain(|name, value| claim.labels().get(name) == Some(value));
    added
        .annotations
        .retain(|name, value| claim.annotations().get(name) == Some(value));
    Some(added)
}

pub fn label(object: &impl ResourceExt, name: &str) -> String {
    object.labels().get(name).cloned().unwrap_or_default()
}
