//! A pool's StatefulSet. Its pods start in parallel, and only the operator restarts them for
//! updates (`OnDelete`).

use super::pod::{self, DATA_VOLUME};
use super::{ClusterPlan, Kind, Manifest, PlannedPool, merge, names, revision};
use crate::api::cluster::VolumeDeletionPolicy;
use crate::observed::CLUSTER_LABEL;
use serde_json::{Value, json};

/// The pod annotation that holds the revision with which the pod was created.
pub const REVISION_ANNOTATION: &str = "millrace.dev/revision";
/// The claim annotation that holds the Kafka cluster ID, which is needed to reuse the volume in a
/// recreated cluster.
pub const CLUSTER_ID_ANNOTATION: &str = "millrace.dev/cluster-id";

pub fn build(plan: &ClusterPlan<'_>, pool: &PlannedPool) -> Manifest {
    let name = names::pool(&plan.name(), &pool.spec.name);
    let template = pod::template(plan, pool);
    let revision = revision::compute(plan, pool, &template);
    let revision_patch =
        json!({ "metadata": { "annotations": { (REVISION_ANNOTATION): revision } } });
    let when_deleted = match pool.spec.storage.deletion_policy {
        VolumeDeletionPolicy::Retain => "Retain",
        VolumeDeletionPolicy::Delete => "Delete",
    };
    let fields = json!({
        "metadata": { "labels": { (names::POOL_LABEL): pool.spec.name } },
        "spec": {
            "replicas": pool.replicas,
            "serviceName": names::headless_service(&plan.name()),
            "podManagementPolicy": "Parallel",
            "updateStrategy": { "type": "OnDelete" },
            "ordinals": { "start": pool.first_id },
            "revisionHistoryLimit": 1,
            "selector": { "matchLabels": names::pool_selector(&plan.name(), &pool.spec.name) },
            "persistentVolumeClaimRetentionPolicy": { "whenDeleted": when_deleted, "whenScaled": "Retain" },
            "template": merge::merge_json(template, revision_patch),
            "volumeClaimTemplates": [claim(plan, pool)],
        },
    });
    plan.manifest(Kind::StatefulSet, name, fields)
}

fn claim(plan: &ClusterPlan<'_>, pool: &PlannedPool) -> Value {
    let storage = &pool.spec.storage;
    let mut spec = json!({
        "accessModes": ["ReadWriteOnce"],
        "resources": { "requests": { "storage": storage.size } },
    });
    if let Some(class) = &storage.storage_class {
        spec["storageClassName"] = json!(class);
    }
    json!({
        "apiVersion": "v1",
        "kind": "PersistentVolumeClaim",
        "metadata": {
            "name": DATA_VOLUME,
            "labels": { (CLUSTER_LABEL): plan.name(), (names::POOL_LABEL): pool.spec.name },
            "annotations": { (CLUSTER_ID_ANNOTATION): plan.cluster_id },
        },
        "spec": spec,
    })
}
