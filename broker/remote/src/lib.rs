//! The I/O of tiered storage: it moves records between the replicas and a bucket in an object
//! store. `millrace-tiered` defines the objects and makes the decisions. See
//! `docs/design/tiered-storage.md`.
//!
//! The bucket has this layout below `millrace.remote.storage.url`:
//!
//! ```text
//! <cluster ID>.<random suffix>/
//!     topics/<topic ID>/<partition>/<sequence>-<term>-<attempt>   records
//!     topics/<topic ID>/backup/<partition>/<the same>             chains of restore points
//!     points/<time>                                               restore points
//!     metadata/<log index>                                        backups of the metadata
//!     brokers/<node ID>                                           written by each access check
//!     taken-over-by/<cluster directory>                           see `restore`
//! ```
//!
//! - `store` creates the store's client, `bucket` uses it, and `access` checks that it works.
//!   `contained` keeps the client's panics from stopping the broker.
//! - `leader` does the work for the partitions that this broker leads: uploads, retention,
//!   deletion, backups, and their part of a restore.
//! - `points` takes restore points.
//! - `disabling` ends tiered storage for a topic. It also runs on a broker without a bucket.
//! - `controller` backs up the metadata, and deletes the objects of deleted topics.
//! - `reader` downloads blocks for consumers, and `footers` caches the objects' indexes.
//! - [`restore`] creates topics, or a whole cluster, from a bucket.
//!
//! **Invariant:** nothing outside this crate waits for the store, except a request for records that
//! are only there, and for a few seconds the removal of records that a restore point needs. All of
//! its work runs on threads of its own.

mod access;
mod bucket;
mod contained;
mod controller;
mod disabling;
mod error;
mod footers;
mod leader;
mod lookup;
mod points;
mod rate_limit;
mod reader;
pub mod restore;
mod stats;
mod store;
mod upload;

pub use error::{FailureReason, Operation, StoreError};
pub use leader::LeaderTotals;
pub use lookup::{BucketLookup, NewestObject};
pub use points::{PointList, format_time};
pub use reader::{CachedBlock, RemoteRead, RemoteReader};
pub use stats::RemoteStats;

use access::AccessState;
use bucket::WritableBucket;
use error::TaskError;
use footers::FooterCache;
use leader::LeaderStates;
use millrace_cluster::EffectiveConfig;
use millrace_cluster::reconcile::Replicas;
use millrace_common::memory_plan::{MemoryHolder, MemoryPlan};
use millrace_config::BrokerConfig;
use millrace_coordinator::{GroupCoordinators, TransactionCoordinators};
use millrace_limits::{AllowanceRule, Ledger, Pool};
use millrace_metadata::remote::RemoteChange;
use millrace_metadata::{MetadataCommand, MetadataHandle};
use millrace_process::log_limiter::LogLimiter;
use parking_lot::Mutex;
use points::RestorePoints;
use rate_limit::RateLimit;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::runtime::{Handle, Runtime};
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

/// How often caches expire their contents, and dynamic settings and the status are refreshed.
const HOUSEKEEPING_INTERVAL: Duration = Duration::from_secs(1);

/// The part of the memory for downloads that caches footers.
const FOOTER_CACHE_DIVISOR: usize = 8;

/// The parts of the broker that tiered storage works with.
pub struct RemoteStorageParts {
    pub config: Arc<BrokerConfig>,
    pub cluster_id: String,
    pub metadata: MetadataHandle,
    pub replicas: Replicas,
    pub groups: Arc<GroupCoordinators>,
    pub transactions: Arc<TransactionCoordinators>,
    /// The plan for all of the broker's memory.
    pub memory: MemoryPlan,
    pub stop: CancellationToken,
    pub tasks: TaskTracker,
}

/// One broker's tiered storage.
pub struct RemoteStorage {
    config: Arc<BrokerConfig>,
    effective: Mutex<EffectiveConfig>,
    cluster_id: String,
    started_at: Instant,
    metadata: MetadataHandle,
    replicas: Replicas,
    groups: Arc<GroupCoordinators>,
    transactions: Arc<TransactionCoordinators>,
    bucket: WritableBucket,
    footers: Arc<FooterCache>,
    reader: Arc<RemoteReader>,
    upload_memory: Pool,
    upload_rate: RateLimit,
    leaders: LeaderStates,
    points: RestorePoints,
    access: Mutex<AccessState>,
    /// Held while a restore creates its topics.
    restore_lock: tokio::sync::Mutex<()>,
    stats: Arc<RemoteStats>,
    log_limiter: LogLimiter,
    spawner: Spawner,
    runtime: Option<Runtime>,
}

/// Starts tasks on the threads of tiered storage. They end when the broker stops.
#[derive(Clone)]
struct Spawner {
    runtime: Handle,
    stop: CancellationToken,
    tasks: TaskTracker,
}

impl Spawner {
    fn spawn<T: Send + 'static>(
        &self,
        task: impl Future<Output = T> + Send + 'static,
    ) -> JoinHandle<Option<T>> {
        let task = self.stop.clone().run_until_cancelled_owned(task);
        self.tasks.spawn_on(task, &self.runtime)
    }
}

