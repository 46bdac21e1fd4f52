//! How fast records go to those that are filled, and come.

use millrace_common::ports::GroupId;
use std::collections::HashSet;
use std::sync::{Mutex, MutexGuard, PoisonError, RwLock};
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::Instant;

/// Shared by all that keep to it.
pub(super) struct Pace {
    bytes_per_second: watch::Sender<u64>,
    /// When the next bytes may leave.
    free_at: Mutex<Option<Instant>>,
}

impl Pace {
    pub fn new(bytes_per_second: u64) -> Pace {
        Pace {
            bytes_per_second: watch::Sender::new(bytes_per_second),
            free_at: Mutex::new(None),
        }
    }

    fn free_at(&self) -> MutexGuard<'_, Option<Instant>> {
        self.free_at.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Whoever waits at another pace goes on.
    pub fn set(&self, bytes_per_second: u64) {
        self.bytes_per_second.send_if_modified(|now| {
            let is_other = *now != bytes_per_second;
            if is_other {
                *now = bytes_per_second;
                *self.free_at() = None;
            }
            is_other
        });
    }

    /// Returns when so many bytes may leave.
    pub async fn wait_for(&self, bytes: u64) {
        let mut pace = self.bytes_per_second.subscribe();
        let at = self.book(bytes, Instant::now());
        tokio::select! {
            () = tokio::time::sleep_until(at) => {}
            _ = pace.changed() => {}
        }
    }

    /// When they may, and nothing else before they have had their time.
    fn book(&self, bytes: u64, now: Instant) -> Instant {
        let bytes_per_second = (*self.bytes_per_second.borrow()).max(1);
        // A year is for ever.
        let seconds = (bytes as f64 / bytes_per_second as f64).min(31_536_000.0);
        let mut free_at = self.free_at();
        let at = free_at.map_or(now, |free| free.max(now));
        *free_at = Some(at + Duration::from_secs_f64(seconds));
        at
    }
}

/// Kafka's throttles of reassignments: these partitions keep to a pace of their own, too.
pub(super) struct Throttle {
    pace: Pace,
    groups: RwLock<HashSet<GroupId>>,
}

impl Throttle {
    pub fn new() -> Throttle {
        Throttle {
            pace: Pace::new(u64::MAX),
            groups: RwLock::default(),
        }
    }

    pub fn set(&self, bytes_per_second: u64, groups: HashSet<GroupId>) {
        *self.groups.write().unwrap_or_else(PoisonError::into_inner) = groups;
        self.pace.set(bytes_per_second);
    }

    fn holds(&self, group: GroupId) -> bool {
        let groups = self.groups.read().unwrap_or_else(PoisonError::into_inner);
        groups.contains(&group)
    }

    pub async fn wait_for(&self, group: GroupId, bytes: u64) {
        if self.holds(group) {
            self.pace.wait_for(bytes).await;
        }
    }

    /// So much of a partition's that it does not take long.
    pub fn portion(&self, group: GroupId, max_bytes: usize) -> usize {
        const LEAST_BYTES: usize = 4 << 10;
        match self.holds(group) {
            true => {
                let half_a_second = *self.pace.bytes_per_second.borrow() / 2;
                let half_a_second = usize::try_from(half_a_second).unwrap_or(usize::MAX);
                half_a_second.max(LEAST_BYTES).min(max_bytes)
            }
            false => max_bytes,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bytes_leave_one_after_another_and_an_idle_time_is_not_made_up_for() {
        let pace = Pace::new(1_000);
        let now = Instant::now();
        let ms = |at: Instant| (at - now).as_millis();
        assert_eq!(ms(pace.book(500, now)), 0);
        assert_eq!(ms(pace.book(100, now)), 500);
        assert_eq!(ms(pace.book(100, now)), 600);
        let later = now + Duration::from_secs(10);
        assert_eq!(ms(pace.book(2_000, later)), 10_000);
        assert_eq!(ms(pace.book(1, later)), 12_000);
    }

    #[tokio::test(start_paused = true)]
    async fn only_what_is_throttled_waits_and_no_longer_than_it_is() {
        let throttle = Throttle::new();
        let (slow, other) = (GroupId(1), GroupId(2));
        throttle.set(1_000, [slow].into());
        assert_eq!(throttle.portion(slow, 1 << 20), 4 << 10);
        assert_eq!(throttle.portion(other, 1 << 20), 1 << 20);
        let began = Instant::now();
        for group in [slow, other, slow] {
            throttle.wait_for(group, 5_000).await;
        }
        assert_eq!(began.elapsed().as_secs(), 5);
        throttle.set(0, [slow].into());
        throttle.wait_for(slow, 5_000).await;
        let waits = throttle.wait_for(slow, 1);
        let lifted = async {
            tokio::time::sleep(Duration::from_secs(60)).await;
            throttle.set(u64::MAX, HashSet::new());
        };
        tokio::join!(waits, lifted);
        assert_eq!(began.elapsed().as_secs(), 65);
    }
}
