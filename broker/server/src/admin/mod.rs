//! The broker's HTTP endpoints for monitoring and control.
//!
//! There are two ports. The metrics port ([`probes`]) can be exposed to monitoring systems, and
//! serves `/metrics`, `/healthz`, `/readyz`, `/version`, `/cluster-health` and `/restart-impact`.
//! The [`control`] port changes the broker's state and binds to loopback by default. Both open
//! before the log directories do, so that a broker can report that it is recovering.
//!
//! Each port is served on its own thread by `millrace_http`, so handlers must not block.
//! [`gather`] collects the metrics for a scrape, and [`exposition`] formats them.
//!
//! **Invariant:** nothing here keeps the broker alive. A scrape holds a strong reference only while
//! it runs, and shutdown waits for it.

mod clients;
mod cluster;
mod cluster_check;
mod cluster_health;
mod control;
mod exposition;
mod gather;
mod group_activity;
mod group_lag;
mod groups;
mod http;
mod liveness;
mod mirrors;
mod pools;
mod probes;
pub mod process;
mod racks;
pub mod recover;
mod remote_storage;
pub mod request_file;
mod restart_impact;
pub mod restore;
mod share_delivery;
pub mod strays;
mod transactions;

use group_lag::RemoteRanges;
use http::HttpPort;
use liveness::Liveness;
use millrace_api::Broker;
use millrace_api::net::ConnectionLimits;
use millrace_cluster::LocalQuorumStatus;
use millrace_common::liveness::StepTimer;
use millrace_common::metrics::Metrics;
use millrace_config::{BrokerConfig, HostPort};
use millrace_http::HttpServer;
use millrace_process::log_filter::LogFilter;
use parking_lot::Mutex;
use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, OnceLock, Weak};
use std::time::{Duration, SystemTime};
use tokio::runtime::Handle;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio_util::sync::CancellationToken;

#[derive(Debug, thiserror::Error)]
#[error(
    "cannot bind {setting}={address}: {error}; choose another port, or leave the setting empty to \
     disable it"
)]
pub struct AdminBindError {
    setting: &'static str,
    address: HostPort,
    error: std::io::Error,
}

/// How long a scrape waits for the metadata quorum's status. After that, the quorum metrics are
/// omitted.
const QUORUM_STATUS_TIMEOUT: Duration = Duration::from_millis(500);

/// Whether the broker serves clients, as reported by `/readyz`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Readiness {
    /// Starting up, with a description of the current phase.
    Starting(String),
    Serving,
    /// The broker's metadata is stale, and that of another broker is not.
    Stale,
    Stopping,
}

/// The state shared by the HTTP handlers.
pub struct Admin {
    readiness: Mutex<Readiness>,
    metrics: Arc<Metrics>,
    serving: OnceLock<(Weak<Broker>, Arc<ConnectionLimits>)>,
    /// Allows one scrape at a time, since each queries every log directory.
    scrapes: Arc<Semaphore>,
    /// Allows one restart impact or health check at a time, since each queries every broker.
    cluster_checks: Arc<Semaphore>,
    /// The runtime that serves clients.
    runtime: Handle,
    liveness: OnceLock<Liveness>,
    started: SystemTime,
}

impl Admin {
    /// Must be called on the runtime that serves clients.
    pub fn new(metrics: Arc<Metrics>) -> Admin {
        Admin {
            readiness: Mutex::new(Readiness::Starting("reading the settings".to_owned())),
            metrics,
            serving: OnceLock::new(),
            scrapes: Arc::new(Semaphore::new(1)),
            cluster_checks: Arc::new(Semaphore::new(1)),
            runtime: Handle::current(),
            liveness: OnceLock::new(),
            started: SystemTime::now(),
        }
    }

    pub fn readiness(&self) -> Readiness {
        let readiness = self.readiness.lock().clone();
        let is_stale = |broker: Arc<Broker>| {
            let sickness = broker.replicas.cluster().sickness();
            sickness.better_broker().is_some()
        };
        if readiness == Readiness::Serving && self.broker().is_some_and(is_stale) {
            return Readiness::Stale;
        }
        readiness
    }

    pub fn set_starting(&self, phase: &str) {
        *self.readiness.lock() = Readiness::Starting(phase.to_owned());
    }

    /// Makes `/healthz` fail while a raft worker or the client runtime has been stuck for
    /// `timeout`.
    pub fn watch_threads(
        &self,
        workers: Vec<StepTimer>,
        timeout: Duration,
        stop: CancellationToken,
    ) {
        let _ = self.liveness.set(Liveness::watch(workers, timeout, stop));
    }

