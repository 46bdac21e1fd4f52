//! The wall clock in Kafka's format: milliseconds since the Unix epoch.
//!
//! A clock that is a year ahead would make a broker delete every record that it leads. A broker
//! therefore stores the time on which most of its cluster agrees, and advances it by the monotonic
//! clock. [`now_ms`] returns that *cluster time* whenever the system's clock is far from it, so a
//! step of the system's clock has no effect even before the next comparison.

use parking_lot::Mutex;
use std::sync::OnceLock;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

/// Two clocks agree if they differ by no more than this. It is below the default timeout of a
/// transaction, and well above the error of a comparison.
pub const TOLERANCE_MS: i64 = 30_000;

/// What one process knows about the cluster time.
#[derive(Default)]
pub struct ClusterTime(Mutex<Agreement>);

#[derive(Clone, Copy, Default)]
enum Agreement {
    /// The process is no broker, or its cluster is too small to outvote a clock.
    #[default]
    NotNeeded,
    Pending,
    Reached {
        time_ms: i64,
        at: Instant,
    },
}

static SELECT_CLUSTER_TIME: OnceLock<fn() -> &'static ClusterTime> = OnceLock::new();

/// Replaces the process's one [`ClusterTime`], for a simulation that runs several brokers in it.
pub fn select_cluster_time_with(select: fn() -> &'static ClusterTime) {
    SELECT_CLUSTER_TIME.get_or_init(|| select);
}

pub fn cluster_time() -> &'static ClusterTime {
    static ONLY: ClusterTime = ClusterTime(Mutex::new(Agreement::NotNeeded));
    SELECT_CLUSTER_TIME.get().map_or(&ONLY, |select| select())
}

/// Returns the system's time, unless that disagrees with the cluster time.
pub fn now_ms() -> i64 {
    cluster_time().correct(system_ms())
}

/// Like [`now_ms`], as a [`SystemTime`].
pub fn now() -> SystemTime {
    UNIX_EPOCH + Duration::from_millis(now_ms().unsigned_abs())
}

/// Returns false while [`now_ms`] may be wrong, and nothing may be deleted for its age.
pub fn is_trusted() -> bool {
    !matches!(*cluster_time().0.lock(), Agreement::Pending)
}

/// Returns the system's time without any correction.
pub fn system_ms() -> i64 {
    SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .map_or(0, |since| since.as_millis() as i64)
}

impl ClusterTime {
    /// Records the time on which most of the cluster agrees.
    pub fn set(&self, time_ms: i64) {
        let at = Instant::now();
        *self.0.lock() = Agreement::Reached { time_ms, at };
    }

    /// Distrusts the system's clock until [`ClusterTime::set`], unless that has been called.
    pub fn require(&self) {
        let mut agreement = self.0.lock();
        if matches!(*agreement, Agreement::NotNeeded) {
            *agreement = Agreement::Pending;
        }
    }

    /// Trusts the system's clock, whatever it says.
    pub fn forget(&self) {
        *self.0.lock() = Agreement::NotNeeded;
    }

    /// Returns the cluster time, if it is known.
    pub fn now_ms(&self) -> Option<i64> {
        let Agreement::Reached { time_ms, at } = *self.0.lock() else {
            return None;
        };
        Some(time_ms.saturating_add(at.elapsed().as_millis() as i64))
    }

    fn correct(&self, system_ms: i64) -> i64 {
        match self.now_ms() {
            Some(cluster_ms) if !agree(cluster_ms, system_ms) => cluster_ms,
            _ => system_ms,
        }
    }
}

pub fn agree(first_ms: i64, second_ms: i64) -> bool {
    first_ms.abs_diff(second_ms) <= TOLERANCE_MS.unsigned_abs()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_clock_that_is_far_from_the_cluster_time_is_corrected() {
        let time = ClusterTime::default();
        let (right, wrong) = (100 * TOLERANCE_MS, 200 * TOLERANCE_MS);
        assert_eq!(time.correct(wrong), wrong);

        time.set(right);
        time.require();
        assert_eq!(time.correct(right + 1_000), right + 1_000);
        assert!(agree(time.correct(wrong), right) && agree(time.correct(0), right));
    }
}
