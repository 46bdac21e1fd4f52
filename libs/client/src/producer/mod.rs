//! A Kafka producer. Records are batched per partition, compressed, sent to the leaders and retried
//! in order.
//!
//! - [`ProducerConfig`]: settings, named as in Kafka's producer.
//! - [`partitioner`]: chooses a record's partition.
//! - `queue`: a pure state machine for one partition's batches, which decides what can be sent and
//!   how to handle each response.
//! - `sender`: the task that sends ready batches.
//! - `transaction`: [`TransactionalProducer`], which adds transactions on top of [`Producer`].
//!
//! **Invariant:** with idempotence, a partition's records are written in the order in which they
//! were sent, and retries do not duplicate them (KIP-98, KIP-360). Without it, retries preserve the
//! order only if `max_in_flight` is 1.

mod config;
pub mod partitioner;
mod queue;
mod sender;
#[cfg(test)]
mod tests;
mod transaction;

pub use config::{Acks, ProducerConfig};
pub use queue::ProducerIdentity;
pub(crate) use transaction::init_producer_id;
pub use transaction::{TransactionError, TransactionProtocol, TransactionalProducer};

use crate::client::TopicSelection;
use crate::{Client, Error, Metadata, TopicPartition};
use bytes::Bytes;
use foldhash::HashMap;
use millrace_process::clock::now_ms;
use millrace_wire::record::{Headers, Record};
use parking_lot::Mutex;
use partitioner::StickyPartitioner;
use queue::{PartitionQueue, PushResult};
use std::collections::BTreeSet;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};
use tokio::sync::Notify;
use tokio::task::{AbortHandle, JoinHandle};
use tracing::{debug, warn};
use transaction::TransactionManager;

/// The age of a topic's metadata from which a send waits for its refresh, as after an idle period.
/// Waiting at any age would throttle a producer with many topics or a low `metadata.max.age.ms`.
const REFRESH_WAIT_AGE: Duration = Duration::from_secs(300);

/// How long a send waits for that refresh before it uses the cached partitions.
const REFRESH_WAIT: Duration = Duration::from_millis(500);

/// A record to send. Without a timestamp, it gets the current time. A `value` of `None` is a
/// tombstone.
#[derive(Clone, Debug, Default)]
pub struct ProducerRecord {
    pub topic: Arc<str>,
    /// If `None`, the partition is chosen by key hash, or by the sticky partitioner without a key.
    pub partition: Option<i32>,
    pub timestamp_ms: Option<i64>,
    pub key: Option<Bytes>,
    pub value: Option<Bytes>,
    pub headers: Headers,
}

impl ProducerRecord {
    pub fn new(topic: impl Into<Arc<str>>, value: impl Into<Bytes>) -> ProducerRecord {
        ProducerRecord {
            topic: topic.into(),
            partition: None,
            timestamp_ms: None,
            key: None,
            value: Some(value.into()),
            headers: Headers::default(),
        }
    }

    pub fn with_key(mut self, key: impl Into<Bytes>) -> ProducerRecord {
        self.key = Some(key.into());
        self
    }
}

/// Where a record was written. The offset is -1 if the broker did not report it (with `acks=0`, or
/// for a duplicate of an old batch).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecordMetadata {
    pub partition: TopicPartition,
    pub offset: i64,
    /// The broker's timestamp, if the topic uses `LogAppendTime`.
    pub log_append_time_ms: Option<i64>,
}

/// The eventual result of a batch, shared by the deliveries of all its records.
#[derive(Debug)]
struct BatchOutcome {
    partition: TopicPartition,
    result: OnceLock<(Instant, Result<BatchAck, Error>)>,
    completed: Notify,
}

#[derive(Clone, Copy, Debug)]
struct BatchAck {
    base_offset: i64,
    log_append_time_ms: Option<i64>,
}

