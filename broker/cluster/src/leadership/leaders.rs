//! The cache of partition leaders, built from leader announcements. A leader announces each change
//! immediately, and sends all of its leaderships to a broker that connects.

use super::Leadership;
use crate::connections::dispatcher::{ANNOUNCE_LEADERS, encode};
use crate::context::lock;
use millrace_common::ports::GroupId;
use millrace_metadata::{BrokerId, MetadataImage, Partition};
use millrace_partition::Role;
use millrace_partition::epochs::leader_epoch_of;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeSet, HashMap};
use std::pin::pin;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, RwLock};
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::Instant;

/// How long announcements linger so that they can be batched.
const ANNOUNCEMENT_LINGER: Duration = Duration::from_millis(2);

/// How long to wait for a successor to announce itself.
const SUCCESSOR_TIMEOUT: Duration = Duration::from_secs(1);

/// The maximum number of announcements per message.
const MAX_ANNOUNCEMENTS_PER_MESSAGE: usize = 2_000;

/// Announcements that the local metadata does not confirm yet are kept for this long, up to
/// `MAX_UNCONFIRMED` of them. Further announcements are dropped. They occur because a broker that
/// connects receives all announcements before it has the metadata.
const UNCONFIRMED_TTL: Duration = Duration::from_secs(60);
const MAX_UNCONFIRMED: usize = 500_000;

/// The leader and in-sync replicas of a partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LeaderAndIsr {
    pub term: u64,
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

/// A broker's announcements for the groups that it leads.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct LeaderAnnouncements {
    led: Vec<LeaderAnnouncement>,
}

#[derive(Debug, Serialize, Deserialize)]
struct LeaderAnnouncement {
    group: GroupId,
    term: u64,
    in_sync: Vec<BrokerId>,
}

/// The most recently announced leader of each partition.
#[derive(Debug, Default)]
pub struct LeaderCache {
    known: RwLock<HashMap<GroupId, LeaderAndIsr>>,
    /// When this broker was seen to have stepped down, for each partition whose next leader is not
    /// known yet.
    stepped_down: Mutex<HashMap<GroupId, Instant>>,
    /// Announcements from brokers that have no replica of the partition according to the local
    /// metadata, which may be behind.
    unconfirmed: Mutex<HashMap<(GroupId, BrokerId), (LeaderAndIsr, Instant)>>,
    /// Signaled after announcements are processed.
    updated: Notify,
}

impl LeaderCache {
    pub fn get(&self, group: GroupId) -> Option<LeaderAndIsr> {
        let known = self.known.read().unwrap_or_else(PoisonError::into_inner);
        known.get(&group).cloned()
    }

    /// Stores `leader` unless a later term is known. Returns true if the cache changed.
    pub(crate) fn update(&self, group: GroupId, leader: LeaderAndIsr) -> bool {
        let mut known = self.known.write().unwrap_or_else(PoisonError::into_inner);
        match known.get(&group) {
            Some(before) if before.term > leader.term || *before == leader => false,
            _ => {
                known.insert(group, leader);
                self.stepped_down().remove(&group);
                true
            }
        }
    }

    /// Processes announcements from a broker. They are accepted only for partitions of which it has
    /// a replica.
    pub(crate) fn on_announcements(
        &self,
        from: BrokerId,
        announcements: LeaderAnnouncements,
        image: &MetadataImage,
    ) {
        for announcement in announcements.led {
            let LeaderAnnouncement {
                group,
                term,
                in_sync,
            } = announcement;
            let leader = LeaderAndIsr {
                term,
                broker: from,
                in_sync: in_sync.into(),
            };
            match has_replica(image, group, from) {
                true => {
                    self.update(group, leader);
                }
                false => self.hold_unconfirmed(group, leader),
            }
        }
        self.updated.notify_waiters();
    }

    fn hold_unconfirmed(&self, group: GroupId, leader: LeaderAndIsr) {
        let mut unconfirmed = self.unconfirmed();
        let key = (group, leader.broker);
        if unconfirmed.len() < MAX_UNCONFIRMED || unconfirmed.contains_key(&key) {
            unconfirmed.insert(key, (leader, Instant::now()));
        }
    }

    /// Accepts the unconfirmed announcements that the new metadata image confirms, and drops
    /// expired announcements.
    pub(crate) fn confirm(&self, image: &MetadataImage) {
        let mut unconfirmed = self.unconfirmed();
        if unconfirmed.is_empty() {
            return;
        }
        let confirmed =
            unconfirmed.extract_if(|(group, from), _| has_replica(image, *group, *from));
        let confirmed: Vec<_> = confirmed.collect();
        unconfirmed.retain(|_, (_, since)| since.elapsed() < UNCONFIRMED_TTL);
        drop(unconfirmed);
        for ((group, _), (leader, _)) in confirmed {
            self.update(group, leader);
        }
        self.updated.notify_waiters();
    }

