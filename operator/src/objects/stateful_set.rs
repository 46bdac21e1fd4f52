//! A node pool's StatefulSet. Its pods start in parallel, and only the operator restarts them for
//! updates (`OnDelete`). During a [trial](super::trial), it keeps its current templates.

use super::pod::{self, DATA_VOLUME};
use super::{ClusterPlan, Kind, Manifest, PlannedNodePool, merge, names, rack_spread, revision};
use crate::observed::CLUSTER_LABEL;
use serde_json::{Value, json};

/// The pod annotation that holds the revision with which the pod was created.
pub const REVISION_ANNOTATION: &str = "millrace.dev/revision";
/// The claim annotation that holds the Kafka cluster ID, which is needed to reuse the volume in a
/// recreated cluster.
pub const CLUSTER_ID_ANNOTATION: &str = "millrace.dev/cluster-id";
/// The claim annotation that repeats `storage.storageClass`, if the spec sets it.
pub const STORAGE_CLASS_ANNOTATION: &str = "millrace.dev/storage-class";
/// The claim annotation that repeats the labels and annotations from `objectMetadata`, as JSON.
pub const ADDED_METADATA_ANNOTATION: &str = "millrace.dev/added-metadata";

pub fn build(plan: &ClusterPlan<'_>, pool: &PlannedNodePool) -> Manifest {
    let name = names::node_pool(&plan.name(), &pool.spec.name);
    let (template, claims) = match plan.trial.kept_sets.get(&pool.spec.name) {
        Some(set) => {
            let (template, claims) = set.templates();
            (rack_spread::remove_required(template), claims)
        }
        None => (desired_template(plan, pool), json!([claim(plan, pool)])),
    };

    // The constraint comes and goes without a restart, so the revision does not cover it.
    let template = rack_spread::add_required(plan, pool, template);

    let last_id = pool.ids().rfind(|id| !plan.deferred_nodes.contains(id));
    let replicas = last_id.map_or(0, |id| id - pool.first_id + 1);

    let when_deleted = if plan.deletes_volumes(pool) {
        "Delete"
    } else {
        "Retain"
    };
    let fields = json!({
        "metadata": { "labels": { (names::NODE_POOL_LABEL): pool.spec.name } },
        "spec": {
            "replicas": replicas,
            "serviceName": names::headless_service(&plan.name()),
            "podManagementPolicy": "Parallel",
            "updateStrategy": { "type": "OnDelete" },
            "ordinals": { "start": pool.first_id },
            "revisionHistoryLimit": 1,
            "selector": { "matchLabels": names::node_pool_selector(&plan.name(), &pool.spec.name) },
            "persistentVolumeClaimRetentionPolicy": { "whenDeleted": when_deleted, "whenScaled": "Retain" },
            "template": template,
            "volumeClaimTemplates": claims,
        },
    });
    plan.manifest(Kind::StatefulSet, name, fields)
}

/// Returns the pod template that the spec asks for, annotated with its revision.
pub fn desired_template(plan: &ClusterPlan<'_>, pool: &PlannedNodePool) -> Value {
    let template = pod::template(plan, pool);
    let revision = revision::compute(plan, pool, &template);
    let annotation = json!({ "metadata": { "annotations": { (REVISION_ANNOTATION): revision } } });
    merge::merge_json(template, annotation)
}

fn claim(plan: &ClusterPlan<'_>, pool: &PlannedNodePool) -> Value {
    let storage = &pool.spec.storage;
    let mut spec = json!({
        "accessModes": ["ReadWriteOnce"],
        "resources": { "requests": { "storage": storage.size } },
    });
    let mut metadata = json!({
        "name": DATA_VOLUME,
        "labels": { (CLUSTER_LABEL): plan.name(), (names::NODE_POOL_LABEL): pool.spec.name },
    });
    if let Some(id) = plan.decided_id() {
        metadata["annotations"][CLUSTER_ID_ANNOTATION] = json!(id);
    }
    if let Some(class) = &storage.storage_class {
        spec["storageClassName"] = json!(class);
        metadata["annotations"][STORAGE_CLASS_ANNOTATION] = json!(class);
    }

    let added = plan.claim_metadata();
    if !added.is_empty() {
        metadata = merge::merge_json(json!(added), metadata);
        metadata["annotations"][ADDED_METADATA_ANNOTATION] = json!(added).to_string().into();
    }

    json!({
        "apiVersion": "v1",
        "kind": "PersistentVolumeClaim",
        "metadata": metadata,
        "spec": spec,
    })
}
