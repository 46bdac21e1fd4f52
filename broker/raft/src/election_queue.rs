//! Limits the elections and leader transfers that a worker runs at once.
//!
//! When a broker fails, tens of thousands of groups may need a leader. If all of them campaigned
//! together, their messages would overflow the queues and few elections would finish. They wait
//! here instead, and each election that ends admits the next.

use std::collections::{BTreeMap, BTreeSet};

/// An election stops counting against the limit after this many ticks, although it may continue.
/// Groups whose other replicas do not respond would otherwise block the queue.
const MAX_RUNNING_TICKS: u64 = 5;

/// One election in this many goes to the group that has waited longest, whatever its priority.
/// Urgent elections that keep failing would otherwise hold up the others forever.
const FAIR_TURN_INTERVAL: u64 = 8;

/// The order in which groups get a leader, from first to last.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Priority {
    /// The group stores the state of a group coordinator or a transaction coordinator.
    Coordinator,
    /// A client is waiting for the group's next leader.
    Requested,
    #[default]
    Normal,
    /// Too many of the voters' brokers are down. These elections may use only half of the limit.
    NoMajority,
}

pub(super) struct ElectionQueue {
    limit: usize,
    /// The priority, arrival number and slot of each waiting group.
    waiting: BTreeSet<(Priority, u64, usize)>,
    /// The priority and arrival number in `waiting`, by slot.
    positions: BTreeMap<usize, (Priority, u64)>,
    arrivals: u64,
    starts: u64,
    /// The tick at which each running election started, by slot.
    running: BTreeMap<usize, u64>,
}

impl ElectionQueue {
    pub(super) fn new(limit: usize) -> Self {
        ElectionQueue {
            limit,
            waiting: BTreeSet::new(),
            positions: BTreeMap::new(),
            arrivals: 0,
            starts: 0,
            running: BTreeMap::new(),
        }
    }

    pub(super) fn waiting_count(&self) -> usize {
        self.waiting.len()
    }

    pub(super) fn waiting_slots(&self) -> Vec<usize> {
        self.positions.keys().copied().collect()
    }

    pub(super) fn is_running(&self, slot: usize) -> bool {
        self.running.contains_key(&slot)
    }

    /// Returns whether the group is already waiting with this priority or an earlier one.
    pub(super) fn is_waiting(&self, slot: usize, priority: Priority) -> bool {
        let position = self.positions.get(&slot);
        position.is_some_and(|(current, _)| *current <= priority)
    }

    /// Queues a group. A group that is already waiting never moves back.
    pub(super) fn push(&mut self, slot: usize, priority: Priority) {
        if self.is_waiting(slot, priority) {
            return;
        }
        self.remove(slot);
        self.arrivals += 1;
        self.waiting.insert((priority, self.arrivals, slot));
        self.positions.insert(slot, (priority, self.arrivals));
    }

    /// Removes a group, whether it is waiting or running.
    pub(super) fn remove(&mut self, slot: usize) {
        self.running.remove(&slot);
        if let Some((priority, arrival)) = self.positions.remove(&slot) {
            self.waiting.remove(&(priority, arrival, slot));
        }
    }

    /// Marks the next waiting group as running and returns it, unless the limit is reached.
    pub(super) fn start_next(&mut self, now: u64) -> Option<usize> {
        let (priority, _, mut slot) = *self.waiting.first()?;
        let limit = match priority {
            Priority::NoMajority => self.limit.div_ceil(2),
            _ => self.limit,
        };
        if self.running.len() >= limit {
            return None;
        }
        self.starts += 1;
        if self.starts.is_multiple_of(FAIR_TURN_INTERVAL) {
            slot = self.longest_waiting()?;
        }
        self.remove(slot);
        self.running.insert(slot, now);
        Some(slot)
    }

    fn longest_waiting(&self) -> Option<usize> {
        let next_priority = |(priority, ..): &&(Priority, u64, usize)| {
            self.waiting.range((*priority, u64::MAX, 0)..).next()
        };
        let first_of_each = std::iter::successors(self.waiting.first(), next_priority);
        let (.., slot) = first_of_each.min_by_key(|(_, arrival, _)| *arrival)?;
        Some(*slot)
    }

    /// Removes and returns the groups that have been running for too long.
    pub(super) fn expire(&mut self, now: u64) -> Vec<usize> {
        let is_expired = |_: &usize, started: &mut u64| now - *started >= MAX_RUNNING_TICKS;
        let expired = self.running.extract_if(.., is_expired);
        expired.map(|(slot, _)| slot).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn start_all(queue: &mut ElectionQueue, now: u64) -> Vec<usize> {
        std::iter::from_fn(|| queue.start_next(now)).collect()
    }

    #[test]
    fn elections_start_by_priority_as_others_end() {
        let mut queue = ElectionQueue::new(2);
        (0..4).for_each(|slot| queue.push(slot, Priority::Normal));
        queue.push(3, Priority::Requested);
        queue.push(3, Priority::Normal);
        queue.push(4, Priority::Coordinator);
        assert_eq!(start_all(&mut queue, 0), [4, 3]);
        queue.remove(4);
        queue.remove(0);
        assert_eq!(start_all(&mut queue, 1), [1]);
        assert_eq!(queue.expire(MAX_RUNNING_TICKS), [3]);
        assert_eq!(start_all(&mut queue, MAX_RUNNING_TICKS), [2]);
    }

    #[test]
    fn election_that_keeps_failing_does_not_starve_lower_priorities() {
        let mut queue = ElectionQueue::new(1);
        queue.push(1, Priority::NoMajority);
        queue.push(2, Priority::Normal);
        let mut started = BTreeSet::new();
        for _ in 0..2 * FAIR_TURN_INTERVAL {
            queue.push(0, Priority::Coordinator);
            let slot = queue.start_next(0).expect("a group is waiting");
            queue.remove(slot);
            started.insert(slot);
        }
        assert_eq!(started, [0, 1, 2].into());
    }

    #[test]
    fn groups_without_a_majority_leave_room_for_others() {
        let mut queue = ElectionQueue::new(4);
        (0..9).for_each(|slot| queue.push(slot, Priority::NoMajority));
        assert_eq!(start_all(&mut queue, 0), [0, 1]);
        queue.push(9, Priority::Normal);
        assert_eq!(start_all(&mut queue, 0), [9]);
    }
}
