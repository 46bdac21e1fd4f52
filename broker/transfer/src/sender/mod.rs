//! The leader side of snapshot transfer. This file runs a task for each transfer, and reports its
//! result to raft.
//!
//! - `queue.rs` decides which transfers run.
//! - `transfer.rs` probes the follower, and begins and ends a transfer.
//! - `pipeline.rs` keeps batches and chunks in flight, within the limit of `window.rs`.
//! - `source.rs` reads the leader's replica and slows its producers.
//! - `client.rs` sends the requests.

mod client;
mod error;
mod pipeline;
mod queue;
mod source;
mod transfer;
mod window;

pub(super) use queue::TransferQueue;
pub(super) use window::SendWindows;

use super::progress::{RoundOutcome, Target};
use super::{Inner, SnapshotTransfer};
use error::TransferError;
use millrace_common::ports::{PeerId, RaftGroupId};
use millrace_metadata::BrokerId;
use queue::{Priority, QueuedTransfer};
use raft::eraftpb::Message;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// The delay before a failure is reported to raft. Raft retries on the next heartbeat, so without
/// it a failing transfer would restart many times per second.
const FAILURE_BACKOFF: Duration = Duration::from_secs(1);
/// Transfers at least this large or this slow are logged.
const LARGE_TRANSFER_BYTES: u64 = 64 << 20;
const SLOW_TRANSFER_THRESHOLD: Duration = Duration::from_secs(5);

/// The result of a transfer that did not fail.
enum TransferOutcome {
    /// The follower on this broker has all records.
    Complete(BrokerId),
    /// The transfer can continue with a reservation of this many bytes.
    NeedsReservation(u64),
    /// The follower has no memory for the reservation.
    FollowerBusy,
}

impl SnapshotTransfer {
    /// Queues a partition snapshot from raft for transfer. Never blocks.
    pub fn enqueue(&self, group: RaftGroupId, message: Message) {
        let inner = &self.inner;
        if inner.stop.is_cancelled() {
            return;
        }

        let target = (group, PeerId(message.to));
        let members = message.get_snapshot().get_metadata().get_conf_state();
        let priority = if inner.catch_ups.lock().on_queued(target, Instant::now()) {
            Priority::FurtherRound
        } else if members.learners.contains(&message.to) {
            Priority::NewReplica
        } else {
            Priority::FirstRound
        };
        inner.queue.lock().add(target, message, priority);
        inner.start_transfers();
    }
}

impl Inner {
    /// Starts queued transfers while they fit.
    fn start_transfers(self: &Arc<Self>) {
        while !self.stop.is_cancelled() {
            let Some(queued) = self.queue.lock().start_next() else {
                return;
            };
            self.tasks
                .spawn_on(self.clone().run_transfer(queued), &self.runtime);
        }
    }

    async fn run_transfer(self: Arc<Self>, mut queued: QueuedTransfer) {
        let started_at = Instant::now();
        let result = tokio::select! {
            () = self.stop.cancelled() => Err(TransferError::Stopped),
            result = transfer::run(&self, &mut queued) => result,
        };

        match result {
            Ok(TransferOutcome::NeedsReservation(bytes)) => self.queue.lock().resize(queued, bytes),
            Ok(TransferOutcome::FollowerBusy) => self.queue.lock().postpone(queued),
            Ok(TransferOutcome::Complete(broker)) => self.end_round(queued, Ok(broker), started_at),
            Err(error) => self.end_round(queued, Err(error), started_at),
        }
        self.start_transfers();
    }

    /// Sends the snapshot, or reports the failure to raft.
    fn end_round(
        self: &Arc<Self>,
        queued: QueuedTransfer,
        result: Result<BrokerId, TransferError>,
        started_at: Instant,
    ) {
        let (group, _) = queued.target;
        let bytes = queued.sent_bytes;
        self.record_round(queued.target, bytes, &result);

        let has_newer = self.queue.lock().finish(&queued);
        match result {
            // Raft is now waiting for the newer snapshot.
            _ if has_newer => {}
            Ok(broker) => {
                let took = started_at.elapsed();
                if bytes >= LARGE_TRANSFER_BYTES || took >= SLOW_TRANSFER_THRESHOLD {
                    tracing::info!(
                        %group,
                        broker,
                        bytes,
                        ?took,
                        "snapshot transfer to a follower completed"
                    );
                }
                self.transport
                    .send_raft_message(broker, group, queued.snapshot);
            }
            Err(error) => self.report_failure(queued.target, &error),
        }
    }

    fn record_round(&self, target: Target, bytes: u64, result: &Result<BrokerId, TransferError>) {
        let (group, replica) = target;
        let outcome = match result {
            Ok(_) => RoundOutcome::Sent {
                bytes,
                is_throttled: self.throttled_out.applies_to(group),
            },
            Err(TransferError::LogStartAdvanced(_)) => RoundOutcome::LogStartAdvanced,
            Err(_) => RoundOutcome::Failed,
        };
        let now = Instant::now();
        let stall = self.catch_ups.lock().on_ended(target, outcome, now);
        if let Some(reason) = stall {
            tracing::warn!(
                %group,
                replica = replica.0,
                reason = reason.explanation(),
                error = result.as_ref().err().map(tracing::field::display),
                "follower is not catching up"
            );
        }
    }

    fn report_failure(self: &Arc<Self>, target: Target, error: &TransferError) {
        let (group, to) = target;
        if error.is_unexpected() && self.warnings.try_acquire().is_some() {
            tracing::warn!(
                %group,
                replica = to.0,
                %error,
                "snapshot transfer to a follower failed"
            )
        } else {
            tracing::debug!(
                %group,
                replica = to.0,
                %error,
                "snapshot transfer to a follower stopped"
            )
        }
        let inner = self.clone();
        self.tasks.spawn(async move {
            tokio::select! {
                () = inner.stop.cancelled() => return,
                () = tokio::time::sleep(FAILURE_BACKOFF) => {}
            }
            if !inner.queue.lock().contains(target)
                && let Some(engine) = inner.engine()
            {
                engine.snapshot_sent(group, to, false);
            }
        });
    }
}