    fn unconfirmed(&self) -> MutexGuard<'_, HashMap<(GroupId, BrokerId), (LeaderAndIsr, Instant)>> {
        self.unconfirmed
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }

    /// Waits until `is_known` returns true, no successor to `me` is expected for the group, or the
    /// deadline passes.
    pub async fn wait_for_successor(
        &self,
        group: GroupId,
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

    fn stepped_down(&self) -> MutexGuard<'_, HashMap<GroupId, Instant>> {
        self.stepped_down
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }

    /// Records that `me` does not lead the group. If it is the last known leader, a successor has
    /// yet to announce itself.
    fn record_step_down(&self, group: GroupId, me: BrokerId) {
        if self.get(group).is_some_and(|leader| leader.broker == me) {
            self.stepped_down()
                .entry(group)
                .or_insert_with(Instant::now);
        }
    }

    /// Given that `me` does not lead the group, returns true if it did so recently and a successor
    /// is expected soon.
    fn expects_successor(&self, group: GroupId, me: BrokerId) -> bool {
        self.get(group).is_some_and(|leader| leader.broker == me)
            && self
                .stepped_down()
                .get(&group)
                .is_none_or(|since| since.elapsed() < SUCCESSOR_TIMEOUT)
    }

    /// Returns the partitions that `me` leads, or has led so recently that a successor is expected.
    pub(crate) fn current_leaderships(&self, me: BrokerId) -> BTreeSet<GroupId> {
        let announced = self.led_by(me).into_iter().map(|(group, _)| group);
        announced
            .filter(|group| self.expects_successor(*group, me))
            .collect()
    }

    fn led_by(&self, broker: BrokerId) -> Vec<(GroupId, LeaderAndIsr)> {
        let known = self.known.read().unwrap_or_else(PoisonError::into_inner);
        let led = known.iter().filter(|(_, leader)| leader.broker == broker);
        led.map(|(group, leader)| (*group, leader.clone()))
            .collect()
    }

    /// Removes deleted partitions once the cache has more than twice as many entries as the
    /// metadata has partitions. The metadata may lag behind the announcements, but not by that
    /// much.
    fn prune_deleted(&self, image: &MetadataImage) {
        let partitions = image.usage.partitions();
        let mut known = self.known.write().unwrap_or_else(PoisonError::into_inner);
        if known.len() <= 2 * partitions + MAX_ANNOUNCEMENTS_PER_MESSAGE {
            return;
        }
        let exists = |group: &GroupId| image.partition_of(*group).is_some();
        known.retain(|group, _| exists(group));
        self.stepped_down().retain(|group, _| exists(group));
    }
}

