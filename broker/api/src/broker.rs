//! Broker state shared by all request handlers.

use crate::handlers::records::fetch::FetchSessions;
use crate::handlers::transactions::init_producer_id::ProducerIds;
use crate::net::ConnectionLimits;
use crate::request::memory::MemoryPools;
use crate::request::throttle::Quotas;
use crate::request::work::WorkPools;
use crate::request::{metadata_barrier, metadata_changes};
use millrace_cluster::EffectiveConfig;
use millrace_cluster::reconcile::Replicas;
use millrace_common::memory_plan::MemoryHolder;
use millrace_common::metrics::Metrics;
use millrace_config::BrokerConfig;
use millrace_coordinator::{GroupCoordinators, TransactionCoordinators};
use millrace_delivery::{ShareParts, ShareService};
use millrace_limits::{AllowanceRule, KeyedLocks, Pool};
use millrace_metadata as metadata;
use millrace_partition::producers::active::ActiveProducers;
use millrace_process::clock;
use millrace_process::log_filter::LogFilter;
use millrace_process::log_limiter::LogLimiter;
use millrace_quota::activity::ClientRegistry;
use millrace_quota::telemetry::Telemetry;
use millrace_quota::{QuotaLimiter, QuotaWindows};
use millrace_recovery::Recovery;
use millrace_remote::RemoteStorage;
use millrace_security::ListenerSecurity;
use millrace_serving::{ApiError, ReplicaAccess};
use millrace_tls::Certificates;
use millrace_wire::ErrorCode;
use parking_lot::Mutex;
use std::sync::{Arc, Weak};
use tokio_util::sync::CancellationToken;

/// Telemetry, the list of clients and each kind of quota track as many clients as may connect, and
/// at least this many.
const MIN_TRACKED_CLIENTS: usize = 10_000;

/// The components from which a [`Broker`] is built.
pub struct BrokerParts {
    pub config: Arc<BrokerConfig>,
    /// `None` if the embedding process controls logging.
    pub log_filter: Option<LogFilter>,
    pub cluster_id: String,
    pub metadata: metadata::MetadataHandle,
    pub replicas: Replicas,
    pub groups: Arc<GroupCoordinators>,
    pub transactions: Arc<TransactionCoordinators>,
    pub recovery: Arc<Recovery>,
    /// `None` unless tiered storage is enabled.
    pub remote_storage: Option<Arc<RemoteStorage>>,
    pub listeners: Vec<Arc<ListenerSecurity>>,
    pub metrics: Arc<Metrics>,
    pub memory: MemoryPools,
    pub connections: Arc<ConnectionLimits>,
    /// Canceled at shutdown, to end waiting requests.
    pub stopping: CancellationToken,
}

/// The state that request handlers share.
pub struct Broker {
    /// The config at startup. See [`Broker::config`] for the current one.
    pub static_config: Arc<BrokerConfig>,
    pub log_filter: Option<LogFilter>,
    effective: Mutex<EffectiveConfig>,
    pub cluster_id: String,
    pub metadata: metadata::MetadataHandle,
    pub replicas: Replicas,
    pub groups: Arc<GroupCoordinators>,
    pub transactions: Arc<TransactionCoordinators>,
    pub recovery: Arc<Recovery>,
    /// `None` unless tiered storage is enabled.
    pub remote_storage: Option<Arc<RemoteStorage>>,
    pub listeners: Vec<Arc<ListenerSecurity>>,
    pub metrics: Arc<Metrics>,
    pub memory: MemoryPools,
    pub connections: Arc<ConnectionLimits>,
    pub replica_access: ReplicaAccess,
    pub quotas: Quotas,
    /// Rate-limits log lines about slow requests, rejected names and failed auto-creation of
    /// topics.
    pub(super) log_limiter: Arc<LogLimiter>,
    pub sessions: FetchSessions,
    pub share: Arc<ShareService>,
    pub(super) producer_ids: ProducerIds,
    /// Metrics pushed by clients (KIP-714).
    pub telemetry: Telemetry,
    pub(super) clients: ClientRegistry,
    /// The time from which the traffic of clients and partitions is counted.
    pub(super) started_ms: i64,
    pub work: WorkPools,
    pub(super) config_locks: KeyedLocks<(i8, String)>,
    /// The metadata commands of clients that have been submitted and have not completed.
    pub(super) metadata_commands: Pool,
    /// The metadata read barriers of clients that are in flight.
    pub metadata_barriers: Pool,
    pub(super) active_producers: Arc<ActiveProducers>,
    pub stopping: CancellationToken,
}

impl Broker {
    pub fn new(parts: BrokerParts) -> Arc<Broker> {
        Arc::new_cyclic(|broker| Broker::assemble(parts, broker.clone()))
    }

