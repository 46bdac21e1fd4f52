//! Changes a topic's replication factor, or moves one of its partitions (KIP-455).
//!
//! [`plan`] chooses and checks the new replicas, and [`start`] hands them to the controller. The
//! cluster copies the records by itself, so a caller that follows the [`progress`] can be
//! interrupted.

mod moving;

pub use moving::{MovingPartition, progress, wait};

use crate::{drain, topics};
use millrace_client::admin::placement::{self, BrokerRacks};
use millrace_client::admin::{BrokerState, ConfigResource};
use millrace_client::wire::ErrorCode;
use millrace_client::{Client, Error, Topic, TopicPartition};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The fewest replicas of which a majority remains when one broker fails.
pub const FAULT_TOLERANT_REPLICAS: usize = 3;

/// A requested change to a topic's replicas.
#[derive(Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum ReplicaChange {
    ReplicationFactor(u16),
    /// The first of the brokers becomes the preferred leader.
    Move {
        partition: i32,
        brokers: Vec<i32>,
    },
}

/// The replicas of one partition before and after a change.
#[derive(Debug, Serialize, JsonSchema)]
pub struct PlannedReplicas {
    pub partition: i32,
    pub replicas: Vec<i32>,
    pub new_replicas: Vec<i32>,
}

/// Returns the partitions whose replicas must change. Changes nothing.
pub async fn plan(
    kafka: &Client,
    topic: &Topic,
    change: &ReplicaChange,
) -> Result<Vec<PlannedReplicas>, Error> {
    // The metadata of a moving partition lists its old and its new replicas together.
    for tp in kafka.list_reassignments().await?.into_keys() {
        let is_affected = match change {
            ReplicaChange::ReplicationFactor(_) => true,
            ReplicaChange::Move { partition, .. } => *partition == tp.partition,
        };
        if is_affected && *tp.topic == *topic.name {
            return Err(Error::Invalid(format!(
                "partition {tp} is already moving; wait for that move, or cancel it"
            )));
        }
    }

    let brokers = kafka.describe_cluster(false).await?.brokers;
    let racks = BrokerRacks::from_iter(brokers.into_iter().map(|broker| (broker.id, broker.rack)));
    let balancer = drain::describe_balancer(kafka).await?.unwrap_or_default();
    let cordoned = Vec::from_iter(
        balancer
            .nodes
            .iter()
            .filter(|node| node.state != BrokerState::Active)
            .map(|node| node.id),
    );

    let mut planned = match change {
        ReplicaChange::ReplicationFactor(factor) => {
            resize(topic, usize::from(*factor), &racks, &cordoned)?
        }
        ReplicaChange::Move { partition, brokers } => {
            vec![relocate(topic, *partition, brokers, &racks, &cordoned)?]
        }
    };
    planned.retain(|entry| entry.replicas != entry.new_replicas);

    let shrunk = planned
        .iter()
        .find(|entry| entry.new_replicas.len() < entry.replicas.len());
    if let Some(entry) = shrunk {
        check_min_in_sync(kafka, &topic.name, entry.new_replicas.len()).await?;
    }
    Ok(planned)
}

fn resize(
    topic: &Topic,
    factor: usize,
    racks: &BrokerRacks,
    cordoned: &[i32],
) -> Result<Vec<PlannedReplicas>, Error> {
    let invalid = |problem: &str| Error::Invalid(format!("replication factor {factor}: {problem}"));
    if !(1..=racks.len()).contains(&factor) {
        return Err(invalid(&format!(
            "expected 1 to {}, the number of brokers that are up",
            racks.len()
        )));
    }

    let mut current = Vec::from_iter(
        topic
            .partitions
            .iter()
            .map(|partition| partition.replicas.clone()),
    );
    let shrinks = current.iter().any(|replicas| factor < replicas.len());
    if shrinks && factor < FAULT_TOLERANT_REPLICAS && topics::is_internal(topic) {
        return Err(invalid(&format!(
            "one failed broker would make the internal topic {} unavailable; keep at least \
             {FAULT_TOLERANT_REPLICAS} replicas",
            topic.name
        )));
    }
    if !placement::is_affordable(&current, racks.len(), factor) {
        return Err(invalid(
            "too many replicas would change; use kafka-reassign-partitions.sh",
        ));
    }

    for replicas in &mut current {
        drop_inactive(replicas, factor, racks, cordoned);
    }
    let targets = placement::with_replication_factor(&current, racks, cordoned, factor)
        .ok_or_else(|| invalid("too few brokers accept replicas; uncordon or add a broker"))?;

    let mut planned = Vec::new();
    for (partition, new_replicas) in topic.partitions.iter().zip(targets) {
        if factor < partition.replicas.len()
            && let Some(id) = new_replicas
                .iter()
                .find(|id| !partition.in_sync.contains(id))
        {
            return Err(invalid(&format!(
                "broker {id} is out of sync in partition {}; wait until it has caught up",
                partition.id
            )));
        }
        planned.push(PlannedReplicas {
            partition: partition.id,
            replicas: partition.replicas.clone(),
            new_replicas,
        });
    }
    Ok(planned)
}

/// Removes surplus replicas from the brokers that are down, and then from the cordoned ones.
fn drop_inactive(replicas: &mut Vec<i32>, factor: usize, racks: &BrokerRacks, cordoned: &[i32]) {
    while replicas.len() > factor {
        let down = replicas.iter().position(|id| !racks.contains_key(id));
        let inactive = down.or_else(|| replicas.iter().rposition(|id| cordoned.contains(id)));
        let Some(index) = inactive else {
            return;
        };
        replicas.remove(index);
    }
}

