//! The requests of a transaction other than Produce.
//!
//! InitProducerId, AddPartitionsToTxn, AddOffsetsToTxn and EndTxn go to the transaction
//! coordinator, and TxnOffsetCommit goes to the group's coordinator. Each function makes a single
//! attempt, and its caller retries.

use super::TransactionProtocol;
use super::state::TransactionState;
use crate::admin::group_offsets::by_topic;
use crate::admin::groups::group_id;
use crate::admin::{CommittedOffset, millis};
use crate::client::{topic_name, transactional_id};
use crate::connection::Connection;
use crate::consumer::GroupMetadata;
use crate::coordinator::CoordinatorConnection;
use crate::producer::ProducerIdentity;
use crate::wire::messages::add_partitions_to_txn_request::AddPartitionsToTxnTopic;
use crate::wire::messages::txn_offset_commit_request::{
    TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use crate::wire::messages::{
    AddOffsetsToTxnRequest, AddPartitionsToTxnRequest, EndTxnRequest, InitProducerIdRequest,
    ProducerId, StrBytes, TxnOffsetCommitRequest,
};
use crate::{Error, TopicPartition};
use millrace_wire::ErrorCode;
use parking_lot::{Mutex, MutexGuard};
use std::collections::BTreeMap;
use std::time::Duration;

/// Later versions of AddPartitionsToTxn are for requests between brokers.
const MAX_ADD_PARTITIONS_VERSION: i16 = 3;

/// The part of a transactional producer that it shares with its sender task.
#[derive(Debug)]
pub struct TransactionManager {
    pub protocol: TransactionProtocol,
    pub coordinator: CoordinatorConnection,
    state: Mutex<TransactionState>,
}

impl TransactionManager {
    pub fn new(
        coordinator: CoordinatorConnection,
        protocol: TransactionProtocol,
        identity: ProducerIdentity,
    ) -> TransactionManager {
        TransactionManager {
            protocol,
            coordinator,
            state: Mutex::new(TransactionState::new(protocol, identity)),
        }
    }

    pub fn state(&self) -> MutexGuard<'_, TransactionState> {
        self.state.lock()
    }

    pub fn identity(&self) -> ProducerIdentity {
        self.state().identity()
    }

    pub async fn add_partitions(&self, partitions: &[TopicPartition]) -> Result<(), Error> {
        let identity = self.identity();
        let mut request = AddPartitionsToTxnRequest::default();
        request.v3_and_below_transactional_id = transactional_id(self.coordinator.key());
        request.v3_and_below_producer_id = ProducerId(identity.producer_id);
        request.v3_and_below_producer_epoch = identity.epoch;
        for (name, ids) in by_topic(partitions) {
            let mut topic = AddPartitionsToTxnTopic::default();
            topic.name = topic_name(name);
            topic.partitions = ids;
            request.v3_and_below_topics.push(topic);
        }
        let connection = self.coordinator.connection().await?;
        let version = connection
            .negotiated_version::<AddPartitionsToTxnRequest>(MAX_ADD_PARTITIONS_VERSION)?;
        let response = connection.send_version(version, &request).await?;
        let codes = response
            .results_by_topic_v3_and_below
            .iter()
            .flat_map(|topic| &topic.results_by_partition)
            .map(|result| result.partition_error_code);
        check_partitions(codes, partitions.len())
    }

    pub async fn add_offsets(&self, group: &str) -> Result<(), Error> {
        let identity = self.identity();
        let mut request = AddOffsetsToTxnRequest::default();
        request.transactional_id = transactional_id(self.coordinator.key());
        request.producer_id = ProducerId(identity.producer_id);
        request.producer_epoch = identity.epoch;
        request.group_id = group_id(group);
        let response = self.coordinator.connection().await?.send(&request).await?;
        Error::check(response.error_code, None)
    }

    pub async fn commit_offsets(
        &self,
        group_coordinator: &CoordinatorConnection,
        group: &GroupMetadata,
        offsets: &BTreeMap<TopicPartition, CommittedOffset>,
    ) -> Result<(), Error> {
        let identity = self.identity();
        let mut request = TxnOffsetCommitRequest::default();
        request.transactional_id = transactional_id(self.coordinator.key());
        request.producer_id = ProducerId(identity.producer_id);
        request.producer_epoch = identity.epoch;
        request.group_id = group_id(&group.group);
        request.generation_id_or_member_epoch = group.generation;
        request.member_id = StrBytes::from_string(group.member_id.clone());
        request.group_instance_id = group.instance_id.clone().map(StrBytes::from_string);
        let mut topics: BTreeMap<&str, Vec<TxnOffsetCommitRequestPartition>> = BTreeMap::new();
        for (tp, committed) in offsets {
            let mut partition = TxnOffsetCommitRequestPartition::default();
            partition.partition_index = tp.partition;
            partition.committed_offset = committed.offset;
            partition.committed_leader_epoch = committed.leader_epoch.unwrap_or(-1);
            partition.committed_metadata = Some(StrBytes::from_string(committed.metadata.clone()));
            topics.entry(&tp.topic).or_default().push(partition);
        }
        for (name, partitions) in topics {
            let mut topic = TxnOffsetCommitRequestTopic::default();
            topic.name = topic_name(name);
            topic.partitions = partitions;
            request.topics.push(topic);
        }
        let connection = group_coordinator.connection().await?;
        let max_version = self.protocol.max_request_version();
        let version = connection.negotiated_version::<TxnOffsetCommitRequest>(max_version)?;
        let response = connection.send_version(version, &request).await?;
        let results = response.topics.iter().flat_map(|topic| &topic.partitions);
        check_partitions(results.map(|result| result.error_code), offsets.len())
    }

    /// Sends EndTxn to commit. Returns the producer ID and epoch for the next transaction.
    pub async fn commit(&self) -> Result<ProducerIdentity, Error> {
        let connection = self.coordinator.connection().await?;
        self.state().commit_sent();
        let result = self.end_txn(&connection, true).await;
        result.inspect_err(|error| self.state().commit_attempt_failed(error))
    }

    /// Sends EndTxn to abort. Returns the producer ID and epoch for the next transaction.
    pub async fn abort(&self) -> Result<ProducerIdentity, Error> {
        let connection = self.coordinator.connection().await?;
        match self.end_txn(&connection, false).await {
            // Protocol V1 rejects the abort if no partition was added after all.
            Err(error)
                if self.protocol == TransactionProtocol::V1
                    && error.code() == Some(ErrorCode::InvalidTxnState) =>
            {
                Ok(self.identity())
            }
            result => result,
        }
    }

    async fn end_txn(
        &self,
        connection: &Connection,
        is_commit: bool,
    ) -> Result<ProducerIdentity, Error> {
        let identity = self.identity();
        let mut request = EndTxnRequest::default();
        request.transactional_id = transactional_id(self.coordinator.key());
        request.producer_id = ProducerId(identity.producer_id);
        request.producer_epoch = identity.epoch;
        request.committed = is_commit;
        let max_version = self.protocol.max_request_version();
        let version = connection.negotiated_version::<EndTxnRequest>(max_version)?;
        let response = connection.send_version(version, &request).await?;
        Error::check(response.error_code, None)?;
        // Only protocol V2 returns an epoch, and a new producer ID once the epochs are exhausted.
        Ok(match response.producer_id.0 {
            ..0 => identity,
            producer_id => ProducerIdentity {
                producer_id,
                epoch: response.producer_epoch,
            },
        })
    }
}

