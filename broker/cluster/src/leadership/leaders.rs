//! The cache of partition leaders, built from [announcements](super::announcements).
//!
//! A leadership normally ends with the announcement of a later term. A partition that has lost its
//! majority elects no successor, so a leadership also ends when the leader announces that it has
//! stepped down, and when its broker connects as a new process.

mod change_log;
mod table;
#[cfg(test)]
mod tests;

use super::Leadership;
use super::announcements::Announcement;
use millrace_common::ports::{RaftGroupId, Term};
use millrace_metadata::{BrokerId, MetadataImage, Partition};
use millrace_partition::epochs::leader_epoch_of;
use parking_lot::RwLock;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;
use table::LeaderTable;
use tokio::sync::{Notify, watch};
use tokio::time::Instant;

/// How long to wait for a successor to announce itself.
pub(super) const SUCCESSOR_TIMEOUT: Duration = Duration::from_secs(1);

/// The number of deleted partitions that are never worth a pass over the cache.
const MIN_PRUNED_PARTITIONS: usize = 2_000;

/// The leader and in-sync replicas of a partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LeaderAndIsr {
    pub term: Term,
    pub broker: BrokerId,
    /// The ids of the brokers whose replicas are in sync.
    pub in_sync: Arc<[BrokerId]>,
}

impl LeaderAndIsr {
    /// Returns the leader epoch that clients see.
    pub fn epoch(&self) -> i32 {
        leader_epoch_of(self.term).unwrap_or(-1)
    }
}

/// The most recently announced leader of each partition.
#[derive(Debug, Default)]
pub struct LeaderCache {
    table: RwLock<LeaderTable>,
    /// The position of the latest change to this broker's own leaderships.
    own_end: watch::Sender<u64>,
    /// Signaled after announcements of other brokers are stored.
    updated: Notify,
}

impl LeaderCache {
    /// Returns the last announced leader, unless its leadership is known to have ended.
    pub fn get(&self, group: RaftGroupId) -> Option<LeaderAndIsr> {
        let last = self.table.read().get(group)?;
        (!last.has_ended).then_some(last.leader)
    }

    /// Returns the highest announced term, even if that leadership has ended.
    pub fn last_term(&self, group: RaftGroupId) -> Option<Term> {
        Some(self.table.read().get(group)?.leader.term)
    }

    /// Returns the last announced leader epoch, even if that leadership has ended.
    pub fn last_epoch(&self, group: RaftGroupId) -> Option<i32> {
        leader_epoch_of(self.last_term(group)?)
    }

    /// Returns the last announced ISR, even if that leadership has ended.
    pub fn last_isr(&self, group: RaftGroupId) -> Option<Arc<[BrokerId]>> {
        Some(self.table.read().get(group)?.leader.in_sync)
    }

    /// Returns a number that increases whenever a leader or an ISR changes.
    pub(crate) fn version(&self) -> u64 {
        self.table.read().version
    }

    /// Stores announcements of other brokers.
    pub(super) fn store_remote(&self, announcements: Vec<Announcement>) {
        let mut table = self.table.write();
        for announcement in announcements {
            let group = announcement.group;
            if table.update(announcement) {
                table.own.remove(group);
            }
        }
        drop(table);
        self.updated.notify_waiters();
    }

    /// Stores leaderships of this broker. Those that have changed will be announced.
    pub(crate) fn store_own(&self, leaderships: Vec<(RaftGroupId, LeaderAndIsr)>) {
        for (group, leader) in leaderships {
            let mut table = self.table.write();
            if table.update(Announcement::current(group, leader)) {
                table.own.push(group);
            }
        }
        self.publish_own_changes();
    }

    fn publish_own_changes(&self) {
        let end = self.table.read().own.end();
        self.own_end.send_if_modified(|published| {
            let is_new = end > *published;
            *published = end.max(*published);
            is_new
        });
    }

    /// Returns up to `limit` leaderships of this broker, current or ended, that last changed after
    /// `position`, and the position from which to continue. Position 0 precedes all changes.
    pub(crate) fn own_changes(&self, position: u64, limit: usize) -> (Vec<Announcement>, u64) {
        let table = self.table.read();
        let (groups, next) = table.own.after(position, limit);
        let changes = groups.into_iter().filter_map(|group| table.get(group));
        (changes.collect(), next)
    }

