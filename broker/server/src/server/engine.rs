//! Opens and closes the replica engine, which owns the log directories, and translates the broker's
//! settings into its options.

use super::{SHUTDOWN_GRACE_PERIOD, ServerError};
use crate::identity::BrokerIdentity;
use crate::memory;
use millrace_api::Broker;
use millrace_cluster::ClusterBuilder;
use millrace_common::memory_plan::{MemoryHolder, MemoryPlan};
use millrace_config::BrokerConfig;
use millrace_metadata as metadata;
use millrace_replica::{self as replica, Engine, EngineOptions, ProducerLimit, SharedNetwork};
use millrace_storage::erase;
use millrace_storage::log_dir::LogDirOptions;
use millrace_wire::buffer;
use std::num::NonZero;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio_util::sync::CancellationToken;

/// With this many sealing threads, the log thread is a directory's slowest stage.
const MAX_SEAL_THREADS: usize = 4;

/// This many operations at a time hide the latency of a network volume.
const SEAL_FILES: usize = 8;

/// The largest default budget of the replayed log.
const MAX_REPLAYED_BYTES: u64 = 8 << 30;

/// The cleaner's key map may take `millrace.memory.bytes` divided by this, which is far more than
/// its share of the memory plan. Only a round over millions of keys needs that much.
const CLEANER_MEMORY_DIVISOR: usize = 4;

pub(super) type EngineAdjustment = Box<dyn FnOnce(&mut EngineOptions) + Send>;

pub(super) async fn open_engine(
    config: &Arc<BrokerConfig>,
    identity: &BrokerIdentity,
    cluster: &ClusterBuilder,
    adjust: Option<EngineAdjustment>,
) -> Result<Arc<Engine>, ServerError> {
    buffer::set_max_idle_bytes(memory::plan(config).max_idle_buffer_bytes());

    let mut options = engine_options(config);
    options.metadata_peer = identity.metadata_replica;
    options.bootstraps_metadata = false;
    options.network = SharedNetwork(cluster.network());
    if let Some(adjust) = adjust {
        adjust(&mut options);
    }

    let open = move || Engine::open_dormant(&options);
    let opened = tokio::task::spawn_blocking(open).await;
    let engine = opened.map_err(|error| replica::Error::Io {
        path: config.log_dirs[0].display().to_string(),
        reason: error.to_string(),
    })??;
    Ok(Arc::new(engine))
}

/// Closes the log directories, so that another process can open them.
pub(super) async fn close_engine(engine: Arc<Engine>) {
    let mut engine = engine;
    let deadline = Instant::now() + SHUTDOWN_GRACE_PERIOD;
    let engine = loop {
        match Arc::try_unwrap(engine) {
            Ok(engine) => break engine,
            Err(_) if Instant::now() >= deadline => {
                tracing::warn!(
                    "the log directories are still in use; they will be closed when the process \
                     exits"
                );
                return;
            }
            Err(shared) => engine = shared,
        }
        // A request handler still holds a reference.
        tokio::time::sleep(Duration::from_millis(1)).await;
    };
    if tokio::task::spawn_blocking(move || drop(engine))
        .await
        .is_err()
    {
        tracing::error!("closing the directories panicked");
    }
}

/// Passes the dynamic broker settings on to the maintenance threads, now and after each change.
pub(super) async fn follow_maintenance_settings(broker: Arc<Broker>, stop: CancellationToken) {
    let mut images = broker.metadata.watch();
    let mut applied: Option<Arc<BrokerConfig>> = None;
    loop {
        let config = broker.config();
        if applied
            .as_ref()
            .is_none_or(|applied| !Arc::ptr_eq(applied, &config))
        {
            let options = engine_options(&config).maintenance;
            broker.replicas.engine().set_maintenance_options(&options);
            applied = Some(config);
        }
        tokio::select! {
            Ok(()) = images.changed() => {}
            () = stop.cancelled() => return,
        }
    }
}

