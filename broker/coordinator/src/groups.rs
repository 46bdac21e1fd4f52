//! The group coordinators on this broker: one for each `__consumer_offsets` partition that it
//! leads, loaded when it becomes leader.

use super::coordinator::Coordinator;
use super::group_allowances::GroupBudgets;
use super::replication;
use super::settings_cache::SettingsCache;
use super::share::ShareRuntime;
use super::slots::CoordinatorSlots;
use super::time_lag::TimeLags;
use millrace_cluster::reconcile::Replicas;
use millrace_common::injected::{self, InjectedBug};
use millrace_common::memory_plan::MemoryPlan;
use millrace_common::metrics::Refusals;
use millrace_common::ports::Index;
use millrace_config::BrokerConfig;
use millrace_group::catalog::TopicCatalog;
use millrace_group::effects::Effects;
use millrace_group::settings::CoordinatorSettings;
use millrace_group::state_machine::GroupStateMachine;
use millrace_limits::AllowanceRule;
use millrace_metadata::{self as metadata, MetadataImage};
use millrace_wire::ErrorCode;
use millrace_wire::group_records::GroupRecord;
use parking_lot::Mutex;
use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use uuid::Uuid;

pub(crate) type GroupCoordinator = Coordinator<GroupStateMachine>;

/// The internal topic that stores group metadata and committed offsets.
pub const OFFSETS_TOPIC: &str = "__consumer_offsets";

/// How often to check for changes in leadership, settings and topics.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Loads and unloads coordinators as leadership changes, and routes each group to its coordinator.
pub struct GroupCoordinators {
    pub(crate) replicas: Replicas,
    pub(crate) metadata: metadata::MetadataHandle,
    /// The most recently seen metadata image and the catalog built from it.
    catalog: Mutex<(Arc<MetadataImage>, Arc<TopicCatalog>)>,
    settings_cache: Mutex<SettingsCache>,
    expiry_interval: Duration,
    pub(crate) budgets: GroupBudgets,
    pub(crate) refusals: Arc<Refusals>,
    pub(crate) share: ShareRuntime,
    pub(crate) time_lags: Mutex<Arc<TimeLags>>,
    pub(crate) slots: CoordinatorSlots<GroupStateMachine>,
}

impl GroupCoordinators {
    /// Starts the background tasks, which track this broker's leaderships until `stop` is canceled.
    pub fn start(
        replicas: Replicas,
        metadata: metadata::MetadataHandle,
        config: Arc<BrokerConfig>,
        memory: MemoryPlan,
        refusals: Arc<Refusals>,
        stop: CancellationToken,
        tasks: &TaskTracker,
    ) -> Arc<GroupCoordinators> {
        let ms = |ms: i64| Duration::from_millis(u64::try_from(ms).unwrap_or(1).max(1));
        let replication_factor =
            usize::try_from(config.offsets_topic_replication_factor).unwrap_or(1);
        let image = metadata.image();
        let catalog = Arc::new(TopicCatalog::from_image(&image));
        let rule = AllowanceRule::new(config.principal_allowance_percent);
        let groups = Arc::new(GroupCoordinators {
            budgets: GroupBudgets::new(memory, rule, &refusals),
            refusals,
            share: ShareRuntime::new(rule),
            time_lags: Mutex::default(),
            slots: CoordinatorSlots::new(
                replicas.clone(),
                ms(config.offsets_commit_timeout_ms.into()),
            ),
            replicas,
            metadata: metadata.clone(),
            catalog: Mutex::new((image, catalog)),
            expiry_interval: ms(config.offsets_retention_check_interval_ms),
            settings_cache: Mutex::new(SettingsCache::new(metadata.clone(), config)),
        });

        let replicated = replication::maintain_replication_factor(
            OFFSETS_TOPIC,
            metadata,
            groups.replicas.clone(),
            replication_factor,
        );
        tasks.spawn(stop.clone().run_until_cancelled_owned(replicated));

        groups.serve_share_requests();
        let retries = groups.clone().retry_share_changes();
        tasks.spawn(stop.clone().run_until_cancelled_owned(retries));
        let surveys = groups.clone().survey_share_groups();
        tasks.spawn(stop.clone().run_until_cancelled_owned(surveys));

        let surveys = groups.clone().survey_time_lags();
        tasks.spawn(stop.clone().run_until_cancelled_owned(surveys));

        tasks.spawn(groups.clone().run(stop));
        groups
    }

    /// Returns the group's coordinator, or `NOT_COORDINATOR` if it is on another broker.
    pub async fn coordinator_for(&self, group: &str) -> Result<Arc<GroupCoordinator>, ErrorCode> {
        let partition = self.slots.partition_for(group)?;
        self.coordinator_at(partition).await
    }

    /// Returns the records that recreate the committed offsets in one partition of the offsets
    /// topic.
    pub async fn offset_records(&self, partition: i32) -> Result<Vec<GroupRecord>, ErrorCode> {
        let coordinator = self.coordinator_at(partition).await?;
        coordinator
            .read(|state_machine| state_machine.offsets().records())
            .await
    }

    pub(crate) async fn coordinator_at(
        &self,
        partition: i32,
    ) -> Result<Arc<GroupCoordinator>, ErrorCode> {
        let coordinator = self
            .slots
            .get(partition, &|| self.new_state_machine())
            .await?;
        self.update_catalog(&coordinator);
        Ok(coordinator)
    }