    /// Marks the broker as ready to serve clients.
    pub fn set_serving(&self, broker: &Arc<Broker>, limits: &Arc<ConnectionLimits>) {
        // Only the first call sets this, since an `Admin` belongs to one broker.
        let _ = self.serving.set((Arc::downgrade(broker), limits.clone()));
        *self.readiness.lock() = Readiness::Serving;
    }

    pub fn set_stopping(&self) {
        *self.readiness.lock() = Readiness::Stopping;
    }

    /// Returns the broker, from when it starts serving until it has shut down.
    fn broker(&self) -> Option<Arc<Broker>> {
        self.serving.get()?.0.upgrade()
    }

    /// Returns the metadata quorum's status, or `None` if it is not available in time.
    async fn quorum(&self) -> Option<LocalQuorumStatus> {
        let broker = self.broker()?;
        let quorum = broker.replicas.cluster().quorum().local_quorum_status();
        tokio::time::timeout(QUORUM_STATUS_TIMEOUT, quorum)
            .await
            .ok()?
    }

    /// Asks other brokers for the offsets that the consumer lag needs. The blocking part keeps the
    /// scrape's `permit`, because it continues even if the client disconnects.
    async fn remote_ranges(&self, permit: Arc<OwnedSemaphorePermit>) -> Option<RemoteRanges> {
        let broker = self.broker()?;
        let listing = tokio::task::spawn_blocking(move || {
            let _permit = permit;
            (group_lag::remote_partitions(&broker), broker)
        });
        let (partitions, broker) = listing.await.ok()?;
        Some(
            broker
                .replicas
                .cluster()
                .remote_log_ranges(partitions)
                .await,
        )
    }

    /// Renders the metrics page. May block on disk I/O.
    fn render_metrics(
        &self,
        quorum: Option<&LocalQuorumStatus>,
        remote: &RemoteRanges,
    ) -> Result<String, std::fmt::Error> {
        exposition::write(gather::all(self, quorum, remote))
    }
}

/// The bound admin ports, not yet served.
pub struct AdminPorts {
    metrics: Option<HttpPort>,
    control: Option<HttpPort>,
}

/// The running admin servers. Dropping this closes the ports.
pub struct AdminServers {
    pub metrics_address: Option<SocketAddr>,
    pub control_address: Option<SocketAddr>,
    servers: Vec<HttpServer>,
}

impl AdminPorts {
    pub async fn bind(config: &BrokerConfig) -> Result<AdminPorts, AdminBindError> {
        Ok(AdminPorts {
            metrics: bind(
                config,
                "millrace.metrics.listener",
                &config.metrics_listener,
            )
            .await?,
            control: bind(
                config,
                "millrace.control.listener",
                &config.control_listener,
            )
            .await?,
        })
    }

    /// Starts serving both ports. Without a `filter`, the log level cannot be changed.
    pub fn serve(self, admin: &Arc<Admin>, filter: Option<LogFilter>) -> io::Result<AdminServers> {
        let mut servers = Vec::new();
        let mut serve = |port: Option<HttpPort>, name: &str, router: axum::Router| {
            let Some(HttpPort {
                listener, address, ..
            }) = port
            else {
                return io::Result::Ok(None);
            };
            tracing::info!(listener = name, %address, "listening");
            servers.push(HttpServer::spawn(name, listener, router)?);
            Ok(Some(address))
        };
        let control = self
            .control
            .as_ref()
            .map(|port| control::router(admin.clone(), filter, port));
        Ok(AdminServers {
            metrics_address: serve(self.metrics, "metrics", probes::router(admin.clone()))?,
            control_address: serve(self.control, "control", control.unwrap_or_default())?,
            servers,
        })
    }
}

impl AdminServers {
    /// Finishes the requests in progress and closes the ports.
    pub async fn stop(self) {
        for server in self.servers {
            server.stop().await;
        }
    }
}

/// Binds the port of `setting`. If its default port is in use, typically by another broker on the
/// same machine, a free port is used instead. A port that was set explicitly is never replaced.
async fn bind(
    config: &BrokerConfig,
    setting: &'static str,
    address: &Option<HostPort>,
) -> Result<Option<HttpPort>, AdminBindError> {
    let Some(mut address) = address.clone() else {
        return Ok(None);
    };
    let mut bound = HttpPort::bind(&address).await;
    let is_in_use = matches!(&bound, Err(error) if error.kind() == std::io::ErrorKind::AddrInUse);
    if is_in_use && !config.is_explicit(setting) {
        tracing::warn!(setting, %address, "the default port is in use; choosing a free port");
        address.port = 0;
        bound = HttpPort::bind(&address).await;
    }
    bound.map(Some).map_err(|error| AdminBindError {
        setting,
        address,
        error,
    })
}