fn engine_options(config: &BrokerConfig) -> EngineOptions {
    let mut options = EngineOptions::new(config.log_dirs.clone());
    options.metadata_directory = config.log_dirs.first().cloned();
    options.metadata_limits = metadata::MetadataLimits::from_config(config);
    options.metadata_observer = millrace_security::audit_commit;
    let cores = std::thread::available_parallelism().map_or(1, NonZero::get);
    options.workers = match config.raft_workers {
        // Leave cores for the log writers, connections and background work.
        0 => cores.div_ceil(4),
        workers => workers,
    };
    options.tick = Duration::from_millis(config.raft_tick_ms);
    set_log_bounds(config, &mut options.log_dir);
    options.log_dir.seal_threads = (cores / 4).clamp(2, MAX_SEAL_THREADS).min(cores);
    options.log_dir.seal_files = SEAL_FILES;
    options.log_dir.min_free_bytes = config.min_free_bytes;
    let plan = memory::local_plan(config);
    set_log_memory(config, plan, &mut options.log_dir);

    // The coordinators' records are bounded by the pool for responses, and by its overdrafts.
    let raft = &mut options.raft;
    let coordinator_bytes = 2 * plan.share(MemoryHolder::Responses);
    let factor = coordinator_bytes.div_ceil(raft.max_uncommitted_bytes as usize);
    raft.bypass_factor = raft.bypass_factor.max(factor);

    let share_per_directory = |holder| plan.share(holder) / config.log_dirs.len();
    options.log_dir.cache_bytes = share_per_directory(MemoryHolder::TailCache);
    options.log_dir.base_run_bytes = config.sealed_run_bytes;
    options.column_families.block_cache_bytes = share_per_directory(MemoryHolder::BlockCache);
    options.column_families.max_open_files = config.max_open_files;
    // One sealing round may move the whole shared log.
    options.column_families.low_space_bytes = config
        .min_free_bytes
        .saturating_add(options.log_dir.log_limit_bytes);
    let ms = |ms: i64| Duration::from_millis(u64::try_from(ms).unwrap_or(0));
    let maintenance = &mut options.maintenance;
    maintenance.initial_delay = ms(config.log_initial_task_delay_ms);
    maintenance.retention_check_interval = ms(config.log_retention_check_interval_ms);
    maintenance.cleaner_backoff = ms(config.log_cleaner_backoff_ms);
    maintenance.erase_delay = ms(config.erase_delay_ms);
    maintenance.scrub_interval = ms(config.scrub_interval_ms);

    // The directories share the cleaner's limits, as Kafka's cleaner threads do.
    let directories = config.log_dirs.len();
    let max_buffer_bytes = plan.total_bytes / CLEANER_MEMORY_DIVISOR;
    let buffer_bytes = usize::try_from(config.log_cleaner_dedupe_buffer_size).unwrap_or(usize::MAX);
    maintenance.cleaner_buffer_bytes = buffer_bytes.min(max_buffer_bytes) / directories;
    maintenance.cleaner_load_factor = config.log_cleaner_io_buffer_load_factor;
    let rate = config.log_cleaner_io_max_bytes_per_second / directories as f64;
    maintenance.cleaner_bytes_per_second = if rate > 0.0 { rate } else { f64::MAX };

    maintenance.producer_limit = ProducerLimit::new(plan.max_producers());
    maintenance.producer_expiry_check_interval =
        ms(config.producer_id_expiration_check_interval_ms.into());
    options
}

/// Applies `millrace.log.budget.bytes` and `millrace.log.limit.bytes`, each of which may be -1.
fn set_log_bounds(config: &BrokerConfig, options: &mut LogDirOptions) {
    let default_budget = options.log_budget_bytes;
    let default_limit = options.log_limit_bytes;
    let given = |bytes: i64| u64::try_from(bytes).ok();
    let (budget, limit) = match (
        given(config.log_budget_bytes),
        given(config.log_limit_bytes),
    ) {
        (Some(budget), Some(limit)) => (budget, limit),
        (Some(budget), None) => (
            budget,
            default_limit + budget.saturating_sub(default_budget),
        ),
        (None, Some(limit)) => (
            (limit / 3 * 2).clamp(2 * options.log.segment_bytes, default_budget),
            limit,
        ),
        (None, None) => {
            // Erasure must be able to copy the whole log in time.
            let delay = Duration::from_millis(config.erase_delay_ms.unsigned_abs());
            let copy_seconds = erase::max_indexed_lifetime(delay).as_secs();
            options.max_log_budget_bytes =
                default_budget.max(copy_seconds * erase::ASSUMED_COPY_BYTES_PER_SECOND);
            (default_budget, default_limit)
        }
    };
    options.set_log_bounds(budget, limit);
}

/// Applies `millrace.log.replay.bytes`, and limits the parts of a log that take memory.
fn set_log_memory(config: &BrokerConfig, plan: MemoryPlan, options: &mut LogDirOptions) {
    let directories = config.log_dirs.len();
    options.max_indexed_runs = plan.max_indexed_runs() / directories;
    options.max_replayed_entries = (plan.max_replayed_entries() / directories) as u64;

    if let Ok(bytes) = u64::try_from(config.log_replay_bytes) {
        options.max_replayed_bytes = bytes;
    } else {
        let max_bytes = MAX_REPLAYED_BYTES.min((plan.max_replayed_bytes() / directories) as u64);
        options.max_replay_growth_bytes = max_bytes.saturating_sub(options.max_replayed_bytes);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use millrace_config::ConfigSources;

    #[test]
    fn rocksdb_settings_are_applied() {
        let folder = tempfile::tempdir().expect("a folder");
        let overrides = [
            "node.id=1",
            "listeners=PLAINTEXT://localhost:0",
            &format!("log.dirs={}", folder.path().display()),
            "millrace.max.open.files=77",
            "millrace.memory.bytes=160000000",
        ];
        let sources = ConfigSources {
            overrides: overrides.map(str::to_owned).into(),
            ..ConfigSources::default()
        };
        let options = engine_options(&BrokerConfig::load(&sources).expect("it is valid").config);
        assert_eq!(options.column_families.block_cache_bytes, 10_000_000);
        drop(Engine::open(&options, &|_| Default::default()).expect("it opens"));
        // RocksDB records its options in a file.
        let files =
            std::fs::read_dir(folder.path().join("families")).expect("the directory exists");
        let mut texts = files
            .flatten()
            .filter_map(|file| std::fs::read_to_string(file.path()).ok());
        assert!(texts.any(|text| text.contains("max_open_files=77\n")));
    }
}
