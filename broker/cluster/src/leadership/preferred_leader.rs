//! Preferred leader election: moves leadership back to a partition's first replica when that
//! replica is up and in sync.

use super::LeaderAndIsr;
use super::Leadership;
use millrace_common::ports::{PeerId, RaftGroupId};
use millrace_metadata::{BrokerId, MetadataHandle, MetadataImage, Partition};
use millrace_partition::Role;
use millrace_replica::PartitionHandle;
use millrace_rpc::{Notification, kinds};
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// How long to wait for a leader transfer or its announcement, and how often to poll.
const LEADER_WAIT_TIMEOUT: Duration = Duration::from_secs(3);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// How long a requested transfer waits for its target to catch up. The rest of
/// `LEADER_WAIT_TIMEOUT` is left for the transfer itself.
const TRAILING_TARGET_TIMEOUT: Duration = Duration::from_secs(2);

/// Leaderships return in batches of this size, with a pause in between. If all were requested at
/// once, they would wait in the workers' election queues, ahead of the elections after a failure,
/// and would start even if their target had failed in the meantime.
const MAX_TRANSFERS_PER_BATCH: usize = 250;
const BATCH_PAUSE: Duration = Duration::from_millis(250);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PreferredElectionError {
    /// The preferred replica is already the leader.
    NotNeeded,
    /// The preferred replica is down, out of sync, demoted, or on an unhealthy disk.
    NotAvailable,
    /// The transfer was requested but has not completed.
    TimedOut,
}

/// Asks a partition's leader to transfer its leadership.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct TransferNotification {
    group: RaftGroupId,
    to: PeerId,
}

impl Notification for TransferNotification {
    const KIND: u16 = kinds::TRANSFER_LEADERSHIP;
}

impl Leadership {
    /// Returns the partition's leader, waiting briefly (at most until `deadline`) if none is known.
    pub async fn wait_for_leader(
        &self,
        group: RaftGroupId,
        deadline: Instant,
    ) -> Option<LeaderAndIsr> {
        let deadline = deadline.min(Instant::now() + LEADER_WAIT_TIMEOUT);
        self.wait_for_leaders(&[group], deadline).await;
        self.live_leader(group)
    }