impl BatchOutcome {
    fn new(partition: TopicPartition) -> BatchOutcome {
        BatchOutcome {
            partition,
            result: OnceLock::new(),
            completed: Notify::new(),
        }
    }

    fn complete(&self, result: Result<BatchAck, Error>) {
        let _ = self.result.set((Instant::now(), result));
        self.completed.notify_waiters();
    }

    async fn wait(&self) -> &(Instant, Result<BatchAck, Error>) {
        // Fast path: for most records, the batch has already completed.
        if let Some(result) = self.result.get() {
            return result;
        }
        loop {
            let completed = self.completed.notified();
            if let Some(result) = self.result.get() {
                return result;
            }
            completed.await;
        }
    }
}

/// A handle with which to await the result of a sent record.
#[derive(Clone, Debug)]
pub struct Delivery {
    outcome: Arc<BatchOutcome>,
    index: u32,
}

impl Delivery {
    pub fn topic(&self) -> &str {
        &self.outcome.partition.topic
    }

    pub async fn wait(&self) -> Result<RecordMetadata, Error> {
        self.wait_timed().await.1
    }

    /// Like `wait`, but also returns the time at which the batch completed.
    pub async fn wait_timed(&self) -> (Instant, Result<RecordMetadata, Error>) {
        let (completed_at, result) = self.outcome.wait().await;
        let metadata = result.clone().map(|ack| RecordMetadata {
            partition: self.outcome.partition.clone(),
            offset: match ack.base_offset {
                base @ 0.. => base + i64::from(self.index),
                unknown => unknown,
            },
            log_append_time_ms: ack.log_append_time_ms,
        });
        (*completed_at, metadata)
    }
}

/// Sends records. Dropping the producer stops its task and fails all pending records.
/// [`Producer::close`] waits for them instead.
#[derive(Debug)]
pub struct Producer {
    shared: Arc<Shared>,
    sender: JoinHandle<()>,
}

#[derive(Debug)]
struct Shared {
    client: Client,
    config: ProducerConfig,
    queues: Mutex<Queues>,
    /// `Some` for a transactional producer. Its state is locked after `queues`, never before.
    transactions: Option<Arc<TransactionManager>>,
    /// Wakes the sender when there may be something to send.
    wake_sender: Notify,
    /// Notified when buffer memory is freed or the producer fails.
    memory_freed: Notify,
}

#[derive(Debug, Default)]
struct Queues {
    partitions: HashMap<TopicPartition, PartitionQueue>,
    topics: HashMap<Arc<str>, TopicState>,
    /// The latest periodic metadata refresh. Only one runs at a time, so that refreshes do not
    /// accumulate while a broker is silent.
    periodic_refresh: Option<AbortHandle>,
    /// Topics whose metadata the sender must refresh, because a batch has failed without a retry.
    stale_topics: BTreeSet<Arc<str>>,
    buffered_bytes: usize,
    /// The number of flushes in progress. While it is nonzero, `linger.ms` is ignored.
    flushing: usize,
    /// An unrecoverable error that fails all later sends.
    fatal_error: Option<Error>,
    closed: bool,
}

impl Producer {
    /// Creates a producer and spawns its sender task. Must be called within a Tokio runtime.
    pub fn new(client: Client, config: ProducerConfig) -> Result<Producer, Error> {
        config.validate()?;
        if let Some(id) = &config.transactional_id {
            return Err(Error::Invalid(format!(
                "transactional.id={id}: this producer does not use transactions; remove the setting"
            )));
        }
        Ok(Producer::start(client, config, None))
    }

    fn start(
        client: Client,
        config: ProducerConfig,
        transactions: Option<Arc<TransactionManager>>,
    ) -> Producer {
        let shared = Arc::new(Shared {
            client,
            config,
            queues: Mutex::default(),
            transactions,
            wake_sender: Notify::new(),
            memory_freed: Notify::new(),
        });
        let sender = tokio::spawn(sender::run(Arc::clone(&shared)));
        Producer { shared, sender }
    }

