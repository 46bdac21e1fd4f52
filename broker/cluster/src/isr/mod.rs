//! The replicas of each partition: tracking which are in sync, keeping the raft membership in line
//! with the metadata, and rebuilding corrupt replicas.

mod planner;
mod queries;
mod rebuild;
mod reconfigure;
mod tracker;

pub(crate) use rebuild::CheckRebuildRequest;

use crate::context::Context;
use crate::leadership::{Leadership, TrailingFollowers};
use crate::peers::Liveness;
use crate::repair::RepairManager;
use millrace_balancer::ReassignmentWait;
use millrace_common::ports::RaftGroupId;
use millrace_transfer::SnapshotTransfer;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;
use tokio::sync::watch;

/// The waiting reassignments of the partitions that this broker leads, as of the last check.
pub(crate) type ReassignmentWaits = Vec<(RaftGroupId, ReassignmentWait)>;

/// Runs the tasks that monitor followers and corrupt replicas.
pub struct IsrManager {
    context: Arc<Context>,
    liveness: Arc<Liveness>,
    leadership: Arc<Leadership>,
    repairs: Arc<RepairManager>,
    snapshot_transfer: SnapshotTransfer,
    /// `replica.lag.time.max.ms`
    max_replica_lag: Duration,
    rebuilt_replicas: AtomicU64,
    reassignment_waits: watch::Sender<ReassignmentWaits>,
    trailing_followers: watch::Sender<TrailingFollowers>,
}

impl IsrManager {
    pub(crate) fn new(
        context: Arc<Context>,
        liveness: Arc<Liveness>,
        leadership: Arc<Leadership>,
        repairs: Arc<RepairManager>,
        snapshot_transfer: SnapshotTransfer,
        max_replica_lag: Duration,
        trailing_followers: watch::Sender<TrailingFollowers>,
    ) -> IsrManager {
        IsrManager {
            context,
            liveness,
            leadership,
            repairs,
            snapshot_transfer,
            max_replica_lag,
            rebuilt_replicas: AtomicU64::new(0),
            reassignment_waits: watch::Sender::default(),
            trailing_followers,
        }
    }

    pub(crate) fn reassignment_waits(&self) -> watch::Receiver<ReassignmentWaits> {
        self.reassignment_waits.subscribe()
    }
}
