//! Detects a client that transfers a frame so slowly that its memory is better used for others.
//!
//! A transfer's *lag* grows while the broker waits for the socket, and shrinks with every byte by
//! the time that the byte may take. It never falls below zero, so a client can neither save up time
//! by starting fast nor stay connected by sending a few bytes. The lag only matters while other
//! requests wait for the frame's memory.

use std::pin::pin;
use std::time::Duration;
use tokio::time::{Instant, timeout};

/// How often a blocked transfer checks whether other requests have begun to wait.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// The bounds of the rate that a transfer must keep up, whatever its size.
const MIN_REQUIRED_BYTES_PER_SECOND: usize = 32 << 10;
const MAX_REQUIRED_BYTES_PER_SECOND: usize = 1 << 20;

/// The speed that a client must keep up while other requests wait for its memory.
#[derive(Clone, Copy, Debug)]
pub struct RequiredPace {
    pub max_lag: Duration,
    /// The required rate is the one that transfers the whole frame in this time.
    transfer_seconds: usize,
}

impl RequiredPace {
    pub const DEFAULT: RequiredPace = RequiredPace {
        max_lag: Duration::from_secs(1),
        transfer_seconds: 10,
    };

    /// Pauses are normal for consumers, since Java clients only read inside `poll()`.
    pub const FETCH_RESPONSE: RequiredPace = RequiredPace {
        max_lag: Duration::from_secs(5),
        transfer_seconds: 30,
    };
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SlowTransfer {
    /// No byte was transferred within the stall timeout.
    Stalled,
    /// The transfer fell behind the required pace while other requests waited for its memory.
    Lagging,
}

/// The progress of one frame.
pub struct Transfer {
    bytes_per_second: usize,
    max_lag: Duration,
    stall_timeout: Duration,
    lag: Duration,
}

impl Transfer {
    pub fn new(bytes: usize, pace: RequiredPace, stall_timeout: Duration) -> Transfer {
        Transfer {
            bytes_per_second: (bytes / pace.transfer_seconds)
                .clamp(MIN_REQUIRED_BYTES_PER_SECOND, MAX_REQUIRED_BYTES_PER_SECOND),
            max_lag: pace.max_lag,
            stall_timeout,
            lag: Duration::ZERO,
        }
    }

    /// Waits for one read from the socket or one write to it.
    pub async fn wait<T>(
        &mut self,
        operation: impl Future<Output = T>,
        is_contended: impl Fn() -> bool,
    ) -> Result<T, SlowTransfer> {
        let mut operation = pin!(operation);
        let mut stalled_for = Duration::ZERO;
        while stalled_for < self.stall_timeout {
            if self.lag >= self.max_lag && is_contended() {
                return Err(SlowTransfer::Lagging);
            }
            let started = Instant::now();
            let result = timeout(CHECK_INTERVAL, &mut operation).await;
            // A longer wait means that the broker was too busy to run this task.
            let waited = started.elapsed().min(CHECK_INTERVAL);
            // The cap lets a client that has recovered from a long pause catch up.
            self.lag = (self.lag + waited).min(2 * self.max_lag);
            match result {
                Ok(output) => return Ok(output),
                Err(_) => stalled_for += waited,
            }
        }
        Err(SlowTransfer::Stalled)
    }

    pub fn record(&mut self, bytes: usize) {
        let allowed_us = bytes as u64 * 1_000_000 / self.bytes_per_second as u64;
        self.lag = self.lag.saturating_sub(Duration::from_micros(allowed_us));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Transfers half of 2 MiB at once, and then `step_bytes` every 100 ms for four seconds.
    async fn transfer(step_bytes: usize, is_contended: bool) -> Result<(), SlowTransfer> {
        let mut transfer = Transfer::new(2 << 20, RequiredPace::DEFAULT, Duration::from_secs(30));
        transfer.record(1 << 20);
        for _ in 0..40 {
            let step = tokio::time::sleep(Duration::from_millis(100));
            transfer.wait(step, || is_contended).await?;
            transfer.record(step_bytes);
        }
        Ok(())
    }

    #[tokio::test(start_paused = true)]
    async fn transfer_ends_only_if_it_is_slow_and_others_wait() {
        assert_eq!(transfer(25_000, true).await, Ok(()));
        assert_eq!(transfer(1, false).await, Ok(()));
        assert_eq!(transfer(10_000, true).await, Err(SlowTransfer::Lagging));
    }
}
