//! The order in which this broker's own leaderships last changed.
//!
//! Every change gets the next *position*, starting at 1. Like a compacted topic, the log keeps only
//! the latest change of each partition, so its size is bounded by the broker's leaderships. A
//! reader remembers one position, and finds what has changed since without visiting anything else.

use millrace_common::ports::RaftGroupId;
use std::collections::{BTreeMap, HashMap};

#[derive(Debug, Default)]
pub(super) struct ChangeLog {
    groups: BTreeMap<u64, RaftGroupId>,
    positions: HashMap<RaftGroupId, u64>,
    end: u64,
}

impl ChangeLog {
    /// Returns the position of the latest change.
    pub fn end(&self) -> u64 {
        self.end
    }

    /// Adds `group` at the end of the log, or moves it there.
    pub fn push(&mut self, group: RaftGroupId) {
        self.remove(group);
        self.end += 1;
        self.groups.insert(self.end, group);
        self.positions.insert(group, self.end);
    }

    /// Returns true if the log had `group`.
    pub fn remove(&mut self, group: RaftGroupId) -> bool {
        let position = self.positions.remove(&group);
        position.is_some_and(|position| self.groups.remove(&position).is_some())
    }

    /// Returns up to `limit` groups that follow `position`, and the position from which to
    /// continue.
    pub fn after(&self, position: u64, limit: usize) -> (Vec<RaftGroupId>, u64) {
        let mut later = self.groups.range(position.saturating_add(1)..);
        let groups = later
            .by_ref()
            .take(limit)
            .map(|(_, group)| *group)
            .collect();
        (groups, later.next().map_or(self.end, |(next, _)| next - 1))
    }
}
