//! Throttles the disk I/O of sealing and of replica moves, to keep append latency low.
//!
//! A sealing round releases no log segment until it ends, so everything appended during the round
//! must fit between the log's budget and its limit. The round runs only slightly faster than that
//! requires, because any extra disk bandwidth would delay producers. If it cannot keep up,
//! producers may fill half of the headroom and are then limited to the round's rate. The throttle
//! compares byte counts, so it needs no estimate of disk speed.

use millrace_storage::log_dir::{LogBounds, LogDir};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

/// The rate when there is little producer traffic. It is a quarter of a small cloud volume's.
const MIN_BYTES_PER_SECOND: f64 = (16 << 20) as f64;
/// The minimum number of bytes moved for each byte appended.
const MIN_MOVED_PER_WRITTEN: f64 = 1.25;

/// While the whole log is far above its budget, producers get this part of the rate at which
/// indexed runs are copied. They are not throttled between two copies, so it must be well below 1.
const MAX_WRITTEN_PER_COPIED_OUT: f64 = 0.5;

/// While erasure is late, producers get this part of the rate of any round.
const MAX_WRITTEN_PER_HURRIED: f64 = 1.0 / 16.0;

/// The number of bytes between pauses. It matches the size of the writes to a run's file.
const STEP_BYTES: u64 = 1 << 20;
/// A pause sleeps in slices of this length, so that it can end early.
const SLEEP_SLICE: Duration = Duration::from_millis(2);

/// The throttle for one sealing round or one move.
pub(super) struct IoThrottle<'a> {
    log_dir: &'a LogDir,
    /// Disables pauses while a caller is waiting for this thread.
    urgent: &'a AtomicBool,
    rates: ThrottleRates,
    min_bytes_per_second: f64,
    /// The log's written byte count when the work started.
    written_before: u64,
    moved: u64,
    /// The bytes moved since the last pause, which ended at `last_pause_end`.
    since_pause: u64,
    last_pause_end: Instant,
}

impl<'a> IoThrottle<'a> {
    /// Creates a throttle for work that frees log space after moving about `bytes`.
    pub fn new(log_dir: &'a LogDir, urgent: &'a AtomicBool, bytes: u64) -> IoThrottle<'a> {
        IoThrottle::with_used(log_dir, urgent, bytes, log_dir.log.filled_bytes())
    }

    /// Creates a throttle for work that frees no log space. It runs at `bytes_per_second`, or
    /// slightly faster than the producers if that is more.
    pub fn at_rate(
        log_dir: &'a LogDir,
        urgent: &'a AtomicBool,
        bytes_per_second: u64,
    ) -> IoThrottle<'a> {
        let mut throttle = IoThrottle::with_used(log_dir, urgent, 0, 0);
        throttle.raise_min_rate(bytes_per_second);
        throttle
    }

    /// Creates a throttle for copying `bytes` of indexed runs. The whole log's excess over its
    /// largest size counts as if the replayed log had it. It is capped, because that size can shrink
    /// suddenly. Too many dead bytes alone are no reason to slow producers down.
    pub fn for_copy_out(log_dir: &'a LogDir, urgent: &'a AtomicBool, bytes: u64) -> IoThrottle<'a> {
        let LogBounds {
            budget_bytes,
            limit_bytes,
        } = log_dir.log.bounds();
        let excess = log_dir
            .log
            .bytes()
            .saturating_sub(log_dir.log_budget().max_bytes);
        let midpoint = budget_bytes.midpoint(limit_bytes);
        let used = (budget_bytes + excess).min(midpoint);
        let mut throttle = IoThrottle::with_used(log_dir, urgent, bytes, used);
        if used == midpoint {
            let allowed = &mut throttle.rates.allowed_per_moved;
            *allowed = allowed.min(MAX_WRITTEN_PER_COPIED_OUT);
        }
        throttle
    }

    fn with_used(
        log_dir: &'a LogDir,
        urgent: &'a AtomicBool,
        bytes: u64,
        used: u64,
    ) -> IoThrottle<'a> {
        let segment_bytes = log_dir.options().log.segment_bytes;
        IoThrottle {
            log_dir,
            urgent,
            rates: ThrottleRates::new(log_dir.log.bounds(), segment_bytes, used, bytes),
            min_bytes_per_second: MIN_BYTES_PER_SECOND,
            written_before: log_dir.log.written_bytes(),
            moved: 0,
            since_pause: 0,
            last_pause_end: Instant::now(),
        }
    }

    /// Lets the copy run at `bytes_per_second` even while producers are idle. Never slows it down.
    pub fn raise_min_rate(&mut self, bytes_per_second: u64) {
        self.min_bytes_per_second = self.min_bytes_per_second.max(bytes_per_second as f64);
    }

    /// Removes all pauses, and leaves producers only a small part of the disk.
    pub fn hurry(&mut self) {
        self.min_bytes_per_second = f64::INFINITY;
        self.rates.unthrottled = 0;
        self.rates.allowed_per_moved = MAX_WRITTEN_PER_HURRIED;
    }

    /// Accounts for `bytes` more, and sleeps if the work is ahead of its target rate.
    pub fn pause(&mut self, bytes: u64) {
        self.moved += bytes;
        self.since_pause += bytes;
        if self.since_pause < STEP_BYTES {
            return;
        }
        let step = Duration::from_secs_f64(
            std::mem::take(&mut self.since_pause) as f64 / self.min_bytes_per_second,
        );
        while let Some(left) = step.checked_sub(self.last_pause_end.elapsed())
            && self.may_pause()
        {
            std::thread::sleep(left.min(SLEEP_SLICE));
        }
        self.last_pause_end = Instant::now();
    }

    fn may_pause(&self) -> bool {
        let written = self.log_dir.log.written_bytes() - self.written_before;
        let is_ahead =
            self.moved >= self.rates.required(written) && self.log_dir.log.backlog_bytes() == 0;
        is_ahead && self.log_dir.space.has_free_space() && !self.urgent.load(Ordering::Relaxed)
    }

    /// Returns the value that `DirectoryLog::written_bytes` may reach before more bytes are moved.
    pub fn allowance(&self) -> u64 {
        self.written_before + self.rates.allowed(self.moved)
    }
}

