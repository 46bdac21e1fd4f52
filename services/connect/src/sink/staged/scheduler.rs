//! Decides when the topics of a task are opened, flushed and committed, and runs those operations.
//!
//! Operations run in the background while the task polls the consumer, so a target that is slow or
//! does not respond delays only its own topic.

use super::MAX_CONCURRENT_TOPICS;
use super::topic::Topic;
use std::collections::BTreeMap;
use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

/// How long the task waits for a topic to stage records or to flush them. The wait keeps few of
/// these operations in memory at a time.
const OPERATION_WAIT: Duration = Duration::from_millis(250);

/// The topics that are assigned to a task.
pub struct Scheduler<'a> {
    pub topics: BTreeMap<Arc<str>, Topic<'a>>,
    /// The limit for the rows that all open topics buffer together.
    max_bytes: usize,
}

impl<'a> Scheduler<'a> {
    pub fn new(max_bytes: usize) -> Scheduler<'a> {
        Scheduler {
            topics: BTreeMap::new(),
            max_bytes,
        }
    }

    pub fn has_operations(&self) -> bool {
        self.topics.values().any(Topic::is_busy)
    }

    /// Returns whether the task must read no records until an operation frees memory.
    pub fn is_memory_exhausted(&self) -> bool {
        self.total(Topic::held_bytes) + self.total(Topic::buffered_bytes) > 2 * self.max_bytes
    }

    /// Continues all operations until `future` is ready.
    pub async fn run_during<T>(&mut self, future: impl Future<Output = T>) -> T {
        let mut future = pin!(future);
        poll_fn(|context| {
            self.poll_operations(context);
            future.as_mut().poll(context)
        })
        .await
    }

    /// Continues all operations until that of one topic ends, or for [`OPERATION_WAIT`].
    pub async fn wait_for(&mut self, name: &str) {
        let ended = poll_fn(|context| {
            // Most operations need no I/O, and must not cost a pass over all topics.
            if let Some(topic) = self.topics.get_mut(name) {
                topic.poll_operation(context);
            }
            if self.is_busy(name) {
                self.poll_operations(context);
            }

            if self.is_busy(name) {
                Poll::Pending
            } else {
                Poll::Ready(())
            }
        });
        let _ = tokio::time::timeout(OPERATION_WAIT, ended).await;
    }

    /// Flushes the largest writers until the others fit the limit. Operations in the background
    /// can lower that limit only by half, so that the other topics do not write tiny files.
    pub async fn limit_memory(&mut self) {
        loop {
            let reserved = self.total(Topic::held_bytes).min(self.max_bytes / 2);
            if self.total(Topic::buffered_bytes) + reserved <= self.max_bytes {
                return;
            }

            let topics = self.topics.values_mut();
            let Some(largest) = topics.max_by_key(|topic| topic.buffered_bytes()) else {
                return;
            };
            let name = largest.assigned.name.clone();
            largest.start_flush();
            self.wait_for(&name).await;
        }
    }

    /// Starts to open or commit the topics that are most overdue.
    pub fn start_due(&mut self) {
        // Topics that have failed get slots of their own, because their retries may hang again.
        self.start_due_among(|topic| !topic.has_problem());
        self.start_due_among(Topic::has_problem);
    }

    /// Starts due operations until [`MAX_CONCURRENT_TOPICS`] of the selected topics are busy.
    fn start_due_among(&mut self, is_selected: impl Fn(&Topic<'a>) -> bool) {
        let now = Instant::now();
        let (busy, mut due): (Vec<_>, Vec<_>) = self
            .topics
            .values_mut()
            .filter(|topic| is_selected(topic))
            .partition(|topic| topic.is_busy());

        due.retain(|topic| topic.due_at(now).is_some_and(|at| at <= now));
        due.sort_by_key(|topic| topic.due_at(now));
        due.truncate(MAX_CONCURRENT_TOPICS.saturating_sub(busy.len()));
        for topic in due {
            topic.start_open_or_commit();
        }
    }

    fn poll_operations(&mut self, context: &mut Context<'_>) {
        for topic in self.topics.values_mut() {
            topic.poll_operation(context);
        }
    }

    fn is_busy(&self, name: &str) -> bool {
        self.topics.get(name).is_some_and(Topic::is_busy)
    }

    fn total(&self, bytes: impl Fn(&Topic<'a>) -> usize) -> usize {
        self.topics.values().map(bytes).sum()
    }
}
