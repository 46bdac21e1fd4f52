//! The operations on a topic that has a writer: staging records, and committing them.

use super::{StagedSink, Staging, TopicOffsets, TopicPartitions, TopicWriter};
use crate::error::{Error, Result};
use crate::sink::batch::Pipeline;
use crate::sink::{Batch, Range, SinkRecord, assigned_partitions};
use crate::task::{TaskContext, bounded};
use millrace_client::Client;
use millrace_client::admin::OffsetSpec;
use millrace_client::consumer::Isolation;
use std::cell::Cell;
use std::hash::{BuildHasher as _, RandomState};
use std::time::{Duration, Instant};

/// The first commit comes at most this late, so that a task that often restarts makes progress.
const FIRST_COMMIT_DELAY: Duration = Duration::from_secs(10);
/// An idle topic checks its target after the commit interval, but no more often than this.
const MIN_IDLE_CHECK_INTERVAL: Duration = Duration::from_secs(10);

/// The parts of a task that the operations of all its topics use.
#[derive(Clone, Copy)]
pub struct Shared<'a> {
    pub context: &'a TaskContext,
    pub client: &'a Client,
    pub sink: &'a dyn StagedSink,
    pub staging: Staging,
}

/// Lends a pipeline to each operation that stages records. Operations that overlap need different
/// ones, because a pipeline holds the schemas of its current records.
pub struct Pipelines<'a> {
    template: Pipeline<'a>,
    /// The pipeline that was returned last, with its caches and its connection to the registry.
    spare: Cell<Option<Pipeline<'a>>>,
}

impl<'a> Pipelines<'a> {
    pub fn new(template: Pipeline<'a>) -> Pipelines<'a> {
        Pipelines {
            template,
            spare: Cell::new(None),
        }
    }

    fn take(&self) -> Pipeline<'a> {
        self.spare.take().unwrap_or_else(|| self.template.clone())
    }

    fn put_back(&self, pipeline: Pipeline<'a>) {
        self.spare.set(Some(pipeline));
    }
}

/// The part of one poll of the consumer that belongs to one topic.
#[derive(Default)]
pub struct Polled {
    pub ranges: Vec<Range>,
    /// The consumer's positions before the poll.
    pub starts: TopicOffsets,
    /// Its positions after the poll, which also pass transaction markers and aborted records.
    pub ends: TopicOffsets,
    /// The error for the deleted records that follow these, if there are any.
    pub gap: Option<Error>,
}

impl Polled {
    /// Returns whether the writer has nothing to do for this poll.
    pub fn is_empty(&self) -> bool {
        self.ranges.is_empty() && self.gap.is_none()
    }

    pub fn size_bytes(&self) -> usize {
        let records = self.ranges.iter().flat_map(|range| &range.records);
        records.map(|record| record.size_bytes()).sum()
    }
}

/// A writer, with the offsets that it has staged and committed.
pub struct OpenTopic<'a> {
    shared: Shared<'a>,
    pub assigned: TopicPartitions,
    pub writer: Box<dyn TopicWriter>,
    /// The offsets up to which all records are staged, filtered or rejected.
    pub positions: TopicOffsets,
    /// The offsets that the target has.
    pub committed: TopicOffsets,
    /// Whether a commit has succeeded since the flag was last cleared.
    pub has_committed: bool,
    pub staged_records: u64,
    /// When changed positions are committed.
    pub commit_at: Instant,
    /// When the target is checked even if the positions have not changed.
    pub check_at: Instant,
}

