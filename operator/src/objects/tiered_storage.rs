//! The settings, environment variables and pod annotation for `spec.tieredStorage`. A cluster
//! without that section gets none of them.

use super::{ClusterPlan, names};
use crate::secrets::short_hash;
use serde_json::{Value, json};

/// The pod annotation that changes with the brokers' credentials and ServiceAccount annotations.
/// Both take effect only in a new pod, so they must be part of the pod's revision.
const IDENTITY_ANNOTATION: &str = "millrace.dev/bucket-identity";

/// Describes the environment variables with the brokers' credentials, without their values.
#[derive(Clone, Debug, Default)]
pub struct CredentialVariables {
    pub names: Vec<String>,
    /// Changes whenever a value does.
    pub version: String,
}

impl CredentialVariables {
    /// Returns the key of the operator's Secret that holds this version of a variable.
    pub fn key(&self, name: &str) -> String {
        format!("{name}.{}", self.version)
    }
}

/// Returns the settings of every node. Controllers need them to upload the metadata.
pub fn settings(plan: &ClusterPlan<'_>) -> Vec<(String, String)> {
    let Some(tiered) = &plan.cluster.spec.tiered_storage else {
        return Vec::new();
    };
    let source = tiered.restore_from.as_ref();
    let all = [
        ("remote.log.storage.system.enable", Some("true".to_owned())),
        ("millrace.remote.storage.url", Some(tiered.url.clone())),
        ("millrace.remote.storage.endpoint", tiered.endpoint.clone()),
        ("millrace.remote.storage.region", tiered.region.clone()),
        (
            "millrace.remote.storage.restore.cluster",
            source.map(|source| source.cluster_id.clone()),
        ),
        (
            "millrace.remote.storage.restore.url",
            source.and_then(|source| source.url.clone()),
        ),
        (
            "millrace.remote.storage.restore.at",
            source.and_then(|source| source.at.clone()),
        ),
        (
            "millrace.remote.storage.restore.take.over",
            source.map(|source| source.take_over.to_string()),
        ),
    ];
    all.into_iter()
        .filter_map(|(name, value)| Some((name.to_owned(), value?)))
        .collect()
}

/// Returns the variables of the broker container. Unlike `envFrom`, a list of names admits no key
/// that is added to the Secret later. The keys are optional, so that the container of an outdated
/// pod can still restart after the Secret was lost.
pub fn env(plan: &ClusterPlan<'_>) -> Vec<Value> {
    let secret = names::environment_secret(&plan.name());
    let variable = |name: &String| {
        let key =
            json!({ "name": secret, "key": plan.bucket_credentials.key(name), "optional": true });
        json!({ "name": name, "valueFrom": { "secretKeyRef": key } })
    };
    plan.bucket_credentials.names.iter().map(variable).collect()
}

pub fn pod_annotation(plan: &ClusterPlan<'_>) -> Option<(String, String)> {
    let tiered = plan.cluster.spec.tiered_storage.as_ref()?;
    let identity = json!([
        plan.bucket_credentials.version,
        tiered.service_account_annotations
    ]);
    let hash = short_hash(&identity.to_string());
    Some((IDENTITY_ANNOTATION.to_owned(), hash))
}
