//! A consumer's share session with one broker.
//!
//! ShareFetch and ShareAcknowledge requests carry consecutive session epochs. The session has its
//! own connection, which is dropped if a whole request fails or is cancelled. The broker then
//! releases the session's records, and the next fetch opens a new session.

use super::acquired::{Acknowledgements, AcquiredRecordSet};
use super::membership::Member;
use super::{AcknowledgeType, ByPartition, ShareRecord};
use crate::admin::groups::group_id;
use crate::admin::millis;
use crate::connection::Connection;
use crate::wire::messages::share_acknowledge_request::{AcknowledgePartition, AcknowledgeTopic};
use crate::wire::messages::share_fetch_request::{FetchPartition, FetchTopic, ForgottenTopic};
use crate::wire::messages::{ShareAcknowledgeRequest, ShareFetchRequest};
use crate::{Error, TopicPartition};
use millrace_wire::ErrorCode;
use std::sync::Arc;
use tokio::time::sleep;
use tracing::debug;

const OPEN_EPOCH: i32 = 0;
const CLOSE_EPOCH: i32 = -1;

pub struct ShareSession {
    pub broker: i32,
    member: Arc<Member>,
    /// `None` unless the session is open and has no request in flight.
    connection: Option<Connection>,
    /// The epoch of the next request.
    epoch: i32,
    partitions: ByPartition<TopicPartition>,
}

impl ShareSession {
    pub fn new(member: Arc<Member>, broker: i32) -> ShareSession {
        ShareSession {
            broker,
            member,
            connection: None,
            epoch: OPEN_EPOCH,
            partitions: ByPartition::new(),
        }
    }

    /// Fetches once. After a retriable error, it backs off and returns no records.
    pub async fn fetch(
        &mut self,
        partitions: ByPartition<TopicPartition>,
    ) -> Result<Vec<ShareRecord>, Error> {
        match self.try_fetch(partitions).await {
            Err(error) if error.is_retriable() => {
                self.note_failure(&error);
                sleep(self.member.client.config().retry_backoff).await;
                Ok(Vec::new())
            }
            result => result,
        }
    }

    fn note_failure(&self, error: &Error) {
        debug!(broker = self.broker, %error, "share fetch failed");
        self.member.client.prepare_retry(error);
        self.member.fetch_failed.notify_one();
    }

    async fn try_fetch(
        &mut self,
        partitions: ByPartition<TopicPartition>,
    ) -> Result<Vec<ShareRecord>, Error> {
        let connection = match self.connection.take() {
            Some(connection) => connection,
            None => self.reconnect().await?,
        };
        let response = connection.send(&self.fetch_request(&partitions)).await?;
        Error::check(response.error_code, response.error_message.as_deref())?;
        self.advance(connection);
        self.partitions = partitions;

        let mut acquired = AcquiredRecordSet::default();
        let mut failure = None;
        for topic in response.responses {
            let requested = self.partitions.get(&topic.topic_id);
            for data in topic.partitions {
                let Some(tp) = requested.and_then(|known| known.get(&data.partition_index)) else {
                    continue;
                };
                match Error::check(data.error_code, data.error_message.as_deref()) {
                    Ok(()) => acquired.add(topic.topic_id, tp, data, &self.member.config.fetch)?,
                    Err(error) if error.is_retriable() => failure = Some(error),
                    Err(error) => return Err(error),
                }
            }
        }

        // If only a partition fails here, its offsets are acquired again later.
        if let Err(error) = self.acknowledge(acquired.without_record).await
            && self.connection.is_none()
        {
            return Err(error);
        }

        // A failed partition must not hold back the records of the others.
        match failure {
            Some(error) if acquired.records.is_empty() => return Err(error),
            Some(error) => self.note_failure(&error),
            None => {}
        }
        Ok(acquired.records)
    }