/// Gets a new epoch for a transactional ID. Without `current`, this fences the ID's previous
/// producer. With it, the request fails if this producer has itself been fenced (KIP-360).
pub async fn init_producer_id(
    connection: &Connection,
    id: &str,
    transaction_timeout: Duration,
    current: Option<ProducerIdentity>,
) -> Result<ProducerIdentity, Error> {
    let mut request = InitProducerIdRequest::default();
    request.transactional_id = Some(transactional_id(id));
    request.transaction_timeout_ms = millis(transaction_timeout);
    request.producer_id = ProducerId(current.map_or(-1, |current| current.producer_id));
    request.producer_epoch = current.map_or(-1, |current| current.epoch);
    let response = connection.send(&request).await?;
    Error::check(response.error_code, None)?;
    Ok(ProducerIdentity {
        producer_id: response.producer_id.0,
        epoch: response.producer_epoch,
    })
}

/// Reduces the error codes of a response's partitions to the most significant one.
fn check_partitions(codes: impl Iterator<Item = i16>, expected: usize) -> Result<(), Error> {
    let codes: Vec<ErrorCode> = codes.map(ErrorCode::from).collect();
    let significance = |code: &ErrorCode| match code {
        ErrorCode::None => 0,
        ErrorCode::OperationNotAttempted => 1,
        code if code.is_retriable() => 2,
        _ => 3,
    };
    match codes.iter().copied().max_by_key(significance) {
        Some(code) if code != ErrorCode::None => Err(Error::from_code(code, None)),
        _ if codes.len() == expected => Ok(()),
        _ => Err(Error::Records(format!(
            "the coordinator's response has results for {} partitions instead of {expected}",
            codes.len()
        ))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn most_significant_partition_error_is_reported() {
        use ErrorCode::{OperationNotAttempted, TopicAuthorizationFailed, UnknownTopicOrPartition};
        let check = |codes: &[ErrorCode]| {
            check_partitions(codes.iter().map(|code| code.code()), 2).map_err(|error| error.code())
        };
        assert_eq!(check(&[ErrorCode::None, ErrorCode::None]), Ok(()));
        assert_eq!(check(&[ErrorCode::None]), Err(None));
        assert_eq!(
            check(&[UnknownTopicOrPartition, OperationNotAttempted]),
            Err(Some(UnknownTopicOrPartition))
        );
        assert_eq!(
            check(&[TopicAuthorizationFailed, UnknownTopicOrPartition]),
            Err(Some(TopicAuthorizationFailed))
        );
    }
}
