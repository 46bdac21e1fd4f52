//! Looking up offsets (ListOffsets) and advancing log start offsets (DeleteRecords).
//!
//! Both requests must go to each partition's leader; see `batch.rs`.

use super::batch::ResultsByPartition;
use super::millis;
use crate::client::{Client, TopicSelection, topic_name};
use crate::consumer::Isolation;
use crate::wire::messages::delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};
use crate::wire::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use crate::wire::messages::{BrokerId, DeleteRecordsRequest, ListOffsetsRequest};
use crate::{Error, TopicPartition};
use millrace_wire::ErrorCode;
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The replica ID of an ordinary client, which sees only the offsets that are replicated.
const CONSUMER_REPLICA: BrokerId = BrokerId(-1);

/// The replica ID with which a tool can see the whole log.
const DEBUGGING_REPLICA: BrokerId = BrokerId(-2);

/// The offset to look up in a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OffsetSpec {
    /// The high watermark, or the last stable offset with `read_committed`.
    Latest,
    /// The log start offset.
    Earliest,
    /// The record with the highest timestamp.
    MaxTimestamp,
    /// The first offset on the leader's own disk.
    EarliestLocal,
    /// The last offset in tiered storage.
    LatestTiered,
    /// The first offset that is not yet in tiered storage.
    EarliestPendingUpload,
    /// The first record with at least this timestamp.
    Timestamp(i64),
}

impl OffsetSpec {
    fn code(self) -> i64 {
        match self {
            OffsetSpec::Latest => -1,
            OffsetSpec::Earliest => -2,
            OffsetSpec::MaxTimestamp => -3,
            OffsetSpec::EarliestLocal => -4,
            OffsetSpec::LatestTiered => -5,
            OffsetSpec::EarliestPendingUpload => -6,
            OffsetSpec::Timestamp(ms) => ms,
        }
    }

    /// Returns the first ListOffsets version that supports this spec.
    fn min_version(self) -> i16 {
        match self {
            OffsetSpec::Latest | OffsetSpec::Earliest | OffsetSpec::Timestamp(_) => 0,
            OffsetSpec::MaxTimestamp => 7,
            OffsetSpec::EarliestLocal => 8,
            OffsetSpec::LatestTiered => 9,
            OffsetSpec::EarliestPendingUpload => 11,
        }
    }
}

/// The result of an offset lookup. Both fields are -1 if no record matches.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FoundOffset {
    pub offset: i64,
    pub timestamp_ms: i64,
}

impl Client {
    /// Looks up offsets on each partition's leader. Retries after leader changes until
    /// `api_timeout` expires. A partition that is still unavailable gets an error as its result.
    pub async fn list_offsets(
        &self,
        partitions: &[(TopicPartition, OffsetSpec)],
        isolation: Isolation,
    ) -> Result<ResultsByPartition<FoundOffset>, Error> {
        self.refresh_topics_of(partitions, |(partition, _)| partition)
            .await?;
        let send = |leader, requested| {
            self.send_list_offsets(leader, requested, isolation, CONSUMER_REPLICA)
        };
        let results = self.send_to_leaders("listOffsets", partitions, |(tp, _)| tp, send);
        Ok(results.await)
    }

    /// Looks up offsets on the cached leaders, without retrying.
    pub async fn list_offsets_once(
        &self,
        partitions: &[(TopicPartition, OffsetSpec)],
        isolation: Isolation,
    ) -> Result<ResultsByPartition<FoundOffset>, Error> {
        let found = Mutex::default();
        let send = |leader, requested| {
            self.send_list_offsets(leader, requested, isolation, CONSUMER_REPLICA)
        };
        self.send_to_leaders_once(partitions.to_vec(), |(tp, _)| tp, &found, send)
            .await;
        Ok(found.into_inner())
    }

    /// Looks up the log end offsets on the cached leaders, without retrying. Unlike the high
    /// watermark, they include the batches that are not replicated yet.
    pub async fn log_end_offsets_once(
        &self,
        partitions: &[TopicPartition],
    ) -> ResultsByPartition<FoundOffset> {
        let queries = Vec::from_iter(partitions.iter().map(|tp| (tp.clone(), OffsetSpec::Latest)));
        let found = Mutex::default();
        let isolation = Isolation::ReadUncommitted;
        let send = |leader, requested| {
            self.send_list_offsets(leader, requested, isolation, DEBUGGING_REPLICA)
        };
        self.send_to_leaders_once(queries, |(tp, _)| tp, &found, send)
            .await;
        found.into_inner()
    }

