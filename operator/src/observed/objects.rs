//! Summaries of the objects that the operator creates, with just enough detail to detect changes.

use crate::objects::names::POOL_LABEL;
use crate::objects::{CLUSTER_ID_ANNOTATION, Kind};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use kube::ResourceExt;
use kube::core::ObjectMeta;
use serde::Deserialize;
use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};

/// An object's identity and version. Equal values mean the same object with the same desired state.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ObservedObject {
    pub uid: String,
    /// The UID of the KafkaCluster that owns the object.
    pub owner: Option<String>,
    version: Version,
}

#[derive(Clone, Debug, PartialEq, Eq)]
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
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct SetSpec {
    replicas: Option<i32>,
    ordinals: Option<Ordinals>,
    #[serde(default)]
    volume_claim_templates: Vec<Claim>,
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
}

#[derive(Clone, Debug, Default, Deserialize)]
struct ClaimSpec {
    #[serde(default)]
    resources: ClaimResources,
}

#[derive(Clone, Debug, Default, Deserialize)]
struct ClaimResources {
    #[serde(default)]
    requests: BTreeMap<String, Quantity>,
}

impl Claim {
    fn size(&self) -> Option<Quantity> {
        self.spec.resources.requests.get("storage").cloned()
    }
}

/// The cached summary of a StatefulSet.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ObservedStatefulSet {
    pub object: ObservedObject,
    pub pool: String,
    pub first_id: i32,
    pub replicas: i32,
    /// The volume size in the claim template.
    pub volume_size: Option<Quantity>,
    /// Whether the StatefulSet controller has observed the latest spec, so that new pods use it.
    pub is_generation_observed: bool,
}

impl From<StatefulSet> for ObservedStatefulSet {
    fn from(set: StatefulSet) -> ObservedStatefulSet {
        let ordinals = set.spec.ordinals.as_ref();
        ObservedStatefulSet {
            object: ObservedObject::new(Kind::StatefulSet, &set.metadata),
            pool: label(&set, POOL_LABEL),
            first_id: ordinals
                .and_then(|ordinals| ordinals.start)
                .unwrap_or_default(),
            // The Kubernetes default.
            replicas: set.spec.replicas.unwrap_or(1),
            volume_size: set
                .spec
                .volume_claim_templates
                .first()
                .and_then(Claim::size),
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
    pub size: Option<Quantity>,
    pub is_terminating: bool,
}

impl From<Claim> for ObservedClaim {
    fn from(claim: Claim) -> ObservedClaim {
        let name = claim.name_any();
        let cluster_id = claim.annotations().get(CLUSTER_ID_ANNOTATION);
        ObservedClaim {
            uid: claim.uid().unwrap_or_default(),
            pool: label(&claim, POOL_LABEL),
            id: name.rsplit_once('-').and_then(|(_, id)| id.parse().ok()),
            cluster_id: cluster_id.cloned(),
            size: claim.size(),
            is_terminating: claim.metadata.deletion_timestamp.is_some(),
        }
    }
}

pub fn label(object: &impl ResourceExt, name: &str) -> String {
    object.labels().get(name).cloned().unwrap_or_default()
}
