//! Slows the producers of one partition while a follower catches up. The snapshot transfer sets the
//! limits, and the Produce handler waits for them.
//!
//! **Invariant:** every limit expires by itself, so a transfer that hangs delays nothing for long.

use millrace_common::ports::PeerId;
use parking_lot::Mutex;
use std::time::{Duration, Instant};

/// The longest time that backpressure delays one Produce request.
pub const MAX_BACKPRESSURE_DELAY: Duration = Duration::from_secs(5);
/// Appends may be this far ahead of the rate without waiting, so that small ones need no timer.
const BURST: Duration = Duration::from_millis(20);
/// The longest wait that earlier appends can cause.
const MAX_DEBT: Duration = Duration::from_secs(2);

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
            let cost = Duration::from_secs_f64(bytes as f64 / rate.max(1) as f64);
            let start = state.resume_at.map_or(now, |at| at.max(now));
            state.resume_at = Some((start + cost).min(now + MAX_DEBT).max(start));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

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
        assert_eq!(append(1, 1_000_000), Some(at(1) + MAX_DEBT));
        backpressure.lift(PeerId(2));
        assert_eq!(append(10, 2_000), Some(at(11)));
        backpressure.pause(at(16));
        assert_eq!(append(11, 1), Some(at(16)));
        assert_eq!(append(20, 1_000_000), None);
    }
}
