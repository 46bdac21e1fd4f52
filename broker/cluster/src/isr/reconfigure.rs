//! Carries out the steps that the membership planner chooses for the partitions led by this broker.

use super::IsrManager;
use super::planner::MembershipStep;
use millrace_balancer::{ReassignmentWait, WaitReason};
use millrace_common::ports::RaftGroupId;
use millrace_metadata::{BrokerId, MetadataCommand, MetadataHandle, MetadataImage, Partition};
use millrace_replica::Engine;
use std::time::Instant;
use tokio::sync::oneshot::{self, error::TryRecvError};

/// Brings the local metadata image up to date in the background, so that the loss of the metadata
/// quorum does not delay ISR updates. One refresh serves all partitions.
#[derive(Default)]
pub(super) struct MetadataRefresh {
    in_flight: Option<oneshot::Receiver<Instant>>,
    fresh_as_of: Option<Instant>,
}

impl MetadataRefresh {
    /// Returns a time such that the local image has all changes that were committed before it.
    pub fn fresh_as_of(&mut self) -> Option<Instant> {
        match self.in_flight.as_mut().map(oneshot::Receiver::try_recv) {
            None | Some(Err(TryRecvError::Empty)) => {}
            Some(result) => {
                self.in_flight = None;
                self.fresh_as_of = result.ok().or(self.fresh_as_of);
            }
        }
        self.fresh_as_of
    }
}

impl IsrManager {
    /// Returns why a replica on `broker` cannot be relied on, if the cause is the whole broker.
    pub(super) fn broker_problem(&self, broker: BrokerId) -> Option<WaitReason> {
        let health = &self.leadership.health;
        if !self.liveness.is_up(broker) {
            Some(WaitReason::Down)
        } else if health.is_leaving(broker, self.context.me) {
            Some(WaitReason::ShuttingDown)
        } else {
            health.is_stuck(broker).then_some(WaitReason::DiskUnhealthy)
        }
    }

    /// Turns the wait for a replica that is catching up into a blocker if its transfers are stalled.
    pub(super) fn with_transfer_state(
        &self,
        partition: &Partition,
        mut wait: ReassignmentWait,
    ) -> ReassignmentWait {
        let is_stalled = |peer| self.snapshot_transfer.is_stalled(partition.group, peer);
        if !wait.is_blocked() && partition.peer_of(wait.broker).is_some_and(is_stalled) {
            wait.reason = WaitReason::TransfersStalled;
        }
        wait
    }

    /// Starts `step`, which was planned with `image`. If it fails, the next check plans it again.
    pub(super) fn take_step(
        &self,
        engine: &Engine,
        image: &MetadataImage,
        group: RaftGroupId,
        step: MembershipStep,
        refresh: &mut MetadataRefresh,
    ) {
        let metadata = &self.context.metadata;
        match step {
            MembershipStep::Idle | MembershipStep::Wait(_) => {}
            MembershipStep::RefreshMetadata => {
                let start = || self.refresh_metadata(metadata.clone());
                refresh.in_flight.get_or_insert_with(start);
            }
            MembershipStep::TransferLeadership(to) => engine.transfer_leadership(group, to),
            MembershipStep::Change(change) => {
                tracing::info!(%group, ?change, "changing partition membership");
                engine.change_members(group, change);
            }
            MembershipStep::EndReassignment => {
                self.end_reassignment(engine, metadata.clone(), image, group);
            }
        }
    }

    fn refresh_metadata(&self, metadata: MetadataHandle) -> oneshot::Receiver<Instant> {
        let (sender, refreshed) = oneshot::channel();
        self.spawn_until_stopped(async move {
            let started_at = Instant::now();
            if metadata.linearizable_read_barrier().await.is_ok() {
                let _ = sender.send(started_at);
            }
        });
        refreshed
    }

    fn end_reassignment(
        &self,
        engine: &Engine,
        metadata: MetadataHandle,
        image: &MetadataImage,
        group: RaftGroupId,
    ) {
        let (Some(handle), Some((topic, index, partition))) =
            (engine.partition(group), image.locate_group(group))
        else {
            return;
        };
        let command = MetadataCommand::end_reassignment(topic, index, partition);
        self.spawn_until_stopped(async move {
            // The command deletes replicas, and a deposed leader may not know that they now vote.
            if handle.confirm_leadership().await.is_ok()
                && let Err(error) = metadata.submit(command).await
            {
                tracing::warn!(
                    %topic,
                    partition = index,
                    %error,
                    "cannot record the completion of a reassignment"
                );
            }
        });
    }

    fn spawn_until_stopped(&self, task: impl Future<Output = ()> + Send + 'static) {
        let stop = self.context.stop.clone();
        self.context
            .tasks
            .spawn(stop.run_until_cancelled_owned(task));
    }
}
