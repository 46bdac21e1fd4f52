//! Listing, altering and deleting a group's committed offsets without joining the group.
//!
//! All requests go to the group's coordinator. The group consumer uses the same functions for
//! OffsetFetch and OffsetCommit, and identifies itself as a member with a [`Committer`].

use super::groups::{group_id, missing_group_result};
use crate::client::{Client, topic_name};
use crate::connection::Connection;
use crate::coordinator::{CoordinatorConnection, CoordinatorType};
use crate::wire::messages::offset_commit_request::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use crate::wire::messages::offset_delete_request::{
    OffsetDeleteRequestPartition, OffsetDeleteRequestTopic,
};
use crate::wire::messages::offset_fetch_request::{
    OffsetFetchRequestGroup, OffsetFetchRequestTopic, OffsetFetchRequestTopics,
};
use crate::wire::messages::{
    OffsetCommitRequest, OffsetDeleteRequest, OffsetFetchRequest, StrBytes,
};
use crate::{Error, TopicPartition};
use millrace_wire::ErrorCode;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

/// The last request versions that identify topics by name. Later versions use topic IDs.
const MAX_OFFSET_FETCH_VERSION: i16 = 9;
const MAX_OFFSET_COMMIT_VERSION: i16 = 9;

/// The generation sent by a client that is not a group member.
pub(crate) const NO_GENERATION: i32 = -1;

/// A group's stored position in one partition: the offset of the next record to consume.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CommittedOffset {
    pub offset: i64,
    pub leader_epoch: Option<i32>,
    /// Text of the committer's choice, which the coordinator stores with the offset.
    pub metadata: String,
}

impl CommittedOffset {
    pub fn at(offset: i64) -> CommittedOffset {
        CommittedOffset {
            offset,
            leader_epoch: None,
            metadata: String::new(),
        }
    }
}

/// The identity under which offsets are committed. The default is a non-member.
#[derive(Clone, Debug)]
pub(crate) struct Committer {
    pub generation: i32,
    pub member_id: String,
    pub instance_id: Option<String>,
}

impl Default for Committer {
    fn default() -> Committer {
        Committer {
            generation: NO_GENERATION,
            member_id: String::new(),
            instance_id: None,
        }
    }
}

type PartitionResults = BTreeMap<TopicPartition, Result<(), Error>>;

impl Client {
    /// Returns the group's committed offsets for `partitions`, or for all partitions if `None`.
    /// Partitions without a committed offset are omitted.
    pub async fn list_group_offsets(
        &self,
        group: &str,
        partitions: Option<&[TopicPartition]>,
    ) -> Result<BTreeMap<TopicPartition, CommittedOffset>, Error> {
        self.with_coordinator("listConsumerGroupOffsets", group, |connection, _| async move {
            fetch_offsets(&connection, group, partitions, false).await
        })
        .await
    }

    /// Like [`Client::list_group_offsets`], but waits until no open transaction has pending offsets
    /// for the partitions (KIP-447). Exactly-once processing must resume from these offsets.
    pub async fn list_stable_group_offsets(
        &self,
        group: &str,
        partitions: Option<&[TopicPartition]>,
    ) -> Result<BTreeMap<TopicPartition, CommittedOffset>, Error> {
        let fetch = |connection, _| async move {
            fetch_offsets(&connection, group, partitions, true).await
        };
        self.with_coordinator("listConsumerGroupOffsets", group, fetch)
            .await
    }

    /// Sets the offsets of a group that has no members. Returns one result per partition.
    pub async fn alter_group_offsets(
        &self,
        group: &str,
        offsets: &BTreeMap<TopicPartition, CommittedOffset>,
    ) -> Result<PartitionResults, Error> {
        if offsets.is_empty() {
            return Ok(PartitionResults::new());
        }
        self.with_coordinator(
            "alterConsumerGroupOffsets",
            group,
            |connection, _| async move {
                commit_offsets(&connection, group, &Committer::default(), offsets).await
            },
        )
        .await
    }

    /// Like [`Client::alter_group_offsets`], on a connection of its own. Millrace saves the offsets that
    /// another connection has committed, so each reset can be undone by itself.
    pub async fn reset_group_offsets(
        &self,
        group: &str,
        offsets: &BTreeMap<TopicPartition, CommittedOffset>,
    ) -> Result<PartitionResults, Error> {
        if offsets.is_empty() {
            return Ok(PartitionResults::new());
        }
        self.retry("alterConsumerGroupOffsets", || async {
            let coordinator =
                CoordinatorConnection::new(self.clone(), CoordinatorType::Group, group.to_owned());
            let connection = coordinator.connection().await?;
            commit_offsets(&connection, group, &Committer::default(), offsets).await
        })
        .await
    }