    async fn send_list_offsets(
        &self,
        leader: i32,
        requested: Vec<(TopicPartition, OffsetSpec)>,
        isolation: Isolation,
        replica_id: BrokerId,
    ) -> Result<ResultsByPartition<FoundOffset>, Error> {
        let connection = self.broker(leader).await?;
        let version = connection.negotiated_version::<ListOffsetsRequest>(i16::MAX)?;
        if requested
            .iter()
            .any(|(_, spec)| version < spec.min_version())
        {
            return Err(Error::from_code(ErrorCode::UnsupportedVersion, None));
        }

        let mut topics: BTreeMap<Arc<str>, Vec<ListOffsetsPartition>> = BTreeMap::new();
        for (partition, spec) in requested {
            let mut request_partition = ListOffsetsPartition::default();
            request_partition.partition_index = partition.partition;
            request_partition.current_leader_epoch = -1;
            request_partition.timestamp = spec.code();
            topics
                .entry(Arc::clone(&partition.topic))
                .or_default()
                .push(request_partition);
        }

        let mut request = ListOffsetsRequest::default();
        request.replica_id = replica_id;
        // Versions before 2 have no isolation level and always read uncommitted.
        if version >= 2 {
            request.isolation_level = isolation.code();
        }
        if version >= 10 {
            request.timeout_ms = millis(self.config().request_timeout);
        }
        for (name, partitions) in topics {
            let mut topic = ListOffsetsTopic::default();
            topic.name = topic_name(&name);
            topic.partitions = partitions;
            request.topics.push(topic);
        }

        let response = connection.send_version(version, &request).await?;
        let mut found = ResultsByPartition::new();
        for topic in &response.topics {
            let name: Arc<str> = Arc::from(topic.name.as_str());
            for partition in &topic.partitions {
                let tp = TopicPartition::new(Arc::clone(&name), partition.partition_index);
                let result = Error::check(partition.error_code, None).map(|()| FoundOffset {
                    offset: partition.offset,
                    timestamp_ms: partition.timestamp,
                });
                found.insert(tp, result);
            }
        }
        Ok(found)
    }

    /// Advances each partition's log start offset to the given offset, or to the high watermark for
    /// -1. Returns the new log start offsets.
    pub async fn delete_records(
        &self,
        partitions: &[(TopicPartition, i64)],
    ) -> Result<ResultsByPartition<i64>, Error> {
        self.refresh_topics_of(partitions, |(partition, _)| partition)
            .await?;
        let send = |leader, requested| self.send_delete_records(leader, requested);
        let results = self.send_to_leaders("deleteRecords", partitions, |(tp, _)| tp, send);
        Ok(results.await)
    }

    async fn send_delete_records(
        &self,
        leader: i32,
        requested: Vec<(TopicPartition, i64)>,
    ) -> Result<ResultsByPartition<i64>, Error> {
        let mut topics: BTreeMap<Arc<str>, Vec<DeleteRecordsPartition>> = BTreeMap::new();
        for (partition, offset) in requested {
            let mut request_partition = DeleteRecordsPartition::default();
            request_partition.partition_index = partition.partition;
            request_partition.offset = offset;
            topics
                .entry(Arc::clone(&partition.topic))
                .or_default()
                .push(request_partition);
        }
        let mut request = DeleteRecordsRequest::default();
        request.timeout_ms = millis(self.config().request_timeout);
        for (name, partitions) in topics {
            let mut topic = DeleteRecordsTopic::default();
            topic.name = topic_name(&name);
            topic.partitions = partitions;
            request.topics.push(topic);
        }
        let response = self.broker(leader).await?.send(&request).await?;
        let mut found = ResultsByPartition::new();
        for topic in &response.topics {
            let name: Arc<str> = Arc::from(topic.name.as_str());
            for partition in &topic.partitions {
                let tp = TopicPartition::new(Arc::clone(&name), partition.partition_index);
                let result =
                    Error::check(partition.error_code, None).map(|()| partition.low_watermark);
                found.insert(tp, result);
            }
        }
        Ok(found)
    }

    pub(super) async fn refresh_topics_of<T>(
        &self,
        items: &[T],
        partition: impl Fn(&T) -> &TopicPartition,
    ) -> Result<(), Error> {
        let topics: BTreeSet<&str> = items.iter().map(|item| &*partition(item).topic).collect();
        let topics: Vec<&str> = topics.into_iter().collect();
        self.retry("metadata", || async {
            self.refresh(TopicSelection::Named(&topics), false).await
        })
        .await?;
        Ok(())
    }
}