impl<'a> OpenTopic<'a> {
    /// Creates a writer. A partition without a stored offset starts at its oldest record.
    pub async fn open(shared: Shared<'a>, assigned: TopicPartitions) -> Result<OpenTopic<'a>> {
        let (writer, committed) = bounded(shared.sink.open(&assigned)).await?;

        let unknown: Vec<_> = assigned
            .partitions()
            .filter(|partition| !committed.contains_key(&partition.partition))
            .map(|partition| (partition, OffsetSpec::Earliest))
            .collect();
        let mut positions = committed.clone();
        if !unknown.is_empty() {
            let starts = shared
                .client
                .list_offsets(&unknown, Isolation::ReadUncommitted);
            for (partition, start) in starts.await? {
                positions.insert(partition.partition, start?.offset);
            }
        }

        // Tasks that share a table start together, and would otherwise conflict at every commit.
        let interval = shared.staging.commit_interval;
        let percent = 50 + RandomState::new().hash_one(()) as u32 % 50;
        let first_delay = interval.min(FIRST_COMMIT_DELAY) * percent / 100;

        let now = Instant::now();
        Ok(OpenTopic {
            shared,
            assigned,
            writer,
            positions,
            committed,
            has_committed: false,
            staged_records: 0,
            commit_at: now + first_delay,
            check_at: now + interval.max(MIN_IDLE_CHECK_INTERVAL),
        })
    }

    /// Passes the records of a poll to the writer, and delivers their dead letters.
    pub async fn stage(&mut self, pipelines: &Pipelines<'a>, polled: Polled) -> Result<()> {
        let context = self.shared.context;
        let count: usize = polled.ranges.iter().map(|range| range.records.len()).sum();
        context.metrics.read.inc_by(count as u64);
        context.report_topic(&self.assigned.name);

        let mut pipeline = pipelines.take();
        pipeline.prepare(&polled.ranges).await?;

        // With the earlier records in the target, the user can set the offset past a bad one.
        let batch = Batch::new(&pipeline, &polled.ranges);
        if let Err(bad_record) = bounded(self.append_all(&batch)).await? {
            return self.commit().await.and(Err(bad_record));
        }
        bounded(batch.send_dead_letters()).await?;
        self.positions.extend(polled.ends);
        pipelines.put_back(pipeline);

        // The task may hold the last copy of the records before a gap, so it commits them first.
        match polled.gap {
            Some(gap) => self.commit().await.and(Err(gap)),
            None => Ok(()),
        }
    }

    /// The inner error is that of a bad record which the connector does not tolerate. The positions
    /// are then before that record.
    async fn append_all(&mut self, batch: &Batch<'_>) -> Result<Result<()>> {
        for item in batch.records() {
            let SinkRecord { record, origin } = match item {
                Ok(converted) => converted,
                Err(bad_record) => return Ok(Err(bad_record)),
            };
            if record.topic != origin.topic {
                return Err(Error::fatal(format!(
                    "a transform renames the topic to {}, but this sink writes each topic to its \
                     own table; remove the transform",
                    record.topic
                )));
            }

            match self.writer.append(&record).await? {
                Ok(()) => self.staged_records += 1,
                Err(reason) => {
                    if let Err(bad_record) = batch.reject(origin, &reason) {
                        return Ok(Err(bad_record));
                    }
                }
            }
            self.positions.insert(origin.partition, origin.offset + 1);

            // A single batch can fill the writer, and small records can expand beyond the limit.
            if self.writer.is_full() {
                batch.send_dead_letters().await?;
                self.commit().await?;
            } else if self.writer.buffered_bytes() > self.shared.staging.max_bytes {
                self.writer.flush().await?;
            }
        }
        Ok(Ok(()))
    }

    pub async fn commit(&mut self) -> Result<()> {
        // The consumer keeps its position in a recreated topic, and would mix the records of both.
        let partitions = Vec::from_iter(self.assigned.partitions());
        let current = assigned_partitions(self.shared.client, &partitions).await?;
        if current.values().any(|id| *id != self.assigned.id) {
            self.assigned.id = current.into_values().next().unwrap_or_default();
            return Err(Error::retriable("the topic has been recreated"));
        }

        bounded(self.writer.commit(&self.positions)).await?;
        self.committed = self.positions.clone();
        self.has_committed = true;

        let now = Instant::now();
        let interval = self.shared.staging.commit_interval;
        self.commit_at = now + interval;
        self.check_at = now + interval.max(MIN_IDLE_CHECK_INTERVAL);

        let written = std::mem::take(&mut self.staged_records);
        self.shared.context.metrics.written.inc_by(written);
        Ok(())
    }
}
