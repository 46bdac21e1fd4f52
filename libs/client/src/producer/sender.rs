//! The sender task, which collects ready batches, and one task per broker, which encodes them and
//! sends them in order.
//!
//! Each time it wakes, the sender scans all queues, expires old batches, and takes at most one
//! ready batch from each partition, grouped by leader. If a producer ID is missing, or partitions
//! must be added to the transaction, it does that first. Each response is awaited in its own task,
//! so a broker can have up to `max_in_flight` requests outstanding.

use super::queue::{
    Completion, OutgoingBatch, PartitionQueue, Payload, ProducerIdentity, Readiness, RetryLimits,
};
use super::transaction::{ErrorSource, TransactionManager, TransactionProtocol};
use super::{Acks, BatchAck, Queues, Shared};
use crate::client::{TopicSelection, topic_name, transactional_id};
use crate::connection::{PendingResponse, PendingWrite};
use crate::wire::messages::produce_request::{PartitionProduceData, TopicProduceData};
use crate::wire::messages::{InitProducerIdRequest, ProduceRequest, ProduceResponse, ProducerId};
use crate::{Error, TopicPartition};
use bytes::Bytes;
use foldhash::{HashMap, HashMapExt};
use millrace_wire::ErrorCode;
use millrace_wire::batch::Batch;
use millrace_wire::builder::{BatchBuilder, BatchSettings};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::mpsc;
use tokio::time::sleep_until;
use tracing::{debug, warn};

/// The last version that identifies topics by name. Later versions use topic IDs, which change when
/// a topic is deleted and recreated.
const MAX_PRODUCE_VERSION: i16 = 12;

/// From version 12, a transactional Produce request selects transaction protocol V2 (KIP-890).
const MAX_V1_PRODUCE_VERSION: i16 = 11;

/// How long the sender sleeps when no timer is pending.
const IDLE_WAKEUP_INTERVAL: Duration = Duration::from_secs(3600);

/// The decompression limit when re-encoding one of our own batches for a new producer epoch. It is
/// generous because this producer built the batch.
const MAX_REENCODE_BYTES: usize = 1 << 30;

/// The batches for one Produce request.
struct ProduceJob {
    batches: Vec<(TopicPartition, OutgoingBatch)>,
}

/// The work that the sender found in one scan of the queues.
#[derive(Default)]
struct SendPlan {
    jobs: BTreeMap<i32, ProduceJob>,
    /// Topics that have a ready partition with no known leader, or a stale leader.
    topics_to_refresh: BTreeSet<Arc<str>>,
    needs_producer_id: bool,
    /// Partitions that must be added to the transaction before any batch is sent.
    partitions_to_add: Vec<TopicPartition>,
    wakes_at: Option<Instant>,
    is_done: bool,
}

struct Sender {
    shared: Arc<Shared>,
    identity: Option<ProducerIdentity>,
    brokers: HashMap<i32, mpsc::Sender<ProduceJob>>,
    /// The number of in-flight requests per broker.
    in_flight: Arc<parking_lot::Mutex<HashMap<i32, usize>>>,
    refresh_at: Instant,
    /// The number of consecutive failed attempts to add partitions to the transaction.
    add_failures: u32,
}

pub(super) async fn run(shared: Arc<Shared>) {
    let mut sender = Sender {
        shared,
        identity: None,
        brokers: HashMap::new(),
        in_flight: Arc::default(),
        refresh_at: Instant::now(),
        add_failures: 0,
    };
    loop {
        let plan = sender.plan();
        if plan.is_done {
            return;
        }
        if plan.needs_producer_id {
            sender.init_producer_id().await;
            continue;
        }
        if !plan.partitions_to_add.is_empty() {
            sender.add_partitions(plan.partitions_to_add).await;
            continue;
        }
        for (broker, job) in plan.jobs {
            sender.dispatch(broker, job).await;
        }
        let mut wakes_at = plan.wakes_at;
        if !plan.topics_to_refresh.is_empty() {
            wakes_at = Some(
                sender
                    .refresh(plan.topics_to_refresh)
                    .min(wakes_at.unwrap_or_else(idle_deadline)),
            );
        }
        tokio::select! {
            () = sender.shared.wake_sender.notified() => {}
            () = sleep_until(wakes_at.unwrap_or_else(idle_deadline).into()) => {}
        }
    }
}

