//! The Job that reports the feature levels of a broker image in its termination message. Its pod
//! mounts no volume, and lacks the labels by which Services and the operator find brokers.

use super::{ClusterPlan, Kind, Manifest, merge_json, names, pod};
use crate::api::template::Metadata;
use crate::observed::CLUSTER_LABEL;
use crate::secrets::short_hash;
use crate::workload::WorkloadPod;
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// The name of the container, and the value of the component label.
pub const COMPONENT: &str = "image-check";

/// The operator deletes the Job once it has read the result. If the pod was deleted before that,
/// the Job expires after this time, and is created again.
const FINISHED_TTL_SECONDS: i32 = 60;

/// The fields of a broker's pod that decide whether its image can be pulled and run.
const INHERITED_FIELDS: [&str; 6] = [
    "imagePullSecrets",
    "nodeSelector",
    "runtimeClassName",
    "securityContext",
    "serviceAccountName",
    "tolerations",
];

pub fn labels(cluster: &str) -> BTreeMap<String, String> {
    let mut labels = names::labels(cluster);
    labels.remove(CLUSTER_LABEL);
    labels.insert(names::COMPONENT_LABEL.to_owned(), COMPONENT.to_owned());
    labels
}

/// Builds the Job for the requested image. The revision of its pod is the name of that image.
pub fn build(plan: &ClusterPlan<'_>) -> Manifest {
    let labels = json!({ "labels": labels(&plan.name()) });
    let revision = WorkloadPod::revision_metadata(plan.requested_image());
    let custom = json!(custom_metadata(plan));
    let metadata = [labels, revision].into_iter().fold(custom, merge_json);
    let template = json!({ "metadata": metadata, "spec": pod_spec(plan) });

    // A Job's template is immutable, so another template needs another name.
    let hash = short_hash(&template.to_string());
    let name = format!("{}-check-{}", plan.name(), &hash[..8]);
    let fields = json!({
        "metadata": { "labels": { (CLUSTER_LABEL): null, (names::COMPONENT_LABEL): COMPONENT } },
        "spec": {
            // At its retry limit, a Job deletes its pod, whose status has the cause of the failure.
            "backoffLimit": i32::MAX,
            "ttlSecondsAfterFinished": FINISHED_TTL_SECONDS,
            "template": template,
        },
    });
    plan.manifest(Kind::Job, name, fields)
}

/// Returns the user's labels and annotations for the first pool, which a policy may require. Labels
/// by which the brokers repel other pods are left out, because the brokers may occupy every node.
fn custom_metadata(plan: &ClusterPlan<'_>) -> Option<Metadata> {
    let pool = plan.specified_pools().next()?;
    let mut metadata = pod::custom_metadata(plan, pool);

    let broker = pod::template(plan, pool);
    let anti_affinity = &broker["spec"]["affinity"]["podAntiAffinity"];
    let terms = anti_affinity["requiredDuringSchedulingIgnoredDuringExecution"].as_array();
    for term in terms.into_iter().flatten() {
        let selector = &term["labelSelector"];
        metadata.labels.retain(|key, _| !uses_label(selector, key));
    }
    Some(metadata)
}

fn uses_label(selector: &Value, key: &str) -> bool {
    let mut expressions = selector["matchExpressions"]
        .as_array()
        .into_iter()
        .flatten();
    selector["matchLabels"].get(key).is_some()
        || expressions.any(|expression| expression["key"] == key)
}

fn pod_spec(plan: &ClusterPlan<'_>) -> Value {
    let resources = json!({ "cpu": "100m", "memory": "128Mi" });
    let mut spec = json!({
        "restartPolicy": "OnFailure",
        "automountServiceAccountToken": false,
        "enableServiceLinks": false,
        "terminationGracePeriodSeconds": 1,
        "containers": [{
            "name": COMPONENT,
            "image": plan.requested_image(),
            "command": ["/opt/millrace/bin/millrace"],
            "args": ["features", "--output", "/dev/termination-log"],
            "resources": { "requests": resources, "limits": resources },
            "securityContext": pod::restricted_security_context(),
            "terminationMessagePolicy": "FallbackToLogsOnError",
        }],
    });

    // Run where the first pool could. Its anti-affinity is left out, because the brokers may
    // occupy every node.
    let first_pool = plan.specified_pools().next();
    let broker = first_pool.map_or(Value::Null, |pool| pod::template(plan, pool));
    for field in INHERITED_FIELDS {
        if let Some(value) = broker["spec"].get(field) {
            spec[field] = value.clone();
        }
    }
    if let Some(affinity) = broker.pointer("/spec/affinity/nodeAffinity") {
        spec["affinity"]["nodeAffinity"] = affinity.clone();
    }
    if let Some(policy) = broker.pointer("/spec/containers/0/imagePullPolicy") {
        spec["containers"][0]["imagePullPolicy"] = policy.clone();
    }
    spec
}
