//! Reads and changes a topic through the Kafka protocol.

use super::decide::{TopicAction, TopicState};
use crate::api::KafkaTopic;
use crate::clients::{BrokerRacks, ClusterEndpoint, KafkaClients, brokers};
use crate::kafka_settings;
use millrace_client::admin::{
    BrokerState, ConfigResource, ConfigSource, NewPartitions, Reassignment, TopicRef,
};
use millrace_client::wire::ErrorCode;
use millrace_client::wire::mirror::MirrorMode;
use millrace_client::{Client, Error, Topic, TopicPartition, TopicSelection, uuid};
use millrace_settings::table::copied_topic_settings;
use std::collections::{BTreeMap, BTreeSet};

/// Fetches the topic's state, if it exists, and the brokers that are alive.
pub async fn fetch_state(
    clients: &KafkaClients,
    cluster: &ClusterEndpoint,
    topic: &KafkaTopic,
) -> Result<(Option<TopicState>, BrokerRacks), Error> {
    let name = topic.topic_name().to_owned();
    let mut unlisted = Vec::from_iter(copied_topic_settings());
    unlisted.retain(|setting| !topic.spec.config.contains_key(*setting));

    let operation = async move |client: Client| {
        let mut state = describe(&client, &name).await?;

        // A promoted topic keeps the copied settings that its spec does not list. This cluster's
        // default retention could otherwise delete the migrated records.
        if let Some(state) = &mut state
            && !state.is_mirror()
            && unlisted
                .iter()
                .any(|setting| state.settings.contains_key(*setting))
            && was_mirror(&client, &name).await?
        {
            state
                .settings
                .retain(|setting, _| !unlisted.contains(&setting.as_str()));
        }
        Ok((state, brokers(&client).await?))
    };
    clients.call(cluster, operation).await
}

/// Asks the leader of the first partition, which every mirror had. Fails if there is no answer.
async fn was_mirror(client: &Client, name: &str) -> Result<bool, Error> {
    client
        .refresh(TopicSelection::Named(&[name]), false)
        .await?;
    let first = TopicPartition::new(name, 0);
    let mut results = client.describe_mirrors_once(vec![first.clone()]).await;
    let missing = || Error::Records(format!("the response lacks {first}"));
    let described = results.remove(&first).ok_or_else(missing)??;
    Ok(described.mode != MirrorMode::Ordinary)
}

/// Returns the ID of a topic, or `None` if it does not exist.
pub async fn fetch_id(
    clients: &KafkaClients,
    cluster: &ClusterEndpoint,
    topic: &str,
) -> Result<Option<String>, Error> {
    let topic = topic.to_owned();
    let operation = async move |client: Client| describe(&client, &topic).await;
    let state = clients.call(cluster, operation).await?;
    Ok(state.map(|state| state.id))
}

/// Executes `action` on a topic that exists.
pub async fn alter(
    clients: &KafkaClients,
    cluster: &ClusterEndpoint,
    topic: &str,
    action: TopicAction,
) -> Result<(), Error> {
    let topic = topic.to_owned();
    let operation = async move |client: Client| execute_action(&client, &topic, action).await;
    clients.call(cluster, operation).await
}

/// Deletes a topic by ID, so that a topic recreated under the same name is not affected. Succeeds
/// if the topic is already deleted.
pub async fn delete(
    clients: &KafkaClients,
    cluster: &ClusterEndpoint,
    id: &str,
) -> Result<(), Error> {
    let id = uuid::parse(id).map_err(|error| Error::Invalid(error.to_string()))?;
    let deleted = async move |client: Client| delete_topic(&client, id).await;
    clients.call(cluster, deleted).await
}

