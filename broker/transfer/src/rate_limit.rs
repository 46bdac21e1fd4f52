//! Rate limits for sending and receiving snapshot transfers.

use millrace_common::ports::RaftGroupId;
use parking_lot::Mutex;
use std::collections::HashSet;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::Instant;

/// The longest wait for credit. It is less than the leader's timeout.
const MAX_CREDIT_WAIT: Duration = Duration::from_secs(5);
/// The delay before credit is refused, which paces the leader's retries.
const CREDIT_REFUSAL_DELAY: Duration = Duration::from_secs(1);

/// A byte rate limit shared by all of its callers.
pub(super) struct RateLimiter {
    bytes_per_second: watch::Sender<u64>,
    /// How far callers may run ahead of the rate.
    burst: Duration,
    /// The earliest time at which more bytes may be sent.
    free_at: Mutex<Option<Instant>>,
}

impl RateLimiter {
    pub fn new(bytes_per_second: u64) -> RateLimiter {
        RateLimiter {
            bytes_per_second: watch::Sender::new(bytes_per_second),
            burst: Duration::ZERO,
            free_at: Mutex::new(None),
        }
    }

    pub fn with_burst(self, burst: Duration) -> RateLimiter {
        RateLimiter { burst, ..self }
    }

    /// Sets the rate. A change releases all callers that are waiting at the old rate.
    pub fn set(&self, bytes_per_second: u64) {
        self.bytes_per_second.send_if_modified(|current| {
            let changed = *current != bytes_per_second;
            if changed {
                *current = bytes_per_second;
                *self.free_at.lock() = None;
            }
            changed
        });
    }

    /// Waits until `bytes` may be sent.
    pub async fn wait_for(&self, bytes: u64) {
        let mut limiter = self.bytes_per_second.subscribe();
        let now = Instant::now();
        let delay = (self.reserve(bytes, now) - now).saturating_sub(self.burst);
        if delay.is_zero() {
            return;
        }

        tokio::select! {
            () = tokio::time::sleep(delay) => {}
            _ = limiter.changed() => {}
        }
    }

    /// Returns when `bytes` may be sent, and delays later callers by the time those bytes take at
    /// the current rate.
    fn reserve(&self, bytes: u64, now: Instant) -> Instant {
        let bytes_per_second = (*self.bytes_per_second.borrow()).max(1);
        // Cap the delay at one year to avoid overflow.
        let seconds = (bytes as f64 / bytes_per_second as f64).min(31_536_000.0);
        let mut free_at = self.free_at.lock();
        let at = free_at.map_or(now, |free| free.max(now));
        *free_at = Some(at + Duration::from_secs_f64(seconds));
        at
    }
}

/// Kafka's replication throttle for reassignments: an additional rate limit for a set of
/// partitions.
pub(super) struct ReplicationThrottle {
    limiter: RateLimiter,
    groups: watch::Sender<HashSet<RaftGroupId>>,
}

impl ReplicationThrottle {
    pub fn new() -> ReplicationThrottle {
        ReplicationThrottle {
            limiter: RateLimiter::new(u64::MAX),
            groups: watch::Sender::new(HashSet::new()),
        }
    }

    pub fn set(&self, bytes_per_second: u64, groups: HashSet<RaftGroupId>) {
        self.groups.send_replace(groups);
        self.limiter.set(bytes_per_second);
    }

    pub fn applies_to(&self, group: RaftGroupId) -> bool {
        self.groups.borrow().contains(&group)
    }

    /// Waits until `bytes` may be sent, or until the throttle no longer applies to `group`.
    pub async fn wait_for(&self, group: RaftGroupId, bytes: u64) {
        if self.applies_to(group) {
            let mut groups = self.groups.subscribe();
            let is_lifted = async {
                groups
                    .wait_for(|groups| !groups.contains(&group))
                    .await
                    .is_ok()
            };
            tokio::select! {
                () = self.limiter.wait_for(bytes) => {}
                _ = is_lifted => {}
            }
        }
    }

