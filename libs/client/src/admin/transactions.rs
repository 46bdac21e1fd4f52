//! Listing and describing transactions on their coordinators (KIP-664), and fencing producers.
//!
//! Each broker knows only the transactional IDs that it coordinates, so a listing asks all brokers.
//! Fencing requests a new epoch for an ID, as a restarted producer would.

use crate::client::{Client, TopicSelection, transactional_id};
use crate::coordinator::CoordinatorType;
use crate::producer::{ProducerIdentity, init_producer_id};
use crate::wire::messages::{
    DescribeTransactionsRequest, ListTransactionsRequest, ProducerId, StrBytes,
};
use crate::{Error, TopicPartition};
use millrace_wire::ErrorCode;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// Restricts which transactional IDs are listed. The default matches all of them.
#[derive(Clone, Debug, Default)]
pub struct TransactionFilter {
    /// State names, such as `Ongoing`.
    pub states: Vec<String>,
    pub producer_ids: Vec<i64>,
    /// Matches transactions that started longer ago than this (KIP-994).
    pub older_than: Option<Duration>,
    /// A regular expression that must match the whole transactional ID (KIP-1152).
    pub id_pattern: Option<String>,
}

/// The summary of a transactional ID that [`Client::list_transactions`] returns.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListedTransaction {
    pub transactional_id: String,
    pub coordinator: i32,
    pub producer_id: i64,
    /// Kafka's name of the state, such as `Empty`, `Ongoing` or `CompleteCommit`.
    pub state: String,
}

/// The producer and the latest transaction of a transactional ID, as its coordinator reports them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DescribedTransaction {
    pub coordinator: i32,
    pub producer: ProducerIdentity,
    pub state: String,
    pub timeout_ms: i32,
    pub start_time_ms: Option<i64>,
    /// The partitions that still need a marker.
    pub partitions: BTreeSet<TopicPartition>,
}

impl Client {
    /// Lists the transactional IDs of all brokers, sorted by ID.
    pub async fn list_transactions(
        &self,
        filter: &TransactionFilter,
    ) -> Result<Vec<ListedTransaction>, Error> {
        self.retry("listTransactions", || async {
            let metadata = self.refresh(TopicSelection::None, false).await?;
            let mut listed = BTreeMap::new();
            for &coordinator in metadata.brokers.keys() {
                for transaction in self.list_transactions_once(coordinator, filter).await? {
                    listed.insert(transaction.transactional_id.clone(), transaction);
                }
            }
            Ok(listed.into_values().collect())
        })
        .await
    }

    /// Lists the transactional IDs that one broker coordinates.
    pub async fn list_transactions_on(&self, broker: i32) -> Result<Vec<ListedTransaction>, Error> {
        let filter = TransactionFilter::default();
        self.retry("listTransactions", || {
            self.list_transactions_once(broker, &filter)
        })
        .await
    }

    async fn list_transactions_once(
        &self,
        coordinator: i32,
        filter: &TransactionFilter,
    ) -> Result<Vec<ListedTransaction>, Error> {
        let (request, min_version) = list_request(filter);
        let connection = self.broker(coordinator).await?;
        let version = connection.negotiated_version::<ListTransactionsRequest>(i16::MAX)?;
        if version < min_version {
            return Err(Error::from_code(ErrorCode::UnsupportedVersion, None));
        }
        let response = connection.send_version(version, &request).await?;
        Error::check(response.error_code, None)?;
        let found = response.transaction_states.into_iter();
        let listed = found.map(|found| ListedTransaction {
            transactional_id: found.transactional_id.to_string(),
            coordinator,
            producer_id: found.producer_id.0,
            state: found.transaction_state.to_string(),
        });
        Ok(listed.collect())
    }

    /// Describes a transactional ID. An unknown ID yields `TRANSACTIONAL_ID_NOT_FOUND`.
    pub async fn describe_transaction(&self, id: &str) -> Result<DescribedTransaction, Error> {
        let mut request = DescribeTransactionsRequest::default();
        request.transactional_ids = vec![transactional_id(id)];
        self.retry("describeTransactions", || async {
            let (connection, coordinator) = self
                .connect_to_coordinator(CoordinatorType::Transaction, id)
                .await?;
            let response = connection.send(&request).await?;
            let found = response
                .transaction_states
                .into_iter()
                .next()
                .ok_or_else(|| super::topics::missing_result(id))?;
            Error::check(found.error_code, None)?;
            let mut partitions = BTreeSet::new();
            for topic in &found.topics {
                partitions.extend(
                    topic
                        .partitions
                        .iter()
                        .map(|&id| TopicPartition::new(topic.topic.as_str(), id)),
                );
            }
            Ok(DescribedTransaction {
                coordinator: coordinator.broker,
                producer: ProducerIdentity {
                    producer_id: found.producer_id.0,
                    epoch: found.producer_epoch,
                },
                state: found.transaction_state.to_string(),
                timeout_ms: found.transaction_timeout_ms,
                start_time_ms: Some(found.transaction_start_time_ms).filter(|&ms| ms >= 0),
                partitions,
            })
        })
        .await
    }

    /// Fences the producer of a transactional ID and aborts its open transaction. Returns the new
    /// producer ID and epoch. As in Kafka, an unknown transactional ID is created.
    pub async fn fence_producer(&self, id: &str) -> Result<ProducerIdentity, Error> {
        self.retry("fenceProducers", || async {
            let (connection, _) = self
                .connect_to_coordinator(CoordinatorType::Transaction, id)
                .await?;
            // No transaction uses this timeout, but Kafka also applies it to writing the new epoch.
            init_producer_id(&connection, id, self.config().request_timeout, None).await
        })
        .await
    }
}

/// Returns the request and the first version that supports its filters.
fn list_request(filter: &TransactionFilter) -> (ListTransactionsRequest, i16) {
    let mut request = ListTransactionsRequest::default();
    let mut min_version = 0;
    let states = filter.states.iter().cloned();
    request.state_filters = states.map(StrBytes::from_string).collect();
    request.producer_id_filters = filter
        .producer_ids
        .iter()
        .copied()
        .map(ProducerId)
        .collect();
    if let Some(duration) = filter.older_than {
        request.duration_filter = i64::try_from(duration.as_millis()).unwrap_or(i64::MAX);
        min_version = 1;
    }
    if let Some(pattern) = &filter.id_pattern {
        request.transactional_id_pattern = Some(StrBytes::from_string(pattern.clone()));
        min_version = 2;
    }
    (request, min_version)
}
