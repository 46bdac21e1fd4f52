//! Fetching record batches as they are stored, without decoding them.
//!
//! The batches include aborted records and transaction markers. A fetch names the cached leader
//! epoch, so that a former leader rejects it. [`Client::fetch_committed`] decodes them as well.

use crate::admin::millis;
use crate::client::{TopicSelection, request_metadata, topic_name};
use crate::connection::Connection;
use crate::consumer::records::decode_partition;
use crate::consumer::{ConsumerConfig, ConsumerRecord, Isolation};
use crate::wire::messages::fetch_request::{FetchPartition, FetchTopic};
use crate::wire::messages::fetch_response::PartitionData;
use crate::wire::messages::{FetchRequest, Uuid};
use crate::{Client, Error, Metadata, Topic, TopicPartition};
use bytes::Bytes;
use millrace_wire::ErrorCode;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

const FIRST_VERSION_WITH_LAST_EPOCH: i16 = 12;
const FIRST_VERSION_WITH_TOPIC_IDS: i16 = 13;

/// A partition and the offset from which to fetch it.
#[derive(Clone, Debug)]
pub struct FetchPosition {
    pub partition: TopicPartition,
    pub offset: i64,
    /// The leader epoch of the batch before `offset`, by which the leader detects a truncation.
    pub last_epoch: Option<i32>,
}

/// The limits of one fetch. The first batch of a response may exceed both sizes.
#[derive(Clone, Copy, Debug)]
pub struct FetchLimits {
    pub max_wait: Duration,
    pub max_bytes: i32,
    pub partition_max_bytes: i32,
}

/// One partition's batches, with the range of its log.
#[derive(Clone, Debug, Default)]
pub struct FetchedBatches {
    /// The first batch may begin below the requested offset, and the last may be incomplete.
    pub bytes: Bytes,
    /// The ID of the topic that was read, or nil if the cluster has no topic IDs.
    pub topic_id: Uuid,
    pub log_start_offset: i64,
    pub high_watermark: i64,
    /// The offset from which the leader's log differs from the one that the caller has read.
    pub diverges_at: Option<i64>,
}

/// One partition's committed records, with the batches that they were decoded from.
#[derive(Clone, Debug)]
pub struct CommittedRecords {
    pub batches: FetchedBatches,
    pub records: Vec<ConsumerRecord>,
    /// Below this offset, `records` has every committed record from the requested offset on.
    pub next_offset: i64,
    pub last_stable_offset: i64,
}

impl Client {
    /// Sends one Fetch request to `leader`, and returns a result for each position. The partitions
    /// must be in the cached metadata. The broker fills the response in the order of `positions`.
    pub async fn fetch_batches(
        &self,
        leader: i32,
        positions: &[FetchPosition],
        limits: FetchLimits,
    ) -> Result<BTreeMap<TopicPartition, Result<FetchedBatches, Error>>, Error> {
        let results = self
            .fetch_partitions(leader, positions, limits, Isolation::ReadUncommitted)
            .await?;
        let batches = results.into_iter().map(|(tp, result)| {
            let fetched = result.map(|(topic_id, data)| fetched_batches(topic_id, &data));
            (tp, fetched)
        });
        Ok(batches.collect())
    }

    /// Like [`Client::fetch_batches`], but with `read_committed`. Decodes the partitions in the
    /// order of `positions`, until their records take about `max_decoded_bytes`.
    pub async fn fetch_committed(
        &self,
        leader: i32,
        positions: &[FetchPosition],
        limits: FetchLimits,
        max_decoded_bytes: usize,
    ) -> Result<BTreeMap<TopicPartition, Result<CommittedRecords, Error>>, Error> {
        let config = ConsumerConfig {
            isolation: Isolation::ReadCommitted,
            max_decoded_bytes,
            ..ConsumerConfig::default()
        };
        let mut fetched = self
            .fetch_partitions(leader, positions, limits, config.isolation)
            .await?;

        let mut decoded_bytes = 0;
        let mut results = BTreeMap::new();
        for position in positions {
            let Some((tp, result)) = fetched.remove_entry(&position.partition) else {
                continue;
            };
            let result = result.and_then(|(topic_id, data)| {
                let batches = fetched_batches(topic_id, &data);
                let last_stable_offset = data.last_stable_offset;
                let decoded =
                    decode_partition(&tp, position.offset, data, &config, &mut decoded_bytes);

                // An error after some batches recurs at the start of the next fetch.
                match decoded.error {
                    Some(error) if decoded.next_offset == position.offset => Err(error),
                    _ => {
                        let mut records = decoded.records;
                        records.retain(|record| record.offset < decoded.next_offset);
                        Ok(CommittedRecords {
                            batches,
                            records,
                            next_offset: decoded.next_offset,
                            last_stable_offset,
                        })
                    }
                }
            });
            results.insert(tp, result);
        }
        Ok(results)
    }