    /// Waits until a leadership of this broker has changed after `position`.
    pub(super) async fn wait_for_own_change(&self, position: u64) {
        // The sender is a field of the cache, so the channel cannot close.
        let mut ends = self.own_end.subscribe();
        let _ = ends.wait_for(|end| *end > position).await;
    }

    /// Ends the leaderships of `broker`, because the process that announced them is gone.
    pub(super) fn end_process(&self, broker: BrokerId) {
        self.table.write().end_process(broker);
    }

    /// Ends this broker's former leaderships for which no successor has appeared in time. The end
    /// is announced if `exists` returns true for the partition.
    pub(super) fn end_without_successor(&self, exists: impl Fn(RaftGroupId) -> bool) {
        let ended = self.table.write().end_stepped_down(Instant::now());
        for group in ended.into_iter().filter(|group| exists(*group)) {
            let mut table = self.table.write();
            if table.own.remove(group) {
                table.own.push(group);
            }
        }
        self.publish_own_changes();
    }

    /// Waits until `is_known` returns true, no successor to `me` is expected for the group, or the
    /// deadline passes.
    pub async fn wait_for_successor(
        &self,
        group: RaftGroupId,
        me: BrokerId,
        deadline: Instant,
        is_known: impl Fn() -> bool,
    ) {
        loop {
            let mut updated = pin!(self.updated.notified());
            // Register before checking, so that no wakeup is lost.
            updated.as_mut().enable();
            let is_settled = is_known() || !self.expects_successor(group, me);
            if is_settled || tokio::time::timeout_at(deadline, updated).await.is_err() {
                return;
            }
        }
    }

    /// Records that `me` does not lead the group. If it is the last known leader, a successor has
    /// yet to announce itself.
    pub(super) fn record_step_down(&self, group: RaftGroupId, me: BrokerId) {
        let mut table = self.table.write();
        if table.is_led_by(group, me) {
            table.stepped_down.entry(group).or_insert_with(Instant::now);
        }
    }

    /// Given that `me` does not lead the group, returns true if it did so recently and a successor
    /// is expected soon.
    fn expects_successor(&self, group: RaftGroupId, me: BrokerId) -> bool {
        let table = self.table.read();
        let stepped_down = table.stepped_down.get(&group);
        table.is_led_by(group, me)
            && stepped_down.is_none_or(|since| since.elapsed() < SUCCESSOR_TIMEOUT)
    }

    /// Removes deleted partitions once the cache has more than twice as many entries as the
    /// metadata has partitions. The metadata may lag behind the announcements, but not by that
    /// much.
    pub(super) fn prune_deleted(&self, image: &MetadataImage) {
        if self.table.read().len() > 2 * image.usage.partitions() + MIN_PRUNED_PARTITIONS {
            let exists = |group| image.partition_of(group).is_some();
            self.table.write().retain(exists);
        }
    }
}

impl Leadership {
    /// Returns true if the partition recently lost its leader and a majority is up to elect a new
    /// leader.
    pub fn is_electing(&self, partition: &Partition) -> bool {
        let leaders = &self.leaders;
        let lost_leader_recently = match leaders.get(partition.group) {
            Some(leader) if leader.broker == self.context.me => {
                leaders.expects_successor(partition.group, leader.broker)
            }
            Some(leader) => {
                let down_since = self.liveness.down_since(leader.broker);
                down_since.is_some_and(|at| at.elapsed() < SUCCESSOR_TIMEOUT)
            }
            None => false,
        };
        lost_leader_recently && self.can_elect(partition)
    }

    /// Returns true if a majority of the partition's replicas is on connected brokers.
    pub fn can_elect(&self, partition: &Partition) -> bool {
        let up = partition
            .replicas
            .iter()
            .filter(|id| self.liveness.is_up(**id));
        up.count() > partition.replicas.len() / 2
    }

    /// Returns true if `broker` is up and has the replicas that the metadata lists.
    pub(crate) fn may_be_in_sync(&self, broker: BrokerId) -> bool {
        self.liveness.is_up(broker) && !self.health.has_unrecorded_losses(broker)
    }
}