fn idle_deadline() -> Instant {
    Instant::now() + IDLE_WAKEUP_INTERVAL
}

impl Shared {
    fn retry_limits(&self) -> RetryLimits {
        RetryLimits {
            retries: self.config.retries,
            delivery_timeout: self.config.delivery_timeout,
            may_bump_epoch: self.transactions.is_none(),
        }
    }

    /// Fails a topic's queued batches, which would otherwise wait for a leader until they expire.
    fn reject_queued(&self, topic: &str, error: &Error) {
        let mut queues = self.queues.lock();
        let mut rejected = Completion::default();
        for (partition, queue) in &mut queues.partitions {
            if *partition.topic == *topic {
                rejected.merge(queue.reject_queued(error));
            }
        }
        self.apply_completion(&mut queues, &rejected);
    }

    /// Releases the buffer memory of completed batches and wakes senders that wait for it. A failed
    /// batch also fails its transaction. That happens before `queues` is unlocked, so a commit that
    /// has flushed the batch cannot miss the failure.
    fn apply_completion(&self, queues: &mut Queues, completion: &Completion) {
        if let (Some(transactions), Some(error)) = (&self.transactions, &completion.failure) {
            transactions
                .state()
                .fail(ErrorSource::Produce, error.clone());
        }
        queues.buffered_bytes = queues.buffered_bytes.saturating_sub(completion.freed_bytes);
        if completion.freed_bytes > 0 {
            self.memory_freed.notify_waiters();
        }
    }
}

impl Sender {
    fn plan(&mut self) -> SendPlan {
        let now = Instant::now();
        let shared = Arc::clone(&self.shared);
        let metadata = shared.client.metadata();
        let config = &shared.config;
        let retry_limits = shared.retry_limits();
        let mut plan = SendPlan::default();
        let mut queues = shared.queues.lock();
        plan.topics_to_refresh.clone_from(&queues.stale_topics);
        let is_flushing = queues.flushing > 0 || queues.closed;

        // Expire overdue batches, and find the partitions that are ready to send.
        let mut ready: Vec<(Instant, TopicPartition)> = Vec::new();
        let mut expired = Completion::default();
        for (partition, queue) in &mut queues.partitions {
            expired.merge(queue.expire(now, retry_limits));
            match queue.readiness(now, config.linger, is_flushing) {
                Readiness::Ready { since } => ready.push((since, partition.clone())),
                Readiness::At(at) => wake_no_later_than(&mut plan.wakes_at, at),
                Readiness::NotReady => {}
            }
            if let Some(at) = queue.expires_at(retry_limits) {
                wake_no_later_than(&mut plan.wakes_at, at);
            }
        }
        shared.apply_completion(&mut queues, &expired);

        if let Some(transactions) = &shared.transactions
            && !self.plan_transaction(transactions, &mut queues, &mut plan)
        {
            ready.clear();
        }
        if queues.closed && queues.partitions.values().all(PartitionQueue::is_empty) {
            plan.is_done = true;
            return plan;
        }

        if config.idempotence && shared.transactions.is_none() && !ready.is_empty() {
            let is_exhausted = self.identity.is_some_and(|identity| {
                queues
                    .partitions
                    .values()
                    .any(|queue| queue.is_epoch_exhausted(identity))
            });
            if is_exhausted {
                self.identity = None;
            }
            if self.identity.is_none() {
                plan.needs_producer_id = true;
                return plan;
            }
        }

        // Oldest first, so that no partition starves when requests are full.
        ready.sort_by_key(|(since, _)| *since);
        let mut in_flight = self.in_flight.lock();
        let mut request_bytes: HashMap<i32, usize> = HashMap::new();
        for (_, partition) in ready {
            let Some(leader) = metadata.leader(&partition.topic, partition.partition) else {
                plan.topics_to_refresh.insert(Arc::clone(&partition.topic));
                continue;
            };
            if *in_flight.entry(leader).or_default() >= config.max_in_flight {
                continue;
            }
            let bytes = request_bytes.entry(leader).or_default();
            let Some(queue) = queues.partitions.get_mut(&partition) else {
                continue;
            };
            if *bytes > 0 && *bytes + config.batch_bytes > config.max_request_bytes {
                continue;
            }
            if let Some(outgoing) = queue.take(self.identity) {
                *bytes += outgoing.size_bytes;
                let job = plan.jobs.entry(leader).or_insert_with(|| ProduceJob {
                    batches: Vec::new(),
                });
                job.batches.push((partition, outgoing));
            }
        }

        for &leader in plan.jobs.keys() {
            *in_flight.entry(leader).or_default() += 1;
        }
        if !plan.jobs.is_empty() {
            // A partition may have another batch ready.
            shared.wake_sender.notify_one();
        }
        plan
    }

