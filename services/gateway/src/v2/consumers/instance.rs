//! The Kafka consumer behind a v2 consumer instance.
//!
//! An instance starts idle. Subscribing gives it a [`GroupConsumer`], which joins the group.
//! Assigning partitions gives it a plain [`Consumer`], and the group then only stores its offsets.
//! As in Kafka's consumer, switching between the two requires unsubscribing first.

use super::delivery::{DeliveryReceipt, PendingDelivery};
use crate::auth::{Caller, Credentials};
use crate::error::{ApiError, Result};
use crate::v2::EmbeddedFormat;
use millrace_client::admin::CommittedOffset;
use millrace_client::consumer::{
    Consumer, ConsumerConfig, ConsumerRecord, GroupConfig, GroupConsumer, Isolation, OffsetReset,
    StartPosition, TopicSubscription,
};
use millrace_client::security::Password;
use millrace_client::{Client, TopicPartition};
use millrace_limits::Reservation;
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};
use tokio::sync::watch;

/// How soon a subscription finds new topics and partitions.
const METADATA_MAX_AGE: Duration = Duration::from_secs(30);

/// How long a request that changes the positions waits for the previous fetch's response.
const DELIVERY_TIMEOUT: Duration = Duration::from_secs(20);

/// A consumer that a client controls over HTTP. It has broker connections of its own, which are
/// logged in as the caller that created it.
pub struct Instance {
    pub format: EmbeddedFormat,
    pub poll_timeout: Duration,
    pub group: GroupConfig,
    /// The subscribed topics. Empty for a subscription to a pattern.
    pub topics: Vec<String>,
    /// Whether the last poll returned records, and the buffer has not been released since.
    pub has_polled_records: bool,
    client: Client,
    tokens: watch::Sender<Password>,
    config: ConsumerConfig,
    mode: Mode,
    /// Covers the subscription or the assignment.
    memory: Option<Reservation>,
    committed_at: Instant,
    delivery: Option<PendingDelivery>,
}

enum Mode {
    Idle,
    Subscribed(Box<GroupConsumer>),
    Assigned(Box<Consumer>),
}

impl Instance {
    pub fn new(
        caller: &Caller,
        format: EmbeddedFormat,
        poll_timeout: Duration,
        group: GroupConfig,
        config: ConsumerConfig,
    ) -> Result<Instance> {
        let credentials = &caller.session.credentials;
        let (mut kafka, tokens) = credentials.client_config(&caller.gateway.config)?;
        kafka.metadata_max_age = METADATA_MAX_AGE;
        Ok(Instance {
            format,
            poll_timeout,
            group,
            topics: Vec::new(),
            has_polled_records: false,
            client: Client::new(kafka),
            tokens,
            config,
            mode: Mode::Idle,
            memory: None,
            committed_at: Instant::now(),
            delivery: None,
        })
    }

    /// Uses a request's token for future logins, because an instance can outlive its first token.
    pub fn update_token(&self, credentials: &Credentials) {
        if let Credentials::Token(token) = credentials {
            self.tokens.send_replace(Password(token.clone()));
        }
    }

    pub async fn subscribe(
        &mut self,
        subscription: TopicSubscription,
        memory: Reservation,
    ) -> Result<()> {
        if matches!(self.mode, Mode::Assigned(_)) {
            return Err(illegal_state(
                "the instance has a manual assignment; unsubscribe first",
            ));
        }
        self.unsubscribe().await;
        if let TopicSubscription::Named(topics) = &subscription {
            self.topics = topics.clone();
        }
        let client = self.client.clone();
        let config = self.config.clone();
        let consumer = GroupConsumer::new(client, config, self.group.clone(), subscription);
        self.memory = Some(memory);
        self.mode = Mode::Subscribed(Box::new(consumer));
        Ok(())
    }

