//! Reports how far a topic's moves have come, and waits for their end.

use super::PlannedReplicas;
use crate::drain;
use futures_util::future::join_all;
use millrace_client::admin::Reassignment;
use millrace_client::{Client, Error, Topic, TopicSelection};
use schemars::JsonSchema;
use serde::Serialize;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};

const POLL_INTERVAL: Duration = Duration::from_secs(1);
const SIZE_TIMEOUT: Duration = Duration::from_secs(1);
/// The time for the start or the end of a move to reach the metadata of every broker.
const PROPAGATION_TIMEOUT: Duration = Duration::from_secs(10);

/// The size of one topic's replicas on one broker, by partition.
type ReplicaSizes = BTreeMap<i32, i64>;

/// A partition whose replicas are changing.
#[derive(Serialize, JsonSchema)]
pub struct MovingPartition {
    pub partition: i32,
    pub adding: Vec<i32>,
    pub removing: Vec<i32>,
    /// An estimate from the sizes of the replicas. Null if they are unknown, or none is added.
    pub copied_percent: Option<i64>,
    /// The reason why the move cannot advance. Only Millrace's brokers report one.
    pub blocker: Option<String>,
}

/// Lists the topic's moving partitions.
pub async fn progress(kafka: &Client, topic: &str) -> Result<Vec<MovingPartition>, Error> {
    let mut moves = kafka.list_reassignments().await?;
    moves.retain(|tp, _| &*tp.topic == topic);
    if moves.is_empty() {
        return Ok(Vec::new());
    }

    let balancer = drain::describe_balancer(kafka).await?.unwrap_or_default();
    let brokers = BTreeSet::from_iter(moves.values().flat_map(|entry| &entry.replicas).copied());
    let lookups = Vec::from_iter(brokers.into_iter().map(|id| sizes_on(kafka, id, topic)));
    let sizes = BTreeMap::from_iter(join_all(lookups).await.into_iter().flatten());

    let moving = moves.into_iter().map(|(tp, entry)| {
        let mention = format!("partition {tp} ");
        MovingPartition {
            partition: tp.partition,
            copied_percent: copied_percent(tp.partition, &entry, &sizes),
            blocker: balancer
                .blocked_reassignments
                .iter()
                .find(|reason| reason.contains(&mention))
                .cloned(),
            adding: entry.adding,
            removing: entry.removing,
        }
    });
    Ok(moving.collect())
}

async fn sizes_on(kafka: &Client, broker: i32, topic: &str) -> Option<(i32, ReplicaSizes)> {
    let dirs = timeout(SIZE_TIMEOUT, kafka.describe_log_dirs(broker))
        .await
        .ok()?
        .ok()?;
    let sizes = dirs
        .into_iter()
        .flat_map(|dir| dir.replicas)
        .filter(|replica| &*replica.partition.topic == topic)
        .map(|replica| (replica.partition.partition, replica.size_bytes));
    Some((broker, sizes.collect()))
}

/// Compares the smallest new replica with the largest old one.
fn copied_percent(
    partition: i32,
    entry: &Reassignment,
    sizes: &BTreeMap<i32, ReplicaSizes>,
) -> Option<i64> {
    let size = |broker: &i32| Some(sizes.get(broker)?.get(&partition).copied().unwrap_or(0));
    let total = entry
        .replicas
        .iter()
        .filter(|broker| !entry.adding.contains(broker))
        .filter_map(size)
        .max()?;
    let copied = entry.adding.iter().map(size).min()??;
    Some(copied.saturating_mul(100).checked_div(total)?.min(99))
}

/// Waits until the planned moves have ended, and fails if one was cancelled. `report` receives
/// the number of finished moves, and those that are running.
pub async fn wait(
    kafka: &Client,
    topic: &str,
    planned: &[PlannedReplicas],
    mut report: impl FnMut(usize, &[MovingPartition]),
) -> Result<(), Error> {
    let mut pending = BTreeMap::from_iter(planned.iter().map(|entry| (entry.partition, entry)));
    let mut last_moving_at = Instant::now();
    loop {
        let described = kafka.topics(TopicSelection::Named(&[topic])).await?;
        let mut moving = progress(kafka, topic).await?;
        moving.retain(|entry| pending.contains_key(&entry.partition));
        let moving_ids = BTreeSet::from_iter(moving.iter().map(|entry| entry.partition));
        for current in &described {
            current.check()?;
            pending.retain(|id, entry| moving_ids.contains(id) || !has_arrived(current, entry));
        }
        report(planned.len() - pending.len(), &moving);

        let Some(partition) = pending.keys().next() else {
            return Ok(());
        };
        if !moving.is_empty() {
            last_moving_at = Instant::now();
        } else if last_moving_at.elapsed() > PROPAGATION_TIMEOUT {
            return Err(Error::Invalid(format!(
                "the move of {topic}-{partition} was cancelled, or a new replica is out of sync; \
                 describe the topic to see its replicas"
            )));
        }
        sleep(POLL_INTERVAL).await;
    }
}

fn has_arrived(topic: &Topic, planned: &PlannedReplicas) -> bool {
    let Some(current) = topic.partitions.get(planned.partition as usize) else {
        return false;
    };
    if planned.replicas.len() == planned.new_replicas.len() {
        return current.replicas == planned.new_replicas;
    }

    // A new replication factor does not pin the topic, so the balancer may have moved it again.
    current.replicas.len() == planned.new_replicas.len()
        && current
            .replicas
            .iter()
            .all(|id| planned.replicas.contains(id) || current.in_sync.contains(id))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::reassignment::tests::topic;

    #[test]
    fn cancelled_or_unfinished_move_has_not_arrived() {
        let planned = PlannedReplicas {
            partition: 0,
            replicas: vec![1],
            new_replicas: vec![1, 2],
        };
        assert!(!has_arrived(&topic(&[1], &[1]), &planned));
        assert!(!has_arrived(&topic(&[1, 2], &[1]), &planned));
        assert!(has_arrived(&topic(&[1, 2], &[1, 2]), &planned));
    }
}
