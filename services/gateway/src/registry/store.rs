//! Keeps this replica's copy of the registry's state up to date with the `_schemas` topic.
//!
//! A background task creates the topic if needed, and applies its committed records from the start.
//! Once it has reached the end, it publishes a snapshot whenever its position advances. If reading
//! fails, the registry is unavailable until the task has read the whole topic again. To see the
//! changes that other replicas have acknowledged, a request calls [`Store::catch_up`].

use super::model::{Change, Level, OWNER_HEADER, State, UNKNOWN_OWNER};
use crate::error::{ApiError, Result};
use crate::records::{consumer_config, find_topic, list_all_offsets};
use anyhow::{Context as _, ensure};
use millrace_client::admin::{ConfigResource, NewTopic, OffsetSpec};
use millrace_client::consumer::{Consumer, Isolation, OffsetReset, StartPosition};
use millrace_client::wire::ErrorCode;
use millrace_client::{Client, ClientConfig, TopicPartition};
use std::convert::Infallible;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::{Mutex, watch};

const RETRY_INTERVAL: Duration = Duration::from_secs(1);
const POLL_WAIT: Duration = Duration::from_secs(1);
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(3);
const DEFAULT_REPLICATION_FACTOR: usize = 3;

/// Room for the largest schema, escaped for JSON.
pub const MAX_RECORD_BYTES: usize = 4 << 20;

/// The registry's topic, the client settings for accessing it, and the default compatibility level.
pub struct StoreConfig {
    pub kafka: ClientConfig,
    pub topic: String,
    pub replication_factor: Option<i16>,
    pub default_level: Level,
    pub max_bytes: usize,
}

/// The state after all records before `next_offset`.
#[derive(Clone)]
struct Snapshot {
    state: Arc<State>,
    next_offset: i64,
}

/// A handle to the task that reads the topic, from which requests get snapshots of the state.
pub struct Store {
    pub config: StoreConfig,
    admin: Client,
    /// The latest snapshot or, until the topic has been read to its end, the reason for its
    /// absence.
    snapshots: watch::Sender<Result<Snapshot, String>>,
    /// When the last lookup of the end offset began, and its result. Locked during a lookup.
    end_offset: Mutex<Option<(Instant, i64)>>,
}

impl Store {
    pub fn start(config: StoreConfig) -> Arc<Store> {
        let store = Arc::new(Store {
            admin: Client::new(config.kafka.clone()),
            snapshots: watch::Sender::new(Err("it is starting".to_owned())),
            end_offset: Mutex::default(),
            config,
        });
        tokio::spawn(store.clone().follow_loop());
        store
    }

    pub fn state(&self) -> Result<Arc<State>> {
        match &*self.snapshots.borrow() {
            Ok(snapshot) => Ok(snapshot.state.clone()),
            Err(cause) => Err(unavailable(cause)),
        }
    }

    /// Waits until the state includes every transaction that was committed before this call.
    ///
    /// The target is the high watermark. The last stable offset would not do, because a commit is
    /// acknowledged before its marker is written.
    ///
    /// A leader that has just been replaced can report an old high watermark, so the writer also
    /// passes the end of its own last write as `min_offset`.
    pub async fn catch_up(&self, min_offset: i64) -> Result<Arc<State>> {
        self.state()?;
        let caught_up = tokio::time::timeout(CATCH_UP_TIMEOUT, async {
            let end = self
                .end_offset()
                .await
                .map_err(unavailable)?
                .max(min_offset);
            let has_reached = |latest: &Result<Snapshot, _>| {
                latest
                    .as_ref()
                    .map_or(true, |snapshot| snapshot.next_offset >= end)
            };
            let _ = self.snapshots.subscribe().wait_for(has_reached).await;
            self.state()
        });
        caught_up
            .await
            .unwrap_or_else(|_| Err(unavailable("reading its latest changes timed out")))
    }

    /// Returns the topic's high watermark. Concurrent calls share a lookup, provided that it began
    /// after they did.
    async fn end_offset(&self) -> Result<i64> {
        let called_at = Instant::now();
        let mut last = self.end_offset.lock().await;
        if let Some((_, offset)) = last.filter(|(began_at, _)| *began_at > called_at) {
            return Ok(offset);
        }
        let (began_at, partitions) = (Instant::now(), [self.partition()]);
        let ends = list_all_offsets(
            &self.admin,
            &partitions,
            OffsetSpec::Latest,
            Isolation::ReadUncommitted,
        );
        let offset = ends.await?.into_values().sum();
        *last = Some((began_at, offset));
        Ok(offset)
    }

    fn partition(&self) -> TopicPartition {
        TopicPartition::new(&*self.config.topic, 0)
    }

    async fn follow_loop(self: Arc<Self>) {
        let (mut last_cause, mut max_id) = (String::new(), 0);
        loop {
            let Err(error) = self.follow(max_id).await;
            max_id = self.state().map_or(max_id, |state| state.max_id);
            let cause = format!("{error:#}");
            if cause != last_cause {
                tracing::warn!(
                    topic = self.config.topic,
                    "cannot read the schemas: {cause}; retrying"
                );
            }
            let _ = self.snapshots.send_replace(Err(cause.clone()));
            last_cause = cause;
            tokio::time::sleep(RETRY_INTERVAL).await;
        }
    }

