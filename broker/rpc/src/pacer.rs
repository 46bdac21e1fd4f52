//! Limits the rate of connection attempts across all brokers.

use parking_lot::Mutex;
use std::time::Duration;

use tokio::time::{Instant, sleep_until};

/// Lets callers proceed in the order of their arrival, one per interval.
#[derive(Debug)]
pub(super) struct Pacer {
    interval: Duration,
    next_turn: Mutex<Instant>,
}

impl Pacer {
    pub(super) fn new(interval: Duration) -> Pacer {
        let next_turn = Mutex::new(Instant::now());
        Pacer {
            interval,
            next_turn,
        }
    }

    pub(super) async fn wait_for_turn(&self) {
        let turn = {
            let mut next_turn = self.next_turn.lock();
            let turn = Instant::now().max(*next_turn);
            *next_turn = turn + self.interval;
            turn
        };
        sleep_until(turn).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn turns_are_one_interval_apart_and_do_not_accumulate() {
        let interval = Duration::from_secs(1);
        let pacer = Pacer::new(interval);
        tokio::time::sleep(10 * interval).await;
        let start = Instant::now();
        let turn = async || {
            pacer.wait_for_turn().await;
            start.elapsed().as_secs()
        };
        assert_eq!(tokio::join!(biased; turn(), turn(), turn()), (0, 1, 2));
    }
}
