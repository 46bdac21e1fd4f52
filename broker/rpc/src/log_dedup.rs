//! Deduplicates log messages, so that a peer that retries every second does not flood the log.

use parking_lot::Mutex;
use std::collections::HashMap;
use std::time::{Duration, Instant};

const REPEAT_INTERVAL: Duration = Duration::from_secs(60);
/// When this many messages are remembered, all are forgotten, so some may be logged again early.
const MAX_REMEMBERED: usize = 1000;

#[derive(Debug, Default)]
pub(super) struct LogDeduplicator(Mutex<HashMap<String, Instant>>);

impl LogDeduplicator {
    pub(super) fn should_log(&self, message: String) -> bool {
        self.should_log_at(message, Instant::now())
    }

    #[cfg(test)]
    pub(super) fn all(&self) -> Vec<String> {
        let logged = self.0.lock();
        logged.keys().cloned().collect()
    }

    fn should_log_at(&self, message: String, now: Instant) -> bool {
        let mut logged = self.0.lock();
        let last = logged.get(&message);
        if last.is_some_and(|last| now.duration_since(*last) < REPEAT_INTERVAL) {
            return false;
        }
        if logged.len() >= MAX_REMEMBERED {
            logged.clear();
        }
        logged.insert(message, now);
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn same_message_is_logged_once_a_minute() {
        let logged = LogDeduplicator::default();
        let now = Instant::now();
        let should_log = |message: &str, at| logged.should_log_at(message.to_owned(), at);
        assert!(should_log("a", now) && should_log("b", now));
        assert!(!should_log("a", now + REPEAT_INTERVAL / 2));
        assert!(should_log("a", now + REPEAT_INTERVAL));
        for n in 0..3 * MAX_REMEMBERED {
            assert!(should_log(&n.to_string(), now));
        }
        assert!(logged.0.lock().len() <= MAX_REMEMBERED);
    }
}