    /// Applies the state of the transaction to the queues. Returns whether batches may be sent.
    fn plan_transaction(
        &mut self,
        transactions: &TransactionManager,
        queues: &mut Queues,
        plan: &mut SendPlan,
    ) -> bool {
        let mut state = transactions.state();
        if !state.accepts_batches() {
            drop(state);
            let mut discarded = Completion::default();
            for queue in queues.partitions.values_mut() {
                discarded.merge(queue.discard_queued());
            }
            self.shared.apply_completion(queues, &discarded);
            return false;
        }
        self.identity = Some(state.identity());
        for (partition, queue) in &queues.partitions {
            if !queue.is_empty() && !state.use_partition(partition) {
                plan.partitions_to_add.push(partition.clone());
            }
        }
        plan.partitions_to_add.is_empty()
    }

    /// Sends one AddPartitionsToTxn request. After a retriable error the next iteration repeats it,
    /// until the records' delivery timeout expires.
    ///
    /// The partitions' batches stay queued meanwhile, and both commit and abort wait for them. The
    /// response therefore always belongs to the current transaction.
    async fn add_partitions(&mut self, partitions: Vec<TopicPartition>) {
        let Some(transactions) = &self.shared.transactions else {
            return;
        };
        let failures = std::mem::take(&mut self.add_failures);
        match transactions.add_partitions(&partitions).await {
            Ok(()) => transactions.state().partitions_added(partitions),
            Err(error) if error.is_retriable() => {
                debug!(%error, "cannot add partitions to the transaction; retrying");
                transactions.coordinator.back_off(&error, failures).await;
                self.add_failures = failures + 1;
            }
            Err(error) => {
                transactions.state().fail(ErrorSource::Coordinator, error);
            }
        }
    }

    async fn init_producer_id(&mut self) {
        let mut request = InitProducerIdRequest::default();
        // The struct defaults to an empty string, which is not the same as null.
        request.transactional_id = None;
        request.transaction_timeout_ms = i32::MAX;
        request.producer_id = ProducerId(-1);
        request.producer_epoch = -1;
        let result = self.request_producer_id(&request).await;
        match result {
            Ok(identity) => self.identity = Some(identity),
            // The next iteration retries, until the records' delivery timeout expires.
            Err(error) if error.is_retriable() => {
                match error.code() {
                    Some(_) => debug!(%error, "producer ID is not available yet"),
                    None => warn!("cannot get a producer ID: {error}; retrying"),
                }
                self.shared.client.prepare_retry(&error);
                tokio::time::sleep(self.shared.client.config().backoff(0)).await;
            }
            Err(error) => {
                let mut queues = self.shared.queues.lock();
                for queue in queues.partitions.values_mut() {
                    queue.fail_all(&error);
                }
                queues.buffered_bytes = 0;
                queues.fatal_error = Some(error);
                self.shared.memory_freed.notify_waiters();
            }
        }
    }

