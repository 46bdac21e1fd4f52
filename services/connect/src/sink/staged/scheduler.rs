//! Decides when the topics of a task are opened, flushed and committed, and runs those operations.
//!
//! The task waits briefly for each operation that it starts. A slower operation continues in the
//! background, and its topic is not read until it ends. A target that does not respond therefore
//! delays only its own topic.

use super::MAX_CONCURRENT_TOPICS;
use super::topic::Topic;
use std::collections::BTreeMap;
use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

/// How long the task waits for an operation. To continue without a topic, the consumer must discard
/// the records that it has fetched ahead for that topic.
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

    /// Continues all operations until those of the named topics end, or for [`OPERATION_WAIT`].
    pub async fn wait_for(&mut self, names: &[Arc<str>]) {
        let ended = poll_fn(|context| {
            // Most operations need no I/O, and must not cost a pass over all topics.
            for name in names {
                if let Some(topic) = self.topics.get_mut(name) {
                    topic.poll_operation(context);
                }
            }
            if self.is_any_busy(names) {
                self.poll_operations(context);
            }

            if self.is_any_busy(names) {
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
            self.wait_for(&[name]).await;
        }
    }

    /// Opens or commits the topics that are most overdue. Returns whether there were any.
    pub async fn open_or_commit(&mut self) -> bool {
        // Topics that have failed get slots of their own, because their retries may hang again.
        let mut names = self.start_due(|topic| !topic.has_problem());
        names.extend(self.start_due(Topic::has_problem));

        self.wait_for(&names).await;
        !names.is_empty()
    }

    /// Starts due operations until [`MAX_CONCURRENT_TOPICS`] of the selected topics are busy.
    fn start_due(&mut self, is_selected: impl Fn(&Topic<'a>) -> bool) -> Vec<Arc<str>> {
        let now = Instant::now();
        let (busy, mut due): (Vec<_>, Vec<_>) = self
            .topics
            .values_mut()
            .filter(|topic| is_selected(topic))
            .partition(|topic| topic.is_busy());

        due.retain(|topic| topic.is_full() || topic.due_at().is_some_and(|at| at <= now));
        due.sort_by_key(|topic| (!topic.is_full(), topic.due_at()));
        due.truncate(MAX_CONCURRENT_TOPICS.saturating_sub(busy.len()));

        let mut names = Vec::new();
        for topic in due {
            topic.start_open_or_commit();
            names.push(topic.assigned.name.clone());
        }
        names
    }

    fn poll_operations(&mut self, context: &mut Context<'_>) {
        for topic in self.topics.values_mut() {
            topic.poll_operation(context);
        }
    }

    fn is_any_busy(&self, names: &[Arc<str>]) -> bool {
        let mut topics = names.iter().filter_map(|name| self.topics.get(name));
        topics.any(Topic::is_busy)
    }

    fn total(&self, bytes: impl Fn(&Topic<'a>) -> usize) -> usize {
        self.topics.values().map(bytes).sum()
    }
}