/// Describes a topic. Returns `None` if it does not exist.
async fn describe(client: &Client, name: &str) -> Result<Option<TopicState>, Error> {
    let topics = client.topics(TopicSelection::Named(&[name])).await?;
    let topic = topics.into_iter().find(|topic| topic.name == name);
    let Some(topic) = topic.filter(|topic| topic.error != ErrorCode::UnknownTopicOrPartition)
    else {
        return Ok(None);
    };
    topic.check()?;

    let resource = ConfigResource::topic(name);
    let settings =
        kafka_settings::describe_overrides(client, &resource, ConfigSource::DynamicTopic).await?;
    let out_of_sync = out_of_sync(&topic);
    let leaderless = topic
        .partitions
        .iter()
        .filter(|partition| partition.leader.is_none())
        .map(|partition| partition.id)
        .collect();

    // Skip the request if all replicas are in sync, since a reassignment usually implies that some
    // are not.
    let reassignments = if out_of_sync.is_empty() {
        BTreeMap::new()
    } else {
        reassignments(client, name).await?
    };
    let partitions = (0..).zip(topic.partitions).map(|(index, mut partition)| {
        let removing = reassignments.get(&index).map_or(&[][..], |it| &it.removing);
        let removing = BTreeSet::from_iter(removing);
        partition.replicas.retain(|id| !removing.contains(id));
        partition.replicas
    });

    Ok(Some(TopicState {
        id: uuid::to_text(topic.id),
        is_resizing: reassignments
            .values()
            .any(|it| it.adding.len() != it.removing.len()),
        out_of_sync,
        leaderless,
        partitions: partitions.collect(),
        settings,
    }))
}

async fn reassignments(client: &Client, topic: &str) -> Result<BTreeMap<i32, Reassignment>, Error> {
    Ok(client
        .list_reassignments()
        .await?
        .into_iter()
        .filter(|(tp, _)| *tp.topic == *topic)
        .map(|(tp, it)| (tp.partition, it))
        .collect())
}

fn out_of_sync(topic: &Topic) -> BTreeSet<i32> {
    let out_of_sync = topic.partitions.iter().flat_map(|partition| {
        // A hostile broker can make both lists long.
        let in_sync = BTreeSet::from_iter(&partition.in_sync);
        partition
            .replicas
            .iter()
            .filter(move |id| !in_sync.contains(id))
    });
    out_of_sync.copied().collect()
}

async fn execute_action(client: &Client, name: &str, action: TopicAction) -> Result<(), Error> {
    match action {
        TopicAction::Idle
        | TopicAction::SkipAdoption
        | TopicAction::Wait { .. }
        | TopicAction::Create(_) => Ok(()),
        TopicAction::Configure(changes) => {
            let topic = ConfigResource::topic(name);
            client.alter_configs(&topic, &changes, false).await
        }
        TopicAction::AddPartitions(total) => {
            let new = NewPartitions {
                topic: name.to_owned(),
                total,
                assignment: None,
            };
            let added = client.create_partitions(&[new], false).await?;
            added.into_iter().collect()
        }
        TopicAction::Reassign(partitions) => {
            let targets: BTreeMap<_, _> = (0..)
                .zip(partitions)
                .map(|(id, replicas)| (TopicPartition::new(name, id), Some(replicas)))
                .collect();
            let reassigned = client.alter_reassignments(&targets, true).await?;
            reassigned.into_values().collect()
        }
    }
}

async fn delete_topic(client: &Client, id: uuid::Uuid) -> Result<(), Error> {
    let deleted: Result<(), Error> = client
        .delete_topics(&[TopicRef::Id(id)])
        .await?
        .into_iter()
        .collect();
    match deleted {
        Err(error) if error.code() == Some(ErrorCode::UnknownTopicId) => Ok(()),
        deleted => deleted,
    }
}

/// Returns those `brokers` that accept new replicas, or `None` if a reassignment is in progress or
/// has changed `partitions`. During a move, a partition seems to have too many replicas.
pub async fn prepare_reassignment(
    clients: &KafkaClients,
    cluster: &ClusterEndpoint,
    topic: &str,
    partitions: Vec<Vec<i32>>,
    mut brokers: BrokerRacks,
) -> Result<Option<BrokerRacks>, Error> {
    let topic = topic.to_owned();
    let operation = async move |client: Client| {
        let is_settled = reassignments(&client, &topic).await?.is_empty()
            && describe(&client, &topic)
                .await?
                .is_some_and(|state| state.partitions == partitions);
        let nodes = client.describe_balancer(false).await?.nodes;
        for node in nodes
            .iter()
            .filter(|node| node.state != BrokerState::Active)
        {
            brokers.remove(&node.id);
        }
        Ok(is_settled.then_some(brokers))
    };
    clients.call(cluster, operation).await
}
