//! The clients, metrics and shutdown signal that all controllers share.

use crate::clients::KafkaClients;
use crate::metrics::Metrics;
use crate::report::StatusReporter;
use crate::scope::WatchScope;
use millrace_limits::Pool;
use std::sync::Arc;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

#[derive(Clone)]
pub struct ControllerRuntime {
    pub scope: WatchScope,
    pub reporter: StatusReporter,
    pub clients: Arc<KafkaClients>,
    /// The memory for the cached ledgers of all kinds.
    pub ledger_memory: Pool,
    pub metrics: Arc<Metrics>,
    /// Background tasks, which are awaited on shutdown.
    pub tasks: TaskTracker,
    /// Signals shutdown: running reconciles finish, and no new ones start.
    pub stop: CancellationToken,
}
