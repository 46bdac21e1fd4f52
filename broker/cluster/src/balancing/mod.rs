//! Balancing and draining. The active controller collects the brokers' load (`load`), runs the
//! planner, and starts its moves as ordinary reassignments (`executor`, `moves`). Other nodes forward
//! requests to it.
//!
//! Only the brokers' states and the reassignments are durable. A new controller plans afresh.

mod changes;
mod cluster_load;
mod executor;
mod load;
mod moves;
mod plan_inputs;

pub(crate) use load::LoadRequest;
pub use millrace_balancer::{Blocker, BrokerTotals, Move, Plan};

use crate::context::Context;
use crate::isr::ReassignmentWaits;
use crate::leadership::Leadership;
use crate::peers::{Liveness, MetadataRoutes};
use crate::quorum::Quorum;
use executor::Executor;
use load::{LoadReport, LoadReporter};
use millrace_common::ports::Index;
use millrace_config::BrokerConfig;
use millrace_metadata::BrokerId;
use millrace_raft::RaftRole;
use millrace_rpc::{Request, kinds};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::Instant;

/// Further requests fail, and their senders retry.
const MAX_QUEUED_REQUESTS: usize = 16;
/// Allows for collecting the load and planning on the largest clusters.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(20);
const RETRY_BACKOFF: Duration = Duration::from_millis(100);

/// An administrator's request, which other nodes forward to the active controller.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum BalancerRequest {
    Describe {
        include_moves: bool,
    },
    Drain {
        brokers: BTreeSet<BrokerId>,
        validate_only: bool,
    },
}

impl Request for BalancerRequest {
    const KIND: u16 = kinds::BALANCER;
    type Response = BalancerResult;
}

/// The active controller's view of the cluster.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct BalancerReport {
    pub is_enabled: bool,
    pub up: BTreeSet<BrokerId>,
    pub voters: BTreeSet<BrokerId>,
    pub plan: Plan,
    /// The version of the controller's metadata image.
    pub version: Index,
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error, Serialize, Deserialize)]
pub enum BalancerError {
    #[error("{0}")]
    Rejected(String),
    #[error("no active controller, or it is unreachable")]
    NoController,
}

type BalancerResult = Result<BalancerReport, BalancerError>;
type QueuedRequest = (BalancerRequest, oneshot::Sender<BalancerResult>);

#[derive(Debug, Default)]
struct Counters {
    started_moves: AtomicU64,
    queued_moves: AtomicU64,
    blocked_replicas: AtomicU64,
    blocked_reassignments: AtomicU64,
}

#[derive(Clone, Copy, Debug, Default)]
pub struct BalancerStats {
    pub started_moves: u64,
    pub queued_moves: u64,
    pub blocked_replicas: u64,
    pub blocked_reassignments: u64,
}

pub struct Balancer {
    context: Arc<Context>,
    routes: Arc<MetadataRoutes>,
    counters: Arc<Counters>,
    /// Set once the executor runs.
    started: OnceLock<(mpsc::Sender<QueuedRequest>, Arc<LoadReporter>)>,
}

impl Balancer {
    pub(crate) fn new(context: Arc<Context>, routes: Arc<MetadataRoutes>) -> Balancer {
        Balancer {
            context,
            routes,
            counters: Arc::default(),
            started: OnceLock::new(),
        }
    }

    pub(crate) fn spawn(
        &self,
        config: Arc<BrokerConfig>,
        liveness: Arc<Liveness>,
        leadership: Arc<Leadership>,
        quorum: Arc<Quorum>,
        waits: watch::Receiver<ReassignmentWaits>,
    ) {
        let (sender, requests) = mpsc::channel(MAX_QUEUED_REQUESTS);
        let reporter = Arc::new(LoadReporter::new(
            self.context.clone(),
            leadership.clone(),
            waits,
            config.clone(),
            quorum.incarnation,
        ));
        let _ = self.started.set((sender, reporter.clone()));
        let executor = Executor {
            metadata: self.context.metadata.clone(),
            liveness,
            leadership,
            quorum,
            reporter,
            counters: self.counters.clone(),
            started_at: std::time::Instant::now(),
        };
        let stop = self.context.stop.clone();
        self.context
            .tasks
            .spawn(stop.run_until_cancelled_owned(executor.run(config, requests)));
    }

    /// With `include_moves`, the report has the moves that balancing would make, even if it is paused.
    pub async fn describe(&self, include_moves: bool, deadline: Instant) -> BalancerResult {
        self.request(BalancerRequest::Describe { include_moves }, deadline)
            .await
    }

    /// Starts draining `brokers`, unless the remaining brokers cannot take over from them.
    pub async fn drain(
        &self,
        brokers: BTreeSet<BrokerId>,
        validate_only: bool,
        deadline: Instant,
    ) -> BalancerResult {
        self.request(
            BalancerRequest::Drain {
                brokers,
                validate_only,
            },
            deadline,
        )
        .await
    }

    pub fn stats(&self) -> BalancerStats {
        BalancerStats {
            started_moves: self.counters.started_moves.load(Ordering::Relaxed),
            queued_moves: self.counters.queued_moves.load(Ordering::Relaxed),
            blocked_reassignments: self.counters.blocked_reassignments.load(Ordering::Relaxed),
            blocked_replicas: self.counters.blocked_replicas.load(Ordering::Relaxed),
        }
    }

    /// Returns once the local image is as recent as the controller's was.
    async fn request(&self, request: BalancerRequest, deadline: Instant) -> BalancerResult {
        let attempts = async {
            let report = loop {
                match self.try_request(&request).await {
                    None | Some(Err(BalancerError::NoController)) => {
                        tokio::time::sleep(RETRY_BACKOFF).await
                    }
                    Some(result) => break result?,
                }
            };
            let mut images = self.context.metadata.watch();
            let _ = images
                .wait_for(|image| image.version >= report.version)
                .await;
            Ok(report)
        };
        let result = tokio::time::timeout_at(deadline, attempts).await;
        result.unwrap_or(Err(BalancerError::NoController))
    }

    async fn try_request(&self, request: &BalancerRequest) -> Option<BalancerResult> {
        let status = self.context.metadata.status().await?;
        if status.role == RaftRole::Leader {
            return Some(self.handle_request(request.clone()).await);
        }
        let controller = self.routes.broker_of(status.leader)?;
        let response = self
            .context
            .peers
            .call(controller, request, REQUEST_TIMEOUT);
        response.await.ok()
    }

    pub(crate) async fn handle_request(&self, request: BalancerRequest) -> BalancerResult {
        let (requests, _) = self.started.get().ok_or(BalancerError::NoController)?;
        let (sender, response) = oneshot::channel();
        let _ = requests.try_send((request, sender));
        response.await.unwrap_or(Err(BalancerError::NoController))
    }

    pub(crate) async fn report_load(&self, request: LoadRequest) -> Option<LoadReport> {
        self.started.get()?.1.report(request).await
    }
}
