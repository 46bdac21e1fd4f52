//! Appending prepared batches and abort markers, for a caller that keeps track of the offsets.
//!
//! The requests go to the cached leaders, and are never repeated. After an error, the partition may
//! have all, some or none of what was sent.

use super::batch::ResultsByPartition;
use super::group_offsets::by_topic;
use super::millis;
use crate::client::topic_name;
use crate::wire::messages::produce_request::{PartitionProduceData, TopicProduceData};
use crate::wire::messages::write_txn_markers_request::{WritableTxnMarker, WritableTxnMarkerTopic};
use crate::wire::messages::{
    ProduceRequest, ProducerId, WriteTxnMarkersRequest, WriteTxnMarkersResponse,
};
use crate::{Client, Error, TopicPartition};
use bytes::Bytes;
use millrace_wire::ErrorCode;
use parking_lot::Mutex;

/// The last version that identifies topics by name.
const MAX_PRODUCE_VERSION: i16 = 12;

const ACKS_ALL: i16 = -1;

impl Client {
    /// Appends one batch to each partition with `acks=all`. Returns the batches' base offsets.
    pub async fn produce_batches_once(
        &self,
        batches: Vec<(TopicPartition, Bytes)>,
    ) -> ResultsByPartition<i64> {
        let results = Mutex::default();
        let send = |leader, requested| self.send_batches(leader, requested);
        self.send_to_leaders_once(batches, |(tp, _)| tp, &results, send)
            .await;
        results.into_inner()
    }

    async fn send_batches(
        &self,
        leader: i32,
        batches: Vec<(TopicPartition, Bytes)>,
    ) -> Result<ResultsByPartition<i64>, Error> {
        let mut request = ProduceRequest::default();
        request.transactional_id = None;
        request.acks = ACKS_ALL;
        request.timeout_ms = millis(self.config().request_timeout);
        for run in batches.chunk_by(|(a, _), (b, _)| a.topic == b.topic) {
            let mut topic = TopicProduceData::default();
            topic.name = topic_name(&run[0].0.topic);
            for (tp, batch) in run {
                let mut partition = PartitionProduceData::default();
                partition.index = tp.partition;
                partition.records = Some(batch.clone());
                topic.partition_data.push(partition);
            }
            request.topic_data.push(topic);
        }

        let partitions = Vec::from_iter(batches.iter().map(|(tp, _)| tp));
        let connection = self.leader(leader, &partitions).await?;
        let version = connection.negotiated_version::<ProduceRequest>(MAX_PRODUCE_VERSION)?;
        let response = connection.send_version(version, &request).await?;

        let mut results = ResultsByPartition::new();
        for topic in &response.responses {
            for partition in &topic.partition_responses {
                let tp = TopicPartition::new(topic.name.as_str(), partition.index);
                let checked =
                    Error::check(partition.error_code, partition.error_message.as_deref());
                results.insert(tp, checked.map(|()| partition.base_offset));
            }
        }
        Ok(results)
    }

    /// Appends the given number of abort markers to each partition. `producer_id` must not belong
    /// to a real producer, whose transaction they would abort.
    ///
    /// Kafka merges the results of one producer's markers, so a success can hide a failure.
    pub async fn write_abort_markers_once(
        &self,
        producer_id: i64,
        counts: Vec<(TopicPartition, i64)>,
    ) -> ResultsByPartition<()> {
        let results = Mutex::default();
        let send = |leader, counts: Vec<(TopicPartition, i64)>| async move {
            let partitions = Vec::from_iter(counts.iter().map(|(tp, _)| tp));
            let connection = self.leader(leader, &partitions).await?;
            let request = markers_request(producer_id, &counts);
            Ok(marker_results(&connection.send(&request).await?))
        };
        self.send_to_leaders_once(counts, |(tp, _)| tp, &results, send)
            .await;
        results.into_inner()
    }

    /// Fails unless the cluster accepts markers from this login. The request names a partition that
    /// cannot exist, so it writes nothing.
    pub async fn check_marker_permission(&self) -> Result<(), Error> {
        let request = markers_request(0, &[(TopicPartition::new("no such topic", 0), 1)]);
        let response = self.send_to_any("writeTxnMarkers", &request).await?;
        marker_results(&response)
            .into_values()
            .filter_map(Result::err)
            .find(|error| error.code() != Some(ErrorCode::UnknownTopicOrPartition))
            .map_or(Ok(()), Err)
    }
}

/// Builds a request that writes `count` abort markers to each partition. Each entry of the request
/// writes one marker to every partition that it names, so a partition is named in `count` entries.
fn markers_request(producer_id: i64, counts: &[(TopicPartition, i64)]) -> WriteTxnMarkersRequest {
    let mut request = WriteTxnMarkersRequest::default();
    for written in 0..counts.iter().map(|(_, count)| *count).max().unwrap_or(0) {
        let mut marker = WritableTxnMarker::default();
        marker.producer_id = ProducerId(producer_id);
        marker.transaction_result = false;

        let unfinished = counts.iter().filter(|(_, count)| *count > written);
        for (name, indexes) in by_topic(unfinished.map(|(tp, _)| tp)) {
            let mut topic = WritableTxnMarkerTopic::default();
            topic.name = topic_name(name);
            topic.partition_indexes = indexes;
            marker.topics.push(topic);
        }
        request.markers.push(marker);
    }
    request
}

/// Returns the first error of each partition, if it has one.
fn marker_results(response: &WriteTxnMarkersResponse) -> ResultsByPartition<()> {
    let mut results = ResultsByPartition::new();
    for topic in response.markers.iter().flat_map(|marker| &marker.topics) {
        for partition in &topic.partitions {
            let tp = TopicPartition::new(topic.name.as_str(), partition.partition_index);
            let result = results.entry(tp).or_insert(Ok(()));
            if result.is_ok() {
                *result = Error::check(partition.error_code, None);
            }
        }
    }
    results
}
