//! Limits the rate of all uploads, or of all downloads, of one broker.

use parking_lot::Mutex;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::Instant;

/// After a pause, this much unused time can be spent at once.
const MAX_BURST: Duration = Duration::from_secs(1);

pub(crate) struct RateLimit {
    bytes_per_second: watch::Sender<u64>,
    /// When the transfers so far would end at the allowed rate.
    busy_until: Mutex<Instant>,
}

impl Default for RateLimit {
    fn default() -> RateLimit {
        RateLimit {
            bytes_per_second: watch::Sender::new(u64::MAX),
            busy_until: Mutex::new(Instant::now()),
        }
    }
}

impl RateLimit {
    /// Changes the rate. This ends all waits, which may be very long after a rate that was too low.
    pub fn set(&self, bytes_per_second: u64) {
        if *self.bytes_per_second.borrow() != bytes_per_second {
            *self.busy_until.lock() = Instant::now();
            self.bytes_per_second.send_replace(bytes_per_second);
        }
    }

    /// Waits until the earlier transfers have had their time, and counts one of `bytes`.
    pub async fn wait(&self, bytes: u64) {
        let mut rate = self.bytes_per_second.subscribe();
        let duration = Duration::from_secs_f64(bytes as f64 / (*rate.borrow()).max(1) as f64);
        let now = Instant::now();
        let start = {
            let mut busy_until = self.busy_until.lock();
            let start = (*busy_until).max(now.checked_sub(MAX_BURST).unwrap_or(now));
            *busy_until = start + duration;
            start
        };
        if start > now {
            let _ = tokio::time::timeout_at(start, rate.changed()).await;
        }
    }
}
