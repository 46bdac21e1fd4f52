//! The finalizer that keeps a KafkaTopic until its topic has been deleted in Kafka.

use crate::api::KafkaTopic;
use crate::objects::names;
use kube::api::{Api, Patch, PatchParams};
use kube::{Client, ResourceExt};
use serde_json::json;

const FINALIZER: &str = "millrace.dev/topic";

pub fn is_present(topic: &impl ResourceExt) -> bool {
    topic.finalizers().iter().any(|name| name == FINALIZER)
}

/// Adds or removes the finalizer. Fails with a conflict if the object has changed since it was
/// read.
pub async fn set_present(
    client: &Client,
    topic: &impl ResourceExt,
    present: bool,
) -> Result<(), kube::Error> {
    let others = topic.finalizers().iter().filter(|name| *name != FINALIZER);
    let own = present.then(|| FINALIZER.to_owned());
    let finalizers: Vec<String> = others.cloned().chain(own).collect();
    let patch = json!({ "metadata": {
        "finalizers": finalizers,
        "resourceVersion": topic.resource_version(),
    }});
    let namespace = topic.namespace().unwrap_or_default();
    let topics: Api<KafkaTopic> = Api::namespaced(client.clone(), &namespace);
    let parameters = PatchParams {
        field_manager: Some(names::MANAGER.to_owned()),
        ..PatchParams::default()
    };
    topics
        .patch_metadata(&topic.name_any(), &parameters, &Patch::Merge(&patch))
        .await?;
    Ok(())
}
