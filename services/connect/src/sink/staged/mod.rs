//! Sinks that collect records for minutes, and make them durable in a separate commit.
//!
//! Each topic has its own target, such as a table, which stores the offsets in the same commit as
//! the records. A record is *staged* from when a [`TopicWriter`] accepts it until that commit. The
//! consumer group only divides the partitions. Its offsets follow the target's to show the lag, and
//! are never read.
//!
//! - `session` is the task's loop.
//! - `scheduler` runs the topics' operations, so that a slow target delays no other topic.
//! - `topic` has the state of one topic. An error pauses or stops only the topic that it concerns.
//! - `open_topic` stages and commits a topic's records.
//! - `gaps` keeps a topic from continuing past records that have been deleted.
//! - `backlog` measures how far a target is behind its topic.
//! - `offsets` serves the REST API.
//!
//! **Invariant:** a commit succeeds only if the target still has the offsets from which the writer
//! continued. A writer can therefore be dropped at any point, and a task that has lost its
//! partitions can neither repeat nor skip a record.

mod backlog;
mod gaps;
mod offsets;
mod open_topic;
mod scheduler;
mod session;
mod topic;

pub use offsets::{alter_offsets, list_offsets, reset_offsets};
pub use session::run;

use super::Partitions;
use crate::data::Record;
use crate::error::Result;
use async_trait::async_trait;
use millrace_client::TopicPartition;
use millrace_client::uuid::Uuid;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// The most topics that are opened or committed at the same time.
const MAX_CONCURRENT_TOPICS: usize = 4;
/// The most topics whose problems a task's status lists.
const MAX_LISTED_PROBLEMS: usize = 10;

/// The next offset to read in the partitions of one topic, by partition index.
pub type TopicOffsets = BTreeMap<i32, i64>;

/// The part of a staged sink that all topics of a task share.
#[async_trait(?Send)]
pub trait StagedSink {
    fn staging(&self) -> Staging;

    /// Connects to the external system. Called once, before any of the following methods.
    async fn connect(&mut self) -> Result<()>;

    /// Returns a writer for some partitions, and the offsets that the target has for them.
    async fn open(&self, topic: &TopicPartitions) -> Result<(Box<dyn TopicWriter>, TopicOffsets)>;

    /// Returns all offsets that a topic's target has.
    async fn stored_offsets(&self, topic: &str) -> Result<TopicOffsets>;

    /// Replaces the offsets of the given partitions, and deletes those that `offsets` lacks. The
    /// inner error means that the request is invalid.
    async fn alter_offsets(
        &self,
        topic: &TopicPartitions,
        offsets: &TopicOffsets,
    ) -> Result<Result<(), String>>;

    /// Deletes all offsets of a topic.
    async fn reset_offsets(&self, topic: &TopicPartitions) -> Result<()>;
}

/// Stages the records of one topic. After an error, the writer is dropped with its records.
#[async_trait(?Send)]
pub trait TopicWriter {
    /// Stages a record. The inner error is the reason why the record can never be written.
    async fn append(&mut self, record: &Record) -> Result<Result<(), String>>;

    /// Returns the memory that [`TopicWriter::flush`] would free. Called for each record.
    fn buffered_bytes(&self) -> usize;

    /// Moves the staged records out of memory, without making them visible.
    async fn flush(&mut self) -> Result<()>;

    /// Returns whether the writer needs a commit before it takes more records. Called for each
    /// record.
    fn is_full(&self) -> bool;

    /// Makes the staged records visible and stores the offsets, both or neither. If nothing has
    /// changed, only checks that the target still has the writer's offsets.
    async fn commit(&mut self, offsets: &TopicOffsets) -> Result<()>;
}

/// A sink's limits for staged records.
#[derive(Clone, Copy, Debug)]
pub struct Staging {
    pub commit_interval: Duration,
    /// The largest writer is flushed while all writers of a task together buffer more than this.
    pub max_bytes: usize,
}

/// Some or all partitions of one topic.
#[derive(Clone, Debug, PartialEq)]
pub struct TopicPartitions {
    pub name: Arc<str>,
    pub id: Uuid,
    pub indexes: BTreeSet<i32>,
}

impl TopicPartitions {
    fn group(partitions: &Partitions) -> Vec<TopicPartitions> {
        let mut topics = BTreeMap::new();
        for (partition, id) in partitions {
            let topic = topics
                .entry(&partition.topic)
                .or_insert_with(|| TopicPartitions {
                    name: partition.topic.clone(),
                    id: *id,
                    indexes: BTreeSet::new(),
                });
            topic.indexes.insert(partition.partition);
        }
        topics.into_values().collect()
    }

    fn partition(&self, index: i32) -> TopicPartition {
        TopicPartition::new(self.name.clone(), index)
    }

    fn partitions(&self) -> impl Iterator<Item = TopicPartition> {
        self.indexes.iter().map(|index| self.partition(*index))
    }
}

/// The state of one topic of a task, for the REST API and the metrics.
#[derive(Clone, Debug)]
pub struct TopicStatus {
    pub topic: Arc<str>,
    /// A sentence that says why the topic is paused or stopped.
    pub problem: Option<Arc<str>>,
    /// When the task first saw a record that the target still lacks.
    pub behind_since: Option<Instant>,
    pub commit_interval: Duration,
}

/// Returns a line for each topic that is paused or stopped, or `None` if all topics work.
pub fn describe_problems(statuses: &[TopicStatus]) -> Option<String> {
    let mut problems = statuses
        .iter()
        .filter_map(|status| status.problem.as_deref());
    let mut text = Vec::from_iter(problems.by_ref().take(MAX_LISTED_PROBLEMS)).join("\n");

    let unlisted = problems.count();
    if unlisted > 0 {
        text += &format!("\n{unlisted} more topics are paused or stopped; see the log");
    }
    (!text.is_empty()).then_some(text)
}