    pub fn config(&self) -> &ProducerConfig {
        &self.shared.config
    }

    /// Queues a record. Waits up to `max.block.ms` for topic metadata and buffer memory.
    pub async fn send(&self, mut record: ProducerRecord) -> Result<Delivery, Error> {
        let config = &self.shared.config;
        let size_bytes = queue::record_bytes(&record);
        if size_bytes > config.max_request_bytes {
            return Err(Error::from_code(
                millrace_wire::ErrorCode::MessageTooLarge,
                Some(&format!(
                    "the serialized record is {size_bytes} bytes, which exceeds \
                     max.request.size={}",
                    config.max_request_bytes
                )),
            ));
        }

        let mut now = Instant::now();
        let deadline = tokio::time::Instant::from(now + config.max_block);
        if let Some(refresh) = self.refresh_if_old(&record.topic, now) {
            let _ = tokio::time::timeout(REFRESH_WAIT.min(config.max_block), refresh).await;
            now = Instant::now();
        }
        let partitions = match self.cached_partitions(&record.topic, record.partition) {
            Some(partitions) => partitions,
            None => {
                // Boxed so that this rare path does not enlarge the future of every send.
                let fetched =
                    Box::pin(self.wait_for_partitions(&record.topic, record.partition, deadline))
                        .await;
                now = Instant::now();
                fetched?
            }
        };

        loop {
            let memory_freed = self.shared.memory_freed.notified();
            let pushed = self.try_push(
                &mut self.shared.queues.lock(),
                &mut record,
                &partitions,
                size_bytes,
                now,
            )?;
            if let Some(delivery) = pushed {
                return Ok(delivery);
            }

            let waited = tokio::time::timeout_at(deadline, memory_freed).await;
            waited.map_err(|_| Error::TimedOut {
                operation: "allocating memory for a record".to_owned(),
                after: config.max_block,
            })?;
            // The response that freed memory also freed an in-flight slot, so let the sender run
            // first.
            tokio::task::yield_now().await;
            now = Instant::now();
        }
    }

    /// Queues several records in order. `deliveries` receives a handle for each queued record, even
    /// if a later one fails. Consecutive records for the same topic share one lock acquisition,
    /// clock read and metadata lookup.
    pub async fn send_all(
        &self,
        records: Vec<ProducerRecord>,
        deliveries: &mut Vec<Delivery>,
    ) -> Result<(), Error> {
        let mut records = records.into_iter().peekable();
        while let Some(first) = records.next() {
            let topic = Arc::clone(&first.topic);
            deliveries.push(self.send(first).await?);
            let Some(partitions) = self.cached_partitions(&topic, None) else {
                continue;
            };
            let now = Instant::now();
            let now_ms = now_ms();
            let mut queues = self.shared.queues.lock();
            // If a record cannot be queued here, `send` will wait for it or report the error.
            while let Some(record) = records.peek_mut()
                && record.topic == topic
                && record.partition.is_none()
                && let size_bytes = queue::record_bytes(record)
                && size_bytes <= self.shared.config.max_request_bytes
            {
                record.timestamp_ms.get_or_insert(now_ms);
                match self.try_push(&mut queues, record, &partitions, size_bytes, now) {
                    Ok(Some(delivery)) => deliveries.push(delivery),
                    Ok(None) | Err(_) => break,
                }
                records.next();
            }
        }
        Ok(())
    }