    /// Replaces the manual assignment. A partition that was already assigned keeps its position,
    /// and the others start at their committed offset or according to `auto.offset.reset`.
    pub async fn assign(
        &mut self,
        partitions: Vec<TopicPartition>,
        memory: Reservation,
    ) -> Result<()> {
        self.finish_delivery(DELIVERY_TIMEOUT).await;
        let positions = match &self.mode {
            Mode::Subscribed(_) => {
                return Err(illegal_state(
                    "the instance has a subscription; unsubscribe first",
                ));
            }
            Mode::Assigned(consumer) => consumer.consumed_offsets(),
            Mode::Idle => BTreeMap::new(),
        };

        let group = &self.group.group;
        let committed = self
            .client
            .list_group_offsets(group, Some(&partitions))
            .await?;
        let starts = partitions.into_iter().map(|tp| {
            let offset = positions
                .get(&tp)
                .or(committed.get(&tp).map(|committed| &committed.offset));
            let start = match (offset, self.config.reset) {
                (Some(offset), _) => StartPosition::Offset(*offset),
                (None, OffsetReset::Earliest) => StartPosition::Earliest,
                (None, OffsetReset::Latest) => StartPosition::Latest,
                (None, OffsetReset::None) => {
                    return Err(illegal_state(&format!("{tp} has no committed offset")));
                }
            };
            Ok((tp, start))
        });
        let starts = starts.collect::<Result<Vec<_>>>()?;

        self.unsubscribe().await;
        if !starts.is_empty() {
            let mut consumer = Consumer::new(self.client.clone(), self.config.clone());
            consumer.assign(starts);
            consumer.restore_positions(&positions);
            self.memory = Some(memory);
            self.mode = Mode::Assigned(Box::new(consumer));
        }
        Ok(())
    }

    /// Commits if auto-commit is enabled, and leaves the group or drops the assignment.
    pub async fn unsubscribe(&mut self) {
        self.finish_delivery(DELIVERY_TIMEOUT).await;
        self.auto_commit(Duration::ZERO).await;
        self.topics = Vec::new();
        let memory = self.memory.take();
        if memory.is_some() {
            // The old client remembers every topic that it has looked up.
            self.client = Client::new(self.client.config().clone());
        }
        if let Mode::Subscribed(consumer) = std::mem::replace(&mut self.mode, Mode::Idle)
            && let Err(error) = consumer.close().await
        {
            tracing::warn!(group = self.group.group, "cannot commit offsets: {error}");
        }
    }

    /// Unsubscribes without waiting for a response that is still being sent.
    pub async fn close(&mut self) {
        self.finish_delivery(Duration::ZERO).await;
        self.unsubscribe().await;
    }

    pub fn is_subscribed(&self) -> bool {
        matches!(self.mode, Mode::Subscribed(_))
    }

    pub fn isolation(&self) -> Isolation {
        self.config.isolation
    }

    pub fn assignment(&self) -> BTreeSet<TopicPartition> {
        match &self.mode {
            Mode::Idle => BTreeSet::new(),
            Mode::Subscribed(consumer) => consumer.assignment().cloned().collect(),
            Mode::Assigned(consumer) => consumer.positions().map(|(tp, _)| tp.clone()).collect(),
        }
    }

    pub fn check_assigned(&self, partitions: &[TopicPartition]) -> Result<()> {
        let assignment = self.assignment();
        match partitions.iter().find(|tp| !assignment.contains(tp)) {
            Some(tp) => Err(illegal_state(&format!(
                "{tp} is not assigned to the instance"
            ))),
            None => Ok(()),
        }
    }

    pub fn seek(&mut self, partition: &TopicPartition, offset: i64) {
        if let Some(delivery) = &mut self.delivery {
            delivery.first_offsets.remove(partition);
        }
        match &mut self.mode {
            Mode::Idle => {}
            Mode::Subscribed(consumer) => consumer.seek(partition, offset),
            Mode::Assigned(consumer) => consumer.seek(partition, offset),
        }
    }

    /// Auto-commit covers the records of earlier polls, so call this once for each response.
    pub async fn poll(&mut self, wait: Duration) -> Result<Vec<ConsumerRecord>> {
        self.finish_delivery(DELIVERY_TIMEOUT).await;
        self.auto_commit(self.group.auto_commit.unwrap_or_default())
            .await;
        let records = match &mut self.mode {
            Mode::Idle => return Err(illegal_state("subscribe or assign partitions first")),
            Mode::Subscribed(consumer) => consumer.poll(wait).await?,
            Mode::Assigned(consumer) => consumer.poll(wait).await?,
        };
        self.has_polled_records = !records.is_empty();
        Ok(records)
    }

