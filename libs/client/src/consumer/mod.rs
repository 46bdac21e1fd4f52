//! Kafka consumers.
//!
//! [`Consumer`] reads manually assigned partitions, or all partitions of some topics, and commits
//! no offsets. [`GroupConsumer`] shares partitions with the other members of a consumer group.
//! [`ShareConsumer`] is a member of a share group, and acknowledges records one by one.
//!
//! - [`ConsumerConfig`]: settings, named as in Kafka's consumer.
//! - `fetch`: a single Fetch request to one broker.
//! - `lookup`: requests for metadata and start offsets, which continue between polls.
//! - `read_replica`: chooses between the leader and a follower in the consumer's rack, without I/O.
//! - `records`: decodes fetched batches into records and filters aborted transactions, without I/O.
//!
//! Memory use is bounded because each broker has at most one fetch in flight, and no fetch is sent
//! while [`ConsumerConfig::max_buffered_bytes`] or more are waiting to be polled. Each response
//! is decoded only up to [`ConsumerConfig::max_decoded_bytes`].

mod config;
mod fetch;
mod group;
mod lookup;
mod read_replica;
pub(crate) mod records;
mod share;
#[cfg(test)]
mod tests;

pub use config::{ConsumerConfig, Isolation, OffsetReset, SharedPools};
pub use group::{FirstMember, GroupConfig, GroupConsumer, GroupMetadata};
pub use records::ConsumerRecord;
pub use share::{AcknowledgeType, ShareConfig, ShareConsumer, ShareRecord};

use crate::admin::{FoundOffset, OffsetSpec};
use crate::{Client, Error, Metadata, Partition, TopicPartition};
use fetch::{FetchTarget, FetchTask, FetchedPartition};
use lookup::{FoundTopics, PendingLookup, TopicLookup};
use millrace_wire::ErrorCode;
use read_replica::ReadReplica;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fmt;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, timeout_at};
use tracing::{debug, warn};

/// Where to start in a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StartPosition {
    Earliest,
    Latest,
    Offset(i64),
}

/// The topics whose partitions are all consumed, including partitions added later.
pub enum TopicSubscription {
    Manual,
    Named(Vec<String>),
    Matching(Box<dyn Fn(&str) -> bool + Send + Sync>),
    /// Like `Matching`, for a selection that is too expensive for the polling task. The function
    /// gets the names of all topics, and returns those to consume.
    Selected(Box<dyn Fn(Vec<String>) -> PendingSelection + Send + Sync>),
}

type PendingSelection = Pin<Box<dyn Future<Output = Result<Vec<String>, Error>> + Send>>;

impl TopicSubscription {
    /// Returns the names of the subscribed topics.
    async fn select(
        &self,
        metadata: &Metadata,
        exclude_internal: bool,
    ) -> Result<Vec<String>, Error> {
        let visible = || {
            let topics = metadata
                .topics
                .values()
                .filter(|topic| !topic.is_internal || !exclude_internal);
            Vec::from_iter(topics.map(|topic| topic.name.clone()))
        };
        Ok(match self {
            TopicSubscription::Manual => Vec::new(),
            TopicSubscription::Named(names) => names.clone(),
            TopicSubscription::Matching(matches) => {
                visible().into_iter().filter(|name| matches(name)).collect()
            }
            TopicSubscription::Selected(select) => select(visible()).await?,
        })
    }
}

impl fmt::Debug for TopicSubscription {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            TopicSubscription::Manual => f.write_str("Manual"),
            TopicSubscription::Named(topics) => f.debug_tuple("Named").field(topics).finish(),
            TopicSubscription::Matching(_) => f.write_str("Matching(..)"),
            TopicSubscription::Selected(_) => f.write_str("Selected(..)"),
        }
    }
}

/// The fetch state of one partition.
#[derive(Clone, Copy, Debug)]
struct Position {
    start: StartPosition,
    /// `None` until the start offset has been resolved.
    next_offset: Option<i64>,
    is_fetching: bool,
    /// The partition is not fetched before this time.
    pause_until: Option<Instant>,
    /// When a fetch last returned data for the partition.
    last_served_at: Option<Instant>,
    replica: ReadReplica,
}

