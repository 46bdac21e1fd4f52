//! The state of one topic in a task of a staged sink.
//!
//! A topic is *open* while it has a writer, and *busy* while an operation, such as a commit, owns
//! that writer. A retriable error *pauses* it: the writer is dropped, and after a backoff the topic
//! is opened again at the target's offsets. A fatal error *stops* it until the task restarts,
//! because each further attempt could leave more files in the target.

use super::backlog::Backlog;
use super::open_topic::{OpenTopic, Pipelines, Polled, Shared};
use super::{TopicOffsets, TopicPartitions, TopicStatus};
use crate::error::{Error, Result};
use crate::task::bounded;
use futures_util::FutureExt as _;
use futures_util::future::LocalBoxFuture;
use std::rc::Rc;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

const MIN_BACKOFF: Duration = Duration::from_secs(1);
const MAX_BACKOFF: Duration = Duration::from_secs(60);

enum TopicState<'a> {
    /// The topic is new to the task, or paused.
    Closed {
        open_at: Instant,
    },
    Open(Box<OpenTopic<'a>>),
    Busy {
        operation: LocalBoxFuture<'a, Outcome<'a>>,
        /// The memory of the rows and the records that the operation has taken with it.
        held_bytes: usize,
    },
    Stopped,
}

/// The end of an operation.
enum Outcome<'a> {
    Opened(Result<OpenTopic<'a>>),
    /// The writer is returned after an error too, because a commit may have preceded the error.
    Finished(Box<OpenTopic<'a>>, Result<()>),
}

/// A topic's latest error. It is reported, and the backoff keeps growing, until a commit has
/// succeeded and the topic has staged all records that it had staged before the error.
struct Problem {
    message: Arc<str>,
    /// The positions of the writer that failed. Empty if the error was not a writer's.
    positions: TopicOffsets,
    /// Whether a commit has succeeded since the error.
    has_committed: bool,
}

impl Problem {
    fn is_over(&self, positions: &TopicOffsets) -> bool {
        let is_reached = |(index, offset)| positions.get(index) >= Some(offset);
        self.has_committed && self.positions.iter().all(is_reached)
    }
}

/// The partitions of a topic that are assigned to this task, with their writer if they have one.
pub struct Topic<'a> {
    pub assigned: TopicPartitions,
    pub backlog: Backlog,
    /// Whether the target's offsets have been read or written since the flag was last cleared.
    pub has_new_offsets: bool,
    shared: Shared<'a>,
    state: TopicState<'a>,
    problem: Option<Problem>,
    backoff: Duration,
}

