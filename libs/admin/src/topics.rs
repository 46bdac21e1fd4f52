//! Finds a topic, recognizes internal topics, and estimates a topic's traffic.
//!
//! Traffic is the distance from the first offset of a recent time to the end of each partition. It
//! needs no metrics and only the right to describe the topic. It relies on the records' timestamps,
//! includes transaction markers, and leaves out records that retention has deleted.

use crate::health::reachable_offsets;
use crate::offsets::Offsets;
use futures_util::future::join_all;
use millrace_client::admin::OffsetSpec;
use millrace_client::health::Health;
use millrace_client::wire::ErrorCode;
use millrace_client::{Client, Error, Topic, TopicPartition, TopicSelection};
use schemars::JsonSchema;
use serde::Serialize;
use tokio::time::Instant;

const WINDOWS_MINUTES: [i64; 3] = [1, 15, 60];

/// The reason why [`find`] returned no topic.
#[derive(Debug, thiserror::Error)]
pub enum FindTopicError {
    #[error("topic {0} does not exist")]
    Missing(String),
    #[error("not authorized to access topic {0}")]
    NotAuthorized(String),
    #[error("{0}")]
    Failed(Error),
}

/// Fetches a topic's current metadata, with its partitions in order. Never creates the topic.
pub async fn find(kafka: &Client, name: &str) -> Result<Topic, FindTopicError> {
    let mut topic = kafka
        .topics(TopicSelection::Named(&[name]))
        .await
        .map_err(FindTopicError::Failed)?
        .pop()
        .ok_or_else(|| FindTopicError::Missing(name.to_owned()))?;
    match topic.error {
        ErrorCode::UnknownTopicOrPartition | ErrorCode::InvalidTopicException => {
            return Err(FindTopicError::Missing(name.to_owned()));
        }
        ErrorCode::TopicAuthorizationFailed => {
            return Err(FindTopicError::NotAuthorized(name.to_owned()));
        }
        _ => topic.check().map_err(FindTopicError::Failed)?,
    }
    topic.partitions.sort_by_key(|partition| partition.id);
    Ok(topic)
}

/// Returns whether lists hide the topic by default. Brokers flag only their own topics, and
/// services such as the schema registry mark theirs with a leading underscore.
pub fn is_internal(topic: &Topic) -> bool {
    topic.is_internal || topic.name.starts_with('_')
}

/// The records that a topic has received recently. The numbers are null unless all partitions
/// respond.
#[derive(Serialize, JsonSchema)]
pub struct Traffic {
    pub last_minutes: i64,
    pub records: Option<i64>,
    pub records_per_second: Option<f64>,
}

pub async fn traffic(
    kafka: &Client,
    health: &Health,
    topic: &Topic,
    deadline: Option<Instant>,
) -> Result<Vec<Traffic>, Error> {
    kafka
        .refresh(TopicSelection::Named(&[&topic.name]), false)
        .await?;
    let all = Vec::from_iter(
        topic
            .partitions
            .iter()
            .map(|partition| TopicPartition::new(&*topic.name, partition.id)),
    );

    let now_ms = millrace_process::clock::now_ms();
    let lookups = WINDOWS_MINUTES.map(|minutes| {
        let since = OffsetSpec::Timestamp(now_ms - minutes * 60_000);
        reachable_offsets(kafka, health, &all, since, deadline)
    });
    let firsts = join_all(lookups).await;
    let ends = reachable_offsets(kafka, health, &all, OffsetSpec::Latest, deadline).await;

    let windows = WINDOWS_MINUTES
        .into_iter()
        .zip(firsts)
        .map(|(last_minutes, firsts)| {
            let records = count_records(&all, &firsts, &ends);
            let rate = records.map(|records| records as f64 / (last_minutes * 60) as f64);
            Traffic {
                last_minutes,
                records,
                records_per_second: rate.map(|rate| (rate * 10_000.0).round() / 10_000.0),
            }
        });
    Ok(windows.collect())
}

fn count_records(partitions: &[TopicPartition], firsts: &Offsets, ends: &Offsets) -> Option<i64> {
    partitions.iter().try_fold(0_i64, |sum, tp| {
        match *firsts.get(tp)? {
            // No record is recent enough.
            ..0 => Some(sum),
            first => sum.checked_add((ends.get(tp)? - first).max(0)),
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn idle_partition_counts_as_zero_and_unreachable_one_as_unknown() {
        let all = [0, 1].map(|id| TopicPartition::new("orders", id));
        let offsets =
            |values: &[i64]| Offsets::from_iter(all.iter().cloned().zip(values.iter().copied()));
        let ends = offsets(&[10, 20]);
        assert_eq!(count_records(&all, &offsets(&[4, -1]), &ends), Some(6));
        assert_eq!(count_records(&all, &offsets(&[4]), &ends), None);
    }
}
