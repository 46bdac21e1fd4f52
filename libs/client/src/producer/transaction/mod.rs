//! A transactional producer (KIP-98): the records and consumed offsets of a transaction become
//! visible to `read_committed` consumers together or not at all.
//!
//! - `state`: the state machine, which decides what is allowed and what an error means.
//! - `manager`: the requests to the transaction coordinator and the group coordinator.
//! - `error`: [`TransactionError`].

mod error;
mod manager;
mod state;
#[cfg(test)]
mod tests;

pub(super) use error::ErrorSource;
pub use error::TransactionError;
pub(super) use manager::TransactionManager;
pub(crate) use manager::init_producer_id;

use super::{Delivery, Producer, ProducerConfig, ProducerIdentity, ProducerRecord};
use crate::admin::CommittedOffset;
use crate::consumer::GroupMetadata;
use crate::coordinator::{CoordinatorConnection, CoordinatorType};
use crate::{Client, Error, TopicPartition, Versions};
use state::AbortRequest;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The version of Kafka's transaction protocol, which the cluster's `transaction.version` selects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TransactionProtocol {
    /// The producer adds each partition to the transaction, and a commit keeps the epoch.
    V1,
    /// Brokers add the partitions, and every commit or abort bumps the epoch (KIP-890).
    V2,
}

impl TransactionProtocol {
    fn of_cluster(versions: &Versions) -> TransactionProtocol {
        match versions.features.get("transaction.version") {
            Some(2..) => TransactionProtocol::V2,
            _ => TransactionProtocol::V1,
        }
    }

    /// Returns the version of EndTxn and TxnOffsetCommit that selects this protocol.
    fn max_request_version(self) -> i16 {
        match self {
            TransactionProtocol::V1 => 4,
            TransactionProtocol::V2 => 5,
        }
    }
}

/// Writes records and consumed offsets in transactions, one transaction at a time.
///
/// Call `begin`, then `send` and `send_offsets`, then `commit` or `abort`. Each
/// [`TransactionError`] says what to do next. Every future can be dropped safely: an interrupted
/// `commit` or `abort` must be called again, and an interrupted `send_offsets` requires an abort.
///
/// Do not share the [`Client`] with a consumer, because Produce requests would wait behind its
/// long-polling fetches.
#[derive(Debug)]
pub struct TransactionalProducer {
    producer: Producer,
    manager: Arc<TransactionManager>,
    /// The connection for the group whose offsets were sent last.
    group_coordinator: Option<CoordinatorConnection>,
}

impl TransactionalProducer {
    /// Takes over `transactional.id`: fences its previous producer, and waits for up to
    /// `max.block.ms` until that producer's last transaction is complete.
    ///
    /// The producer keeps the protocol that the cluster's `transaction.version` selects now.
    pub async fn init(
        client: Client,
        config: ProducerConfig,
    ) -> Result<TransactionalProducer, Error> {
        config.validate()?;
        let Some(id) = config.transactional_id.as_deref() else {
            return Err(Error::Invalid(
                "a transactional producer requires transactional.id".to_owned(),
            ));
        };
        let coordinator =
            CoordinatorConnection::new(client.clone(), CoordinatorType::Transaction, id.to_owned());
        let attempt = || async {
            let connection = coordinator.connection().await?;
            let identity =
                init_producer_id(&connection, id, config.transaction_timeout, None).await?;
            Ok((
                TransactionProtocol::of_cluster(connection.versions()),
                identity,
            ))
        };
        let (protocol, identity) = coordinator
            .retry("InitProducerId", config.max_block, attempt)
            .await?;
        let manager = Arc::new(TransactionManager::new(coordinator, protocol, identity));
        Ok(TransactionalProducer {
            producer: Producer::start(client, config, Some(Arc::clone(&manager))),
            manager,
            group_coordinator: None,
        })
    }

    pub fn config(&self) -> &ProducerConfig {
        self.producer.config()
    }

    pub fn protocol(&self) -> TransactionProtocol {
        self.manager.protocol
    }

    /// Returns the producer ID and epoch of the open or next transaction.
    pub fn identity(&self) -> ProducerIdentity {
        self.manager.identity()
    }

    /// Opens a transaction. Its timeout starts with the first record or offset.
    pub fn begin(&mut self) -> Result<(), TransactionError> {
        self.manager.state().begin()
    }

    /// Queues a record, as [`Producer::send`] does. The delivery need not be awaited, because the
    /// commit fails if any record does.
    pub async fn send(&self, record: ProducerRecord) -> Result<Delivery, TransactionError> {
        self.manager.state().check_open()?;
        let sent = self.producer.send(record).await;
        sent.map_err(|error| self.fail(ErrorSource::Produce, error))
    }

    /// Queues several records, as [`Producer::send_all`] does.
    pub async fn send_all(
        &self,
        records: Vec<ProducerRecord>,
        deliveries: &mut Vec<Delivery>,
    ) -> Result<(), TransactionError> {
        self.manager.state().check_open()?;
        let sent = self.producer.send_all(records, deliveries).await;
        sent.map_err(|error| self.fail(ErrorSource::Produce, error))
    }

