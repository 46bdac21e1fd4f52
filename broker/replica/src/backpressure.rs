//! Slows producers down. The Produce handler waits for two kinds of [`Backpressure`]:
//!
//! - That of a partition, while a follower catches up. The snapshot transfer sets its limits.
//! - That of a connection, while a log directory has a backlog. Every connection gets the same
//!   limit, which falls as the backlog grows, so only the busiest ones are delayed.
//!
//! **Invariant:** every limit expires by itself, so a transfer that hangs delays nothing for long.

use crate::PartitionHandle;
use millrace_common::ports::PeerId;
use parking_lot::Mutex;
use std::time::{Duration, Instant};

/// The longest time that backpressure delays one Produce request.
pub const MAX_BACKPRESSURE_DELAY: Duration = Duration::from_secs(5);
/// Appends may be this far ahead of the rate without waiting, so that small ones need no timer.
const BURST: Duration = Duration::from_millis(20);
/// The longest wait that earlier appends to a partition can cause.
const MAX_PARTITION_DEBT: Duration = Duration::from_secs(2);

/// A connection's limit when a backlog begins. It is halved this many times, down to 16 KiB/s, by
/// the backlog at which the log stalls.
const MAX_BACKLOG_BYTES_PER_SECOND: f64 = (1 << 30) as f64;
const BACKLOG_HALVINGS: f64 = 16.0;

/// A broker's own producers are held responsible for at most this multiple of what they write. The
/// rest of a backlog comes from other leaders, and delaying these producers would not end it.
const MAX_BACKLOG_PER_PRODUCED: f64 = 4.0;

#[derive(Default)]
pub struct Backpressure {
    state: Mutex<BackpressureState>,
}

#[derive(Default)]
struct BackpressureState {
    /// At most one limit for each follower. The lowest applies.
    limits: Vec<ProduceLimit>,
    resume_at: Option<Instant>,
}

struct ProduceLimit {
    follower: PeerId,
    bytes_per_second: u64,
    until: Instant,
}

impl Backpressure {
    /// Limits the produce rate on behalf of `follower`, in place of its earlier limit.
    pub fn limit(&self, follower: PeerId, bytes_per_second: u64, until: Instant) {
        let limits = &mut self.state.lock().limits;
        limits.retain(|limit| limit.follower != follower);
        limits.push(ProduceLimit {
            follower,
            bytes_per_second,
            until,
        });
    }

    /// Removes the rate limit of `follower`.
    pub fn lift(&self, follower: PeerId) {
        let limits = &mut self.state.lock().limits;
        limits.retain(|limit| limit.follower != follower);
    }

    /// Makes all producers wait until the given time.
    pub fn pause(&self, until: Instant) {
        let mut state = self.state.lock();
        state.resume_at = state.resume_at.max(Some(until));
    }

    /// Returns the time for which the next append should wait, if any. The clock is read only under
    /// backpressure.
    pub fn resume_at(&self, now: impl FnOnce() -> Instant) -> Option<Instant> {
        let mut state = self.state.lock();
        let at = state.resume_at?;
        let now = now();
        if at <= now {
            state.resume_at = None;
        }
        (at > now + BURST).then_some(at)
    }

    /// Counts an append against the rate limit.
    pub(super) fn charge(&self, bytes: usize, now: impl FnOnce() -> Instant) {
        let mut state = self.state.lock();
        if state.limits.is_empty() {
            return;
        }
        let now = now();
        state.limits.retain(|limit| limit.until > now);
        let lowest = state
            .limits
            .iter()
            .map(|limit| limit.bytes_per_second)
            .min();
        if let Some(rate) = lowest {
            state.delay(bytes, rate, now, MAX_PARTITION_DEBT);
        }
    }

    /// Counts a connection's append against `bytes_per_second`. Many connections can share a flood,
    /// so each may have to wait for as long as a client tolerates.
    fn charge_at(&self, bytes: usize, bytes_per_second: u64, now: Instant) {
        let mut state = self.state.lock();
        state.delay(bytes, bytes_per_second, now, MAX_BACKPRESSURE_DELAY);
    }
}

impl BackpressureState {
    fn delay(&mut self, bytes: usize, bytes_per_second: u64, now: Instant, max_debt: Duration) {
        let cost = Duration::from_secs_f64(bytes as f64 / bytes_per_second.max(1) as f64);
        let start = self.resume_at.map_or(now, |at| at.max(now));
        self.resume_at = Some((start + cost).min(now + max_debt).max(start));
    }
}