/// The result that a fetch task sends back to the consumer.
struct FetchResult {
    broker: i32,
    requested: Vec<FetchTarget>,
    result: Result<Vec<FetchedPartition>, Error>,
}

/// A consumer without a group, which keeps its positions only in memory. Choose partitions with
/// [`Consumer::assign`] or [`Consumer::subscribe`], and then call [`Consumer::poll`] in a loop.
#[derive(Debug)]
pub struct Consumer {
    client: Client,
    config: ConsumerConfig,
    subscription: Arc<TopicSubscription>,
    /// The start position for subscribed partitions that already exist when subscribing.
    start: StartPosition,
    positions: BTreeMap<TopicPartition, Position>,
    /// Brokers with a fetch in flight.
    fetching_brokers: BTreeSet<i32>,
    /// Each broker's last throttle time, which its fetch tasks pass on to each other.
    throttles_ms: BTreeMap<i32, Arc<AtomicU64>>,
    buffer: VecDeque<ConsumerRecord>,
    buffered_bytes: usize,
    refreshed_at: Option<Instant>,
    must_refresh: bool,
    /// See [`Consumer::take_failed_partition`].
    failed_partition: Option<TopicPartition>,
    /// While a topic is missing, the metadata is not refreshed before this time.
    pause_refresh_until: Option<Instant>,
    topic_lookup: PendingLookup<FoundTopics>,
    offset_lookup: PendingLookup<BTreeMap<TopicPartition, Result<FoundOffset, Error>>>,
    sender: mpsc::Sender<FetchResult>,
    fetched: mpsc::Receiver<FetchResult>,
}

/// The capacity of the fetch result channel. Fetch tasks wait while it is full.
const MAX_QUEUED_FETCH_RESULTS: usize = 1024;

impl Consumer {
    pub fn new(client: Client, config: ConsumerConfig) -> Consumer {
        let (sender, fetched) = mpsc::channel(MAX_QUEUED_FETCH_RESULTS);
        Consumer {
            client,
            config,
            subscription: Arc::new(TopicSubscription::Manual),
            start: StartPosition::Latest,
            positions: BTreeMap::new(),
            fetching_brokers: BTreeSet::new(),
            throttles_ms: BTreeMap::new(),
            buffer: VecDeque::new(),
            buffered_bytes: 0,
            refreshed_at: None,
            must_refresh: true,
            failed_partition: None,
            pause_refresh_until: None,
            topic_lookup: PendingLookup::new(),
            offset_lookup: PendingLookup::new(),
            sender,
            fetched,
        }
    }

    /// Consumes exactly these partitions.
    pub fn assign(
        &mut self,
        partitions: impl IntoIterator<Item = (TopicPartition, StartPosition)>,
    ) {
        self.subscription = Arc::new(TopicSubscription::Manual);
        self.topic_lookup.cancel();
        self.offset_lookup.cancel();
        self.pause_refresh_until = None;
        self.positions.clear();
        self.buffer.clear();
        self.buffered_bytes = 0;
        for (partition, start) in partitions {
            self.positions.insert(partition, Position::new(start));
        }
        self.must_refresh = true;
    }

    /// Consumes all partitions of the subscribed topics from `start`. Partitions that appear later
    /// are read from the beginning.
    pub fn subscribe(&mut self, subscription: TopicSubscription, start: StartPosition) {
        self.assign([]);
        self.subscription = Arc::new(subscription);
        self.start = start;
        self.refreshed_at = None;
    }

    /// Returns the consumed partitions, each with the next offset to fetch.
    pub fn positions(&self) -> impl Iterator<Item = (&TopicPartition, Option<i64>)> {
        self.positions
            .iter()
            .map(|(partition, position)| (partition, position.next_offset))
    }

    /// Returns each partition's next offset after the records that `poll` has returned. Omits
    /// partitions whose start offset is not resolved yet.
    pub fn consumed_offsets(&self) -> BTreeMap<TopicPartition, i64> {
        let mut consumed_offsets: BTreeMap<TopicPartition, i64> = self
            .positions
            .iter()
            .filter_map(|(tp, position)| Some((tp.clone(), position.next_offset?)))
            .collect();
        // Buffered records have been fetched but not returned. Iterate in reverse so that each
        // partition's first buffered record determines its offset.
        for record in self.buffer.iter().rev() {
            let tp = TopicPartition::new(Arc::clone(&record.topic), record.partition);
            consumed_offsets.insert(tp, record.offset);
        }
        consumed_offsets
    }