    /// Waits until some of `wanted_bytes` may be sent, and returns how many. Returns zero if other
    /// transfers have used up the next [`MAX_CREDIT_WAIT`].
    pub async fn grant_credit(&self, group: RaftGroupId, wanted_bytes: u64) -> u64 {
        if wanted_bytes == 0 || !self.applies_to(group) {
            return wanted_bytes;
        }

        let free_at = *self.limiter.free_at.lock();
        if free_at.is_some_and(|at| at >= Instant::now() + MAX_CREDIT_WAIT) {
            tokio::time::sleep(CREDIT_REFUSAL_DELAY).await;
            return 0;
        }

        // Another thread may have reserved bytes since the check.
        let bytes = self.chunk_bytes(group, wanted_bytes as usize) as u64;
        let waited = tokio::time::timeout(MAX_CREDIT_WAIT, self.wait_for(group, bytes)).await;
        waited.map_or(0, |()| bytes)
    }

    /// Returns the chunk size for `group`. A throttled group gets about half a second's worth of
    /// bytes.
    pub fn chunk_bytes(&self, group: RaftGroupId, max_bytes: usize) -> usize {
        const MIN_CHUNK_BYTES: usize = 4 << 10;
        if self.applies_to(group) {
            let half_a_second = *self.limiter.bytes_per_second.borrow() / 2;
            let half_a_second = usize::try_from(half_a_second).unwrap_or(usize::MAX);
            half_a_second.max(MIN_CHUNK_BYTES).min(max_bytes)
        } else {
            max_bytes
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn credit_is_refused_instead_of_exceeding_the_rate_or_the_timeout() {
        let throttle = ReplicationThrottle::new();
        let group = RaftGroupId(1);
        throttle.set(10_000, [group].into());

        let requests = (0..200).map(|_| throttle.grant_credit(group, 1 << 20));
        let granted = futures_util::future::join_all(requests).await;
        assert_eq!(
            granted.iter().sum::<u64>(),
            10_000 * MAX_CREDIT_WAIT.as_secs()
        );
        assert_eq!(
            throttle.grant_credit(group, 7).await,
            7,
            "refusals are not charged"
        );
    }

    #[test]
    fn reservations_are_sequential_and_idle_time_earns_no_credit() {
        let limiter = RateLimiter::new(1_000);
        let now = Instant::now();
        let ms = |at: Instant| (at - now).as_millis();
        assert_eq!(ms(limiter.reserve(500, now)), 0);
        assert_eq!(ms(limiter.reserve(100, now)), 500);
        assert_eq!(ms(limiter.reserve(100, now)), 600);
        let later = now + Duration::from_secs(10);
        assert_eq!(ms(limiter.reserve(2_000, later)), 10_000);
        assert_eq!(ms(limiter.reserve(1, later)), 12_000);
    }

    #[tokio::test(start_paused = true)]
    async fn group_that_leaves_the_throttle_stops_waiting() {
        let throttle = ReplicationThrottle::new();
        let group = RaftGroupId(1);
        throttle.set(1, [group].into());
        throttle.wait_for(group, 5_000).await;
        let started_at = Instant::now();
        let lifted = async {
            tokio::time::sleep(Duration::from_secs(60)).await;
            throttle.set(1, HashSet::new());
        };
        tokio::join!(throttle.wait_for(group, 1), lifted);
        assert_eq!(started_at.elapsed().as_secs(), 60);
    }

    #[tokio::test(start_paused = true)]
    async fn only_throttled_groups_wait_and_only_while_throttled() {
        let throttle = ReplicationThrottle::new();
        let (slow, other) = (RaftGroupId(1), RaftGroupId(2));
        throttle.set(1_000, [slow].into());
        assert_eq!(throttle.chunk_bytes(slow, 1 << 20), 4 << 10);
        assert_eq!(throttle.chunk_bytes(other, 1 << 20), 1 << 20);
        let started_at = Instant::now();
        for group in [slow, other, slow] {
            throttle.wait_for(group, 5_000).await;
        }
        assert_eq!(started_at.elapsed().as_secs(), 5);
        throttle.set(0, [slow].into());
        throttle.wait_for(slow, 5_000).await;
        let waits = throttle.wait_for(slow, 1);
        let lifted = async {
            tokio::time::sleep(Duration::from_secs(60)).await;
            throttle.set(u64::MAX, HashSet::new());
        };
        tokio::join!(waits, lifted);
        assert_eq!(started_at.elapsed().as_secs(), 65);
    }
}
