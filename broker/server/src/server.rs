//! Broker startup and shutdown: wires together the settings, log directories, metadata and
//! listeners.

use crate::admin::{self, Admin, AdminPorts};
use crate::identity::{self, BrokerIdentity};
use crate::memory;
use crate::peer_listener::{self, PeerListener};
use crate::peer_secrets;
use crate::recovery::{self, Recovery, RecoveryStage};
use millrace_api::MemoryPools;
use millrace_api::net::{self, ConnectionLimits, ReservedPort};
use millrace_api::{self as api, Broker, BrokerParts};
use millrace_cluster::reconcile::{EffectiveConfig, Replicas};
use millrace_cluster::{self as cluster, Cluster, InitialController};
use millrace_common::memory_plan::MemoryHolder;
use millrace_common::metrics::Metrics;
use millrace_config::{BrokerConfig, Listener};
use millrace_coordinator::{GroupCoordinators, TransactionCoordinators};
use millrace_metadata::{self as metadata, Endpoint, MetadataCommand, MetadataRejection, features};
use millrace_process::log_filter::LogFilter;
use millrace_process::net::bind_with;
use millrace_replica::{self as replica, Engine, EngineOptions, SharedNetwork};
use millrace_rpc::{self as rpc, PeerAddress};
use millrace_sasl::scram::bootstrap;
use millrace_security::{ListenerSecurity, SecurityLoadError};
use millrace_tls::{Certificates, TlsSettings};
use millrace_wire::uuid;
use rustix::process::{Resource, getrlimit};
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

/// How long shutdown waits for in-flight requests. Long polls are cut short.
const SHUTDOWN_GRACE_PERIOD: Duration = Duration::from_secs(5);

/// How long startup waits for partitions to get leaders before it serves clients anyway.
const STARTUP_LEADER_WAIT: Duration = Duration::from_secs(2);