    /// Returns up to `max_poll_records` records, or none if `wait` elapses first. Transient errors
    /// are retried internally. A returned error will recur on the next call.
    pub async fn poll(&mut self, wait: Duration) -> Result<Vec<ConsumerRecord>, Error> {
        self.poll_until(wait, |_| false).await
    }

    /// Like [`Consumer::poll`], but also returns when a position has moved without a record, past
    /// a transaction marker or to a resolved start offset.
    pub async fn poll_progress(&mut self, wait: Duration) -> Result<Vec<ConsumerRecord>, Error> {
        let before = Vec::from_iter(self.positions().map(|(_, offset)| offset));
        let has_moved = |consumer: &Consumer| {
            let offsets = consumer.positions().map(|(_, offset)| offset);
            offsets.ne(before.iter().copied())
        };
        self.poll_until(wait, has_moved).await
    }

    async fn poll_until(
        &mut self,
        wait: Duration,
        is_done: impl Fn(&Consumer) -> bool,
    ) -> Result<Vec<ConsumerRecord>, Error> {
        let deadline = Instant::now() + wait;
        loop {
            while let Ok(fetched) = self.fetched.try_recv() {
                self.handle_fetch_result(fetched)?;
            }
            self.prepare(deadline).await?;
            self.send_fetches();
            if !self.buffer.is_empty() {
                return Ok(self.drain());
            }
            if Instant::now() >= deadline || is_done(self) {
                return Ok(Vec::new());
            }
            let soon = Instant::now() + self.client.config().retry_backoff;
            // With no fetch in flight, nothing would wake this task, so wait only briefly.
            let deadline = if self.fetching_brokers.is_empty() {
                deadline.min(soon)
            } else {
                deadline
            };
            if let Ok(Some(fetched)) = timeout_at(deadline, self.fetched.recv()).await {
                self.handle_fetch_result(fetched)?;
            }
        }
    }

    fn drain(&mut self) -> Vec<ConsumerRecord> {
        let count = self.buffer.len().min(self.config.max_poll_records);
        let records: Vec<ConsumerRecord> = self.buffer.drain(..count).collect();
        let bytes: usize = records.iter().map(ConsumerRecord::size_bytes).sum();
        self.buffered_bytes = self.buffered_bytes.saturating_sub(bytes);
        if self.buffer.is_empty() && self.config.shared_pools.is_some() {
            // No reservation covers the capacity of an empty buffer.
            self.buffer.shrink_to_fit();
        }
        records
    }

    /// Refreshes metadata and resolves start offsets where needed.
    async fn prepare(&mut self, deadline: Instant) -> Result<(), Error> {
        let max_age = self.client.config().metadata_max_age;
        let is_stale = self.refreshed_at.is_none_or(|at| at.elapsed() > max_age);
        let is_paused = self
            .pause_refresh_until
            .is_some_and(|until| until > Instant::now());
        if (self.must_refresh || is_stale) && !is_paused {
            let start = || {
                let lookup = TopicLookup {
                    client: self.client.clone(),
                    subscription: Arc::clone(&self.subscription),
                    assigned: BTreeSet::from_iter(self.positions.keys().map(|tp| tp.topic.clone())),
                    allow_auto_create: self.config.allow_auto_create,
                    exclude_internal: self.config.exclude_internal,
                };
                lookup.run()
            };
            match self.topic_lookup.wait(deadline, start).await {
                None => return Ok(()),
                Some(Ok(found)) => self.handle_found_topics(found),
                Some(Err(error)) if error.is_retriable() => {
                    warn!("{error}; retrying");
                    sleep(self.client.config().retry_backoff).await;
                    return Ok(());
                }
                Some(Err(error)) => {
                    self.failed_partition = self.find_rejected_partition();
                    return Err(error);
                }
            }
        }
        match self.resolve_start_offsets(deadline).await {
            Err(error) if error.is_retriable() => {
                debug!(%error, "cannot look up offsets");
                self.client.prepare_retry(&error);
                self.must_refresh = true;
                sleep(self.client.config().retry_backoff).await;
                Ok(())
            }
            result => result,
        }
    }