    /// Waits until every group has a known leader or `deadline` passes. The leader of a new
    /// partition, or of a partition in an election, is announced after a short delay.
    pub async fn wait_for_leaders(&self, groups: &[RaftGroupId], deadline: Instant) {
        for group in groups {
            while self.live_leader(*group).is_none() {
                if Instant::now() >= deadline {
                    return;
                }
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        }
    }

    pub(crate) fn live_leader(&self, group: RaftGroupId) -> Option<LeaderAndIsr> {
        let leader = self.leaders.get(group);
        leader.filter(|leader| self.liveness.is_up(leader.broker))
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
        let ((to, broker), leader) = self.check_preferred_leader(partition)?;
        on_start();
        let transfer = TransferNotification {
            group: partition.group,
            to,
        };
        if leader == self.context.me {
            self.transfer(&transfer)
        } else {
            self.context.peers.notify(leader, &transfer);
        }
        Ok(broker)
    }

    /// Returns the first replica and the leader's broker, if that replica can take over.
    fn check_preferred_leader(
        &self,
        partition: &Partition,
    ) -> Result<((PeerId, BrokerId), BrokerId), PreferredElectionError> {
        let preferred = partition
            .members()
            .next()
            .zip(self.live_leader(partition.group));
        let ((to, broker), leader) = preferred.ok_or(PreferredElectionError::NotAvailable)?;
        if leader.broker == broker {
            return Err(PreferredElectionError::NotNeeded);
        }
        let is_eligible = self.liveness.is_up(broker) && !self.is_avoided(broker);
        let is_caught_up =
            leader.in_sync.contains(&broker) && !self.is_trailing(partition.group, to);
        if !is_eligible || !is_caught_up {
            return Err(PreferredElectionError::NotAvailable);
        }
        Ok(((to, broker), leader.broker))
    }

    /// Adds to `pending` the partitions of unpinned topics whose preferred replica can take over.
    /// Returns true if all partitions of those topics already have their preferred leader.
    pub(crate) fn find_leaders_to_restore(
        &self,
        image: &MetadataImage,
        pending: &mut Vec<RaftGroupId>,
    ) -> bool {
        let settled = image
            .topics
            .values()
            .filter(|topic| !topic.is_pinned)
            .flat_map(|topic| &topic.partitions)
            .filter(|partition| !partition.is_reassigning());
        let mut is_done = true;
        for partition in settled {
            let result = self.check_preferred_leader(partition);
            is_done &= result == Err(PreferredElectionError::NotNeeded);
            if result.is_ok() {
                pending.push(partition.group);
            }
        }
        if !pending.is_empty() {
            let partitions = pending.len();
            tracing::info!(partitions, "balancer is restoring preferred leaders");
        }
        is_done
    }

    /// Requests preferred leaders for the next batch of `pending`. Each partition is checked again,
    /// because it may have changed since it was listed.
    pub(crate) fn restore_preferred_leaders(
        &self,
        image: &MetadataImage,
        pending: &mut Vec<RaftGroupId>,
    ) {
        request_batch(pending, |group| {
            let Some((topic_id, _, partition)) = image.locate_group(*group) else {
                return false;
            };
            let topic = image.topic_by_id(&topic_id);
            topic.is_some_and(|topic| !topic.is_pinned)
                && !partition.is_reassigning()
                && self.request_preferred_leader(partition, || ()).is_ok()
        });
    }

    /// Spawns the task that transfers this broker's leaderships to their preferred replicas, if and
    /// as often as the active controller's settings ask for that.
    pub(crate) fn spawn_leader_rebalancer(self: &Arc<Self>, metadata: MetadataHandle) {
        let this = self.clone();
        self.context.tasks.spawn(async move {
            loop {
                let round = async {
                    let settings = metadata.controller_settings();
                    let seconds = settings.leader_imbalance_check_interval_seconds;
                    tokio::time::sleep(Duration::from_secs(seconds.unsigned_abs())).await;

                    // Without an active controller, its last known settings apply.
                    let _ = metadata.read_barrier().await;
                    if metadata.controller_settings().auto_leader_rebalance_enable {
                        this.rebalance_leaders().await;
                    }
                };
                tokio::select! {
                    () = this.context.stop.cancelled() => return,
                    () = round => {}
                }
            }
        });
    }

    /// Starts the transfer that another broker has asked for. That broker cannot know whether the
    /// target trails, as it briefly does after a restart, so the transfer waits for the target.
    pub(crate) fn on_transfer_requested(self: &Arc<Self>, transfer: TransferNotification) {
        if !self.is_trailing(transfer.group, transfer.to) {
            return self.transfer(&transfer);
        }

        let this = self.clone();
        let mut checks = self.trailing_followers.clone();
        let deferred = async move {
            while this.is_trailing(transfer.group, transfer.to) && checks.changed().await.is_ok() {}

            // A target also stops trailing when its broker goes down.
            let engine = this.context.engine();
            if let Some(handle) = engine.and_then(|engine| engine.partition(transfer.group)) {
                this.transfer_to_preferred(&handle);
            }
        };
        let deferred = tokio::time::timeout(TRAILING_TARGET_TIMEOUT, deferred);
        self.context.tasks.spawn(deferred);
    }

    /// Starts a transfer, unless its target trails. Raft rejects writes while it waits for the
    /// target, so each attempt would stall the partition for an election timeout, and then fail.
    fn transfer(&self, transfer: &TransferNotification) {
        if !self.is_trailing(transfer.group, transfer.to)
            && let Some(engine) = self.context.engine()
        {
            engine.transfer_leadership(transfer.group, transfer.to);
        }
    }

    /// Starts a transfer of a partition that is led here, unless its target trails.
    pub(crate) fn transfer_to(&self, group: RaftGroupId, to: PeerId) {
        self.transfer(&TransferNotification { group, to });
    }

    /// Returns true if the replica on `broker` is in sync, and its broker is fit to lead.
    pub(crate) fn can_take_over(&self, group: RaftGroupId, broker: BrokerId) -> bool {
        self.is_in_sync(group, broker) && !self.is_avoided(broker)
    }

    /// Returns true if this broker leads the group, and `follower` trails: it lacks entries that
    /// the leader had at the previous ISR check. Other brokers do not know that.
    pub(super) fn is_trailing(&self, group: RaftGroupId, follower: PeerId) -> bool {
        let trailing = self.trailing_followers.borrow();
        let followers = trailing.get(&group);
        followers.is_some_and(|followers| followers.contains(&follower))
    }

    /// Visits each local partition once, so a transfer that fails is not repeated in this round.
    async fn rebalance_leaders(&self) {
        let Some(engine) = self.context.engine() else {
            return;
        };
        let mut pending = Vec::from_iter(engine.partitions().iter().map(PartitionHandle::group));
        let mut transferred = 0;
        loop {
            transferred += request_batch(&mut pending, |group| {
                let handle = engine.partition(*group);
                handle.is_some_and(|handle| self.transfer_to_preferred(&handle))
            });
            if pending.is_empty() {
                break;
            }
            tokio::time::sleep(BATCH_PAUSE).await;
        }
        if transferred > 0 {
            tracing::info!(
                partitions = transferred,
                "requested the transfer of leaderships to their preferred replicas"
            );
        }
    }

    /// Returns true if this broker leads the partition, and has requested its transfer.
    fn transfer_to_preferred(&self, handle: &PartitionHandle) -> bool {
        let group = handle.group();
        let members = handle.members();
        let Some(&(to, broker)) = members.first() else {
            return false;
        };
        let should_transfer = broker != self.context.me
            && handle.positions().role == Role::Leader
            && self.can_take_over(group, broker)
            && !self.is_trailing(group, to);
        if should_transfer {
            self.transfer_to(group, to);
        }
        should_transfer
    }

    fn is_in_sync(&self, group: RaftGroupId, broker: BrokerId) -> bool {
        let leader = self.leaders.get(group);
        self.liveness.is_connected(broker)
            && leader.is_some_and(|leader| leader.in_sync.contains(&broker))
    }
}

/// Removes partitions from `pending` until `request` has started a full batch of transfers, and
/// returns the number of transfers.
fn request_batch(
    pending: &mut Vec<RaftGroupId>,
    request: impl FnMut(&RaftGroupId) -> bool,
) -> usize {
    let requested = std::iter::from_fn(|| pending.pop()).filter(request);
    requested.take(MAX_TRANSFERS_PER_BATCH).count()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn batches_are_bounded_and_visit_every_partition_once() {
        let all = Vec::from_iter((0..4_020).map(RaftGroupId));
        let mut pending = all.clone();
        let mut visited = Vec::new();
        let batches = [(); 10].map(|()| {
            request_batch(&mut pending, |group| {
                visited.push(*group);
                group.0.is_multiple_of(2)
            })
        });
        assert_eq!(batches[..8], [MAX_TRANSFERS_PER_BATCH; 8]);
        assert_eq!(batches[8..], [10, 0]);
        visited.reverse();
        assert_eq!(visited, all);
    }
}
