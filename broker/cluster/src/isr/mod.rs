//! The replicas of each partition: tracking which are in sync, keeping the raft membership in line
//! with the metadata, and rebuilding corrupt replicas.

pub mod planner;
mod queries;
mod rebuild;
mod reconfigure;
mod tracker;

pub(crate) use rebuild::CheckRebuildRequest;

use crate::context::Context;
use crate::leadership::Leadership;
use millrace_transfer::SnapshotTransfer;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

/// Runs the tasks that monitor followers and corrupt replicas.
pub struct IsrManager {
    context: Arc<Context>,
    leadership: Arc<Leadership>,
    snapshot_transfer: SnapshotTransfer,
    /// `replica.lag.time.max.ms`
    max_replica_lag: Duration,
    rebuilt_replicas: AtomicU64,
}

impl IsrManager {
    pub(crate) fn new(
        context: Arc<Context>,
        leadership: Arc<Leadership>,
        snapshot_transfer: SnapshotTransfer,
        max_replica_lag: Duration,
    ) -> IsrManager {
        IsrManager {
            context,
            leadership,
            snapshot_transfer,
            max_replica_lag,
            rebuilt_replicas: AtomicU64::new(0),
        }
    }
}
