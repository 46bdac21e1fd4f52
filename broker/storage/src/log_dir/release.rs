//! The size of the shared log: its budget, the release of segments that no group needs, and the
//! advance of the replay start past the segments that only indexed runs need.

use super::LogDir;
use crate::error::Error;
use crate::keys;
use crate::rows::encode_number;

/// A budget that follows the volume is the log and the free space together, divided by this. The
/// log then never exceeds a third of the space that it leaves to other brokers and to sealed runs.
const AVAILABLE_SPACE_DIVISOR: u64 = 4;

/// The segment numbers below which no group needs the log, now or later.
#[derive(Clone, Copy, Debug)]
pub struct NeededSegments {
    by_raft_logs: u64,
    /// Also counts the indexed runs, so it is at most `by_raft_logs`.
    by_any: u64,
}

impl LogDir {
    /// Returns the size to which the whole log, including its indexed segments, may grow now.
    pub fn log_budget_bytes(&self) -> u64 {
        let min = self.options.log_budget_bytes;
        let max = self.options.max_log_budget_bytes;
        if max <= min {
            return min;
        }
        let available = self
            .log
            .bytes()
            .saturating_add(self.space.free_bytes().unwrap_or(0));
        (available / AVAILABLE_SPACE_DIVISOR).clamp(min, max)
    }

    /// Looks at every group, so it does not block appends meanwhile.
    pub fn needed_segments(&self) -> NeededSegments {
        // Every entry in an earlier segment has a known location by now, so none is missed.
        let active = self.log.lock().active_segment();
        // List the incoming groups first. A completed move adds the group before it removes the
        // incoming copy, so this order cannot miss it.
        let mut groups = self.groups.incoming_groups();
        groups.extend(self.groups.all());
        let by_raft_logs = groups
            .iter()
            .filter_map(|group| group.oldest_needed())
            .map(|at| at.segment)
            .fold(active, u64::min);
        let indexed = groups
            .iter()
            .filter_map(|group| group.oldest_indexed_segment());
        let by_runs = indexed.fold(by_raft_logs, u64::min);
        // This comes last, because a quarantine hands a group's runs over to the salvage files.
        let by_any = by_runs.min(self.salvage.oldest_needed_segment().unwrap_or(u64::MAX));
        NeededSegments {
            by_raft_logs,
            by_any,
        }
    }

    /// Recycles the oldest segment if no group needs it, or else removes an excess spare. Returns
    /// whether it did either.
    pub fn release_oldest_segment(&self) -> Result<bool, Error> {
        Ok(self.release_next(self.needed_segments())? || self.remove_excess_spare()?)
    }

    /// Removes one spare segment file that the log need not keep, and returns whether it did.
    pub fn remove_excess_spare(&self) -> Result<bool, Error> {
        self.update_retained_bytes();
        let removed = self.log.lock().remove_excess_spare()?;
        Ok(removed.is_some())
    }

    fn update_retained_bytes(&self) {
        let mut bytes = self.options.log.max_retained_bytes;
        // Indexed segments expire many at a time, and syncing a recycled file is faster.
        if self.log.has_indexed_segments() {
            bytes = bytes.max(self.log_budget_bytes());
        }
        self.log.lock().set_max_retained_bytes(bytes);
    }

    /// Recycles the oldest segment if it is not needed, and returns whether it did. Once none is
    /// left to recycle, it advances the replay start.
    pub fn release_next(&self, needed: NeededSegments) -> Result<bool, Error> {
        let has_indexed_runs = needed.by_any < needed.by_raft_logs;
        self.update_retained_bytes();
        self.store_peer_positions(needed.by_raft_logs);
        if self.log.release_before(needed.by_any)? {
            return Ok(true);
        }
        // Skipping a segment in replay is safe whenever releasing it would be, so the log must have
        // been synced, as `release_before` has just done.
        if has_indexed_runs && needed.by_raft_logs > self.log.replay_start() {
            let row = encode_number(needed.by_raft_logs.cast_signed());
            self.rows
                .lock()?
                .commit(&[(keys::REPLAY_START_KEY.to_vec(), Some(row))])?;
            self.log.set_replay_start(needed.by_raft_logs);
        }
        Ok(false)
    }
}