fn has_replica(image: &MetadataImage, group: GroupId, broker: BrokerId) -> bool {
    let partition = image.partition_of(group);
    partition.is_some_and(|partition| partition.replicas.contains(&broker))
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
                let down_since = lock(&self.context.down_since).get(&leader.broker).copied();
                down_since.is_some_and(|at| at.elapsed() < SUCCESSOR_TIMEOUT)
            }
            None => false,
        };
        let up = partition
            .replicas
            .iter()
            .filter(|id| self.context.is_up(**id));
        lost_leader_recently && up.count() > partition.replicas.len() / 2
    }

    /// Spawns the task that announces this broker's new leaderships to the other brokers.
    pub(crate) fn spawn_leader_announcer(self: &Arc<Self>) {
        let this = self.clone();
        self.context.tasks.spawn(async move {
            let Some(engine) = this.context.engine() else {
                return;
            };
            loop {
                tokio::select! {
                    () = this.context.stop.cancelled() => return,
                    () = engine.role_changes().wait() => {}
                }
                tokio::time::sleep(ANNOUNCEMENT_LINGER).await;
                let changed = engine.role_changes().take();
                this.on_role_changes(&changed);
                this.context.replica_changes.fetch_add(1, Ordering::Release);
                this.prune_deleted();
            }
        });
    }

    fn prune_deleted(&self) {
        if let Some(metadata) = self.context.metadata.get() {
            self.leaders.prune_deleted(&metadata.image());
        }
    }

    /// Handles role changes of local replicas and announces new leaderships.
    fn on_role_changes(&self, groups: &BTreeSet<GroupId>) {
        let Some(engine) = self.context.engine() else {
            return;
        };
        let mut changed = Vec::new();
        for group in groups {
            let Some(handle) = engine.partition(*group) else {
                continue;
            };
            let positions = handle.positions();
            if positions.role != Role::Leader {
                self.leaders.record_step_down(*group, self.context.me);
            }
            if positions.role != Role::Leader || !positions.has_committed_in_term {
                continue;
            }
            let before = self.leaders.get(*group);
            let in_sync = match before {
                Some(leader) if leader.term == positions.term => leader.in_sync,
                // Until follower progress is known, assume that all replicas on live brokers are in
                // sync.
                _ => {
                    self.elections_won.fetch_add(1, Ordering::Relaxed);
                    self.members_up(&handle)
                }
            };
            let leader = LeaderAndIsr {
                term: positions.term,
                broker: self.context.me,
                in_sync,
            };
            self.leaders.update(*group, leader.clone());
            changed.push((*group, leader));
        }
        self.announce(&changed, None);
    }

    /// Updates the ISR of partitions led by this broker and announces any changes.
    pub(crate) fn update_isr(&self, updates: Vec<(GroupId, LeaderAndIsr)>) {
        let mut changed = updates;
        changed.retain(|(group, leader)| self.leaders.update(*group, leader.clone()));
        self.announce(&changed, None);
    }

    pub(crate) fn announce_leaders_to(&self, broker: BrokerId) {
        self.announce(&self.leaders.led_by(self.context.me), Some(broker));
    }

    fn announce(&self, led: &[(GroupId, LeaderAndIsr)], to: Option<BrokerId>) {
        let to: Vec<BrokerId> = match to {
            Some(broker) => vec![broker],
            None => self.context.up().keys().copied().collect(),
        };
        for chunk in led.chunks(MAX_ANNOUNCEMENTS_PER_MESSAGE) {
            let led = chunk.iter().map(|(group, leader)| LeaderAnnouncement {
                group: *group,
                term: leader.term,
                in_sync: leader.in_sync.to_vec(),
            });
            let body = encode(&LeaderAnnouncements { led: led.collect() });
            for broker in &to {
                // An unresponsive broker receives all announcements again when it recovers.
                self.context
                    .peers()
                    .notify(*broker, ANNOUNCE_LEADERS, body.clone());
            }
        }
    }

    pub(crate) fn members_up(&self, handle: &millrace_replica::PartitionHandle) -> Arc<[BrokerId]> {
        let members = handle.members();
        if members.is_empty() {
            // A single-replica partition.
            return [self.context.me].into();
        }
        let alive = members.iter().map(|(_, broker)| *broker);
        let alive = alive.filter(|broker| self.context.is_up(*broker));
        alive.collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use millrace_metadata::Topic;

    fn leader(term: u64, broker: BrokerId) -> LeaderAndIsr {
        LeaderAndIsr {
            term,
            broker,
            in_sync: [broker].into(),
        }
    }

    #[test]
    fn older_term_does_not_replace_the_leader() {
        let leaders = LeaderCache::default();
        let group = GroupId(4);
        assert!(leaders.update(group, leader(3, 1)));
        assert!(!leaders.update(group, leader(2, 2)));
        assert!(!leaders.update(group, leader(3, 1)));
        assert_eq!(leaders.get(group), Some(leader(3, 1)));
        assert!(leaders.update(group, leader(5, 2)));
        assert_eq!(leaders.get(group), Some(leader(5, 2)));
        assert_eq!(leaders.led_by(1), []);
    }

    #[test]
    fn announcement_is_accepted_once_the_metadata_confirms_the_replica() {
        let leaders = LeaderCache::default();
        let group = GroupId(1);
        let announcements = |term| {
            let in_sync = Vec::new();
            LeaderAnnouncements {
                led: vec![LeaderAnnouncement {
                    group,
                    term,
                    in_sync,
                }],
            }
        };
        let before = MetadataImage::default();
        leaders.on_announcements(5, announcements(3), &before);
        leaders.on_announcements(6, announcements(9), &before);
        leaders.confirm(&before);
        assert_eq!(leaders.get(group), None);
        // The partition now exists, and broker 6 has no replica of it.
        let partition = Partition {
            group,
            replicas: vec![4, 5],
            peers: vec![1, 2],
            last_peer: 2,
            adding: Vec::new(),
            removing: Vec::new(),
            is_original: true,
            unclean_election: None,
            created: vec![4, 5],
        };
        let image = MetadataImage::with(Topic {
            id: uuid::Uuid::from_u128(7),
            name: "known".to_owned(),
            partitions: [partition].into_iter().collect(),
            is_pinned: false,
            configs: Default::default(),
        });
        leaders.confirm(&image);
        let known = leaders
            .get(group)
            .map(|leader| (leader.broker, leader.term));
        assert_eq!(known, Some((5, 3)));
        leaders.on_announcements(6, announcements(10), &image);
        leaders.on_announcements(4, announcements(4), &image);
        let known = leaders
            .get(group)
            .map(|leader| (leader.broker, leader.term));
        assert_eq!(known, Some((4, 4)));
    }
}