    /// Deletes offsets for topics to which no member subscribes. Returns one result per partition.
    pub async fn delete_group_offsets(
        &self,
        group: &str,
        partitions: &BTreeSet<TopicPartition>,
    ) -> Result<PartitionResults, Error> {
        let mut request = OffsetDeleteRequest::default();
        request.group_id = group_id(group);
        for (name, ids) in by_topic(partitions) {
            let mut topic = OffsetDeleteRequestTopic::default();
            topic.name = topic_name(name);
            for id in ids {
                let mut partition = OffsetDeleteRequestPartition::default();
                partition.partition_index = id;
                topic.partitions.push(partition);
            }
            request.topics.push(topic);
        }

        let request = &request;
        self.with_coordinator(
            "deleteConsumerGroupOffsets",
            group,
            |connection, _| async move {
                let response = connection.send(request).await?;
                Error::check(response.error_code, None)?;

                let mut results = PartitionResults::new();
                for topic in &response.topics {
                    let name: Arc<str> = Arc::from(topic.name.as_str());
                    for partition in &topic.partitions {
                        let tp = TopicPartition::new(Arc::clone(&name), partition.partition_index);
                        results.insert(tp, Error::check(partition.error_code, None));
                    }
                }
                if partitions.iter().all(|tp| results.contains_key(tp)) {
                    Ok(results)
                } else {
                    Err(missing_group_result(group))
                }
            },
        )
        .await
    }
}

pub(crate) fn by_topic<'a>(
    partitions: impl IntoIterator<Item = &'a TopicPartition>,
) -> BTreeMap<&'a str, Vec<i32>> {
    let mut topics: BTreeMap<&str, Vec<i32>> = BTreeMap::new();
    for tp in partitions {
        topics.entry(&tp.topic).or_default().push(tp.partition);
    }
    topics
}

/// Fetches committed offsets. With `requires_stable`, fails with `UNSTABLE_OFFSET_COMMIT` while a
/// transaction has pending offset commits.
pub(crate) async fn fetch_offsets(
    connection: &Connection,
    group: &str,
    partitions: Option<&[TopicPartition]>,
    requires_stable: bool,
) -> Result<BTreeMap<TopicPartition, CommittedOffset>, Error> {
    let version = connection.negotiated_version::<OffsetFetchRequest>(MAX_OFFSET_FETCH_VERSION)?;
    let request = fetch_request(group, partitions, requires_stable, version)?;
    let response = connection.send_version(version, &request).await?;

    // From version 8, the response has the same fields but nests them per group.
    let mut entries = Vec::new();
    if version >= 8 {
        let group_response = response
            .groups
            .into_iter()
            .next()
            .ok_or_else(|| missing_group_result(group))?;
        Error::check(group_response.error_code, None)?;
        for topic in group_response.topics {
            let name: Arc<str> = Arc::from(topic.name.as_str());
            entries.extend(topic.partitions.into_iter().map(|partition| {
                (
                    TopicPartition::new(Arc::clone(&name), partition.partition_index),
                    partition.committed_offset,
                    partition.committed_leader_epoch,
                    partition.metadata,
                    partition.error_code,
                )
            }));
        }
    } else {
        Error::check(response.error_code, None)?;
        for topic in response.topics {
            let name: Arc<str> = Arc::from(topic.name.as_str());
            entries.extend(topic.partitions.into_iter().map(|partition| {
                (
                    TopicPartition::new(Arc::clone(&name), partition.partition_index),
                    partition.committed_offset,
                    partition.committed_leader_epoch,
                    partition.metadata,
                    partition.error_code,
                )
            }));
        }
    }

    let mut offsets = BTreeMap::new();
    for (tp, offset, leader_epoch, metadata, error_code) in entries {
        Error::check(error_code, None)?;
        if offset < 0 {
            continue;
        }
        let committed = CommittedOffset {
            offset,
            leader_epoch: Some(leader_epoch).filter(|&epoch| epoch >= 0),
            metadata: metadata.map(|text| text.to_string()).unwrap_or_default(),
        };
        offsets.insert(tp, committed);
    }
    Ok(offsets)
}

/// Fetches committed offsets, retrying for up to `limit` while a transaction has pending ones.
pub(crate) async fn fetch_stable_offsets(
    coordinator: &CoordinatorConnection,
    partitions: Option<&[TopicPartition]>,
    limit: Duration,
) -> Result<BTreeMap<TopicPartition, CommittedOffset>, Error> {
    let attempt = || async {
        let connection = coordinator.connection().await?;
        let response = fetch_offsets(&connection, coordinator.key(), partitions, true);
        coordinator.with_request_timeout(response).await
    };
    coordinator
        .retry("fetching committed offsets", limit, attempt)
        .await
}

