//! The size of the shared log: its budget, the release of segments that no group needs, and the
//! advance of the replay start past the segments that only indexed runs need.

use super::LogDir;
use crate::error::Error;
use crate::rows::encode_number;
use crate::{indexed, keys};
use std::sync::atomic::Ordering;

/// A budget that follows the volume is at most the log and the free space together, divided by
/// this. There is then always room to copy all indexed runs out.
const AVAILABLE_SPACE_DIVISOR: u64 = 2;

/// The same for the log's dead bytes, which unlike its records would take no space otherwise.
const DEAD_SPACE_DIVISOR: u64 = 4;

/// While the log has indexed segments, expired runs are dropped at least this often in the time
/// that it takes to write [`LogBudget::max_dead_bytes`].
const EXPIRY_STEPS: u64 = 8;

/// The limits of the whole log at one moment. Its *dead* bytes are all but the records that wait
/// in indexed runs for their expiry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LogBudget {
    pub max_bytes: u64,
    pub max_dead_bytes: u64,
}

impl LogBudget {
    /// Returns how much may be written before retention and uploads should run again.
    pub fn expiry_step_bytes(&self) -> u64 {
        self.max_dead_bytes / EXPIRY_STEPS
    }
}

/// The segment numbers below which no group needs the log, now or later.
#[derive(Clone, Copy, Debug)]
pub struct NeededSegments {
    by_raft_logs: u64,
    /// Also counts the indexed runs, so it is at most `by_raft_logs`.
    by_any: u64,
}

impl LogDir {
    pub fn log_budget(&self) -> LogBudget {
        self.log_budget_for(self.available_bytes())
    }

    /// Returns the size of the log and the free space together.
    pub fn available_bytes(&self) -> u64 {
        let free_bytes = self.space.free_bytes().unwrap_or(0);
        self.log.bytes().saturating_add(free_bytes)
    }

    /// Returns the budget that the log has if this many bytes are `available`.
    pub fn log_budget_for(&self, available: u64) -> LogBudget {
        let min = self.options.log_budget_bytes;
        let max = self.options.max_log_budget_bytes;
        if max <= min {
            return LogBudget {
                max_bytes: min,
                max_dead_bytes: min,
            };
        }

        let dead_bytes = self.options.max_dead_bytes;
        LogBudget {
            max_bytes: (available / AVAILABLE_SPACE_DIVISOR).clamp(min, max),
            max_dead_bytes: (available / DEAD_SPACE_DIVISOR)
                .min(dead_bytes)
                .clamp(min, max),
        }
    }

    /// Returns the size to which the whole log, including its indexed segments, may grow now.
    pub fn log_budget_bytes(&self) -> u64 {
        let budget = self.log_budget();
        if self.are_oldest_runs_expiring.load(Ordering::Relaxed) {
            return budget.max_bytes;
        }

        let live_bytes = self.live_indexed_bytes.load(Ordering::Relaxed);
        budget.max_bytes.min(live_bytes + budget.max_dead_bytes)
    }

    /// Suspends the limit on dead bytes while the oldest segment's runs will expire by themselves.
    /// The dead bytes can be at the log's other end, so that only a copy of all runs would free
    /// them sooner.
    pub fn set_oldest_runs_expiring(&self, are_expiring: bool) {
        self.are_oldest_runs_expiring
            .store(are_expiring, Ordering::Relaxed);
    }

    /// Updates the size of the indexed runs in the budget. `overdue_bytes` of them should have
    /// left the disk by now, and count as dead. Looks at every group.
    pub fn count_live_bytes(&self, overdue_bytes: u64) {
        let live_bytes = indexed::totals(self).bytes.saturating_sub(overdue_bytes);
        self.live_indexed_bytes.store(live_bytes, Ordering::Relaxed);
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
        let mut bytes = self.options.log.max_retained_bytes + 2 * self.log.replay_growth_bytes();

        // Indexed segments expire many at a time, and syncing a recycled file is faster. More
        // spares than one step needs would only make the disk look fuller.
        if self.log.has_indexed_segments() {
            let with_spares = self.log.bytes() + self.log_budget().expiry_step_bytes();
            bytes = bytes.max(with_spares.min(self.log_budget_bytes()));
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
