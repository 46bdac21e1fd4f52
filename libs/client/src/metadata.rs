//! An immutable snapshot of cluster metadata: brokers, topics and partitions.
//!
//! A refresh builds a new snapshot from a Metadata response and, unless it requested all topics,
//! from the previous snapshot's other topics. Readers keep a consistent view without holding a
//! lock.

use crate::Error;
use crate::address::Address;
use crate::wire::messages::metadata_response::MetadataResponseTopic;
use crate::wire::messages::{MetadataResponse, Uuid};
use millrace_wire::ErrorCode;
use millrace_wire::consumer_protocol::Partitions;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

/// Identifies a partition by its topic's name and its index. It is displayed as `orders-0`.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct TopicPartition {
    pub topic: Arc<str>,
    pub partition: i32,
}

impl TopicPartition {
    pub fn new(topic: impl Into<Arc<str>>, partition: i32) -> TopicPartition {
        let topic = topic.into();
        TopicPartition { topic, partition }
    }

    /// Flattens the consumer protocol's per-topic partition sets.
    pub fn flatten(partitions: Partitions) -> impl Iterator<Item = TopicPartition> {
        partitions.into_iter().flat_map(|(topic, partitions)| {
            partitions
                .into_iter()
                .map(move |partition| TopicPartition::new(Arc::clone(&topic), partition))
        })
    }

    /// Groups partitions by topic, as the consumer protocol represents them.
    pub fn by_topic(partitions: impl IntoIterator<Item = TopicPartition>) -> Partitions {
        let mut topics = Partitions::new();
        for tp in partitions {
            topics.entry(tp.topic).or_default().insert(tp.partition);
        }
        topics
    }
}

impl fmt::Display for TopicPartition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.topic, self.partition)
    }
}

/// A broker, with the address that it advertises to this client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Broker {
    pub id: i32,
    pub address: Address,
    pub rack: Option<String>,
}

/// The leader and the replicas of one partition, as broker IDs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Partition {
    pub id: i32,
    pub error: ErrorCode,
    /// `None` while the partition has no leader.
    pub leader: Option<i32>,
    pub leader_epoch: i32,
    pub replicas: Vec<i32>,
    pub in_sync: Vec<i32>,
    pub offline: Vec<i32>,
    /// Replicas that are eligible to lead although they are not in the ISR (KIP-966). `None` if the
    /// response does not include them.
    pub eligible_leaders: Option<Vec<i32>>,
    pub last_known_eligible_leaders: Option<Vec<i32>>,
}

/// A topic and its partitions, or the error that the broker reported for it; see [`Topic::check`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Topic {
    pub name: String,
    pub id: Uuid,
    pub error: ErrorCode,
    pub is_internal: bool,
    /// Sorted by partition ID.
    pub partitions: Vec<Partition>,
}

impl Topic {
    pub(crate) fn from_response(topic: &MetadataResponseTopic) -> Topic {
        let ids =
            |brokers: &[crate::wire::messages::BrokerId]| brokers.iter().map(|id| id.0).collect();
        let mut partitions: Vec<Partition> = topic
            .partitions
            .iter()
            .map(|partition| Partition {
                id: partition.partition_index,
                error: ErrorCode::from(partition.error_code),
                leader: Some(partition.leader_id.0).filter(|&leader| leader >= 0),
                leader_epoch: partition.leader_epoch,
                replicas: ids(&partition.replica_nodes),
                in_sync: ids(&partition.isr_nodes),
                offline: ids(&partition.offline_replicas),
                eligible_leaders: None,
                last_known_eligible_leaders: None,
            })
            .collect();
        partitions.sort_by_key(|partition| partition.id);
        Topic {
            name: topic
                .name
                .as_ref()
                .map(|name| name.to_string())
                .unwrap_or_default(),
            id: topic.topic_id,
            error: ErrorCode::from(topic.error_code),
            is_internal: topic.is_internal,
            partitions,
        }
    }

    /// Returns the error that the broker reported for this topic, if any.
    pub fn check(&self) -> Result<(), Error> {
        Error::check(self.error.code(), None)
    }
}

/// The client's view of the cluster. It may be stale, and has only the topics that were requested.
#[derive(Clone, Debug, Default)]
pub struct Metadata {
    pub cluster_id: Option<String>,
    pub controller: Option<i32>,
    pub brokers: BTreeMap<i32, Broker>,
    pub topics: BTreeMap<String, Topic>,
}

impl Metadata {
    pub(crate) fn from_response(response: &MetadataResponse) -> Result<Metadata, Error> {
        let mut brokers = BTreeMap::new();
        for broker in &response.brokers {
            let port = u16::try_from(broker.port).map_err(|_| {
                Error::Records(format!(
                    "invalid broker port {} in the metadata response",
                    broker.port
                ))
            })?;
            let id = broker.node_id.0;
            let broker = Broker {
                id,
                address: Address::new(broker.host.to_string(), port),
                rack: broker.rack.as_ref().map(|rack| rack.to_string()),
            };
            brokers.insert(id, broker);
        }
        let topics = response.topics.iter().map(Topic::from_response);
        Ok(Metadata {
            cluster_id: response.cluster_id.as_ref().map(|id| id.to_string()),
            controller: Some(response.controller_id.0).filter(|&id| id >= 0),
            brokers,
            topics: topics.map(|topic| (topic.name.clone(), topic)).collect(),
        })
    }

    pub fn partition(&self, topic: &str, partition: i32) -> Option<&Partition> {
        let partitions = &self.topics.get(topic)?.partitions;
        let index = partitions
            .binary_search_by_key(&partition, |known| known.id)
            .ok()?;
        partitions.get(index)
    }

    pub fn leader(&self, topic: &str, partition: i32) -> Option<i32> {
        self.partition(topic, partition)?.leader
    }

    /// Returns this snapshot updated with `newer`. Brokers are replaced, and topics that `newer`
    /// does not mention are kept.
    pub(crate) fn merged(&self, newer: Metadata) -> Metadata {
        let mut topics = self.topics.clone();
        topics.extend(newer.topics);
        Metadata {
            cluster_id: newer.cluster_id.or_else(|| self.cluster_id.clone()),
            controller: newer.controller,
            brokers: newer.brokers,
            topics,
        }
    }
}
