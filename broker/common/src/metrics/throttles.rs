//! Metrics for quota throttling.

use super::histogram::{Histogram, HistogramSnapshot};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// The quota label values, indexed by quota kind.
pub const KINDS: [&str; 4] = ["produce", "fetch", "request", "controller_mutation"];

#[derive(Debug, Default)]
pub struct ThrottleMetrics {
    durations: [Histogram; KINDS.len()],
    /// The number of connections whose reads are currently paused.
    muted: AtomicU64,
}

impl ThrottleMetrics {
    /// Records that a client was throttled for `ms` because it exceeded the quota `KINDS[kind]`.
    pub fn throttled(&self, kind: usize, ms: u64) {
        if let Some(durations) = self.durations.get(kind) {
            durations.record(Duration::from_millis(ms));
        }
    }

    pub fn durations(&self) -> [(&'static str, HistogramSnapshot); KINDS.len()] {
        std::array::from_fn(|kind| (KINDS[kind], self.durations[kind].read()))
    }

    pub fn muted(&self) -> u64 {
        self.muted.load(Ordering::Relaxed)
    }

    /// Counts a connection as muted until the returned guard is dropped.
    pub fn mute(&self) -> MutedGuard<'_> {
        self.muted.fetch_add(1, Ordering::Relaxed);
        MutedGuard(self)
    }
}

/// Guard for a connection whose reads are paused.
#[derive(Debug)]
pub struct MutedGuard<'a>(&'a ThrottleMetrics);

impl Drop for MutedGuard<'_> {
    fn drop(&mut self) {
        self.0.muted.fetch_sub(1, Ordering::Relaxed);
    }
}