fn relocate(
    topic: &Topic,
    partition: i32,
    brokers: &[i32],
    racks: &BrokerRacks,
    cordoned: &[i32],
) -> Result<PlannedReplicas, Error> {
    let invalid = |problem: String| {
        Error::Invalid(format!("cannot move {}-{partition}: {problem}", topic.name))
    };
    let Some(current) = topic.partitions.iter().find(|each| each.id == partition) else {
        let count = topic.partitions.len();
        return Err(invalid(format!(
            "no such partition; the topic has {count}, counted from 0"
        )));
    };

    // A forgotten broker must not lower the replication factor.
    let factor = current.replicas.len();
    if brokers.len() != factor || BTreeSet::from_iter(brokers).len() != factor {
        return Err(invalid(format!(
            "its replication factor is {factor}, so name that many different brokers"
        )));
    }
    for id in brokers.iter().filter(|id| !current.replicas.contains(id)) {
        if !racks.contains_key(id) || cordoned.contains(id) {
            return Err(invalid(format!(
                "broker {id} is unknown, down or cordoned; choose an active broker"
            )));
        }
    }

    Ok(PlannedReplicas {
        partition,
        replicas: current.replicas.clone(),
        new_replicas: brokers.to_vec(),
    })
}

async fn check_min_in_sync(kafka: &Client, topic: &str, factor: usize) -> Result<(), Error> {
    let settings = kafka
        .describe_configs(&ConfigResource::topic(topic))
        .await?;
    let minimum = settings
        .into_iter()
        .find(|setting| setting.name == "min.insync.replicas")
        .and_then(|setting| setting.value?.parse::<usize>().ok());
    match minimum {
        Some(minimum) if factor < minimum => Err(Error::Invalid(format!(
            "replication factor {factor} is below min.insync.replicas={minimum}; lower that first"
        ))),
        _ => Ok(()),
    }
}

/// Starts the planned moves. After an error, some of them may have started.
pub async fn start(kafka: &Client, topic: &str, planned: &[PlannedReplicas]) -> Result<(), Error> {
    let targets = BTreeMap::from_iter(planned.iter().map(|entry| {
        (
            TopicPartition::new(topic, entry.partition),
            Some(entry.new_replicas.clone()),
        )
    }));
    submit(kafka, &targets).await
}

/// Returns the topic's moving partitions to their old replicas, and counts them.
pub async fn cancel(kafka: &Client, topic: &str) -> Result<usize, Error> {
    let moving = kafka.list_reassignments().await?;
    let targets = BTreeMap::from_iter(
        moving
            .into_keys()
            .filter(|tp| &*tp.topic == topic)
            .map(|tp| (tp, None)),
    );
    submit(kafka, &targets).await?;
    Ok(targets.len())
}

async fn submit(
    kafka: &Client,
    targets: &BTreeMap<TopicPartition, Option<Vec<i32>>>,
) -> Result<(), Error> {
    if targets.is_empty() {
        return Ok(());
    }

    let results = kafka.alter_reassignments(targets, true).await?;
    let accepted = results.values().flatten().count();
    for (tp, result) in results {
        result.map_err(|error| Error::Kafka {
            code: error.code().unwrap_or(ErrorCode::UnknownServerError),
            message: format!(
                "partition {tp}: {error} ({accepted} of {} partitions were changed)",
                targets.len()
            ),
        })?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use millrace_client::Partition;

    pub(super) fn topic(replicas: &[i32], in_sync: &[i32]) -> Topic {
        Topic {
            name: "orders".to_owned(),
            id: Default::default(),
            error: ErrorCode::None,
            is_internal: false,
            partitions: vec![Partition {
                id: 0,
                error: ErrorCode::None,
                leader: in_sync.first().copied(),
                leader_epoch: 0,
                replicas: replicas.to_vec(),
                in_sync: in_sync.to_vec(),
                offline: Vec::new(),
                eligible_leaders: None,
                last_known_eligible_leaders: None,
            }],
        }
    }

    fn racks() -> BrokerRacks {
        (1..=4).map(|id| (id, None)).collect()
    }

    #[test]
    fn shrinking_never_relies_on_a_replica_that_is_out_of_sync() {
        assert!(resize(&topic(&[1, 2, 3], &[1, 2]), 1, &racks(), &[]).is_ok());
        assert!(resize(&topic(&[1, 2, 3], &[2, 3]), 1, &racks(), &[]).is_err());
    }

    #[test]
    fn shrinking_drops_down_brokers_and_then_cordoned_ones() {
        for (replicas, expected) in [([4, 2, 1], [2, 1]), ([4, 9, 1], [4, 1])] {
            let planned = resize(&topic(&replicas, &replicas), 2, &racks(), &[4]).expect("a plan");
            assert_eq!(planned[0].new_replicas, expected);
        }
    }

    #[test]
    fn internal_topic_does_not_shrink_below_three_replicas() {
        let is_allowed = |replicas: &[i32], factor: usize| {
            let internal = Topic {
                name: "_schemas".to_owned(),
                ..topic(replicas, replicas)
            };
            resize(&internal, factor, &racks(), &[]).is_ok()
        };
        assert!(!is_allowed(&[1, 2, 3], 2));
        assert!(is_allowed(&[1, 2, 3, 4], 3));
        assert!(is_allowed(&[1], 2));
    }

    #[test]
    fn move_needs_one_active_broker_for_each_replica() {
        let topic = topic(&[1, 2], &[1, 2]);
        assert!(relocate(&topic, 0, &[3, 1], &racks(), &[1]).is_ok());
        for brokers in [vec![3], vec![3, 3], vec![1, 4], vec![1, 9]] {
            assert!(relocate(&topic, 0, &brokers, &racks(), &[4]).is_err());
        }
    }
}
