//! Describing the producers of partitions, and aborting a hanging transaction (KIP-664).
//!
//! A transaction hangs if it is open in a partition but its coordinator will never end it. It
//! blocks `read_committed` consumers until an abort marker is written to that partition.

use super::batch::ResultsByPartition;
use super::group_offsets::by_topic;
use super::topics::missing_result;
use crate::client::{Client, TopicSelection, topic_name};
use crate::wire::messages::describe_producers_request::TopicRequest;
use crate::wire::messages::describe_producers_response::ProducerState;
use crate::wire::messages::write_txn_markers_request::{WritableTxnMarker, WritableTxnMarkerTopic};
use crate::wire::messages::{DescribeProducersRequest, ProducerId, WriteTxnMarkersRequest};
use crate::{Error, TopicPartition};
use millrace_wire::ErrorCode;

/// The state that a replica keeps for one idempotent or transactional producer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ActiveProducer {
    pub producer_id: i64,
    pub epoch: i16,
    pub last_sequence: i32,
    pub last_timestamp_ms: i64,
    /// The coordinator epoch of the producer's last marker, if it has one.
    pub coordinator_epoch: Option<i32>,
    /// The first offset of the producer's open transaction, if it has one.
    pub transaction_start_offset: Option<i64>,
}

/// The partition, producer and epochs of the control record that aborts a hanging transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AbortMarker {
    pub partition: TopicPartition,
    pub producer_id: i64,
    pub producer_epoch: i16,
    pub coordinator_epoch: i32,
}

impl Client {
    /// Returns each partition's producers, sorted by ID, as known to its replica on `broker`, or
    /// else to its leader.
    pub async fn describe_producers(
        &self,
        partitions: &[TopicPartition],
        broker: Option<i32>,
    ) -> Result<ResultsByPartition<Vec<ActiveProducer>>, Error> {
        self.refresh_topics_of(partitions, |tp| tp).await?;
        if let Some(broker) = broker {
            if !self.metadata().brokers.contains_key(&broker) {
                return Err(Error::UnknownBroker(broker));
            }
            let attempt = || self.send_describe_producers(broker, partitions);
            return self.retry("describeProducers", attempt).await;
        }
        let send = |leader, requested: Vec<_>| async move {
            self.send_describe_producers(leader, &requested).await
        };
        let results = self.send_to_leaders("describeProducers", partitions, |tp| tp, send);
        Ok(results.await)
    }

    async fn send_describe_producers(
        &self,
        broker: i32,
        partitions: &[TopicPartition],
    ) -> Result<ResultsByPartition<Vec<ActiveProducer>>, Error> {
        let mut request = DescribeProducersRequest::default();
        for (name, ids) in by_topic(partitions) {
            let mut topic = TopicRequest::default();
            topic.name = topic_name(name);
            topic.partition_indexes = ids;
            request.topics.push(topic);
        }
        let response = self.broker(broker).await?.send(&request).await?;
        let mut found = ResultsByPartition::new();
        for topic in &response.topics {
            for partition in &topic.partitions {
                let tp = TopicPartition::new(topic.name.as_str(), partition.partition_index);
                let checked =
                    Error::check(partition.error_code, partition.error_message.as_deref());
                let mut producers: Vec<ActiveProducer> = partition
                    .active_producers
                    .iter()
                    .map(active_producer)
                    .collect();
                producers.sort_by_key(|producer| producer.producer_id);
                found.insert(tp, checked.map(|()| producers));
            }
        }
        match partitions.iter().find(|tp| !found.contains_key(tp)) {
            Some(missing) => Err(missing_result(&missing.to_string())),
            None => Ok(found),
        }
    }

    /// Writes an abort marker to one partition, bypassing the coordinator.
    ///
    /// This is only for a hanging transaction. If the coordinator still knows the transaction, it
    /// may commit the other partitions; use [`Client::fence_producer`] in that case.
    pub async fn abort_transaction(&self, abort: &AbortMarker) -> Result<(), Error> {
        let tp = &abort.partition;
        let mut topic = WritableTxnMarkerTopic::default();
        topic.name = topic_name(&tp.topic);
        topic.partition_indexes = vec![tp.partition];
        let mut marker = WritableTxnMarker::default();
        marker.producer_id = ProducerId(abort.producer_id);
        marker.producer_epoch = abort.producer_epoch;
        marker.coordinator_epoch = abort.coordinator_epoch;
        marker.transaction_result = false;
        marker.topics = vec![topic];
        let mut request = WriteTxnMarkersRequest::default();
        request.markers = vec![marker];
        // The inner result holds the error for an unknown partition, which is not worth retrying.
        self.retry("abortTransaction", || async {
            let metadata = self
                .refresh(TopicSelection::Named(&[&tp.topic]), false)
                .await?;
            let Some(partition) = metadata.partition(&tp.topic, tp.partition) else {
                let unknown = Error::from_code(ErrorCode::UnknownTopicOrPartition, None);
                return Ok(Err(self.last_topic_error(&tp.topic).unwrap_or(unknown)));
            };
            let leader = partition
                .leader
                .ok_or_else(|| Error::from_code(ErrorCode::LeaderNotAvailable, None))?;
            let response = self.broker(leader).await?.send(&request).await?;
            let topics = response.markers.iter().flat_map(|marker| &marker.topics);
            let result = topics
                .flat_map(|topic| &topic.partitions)
                .next()
                .ok_or_else(|| missing_result(&tp.to_string()))?;
            Error::check(result.error_code, None).map(Ok)
        })
        .await?
    }
}

fn active_producer(state: &ProducerState) -> ActiveProducer {
    ActiveProducer {
        producer_id: state.producer_id.0,
        // Epochs have 16 bits everywhere but in this response.
        epoch: i16::try_from(state.producer_epoch).unwrap_or(-1),
        last_sequence: state.last_sequence,
        last_timestamp_ms: state.last_timestamp,
        coordinator_epoch: Some(state.coordinator_epoch).filter(|&epoch| epoch >= 0),
        transaction_start_offset: Some(state.current_txn_start_offset)
            .filter(|&offset| offset >= 0),
    }
}