    async fn request_producer_id(
        &self,
        request: &InitProducerIdRequest,
    ) -> Result<ProducerIdentity, Error> {
        let response = self.shared.client.any_broker().await?.send(request).await?;
        Error::check(response.error_code, None)?;
        Ok(ProducerIdentity {
            producer_id: response.producer_id.0,
            epoch: response.producer_epoch,
        })
    }

    /// Starts a background metadata refresh, at most once per retry backoff. Returns when to check
    /// again.
    fn refresh(&mut self, topics: BTreeSet<Arc<str>>) -> Instant {
        let now = Instant::now();
        if now < self.refresh_at {
            return self.refresh_at;
        }
        self.refresh_at = now + self.shared.client.config().retry_backoff;
        self.shared
            .queues
            .lock()
            .stale_topics
            .retain(|topic| !topics.contains(topic));

        // The broker that supplies the metadata may be the only one that knows no leader.
        let error = Error::from_code(ErrorCode::LeaderNotAvailable, None);
        self.shared.client.prepare_retry(&error);
        spawn_refresh(&self.shared, topics);
        self.refresh_at
    }

    async fn dispatch(&mut self, broker: i32, job: ProduceJob) {
        let shared = &self.shared;
        let sender = self.brokers.entry(broker).or_insert_with(|| {
            // The channel never fills up, because jobs are limited to `max_in_flight`.
            let (sender, jobs) = mpsc::channel(shared.config.max_in_flight);
            let broker_sender = BrokerSender {
                broker,
                shared: Arc::clone(shared),
                in_flight: Arc::clone(&self.in_flight),
            };
            tokio::spawn(broker_sender.run(jobs));
            sender
        });
        let _ = sender.send(job).await;
    }
}

fn wake_no_later_than(wakes_at: &mut Option<Instant>, at: Instant) {
    *wakes_at = Some(wakes_at.map_or(at, |earliest| earliest.min(at)));
}

fn spawn_refresh(shared: &Arc<Shared>, topics: BTreeSet<Arc<str>>) {
    let shared = Arc::clone(shared);
    tokio::spawn(async move {
        let names: Vec<&str> = topics.iter().map(|topic| topic.as_ref()).collect();
        let refreshed = shared
            .client
            .refresh(
                TopicSelection::Named(&names),
                shared.config.allow_auto_create,
            )
            .await;
        if let Err(error) = &refreshed {
            debug!(%error, "cannot refresh metadata");
        }
        for topic in names {
            let error = match &refreshed {
                Ok(_) => shared.client.last_topic_error(topic),
                Err(error) => Some(error.clone()),
            };
            if let Some(error) = error
                && (error.is_authentication_failure()
                    || error.code() == Some(ErrorCode::TopicAuthorizationFailed))
            {
                shared.reject_queued(topic, &error);
            }
        }
        shared.wake_sender.notify_one();
    });
}

#[derive(Clone)]
struct BrokerSender {
    broker: i32,
    shared: Arc<Shared>,
    in_flight: Arc<parking_lot::Mutex<HashMap<i32, usize>>>,
}

/// A sent batch, with its encoded bytes kept for a retry.
struct SentBatch {
    partition: TopicPartition,
    key: u64,
    encoded: Bytes,
}

enum PendingProduce {
    Response(PendingResponse<ProduceRequest>),
    /// With `acks=0`, a batch completes when it has been written to the socket. If it completed
    /// earlier, a program that exits after a flush would lose the queued requests.
    Write(PendingWrite),
}

