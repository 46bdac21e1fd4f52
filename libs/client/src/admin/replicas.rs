//! Replica placement and leadership: reassignments, leader elections and log directory moves.
//!
//! Reassignments and elections go to the controller, and a move between log directories goes to the
//! replica's broker. Reassignments and moves continue in the background after the call returns.

use super::millis;
use crate::client::{Client, TopicSelection, topic_name};
use crate::wire::messages::alter_partition_reassignments_request::{
    ReassignablePartition, ReassignableTopic,
};
use crate::wire::messages::alter_replica_log_dirs_request::{
    AlterReplicaLogDir, AlterReplicaLogDirTopic,
};
use crate::wire::messages::elect_leaders_request::TopicPartitions;
use crate::wire::messages::{
    AlterPartitionReassignmentsRequest, AlterReplicaLogDirsRequest, BrokerId, ElectLeadersRequest,
    ListPartitionReassignmentsRequest, StrBytes,
};
use crate::{Error, TopicPartition};
use millrace_wire::ErrorCode;
use std::collections::BTreeMap;

/// A partition reassignment in progress.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Reassignment {
    pub replicas: Vec<i32>,
    pub adding: Vec<i32>,
    pub removing: Vec<i32>,
}

/// The kind of leader election to trigger (KIP-460).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ElectionType {
    /// Moves leadership to the first replica in the partition's assignment.
    Preferred,
    /// Lets an out-of-sync replica lead a partition that has no leader, which can lose records.
    Unclean,
}

impl ElectionType {
    fn code(self) -> i8 {
        match self {
            ElectionType::Preferred => 0,
            ElectionType::Unclean => 1,
        }
    }
}

type PartitionResults = BTreeMap<TopicPartition, Result<(), Error>>;

impl Client {
    /// Lists the reassignments in progress.
    pub async fn list_reassignments(
        &self,
    ) -> Result<BTreeMap<TopicPartition, Reassignment>, Error> {
        let mut request = ListPartitionReassignmentsRequest::default();
        request.timeout_ms = millis(self.config().request_timeout);
        request.topics = None;
        self.retry("listPartitionReassignments", || async {
            let response = self.controller().await?.send(&request).await?;
            Error::check(response.error_code, response.error_message.as_deref())?;
            let mut reassignments = BTreeMap::new();
            let ids = |ids: &[BrokerId]| ids.iter().map(|id| id.0).collect();
            for topic in &response.topics {
                for partition in &topic.partitions {
                    let tp = TopicPartition::new(topic.name.as_str(), partition.partition_index);
                    let reassignment = Reassignment {
                        replicas: ids(&partition.replicas),
                        adding: ids(&partition.adding_replicas),
                        removing: ids(&partition.removing_replicas),
                    };
                    reassignments.insert(tp, reassignment);
                }
            }
            Ok(reassignments)
        })
        .await
    }

    /// Reassigns partitions to the given replicas. `None` cancels a partition's reassignment.
    pub async fn alter_reassignments(
        &self,
        targets: &BTreeMap<TopicPartition, Option<Vec<i32>>>,
        allow_replication_factor_change: bool,
    ) -> Result<PartitionResults, Error> {
        let mut topics: BTreeMap<&str, ReassignableTopic> = BTreeMap::new();
        for (tp, replicas) in targets {
            let topic = topics.entry(&tp.topic).or_default();
            topic.name = topic_name(&tp.topic);
            let mut partition = ReassignablePartition::default();
            partition.partition_index = tp.partition;
            partition.replicas = replicas
                .as_ref()
                .map(|ids| ids.iter().map(|&id| BrokerId(id)).collect());
            topic.partitions.push(partition);
        }

        let mut request = AlterPartitionReassignmentsRequest::default();
        request.timeout_ms = millis(self.config().request_timeout);
        request.topics = topics.into_values().collect();
        request.allow_replication_factor_change = allow_replication_factor_change;

        self.retry("alterPartitionReassignments", || async {
            let connection = self.controller().await?;
            let version =
                connection.negotiated_version::<AlterPartitionReassignmentsRequest>(i16::MAX)?;
            if version == 0 && !allow_replication_factor_change {
                let reason = "The broker cannot reject changes of the replication factor. That \
                              needs version 1 of AlterPartitionReassignments.";
                return Err(Error::from_code(
                    ErrorCode::UnsupportedVersion,
                    Some(reason),
                ));
            }

            let response = connection.send_version(version, &request).await?;
            Error::check(response.error_code, response.error_message.as_deref())?;
            let mut results = PartitionResults::new();
            for topic in &response.responses {
                for partition in &topic.partitions {
                    let tp = TopicPartition::new(topic.name.as_str(), partition.partition_index);
                    let message = partition.error_message.as_deref();
                    results.insert(tp, Error::check(partition.error_code, message));
                }
            }
            Ok(results)
        })
        .await
    }