/// The rates that tie a round's progress to producer writes, counted from the start of the round.
struct ThrottleRates {
    /// The bytes that earlier rounds left above the budget, less one segment, which can take
    /// several rounds to release.
    backlog: u64,
    /// The bytes that producers may write regardless of the round's progress.
    unthrottled: u64,
    required_per_written: f64,
    allowed_per_moved: f64,
}

impl ThrottleRates {
    fn new(bounds: LogBounds, segment_bytes: u64, used: u64, round_bytes: u64) -> ThrottleRates {
        let budget = bounds.budget_bytes;
        let limit = bounds.limit_bytes;
        let headroom = limit.saturating_sub(used).max(segment_bytes);
        let unthrottled = budget.midpoint(limit).saturating_sub(used).min(headroom);
        let round = round_bytes.max(1) as f64;
        ThrottleRates {
            backlog: match round_bytes {
                0 => 0,
                _ => used.saturating_sub(budget + segment_bytes),
            },
            unthrottled,
            required_per_written: MIN_MOVED_PER_WRITTEN * (round / headroom as f64).max(1.0),
            allowed_per_moved: ((headroom - unthrottled) as f64 / round).min(1.0),
        }
    }

    fn required(&self, written: u64) -> u64 {
        self.backlog + (written as f64 * self.required_per_written) as u64
    }

    fn allowed(&self, moved: u64) -> u64 {
        self.unthrottled + (moved as f64 * self.allowed_per_moved) as u64
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: u64 = 1 << 20;

    /// Returns the rates for a budget of 1,024 MiB and a limit of 1,536 MiB.
    fn rates(used_mib: u64, round_mib: u64) -> ThrottleRates {
        let bounds = LogBounds {
            budget_bytes: 1024 * MIB,
            limit_bytes: 1536 * MIB,
        };
        ThrottleRates::new(bounds, 64 * MIB, used_mib * MIB, round_mib * MIB)
    }

    #[test]
    fn round_on_schedule_ends_before_the_limit_without_throttling_producers() {
        for round in [32, 512, 1024] {
            let rates = rates(1024, round);
            assert!(rates.required(500 * MIB) >= round * MIB);
            let written = (0..512).map(|mib| mib * MIB);
            for written in written.take_while(|written| rates.required(*written) < round * MIB) {
                assert!(rates.allowed(rates.required(written)) > written);
            }
        }
    }

    #[test]
    fn fast_producers_reach_the_limit_only_when_the_round_ends() {
        assert_eq!(rates(1024, 512).allowed(0), 256 * MIB);
        assert_eq!(rates(1024, 512).allowed(512 * MIB), 512 * MIB);
        assert_eq!(rates(1408, 512).allowed(0), 0);
        assert_eq!(rates(1408, 512).allowed(512 * MIB), 128 * MIB);
    }

    #[test]
    fn short_rounds_admit_what_they_move_and_work_off_the_backlog() {
        let late = rates(1280, 32);
        assert_eq!(late.allowed(32 * MIB), 32 * MIB);
        assert!(late.required(0) > 32 * MIB);
        assert_eq!(rates(1024, 32).required(0), 0);
        assert_eq!(rates(1280, 0).required(0), 0, "a move frees no log space");
    }
}
