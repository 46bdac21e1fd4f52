//! The set of coordinators on this broker: one for each `__consumer_offsets` partition that it
//! leads, loaded when it becomes leader.

use super::coordinator::{Coordinator, CoordinatorParts, SharedTimer};
use super::log;
use super::replication;
use super::settings_cache::SettingsCache;
use super::state_budget::StateBudget;
use futures_util::future::join_all;
use millrace_cluster::reconcile::{HostedTopic, Replicas};
use millrace_common::ids::Offset;
use millrace_common::memory_plan::{MemoryHolder, MemoryPlan};
use millrace_config::BrokerConfig;
use millrace_group::catalog::TopicCatalog;
use millrace_group::effects::Effects;
use millrace_group::placement::partition_of;
use millrace_group::settings::CoordinatorSettings;
use millrace_group::state_machine::GroupStateMachine;
use millrace_metadata::{self as metadata, MetadataImage};
use millrace_partition::{FetchIsolation, Positions};
use millrace_replica as replica;
use millrace_wire::ErrorCode;
use std::collections::{BTreeMap, HashMap};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use uuid::Uuid;

/// The internal topic that stores group metadata and committed offsets.
pub const OFFSETS_TOPIC: &str = "__consumer_offsets";

/// How long a request waits for its coordinator to load before failing with
/// `COORDINATOR_LOAD_IN_PROGRESS`.
const LOAD_WAIT_TIMEOUT: Duration = Duration::from_millis(500);

/// How often to check for changes in leadership, settings and topics.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Minimum time between two loads of the same partition after a failure.
const RELOAD_BACKOFF: Duration = Duration::from_secs(1);

/// Loads and unloads coordinators as leadership changes, and routes each group to its coordinator.
pub struct GroupCoordinators {
    replicas: Replicas,
    metadata: metadata::MetadataHandle,
    /// The most recently seen metadata image and the catalog built from it.
    catalog: Mutex<(Arc<MetadataImage>, Arc<TopicCatalog>)>,
    settings_cache: Mutex<SettingsCache>,
    commit_timeout: Duration,
    expiry_interval: Duration,
    timer: Arc<SharedTimer>,
    offset_budget: StateBudget,
    member_budget: StateBudget,
    slots: Mutex<BTreeMap<i32, CoordinatorSlot>>,
}

/// One partition's coordinator, which may still be loading.
struct CoordinatorSlot {
    /// The topic ID. `__consumer_offsets` can be deleted and recreated, which restarts its terms.
    topic: Uuid,
    term: u64,
    started_at: Instant,
    state: watch::Receiver<LoadState>,
    /// Canceled when the slot is unloaded, whether or not loading has finished.
    unloaded: CancellationToken,
}

#[derive(Clone)]
enum LoadState {
    Loading,
    Ready(Arc<Coordinator>),
    Failed,
}

impl CoordinatorSlot {
    /// Returns true if the slot must be reloaded, given the current topic ID and term.
    fn is_stale(&self, topic: Uuid, term: u64) -> bool {
        match &*self.state.borrow() {
            _ if self.topic != topic || self.term != term => true,
            LoadState::Loading => false,
            // A full disk rejects every append, so reload at most once per second.
            LoadState::Ready(coordinator) => coordinator.has_failed() && self.backoff_elapsed(),
            LoadState::Failed => self.backoff_elapsed(),
        }
    }

    fn backoff_elapsed(&self) -> bool {
        self.started_at.elapsed() >= RELOAD_BACKOFF
    }

    /// Cancels loading and fails all waiting requests, so that clients rediscover their
    /// coordinator.
    fn unload(&self) {
        self.unloaded.cancel();
        if let LoadState::Ready(coordinator) = &*self.state.borrow() {
            coordinator.resign();
        }
    }
}

impl GroupCoordinators {
    /// Starts the background tasks, which track this broker's leaderships until `stop` is canceled.
    pub fn start(
        replicas: Replicas,
        metadata: metadata::MetadataHandle,
        config: Arc<BrokerConfig>,
        memory: MemoryPlan,
        stop: CancellationToken,
        tasks: &TaskTracker,
    ) -> Arc<GroupCoordinators> {
        let ms = |ms: i64| Duration::from_millis(u64::try_from(ms).unwrap_or(1).max(1));
        let replication_factor =
            usize::try_from(config.offsets_topic_replication_factor).unwrap_or(1);
        let image = metadata.image();
        let catalog = Arc::new(TopicCatalog::from_image(&image));
        let budget = |holder| StateBudget::new(holder, memory.share(holder));
        let groups = Arc::new(GroupCoordinators {
            offset_budget: budget(MemoryHolder::GroupOffsets),
            member_budget: budget(MemoryHolder::GroupMembers),
            replicas,
            metadata: metadata.clone(),
            catalog: Mutex::new((image, catalog)),
            commit_timeout: ms(config.offsets_commit_timeout_ms.into()),
            expiry_interval: ms(config.offsets_retention_check_interval_ms),
            settings_cache: Mutex::new(SettingsCache::new(metadata.clone(), config)),
            timer: Arc::default(),
            slots: Mutex::default(),
        });
        let replicated = replication::maintain_replication_factor(
            metadata,
            groups.replicas.clone(),
            replication_factor,
        );
        tasks.spawn(stop.clone().run_until_cancelled_owned(replicated));
        tasks.spawn(groups.clone().run(stop));
        groups
    }