    /// Gives a coordinator the latest catalog. Its offsets follow their topics in the same step, before
    /// a commit for a new topic can overwrite those of a deleted one.
    fn update_catalog(&self, coordinator: &GroupCoordinator) {
        let catalog = self.catalog();
        let ((), _) = coordinator.submit(|state_machine, now, effects| {
            state_machine.set_catalog(&catalog);
            state_machine.follow_topics(now, effects);
        });
    }

    /// Returns the coordinators of all partitions that this broker leads.
    pub async fn all(&self) -> Result<Vec<Arc<GroupCoordinator>>, ErrorCode> {
        self.slots.all(&|| self.new_state_machine()).await
    }

    /// Returns the coordinators that are loaded and have not failed.
    pub fn ready(&self) -> Vec<Arc<GroupCoordinator>> {
        self.slots.ready()
    }

    pub(crate) fn new_state_machine(&self) -> GroupStateMachine {
        GroupStateMachine::new(self.settings(), self.catalog())
    }

    /// Returns the catalog for the latest metadata image.
    pub fn catalog(&self) -> Arc<TopicCatalog> {
        let image = self.metadata.image();
        let mut cached = self.catalog.lock();
        if image.version > cached.0.version {
            if let Some(catalog) = cached.1.updated(&cached.0, &image) {
                cached.1 = Arc::new(catalog);
            }
            cached.0 = image;
        }
        cached.1.clone()
    }

    async fn run(self: Arc<GroupCoordinators>, stop: CancellationToken) {
        let mut poll = tokio::time::interval(POLL_INTERVAL);
        let mut expiry = tokio::time::interval(self.expiry_interval);
        expiry.reset();
        let mut topics = HashMap::new();
        let mut topics_version = Index::ZERO;
        loop {
            let due = self
                .slots
                .timer
                .deadline()
                .map(tokio::time::Instant::from_std);
            let timer = async {
                match due {
                    Some(due) => tokio::time::sleep_until(due).await,
                    None => std::future::pending().await,
                }
            };
            tokio::select! {
                () = stop.cancelled() => break,
                () = timer => self.tick(),
                () = self.slots.timer.rescheduled.notified() => {}
                _ = poll.tick() => {
                    self.slots.refresh_leadership(&|| self.new_state_machine());
                    self.set_settings();
                    self.ready().iter().for_each(|coordinator| self.update_catalog(coordinator));
                    self.limit_saves();
                    let version = self.replicas.hosted().version;
                    if std::mem::replace(&mut topics_version, version) != version {
                        self.handle_deleted_topics(&mut topics);
                    }
                }
                _ = expiry.tick() => self.expire_offsets().await,
            }
        }
        self.slots.unload_all();
    }

    async fn expire_offsets(&self) {
        if !millrace_process::clock::is_trusted() {
            return;
        }
        self.for_each(|state_machine, now, effects| state_machine.expire(now, effects));
        if injected::is_active(InjectedBug::ExpiryBlocksSettings) {
            for coordinator in self.ready() {
                let _ = coordinator.step(|_, _, _| ()).await;
            }
        }
    }

    /// Fires the expired timers of every coordinator and schedules the next deadline.
    fn tick(&self) {
        self.slots.timer.reset();
        for coordinator in self.ready() {
            coordinator.tick();
        }
    }

    /// Applies dynamic broker and group settings to all loaded coordinators. A coordinator that is
    /// still loading receives them on the next poll.
    fn set_settings(&self) {
        let settings = self.settings();
        for coordinator in self.ready() {
            coordinator.update(|state_machine| state_machine.set_settings(&settings));
        }
    }

    fn settings(&self) -> Arc<CoordinatorSettings> {
        let mut settings_cache = self.settings_cache.lock();
        settings_cache.settings()
    }

    /// Deletes the committed offsets of deleted topics, so that a topic recreated under the same
    /// name starts without offsets. Those of a kept topic are saved instead.
    fn handle_deleted_topics(&self, previous: &mut HashMap<Arc<str>, Uuid>) {
        let hosting = self.replicas.hosted();
        let exists = |name: &Arc<str>, id: &Uuid| {
            let topic = hosting.topic(name);
            topic.is_some_and(|topic| topic.topic.id == *id)
        };
        let mut deleted: Vec<(Arc<str>, Uuid)> = previous
            .iter()
            .filter(|(name, id)| !exists(name, id))
            .map(|(name, id)| (name.clone(), *id))
            .collect();
        if deleted.is_empty() && previous.len() == hosting.topics.size() {
            return;
        }
        *previous = hosting
            .topics
            .iter()
            .map(|(name, topic)| (name.clone(), topic.topic.id))
            .collect();

        deleted.retain(|(_, id)| hosting.stored_topic(id).is_none());
        if !deleted.is_empty() {
            self.for_each(|state_machine, _, effects| {
                state_machine.delete_topic_offsets(effects, &deleted)
            });
        }
    }

    /// Runs a step on all coordinators without waiting for its records to commit, so that a
    /// coordinator that cannot commit delays neither timers nor new settings. The coordinator logs
    /// a failed append.
    fn for_each(&self, step: impl Fn(&mut GroupStateMachine, millrace_group::Now, &mut Effects)) {
        for coordinator in self.ready() {
            let ((), _) = coordinator.submit(&step);
        }
    }
}
