//! Preferred leader election: moves leadership back to a partition's first replica when that
//! replica is up and in sync.

use super::LeaderAndIsr;
use super::Leadership;
use crate::connections::dispatcher::{TRANSFER_LEADERSHIP, encode};
use millrace_common::ports::{GroupId, PeerId};
use millrace_metadata::{BrokerId, MetadataImage, Partition};
use millrace_partition::Role;
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// How long to wait for a leader transfer or its announcement, and how often to poll.
const LEADER_WAIT_TIMEOUT: Duration = Duration::from_secs(3);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The maximum number of leaderships that this broker transfers per round.
const MAX_TRANSFERS_PER_ROUND: usize = 100;
/// The maximum number of transfers, in the whole cluster, that the balancer requests after a plan.
const MAX_TRANSFERS_PER_PLAN: usize = 1_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PreferredElectionError {
    /// The preferred replica is already the leader.
    NotNeeded,
    /// The preferred replica is down, out of sync, or on an unhealthy disk.
    NotAvailable,
    /// The transfer was requested but has not completed.
    TimedOut,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct TransferRequest {
    group: GroupId,
    to: PeerId,
}

impl Leadership {
    /// Returns the partition's leader, waiting briefly (at most until `deadline`) if none is known.
    pub async fn wait_for_leader(&self, group: GroupId, deadline: Instant) -> Option<LeaderAndIsr> {
        let deadline = deadline.min(Instant::now() + LEADER_WAIT_TIMEOUT);
        self.wait_for_leaders(&[group], deadline).await;
        self.live_leader(group)
    }

    /// Waits until every group has a known leader or `deadline` passes. The leader of a new
    /// partition, or of a partition in an election, is announced after a short delay.
    pub async fn wait_for_leaders(&self, groups: &[GroupId], deadline: Instant) {
        for group in groups {
            while self.live_leader(*group).is_none() {
                if Instant::now() >= deadline {
                    return;
                }
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        }
    }

    pub(crate) fn live_leader(&self, group: GroupId) -> Option<LeaderAndIsr> {
        let leader = self.leaders.get(group);
        leader.filter(|leader| self.context.is_up(leader.broker))
    }

    /// Transfers leadership to the partition's first replica. Calls `on_start` before any change.
    pub async fn elect_preferred_leader(
        &self,
        partition: &Partition,
        deadline: Instant,
        on_start: impl FnOnce(),
    ) -> Result<(), PreferredElectionError> {
        self.wait_for_leader(partition.group, deadline).await;
        let broker = self.request_preferred_leader(partition, on_start)?;
        let deadline = deadline.min(Instant::now() + LEADER_WAIT_TIMEOUT);
        let is_leader = || {
            let leader = self.leaders.get(partition.group);
            leader.is_some_and(|leader| leader.broker == broker)
        };
        while !is_leader() {
            if Instant::now() >= deadline {
                return Err(PreferredElectionError::TimedOut);
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        Ok(())
    }

    /// Asks the partition's leader to hand over to the first replica, and returns that replica's
    /// broker.
    pub(crate) fn request_preferred_leader(
        &self,
        partition: &Partition,
        on_start: impl FnOnce(),
    ) -> Result<BrokerId, PreferredElectionError> {
        let preferred = partition
            .members()
            .next()
            .zip(self.live_leader(partition.group));
        let ((to, broker), leader) = preferred.ok_or(PreferredElectionError::NotAvailable)?;
        if leader.broker == broker {
            return Err(PreferredElectionError::NotNeeded);
        }
        let is_eligible = self.context.is_up(broker) && !self.health.is_slow(broker);
        if !is_eligible || !leader.in_sync.contains(&broker) {
            return Err(PreferredElectionError::NotAvailable);
        }
        on_start();
        let transfer = TransferRequest {
            group: partition.group,
            to,
        };
        if leader.broker == self.context.me {
            self.transfer(&transfer)
        } else {
            self.context
                .peers()
                .notify(leader.broker, TRANSFER_LEADERSHIP, encode(&transfer));
        }
        Ok(broker)
    }

    /// Requests preferred leaders for the partitions of unpinned topics. Returns true if all of
    /// them already have theirs.
    pub(crate) fn restore_preferred_leaders(&self, image: &MetadataImage) -> bool {
        let unpinned = image.topics.values().filter(|topic| !topic.is_pinned);
        let settled = unpinned
            .flat_map(|topic| &topic.partitions)
            .filter(|it| !it.is_reassigning());
        let mut is_done = true;
        let requested = settled
            .map(|partition| self.request_preferred_leader(partition, || ()))
            .inspect(|result| is_done &= *result == Err(PreferredElectionError::NotNeeded))
            .flatten();
        let partitions = requested.take(MAX_TRANSFERS_PER_PLAN).count();
        if partitions > 0 {
            tracing::info!(partitions, "balancer is restoring preferred leaders");
        }
        is_done
    }

    /// Spawns the task that transfers this broker's leaderships to their preferred replicas every
    /// `interval`.
    pub fn spawn_leader_rebalancer(self: &Arc<Self>, interval: Duration) {
        let this = self.clone();
        self.context.tasks.spawn(async move {
            loop {
                tokio::select! {
                    () = this.context.stop.cancelled() => return,
                    () = tokio::time::sleep(interval) => this.rebalance_leaders(),
                }
            }
        });
    }

    pub(crate) fn transfer(&self, transfer: &TransferRequest) {
        if let Some(engine) = self.context.engine() {
            engine.transfer_leadership(transfer.group, transfer.to);
        }
    }

    fn rebalance_leaders(&self) {
        let Some(engine) = self.context.engine() else {
            return;
        };
        let mut transferred = 0;
        for handle in engine.partitions() {
            let members = handle.members();
            let Some((peer, broker)) = members.first() else {
                continue;
            };
            if *broker == self.context.me || handle.positions().role != Role::Leader {
                continue;
            }
            let is_eligible =
                self.is_in_sync(handle.group(), *broker) && !self.health.is_slow(*broker);
            if is_eligible && transferred < MAX_TRANSFERS_PER_ROUND {
                engine.transfer_leadership(handle.group(), *peer);
                transferred += 1;
            }
        }
        if transferred > 0 {
            tracing::info!(
                partitions = transferred,
                "transferring leaderships to their preferred replicas"
            );
        }
    }

    fn is_in_sync(&self, group: GroupId, broker: BrokerId) -> bool {
        let leader = self.leaders.get(group);
        self.context.up.lock().contains_key(&broker)
            && leader.is_some_and(|leader| leader.in_sync.contains(&broker))
    }
}
