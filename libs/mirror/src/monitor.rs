//! The counters of a running copier, and the log of the failures that it retries.

use crate::{Error, TopicStatus};
use parking_lot::Mutex;
use std::collections::HashMap;
use std::fmt::Display;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tracing::{debug, warn};

/// The same failure is logged at most once in this time.
const WARNING_INTERVAL: Duration = Duration::from_secs(30);

/// The number of different failures that are logged within [`WARNING_INTERVAL`].
const MAX_RECENT_WARNINGS: usize = 100;

/// The work that a copier has done since it started.
#[derive(Clone, Debug, Default)]
pub struct Progress {
    /// Whether the topics of both clusters have been compared at least once.
    pub is_ready: bool,
    pub copied_bytes: u64,
    /// Includes aborted records and transaction markers.
    pub copied_records: u64,
    /// The number of failures that were retried.
    pub errors: u64,
    /// The partitions of this copier's shard, as of the last comparison.
    pub topics: Vec<TopicStatus>,
}

/// A handle to the [`Progress`] of a copier.
#[derive(Clone, Debug, Default)]
pub struct Monitor {
    progress: Arc<Mutex<Progress>>,
    recent_warnings: Arc<Mutex<HashMap<String, Instant>>>,
}

impl Monitor {
    pub fn snapshot(&self) -> Progress {
        self.progress.lock().clone()
    }

    pub(crate) fn count_copied(&self, bytes: u64, records: u64) {
        let mut progress = self.progress.lock();
        progress.copied_bytes += bytes;
        progress.copied_records += records;
    }

    pub(crate) fn set_topics(&self, topics: Vec<TopicStatus>) {
        let mut progress = self.progress.lock();
        progress.is_ready = true;
        progress.topics = topics;
    }

    /// Counts a failure to copy `subject`, and logs it unless the same error was logged recently.
    pub(crate) fn report(&self, subject: impl Display, error: &Error) {
        self.progress.lock().errors += 1;
        if error.is_routine() {
            debug!("cannot copy {subject}: {error}; retrying");
            return;
        }

        let message = error.to_string();
        let mut recent = self.recent_warnings.lock();
        recent.retain(|_, logged_at| logged_at.elapsed() < WARNING_INTERVAL);
        if recent.len() < MAX_RECENT_WARNINGS && !recent.contains_key(&message) {
            warn!("cannot copy {subject}: {message}; retrying");
            recent.insert(message, Instant::now());
        }
    }
}
