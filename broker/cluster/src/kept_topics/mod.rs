//! Measures the deleted topics that are kept, and has them removed when their time is up or they
//! are in the way. See docs/design/undo.md.
//!
//! Each broker runs this task for its own settings and disks. Several brokers may ask for the same
//! removal, which the active controller then writes once.
//!
//! - `rules.rs`: the decisions, without I/O.
//! - `disks.rs`: the sizes of the local replicas, and the free space.

mod disks;
mod rules;

use crate::effective_config::EffectiveConfig;
use crate::reconcile::Replicas;
use millrace_config::BrokerConfig;
use millrace_metadata::deleted::{KeptTopics, RemovalCause};
use millrace_metadata::{MetadataCommand, MetadataHandle, MetadataImage};
use millrace_process::clock;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// How long the space of removed topics may take to show as free, while no disk is full yet.
const RELEASE_DELAY: Duration = Duration::from_secs(10);

/// How long the balancer has to start moving the kept topics that a drain has left.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(30);

struct KeptTopicsTask {
    replicas: Replicas,
    metadata: MetadataHandle,
    config: EffectiveConfig,
    /// The time of the last removal for disk space.
    freed_space_at: Option<Instant>,
    /// Since when only kept topics are left on a draining broker, and nothing moves.
    drain_stalled_since: Option<Instant>,
}

impl Replicas {
    /// Spawns the task that looks after the kept topics.
    pub fn spawn_kept_topics_task(&self, config: Arc<BrokerConfig>) {
        let context = self.cluster().context();
        let task = KeptTopicsTask {
            replicas: self.clone(),
            metadata: context.metadata.clone(),
            config: EffectiveConfig::new(config),
            freed_space_at: None,
            drain_stalled_since: None,
        };
        let stop = context.stop.clone();
        context
            .tasks
            .spawn(stop.run_until_cancelled_owned(task.run()));
    }
}

impl KeptTopicsTask {
    async fn run(mut self) {
        loop {
            tokio::time::sleep(CHECK_INTERVAL).await;
            if self.metadata.image().topics.kept_count() == 0 {
                self.drain_stalled_since = None;
                continue;
            }

            self.remove_expired().await;
            self.remove_empty().await;
            self.unblock_drains().await;
            self.free_disk_space().await;
            self.measure().await;
        }
    }

    async fn remove_expired(&mut self) {
        // Outdated metadata may lack a longer retention that has just been set.
        if !self.expired().is_empty() && self.metadata.read_barrier().await.is_ok() {
            let expired = self.expired();
            self.remove(expired, RemovalCause::Expired).await;
        }
    }

    fn expired(&mut self) -> KeptTopics {
        let image = self.metadata.image();
        self.config.update(&image);

        // The user may have given the setting only to the brokers.
        let config = self.config.current();
        if config.is_dedicated_controller || !clock::is_trusted() {
            return KeptTopics::new();
        }
        rules::expired(&image, config.kept_topic_lifetime_ms(), clock::now_ms())
    }

    async fn remove_empty(&self) {
        let empty = rules::empty(&self.metadata.image());
        self.remove(empty, RemovalCause::Empty).await;
    }

    async fn unblock_drains(&mut self) {
        let image = self.metadata.image();
        let stranded = rules::stranded(&image);
        if stranded.is_empty() || self.is_moving_replicas(&image) {
            self.drain_stalled_since = None;
            return;
        }

        let stalled_since = self.drain_stalled_since.get_or_insert_with(Instant::now);
        if stalled_since.elapsed() >= DRAIN_TIMEOUT {
            self.remove(stranded, RemovalCause::Drain).await;
        }
    }

    /// Returns whether any reassignment has its leader and all of its new brokers.
    fn is_moving_replicas(&self, image: &MetadataImage) -> bool {
        let cluster = self.replicas.cluster();
        image.topics.reassigning().any(|partition| {
            cluster.leadership().live_leader(partition.group).is_some()
                && partition.adding.iter().all(|id| cluster.may_be_up(*id))
        })
    }

    async fn free_disk_space(&mut self) {
        let is_releasing = self
            .freed_space_at
            .is_some_and(|freed_at| freed_at.elapsed() < RELEASE_DELAY);
        let min_free_bytes = self.config.current().min_free_bytes;
        let victims = self
            .on_disks(move |replicas| disks::victims(replicas, min_free_bytes, is_releasing))
            .await;

        if !victims.is_empty() {
            self.remove(victims, RemovalCause::DiskSpace).await;
            self.freed_space_at = Some(Instant::now());
        }
    }

    async fn measure(&self) {
        let sizes = self.on_disks(disks::unreported_sizes).await;
        if !sizes.is_empty() {
            let broker = self.replicas.cluster().me();
            self.submit(MetadataCommand::MeasureKeptTopics { broker, sizes })
                .await;
        }
    }

    /// Runs work that may wait for a log directory's locks.
    async fn on_disks<T: Default + Send + 'static>(
        &self,
        work: impl FnOnce(&Replicas) -> T + Send + 'static,
    ) -> T {
        let replicas = self.replicas.clone();
        let result = tokio::task::spawn_blocking(move || work(&replicas)).await;
        result.unwrap_or_default()
    }

    async fn remove(&self, topics: KeptTopics, cause: RemovalCause) {
        if !topics.is_empty() {
            self.submit(MetadataCommand::RemoveKeptTopics { topics, cause })
                .await;
        }
    }

    /// The next check repeats a command that has failed.
    async fn submit(&self, command: MetadataCommand) {
        let last_retry = Instant::now() + CHECK_INTERVAL;
        if let Err(error) = self.metadata.submit_until(command, Some(last_retry)).await {
            tracing::debug!(%error, "cannot update the kept topics");
        }
    }
}
