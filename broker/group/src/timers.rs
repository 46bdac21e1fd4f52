//! The timer queue shared by all groups of one coordinator.

use super::Name;
use std::collections::{BTreeSet, HashMap};

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Timer {
    /// A member's session timeout.
    Session { group: Name, member: Name },
    /// The deadline for a consumer group member to revoke partitions.
    Revocation { group: Name, member: Name },
    /// The deadline for a classic-protocol member of a consumer group to rejoin.
    Rejoining { group: Name, member: Name },
    /// The deadline for a classic-protocol member of a consumer group to send SyncGroup.
    Syncing { group: Name, member: Name },
    /// The deadline for a client to rejoin with the member ID it was given (KIP-394).
    Pending { group: Name, member: Name },
    /// The end of a classic rebalance's join phase.
    Join { group: Name },
    /// The deadline for all members of a classic group to send SyncGroup.
    Sync { group: Name },
}

/// Scheduled timers, ordered by deadline. Each timer has at most one deadline.
#[derive(Debug, Default)]
pub struct Timers {
    queue: BTreeSet<(u64, Timer)>,
    due: HashMap<Timer, u64>,
}

impl Timers {
    /// Schedules a timer, replacing any previous deadline.
    pub fn set(&mut self, timer: Timer, due_ms: u64) {
        if let Some(before) = self.due.insert(timer.clone(), due_ms) {
            if before == due_ms {
                return;
            }
            self.queue.remove(&(before, timer.clone()));
        }
        self.queue.insert((due_ms, timer));
    }

    pub fn is_set(&self, timer: &Timer) -> bool {
        self.due.contains_key(timer)
    }

    pub fn cancel(&mut self, timer: &Timer) {
        if let Some(due) = self.due.remove(timer) {
            self.queue.remove(&(due, timer.clone()));
        }
    }

    /// Returns the earliest deadline.
    pub fn next_ms(&self) -> Option<u64> {
        self.queue.first().map(|(due, _)| *due)
    }

    /// Removes and returns the earliest expired timer.
    pub fn pop(&mut self, monotonic_ms: u64) -> Option<Timer> {
        if self.next_ms()? > monotonic_ms {
            return None;
        }
        let (_, timer) = self.queue.pop_first()?;
        self.due.remove(&timer);
        Some(timer)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn join(group: &str) -> Timer {
        Timer::Join {
            group: group.into(),
        }
    }

    #[test]
    fn timers_fire_once_in_deadline_order() {
        let mut timers = Timers::default();
        timers.set(join("a"), 30);
        timers.set(join("b"), 10);
        timers.set(join("c"), 20);
        timers.set(join("b"), 25);
        timers.cancel(&join("c"));
        assert_eq!(timers.next_ms(), Some(25));
        assert_eq!(timers.pop(24), None);
        assert_eq!(timers.pop(40), Some(join("b")));
        assert_eq!(timers.pop(40), Some(join("a")));
        assert_eq!(timers.pop(40), None);
        assert_eq!(timers.next_ms(), None);
    }

    #[test]
    fn fired_timer_can_be_rescheduled() {
        let mut timers = Timers::default();
        timers.set(join("a"), 1);
        assert_eq!(timers.pop(1), Some(join("a")));
        timers.set(join("a"), 1);
        assert_eq!(timers.pop(1), Some(join("a")));
    }
}