fn fetch_request(
    group: &str,
    partitions: Option<&[TopicPartition]>,
    requires_stable: bool,
    version: i16,
) -> Result<OffsetFetchRequest, Error> {
    let mut request = OffsetFetchRequest::default();
    let topics = partitions.map(by_topic);
    if version >= 7 {
        request.require_stable = requires_stable;
    }

    if version >= 8 {
        let mut requested = OffsetFetchRequestGroup::default();
        requested.group_id = group_id(group);
        requested.topics = topics.map(|topics| {
            topics
                .into_iter()
                .map(|(name, ids)| {
                    let mut topic = OffsetFetchRequestTopics::default();
                    topic.name = topic_name(name);
                    topic.partition_indexes = ids;
                    topic
                })
                .collect()
        });
        request.groups = vec![requested];
        return Ok(request);
    }

    if topics.is_none() && version < 2 {
        return Err(Error::from_code(ErrorCode::UnsupportedVersion, None));
    }
    request.group_id = group_id(group);
    request.topics = topics.map(|topics| {
        topics
            .into_iter()
            .map(|(name, ids)| {
                let mut topic = OffsetFetchRequestTopic::default();
                topic.name = topic_name(name);
                topic.partition_indexes = ids;
                topic
            })
            .collect()
    });
    Ok(request)
}

/// Commits offsets and returns one result per partition. The whole call fails if any partition
/// reports that the coordinator is loading, unavailable or has moved.
pub(crate) async fn commit_offsets(
    connection: &Connection,
    group: &str,
    committer: &Committer,
    offsets: &BTreeMap<TopicPartition, CommittedOffset>,
) -> Result<PartitionResults, Error> {
    let version =
        connection.negotiated_version::<OffsetCommitRequest>(MAX_OFFSET_COMMIT_VERSION)?;
    let mut request = OffsetCommitRequest::default();
    request.group_id = group_id(group);
    request.generation_id_or_member_epoch = committer.generation;
    request.member_id = StrBytes::from_string(committer.member_id.clone());
    if version >= 7 {
        let instance_id = committer.instance_id.clone();
        request.group_instance_id = instance_id.map(StrBytes::from_string);
    }

    let mut topics: BTreeMap<&str, Vec<OffsetCommitRequestPartition>> = BTreeMap::new();
    for (tp, committed) in offsets {
        let mut partition = OffsetCommitRequestPartition::default();
        partition.partition_index = tp.partition;
        partition.committed_offset = committed.offset;
        if version >= 6 {
            partition.committed_leader_epoch = committed.leader_epoch.unwrap_or(-1);
        }
        partition.committed_metadata = Some(StrBytes::from_string(committed.metadata.clone()));
        topics.entry(&tp.topic).or_default().push(partition);
    }
    for (name, partitions) in topics {
        let mut topic = OffsetCommitRequestTopic::default();
        topic.name = topic_name(name);
        topic.partitions = partitions;
        request.topics.push(topic);
    }

    let response = connection.send_version(version, &request).await?;
    let mut results = PartitionResults::new();
    for topic in &response.topics {
        let name: Arc<str> = Arc::from(topic.name.as_str());
        for partition in &topic.partitions {
            let tp = TopicPartition::new(Arc::clone(&name), partition.partition_index);
            let result = Error::check(partition.error_code, None);
            if let Err(error) = &result
                && is_coordinator_error(error)
            {
                return Err(error.clone());
            }
            results.insert(tp, result);
        }
    }

    if offsets.keys().all(|tp| results.contains_key(tp)) {
        Ok(results)
    } else {
        Err(missing_group_result(group))
    }
}

pub(crate) fn is_coordinator_error(error: &Error) -> bool {
    matches!(
        error.code(),
        Some(
            ErrorCode::CoordinatorLoadInProgress
                | ErrorCode::CoordinatorNotAvailable
                | ErrorCode::NotCoordinator
        )
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fetching_all_offsets_requires_version_2() {
        let error = fetch_request("g", None, false, 1).expect_err("version 1 is rejected");
        assert_eq!(error.code(), Some(ErrorCode::UnsupportedVersion));
        assert!(
            fetch_request("g", None, false, 2)
                .expect("a request")
                .topics
                .is_none()
        );
        let batched = fetch_request("g", None, true, 9).expect("a request");
        assert!(batched.require_stable && batched.groups[0].topics.is_none());
    }

    #[test]
    fn fetch_request_groups_partitions_by_topic() {
        let partitions = [
            TopicPartition::new("a", 1),
            TopicPartition::new("b", 0),
            TopicPartition::new("a", 2),
        ];
        let request = fetch_request("g", Some(&partitions), false, 9).expect("a request");
        let topics = request.groups[0].topics.as_ref().expect("topics");
        let requested: Vec<(&str, &[i32])> = topics
            .iter()
            .map(|topic| (topic.name.as_str(), topic.partition_indexes.as_slice()))
            .collect();
        assert_eq!(requested, [("a", &[1, 2][..]), ("b", &[0][..])]);
    }
}