    /// Returns each partition's response, with the ID of the topic that was read.
    async fn fetch_partitions(
        &self,
        leader: i32,
        positions: &[FetchPosition],
        limits: FetchLimits,
        isolation: Isolation,
    ) -> Result<BTreeMap<TopicPartition, Result<(Uuid, PartitionData), Error>>, Error> {
        let metadata = self.metadata();
        let partitions = Vec::from_iter(positions.iter().map(|position| &position.partition));
        let names = BTreeSet::from_iter(partitions.iter().map(|tp| &*tp.topic));
        let topics = Vec::from_iter(names.iter().filter_map(|name| metadata.topics.get(*name)));
        let max_version = if topics.iter().any(|topic| topic.id.is_nil()) {
            FIRST_VERSION_WITH_LAST_EPOCH
        } else {
            FIRST_VERSION_WITH_TOPIC_IDS
        };

        let connection = self.leader(leader, &partitions).await?;
        let version = connection.negotiated_version::<FetchRequest>(max_version)?;
        let mut request = fetch_request(&metadata, leader, positions, limits, version);
        request.isolation_level = isolation.code();
        let sent = connection.send_version(version, &request);
        let response = self
            .leader_response(leader, &partitions, limits.max_wait, sent)
            .await
            .inspect_err(|error| self.prepare_retry(error))?;
        Error::check(response.error_code, None)?;

        // A fetch by name would also read a recreated topic, so the IDs are looked up afterward.
        let current = if version < FIRST_VERSION_WITH_TOPIC_IDS {
            Some(current_metadata(&connection, &Vec::from_iter(names)).await?)
        } else {
            None
        };
        let by_id: BTreeMap<Uuid, &Topic> = topics.iter().map(|&topic| (topic.id, topic)).collect();

        let mut results = BTreeMap::new();
        for fetched in response.responses {
            let topic = match &current {
                Some(current) => current.topics.get(fetched.topic.as_str()),
                None => by_id.get(&fetched.topic_id).copied(),
            };
            let Some(topic) = topic else {
                continue;
            };
            for data in fetched.partitions {
                let tp = TopicPartition::new(topic.name.as_str(), data.partition_index);
                let checked = Error::check(data.error_code, None).and(topic.check());
                results.insert(tp, checked.map(|()| (topic.id, data)));
            }
        }

        // A broker that enforces a quota responds without any partition.
        let missing = if response.throttle_time_ms > 0 {
            ErrorCode::ThrottlingQuotaExceeded
        } else {
            ErrorCode::NotLeaderOrFollower
        };
        for tp in partitions {
            results
                .entry(tp.clone())
                .or_insert_with(|| Err(Error::from_code(missing, None)));
        }
        Ok(results)
    }
}

async fn current_metadata(connection: &Connection, topics: &[&str]) -> Result<Metadata, Error> {
    let response = request_metadata(connection, TopicSelection::Named(topics), false).await?;
    Metadata::from_response(&response)
}

/// Builds a request for those of the partitions that `leader` leads.
fn fetch_request(
    metadata: &Metadata,
    leader: i32,
    positions: &[FetchPosition],
    limits: FetchLimits,
    version: i16,
) -> FetchRequest {
    let requested_partition = |position: &FetchPosition| {
        let known = metadata
            .partition(&position.partition.topic, position.partition.partition)
            .filter(|known| known.leader == Some(leader))?;
        let mut partition = FetchPartition::default();
        partition.partition = known.id;
        partition.fetch_offset = position.offset;
        partition.partition_max_bytes = limits.partition_max_bytes;
        if version >= FIRST_VERSION_WITH_LAST_EPOCH {
            partition.current_leader_epoch = known.leader_epoch;
            partition.last_fetched_epoch = position.last_epoch.unwrap_or(-1);
        }
        Some(partition)
    };

    let mut request = FetchRequest::default();
    request.max_wait_ms = millis(limits.max_wait);
    request.min_bytes = 1;
    request.max_bytes = limits.max_bytes;
    for run in positions.chunk_by(|a, b| a.partition.topic == b.partition.topic) {
        let Some(known) = metadata.topics.get(&*run[0].partition.topic) else {
            continue;
        };
        let mut topic = FetchTopic::default();
        if version >= FIRST_VERSION_WITH_TOPIC_IDS {
            topic.topic_id = known.id;
        } else {
            topic.topic = topic_name(&known.name);
        }
        topic.partitions = run.iter().filter_map(requested_partition).collect();
        request.topics.push(topic);
    }
    request
}

fn fetched_batches(topic_id: Uuid, data: &PartitionData) -> FetchedBatches {
    FetchedBatches {
        bytes: data.records.clone().unwrap_or_default(),
        topic_id,
        log_start_offset: data.log_start_offset,
        high_watermark: data.high_watermark,
        diverges_at: Some(data.diverging_epoch.end_offset).filter(|&offset| offset >= 0),
    }
}
