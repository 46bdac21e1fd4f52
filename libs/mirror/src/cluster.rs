//! Requests that several parts of this crate send.
//!
//! Their futures are boxed, to keep the types of the callers' futures small and shallow.

use crate::Error;
use futures_util::FutureExt as _;
use millrace_client::admin::{DescribedMirror, MirrorChange, OffsetSpec};
use millrace_client::consumer::Isolation;
use millrace_client::{
    Client, Error as ClientError, Metadata, Topic, TopicPartition, TopicSelection,
};
use std::collections::BTreeMap;
use std::sync::Arc;

/// The mirror state of each partition of one topic, or the reason why it is unknown.
pub(crate) type TopicMirrors = BTreeMap<TopicPartition, Result<DescribedMirror, ClientError>>;

/// Fetches the metadata of all topics into the client's cache, with retries.
pub(crate) async fn metadata(client: &Client) -> Result<Arc<Metadata>, ClientError> {
    client
        .retry("listing topics", || {
            client.refresh(TopicSelection::All, false)
        })
        .boxed()
        .await
}

pub(crate) async fn require_millrace(target: &Client) -> Result<(), Error> {
    if target.is_millrace().await.map_err(Error::Target)? {
        return Ok(());
    }
    Err(Error::Refused(
        "the target is not a Millrace cluster, so it cannot have mirrors".to_owned(),
    ))
}

/// Describes the partitions of `topics` on their cached leaders, and groups them by topic name.
pub(crate) async fn describe(client: &Client, topics: &[&Topic]) -> BTreeMap<String, TopicMirrors> {
    let mut partitions = Vec::new();
    for topic in topics {
        for partition in &topic.partitions {
            partitions.push(TopicPartition::new(topic.name.as_str(), partition.id));
        }
    }

    let mut described: BTreeMap<String, TopicMirrors> = BTreeMap::new();
    for (tp, result) in client.describe_mirrors_once(partitions).boxed().await {
        described
            .entry(tp.topic.to_string())
            .or_default()
            .insert(tp, result);
    }
    described
}

pub(crate) async fn alter_one(
    target: &Client,
    partition: &TopicPartition,
    change: MirrorChange,
) -> Result<(), Error> {
    let changes = [(partition.clone(), change)];
    let results = target.alter_mirrors(&changes).boxed().await;
    let outcome: Result<(), ClientError> =
        results.and_then(|results| results.into_values().collect());
    outcome.map_err(Error::Target)
}

/// Returns the fewest replicas of any partition, because one that is being moved has more.
pub(crate) fn replication_factor(topic: &Topic) -> usize {
    let factors = topic
        .partitions
        .iter()
        .map(|partition| partition.replicas.len());
    factors.min().unwrap_or(0)
}

/// Looks up the same kind of offset in each of the source's partitions, on their cached leaders.
pub(crate) async fn source_offsets(
    source: &Client,
    partitions: &[TopicPartition],
    spec: OffsetSpec,
    isolation: Isolation,
) -> Result<BTreeMap<TopicPartition, Result<i64, Error>>, Error> {
    let queries = Vec::from_iter(partitions.iter().map(|tp| (tp.clone(), spec)));
    let results = source
        .list_offsets_once(&queries, isolation)
        .boxed()
        .await
        .map_err(Error::Source)?;
    let offsets = results
        .into_iter()
        .map(|(tp, result)| (tp, result.map(|found| found.offset).map_err(Error::Source)));
    Ok(offsets.collect())
}

/// Looks up offsets with retries, and fails unless every partition responds.
pub(crate) async fn list_offsets(
    client: &Client,
    queries: Vec<(TopicPartition, OffsetSpec)>,
    isolation: Isolation,
) -> Result<BTreeMap<TopicPartition, i64>, ClientError> {
    let mut offsets = BTreeMap::new();
    if !queries.is_empty() {
        for (tp, result) in client.list_offsets(&queries, isolation).boxed().await? {
            offsets.insert(tp, result?.offset);
        }
    }
    Ok(offsets)
}
