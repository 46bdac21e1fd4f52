//! Finds a KafkaMirror that is about to copy a topic. Only an empty topic can become a mirror, so
//! the operator must not be the first to write to it.

use super::target::TopicPatterns;
use crate::api::{KafkaCluster, KafkaMirror};
use crate::object_key::ObjectKey;
use crate::workload::WorkloadContext;
use kube::Api;
use kube::api::ListParams;
use kube::core::DeserializeGuard;
use millrace_client::wire::mirror::MirrorMode;
use millrace_client::{Client, Error, TopicPartition, TopicSelection};

/// Returns a running KafkaMirror that selects `topic`. Those in other namespaces than the cluster's
/// do not count, so that a tenant cannot hold up the others.
pub async fn find_mirror_of(
    context: &WorkloadContext,
    cluster: &KafkaCluster,
    topic: &str,
) -> Result<Option<ObjectKey>, kube::Error> {
    let key = ObjectKey::of(cluster);
    let api: Api<DeserializeGuard<KafkaMirror>> =
        Api::namespaced(context.client().clone(), &key.namespace);
    let listed = api.list(&ListParams::default()).await?;

    let names = [topic.to_owned()];
    let mut mirrors = listed
        .items
        .iter()
        .filter_map(|guard| guard.0.as_ref().ok());
    let found = mirrors.find(|mirror| {
        let patterns = TopicPatterns::compile(&mirror.spec);
        mirror.spec.cluster_ref.key(*mirror) == key
            && mirror.spec.replicas > 0
            && patterns.is_ok_and(|patterns| patterns.find_unselected(&names).is_none())
    });
    Ok(found.map(ObjectKey::of))
}

/// Returns whether a topic is absent, or has neither had a record nor been a mirror.
pub async fn is_untouched(client: &Client, topic: &str) -> Result<bool, Error> {
    let metadata = client
        .refresh(TopicSelection::Named(&[topic]), false)
        .await?;
    if metadata.partition(topic, 0).is_none() {
        return Ok(true);
    }

    let first = vec![TopicPartition::new(topic, 0)];
    let described = client.describe_mirrors_once(first).await.pop_first();
    let described = described.map(|(_, result)| result).transpose()?;
    Ok(described.is_some_and(|log| log.mode == MirrorMode::Ordinary && log.end_offset == 0))
}