    /// Moves the record's contents into a batch. Returns `None` and leaves the record unchanged if
    /// the buffer is full.
    fn try_push(
        &self,
        queues: &mut Queues,
        record: &mut ProducerRecord,
        partitions: &TopicPartitions,
        size_bytes: usize,
        now: Instant,
    ) -> Result<Option<Delivery>, Error> {
        let config = &self.shared.config;
        if let Some(fatal_error) = &queues.fatal_error {
            return Err(fatal_error.clone());
        }
        if queues.closed {
            return Err(Error::Closed);
        }
        if queues.buffered_bytes > 0 && queues.buffered_bytes + size_bytes > config.buffer_bytes {
            return Ok(None);
        }

        let partition = match (record.partition, &record.key) {
            (Some(partition), _) => partition,
            (None, Some(key)) => partitioner::partition_for_key(key, partitions.count),
            (None, None) => {
                let topic = queues.topics.entry(Arc::clone(&record.topic)).or_default();
                let sticky = &mut topic.sticky;
                sticky.next(
                    &partitions.available,
                    partitions.count,
                    size_bytes,
                    config.batch_bytes,
                )
            }
        };

        let timestamp_ms = record.timestamp_ms.unwrap_or_else(now_ms);
        let entry = Record {
            key: record.key.take(),
            value: record.value.take(),
            headers: std::mem::take(&mut record.headers),
            ..Record::default()
        };
        queues.buffered_bytes += size_bytes;
        let partition = TopicPartition::new(Arc::clone(&record.topic), partition);
        let queue = match queues.partitions.get_mut(&partition) {
            Some(queue) => queue,
            None => {
                let queue = PartitionQueue::new(partition.clone(), config.max_in_flight);
                queues.partitions.entry(partition).or_insert(queue)
            }
        };

        let PushResult {
            outcome,
            index,
            wake,
        } = queue.push(timestamp_ms, entry, size_bytes, config.batch_bytes, now);
        if wake {
            self.shared.wake_sender.notify_one();
        }
        Ok(Some(Delivery { outcome, index }))
    }

    /// Starts a refresh of a topic's metadata once in every `metadata.max.age.ms`. No error tells a
    /// producer about added partitions, although they change the partition of most keys. Returns
    /// the refresh if the caller should wait for it.
    fn refresh_if_old(&self, topic: &Arc<str>, now: Instant) -> Option<JoinHandle<()>> {
        let config = self.shared.client.config();
        let max_age = config.metadata_max_age.max(config.retry_backoff);
        let queues = &mut *self.shared.queues.lock();
        let refreshed_at = queues.topics.get_mut(topic)?.refreshed_at.as_mut()?;
        let age = now.saturating_duration_since(*refreshed_at);
        if age < max_age
            || !queues
                .periodic_refresh
                .as_ref()
                .is_none_or(AbortHandle::is_finished)
        {
            return None;
        }
        *refreshed_at = now;
        let client = self.shared.client.clone();
        let topic = Arc::clone(topic);
        let refresh = tokio::spawn(async move {
            if let Err(error) = client
                .refresh(TopicSelection::Named(&[&topic]), false)
                .await
            {
                debug!(%error, "cannot refresh metadata");
            }
        });
        queues.periodic_refresh = Some(refresh.abort_handle());
        (age >= REFRESH_WAIT_AGE).then_some(refresh)
    }

    /// Returns a topic's cached partitions, provided that it has any and that they include
    /// `partition`.
    fn cached_partitions(
        &self,
        topic: &Arc<str>,
        partition: Option<i32>,
    ) -> Option<Arc<TopicPartitions>> {
        let metadata = self.shared.client.metadata();
        let is_known = !metadata.topics.get(&**topic)?.partitions.is_empty()
            && partition.is_none_or(|id| metadata.partition(topic, id).is_some());
        is_known.then(|| self.shared.queues.lock().partitions_of(&metadata, topic))
    }