    fn assemble(parts: BrokerParts, broker: Weak<Broker>) -> Broker {
        let slots = parts.config.max_incremental_fetch_session_cache_slots;
        let config = &parts.config;
        let windows = QuotaWindows::new(config.quota_window_num, config.quota_window_size_seconds);
        let controller_windows = QuotaWindows::new(
            config.controller_quota_window_num,
            config.controller_quota_window_size_seconds,
        );
        let rule = AllowanceRule::new(config.principal_allowance_percent);
        let plan = parts.memory.plan;
        let refusals = parts.metrics.refusals.clone();
        let max_clients = plan.max_connections().max(MIN_TRACKED_CLIENTS);

        // Share groups draw on the same pools as requests.
        let replica_access =
            ReplicaAccess::new(rule, parts.remote_storage.clone(), refusals.clone());
        let work = WorkPools::default();
        let log_limiter = Arc::new(LogLimiter::default());
        let share_parts = ShareParts {
            config: config.clone(),
            metadata: parts.metadata.clone(),
            replicas: parts.replicas.clone(),
            replica_access: replica_access.clone(),
            fetched_records: parts.memory.fetched_records.clone(),
            lookups: work.lookups.clone(),
            refusals: refusals.clone(),
            log_limiter: log_limiter.clone(),
            host: broker,
            stopping: parts.stopping.clone(),
        };

        Broker {
            quotas: Quotas::new(QuotaLimiter::new(
                windows,
                controller_windows,
                max_clients,
                rule,
            )),
            active_producers: Arc::new(ActiveProducers::new(plan.max_producers(), rule, refusals)),
            metadata_commands: Pool::new(metadata_changes::COMMAND_POOL_BYTES, rule),
            metadata_barriers: Pool::new(metadata_barrier::MAX_BARRIERS, rule),
            share: Arc::new(ShareService::new(share_parts, plan, rule)),
            effective: Mutex::new(EffectiveConfig::new(parts.config.clone())),
            static_config: parts.config,
            log_filter: parts.log_filter,
            cluster_id: parts.cluster_id,
            metadata: parts.metadata,
            replicas: parts.replicas,
            groups: parts.groups,
            transactions: parts.transactions,
            recovery: parts.recovery,
            remote_storage: parts.remote_storage,
            listeners: parts.listeners,
            metrics: parts.metrics,
            stopping: parts.stopping,
            log_limiter,
            sessions: FetchSessions::new(
                usize::try_from(slots).unwrap_or(0),
                plan.share(MemoryHolder::FetchSessions),
                rule,
            ),
            producer_ids: ProducerIds::default(),
            telemetry: Telemetry::new(max_clients, rule),
            clients: ClientRegistry::new(max_clients, rule),
            started_ms: clock::now_ms(),
            work,
            config_locks: KeyedLocks::default(),
            memory: parts.memory,
            connections: parts.connections,
            replica_access,
        }
    }

    pub fn id(&self) -> metadata::BrokerId {
        self.static_config.node_id
    }

    /// Returns the certificates of all TLS listeners, including the inter-broker listener.
    pub fn certificates(&self) -> impl Iterator<Item = Arc<Certificates>> {
        let clients = self
            .listeners
            .iter()
            .filter_map(|listener| listener.certificates.clone());
        clients.chain(self.replicas.cluster().peers().certificates().cloned())
    }

    /// Checks that the cluster's feature level enables the consumer group protocol (KIP-848).
    pub fn check_consumer_protocol_enabled(&self) -> Result<(), ApiError> {
        let feature = metadata::features::GROUP_VERSION.name;
        match self.metadata.image().level(feature) {
            0 => {
                let reason = format!(
                    "The consumer group protocol requires feature {feature} at level 1, but it is \
                     at level 0."
                );
                Err(ApiError::new(ErrorCode::UnsupportedVersion, reason))
            }
            _ => Ok(()),
        }
    }

    /// Checks that the cluster's feature level enables share groups (KIP-932).
    pub fn check_share_groups_enabled(&self) -> Result<(), ApiError> {
        let feature = metadata::features::SHARE_VERSION.name;
        if self.metadata.image().level(feature) == 0 {
            let reason = format!("Share groups require feature {feature} at level 1 or higher.");
            return Err(ApiError::new(ErrorCode::UnsupportedVersion, reason));
        }
        Ok(())
    }

    /// Checks that the broker and the cluster's feature level enable streams groups (KIP-1071).
    pub(crate) fn check_streams_groups_enabled(&self) -> Result<(), ErrorCode> {
        let feature = millrace_wire::features::STREAMS_VERSION.name;
        let protocols = &self.static_config.group_coordinator_rebalance_protocols;
        let is_listed = protocols.iter().any(|protocol| protocol == "streams");
        if !is_listed || self.metadata.image().level(feature) == 0 {
            return Err(ErrorCode::UnsupportedVersion);
        }
        Ok(())
    }

    /// Returns the effective config, including dynamic overrides.
    pub fn config(&self) -> Arc<BrokerConfig> {
        let image = self.metadata.image();
        let mut effective = self.effective.lock();
        effective.update(&image);
        effective.current().clone()
    }
}
