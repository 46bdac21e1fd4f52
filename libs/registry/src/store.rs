//! Keeps this replica's copy of the registry's state up to date with the `_schemas` topic.
//!
//! A background task creates the topic if needed, and applies its committed records from the start.
//! Once it has reached the end, it publishes a snapshot whenever its position advances. If reading
//! fails, the registry is unavailable until the task has read the whole topic again. To see the
//! changes that other replicas have acknowledged, a request calls [`Store::catch_up`].
//!
//! A replica that has loaded the topic never creates it again, and never reads another topic of the
//! same name, whose ids would mean other schemas. If the topic is *lost* in this way, the last
//! snapshot stays readable, because it may be the only copy of the schemas.

use super::model::{Change, Level, OWNER_HEADER, State, UNKNOWN_OWNER};
use super::topic;
use crate::error::{ErrorKind, RegistryError, Result};
use anyhow::{anyhow, ensure};
use millrace_admin::offsets;
use millrace_admin::topics::{self, FindTopicError};
use millrace_client::admin::OffsetSpec;
use millrace_client::consumer::{Consumer, ConsumerConfig, Isolation, OffsetReset, StartPosition};
use millrace_client::uuid::Uuid;
use millrace_client::{Client, ClientConfig, TopicPartition};
use millrace_mirror::{State as MirrorState, topic_status};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};
use tokio::sync::{Mutex, watch};

const RETRY_INTERVAL: Duration = Duration::from_secs(1);
const POLL_WAIT: Duration = Duration::from_secs(1);
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(3);

/// Room for the largest schema, escaped for JSON.
pub const MAX_RECORD_BYTES: usize = 4 << 20;

/// The registry's topic, the client settings for accessing it, and the default compatibility level.
pub struct StoreConfig {
    pub kafka: ClientConfig,
    /// The limits of the consumer that reads the topic.
    pub consumer: ConsumerConfig,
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
    /// The id of the topic that was loaded first.
    topic_id: OnceLock<Uuid>,
    /// The result of the last check. A broker with outdated metadata can make it wrong for a while.
    is_topic_lost: AtomicBool,
}

