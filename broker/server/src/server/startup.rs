//! Starts a broker's components in dependency order:
//!
//! 1. Reserve the client ports, and serve the probes, which report the current stage.
//! 2. Read the broker's identity, and open the log directories with their replicas dormant.
//! 3. Join the metadata quorum, and register with the controller.
//! 4. Start the replicas, and then the group and transaction coordinators.
//! 5. Start tiered storage, and restore the cluster from the bucket if the settings ask for that.
//! 6. Accept clients.

use super::client_listeners::{connection_limits, endpoints, reserve_all, serve_clients};
use super::engine::{EngineAdjustment, follow_maintenance_settings, open_engine};
use super::peers::start_cluster;
use super::registration::register;
use super::{Server, ServerError};
use crate::admin::{Admin, AdminPorts};
use crate::identity;
use crate::memory;
use crate::peer_listener;
use crate::pending_loss;
use millrace_api::MemoryPools;
use millrace_api::{self as api, Broker, BrokerParts};
use millrace_cluster::EffectiveConfig;
use millrace_cluster::reconcile::Replicas;
use millrace_common::metrics::Metrics;
use millrace_config::BrokerConfig;
use millrace_coordinator::{GroupCoordinators, TransactionCoordinators};
use millrace_metadata::{self as metadata, ControllerSettings, features};
use millrace_process::log_filter::LogFilter;
use millrace_recovery::Recovery;
use millrace_remote::{RemoteStorage, RemoteStorageParts};
use millrace_security::ListenerSecurity;
use millrace_wire::uuid;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

/// How long startup waits for partitions to get leaders before it serves clients anyway.
const STARTUP_LEADER_WAIT: Duration = Duration::from_secs(2);

/// The parameters of a broker that are not settings.
#[derive(Default)]
pub struct StartOptions {
    /// The process's log filter, if it can be changed at runtime.
    pub log_filter: Option<LogFilter>,
    /// Changes the options that the engine gets from the settings. The simulation uses this to
    /// replace the disks, and to choose limits that no setting controls.
    pub adjust_engine: Option<EngineAdjustment>,
}

impl Server {
    /// Starts a broker and returns once it serves clients.
    pub async fn start(config: BrokerConfig) -> Result<Server, ServerError> {
        Server::start_with(config, StartOptions::default()).await
    }