impl BrokerSender {
    async fn run(self, mut jobs: mpsc::Receiver<ProduceJob>) {
        while let Some(job) = jobs.recv().await {
            let mut sent = Vec::with_capacity(job.batches.len());
            for (partition, outgoing) in job.batches {
                let key = outgoing.key;
                match self.encode(outgoing) {
                    Ok(encoded) => sent.push(SentBatch {
                        partition,
                        key,
                        encoded,
                    }),
                    Err(error) => {
                        let failed = SentBatch {
                            partition,
                            key,
                            encoded: Bytes::new(),
                        };
                        self.complete_batches(vec![(failed, Err(error))]);
                    }
                }
            }
            match self.send(&sent).await {
                Ok(pending) => {
                    let sender = self.clone();
                    tokio::spawn(async move {
                        let response = match pending {
                            PendingProduce::Response(pending) => pending.response().await.map(Some),
                            PendingProduce::Write(write) => write.written().await.map(|()| None),
                        };
                        sender.finish(sent, response);
                    });
                }
                Err(error) => self.finish(sent, Err(error)),
            }
        }
    }

    fn encode(&self, outgoing: OutgoingBatch) -> Result<Bytes, Error> {
        let mut settings = BatchSettings {
            compression: self.shared.config.compression,
            is_transactional: self.shared.transactions.is_some(),
            ..BatchSettings::default()
        };
        if let Some((identity, sequence)) = outgoing.identity {
            settings.producer_id = identity.producer_id;
            settings.producer_epoch = identity.epoch;
            settings.base_sequence = sequence;
        }
        let bytes = match outgoing.payload {
            Payload::Records(records) => return records.build_with(settings).map_err(encode_error),
            Payload::Encoded(bytes) => bytes,
        };
        let batch = Batch::decode(bytes.clone()).map_err(encode_error)?;
        let header = batch.header();
        let is_same = header.producer_epoch == settings.producer_epoch
            && header.producer_id == settings.producer_id
            && header.base_sequence == settings.base_sequence;
        if is_same {
            return Ok(bytes);
        }
        let mut builder = BatchBuilder::new(settings);
        for record in batch.records(MAX_REENCODE_BYTES).map_err(encode_error)? {
            let record = record.map_err(encode_error)?;
            builder.push_record(header.timestamp_ms(&record), record);
        }
        builder.build().map_err(encode_error)
    }

    fn request(&self, sent: &[SentBatch]) -> ProduceRequest {
        let config = &self.shared.config;
        let mut topics: BTreeMap<Arc<str>, Vec<PartitionProduceData>> = BTreeMap::new();
        for SentBatch {
            partition, encoded, ..
        } in sent
        {
            let mut data = PartitionProduceData::default();
            data.index = partition.partition;
            data.records = Some(encoded.clone());
            topics
                .entry(Arc::clone(&partition.topic))
                .or_default()
                .push(data);
        }
        let mut request = ProduceRequest::default();
        request.transactional_id = config.transactional_id.as_deref().map(transactional_id);
        request.acks = config.acks.code();
        request.timeout_ms = i32::try_from(config.ack_timeout.as_millis()).unwrap_or(i32::MAX);
        request.topic_data = topics
            .into_iter()
            .map(|(topic, partitions)| {
                let mut data = TopicProduceData::default();
                data.name = topic_name(&topic);
                data.partition_data = partitions;
                data
            })
            .collect();
        request
    }