/// The backlog of a log directory at one moment.
#[derive(Clone, Copy)]
struct Backlog {
    bytes: u64,
    max_bytes: u64,
    /// All bytes that the log has taken so far.
    written_bytes: u64,
}

/// Derives the connections' limit from the backlog of one log directory.
#[derive(Default)]
pub(super) struct BacklogLimiter {
    /// The bytes of this broker's producers among the newest in the log. Older ones count less.
    produced_bytes: f64,
    written_bytes: u64,
}

impl BacklogLimiter {
    /// Counts `bytes` of a producer, and returns the limit on its connection in bytes per second.
    fn admit(&mut self, bytes: usize, backlog: Backlog) -> u64 {
        let max_bytes = backlog.max_bytes as f64;
        let newly_written = backlog.written_bytes.saturating_sub(self.written_bytes);
        self.written_bytes += newly_written;
        self.produced_bytes *= (-(newly_written as f64) / max_bytes).exp();
        self.produced_bytes += bytes as f64;

        let own_bytes = (backlog.bytes as f64).min(MAX_BACKLOG_PER_PRODUCED * self.produced_bytes);
        let halvings = BACKLOG_HALVINGS * (own_bytes / max_bytes).min(1.0);
        (MAX_BACKLOG_BYTES_PER_SECOND / halvings.exp2()) as u64
    }
}

impl PartitionHandle {
    /// Delays the next request of a `connection` that appends `bytes`, if the partition's log
    /// directory has a backlog.
    pub fn charge_for_backlog(&self, connection: &Backpressure, bytes: usize) {
        let log = &self.shared.location().log_dir.log;
        let backlog_bytes = log.backlog_bytes();
        if backlog_bytes > 0
            && let Ok(host) = self.shared.host()
        {
            let backlog = Backlog {
                bytes: backlog_bytes,
                max_bytes: log.max_backlog_bytes(),
                written_bytes: log.written_bytes(),
            };
            let limit = host.backlog_limiter.lock().admit(bytes, backlog);
            connection.charge_at(bytes, limit, Instant::now());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the limit in KiB/s after a long time in which producers wrote `produced_percent`.
    fn limit_kib(backlog_mib: u64, produced_percent: usize) -> u64 {
        let mut limiter = BacklogLimiter::default();
        let limits = (0..2000).map(|written_mib| {
            let backlog = Backlog {
                bytes: backlog_mib << 20,
                max_bytes: 128 << 20,
                written_bytes: written_mib << 20,
            };
            limiter.admit((produced_percent << 20) / 100, backlog)
        });
        limits.min().unwrap_or(0) >> 10
    }

    #[test]
    fn connection_limit_falls_with_the_backlog() {
        let limits = [8, 64, 128, 500].map(|backlog_mib| limit_kib(backlog_mib, 33));
        assert_eq!(limits, [512 << 10, 4 << 10, 16, 16]);
    }

    #[test]
    fn large_request_delays_its_connection_for_as_long_as_a_client_tolerates() {
        let connection = Backpressure::default();
        let now = Instant::now();
        connection.charge_at(1 << 20, 16 << 10, now);
        let resume_at = connection.resume_at(|| now);
        assert_eq!(resume_at, Some(now + MAX_BACKPRESSURE_DELAY));
    }

    #[test]
    fn producers_are_not_starved_for_the_backlog_of_other_leaders() {
        assert!(limit_kib(128, 5) > 100 << 10);
    }

    #[test]
    fn lowest_limit_applies_until_it_is_lifted_or_expires() {
        let backpressure = Backpressure::default();
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        let append = |seconds, bytes| {
            backpressure.charge(bytes, || at(seconds));
            backpressure.resume_at(|| at(seconds))
        };
        assert_eq!(append(0, 1_000), None);
        backpressure.limit(PeerId(2), 1_000, at(20));
        backpressure.limit(PeerId(3), 2_000, at(20));
        assert_eq!(append(0, 1_000), Some(at(1)));
        assert_eq!(append(1, 1_000_000), Some(at(1) + MAX_PARTITION_DEBT));
        backpressure.lift(PeerId(2));
        assert_eq!(append(10, 2_000), Some(at(11)));
        backpressure.pause(at(16));
        assert_eq!(append(11, 1), Some(at(16)));
        assert_eq!(append(20, 1_000_000), None);
    }
}