    pub async fn start_with(
        config: BrokerConfig,
        options: StartOptions,
    ) -> Result<Server, ServerError> {
        let started = Instant::now();
        let config = Arc::new(config);

        // Bind first, so that a second broker on the same port fails before it opens any directory.
        let reserved = reserve_all(&config).await?;

        let metrics = Arc::new(Metrics::new(config.metrics_max_topics));
        let mut listeners = config
            .listeners
            .iter()
            .map(|it| ListenerSecurity::load(&config, &it.name, &metrics).map(Arc::new))
            .collect::<Result<Vec<_>, _>>()?;
        let admin_state = Arc::new(Admin::new(metrics.clone()));
        let admin = AdminPorts::bind(&config)
            .await?
            .serve(&admin_state, options.log_filter.clone())
            .map_err(ServerError::AdminThread)?;

        admin_state.set_starting("opening the directories");
        let new_cluster_id = || uuid::to_text(uuid::random());
        let identity = identity::establish(&config, new_cluster_id)?;
        let peer_listener = peer_listener::bind(&config, &identity).await?;
        let peer_address = peer_listener.as_ref().map(|listener| listener.address);
        pending_loss::ensure_none(&config.log_dirs)?;

        let mut controller_address = None;
        if let Some(peer) = &peer_listener
            && peer_listener::serves_clients(&config, peer.address)?
        {
            let security = ListenerSecurity::load(&config, &peer.listener.name, &metrics)?;
            listeners.push(Arc::new(security));
            controller_address = Some(peer.address);
        }

        let stop = CancellationToken::new();
        let tasks = TaskTracker::new();
        for listener in &listeners {
            listener.spawn_reloaders(&stop, &tasks);
        }
        let (cluster, peer_endpoint) =
            start_cluster(&config, &identity, peer_listener.as_ref(), &stop, &tasks).await?;
        let engine = open_engine(&config, &identity, &cluster, options.adjust_engine).await?;
        let liveness_timeout = Duration::from_millis(config.liveness_timeout_ms);
        admin_state.watch_threads(engine.worker_timers(), liveness_timeout, stop.clone());
        let no_metadata = || ServerError::NoMetadata {
            path: config.log_dirs[0].display().to_string(),
        };
        let metadata = engine
            .metadata()
            .ok_or_else(no_metadata)?
            .with_settings(ControllerSettings::from_config(&config));

        admin_state.set_starting("joining the cluster");
        let peer_listeners = Vec::from_iter(peer_listener.map(|listener| listener.socket));
        let cluster = cluster
            .join(peer_listeners, engine.clone(), &metadata)
            .await?;

        admin_state.set_starting("registering with the metadata");
        let mut effective = EffectiveConfig::new(config.clone());
        effective.update(&metadata.image());
        let plan = memory::plan(&config);
        let mut endpoints = endpoints(&config, &reserved).await;
        if controller_address.is_some() {
            endpoints.extend(peer_endpoint.clone());
        }
        let broker = metadata::Broker {
            is_dedicated_controller: config.is_dedicated_controller,
            is_cordoned: effective.current().are_all_log_dirs_cordoned(),
            id: config.node_id,
            endpoints,
            rack: config.broker_rack.clone(),
            peer: peer_endpoint,
            metadata_replica: identity.metadata_replica,
            metadata_directory: identity.metadata_directory_id,
            features: features::supported(),
            memory_bytes: plan.total_bytes as u64,
            has_authorizer: config.has_authorizer(),
        };
        tokio::select! {
            registered = register(&metadata, &config, &identity, broker) => registered?,
            // The replica stops if it catches up to a feature level that this release lacks.
            failure = engine.metadata_failed() => return Err(failure.into()),
        }

        // The settings of a cluster's first broker need not name the brokers that joined it.
        let has_other_brokers = metadata.image().brokers.len() > 1;
        peer_listener::check_security(&config, peer_address, has_other_brokers)?;

        cluster.sickness().compare_clocks().await;
        cluster.spawn_tasks();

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
        let recovery = Recovery::start(replicas.clone(), metadata.clone(), config.clone());
        replicas
            .wait_for_leaders(tokio::time::Instant::now() + STARTUP_LEADER_WAIT)
            .await;
        replicas.cluster().spawn_balancer(config.clone());
        replicas.spawn_kept_topics_task(config.clone());

        let total_plan = plan;
        let plan = memory::local_plan(&config);
        let memory = MemoryPools::new(plan, &config);
        let groups = GroupCoordinators::start(
            replicas.clone(),
            metadata.clone(),
            config.clone(),
            plan,
            metrics.refusals.clone(),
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

        let remote_storage = RemoteStorage::start(RemoteStorageParts {
            config: config.clone(),
            cluster_id: identity.cluster_id.clone(),
            metadata: metadata.clone(),
            replicas: replicas.clone(),
            groups: groups.clone(),
            transactions: transactions.clone(),
            memory: total_plan,
            stop: stop.clone(),
            tasks: tasks.clone(),
        })
        .map_err(ServerError::RemoteStorage)?;
        if let (Some(storage), Some(_)) = (&remote_storage, &config.remote_storage_restore_cluster)
        {
            let phase = "restoring from the bucket";
            admin_state.set_starting(phase);
            let on_failure = |reason: &str| admin_state.set_starting(&format!("{phase}: {reason}"));
            storage.restore_at_startup(on_failure).await;
            // Clients must find the restored topics, or they would create empty ones.
            replicas.as_of(metadata.image().version).await;
        }

        let limits = Arc::new(connection_limits(&config, total_plan));
        let broker = Broker::new(BrokerParts {
            config,
            log_filter: options.log_filter,
            cluster_id: identity.cluster_id,
            metadata,
            replicas,
            groups,
            transactions,
            recovery,
            remote_storage,
            listeners,
            metrics,
            memory,
            connections: limits.clone(),
            stopping: stop.clone(),
        });
        tasks.spawn(api::watch_quotas(broker.clone(), stop.clone()));
        tasks.spawn(api::remove_idle_clients(broker.clone(), stop.clone()));
        tasks.spawn(millrace_delivery::run_share_delivery(broker.share.clone()));
        tasks.spawn(api::remove_expired_tokens(broker.clone()));
        tasks.spawn(follow_maintenance_settings(broker.clone(), stop.clone()));

        // Registering has brought the local metadata up to date, so the ACLs are loaded by now.
        let addresses = serve_clients(reserved, controller_address, &broker, &stop, &tasks)?;
        broker.replicas.cluster().impact().set_serving(true);
        admin_state.set_serving(&broker, &limits);

        tracing::info!(
            node_id = broker.id(),
            cluster_id = broker.cluster_id,
            topics = broker.metadata.image().topics.len(),
            memory_bytes = total_plan.total_bytes,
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
}
