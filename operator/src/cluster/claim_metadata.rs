//! Keeps the user's labels and annotations on existing volume claims. Kubernetes copies them from
//! the StatefulSet's template only when it creates a claim.
//!
//! Server-side apply could not remove those copies, because they belong to another field manager.
//! Each claim therefore records in an annotation what the spec has added to it.

use super::{Error, claims};
use crate::api::template::Metadata;
use crate::objects::{ADDED_METADATA_ANNOTATION, ClusterPlan};
use crate::observed::ClusterSnapshot;
use kube::Client;
use serde_json::{Value, json};
use std::collections::BTreeMap;

pub async fn update(
    client: &Client,
    plan: &ClusterPlan<'_>,
    snapshot: &ClusterSnapshot,
) -> Result<(), Error> {
    let desired = plan.claim_metadata();
    for (name, claim) in &snapshot.claims {
        if claim.is_labeled && claim.added_metadata != desired {
            let body = merge_patch(&claim.added_metadata, &desired);
            claims::patch(client, &plan.namespace(), name, body).await?;
        }
    }
    Ok(())
}

fn merge_patch(current: &Metadata, desired: &Metadata) -> Value {
    let labels = replace(&current.labels, &desired.labels);
    let mut annotations = replace(&current.annotations, &desired.annotations);
    let record = (!desired.is_empty()).then(|| json!(desired).to_string());
    annotations[ADDED_METADATA_ANNOTATION] = json!(record);
    json!({ "metadata": { "labels": labels, "annotations": annotations } })
}

/// Returns a patch that sets the `desired` entries, and removes the other `current` ones.
fn replace(current: &BTreeMap<String, String>, desired: &BTreeMap<String, String>) -> Value {
    current
        .keys()
        .chain(desired.keys())
        .map(|name| (name.clone(), json!(desired.get(name))))
        .collect()
}