    async fn reconnect(&mut self) -> Result<Connection, Error> {
        self.epoch = OPEN_EPOCH;
        self.partitions.clear();

        let client = &self.member.client;
        let metadata = client.metadata();
        let broker = metadata
            .brokers
            .get(&self.broker)
            .ok_or(Error::UnknownBroker(self.broker))?;
        Connection::open(&broker.address, client.config()).await
    }

    /// Keeps the session open after a successful request.
    fn advance(&mut self, connection: Connection) {
        self.connection = Some(connection);
        self.epoch = self.epoch.checked_add(1).unwrap_or(1);
    }

    fn fetch_request(&self, partitions: &ByPartition<TopicPartition>) -> ShareFetchRequest {
        let config = &self.member.config;
        let mut request = ShareFetchRequest::default();
        request.group_id = Some(group_id(&config.group));
        request.member_id = Some(self.member.id.clone());
        request.share_session_epoch = self.epoch;
        request.max_wait_ms = millis(config.fetch.fetch_max_wait);
        request.min_bytes = config.fetch.fetch_min_bytes;
        request.max_bytes = config.fetch.fetch_max_bytes;
        request.max_records = i32::try_from(config.fetch.max_poll_records).unwrap_or(i32::MAX);
        request.batch_size = request.max_records;
        request.share_acquire_mode = i8::from(config.has_record_limit);

        for (&topic_id, wanted) in partitions {
            let mut topic = FetchTopic::default().with_topic_id(topic_id);
            topic.partitions = wanted
                .keys()
                .map(|&index| FetchPartition::default().with_partition_index(index))
                .collect();
            request.topics.push(topic);
        }

        // The broker keeps a partition in the session until a request removes it.
        for (&topic_id, previous) in &self.partitions {
            let wanted = partitions.get(&topic_id);
            let mut topic = ForgottenTopic::default().with_topic_id(topic_id);
            topic.partitions = previous
                .keys()
                .copied()
                .filter(|index| wanted.is_none_or(|wanted| !wanted.contains_key(index)))
                .collect();
            if !topic.partitions.is_empty() {
                request.forgotten_topics_data.push(topic);
            }
        }
        request
    }

    /// Commits acknowledgements, and returns the first error of any partition.
    pub async fn acknowledge(&mut self, acknowledgements: Acknowledgements) -> Result<(), Error> {
        if acknowledgements.is_empty() {
            return Ok(());
        }
        let Some(connection) = self.connection.take() else {
            return Err(Error::from_code(ErrorCode::ShareSessionNotFound, None));
        };

        let request = self.acknowledge_request(self.epoch, acknowledgements);
        let response = connection.send(&request).await?;
        Error::check(response.error_code, response.error_message.as_deref())?;
        self.advance(connection);

        for partition in response
            .responses
            .iter()
            .flat_map(|topic| &topic.partitions)
        {
            Error::check(partition.error_code, partition.error_message.as_deref())?;
        }
        Ok(())
    }

    /// Ends the session. An error is harmless, because closing the connection ends it too.
    pub async fn close(self) {
        if let Some(connection) = &self.connection {
            let request = self.acknowledge_request(CLOSE_EPOCH, Acknowledgements::new());
            let _ = connection.send(&request).await;
        }
    }

    fn acknowledge_request(
        &self,
        epoch: i32,
        acknowledgements: Acknowledgements,
    ) -> ShareAcknowledgeRequest {
        let mut request = ShareAcknowledgeRequest::default();
        request.group_id = Some(group_id(&self.member.config.group));
        request.member_id = Some(self.member.id.clone());
        request.share_session_epoch = epoch;

        for (topic_id, partitions) in acknowledgements {
            let mut topic = AcknowledgeTopic::default().with_topic_id(topic_id);
            for (index, batches) in partitions {
                request.is_renew_ack |= batches
                    .iter()
                    .any(|batch| batch.acknowledge_types == [AcknowledgeType::Renew as i8]);
                let partition = AcknowledgePartition::default()
                    .with_partition_index(index)
                    .with_acknowledgement_batches(batches);
                topic.partitions.push(partition);
            }
            request.topics.push(topic);
        }
        request
    }
}
