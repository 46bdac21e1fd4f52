//! The limit on the bytes that one copier transfers each second.

use parking_lot::Mutex;
use std::num::NonZeroU64;
use std::time::{Duration, Instant};

/// The size of a fetch response, which bounds the memory of a fetcher.
const MAX_FETCH_BYTES: u64 = 4 << 20;

/// A throttled copier divides the bytes of a second among this many fetches, to avoid bursts.
const FETCHES_PER_SECOND: u64 = 4;

/// Gives each transfer a period of time that is proportional to its size.
pub(super) struct Throttle {
    bytes_per_second: Option<NonZeroU64>,
    reserved_until: Mutex<Instant>,
}

impl Throttle {
    pub fn new(bytes_per_second: Option<NonZeroU64>) -> Throttle {
        Throttle {
            bytes_per_second,
            reserved_until: Mutex::new(Instant::now()),
        }
    }

    pub fn max_fetch_bytes(&self) -> i32 {
        let rate = self.bytes_per_second.map_or(u64::MAX, NonZeroU64::get);
        (rate / FETCHES_PER_SECOND).clamp(1, MAX_FETCH_BYTES) as i32
    }

    /// Reserves the period for `bytes`. Returns the time until it begins, if the caller must wait.
    pub fn reserve(&self, bytes: usize, now: Instant) -> Option<Duration> {
        let rate = self.bytes_per_second.filter(|_| bytes > 0)?;
        let mut reserved_until = self.reserved_until.lock();
        let start = now.max(*reserved_until);
        *reserved_until = start + Duration::from_secs_f64(bytes as f64 / rate.get() as f64);
        (start > now).then(|| start - now)
    }
}
