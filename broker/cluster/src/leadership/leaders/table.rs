//! The contents of the leader cache, and the rules for which announcement replaces which.
//!
//! Every node has an entry for every partition of the cluster, so entries are kept small.

use super::change_log::ChangeLog;
use super::{LeaderAndIsr, SUCCESSOR_TIMEOUT};
use crate::leadership::announcements::Announcement;
use millrace_common::ports::{RaftGroupId, Term};
use millrace_metadata::BrokerId;
use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use tokio::time::Instant;

/// The number of distinct ISRs that are remembered for sharing. Then the set is cleared.
const MAX_SHARED_ISRS: usize = 16_384;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum LeadershipState {
    Current,
    /// The leader has stepped down, which is final for its term.
    SteppedDown,
    /// The leader's broker has restarted. Its new process may announce the same term again.
    ProcessEnded,
}

/// A partition's latest leadership. It is kept after its end, so that older terms stay rejected.
#[derive(Debug, PartialEq, Eq)]
struct CachedLeader {
    term: Term,
    in_sync: Arc<[BrokerId]>,
    broker: BrokerId,
    state: LeadershipState,
}

impl CachedLeader {
    fn replaces(&self, before: &CachedLeader) -> bool {
        if (self.term, self.broker) != (before.term, before.broker) {
            return self.term >= before.term;
        }
        before.state != LeadershipState::SteppedDown && self != before
    }
}

#[derive(Debug, Default)]
pub(super) struct LeaderTable {
    known: HashMap<RaftGroupId, CachedLeader>,
    /// Recently stored ISRs. Partitions with the same ISR share one allocation.
    isrs: HashSet<Arc<[BrokerId]>>,
    /// The partitions whose last known leader is this broker.
    pub own: ChangeLog,
    /// When this broker was seen to have stepped down, for each partition whose next leader is not
    /// known yet.
    pub stepped_down: HashMap<RaftGroupId, Instant>,
    /// Increases whenever a leader or an ISR changes.
    pub version: u64,
}

impl LeaderTable {
    pub fn len(&self) -> usize {
        self.known.len()
    }

    /// Returns the partition's latest leadership, even if it has ended.
    pub fn get(&self, group: RaftGroupId) -> Option<Announcement> {
        let cached = self.known.get(&group)?;
        Some(Announcement {
            group,
            leader: LeaderAndIsr {
                term: cached.term,
                broker: cached.broker,
                in_sync: cached.in_sync.clone(),
            },
            has_ended: cached.state != LeadershipState::Current,
        })
    }

    pub fn is_led_by(&self, group: RaftGroupId, broker: BrokerId) -> bool {
        let cached = self.known.get(&group);
        cached.is_some_and(|cached| {
            (cached.broker, cached.state) == (broker, LeadershipState::Current)
        })
    }

    /// Stores `announcement` unless its term has ended. Returns true if the table changed.
    pub fn update(&mut self, announcement: Announcement) -> bool {
        let group = announcement.group;
        let leader = announcement.leader;
        let mut new = CachedLeader {
            term: leader.term,
            in_sync: leader.in_sync,
            broker: leader.broker,
            state: if announcement.has_ended {
                LeadershipState::SteppedDown
            } else {
                LeadershipState::Current
            },
        };
        if let Some(before) = self.known.get(&group) {
            if !new.replaces(before) {
                return false;
            }
            if (new.term, new.broker) != (before.term, before.broker) {
                self.stepped_down.remove(&group);
            }
        }
        new.in_sync = self.share(new.in_sync);
        self.known.insert(group, new);
        self.version += 1;
        true
    }

    fn share(&mut self, in_sync: Arc<[BrokerId]>) -> Arc<[BrokerId]> {
        if let Some(shared) = self.isrs.get(&in_sync) {
            return shared.clone();
        }
        if self.isrs.len() >= MAX_SHARED_ISRS {
            self.isrs.clear();
        }
        self.isrs.insert(in_sync.clone());
        in_sync
    }

    /// Ends all leaderships of `broker`. This visits every entry, once for each restart.
    ///
    /// A step-down is no longer final afterwards, because a recreated replica can reach the same
    /// term again. The inbox rejects late announcements of the previous process.
    pub fn end_process(&mut self, broker: BrokerId) {
        let led = self.known.values_mut();
        for cached in led.filter(|cached| cached.broker == broker) {
            cached.state = LeadershipState::ProcessEnded;
        }
        self.version += 1;
    }

    /// Ends and returns the leaderships in `stepped_down` whose successor is overdue.
    pub fn end_stepped_down(&mut self, now: Instant) -> Vec<RaftGroupId> {
        let overdue = self
            .stepped_down
            .extract_if(|_, since| now - *since >= SUCCESSOR_TIMEOUT);
        let ended = Vec::from_iter(overdue.map(|(group, _)| group));
        for group in &ended {
            if let Some(cached) = self.known.get_mut(group) {
                cached.state = LeadershipState::SteppedDown;
                self.version += 1;
            }
        }
        if self.stepped_down.is_empty() {
            self.stepped_down.shrink_to_fit();
        }
        ended
    }

    /// Removes the partitions for which `exists` returns false.
    pub fn retain(&mut self, exists: impl Fn(RaftGroupId) -> bool) {
        for (group, _) in self.known.extract_if(|group, _| !exists(*group)) {
            self.own.remove(group);
            self.stepped_down.remove(&group);
        }
        self.known.shrink_to_fit();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn partition_takes_forty_bytes_and_shares_its_isr() {
        assert_eq!(size_of::<(RaftGroupId, CachedLeader)>(), 40);
        let mut table = LeaderTable::default();
        let [first, second] = [1, 2].map(|group| {
            let leader = LeaderAndIsr {
                term: Term(1),
                broker: 1,
                in_sync: [1, 2, 3].into(),
            };
            table.update(Announcement::current(RaftGroupId(group), leader));
            table.known[&RaftGroupId(group)].in_sync.clone()
        });
        assert!(Arc::ptr_eq(&first, &second));
    }
}
