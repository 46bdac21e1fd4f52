//! Per-object exponential backoff for failed reconciles.

use crate::object_key::ObjectKey;
use backon::{BackoffBuilder as _, ExponentialBuilder};
use parking_lot::Mutex;
use std::collections::HashMap;
use std::time::Duration;

const INITIAL_DELAY: Duration = Duration::from_millis(250);
/// The upper bound on the delay between attempts, before jitter.
const MAX_DELAY: Duration = Duration::from_secs(60);
const BACKOFF: ExponentialBuilder = ExponentialBuilder::new()
    .with_min_delay(INITIAL_DELAY)
    .with_max_delay(MAX_DELAY)
    .with_max_times(16);

/// Counts each object's consecutive failures.
#[derive(Debug, Default)]
pub struct RetryBackoff {
    failures: Mutex<HashMap<ObjectKey, u32>>,
}

impl RetryBackoff {
    pub fn reset(&self, key: &ObjectKey) {
        self.failures.lock().remove(key);
    }

    /// Returns the object's number of consecutive failures.
    pub fn failures(&self, key: &ObjectKey) -> u32 {
        self.failures.lock().get(key).copied().unwrap_or_default()
    }

    /// Records a failure and returns the delay before the next attempt.
    pub fn record_failure(&self, key: &ObjectKey) -> Duration {
        let mut failures = self.failures.lock();
        let count = failures.entry(key.clone()).or_default();
        *count = count.saturating_add(1);
        delay(*count, key.name.bytes().map(u32::from).sum())
    }
}

/// `jitter_seed` keeps objects that failed at the same time from retrying at the same time.
fn delay(failures: u32, jitter_seed: u32) -> Duration {
    let attempt = failures.saturating_sub(1) as usize;
    let bounded = BACKOFF.build().nth(attempt).unwrap_or(MAX_DELAY);
    bounded + bounded / 32 * (jitter_seed % 8)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn delay_grows_and_is_capped() {
        assert_eq!(delay(1, 0), INITIAL_DELAY);
        assert_eq!(delay(3, 0), INITIAL_DELAY * 4);
        assert!(delay(1000, 7) < MAX_DELAY * 2);
    }
}