    /// Returns a consumed partition whose topic has a permanent error, such as a missing ACL.
    fn find_rejected_partition(&self) -> Option<TopicPartition> {
        let is_rejected = |partition: &&TopicPartition| {
            let error = self.client.last_topic_error(&partition.topic);
            error.is_some_and(|error| !error.is_retriable())
        };
        self.positions.keys().find(is_rejected).cloned()
    }

    /// Adds the partitions of the subscribed topics that are not consumed yet.
    fn handle_found_topics(&mut self, found: FoundTopics) {
        // A partition that the first refresh lacks is newer than the subscription: read all of it.
        let mut start = StartPosition::Earliest;
        if self.refreshed_at.is_none() {
            start = self.start;
            for (name, error) in &found.missing {
                let code = error
                    .code()
                    .map_or_else(|| error.to_string(), |code| code.to_string());
                warn!("metadata for topic {name} is not available yet ({code}); retrying");
            }
        }
        for name in found.subscribed {
            let Some(topic) = found.metadata.topics.get(&name) else {
                continue;
            };
            let name: Arc<str> = Arc::from(name);
            for partition in &topic.partitions {
                let partition = TopicPartition::new(Arc::clone(&name), partition.id);
                self.positions
                    .entry(partition)
                    .or_insert_with(|| Position::new(start));
            }
        }
        self.refreshed_at = Some(found.found_at);
        self.must_refresh = !found.missing.is_empty();
        let pause_until = Instant::now() + self.client.config().retry_backoff;
        self.pause_refresh_until = self.must_refresh.then_some(pause_until);
    }

    /// Resolves `Earliest` and `Latest` start positions to offsets by querying the leaders. The
    /// error of one partition does not hold up the others.
    async fn resolve_start_offsets(&mut self, deadline: Instant) -> Result<(), Error> {
        let mut requested = Vec::new();
        for (partition, position) in &mut self.positions {
            match (position.next_offset, position.start) {
                (Some(_), _) => {}
                (None, StartPosition::Offset(offset)) => position.next_offset = Some(offset),
                (None, StartPosition::Earliest) => {
                    requested.push((partition.clone(), OffsetSpec::Earliest));
                }
                (None, StartPosition::Latest) => {
                    requested.push((partition.clone(), OffsetSpec::Latest));
                }
            }
        }
        if requested.is_empty() {
            self.offset_lookup.cancel();
            return Ok(());
        }

        let client = self.client.clone();
        let isolation = self.config.isolation;
        let start = || async move { client.list_offsets_once(&requested, isolation).await };
        let Some(results) = self.offset_lookup.wait(deadline, start).await else {
            return Ok(());
        };

        let mut errors = Vec::new();
        for (partition, result) in results? {
            match (result, self.positions.get_mut(&partition)) {
                (Ok(found), Some(position)) if position.next_offset.is_none() => {
                    position.next_offset = Some(found.offset.max(0));
                }
                (Ok(_), _) => {}
                (Err(error), _) => errors.push(error),
            }
        }
        // A retriable error must not hide a permanent one.
        errors
            .into_iter()
            .min_by_key(Error::is_retriable)
            .map_or(Ok(()), Err)
    }