/// How long startup waits for an active controller.
const CONTROLLER_TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Debug, thiserror::Error)]
pub enum ServerError {
    #[error(transparent)]
    Identity(#[from] identity::IdentityError),
    #[error(transparent)]
    Recovery(#[from] recovery::RecoveryFileError),
    #[error(transparent)]
    Engine(#[from] replica::Error),
    #[error("listener {listener}: {error}")]
    Listen {
        listener: String,
        error: std::io::Error,
    },
    #[error(transparent)]
    Admin(#[from] admin::AdminBindError),
    #[error("cannot start an HTTP server: {0}")]
    AdminThread(std::io::Error),
    #[error("the metadata log directory {path} is offline, and the broker cannot run without it")]
    NoMetadata { path: String },
    #[error("cannot register with the controller: {0}")]
    Register(metadata::MetadataError),
    #[error("{path}: {reason}")]
    Secret { path: String, reason: String },
    #[error(
        "the inter-broker listener {address} is reachable from other machines, and any process \
         could join the cluster through it: set millrace.peer.secret.files, or set \
         millrace.peer.allow.unauthenticated=true on a trusted network. Without ACLs, mutual TLS \
         without millrace.peer.allow.plaintext is also enough"
    )]
    UnauthenticatedPeers { address: SocketAddr },
    #[error(transparent)]
    Security(#[from] SecurityLoadError),
    #[error(transparent)]
    Bootstrap(#[from] cluster::BootstrapError),
    #[error("no active controller after {CONTROLLER_TIMEOUT:?}")]
    NoLeader,
}

/// A running broker.
pub struct Server {
    pub broker: Arc<Broker>,
    pub limits: Arc<ConnectionLimits>,
    /// The bound address of each listener, by name.
    pub addresses: Vec<(String, SocketAddr)>,
    /// The admin HTTP servers: `/metrics`, the probes and the control endpoints.
    pub admin: admin::AdminServers,
    admin_state: Arc<Admin>,
    stop: CancellationToken,
    tasks: TaskTracker,
}

impl Server {
    /// Starts a broker and returns once it serves clients.
    pub async fn start(config: BrokerConfig) -> Result<Server, ServerError> {
        Server::start_with(config, None).await
    }

    /// Like `start`, with a log filter that can be changed at runtime.
    pub async fn start_with(
        config: BrokerConfig,
        filter: Option<LogFilter>,
    ) -> Result<Server, ServerError> {
        let started = Instant::now();
        let config = Arc::new(config);
        // Bind first, so that a second broker on the same port fails before it opens any directory.
        let reserved = reserve_all(&config).await?;
        let metrics = Arc::new(Metrics::new(config.metrics_max_topics));
        let listeners = config.listeners.iter();
        let listeners =
            listeners.map(|it| ListenerSecurity::load(&config, &it.name, &metrics).map(Arc::new));
        let listeners = listeners.collect::<Result<Vec<_>, _>>()?;
        let admin_state = Arc::new(Admin::new(metrics.clone()));
        let admin = AdminPorts::bind(&config)
            .await?
            .serve(&admin_state, filter.clone())
            .map_err(ServerError::AdminThread)?;
        admin_state.set_starting("opening the directories");
        let new_cluster_id = || uuid::to_text(uuid::random());
        let identity = identity::establish(&config, new_cluster_id)?;
        let peer_listener = peer_listener::bind(&config, &identity).await?;
        let peer_address = peer_listener.as_ref().map(|listener| listener.address);
        let recovery = load_recovery(&config, &identity)?;
        let stop = CancellationToken::new();
        let tasks = TaskTracker::new();
        for listener in &listeners {
            listener.spawn_reloaders(&stop, &tasks);
        }
        let (cluster, peer_endpoint) =
            start_cluster(&config, &identity, peer_listener.as_ref(), &stop, &tasks).await?;
        let engine = open_engine(&config, &identity, &cluster).await?;
        let liveness_timeout = Duration::from_millis(config.liveness_timeout_ms);
        admin_state.watch_threads(engine.worker_timers(), liveness_timeout, stop.clone());
        let no_metadata = || ServerError::NoMetadata {
            path: config.log_dirs[0].display().to_string(),
        };
        let metadata = engine.metadata().ok_or_else(no_metadata)?;
        admin_state.set_starting("joining the cluster");
        let peer_listeners = Vec::from_iter(peer_listener.map(|listener| listener.socket));
        cluster
            .join(peer_listeners, engine.clone(), &metadata)
            .await?;
        admin_state.set_starting("registering with the metadata");
        let mut effective = EffectiveConfig::new(config.clone());
        effective.update(&metadata.image());
        let broker = metadata::Broker {
            is_dedicated_controller: config.is_dedicated_controller,
            is_cordoned: effective.current().are_all_log_dirs_cordoned(),
            id: config.node_id,
            endpoints: endpoints(&config, &reserved).await,
            rack: config.broker_rack.clone(),
            peer: peer_endpoint,
            metadata_replica: identity.metadata_replica,
            metadata_directory: identity.metadata_directory_id,
            features: features::supported(),
        };
        tokio::select! {
            registered = register(&metadata, &config, &identity, broker) => registered?,
            // The replica stops if it catches up to a feature level that this release lacks.
            failure = engine.metadata_failed() => return Err(failure.into()),
        }
        // The settings of a cluster's first broker need not name the brokers that joined it.
        let has_other_brokers = metadata.image().brokers.len() > 1;
        peer_listener::check_authentication(&config, peer_address, has_other_brokers)?;
        if let Some(recovery) = recovery {
            record_recovery(recovery, &metadata, &config).await?;
        }
        cluster.spawn_tasks(&metadata);
        if config.auto_leader_rebalance_enable {
            let seconds = config.leader_imbalance_check_interval_seconds;
            cluster
                .leadership()
                .spawn_leader_rebalancer(Duration::from_secs(seconds.unsigned_abs()));
        }
        admin_state.set_starting("starting the replicas");
        let replicas = Replicas::start(
            engine,
            metadata.clone(),
            cluster,
            config.clone(),
            metrics.clone(),
            stop.clone(),
            &tasks,
        )
        .await;
        replicas
            .wait_for_leaders(tokio::time::Instant::now() + STARTUP_LEADER_WAIT)
            .await;
        replicas.cluster().spawn_balancer(config.clone());
        let plan = memory::plan(&config);
        let memory = MemoryPools::new(plan, usize::try_from(config.queued_max_request_bytes).ok());
        let groups = GroupCoordinators::start(
            replicas.clone(),
            metadata.clone(),
            config.clone(),
            plan,
            stop.clone(),
            &tasks,
        );
        let transactions = TransactionCoordinators::start(
            replicas.clone(),
            metadata.clone(),
            groups.clone(),
            config.clone(),
            plan,
            stop.clone(),
            &tasks,
        );
        let limits = Arc::new(limits(&config));
        let broker = Arc::new(Broker::new(BrokerParts {
            config,
            log_filter: filter,
            cluster_id: identity.cluster_id,
            metadata,
            replicas,
            groups,
            transactions,
            listeners,
            metrics,
            memory,
            stopping: stop.clone(),
        }));
        tasks.spawn(api::follow_quotas(broker.clone(), stop.clone()));
        tasks.spawn(follow_maintenance_settings(broker.clone(), stop.clone()));
        let mut addresses = Vec::new();
        // Registering has brought the local metadata up to date, so the ACLs are loaded by now.
        for ((listener, port), security) in reserved.into_iter().zip(&broker.listeners) {
            let bound = port.listen(limits.backlog);
            let bound = bound.map_err(listen_error(&listener))?;
            tracing::info!(listener = listener.name, protocol = listener.protocol.name(), address = %bound.address, "listening");
            addresses.push((listener.name, bound.address));
            tasks.spawn(bound.serve(
                broker.clone(),
                security.clone(),
                limits.clone(),
                stop.clone(),
                tasks.clone(),
            ));
        }
        broker.replicas.cluster().impact().set_serving(true);
        admin_state.set_serving(&broker, &limits);
        tracing::info!(
            node_id = broker.id(),
            cluster_id = broker.cluster_id,
            topics = broker.metadata.image().topics.len(),
            memory_bytes = plan.total_bytes,
            after = ?started.elapsed(),
            "serving"
        );
        Ok(Server {
            broker,
            limits,
            addresses,
            admin,
            admin_state,
            stop,
            tasks,
        })
    }

    /// Completes with the error when the broker has failed and must be stopped.
    pub async fn failed(&self) -> ServerError {
        let engine = self.broker.replicas.engine();
        engine.metadata_failed().await.into()
    }

    /// Returns whether this broker was drained and then removed from the cluster. Another broker may
    /// have fenced it before the local metadata shows the removal.
    pub fn is_decommissioned(&self, failure: &ServerError) -> bool {
        let (image, id) = (self.broker.metadata.image(), self.broker.id());
        let is_draining = image.broker_state(id) == metadata::BrokerState::Draining;
        matches!(failure, ServerError::Engine(replica::Error::MetadataFailed { reason, .. }) if **reason == *cluster::FENCED_REASON)
            && (is_draining || !image.brokers.contains_key(&id))
    }

    /// Stops accepting requests, finishes the in-flight ones, and closes the log directories.
    pub async fn stop(self) {
        // Fail the readiness probe before clients are affected.
        self.admin_state.set_stopping();
        // Transfer leaderships before disconnecting clients, so that the new leaders are ready for
        // them.
        self.broker.replicas.cluster().controlled_shutdown().await;
        self.stop.cancel();
        self.tasks.close();
        if tokio::time::timeout(SHUTDOWN_GRACE_PERIOD, self.tasks.wait())
            .await
            .is_err()
        {
            tracing::info!("shutdown grace period expired; abandoning in-flight requests");
        }
        self.admin.stop().await;
        let engine = self.broker.replicas.engine().clone();
        drop((self.broker, self.limits, self.admin_state));
        close(engine).await;
    }
}

/// Closes the log directories, so that another process can open them.
async fn close(engine: Arc<Engine>) {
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

/// Loads, checks and logs any offline recovery that was applied to the log directories.
fn load_recovery(
    config: &BrokerConfig,
    identity: &BrokerIdentity,
) -> Result<Option<Recovery>, ServerError> {
    crate::recovery::ensure_no_pending_loss(&config.log_dirs)?;
    let directory = &config.log_dirs[0];
    let Some(recovery) = Recovery::read(directory)? else {
        return Ok(None);
    };
    recovery.check(directory, identity.node_id, &identity.cluster_id)?;
    recovery.announce();
    Ok(Some(recovery))
}

/// Records the lost replicas in the metadata, so that a broker that returns with their old data is
/// not taken for them.
async fn record_recovery(
    mut recovery: Recovery,
    metadata: &metadata::MetadataHandle,
    config: &BrokerConfig,
) -> Result<(), ServerError> {
    if recovery.stage == RecoveryStage::Recorded {
        return Ok(());
    }
    for command in recovery.commands(&metadata.image()) {
        submit_with_retry(metadata, command).await?;
    }
    recovery.stage = RecoveryStage::Recorded;
    Ok(recovery.write(&config.log_dirs[0])?)
}

async fn open_engine(
    config: &Arc<BrokerConfig>,
    identity: &BrokerIdentity,
    cluster: &Cluster,
) -> Result<Arc<Engine>, ServerError> {
    let mut options = engine_options(config);
    options.metadata_peer = identity.metadata_replica;
    options.bootstraps_metadata = false;
    options.network = SharedNetwork(cluster.network());
    let open = move || Engine::open_dormant(&options);
    let opened = tokio::task::spawn_blocking(open).await;
    let engine = opened.map_err(|error| replica::Error::Io {
        path: config.log_dirs[0].display().to_string(),
        reason: error.to_string(),
    })??;
    Ok(Arc::new(engine))
}

/// Passes the dynamic broker settings on to the maintenance threads, now and after each change.
async fn follow_maintenance_settings(broker: Arc<Broker>, stop: CancellationToken) {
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
    options.workers = match config.raft_workers {
        // Leave cores for the log writers, connections and background work.
        0 => std::thread::available_parallelism().map_or(1, |cores| cores.get().div_ceil(4)),
        workers => workers,
    };
    options.tick = Duration::from_millis(config.raft_tick_ms);
    options
        .log_dir
        .set_log_bounds(config.log_budget_bytes, config.log_limit_bytes);
    options.log_dir.min_free_bytes = config.min_free_bytes;
    let plan = memory::plan(config);
    let share_per_directory = |holder| plan.share(holder) / config.log_dirs.len();
    options.log_dir.cache_bytes = share_per_directory(MemoryHolder::TailCache);
    options.log_dir.max_run_bytes = config.sealed_run_bytes;
    options.log_dir.packed_below_bytes = config.pack_threshold_bytes;
    options.column_families.block_cache_bytes = share_per_directory(MemoryHolder::BlockCache);
    options.column_families.max_open_files = config.max_open_files;
    // One sealing round may move the whole shared log.
    options.column_families.low_space_bytes =
        config.min_free_bytes.saturating_add(config.log_limit_bytes);
    let ms = |ms: i64| Duration::from_millis(u64::try_from(ms).unwrap_or(0));
    let maintenance = &mut options.maintenance;
    maintenance.initial_delay = ms(config.log_initial_task_delay_ms);
    maintenance.retention_check_interval = ms(config.log_retention_check_interval_ms);
    maintenance.cleaner_backoff = ms(config.log_cleaner_backoff_ms);
    maintenance.erase_delay = ms(config.erase_delay_ms);
    maintenance.cleaner_buffer_bytes = usize::try_from(config.log_cleaner_dedupe_buffer_size)
        .unwrap_or(usize::MAX)
        .min(share_per_directory(MemoryHolder::Compaction));
    maintenance.producer_expiry_check_interval =
        ms(config.producer_id_expiration_check_interval_ms.into());
    options
}

fn limits(config: &BrokerConfig) -> ConnectionLimits {
    ConnectionLimits {
        idle: Duration::from_millis(
            u64::try_from(config.connections_max_idle_ms).unwrap_or(u64::MAX / 4),
        ),
        max_request_bytes: config.socket_request_max_bytes,
        backlog: u32::try_from(config.socket_listen_backlog_size).unwrap_or(1024),
        max_open: net::max_connections_for(getrlimit(Resource::Nofile).current),
        open: Default::default(),
        throttle: Default::default(),
    }
}

async fn reserve_all(config: &BrokerConfig) -> Result<Vec<(Listener, ReservedPort)>, ServerError> {
    let mut reserved = Vec::new();
    for listener in &config.listeners {
        let reserve = |address| async move { ReservedPort::bind(address) };
        let port = bind_with(&listener.host, listener.port, reserve)
            .await
            .map_err(listen_error(listener))?;
        reserved.push((listener.clone(), port));
    }
    Ok(reserved)
}

fn listen_error(listener: &Listener) -> impl FnOnce(std::io::Error) -> ServerError {
    move |error| ServerError::Listen {
        listener: listener.to_string(),
        error,
    }
}

/// Starts inter-broker communication. Also returns the endpoint at which other brokers reach this
/// one.
async fn start_cluster(
    config: &BrokerConfig,
    identity: &BrokerIdentity,
    listener: Option<&PeerListener>,
    stop: &CancellationToken,
    tasks: &TaskTracker,
) -> Result<(Cluster, Option<Endpoint>), ServerError> {
    let controllers = identity
        .initial_controllers
        .iter()
        .map(|controller| InitialController {
            id: controller.id,
            address: PeerAddress {
                host: controller.host.clone(),
                port: controller.port,
            },
        });
    let controllers: Vec<InitialController> = controllers.collect();
    let bootstrap = config.other_bootstrap_servers().map(|server| PeerAddress {
        host: server.host.clone(),
        port: server.port,
    });
    let bootstrap: Vec<PeerAddress> = bootstrap.collect();
    let is_standalone = bootstrap.is_empty()
        && controllers
            .iter()
            .all(|controller| controller.id == config.node_id);
    let address = listener.map(|listener| listener.address);
    peer_listener::check_authentication(config, address, !is_standalone)?;
    let is_closed = is_standalone && peer_listener::needs_secret(config);
    let secrets = peer_secrets::load(config, &identity.cluster_id, is_standalone, is_closed)?;
    let mut peers = rpc::PeerSettings::new(config.node_id, identity.cluster_id.clone(), secrets);
    if !config.peer_secret_files.is_empty() {
        let (files, secrets) = (config.peer_secret_files.clone(), peers.secrets.clone());
        tasks.spawn(peer_secrets::reload_loop(files, secrets, stop.clone()));
    }
    peers.keepalive_interval = Duration::from_millis(config.peer_keepalive_ms);
    peers.idle_timeout = Duration::from_millis(config.peer_timeout_ms);
    if let Some(settings) = &config.peer_tls {
        let certificates = load_certificates(settings)?;
        tasks.spawn(certificates.clone().reload_loop(stop.clone()));
        if config.peer_allow_plaintext {
            tracing::warn!(
                "millrace.peer.allow.plaintext is set, so brokers without TLS are accepted; unset \
                 it once all brokers use TLS"
            );
        }
        peers.tls = Some(rpc::PeerTls {
            certificates,
            allows_plaintext: config.peer_allow_plaintext,
        });
    }
    let mut endpoint = None;
    if let Some(PeerListener {
        listener, address, ..
    }) = listener
    {
        tracing::info!(listener = listener.name, %address, "listening for brokers");
        if is_closed {
            tracing::info!("millrace.peer.secret.files is not set, so no other broker can join");
        } else if peer_listener::needs_secret(config) || peer_listener::is_exposed(config, *address)
        {
            tracing::warn!(
                "millrace.peer.secret.files is not set: any process that can reach the \
                 inter-broker listener and knows the cluster ID can join as a broker"
            );
        }
        let advertised = config.peer_advertised.as_ref();
        let host = advertised
            .map(|advertised| &advertised.host)
            .filter(|host| !host.is_empty());
        let host = host.unwrap_or(&listener.host);
        let advertised_address = PeerAddress {
            host: match host.as_str() {
                "" | "0.0.0.0" | "::" => local_host_name().await,
                host => host.to_owned(),
            },
            port: match advertised.map_or(0, |advertised| advertised.port) {
                0 => address.port(),
                port => port,
            },
        };
        endpoint = Some(Endpoint {
            listener: listener.name.clone(),
            protocol: listener.protocol.name().to_owned(),
            host: advertised_address.host.clone(),
            port: advertised_address.port,
        });
        peers.advertised_address = Some(advertised_address);
    }
    let settings = cluster::ClusterSettings {
        peers,
        metadata_replica: identity.metadata_replica,
        metadata_directory: config.log_dirs[0].clone(),
        controllers,
        bootstrap,
        is_controller: config.is_controller,
        max_replica_lag: Duration::from_millis(
            u64::try_from(config.replica_lag_time_max_ms).unwrap_or(0),
        ),
        catch_up_bytes_per_second: config.catch_up_bytes_per_second,
        max_catch_up_backpressure: Duration::from_millis(config.catch_up_backpressure_max_ms),
    };
    let cluster = Cluster::start(settings, stop.clone(), tasks);
    Ok((cluster, endpoint))
}

fn load_certificates(settings: &TlsSettings) -> Result<Arc<Certificates>, ServerError> {
    match Certificates::load(settings.clone()) {
        Ok(certificates) => Ok(Arc::new(certificates)),
        Err(error) => Err(SecurityLoadError::Tls {
            listener: settings.listener.clone(),
            error,
        }
        .into()),
    }
}

/// Returns the endpoints that are advertised to clients.
async fn endpoints(config: &BrokerConfig, reserved: &[(Listener, ReservedPort)]) -> Vec<Endpoint> {
    let mut endpoints = Vec::new();
    for advertised in &config.advertised_listeners {
        let bound = reserved
            .iter()
            .find(|(listener, _)| listener.name == advertised.name);
        let port = match (advertised.port, bound) {
            (0, Some((_, bound))) => bound.address.port(),
            (port, _) => port,
        };
        endpoints.push(Endpoint {
            listener: advertised.name.clone(),
            protocol: advertised.protocol.name().to_owned(),
            host: match advertised.host.as_str() {
                "" => local_host_name().await,
                host => host.to_owned(),
            },
            port,
        });
    }
    endpoints
}

/// Registers this broker, after choosing the feature levels and first users if the cluster is new.
async fn register(
    metadata: &metadata::MetadataHandle,
    config: &BrokerConfig,
    identity: &BrokerIdentity,
    broker: metadata::Broker,
) -> Result<(), ServerError> {
    let levels = features::bootstrap_levels(&identity.initial_features);
    submit_with_retry(metadata, MetadataCommand::BootstrapFeatures(levels)).await?;
    let users = initial_users(&config.log_dirs[0])?;
    if !users.is_empty() {
        let change = metadata::ScramChanged {
            upserted: users,
            ..millrace_security::scram::new_change()
        };
        submit_with_retry(metadata, MetadataCommand::BootstrapScram(change)).await?;
    }
    submit_with_retry(metadata, MetadataCommand::RegisterBroker(broker)).await
}

/// Reads the users that were given to `kafka-storage.sh format --add-scram`.
fn initial_users(directory: &Path) -> Result<Vec<metadata::ScramRecord>, ServerError> {
    let users = bootstrap::read(directory).map_err(|error| ServerError::Secret {
        path: directory.join(bootstrap::FILE).display().to_string(),
        reason: error.to_string(),
    })?;
    let record = |user: bootstrap::InitialUser| {
        millrace_security::scram::to_record(&user.name, user.mechanism, user.credential)
    };
    Ok(users.into_iter().map(record).collect())
}

/// Submits a command, retrying while the metadata quorum elects a leader.
async fn submit_with_retry(
    metadata: &metadata::MetadataHandle,
    command: MetadataCommand,
) -> Result<(), ServerError> {
    let deadline = Instant::now() + CONTROLLER_TIMEOUT;
    loop {
        match metadata.submit(command.clone()).await {
            Ok(_) => return Ok(()),
            Err(
                millrace_raft::RaftError::NotLeader { .. }
                | millrace_raft::RaftError::Rejected(MetadataRejection::NotLeader { .. }),
            ) => {
                if Instant::now() >= deadline {
                    return Err(ServerError::NoLeader);
                }
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
            Err(error) => return Err(ServerError::Register(error)),
        }
    }
}

/// Returns this machine's host name if it resolves, and otherwise `localhost`, which works for
/// local clients.
async fn local_host_name() -> String {
    let name = rustix::system::uname()
        .nodename()
        .to_string_lossy()
        .into_owned();
    let resolves = match tokio::net::lookup_host((name.as_str(), 0)).await {
        Ok(mut addresses) => addresses.next().is_some(),
        Err(_) => false,
    };
    match resolves {
        true => name,
        false => "localhost".to_owned(),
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
