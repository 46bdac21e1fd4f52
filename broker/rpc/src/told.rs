//! What has been told, so that one who tries again every second does not fill the log.

use std::collections::HashMap;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

const REPEATED_AFTER: Duration = Duration::from_secs(60);
/// When there are more, all are forgotten, and told once more than they should be.
const MAX_REMEMBERED: usize = 1000;

#[derive(Debug, Default)]
pub(super) struct Told(Mutex<HashMap<String, Instant>>);

impl Told {
    pub(super) fn is_news(&self, what: String) -> bool {
        self.is_news_at(what, Instant::now())
    }

    #[cfg(test)]
    pub(super) fn all(&self) -> Vec<String> {
        let told = self.0.lock().expect("no test panics with it");
        told.keys().cloned().collect()
    }

    fn is_news_at(&self, what: String, now: Instant) -> bool {
        let mut told = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let last = told.get(&what);
        if last.is_some_and(|last| now.duration_since(*last) < REPEATED_AFTER) {
            return false;
        }
        if told.len() >= MAX_REMEMBERED {
            told.clear();
        }
        told.insert(what, now);
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_same_is_told_once_a_minute() {
        let (told, now) = (Told::default(), Instant::now());
        let is_news = |what: &str, at| told.is_news_at(what.to_owned(), at);
        assert!(is_news("a", now) && is_news("b", now));
        assert!(!is_news("a", now + REPEATED_AFTER / 2));
        assert!(is_news("a", now + REPEATED_AFTER));
        for n in 0..3 * MAX_REMEMBERED {
            assert!(is_news(&n.to_string(), now));
        }
        assert!(told.0.lock().expect("sound").len() <= MAX_REMEMBERED);
    }
}