    /// Sends a fetch to every broker that serves one of our partitions and has no fetch in flight.
    fn send_fetches(&mut self) {
        if self.buffered_bytes >= self.config.max_buffered_bytes {
            return;
        }

        let metadata = self.client.metadata();
        let now = Instant::now();
        let mut targets: BTreeMap<i32, Vec<FetchTarget>> = BTreeMap::new();
        let mut is_leader_missing = false;
        for (partition, position) in &self.positions {
            let Some(offset) = position.next_offset else {
                continue;
            };
            if position.is_fetching || position.pause_until.is_some_and(|until| until > now) {
                continue;
            }
            let Some(&Partition {
                leader: Some(leader),
                leader_epoch,
                ..
            }) = metadata.partition(&partition.topic, partition.partition)
            else {
                is_leader_missing = true;
                continue;
            };
            let broker = position.replica.follower().unwrap_or(leader);
            targets.entry(broker).or_default().push(FetchTarget {
                partition: partition.clone(),
                offset,
                leader_epoch,
                replica: position.replica,
            });
        }

        if is_leader_missing {
            let error = Error::from_code(ErrorCode::LeaderNotAvailable, None);
            self.client.prepare_retry(&error);
            self.must_refresh = true;
        }

        for (broker, mut targets) in targets {
            if !self.fetching_brokers.insert(broker) {
                continue;
            }
            // A broker fills its response in request order, so put the least recently served
            // partitions first (KIP-74).
            targets.sort_by_cached_key(|target| self.positions[&target.partition].last_served_at);
            let requested = targets.clone();
            for target in &requested {
                if let Some(position) = self.positions.get_mut(&target.partition) {
                    position.is_fetching = true;
                }
            }

            let fetch = FetchTask {
                client: self.client.clone(),
                config: self.config.clone(),
                broker,
                targets,
                throttle_ms: self.throttles_ms.entry(broker).or_default().clone(),
            };
            let sender = self.sender.clone();
            tokio::spawn(async move {
                let result = tokio::select! {
                    result = fetch.run() => result,
                    () = sender.closed() => return,
                };
                let fetched = FetchResult {
                    broker,
                    requested,
                    result,
                };
                // Sending fails only if the consumer has been dropped.
                let _ = sender.send(fetched).await;
            });
        }
    }

    fn handle_fetch_result(&mut self, fetched: FetchResult) -> Result<(), Error> {
        self.fetching_brokers.remove(&fetched.broker);
        let now = Instant::now();
        let pause_until = now + self.client.config().retry_backoff;
        for target in &fetched.requested {
            if let Some(position) = self.positions.get_mut(&target.partition) {
                position.is_fetching = false;
            }
        }

        let partitions = match fetched.result {
            Ok(partitions) => partitions,
            Err(error) => {
                debug!(broker = fetched.broker, %error, "fetch failed");
                return self.handle_failed_fetch(&fetched.requested, error);
            }
        };

        let max_age = self.client.config().metadata_max_age;
        let mut failure = None;
        for fetched in partitions {
            // Only a leader's error may reset an offset or reach the caller.
            if let Some(error) = fetched.follower_error() {
                self.return_to_leader(&fetched.partition, error);
                continue;
            }

            let Some(position) = self.positions.get_mut(&fetched.partition) else {
                continue;
            };
            if fetched.result.is_ok() {
                let preferred = fetched.preferred_replica;
                position.replica = position.replica.after_response(preferred, max_age, now);
            }
            match fetched.result {
                // Ignore the response if the position has changed since the request was sent.
                Ok(read) if position.next_offset == Some(fetched.offset) => {
                    position.next_offset = Some(read.next_offset);
                    if read.next_offset > fetched.offset {
                        position.last_served_at = Some(Instant::now());
                    }
                    for record in read.records {
                        self.buffered_bytes += record.size_bytes();
                        self.buffer.push_back(record);
                    }
                    failure = failure.or(read.error.map(|error| (fetched.partition, error)));
                }
                Ok(_) => {}
                Err(_) if position.next_offset != Some(fetched.offset) => {}
                Err(error) if error.code() == Some(ErrorCode::OffsetOutOfRange) => {
                    match self.config.reset {
                        OffsetReset::Earliest => position.start = StartPosition::Earliest,
                        OffsetReset::Latest => position.start = StartPosition::Latest,
                        OffsetReset::None => {
                            let message = format!(
                                "offset {} does not exist in {}; records may have been deleted \
                                 before they were read",
                                fetched.offset, fetched.partition
                            );
                            let code = ErrorCode::OffsetOutOfRange;
                            return Err(Error::Kafka { code, message });
                        }
                    }
                    warn!(
                        "offset {} does not exist in {}; applying auto.offset.reset",
                        fetched.offset, fetched.partition
                    );
                    position.next_offset = None;
                }
                Err(error) if error.is_retriable() => {
                    self.client.prepare_retry(&error);
                    self.must_refresh |= error.needs_metadata_refresh();
                    position.pause_until = Some(pause_until);
                }
                Err(error) => failure = failure.or(Some((fetched.partition, error))),
            }
        }

        let (partition, error) = failure.unzip();
        self.failed_partition = partition;
        error.map_or(Ok(()), Err)
    }