    async fn send(&self, batches: &[SentBatch]) -> Result<PendingProduce, Error> {
        let partitions = Vec::from_iter(batches.iter().map(|batch| &batch.partition));
        let connection = self.shared.client.leader(self.broker, &partitions).await?;
        let request = &self.request(batches);
        let transactions = self.shared.transactions.as_ref();
        let max_version = match transactions.map(|transactions| transactions.protocol) {
            Some(TransactionProtocol::V1) => MAX_V1_PRODUCE_VERSION,
            Some(TransactionProtocol::V2) | None => MAX_PRODUCE_VERSION,
        };
        let version = connection.negotiated_version::<ProduceRequest>(max_version)?;
        if self.shared.config.acks == Acks::None {
            let write = connection.enqueue_without_response(version, request).await;
            return write.map(PendingProduce::Write);
        }
        connection
            .enqueue(version, request)
            .await
            .map(PendingProduce::Response)
    }

    fn finish(&self, sent: Vec<SentBatch>, response: Result<Option<ProduceResponse>, Error>) {
        {
            let mut in_flight = self.in_flight.lock();
            if let Some(count) = in_flight.get_mut(&self.broker) {
                *count = count.saturating_sub(1);
            }
        }
        let mut results = match &response {
            Ok(Some(response)) => partition_results(response),
            Ok(None) | Err(_) => HashMap::new(),
        };
        let batch_results = sent.into_iter().map(|sent| {
            let result = match &response {
                Err(error) => Err(error.clone()),
                Ok(None) => Ok(BatchAck {
                    base_offset: -1,
                    log_append_time_ms: None,
                }),
                Ok(Some(_)) => results.remove(&sent.partition).unwrap_or_else(|| {
                    Err(Error::Records(format!(
                        "the broker's response has no result for {}",
                        sent.partition
                    )))
                }),
            };
            (sent, result)
        });
        self.complete_batches(batch_results.collect());
    }

    fn complete_batches(&self, batch_results: Vec<(SentBatch, Result<BatchAck, Error>)>) {
        let shared = &self.shared;
        let now = Instant::now();
        let backoff = |attempt| shared.client.config().backoff(attempt);
        let mut stale = BTreeSet::new();

        let mut queues = shared.queues.lock();
        for (sent, result) in batch_results {
            let Some(queue) = queues.partitions.get_mut(&sent.partition) else {
                continue;
            };
            if let Err(error) = &result {
                shared.client.prepare_retry(error);
            }
            let is_stale = result.as_ref().is_err_and(Error::needs_metadata_refresh);
            let completion = queue.complete(
                sent.key,
                result,
                sent.encoded,
                now,
                &backoff,
                shared.retry_limits(),
            );

            if let Some((error, attempts)) = &completion.retry {
                // Log exponentially less often, so that a long outage does not flood the log.
                if attempts.is_power_of_two() {
                    warn!(
                        "cannot produce to {} (attempt {attempts}): {error}; retrying",
                        sent.partition
                    );
                }
            }
            // The rate of refreshes is limited by a retry's backoff, or else by `Sender::refresh`.
            if is_stale && completion.retry.is_some() {
                stale.insert(sent.partition.topic);
            } else if is_stale {
                queues.stale_topics.insert(sent.partition.topic);
            }
            shared.apply_completion(&mut queues, &completion);
        }
        drop(queues);

        if !stale.is_empty() {
            spawn_refresh(shared, stale);
        }
        shared.wake_sender.notify_one();
    }
}

fn encode_error(error: impl std::fmt::Display) -> Error {
    Error::Records(error.to_string())
}

fn partition_results(
    response: &ProduceResponse,
) -> HashMap<TopicPartition, Result<BatchAck, Error>> {
    let mut results = HashMap::new();
    for topic in &response.responses {
        let name: Arc<str> = Arc::from(topic.name.as_str());
        for partition in &topic.partition_responses {
            let message = partition
                .error_message
                .as_ref()
                .map(|message| message.as_str());
            let result = Error::check(partition.error_code, message).map(|()| BatchAck {
                base_offset: partition.base_offset,
                log_append_time_ms: Some(partition.log_append_time_ms).filter(|&ms| ms >= 0),
            });
            results.insert(
                TopicPartition::new(Arc::clone(&name), partition.index),
                result,
            );
        }
    }
    results
}