    /// Puts polled records back, so that the next poll returns them and they are not committed.
    pub fn unread(&mut self, records: Vec<ConsumerRecord>) {
        match &mut self.mode {
            Mode::Idle => {}
            Mode::Subscribed(consumer) => consumer.unread(records),
            Mode::Assigned(consumer) => consumer.unread(records),
        }
    }

    /// Starts to track the response that contains these polled records.
    pub fn start_delivery(&mut self, records: &[ConsumerRecord]) -> DeliveryReceipt {
        let (delivery, receipt) = PendingDelivery::new(records);
        self.delivery = Some(delivery);
        receipt
    }

    /// Waits for the last response, and returns to its records if it is not sent in time.
    async fn finish_delivery(&mut self, timeout: Duration) {
        self.delivery.take_if(|delivery| delivery.is_complete());
        if self.delivery.is_some() {
            // Other consumers cannot reclaim this memory while the instance is locked.
            self.release_buffer();
        }
        // The delivery stays in the instance during the wait, because the request may be cancelled.
        let Some(delivery) = &mut self.delivery else {
            return;
        };
        let is_sent = delivery.wait(timeout).await;
        if let Some(failed) = self.delivery.take().filter(|_| !is_sent) {
            for (partition, offset) in failed.first_offsets {
                self.seek(&partition, offset);
            }
        }
    }

    pub fn release_buffer(&mut self) {
        self.has_polled_records = false;
        match &mut self.mode {
            Mode::Idle => {}
            Mode::Subscribed(consumer) => consumer.release_buffer(),
            Mode::Assigned(consumer) => consumer.release_buffer(),
        }
    }

    /// Returns the positions before the pending response, which has failed or may yet fail.
    fn delivered_offsets(&self) -> BTreeMap<TopicPartition, CommittedOffset> {
        let mut offsets = match &self.mode {
            Mode::Idle => BTreeMap::new(),
            Mode::Subscribed(consumer) => consumer.offsets_to_commit(),
            Mode::Assigned(consumer) => consumer
                .consumed_offsets()
                .into_iter()
                .map(|(tp, offset)| (tp, CommittedOffset::at(offset)))
                .collect(),
        };
        for (partition, first_offset) in self
            .delivery
            .iter()
            .flat_map(|delivery| &delivery.first_offsets)
        {
            if let Some(offset) = offsets.get_mut(partition) {
                *offset = CommittedOffset::at(*first_offset);
            }
        }
        offsets
    }

    /// Commits the offsets of the delivered records.
    pub async fn commit_delivered(&mut self) -> Result<()> {
        self.delivery.take_if(|delivery| delivery.is_complete());
        if let (Mode::Subscribed(consumer), None) = (&mut self.mode, &self.delivery) {
            // This skips the offsets that are already committed.
            return Ok(consumer.commit().await?);
        }
        let offsets = self.delivered_offsets();
        self.commit(&offsets).await
    }

    /// Commits exactly the given offsets.
    pub async fn commit(
        &mut self,
        offsets: &BTreeMap<TopicPartition, CommittedOffset>,
    ) -> Result<()> {
        if let Mode::Subscribed(consumer) = &mut self.mode
            && consumer.is_member()
        {
            return Ok(consumer.commit_offsets(offsets).await?);
        }
        if !offsets.is_empty() {
            let results = self.client.alter_group_offsets(&self.group.group, offsets);
            results.await?.into_values().try_for_each(|result| result)?;
        }
        Ok(())
    }

    /// Commits a manual assignment's positions. A group member does this itself.
    async fn auto_commit(&mut self, interval: Duration) {
        let is_enabled = self.group.auto_commit.is_some() && matches!(self.mode, Mode::Assigned(_));
        if is_enabled && self.committed_at.elapsed() >= interval {
            self.committed_at = Instant::now();
            if let Err(error) = self.commit_delivered().await {
                tracing::warn!(group = self.group.group, "cannot commit offsets: {error}");
            }
        }
    }
}

fn illegal_state(message: &str) -> ApiError {
    ApiError::IllegalInstanceState(message.into())
}