impl RemoteStorage {
    /// Starts tiered storage if the settings enable it. Fails if they are invalid, or if topics
    /// need tiered storage and it is not enabled. It does not wait for the store.
    pub fn start(parts: RemoteStorageParts) -> Result<Option<Arc<RemoteStorage>>, String> {
        let config = parts.config;
        let Some(url) = &config.remote_storage_url else {
            let image = parts.metadata.image();
            return match image.topics.values().find(|topic| topic.is_tiered()) {
                Some(topic) => Err(format!(
                    "topic {} has remote.storage.enable=true, so this broker needs \
                     remote.log.storage.system.enable=true and millrace.remote.storage.url",
                    topic.name
                )),
                None => {
                    let task = disabling::run_without_bucket(parts.metadata, parts.replicas);
                    parts
                        .tasks
                        .spawn(parts.stop.run_until_cancelled_owned(task));
                    Ok(None)
                }
            };
        };
        restore::time_at_startup(&config)?;
        let bucket = WritableBucket::open(url, &config)
            .map_err(|reason| format!("millrace.remote.storage.url: {reason}"))?;

        // Signing, encrypting and verifying objects takes CPU time that requests must not wait for.
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        let runtime = millrace_process::runtime_builder("remote-storage")
            .worker_threads(cores.div_ceil(4))
            .enable_all()
            .build()
            .map_err(|error| format!("cannot start the threads: {error}"))?;
        let spawner = Spawner {
            runtime: runtime.handle().clone(),
            stop: parts.stop,
            tasks: parts.tasks,
        };

        let rule = AllowanceRule::new(config.principal_allowance_percent);
        let download_bytes = parts.memory.share(MemoryHolder::RemoteDownloads);
        let footer_bytes = download_bytes / FOOTER_CACHE_DIVISOR;
        let footers = Arc::new(FooterCache::new((*bucket).clone(), footer_bytes));
        let stats = Arc::<RemoteStats>::default();
        let storage = Arc::new(RemoteStorage {
            reader: Arc::new(RemoteReader::new(
                footers.clone(),
                Pool::new(download_bytes - footer_bytes, rule),
                Pool::new(config.remote_log_reader_max_pending_tasks, rule),
                stats.clone(),
                spawner.clone(),
            )),
            upload_memory: Pool::new(parts.memory.share(MemoryHolder::RemoteUploads), rule),
            upload_rate: RateLimit::default(),
            effective: Mutex::new(EffectiveConfig::new(config.clone())),
            config,
            cluster_id: parts.cluster_id,
            started_at: Instant::now(),
            metadata: parts.metadata,
            replicas: parts.replicas,
            groups: parts.groups,
            transactions: parts.transactions,
            bucket,
            footers,
            leaders: LeaderStates::default(),
            points: RestorePoints::default(),
            access: Mutex::default(),
            restore_lock: tokio::sync::Mutex::default(),
            stats,
            log_limiter: LogLimiter::new(1),
            spawner,
            runtime: Some(runtime),
        });

        storage.apply_rate_limits();
        storage.spawner.spawn(storage.clone().keep_house());
        storage.spawner.spawn(storage.clone().check_access());
        storage.spawner.spawn(storage.clone().run_leaders());
        storage.spawner.spawn(storage.clone().run_disabling());
        storage.spawner.spawn(storage.clone().back_up_metadata());
        storage
            .spawner
            .spawn(storage.clone().purge_deleted_topics());
        storage.start_restore_points();
        Ok(Some(storage))
    }

    pub fn reader(&self) -> &Arc<RemoteReader> {
        &self.reader
    }

    pub fn stats(&self) -> &RemoteStats {
        &self.stats
    }

    /// Returns the ledgers of the memory for downloads and uploads.
    pub fn memory(&self) -> [(MemoryHolder, Ledger); 2] {
        [
            (MemoryHolder::RemoteDownloads, self.reader.memory().ledger()),
            (MemoryHolder::RemoteUploads, self.upload_memory.ledger()),
        ]
    }

    /// Returns the broker's settings, including dynamic ones.
    fn current_config(&self) -> Arc<BrokerConfig> {
        let mut effective = self.effective.lock();
        effective.update(&self.metadata.image());
        effective.current().clone()
    }

    fn task_interval(&self) -> Duration {
        Duration::from_millis(self.config.remote_log_manager_task_interval_ms)
    }

    fn backup_interval(&self) -> Duration {
        Duration::from_millis(self.current_config().remote_storage_backup_interval_ms)
    }

    fn delete_delay(&self) -> Duration {
        Duration::from_millis(self.config.remote_storage_delete_delay_ms)
    }

    fn apply_rate_limits(&self) {
        let config = self.current_config();
        self.upload_rate
            .set(config.remote_log_manager_copy_max_bytes_per_second);
        self.reader
            .rate
            .set(config.remote_log_manager_fetch_max_bytes_per_second);
    }

    async fn keep_house(self: Arc<Self>) {
        loop {
            tokio::time::sleep(HOUSEKEEPING_INTERVAL).await;
            self.apply_rate_limits();
            self.reader.expire();
            self.points.participant.drop_abandoned_attempt();
            self.publish_status();
        }
    }

    async fn change_metadata(&self, change: RemoteChange) -> Result<(), TaskError> {
        let command = MetadataCommand::ChangeRemote(change);
        self.metadata.submit(command).await?;
        Ok(())
    }

    /// Counts and logs the failure of a background task. Returns its description for the cluster's
    /// status, or `None` if the task was only interrupted.
    fn report(&self, subject: &str, error: &TaskError) -> Option<String> {
        match error {
            TaskError::Interrupted => return None,
            TaskError::Store(error) => self.stats.count_error(error),
            TaskError::Other(_) => {}
        }
        if let Some(suppressed) = self.log_limiter.try_acquire() {
            tracing::warn!(suppressed, "tiered storage: {subject}: {error}");
        }
        Some(format!("{subject}: {error}"))
    }
}

impl Drop for RemoteStorage {
    fn drop(&mut self) {
        // The last reference may be dropped by a task, which must not block.
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}

/// Runs disk I/O or other long work on a blocking thread.
async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, TaskError> {
    tokio::task::spawn_blocking(work)
        .await
        .map_err(|_| TaskError::Interrupted)
}