    /// Reads the topic from its start. The consumer itself retries through broker failures.
    async fn follow(&self, max_id: i32) -> anyhow::Result<Infallible> {
        let topic_id = self.prepare_topic().await?;
        let initial_end = self.end_offset().await?;
        let mut config = consumer_config();
        (config.isolation, config.reset) = (Isolation::ReadCommitted, OffsetReset::None);
        let client = Client::new(self.config.kafka.clone());
        let mut consumer = Consumer::new(client.clone(), config);
        consumer.assign([(self.partition(), StartPosition::Earliest)]);
        let (mut state, mut published) = (State::new(self.config.default_level), None);
        (state.max_id, state.topic_id) = (max_id, topic_id.as_u128());
        loop {
            for record in consumer.poll_progress(POLL_WAIT).await? {
                let header = record.headers.iter().find(|(name, _)| name == OWNER_HEADER);
                let owner = header
                    .and_then(|(_, owner)| owner)
                    .unwrap_or(UNKNOWN_OWNER.into());
                let owner = String::from_utf8_lossy(&owner).into();
                match Change::decode(&record.key.unwrap_or_default(), record.value.as_deref()) {
                    Ok(Some(change)) => state.apply(change, record.offset, owner),
                    Ok(None) => {}
                    Err(error) => tracing::error!(
                        offset = record.offset,
                        "skipping an invalid record: {error}"
                    ),
                }
            }
            if let Some(topic) = client.metadata().topics.get(&self.config.topic) {
                ensure!(
                    topic.id == topic_id,
                    "the topic was deleted and created again"
                );
            }
            let position = consumer.consumed_offsets().into_values().next();
            let is_new = |offset: &i64| *offset >= initial_end && published != Some(*offset);
            if let Some(next_offset) = position.filter(is_new) {
                if published.replace(next_offset).is_none() {
                    tracing::info!(versions = state.count(), "loaded the schemas");
                }
                let state = Arc::new(state.clone());
                let _ = self
                    .snapshots
                    .send_replace(Ok(Snapshot { state, next_offset }));
            }
        }
    }

    /// Creates the topic if needed, and rejects one that could lose or reorder schemas.
    async fn prepare_topic(&self) -> anyhow::Result<millrace_client::uuid::Uuid> {
        let name = &self.config.topic;
        let topic = match find_topic(&self.admin, name).await {
            Err(ApiError::TopicNotFound(_)) => self.create_topic().await?,
            topic => topic?,
        };
        ensure!(
            topic.partitions.len() == 1,
            "{name} must have exactly one partition"
        );
        let settings = self
            .admin
            .describe_configs(&ConfigResource::topic(name))
            .await?;
        let policy = settings
            .into_iter()
            .find(|setting| setting.name == "cleanup.policy");
        let is_compacted = policy
            .and_then(|setting| setting.value)
            .is_some_and(|policy| policy == "compact");
        ensure!(is_compacted, "{name} must have cleanup.policy=compact");
        Ok(topic.id)
    }

    async fn create_topic(&self) -> anyhow::Result<millrace_client::Topic> {
        let name = &self.config.topic;
        let setting = |name: &str, value: String| (name.to_owned(), Some(value));
        let mut topic = NewTopic {
            name: name.clone(),
            partitions: Some(1),
            replication_factor: self.config.replication_factor,
            assignment: Vec::new(),
            configs: vec![
                setting("cleanup.policy", "compact".to_owned()),
                setting("max.message.bytes", MAX_RECORD_BYTES.to_string()),
            ],
        };
        // A cluster that is starting has too few brokers for its `default.replication.factor`.
        // Checking that first keeps the topic from getting fewer replicas than it should.
        let mut results = Vec::new();
        if self.config.replication_factor.is_none() {
            let check = NewTopic {
                replication_factor: None,
                ..topic.clone()
            };
            results = self.admin.create_topics(&[check], true).await?;
        }
        if results.iter().all(Result::is_ok) {
            if topic.replication_factor.is_none() {
                topic.replication_factor = Some(self.default_replication_factor().await?);
            }
            results = self.admin.create_topics(&[topic], false).await?;
        }
        for result in results {
            if result.as_ref().err().and_then(|error| error.code())
                != Some(ErrorCode::TopicAlreadyExists)
            {
                result.with_context(|| format!("cannot create {name}"))?;
            }
        }
        Ok(find_topic(&self.admin, name).await?)
    }

    /// Brokers that are down count too, because the topic keeps its replication factor for good.
    async fn default_replication_factor(&self) -> anyhow::Result<i16> {
        let cluster = match self.admin.describe_cluster(true).await {
            // Apache Kafka lists fenced brokers only since version 4.0 (KIP-1073).
            Err(error) if error.code() == Some(ErrorCode::UnsupportedVersion) => {
                self.admin.describe_cluster(false).await?
            }
            cluster => cluster?,
        };
        Ok(cluster.brokers.len().clamp(1, DEFAULT_REPLICATION_FACTOR) as i16)
    }
}

pub fn unavailable(cause: impl std::fmt::Display) -> ApiError {
    ApiError::Unavailable(format!("the schema registry is unavailable: {cause}"))
}