impl<'a> Topic<'a> {
    pub fn new(shared: Shared<'a>, assigned: TopicPartitions) -> Topic<'a> {
        Topic {
            assigned,
            backlog: Backlog::default(),
            has_new_offsets: false,
            shared,
            state: TopicState::Closed {
                open_at: Instant::now(),
            },
            problem: None,
            backoff: MIN_BACKOFF,
        }
    }

    /// Returns where the consumer must continue, or `None` if the topic must not be read.
    pub fn positions(&self) -> Option<&TopicOffsets> {
        match &self.state {
            TopicState::Open(open) => Some(&open.positions),
            _ => None,
        }
    }

    /// Records that the consumer has reached these offsets without returning a record.
    pub fn advance(&mut self, positions: TopicOffsets) {
        if let TopicState::Open(open) = &mut self.state {
            open.positions.extend(positions);
        }
    }

    /// Returns the memory that [`Topic::start_flush`] would free.
    pub fn buffered_bytes(&self) -> usize {
        match &self.state {
            TopicState::Open(open) => open.writer.buffered_bytes(),
            _ => 0,
        }
    }

    /// Returns the memory that stays in use until the current operation ends.
    pub fn held_bytes(&self) -> usize {
        match &self.state {
            TopicState::Busy { held_bytes, .. } => *held_bytes,
            _ => 0,
        }
    }

    /// Returns when the topic must next be opened or committed.
    pub fn due_at(&self, now: Instant) -> Option<Instant> {
        let open = match &self.state {
            TopicState::Closed { open_at } => return Some(*open_at),
            TopicState::Open(open) => open,
            TopicState::Busy { .. } | TopicState::Stopped => return None,
        };

        // A topic that has been paused commits its first records at once. If commits still fail,
        // each retry then leaves few unused files, and repeats few dead letters.
        let problem = self.problem.as_ref();
        let is_unproven = problem.is_some_and(|problem| !problem.has_committed);
        if is_unproven && open.staged_records > 0 {
            Some(open.commit_at.min(now))
        } else if self.has_problem() || open.positions != open.committed {
            Some(open.commit_at)
        } else {
            Some(open.check_at)
        }
    }

    pub fn is_busy(&self) -> bool {
        matches!(self.state, TopicState::Busy { .. })
    }

    pub fn has_problem(&self) -> bool {
        self.problem.is_some()
    }

    pub fn status(&self) -> TopicStatus {
        TopicStatus {
            topic: self.assigned.name.clone(),
            problem: self.problem.as_ref().map(|problem| problem.message.clone()),
            behind_since: self.backlog.behind_since(),
            commit_interval: self.shared.staging.commit_interval,
        }
    }

    /// Starts to open the topic if it is closed, and otherwise to commit it.
    pub fn start_open_or_commit(&mut self) {
        if let TopicState::Closed { .. } = self.state {
            let opened = OpenTopic::open(self.shared, self.assigned.clone());
            self.state = TopicState::Busy {
                operation: opened.map(Outcome::Opened).boxed_local(),
                held_bytes: 0,
            };
        } else {
            self.start(0, async |open| open.commit().await);
        }
    }

    pub fn start_stage(&mut self, pipelines: Rc<Pipelines<'a>>, polled: Polled) {
        let record_bytes = polled.size_bytes();
        self.start(record_bytes, async move |open| {
            open.stage(&pipelines, polled).await
        });
    }

    pub fn start_flush(&mut self) {
        self.start(0, async |open| bounded(open.writer.flush()).await);
    }

    /// Gives the writer to an operation. Does nothing unless the topic is open.
    fn start(
        &mut self,
        record_bytes: usize,
        work: impl AsyncFnOnce(&mut OpenTopic<'a>) -> Result<()> + 'a,
    ) {
        self.state = match std::mem::replace(&mut self.state, TopicState::Stopped) {
            TopicState::Open(mut open) => TopicState::Busy {
                held_bytes: open.writer.buffered_bytes() + record_bytes,
                operation: Box::pin(async move {
                    let result = work(&mut open).await;
                    Outcome::Finished(open, result)
                }),
            },
            other => other,
        };
    }

    /// Continues the current operation, if there is one, and applies its outcome when it ends.
    pub fn poll_operation(&mut self, context: &mut Context<'_>) {
        let TopicState::Busy { operation, .. } = &mut self.state else {
            return;
        };
        let Poll::Ready(outcome) = operation.poll_unpin(context) else {
            return;
        };

        match outcome {
            Outcome::Opened(Ok(open)) => {
                self.record_offsets(&open);
                self.state = TopicState::Open(Box::new(open));
            }
            Outcome::Opened(Err(error)) => self.fail(&error),
            Outcome::Finished(mut open, result) => {
                self.assigned.id = open.assigned.id;
                if std::mem::take(&mut open.has_committed) {
                    self.record_offsets(&open);
                    if let Some(problem) = &mut self.problem {
                        problem.has_committed = true;
                    }
                }
                match result {
                    Ok(()) => {
                        self.clear_problem_if_over(&open.positions);
                        self.state = TopicState::Open(open);
                    }
                    Err(error) => self.fail_at(open.positions, &error),
                }
            }
        }
    }

    fn record_offsets(&mut self, open: &OpenTopic<'_>) {
        self.backlog.record_commit(open.committed.clone());
        self.has_new_offsets = true;
    }

    fn clear_problem_if_over(&mut self, positions: &TopicOffsets) {
        let ended = self.problem.take_if(|problem| problem.is_over(positions));
        if ended.is_some() {
            self.backoff = MIN_BACKOFF;
            let connector = &self.shared.context.definition.name;
            let topic = &*self.assigned.name;
            tracing::info!(connector, topic, "the topic has recovered");
        }
    }

    /// Drops the writer with its staged records, and pauses or stops the topic.
    pub fn fail(&mut self, error: &Error) {
        self.fail_at(TopicOffsets::new(), error);
    }

    fn fail_at(&mut self, positions: TopicOffsets, error: &Error) {
        let context = self.shared.context;
        let connector = &context.definition.name;
        let task = context.id;
        let topic = &*self.assigned.name;
        let cause = context.definition.hide_secrets(error.to_string());

        let message = if let Error::Fatal(_) = error {
            tracing::error!(connector, task, topic, cause, "stopped a topic");
            self.state = TopicState::Stopped;
            format!("topic {topic} is stopped until the task restarts: {cause}")
        } else {
            let backoff = self.backoff;
            tracing::warn!(connector, task, topic, ?backoff, cause, "paused a topic");
            context.metrics.retries.inc();
            self.state = TopicState::Closed {
                open_at: Instant::now() + backoff,
            };
            self.backoff = (backoff * 2).min(MAX_BACKOFF);
            format!("topic {topic} is paused: {cause}")
        };
        self.problem = Some(Problem {
            message: message.into(),
            positions,
            has_committed: false,
        });
    }
}