    /// Triggers leader elections for the given partitions, or for all partitions if `None`.
    pub async fn elect_leaders(
        &self,
        election: ElectionType,
        partitions: Option<&[TopicPartition]>,
    ) -> Result<PartitionResults, Error> {
        let mut request = ElectLeadersRequest::default();
        request.timeout_ms = millis(self.config().request_timeout);
        request.topic_partitions = partitions.map(|partitions| {
            let mut topics: BTreeMap<&str, TopicPartitions> = BTreeMap::new();
            for tp in partitions {
                let topic = topics.entry(&tp.topic).or_default();
                topic.topic = topic_name(&tp.topic);
                topic.partitions.push(tp.partition);
            }
            topics.into_values().collect()
        });
        self.retry("electLeaders", || async {
            let connection = self.controller().await?;
            let version = connection.negotiated_version::<ElectLeadersRequest>(i16::MAX)?;
            let mut request = request.clone();
            request.election_type = election.code();
            let response = connection.send_version(version, &request).await?;
            Error::check(response.error_code, None)?;
            let mut results = PartitionResults::new();
            for topic in &response.replica_election_results {
                for partition in &topic.partition_result {
                    let tp = TopicPartition::new(topic.topic.as_str(), partition.partition_id);
                    let message = partition.error_message.as_deref();
                    results.insert(tp, Error::check(partition.error_code, message));
                }
            }
            Ok(results)
        })
        .await
    }

    /// Moves replicas between the log directories of one broker.
    pub async fn alter_replica_log_dirs(
        &self,
        broker: i32,
        directories: &BTreeMap<TopicPartition, String>,
    ) -> Result<PartitionResults, Error> {
        let mut paths: BTreeMap<&str, BTreeMap<&str, Vec<i32>>> = BTreeMap::new();
        for (tp, path) in directories {
            let topics = paths.entry(path).or_default();
            topics.entry(&tp.topic).or_default().push(tp.partition);
        }

        let dirs = paths.into_iter().map(|(path, topics)| {
            let mut dir = AlterReplicaLogDir::default();
            dir.path = StrBytes::from_string(path.to_owned());
            let topics = topics.into_iter().map(|(name, partitions)| {
                let mut topic = AlterReplicaLogDirTopic::default();
                topic.name = topic_name(name);
                topic.partitions = partitions;
                topic
            });
            dir.topics = topics.collect();
            dir
        });
        let mut request = AlterReplicaLogDirsRequest::default();
        request.dirs = dirs.collect();

        if self.metadata().brokers.is_empty() {
            self.retry("metadata", || async {
                self.refresh(TopicSelection::None, false).await
            })
            .await?;
        }

        let response = self.send_to_broker("alterReplicaLogDirs", broker, &request);
        let mut results = PartitionResults::new();
        for topic in response.await?.results {
            for partition in topic.partitions {
                let tp = TopicPartition::new(topic.topic_name.as_str(), partition.partition_index);
                results.insert(tp, Error::check(partition.error_code, None));
            }
        }
        Ok(results)
    }
}
