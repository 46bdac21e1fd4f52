//! A running broker, and the order in which it shuts down.
//!
//! `startup` holds the order in which it starts. The steps are in `client_listeners`, `peers`,
//! `engine` and `registration`, each of which turns settings into one part of the broker.

mod client_listeners;
mod engine;
mod error;
mod peers;
mod registration;
mod startup;

pub use error::ServerError;
pub use startup::StartOptions;

use crate::admin::{self, Admin};
use engine::close_engine;
use millrace_api::Broker;
use millrace_api::net::ConnectionLimits;
use millrace_cluster as cluster;
use millrace_metadata as metadata;
use millrace_replica as replica;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

/// How long shutdown waits for in-flight requests. Long polls are cut short.
const SHUTDOWN_GRACE_PERIOD: Duration = Duration::from_secs(5);

/// Time limit for shutting down after a failure, since the disk may be hung.
const FAILURE_SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(15);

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
    /// Serves until `shutdown` completes or the broker fails, and then stops the broker. A failure
    /// is logged and returned.
    pub async fn run_until(self, shutdown: impl Future) -> Result<(), ServerError> {
        let failure = tokio::select! {
            _ = shutdown => None,
            failure = self.failed() => Some(failure),
        };

        let (result, shutdown_timeout) = match failure {
            None => {
                tracing::info!("stopping");
                (Ok(()), Duration::MAX)
            }
            Some(failure) if self.is_decommissioned(&failure) => {
                tracing::info!("stopping, because this broker was decommissioned");
                (Ok(()), FAILURE_SHUTDOWN_TIMEOUT)
            }
            Some(failure) => {
                tracing::error!("stopping: {failure}");
                (Err(failure), FAILURE_SHUTDOWN_TIMEOUT)
            }
        };

        match tokio::time::timeout(shutdown_timeout, self.stop()).await {
            Ok(()) => tracing::info!("stopped"),
            Err(_) => tracing::warn!("timed out closing the log directories; exiting anyway"),
        }
        result
    }

    /// Completes with the error when the broker has failed and must be stopped.
    pub async fn failed(&self) -> ServerError {
        let engine = self.broker.replicas.engine();
        engine.metadata_failed().await.into()
    }

    /// Returns whether this broker was drained and then removed from the cluster. Another broker
    /// may have fenced it before the local metadata shows the removal.
    fn is_decommissioned(&self, failure: &ServerError) -> bool {
        let image = self.broker.metadata.image();
        let id = self.broker.id();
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
        close_engine(engine).await;
    }
}