    /// Returns the group's coordinator, or `NOT_COORDINATOR` if it is on another broker.
    pub async fn coordinator_for(&self, group: &str) -> Result<Arc<Coordinator>, ErrorCode> {
        let topic = self.offsets_topic().ok_or(ErrorCode::NotCoordinator)?;
        let partition = partition_of(group, topic.partitions.len());
        let coordinator = self.coordinator_at(&topic, partition).await?;
        coordinator.set_catalog(&self.catalog());
        Ok(coordinator)
    }

    /// Returns the catalog for the latest metadata image.
    pub fn catalog(&self) -> Arc<TopicCatalog> {
        let image = self.metadata.image();
        let mut cached = self.catalog.lock().unwrap_or_else(PoisonError::into_inner);
        if image.version > cached.0.version {
            if !TopicCatalog::is_same(&image, &cached.0) {
                cached.1 = Arc::new(TopicCatalog::from_image(&image));
            }
            cached.0 = image;
        }
        cached.1.clone()
    }

    /// Returns the coordinators of all partitions that this broker leads.
    pub async fn all(&self) -> Result<Vec<Arc<Coordinator>>, ErrorCode> {
        let Some(topic) = self.offsets_topic() else {
            return Ok(Vec::new());
        };
        let mut all = Vec::new();
        for partition in partitions(&topic) {
            match self.coordinator_at(&topic, partition).await {
                Ok(coordinator) => all.push(coordinator),
                Err(ErrorCode::NotCoordinator) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(all)
    }

    /// Returns the estimated memory of all committed offsets on this broker.
    pub fn offset_bytes(&self) -> usize {
        self.measure(GroupStateMachine::offset_bytes)
    }

    /// Returns the estimated memory of all group members on this broker.
    pub fn membership_bytes(&self) -> usize {
        self.measure(GroupStateMachine::membership_bytes)
    }

    fn measure(&self, bytes: fn(&GroupStateMachine) -> usize) -> usize {
        self.ready()
            .iter()
            .map(|coordinator| coordinator.inspect(bytes))
            .sum()
    }

    /// Checks that the committed offsets may grow by this much. Must not be called within a step.
    pub fn admit_offsets(&self, growth_bytes: usize) -> Result<(), ErrorCode> {
        let is_admitted = self
            .offset_budget
            .admit(growth_bytes, Instant::now(), || self.offset_bytes());
        is_admitted
            .then_some(())
            .ok_or(ErrorCode::InvalidCommitOffsetSize)
    }

    /// Checks that the group members may grow by this much. Must not be called within a step.
    pub fn admit_members(&self, growth_bytes: usize) -> Result<(), ErrorCode> {
        let is_admitted = self
            .member_budget
            .admit(growth_bytes, Instant::now(), || self.membership_bytes());
        is_admitted
            .then_some(())
            .ok_or(ErrorCode::GroupMaxSizeReached)
    }

    fn offsets_topic(&self) -> Option<Arc<HostedTopic>> {
        self.replicas.hosted().topic(OFFSETS_TOPIC).cloned()
    }

    async fn coordinator_at(
        &self,
        topic: &Arc<HostedTopic>,
        partition: i32,
    ) -> Result<Arc<Coordinator>, ErrorCode> {
        let mut state = self
            .ensure_loading(topic, partition)
            .ok_or(ErrorCode::NotCoordinator)?;
        let loaded = state.wait_for(|state| !matches!(state, LoadState::Loading));
        match tokio::time::timeout(LOAD_WAIT_TIMEOUT, loaded).await {
            Ok(Ok(state)) => match &*state {
                LoadState::Ready(coordinator) if !coordinator.has_failed() => {
                    Ok(coordinator.clone())
                }
                LoadState::Ready(_) | LoadState::Loading | LoadState::Failed => {
                    Err(ErrorCode::CoordinatorNotAvailable)
                }
            },
            Ok(Err(_)) => Err(ErrorCode::CoordinatorNotAvailable),
            Err(_) => Err(ErrorCode::CoordinatorLoadInProgress),
        }
    }

    /// Starts loading a partition's coordinator unless it is already loaded or loading. Returns
    /// `None` if this broker does not lead the partition.
    fn ensure_loading(
        &self,
        topic: &Arc<HostedTopic>,
        partition: i32,
    ) -> Option<watch::Receiver<LoadState>> {
        let handle = topic.partition(partition);
        let led = handle.and_then(|handle| {
            let positions = handle.positions();
            let is_led = positions.is_serving_leader() && !handle.is_offline();
            is_led.then_some((handle, positions))
        });
        let mut slots = self.lock();
        let Some((handle, positions)) = led else {
            if let Some(slot) = slots.remove(&partition) {
                slot.unload();
            }
            return None;
        };
        if let Some(slot) = slots.get(&partition)
            && !slot.is_stale(topic.topic.id, positions.term)
        {
            return Some(slot.state.clone());
        }
        let (sender, state) = watch::channel(LoadState::Loading);
        let slot = CoordinatorSlot {
            topic: topic.topic.id,
            term: positions.term,
            started_at: Instant::now(),
            state: state.clone(),
            unloaded: CancellationToken::new(),
        };
        let unloaded = slot.unloaded.clone();
        if let Some(previous) = slots.insert(partition, slot) {
            previous.unload();
        }
        let min_voters = topic.topic.partitions[partition.unsigned_abs() as usize]
            .replicas
            .len();
        let loader = CoordinatorLoader {
            partition,
            handle: handle.clone(),
            positions,
            settings: self.settings(),
            catalog: self.catalog(),
            timer: self.timer.clone(),
            commit_timeout: self.commit_timeout,
            min_voters: (topic.config.min_insync_replicas as usize).min(min_voters),
        };
        tokio::spawn(async move {
            let state = match unloaded.run_until_cancelled(loader.load()).await {
                Some(Some(coordinator)) => LoadState::Ready(Arc::new(coordinator)),
                Some(None) | None => LoadState::Failed,
            };
            sender.send_replace(state.clone());
            if let LoadState::Ready(coordinator) = state {
                // Register the coordinator's next deadline with the shared timer.
                coordinator.tick();
                // If the slot was unloaded during loading, `unload` did not see this coordinator.
                if unloaded.is_cancelled() {
                    coordinator.resign();
                }
            }
        });
        Some(state)
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<i32, CoordinatorSlot>> {
        self.slots.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the coordinators that are loaded and have not failed.
    pub fn ready(&self) -> Vec<Arc<Coordinator>> {
        let slots = self.lock();
        let ready = slots
            .values()
            .filter_map(|slot| match &*slot.state.borrow() {
                LoadState::Ready(coordinator) if !coordinator.has_failed() => {
                    Some(coordinator.clone())
                }
                _ => None,
            });
        ready.collect()
    }

    async fn run(self: Arc<GroupCoordinators>, stop: CancellationToken) {
        let mut poll = tokio::time::interval(POLL_INTERVAL);
        let mut expiry = tokio::time::interval(self.expiry_interval);
        expiry.reset();
        let mut topics = HashMap::new();
        loop {
            let due = self.timer.deadline().map(tokio::time::Instant::from_std);
            let timer = async {
                match due {
                    Some(due) => tokio::time::sleep_until(due).await,
                    None => std::future::pending().await,
                }
            };
            tokio::select! {
                () = stop.cancelled() => break,
                () = timer => self.tick(),
                () = self.timer.rescheduled.notified() => {}
                _ = poll.tick() => {
                    self.refresh_leadership();
                    self.set_settings();
                    self.handle_deleted_topics(&mut topics).await;
                }
                _ = expiry.tick() => self.for_each(|state_machine, now, effects| state_machine.expire(now, effects)).await,
            }
        }
        for slot in self.lock().values() {
            slot.unload();
        }
    }

    /// Fires the expired timers of every coordinator and schedules the next deadline.
    fn tick(&self) {
        self.timer.reset();
        for coordinator in self.ready() {
            coordinator.tick();
        }
    }

    /// Loads the partitions that this broker now leads and unloads those it no longer leads.
    fn refresh_leadership(&self) {
        let Some(topic) = self.offsets_topic() else {
            // The offsets topic does not exist or was deleted.
            for slot in std::mem::take(&mut *self.lock()).values() {
                slot.unload();
            }
            return;
        };
        for partition in partitions(&topic) {
            self.ensure_loading(&topic, partition);
        }
    }

    /// Applies dynamic broker and group settings to all loaded coordinators. A coordinator that is
    /// still loading receives them on the next poll.
    fn set_settings(&self) {
        let settings = self.settings();
        for coordinator in self.ready() {
            coordinator.set_settings(&settings);
        }
    }

    fn settings(&self) -> Arc<CoordinatorSettings> {
        let mut settings_cache = self
            .settings_cache
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        settings_cache.settings()
    }

    /// Deletes the committed offsets of deleted topics, so that a topic recreated under the same
    /// name starts without offsets.
    async fn handle_deleted_topics(&self, previous: &mut HashMap<Arc<str>, Uuid>) {
        let hosting = self.replicas.hosted();
        let exists = |name: &Arc<str>, id: &Uuid| {
            let topic = hosting.topic(name);
            topic.is_some_and(|topic| topic.topic.id == *id)
        };
        let deleted: Vec<(Arc<str>, Uuid)> = previous
            .iter()
            .filter(|(name, id)| !exists(name, id))
            .map(|(name, id)| (name.clone(), *id))
            .collect();
        if deleted.is_empty() && previous.len() == hosting.topics.len() {
            return;
        }
        *previous = hosting
            .topics
            .iter()
            .map(|(name, topic)| (name.clone(), topic.topic.id))
            .collect();
        if !deleted.is_empty() {
            self.for_each(|state_machine, _, effects| {
                state_machine.delete_topic_offsets(effects, &deleted)
            })
            .await;
        }
    }

    /// Runs a step on all coordinators concurrently, so that a coordinator that cannot commit does
    /// not delay the others or their timers.
    async fn for_each(
        &self,
        step: impl Fn(&mut GroupStateMachine, millrace_group::Now, &mut Effects),
    ) {
        let ready = self.ready();
        let steps = ready.iter().map(async |coordinator| {
            if let Err(error) = coordinator.step(&step).await {
                tracing::warn!(%error, "failed to delete obsolete committed offsets");
            }
        });
        join_all(steps).await;
    }
}

fn partitions(topic: &HostedTopic) -> std::ops::Range<i32> {
    0..i32::try_from(topic.partitions.len()).unwrap_or(i32::MAX)
}

/// Loads one partition's coordinator from the log.
struct CoordinatorLoader {
    partition: i32,
    handle: replica::PartitionHandle,
    positions: Positions,
    settings: Arc<CoordinatorSettings>,
    catalog: Arc<TopicCatalog>,
    timer: Arc<SharedTimer>,
    commit_timeout: Duration,
    min_voters: usize,
}

impl CoordinatorLoader {
    async fn load(self) -> Option<Coordinator> {
        let started_at = Instant::now();
        // A new leader has every acknowledged record, but may not yet know that they are committed.
        // Wait for the high watermark to reach the log end offset.
        let log_end = self.positions.log_end;
        while self.handle.positions().high_watermark < log_end {
            let last = Offset(log_end.0 - 1);
            let moved = self
                .handle
                .view()
                .wait_past(FetchIsolation::HighWatermark, last);
            if let Err(error) = moved.await {
                tracing::warn!(
                    partition = self.partition,
                    %error,
                    "failed to load {OFFSETS_TOPIC}: the high watermark did not reach the log end"
                );
                return None;
            }
        }
        let (settings, handle) = (self.settings.clone(), self.handle.clone());
        let catalog = self.catalog.clone();
        let work = tokio::task::spawn_blocking(move || {
            let mut state_machine = GroupStateMachine::new(settings, catalog);
            log::load(&mut state_machine, &handle, log_end).map(|records| (state_machine, records))
        });
        let (mut state_machine, records) = match work.await {
            Ok(Ok(loaded)) => loaded,
            Ok(Err(error)) => {
                tracing::error!(
                    partition = self.partition,
                    %error,
                    "failed to load {OFFSETS_TOPIC}"
                );
                return None;
            }
            Err(error) => {
                tracing::error!(
                    partition = self.partition,
                    %error,
                    "panic while loading {OFFSETS_TOPIC}"
                );
                return None;
            }
        };
        if records > 0 {
            tracing::info!(
                partition = self.partition,
                records,
                after = ?started_at.elapsed(),
                "loaded groups from {OFFSETS_TOPIC}"
            );
        }
        // No request is waiting yet, and starting session timers writes no records.
        let mut effects = Effects::default();
        state_machine.resume(self.timer.now(), &mut effects);
        debug_assert!(effects.is_empty());
        Some(Coordinator::new(CoordinatorParts {
            handle: self.handle,
            term: self.positions.term,
            state_machine,
            timer: self.timer,
            commit_timeout: self.commit_timeout,
            min_voters: self.min_voters,
        }))
    }
}