    /// Returns the partition that the error of the last poll concerns, if it concerns only one.
    /// Polls can succeed again once that partition is unassigned.
    pub fn take_failed_partition(&mut self) -> Option<TopicPartition> {
        self.failed_partition.take()
    }

    /// Handles the failure of a whole request. Returns the error if it is permanent, and the
    /// request asked the broker for any partition as its leader.
    fn handle_failed_fetch(&mut self, targets: &[FetchTarget], error: Error) -> Result<(), Error> {
        self.client.prepare_retry(&error);
        self.must_refresh |= error.is_retriable();

        let pause_until = Instant::now() + self.client.config().retry_backoff;
        for target in targets {
            if target.is_from_follower() {
                self.return_to_leader(&target.partition, &error);
            } else if error.is_retriable()
                && let Some(position) = self.positions.get_mut(&target.partition)
            {
                position.pause_until = Some(pause_until);
            }
        }

        if error.is_retriable() || targets.iter().all(FetchTarget::is_from_follower) {
            Ok(())
        } else {
            Err(error)
        }
    }

    /// Makes the leader serve a partition whose follower has failed, from the same offset.
    fn return_to_leader(&mut self, partition: &TopicPartition, error: &Error) {
        debug!(%partition, %error, "fetch from a follower failed; asking the leader");
        self.must_refresh |= error.needs_metadata_refresh();
        if let Some(position) = self.positions.get_mut(partition) {
            let now = Instant::now();
            position.replica = ReadReplica::after_follower_error(error, now);
            position.pause_until = Some(now + self.client.config().retry_backoff);
        }
    }

    /// Puts back records that the last `poll` returned. They no longer count as consumed.
    pub fn unread(&mut self, records: Vec<ConsumerRecord>) {
        for record in records.into_iter().rev() {
            self.buffered_bytes += record.size_bytes();
            self.buffer.push_front(record);
        }
    }

    /// Frees the records that have been fetched but not polled. A later poll fetches them again.
    pub fn release_buffer(&mut self) {
        while let Ok(mut fetched) = self.fetched.try_recv() {
            fetched.result = Ok(Vec::new());
            let _ = self.handle_fetch_result(fetched);
        }
        for record in std::mem::take(&mut self.buffer).into_iter().rev() {
            if let Some(position) = self
                .positions
                .get_mut(&TopicPartition::new(record.topic, record.partition))
            {
                position.next_offset = Some(record.offset);
            }
        }
        self.buffered_bytes = 0;
    }

    /// Stops consuming a manually assigned partition and discards its buffered records.
    pub fn unassign(&mut self, partition: &TopicPartition) {
        self.seek(partition, 0);
        self.positions.remove(partition);
    }

    /// Consumes a partition from `offset`, even after [`Consumer::unassign`].
    pub fn resume(&mut self, partition: &TopicPartition, offset: i64) {
        self.positions
            .entry(partition.clone())
            .or_insert_with(|| Position::new(StartPosition::Offset(offset)));
        self.seek(partition, offset);
        self.must_refresh = true;
    }

    /// Continues from the [`Consumer::consumed_offsets`] of an earlier assignment. Unlike a
    /// [`StartPosition`], these offsets count as consumed even before the next poll.
    pub fn restore_positions(&mut self, offsets: &BTreeMap<TopicPartition, i64>) {
        for (partition, &offset) in offsets {
            self.seek(partition, offset);
        }
    }

    /// Sets a partition's position and discards its buffered records, for example to skip a record
    /// that cannot be decoded.
    pub fn seek(&mut self, partition: &TopicPartition, offset: i64) {
        if let Some(position) = self.positions.get_mut(partition) {
            position.next_offset = Some(offset);
            self.buffer.retain(|record| {
                record.topic != partition.topic || record.partition != partition.partition
            });
            self.buffered_bytes = self.buffer.iter().map(ConsumerRecord::size_bytes).sum();
        }
    }
}

impl Position {
    fn new(start: StartPosition) -> Position {
        Position {
            start,
            next_offset: None,
            is_fetching: false,
            pause_until: None,
            last_served_at: None,
            replica: ReadReplica::Leader,
        }
    }
}