impl Store {
    pub fn start(config: StoreConfig) -> Arc<Store> {
        let store = Arc::new(Store {
            admin: Client::new(config.kafka.clone()),
            snapshots: watch::Sender::new(Err("it is starting".to_owned())),
            end_offset: Mutex::default(),
            topic_id: OnceLock::new(),
            is_topic_lost: AtomicBool::new(false),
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

    pub fn is_topic_lost(&self) -> bool {
        self.is_topic_lost.load(Ordering::Relaxed)
    }

    /// Fails if the last check found the topic lost.
    pub fn require_topic(&self) -> Result<()> {
        if !self.is_topic_lost() {
            return Ok(());
        }
        Err(unavailable(format!(
            "its topic {} was deleted or replaced. This gateway still serves the schemas from \
             memory, but accepts no changes. Start another gateway, copy the schemas to it with \
             `millracectl mirror schemas`, and only then restart this one",
            self.config.topic
        )))
    }

    /// Asks a broker whether the topic that was loaded still exists.
    pub async fn check_topic(&self) -> Result<()> {
        let Some(expected) = self.topic_id.get() else {
            return Ok(());
        };
        let found = topics::find(&self.admin, &self.config.topic);
        let found = tokio::time::timeout(CATCH_UP_TIMEOUT, found).await;
        let is_lost = match found.map_err(|_| unavailable("looking up its topic timed out"))? {
            Ok(topic) => topic.id != *expected,
            Err(FindTopicError::Missing(_)) => true,
            Err(error) => return Err(unavailable(error)),
        };
        self.is_topic_lost.store(is_lost, Ordering::Relaxed);
        self.require_topic()
    }

    /// Fails if the topic is known to be a mirror. This only gives a quick and clear error, because
    /// the brokers reject writes to a mirror in any case.
    pub(crate) async fn reject_mirror(&self) -> Result<()> {
        let name = &self.config.topic;
        let lookup = async {
            let topic = topics::find(&self.admin, name).await.ok()?;
            let status = topic_status(&self.admin, &topic).await.ok()??;
            Some(status.state())
        };
        match tokio::time::timeout(CATCH_UP_TIMEOUT, lookup).await {
            Ok(Some(MirrorState::Pending | MirrorState::Mirroring | MirrorState::Stopped)) => {
                Err(ErrorKind::OperationNotPermitted.error(format!(
                    "the registry is read-only, because its topic {name} is a mirror; make the \
                     change in the source's registry, or promote the topic"
                )))
            }
            _ => Ok(()),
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
        self.require_topic()?;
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
    async fn end_offset(&self) -> Result<i64, millrace_client::Error> {
        let called_at = Instant::now();
        let mut last = self.end_offset.lock().await;
        if let Some((_, offset)) = last.filter(|(began_at, _)| *began_at > called_at) {
            return Ok(offset);
        }
        let began_at = Instant::now();
        let partitions = [self.partition()];
        let ends = offsets::list_all(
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
        let mut last_cause = String::new();
        let mut last_snapshot = None::<Snapshot>;
        loop {
            let last_state = last_snapshot.as_ref().map(|snapshot| &*snapshot.state);
            let Err(error) = self.follow(last_state).await;
            last_snapshot = self.snapshots.borrow().clone().ok().or(last_snapshot);
            // A lost topic can first show as another error, such as an offset out of range.
            let _ = self.check_topic().await;
            let loss = self.require_topic().err();
            let cause = loss
                .as_ref()
                .map_or_else(|| format!("{error:#}"), RegistryError::to_string);
            if cause != last_cause {
                tracing::warn!(
                    topic = self.config.topic,
                    "cannot read the schemas: {cause}; retrying"
                );
            }
            // If the loss is found only by a later check, this publishes the snapshot again.
            let readable = last_snapshot.clone().filter(|_| loss.is_some());
            let _ = self
                .snapshots
                .send_replace(readable.ok_or_else(|| cause.clone()));
            last_cause = cause;
            tokio::time::sleep(RETRY_INTERVAL).await;
        }
    }

    /// Reads the topic from its start. The consumer itself retries through broker failures.
    async fn follow(&self, last_state: Option<&State>) -> anyhow::Result<!> {
        self.check_topic().await?;
        let loaded_id = self.topic_id.get();
        let found_id = topic::prepare(&self.admin, &self.config, loaded_id.is_none()).await?;
        let topic_id = *loaded_id.unwrap_or(&found_id);
        let initial_end = self
            .end_offset()
            .await
            .map_err(|error| anyhow!("{error}"))?;

        let mut config = self.config.consumer.clone();
        config.isolation = Isolation::ReadCommitted;
        config.reset = OffsetReset::None;
        let client = Client::new(self.config.kafka.clone());
        let mut consumer = Consumer::new(client.clone(), config);
        consumer.assign([(self.partition(), StartPosition::Earliest)]);

        let mut state = State::new(self.config.default_level);
        let mut published = None;
        state.topic_id = topic_id.as_u128();
        if let Some(last_state) = last_state {
            state.max_ids = last_state.max_ids.clone();
        }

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

            let seen_id = client
                .metadata()
                .topics
                .get(&self.config.topic)
                .map(|topic| topic.id);
            ensure!(
                seen_id.is_none_or(|id| id == topic_id),
                "the topic was deleted and created again"
            );
            // The consumer would wait for a deleted topic forever.
            if seen_id.is_none() || self.is_topic_lost() {
                let _ = self.check_topic().await;
                self.require_topic()?;
            }

            // Publish snapshots only once the records that existed at the start have been read.
            let position = consumer.consumed_offsets().into_values().next();
            let is_new = |offset: &i64| *offset >= initial_end && published != Some(*offset);
            if let Some(next_offset) = position.filter(is_new) {
                if published.replace(next_offset).is_none() {
                    let _ = self.topic_id.set(topic_id);
                    tracing::info!(versions = state.count(), "loaded the schemas");
                }
                let state = Arc::new(state.clone());
                let _ = self
                    .snapshots
                    .send_replace(Ok(Snapshot { state, next_offset }));
            }
        }
    }
}

pub fn unavailable(cause: impl std::fmt::Display) -> RegistryError {
    ErrorKind::Unavailable.error(format!("the schema registry is unavailable: {cause}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use millrace_client::address::Address;

    #[tokio::test]
    async fn snapshot_returns_if_the_loss_is_found_after_another_failure() {
        let mut kafka = ClientConfig::new(vec![Address::new("127.0.0.1", 1)]);
        kafka.api_timeout = Duration::ZERO;
        let store = Store::start(StoreConfig {
            kafka,
            consumer: ConsumerConfig::default(),
            topic: "_schemas".into(),
            replication_factor: None,
            default_level: Level::Backward,
            max_bytes: 1 << 20,
        });
        // The store's task first runs when this test waits, and then fails to reach a broker.
        let state = Arc::new(State::new(Level::Backward));
        let _ = store.snapshots.send_replace(Ok(Snapshot {
            state: state.clone(),
            next_offset: 1,
        }));
        let mut snapshots = store.snapshots.subscribe();
        let scenario = async {
            drop(snapshots.wait_for(Result::is_err).await);
            store.is_topic_lost.store(true, Ordering::Relaxed);
            drop(snapshots.wait_for(Result::is_ok).await);
        };
        let finished = tokio::time::timeout(Duration::from_secs(30), scenario).await;
        finished.expect("the snapshot is withdrawn and published again");
        assert!(store.state().is_ok_and(|found| Arc::ptr_eq(&found, &state)));
    }
}
