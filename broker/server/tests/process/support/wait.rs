//! Polls for a condition with a deadline. On timeout, the panic message names the condition.

use std::time::{Duration, Instant};

const TIMEOUT: Duration = Duration::from_secs(60);

#[track_caller]
pub fn wait_until(description: &str, mut done: impl FnMut() -> bool) {
    let deadline = Instant::now() + TIMEOUT;
    while !done() {
        assert!(
            Instant::now() < deadline,
            "timed out after {TIMEOUT:?} waiting for {description}"
        );
        std::thread::sleep(Duration::from_millis(2));
    }
}
