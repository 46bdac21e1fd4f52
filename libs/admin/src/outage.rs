//! Tells whether a consumer has received no records because there are none, or because of an
//! outage.
//!
//! A healthy cluster also takes a moment to create a topic or to admit a group member. So a short
//! timeout proves nothing, and the brokers are asked directly.

use crate::source::RecordSource;
use futures_util::future::join_all;
use millrace_client::admin::OffsetSpec;
use millrace_client::consumer::{Isolation, ShareConsumer};
use millrace_client::wire::ErrorCode::{UnknownTopicId, UnknownTopicOrPartition};
use millrace_client::{Client, Error, TopicPartition, TopicSelection};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};

/// How long a coordinator or the leaders may take to respond before they count as unavailable.
const PROBE_TIMEOUT: Duration = Duration::from_secs(10);

/// The time for one leader's response, during which the other partitions are not read.
const LEADER_TIMEOUT: Duration = Duration::from_secs(5);

/// How long a failed probe is repeated, in case an election is about to end.
const RETRY_TIME: Duration = Duration::from_secs(1);

/// Returns those of `partitions` that have no leader that responds.
pub async fn unavailable_partitions(
    client: &Client,
    partitions: &[TopicPartition],
) -> BTreeSet<TopicPartition> {
    let topics = Vec::from_iter(BTreeSet::from_iter(partitions.iter().map(|tp| &*tp.topic)));
    let mut unavailable = BTreeSet::from_iter(partitions.iter().cloned());
    let started_at = Instant::now();
    loop {
        // If the refresh fails, the cached leaders are asked.
        let refresh = client.refresh(TopicSelection::Named(&topics), false);
        let _ = timeout(LEADER_TIMEOUT, refresh).await;
        let metadata = client.metadata();

        // Each leader has its own timeout, so that a silent one does not hide the other responses.
        let mut by_leader = BTreeMap::<_, Vec<_>>::new();
        for tp in &unavailable {
            let leader = metadata.leader(&tp.topic, tp.partition);
            by_leader
                .entry(leader)
                .or_default()
                .push((tp.clone(), OffsetSpec::Latest));
        }
        let mut probes = Vec::new();
        for queries in by_leader.values() {
            let listing = client.list_offsets_once(queries, Isolation::ReadUncommitted);
            probes.push(timeout(LEADER_TIMEOUT, listing));
        }
        for offsets in join_all(probes).await.into_iter().flatten().flatten() {
            unavailable.retain(|tp| !offsets.get(tp).is_some_and(is_answer));
        }

        if unavailable.is_empty() || started_at.elapsed() >= RETRY_TIME {
            return unavailable;
        }
        sleep(client.config().retry_backoff).await;
    }
}

/// Describes the outage that prevents `consumer` from receiving records, if there is one.
/// `fetch_wait` is how long a pending fetch may hold up other requests to its broker.
pub async fn find(
    client: &Client,
    consumer: &RecordSource,
    group: Option<&str>,
    fetch_wait: Duration,
) -> Option<String> {
    let joining = group.filter(|_| consumer.is_joining());
    probe(client, joining, consumer.assignment(), fetch_wait).await
}

/// Like [`find`], for a share consumer. Its fetches have their own connections.
pub async fn find_for_share_group(
    client: &Client,
    consumer: &ShareConsumer,
    group: &str,
) -> Option<String> {
    let partitions = consumer.assignment();
    let joining = partitions.is_empty().then_some(group);
    probe(client, joining, partitions, Duration::ZERO).await
}

/// Checks the coordinator of the group that is being joined, or else the partitions' leaders.
async fn probe(
    client: &Client,
    joining: Option<&str>,
    mut partitions: Vec<TopicPartition>,
    fetch_wait: Duration,
) -> Option<String> {
    let metadata = client.metadata();
    if metadata.brokers.is_empty() {
        return Some("no broker has responded".to_owned());
    }
    if let Some(group) = joining {
        let described = timeout(PROBE_TIMEOUT, client.describe_group(group)).await;
        let is_available = described.is_ok_and(|result| is_answer(&result));
        return (!is_available)
            .then(|| format!("cannot join group {group}, because its coordinator is unavailable"));
    }

    // --partition may name one that does not exist yet.
    partitions.retain(|tp| metadata.partition(&tp.topic, tp.partition).is_some());
    let is_offline = |tp: &TopicPartition| {
        let partition = metadata.partition(&tp.topic, tp.partition);
        partition
            .is_some_and(|partition| partition.leader.is_none() && !partition.offline.is_empty())
    };
    let limit = PROBE_TIMEOUT.saturating_add(fetch_wait);
    if !partitions.iter().any(is_offline) && leaders_respond(client, &partitions, limit).await {
        return None;
    }
    let metadata = client.metadata();
    partitions.retain(|tp| metadata.leader(&tp.topic, tp.partition).is_none());
    let names: Vec<String> = partitions.iter().map(ToString::to_string).collect();
    Some(if names.is_empty() {
        "the leader of an assigned partition does not respond".to_owned()
    } else {
        format!("partitions without a leader: {}", names.join(","))
    })
}

async fn leaders_respond(client: &Client, partitions: &[TopicPartition], limit: Duration) -> bool {
    if partitions.is_empty() {
        return true;
    }
    let queries = Vec::from_iter(partitions.iter().map(|tp| (tp.clone(), OffsetSpec::Latest)));
    let listing = client.list_offsets(&queries, Isolation::ReadUncommitted);
    match timeout(limit, listing).await {
        Ok(Ok(offsets)) => offsets.values().all(is_answer),
        Ok(failed) => is_answer(&failed),
        Err(_) => false,
    }
}

/// Returns whether a broker has answered. A definite error, such as an unknown group, counts.
fn is_answer<T>(result: &Result<T, Error>) -> bool {
    let Err(error) = result else { return true };
    !error.is_retriable() || matches!(error.code(), Some(UnknownTopicOrPartition | UnknownTopicId))
}

#[cfg(test)]
mod tests {
    use super::*;
    use millrace_client::wire::ErrorCode;

    #[test]
    fn topic_that_its_leader_does_not_know_yet_is_no_outage() {
        let is_answer = |code| is_answer::<()>(&Err(Error::from_code(code, None)));
        assert!(is_answer(UnknownTopicOrPartition));
        assert!(!is_answer(ErrorCode::LeaderNotAvailable));
    }
}