    async fn wait_for_partitions(
        &self,
        topic: &Arc<str>,
        partition: Option<i32>,
        deadline: tokio::time::Instant,
    ) -> Result<Arc<TopicPartitions>, Error> {
        let client = &self.shared.client;
        let mut attempt = 0;
        loop {
            if let Some(partitions) = self.cached_partitions(topic, partition) {
                return Ok(partitions);
            }

            let wait = async {
                if attempt > 0 {
                    tokio::time::sleep(client.config().backoff(attempt)).await;
                }
                let may_create = self.shared.config.allow_auto_create;
                client
                    .refresh(TopicSelection::Named(&[topic]), may_create)
                    .await
            };
            let refreshed = tokio::time::timeout_at(deadline, wait).await;
            let error = match refreshed {
                Err(_) => {
                    return Err(Error::TimedOut {
                        operation: format!("waiting for metadata of topic {topic}"),
                        after: self.shared.config.max_block,
                    });
                }
                Ok(Ok(_)) => client.last_topic_error(topic),
                Ok(Err(error)) => Some(error),
            };

            if let Some(error) = error {
                if !error.is_retriable() {
                    return Err(error);
                }
                client.prepare_retry(&error);
                if attempt == 0 {
                    let code = error
                        .code()
                        .map_or_else(|| error.to_string(), |code| code.to_string());
                    warn!("metadata for topic {topic} is not available yet ({code}); retrying");
                }
            }
            attempt += 1;
        }
    }

    /// Waits until all previously sent records have succeeded or failed.
    pub async fn flush(&self) {
        let outcomes: Vec<Arc<BatchOutcome>> = {
            let mut queues = self.shared.queues.lock();
            queues.flushing += 1;
            queues
                .partitions
                .values()
                .flat_map(PartitionQueue::outcomes)
                .collect()
        };
        let _flushing = FlushGuard(&self.shared);
        self.shared.wake_sender.notify_one();
        for outcome in outcomes {
            outcome.wait().await;
        }
    }

    /// Flushes and stops the producer. Failures are reported through each record's [`Delivery`].
    pub async fn close(mut self) {
        self.flush().await;
        self.shared.queues.lock().closed = true;
        self.shared.wake_sender.notify_one();
        let _ = (&mut self.sender).await;
    }
}

/// Ends a flush, even if its future is dropped.
struct FlushGuard<'a>(&'a Shared);

impl Drop for FlushGuard<'_> {
    fn drop(&mut self) {
        self.0.queues.lock().flushing -= 1;
    }
}

impl Drop for Producer {
    fn drop(&mut self) {
        self.sender.abort();
        let mut queues = self.shared.queues.lock();
        queues.closed = true;
        for queue in queues.partitions.values_mut() {
            queue.fail_all(&Error::Closed);
        }
    }
}

#[derive(Debug, Default)]
struct TopicState {
    sticky: StickyPartitioner,
    /// When the metadata was first used, or when its last periodic refresh started.
    refreshed_at: Option<Instant>,
    /// Cached with the metadata from which it was derived. Every record needs it, so it is rebuilt
    /// only when the metadata changes.
    partitions: Option<(Arc<Metadata>, Arc<TopicPartitions>)>,
}

/// The information about a topic that the partitioner needs.
#[derive(Debug)]
struct TopicPartitions {
    count: i32,
    /// The partitions that have a leader.
    available: Vec<i32>,
}

impl Queues {
    fn partitions_of(
        &mut self,
        metadata: &Arc<Metadata>,
        topic: &Arc<str>,
    ) -> Arc<TopicPartitions> {
        let state = self.topics.entry(Arc::clone(topic)).or_default();
        if let Some((cached_metadata, partitions)) = &state.partitions
            && Arc::ptr_eq(cached_metadata, metadata)
        {
            return Arc::clone(partitions);
        }
        let all = metadata
            .topics
            .get(&**topic)
            .map_or(&[][..], |topic| &topic.partitions);
        let available = all.iter().filter(|partition| partition.leader.is_some());
        let partitions = Arc::new(TopicPartitions {
            count: i32::try_from(all.len()).unwrap_or(i32::MAX),
            available: available.map(|partition| partition.id).collect(),
        });
        state.refreshed_at.get_or_insert_with(Instant::now);
        state.partitions = Some((Arc::clone(metadata), Arc::clone(&partitions)));
        partitions
    }
}