    /// Waits until all records sent so far are written, or fails if one of them cannot be.
    pub async fn flush(&self) -> Result<(), TransactionError> {
        self.producer.flush().await;
        self.manager.state().check_open()
    }

    /// Adds a group's offsets to the transaction. The consumer must not commit offsets itself.
    pub async fn send_offsets(
        &mut self,
        offsets: &BTreeMap<TopicPartition, CommittedOffset>,
        group: &GroupMetadata,
    ) -> Result<(), TransactionError> {
        if offsets.is_empty() {
            return self.manager.state().check_open();
        }
        self.manager.state().start_offsets()?;
        let sent = self.commit_offsets(offsets, group).await;
        sent.map_err(|error| self.fail(ErrorSource::Coordinator, error))?;
        self.manager.state().offsets_confirmed();
        Ok(())
    }

    async fn commit_offsets(
        &mut self,
        offsets: &BTreeMap<TopicPartition, CommittedOffset>,
        group: &GroupMetadata,
    ) -> Result<(), Error> {
        let manager = &self.manager;
        let limit = self.config().max_block;
        if manager.protocol == TransactionProtocol::V1 {
            let attempt = || manager.add_offsets(&group.group);
            manager
                .coordinator
                .retry("AddOffsetsToTxn", limit, attempt)
                .await?;
        }
        self.group_coordinator
            .take_if(|coordinator| coordinator.key() != group.group);
        let coordinator = &*self.group_coordinator.get_or_insert_with(|| {
            let client = self.producer.shared.client.clone();
            CoordinatorConnection::new(client, CoordinatorType::Group, group.group.clone())
        });
        let attempt = || manager.commit_offsets(coordinator, group, offsets);
        coordinator.retry("TxnOffsetCommit", limit, attempt).await
    }

    /// Flushes and commits the transaction. On success the commit is durable, although consumers
    /// may see it slightly later.
    ///
    /// An empty transaction sends no request, and so succeeds even if the producer is fenced.
    pub async fn commit(&mut self) -> Result<(), TransactionError> {
        self.producer.flush().await;
        let manager = &self.manager;
        let limit = self.config().max_block;
        let is_started = manager.state().start_commit()?;
        let committed = if is_started {
            manager
                .coordinator
                .retry("EndTxn", limit, || manager.commit())
                .await
        } else {
            Ok(self.identity())
        };
        let identity = committed.map_err(|error| manager.state().commit_failed(error))?;
        self.complete(identity);
        Ok(())
    }

    /// Discards the queued records, waits for those in flight, and aborts the transaction.
    pub async fn abort(&mut self) -> Result<(), TransactionError> {
        self.manager.state().start_abort()?;
        self.producer.flush().await;
        let request = self.manager.state().next_abort_request()?;
        let aborted = match request {
            Some(request) => self.abort_on_coordinator(request).await,
            None => Ok(self.identity()),
        };
        let identity = aborted.map_err(|error| self.manager.state().abort_failed(error))?;
        self.complete(identity);
        Ok(())
    }

    /// Returns the new producer ID and epoch.
    async fn abort_on_coordinator(&self, first: AbortRequest) -> Result<ProducerIdentity, Error> {
        let manager = &self.manager;
        let config = self.config();
        let current = self.identity();
        let coordinator = &manager.coordinator;
        if first == AbortRequest::EndTxn {
            let next = coordinator
                .retry("EndTxn", config.max_block, || manager.abort())
                .await?;
            if next != current {
                return Ok(next);
            }
            manager.state().aborted_in_same_epoch();
        }
        let attempt = || async {
            let connection = coordinator.connection().await?;
            let timeout = config.transaction_timeout;
            init_producer_id(&connection, coordinator.key(), timeout, Some(current)).await
        };
        coordinator
            .retry("InitProducerId", config.max_block, attempt)
            .await
    }

    /// Aborts the open transaction, if any, and stops the producer. Dropping the producer instead
    /// leaves the transaction open until it times out or the transactional ID is taken over.
    pub async fn close(mut self) -> Result<(), TransactionError> {
        let is_idle = self.manager.state().is_idle();
        if !is_idle {
            self.abort().await?;
        }
        self.producer.close().await;
        Ok(())
    }

    fn fail(&self, source: ErrorSource, error: Error) -> TransactionError {
        let failure = self.manager.state().fail(source, error);
        // The sender discards the queued batches.
        self.producer.shared.wake_sender.notify_one();
        failure
    }

    fn complete(&self, identity: ProducerIdentity) {
        if identity != self.identity() {
            // Sequences restart at 0 in each epoch. The queues hold no batches at this point.
            self.producer.shared.queues.lock().partitions.clear();
        }
        self.manager.state().complete(identity);
    }
}
