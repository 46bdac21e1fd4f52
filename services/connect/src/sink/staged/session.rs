//! The loop of a staged sink's task, from joining the group until an error of Kafka or a stop.
//!
//! Each iteration polls the consumer, stages the records, and opens or commits a few topics that
//! are due. The consumer reads only open topics. A rebalance keeps the staged records of a topic
//! whose partitions stay with the task. That is safe even if another task had the partitions in
//! between, because the commit then finds other offsets in the target.

use super::open_topic::{Polled, Shared};
use super::scheduler::Scheduler;
use super::topic::Topic;
use super::{StagedSink, TopicOffsets, TopicPartitions, gaps};
use crate::error::Result;
use crate::sink::batch::Pipeline;
use crate::sink::positions::{self, ExpectedOffsets};
use crate::sink::session::{POLL_TIMEOUT, new_consumer};
use crate::sink::{Range, assigned_partitions, consumer_config};
use crate::task::TaskContext;
use millrace_client::TopicPartition;
use millrace_client::admin::{CommittedOffset, OffsetSpec};
use millrace_client::consumer::{ConsumerRecord, GroupConsumer, Isolation, OffsetReset};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, Instant};

const MAX_POLL_RECORDS: usize = 2000;
/// The timeout of a poll while more topics may be due, or an operation may end.
const SHORT_POLL_TIMEOUT: Duration = Duration::from_millis(20);
/// How often the end offsets are sampled, and how long the task waits for them.
const SAMPLE_INTERVAL: Duration = Duration::from_secs(5);
const SAMPLE_TIMEOUT: Duration = Duration::from_secs(2);

/// The state of a task, all of which is discarded when the task reconnects.
struct Session<'a> {
    shared: Shared<'a>,
    consumer: GroupConsumer,
    isolation: Isolation,
    /// An operation in the background keeps the pipeline that has the schemas of its records. The
    /// session then continues with a copy.
    pipeline: Rc<Pipeline<'a>>,
    scheduler: Scheduler<'a>,
    /// The consumer's position in each partition that it reads.
    expected: ExpectedOffsets,
}

pub async fn run(context: &TaskContext, mut sink: Box<dyn StagedSink>) -> Result<()> {
    context.connect(sink.connect()).await?;

    // The worker's own `auto.offset.reset` must not make the sink skip records.
    let mut config = consumer_config(&context.definition)?;
    config.reset = OffsetReset::Earliest;

    let client = context.client("consumer", &context.definition.consumer)?;
    let staging = sink.staging();
    let mut session = Session {
        shared: Shared {
            context,
            client: &client,
            sink: &*sink,
            staging,
        },
        isolation: config.isolation,
        consumer: new_consumer(context, &client, config, MAX_POLL_RECORDS)?,
        pipeline: Rc::new(Pipeline::new(context, client.clone(), true).await?),
        scheduler: Scheduler::new(staging.max_bytes),
        expected: ExpectedOffsets::default(),
    };
    let result = session.run().await;

    // Leaving lets the other members take over at once.
    context.topic_statuses.lock().clear();
    if let Err(error) = session.consumer.close().await {
        tracing::debug!(%error, "cannot leave the group");
    }
    result
}

impl Session<'_> {
    async fn run(&mut self) -> Result<()> {
        let context = self.shared.context;
        let mut generation = None;
        let mut sampled_at = Instant::now();
        let mut timeout = POLL_TIMEOUT;
        while !context.stop.is_cancelled() {
            let poll = self.consumer.poll(timeout);
            let records = self.scheduler.run_during(poll).await?;
            let Some(current) = self.consumer.group_metadata() else {
                continue;
            };

            // The first records of a generation start at the group's offsets, and are dropped.
            if generation.as_ref() == Some(&current) {
                self.stage(records).await?;
                self.scheduler.limit_memory().await;
            } else {
                self.start_generation().await?;
                generation = Some(current);
            }

            let has_started = self.scheduler.open_or_commit().await;
            timeout = if has_started || self.scheduler.has_operations() {
                SHORT_POLL_TIMEOUT
            } else {
                POLL_TIMEOUT
            };
            self.position_consumer();
            self.commit_to_group().await;

            if sampled_at.elapsed() > SAMPLE_INTERVAL {
                self.sample_end_offsets().await;
                sampled_at = Instant::now();
            }
            let statuses = self.scheduler.topics.values().map(Topic::status);
            *context.topic_statuses.lock() = statuses.collect();
        }
        Ok(())
    }

    async fn start_generation(&mut self) -> Result<()> {
        let assigned = Vec::from_iter(self.consumer.assignment().cloned());
        let partitions = assigned_partitions(self.shared.client, &assigned).await?;

        self.expected = ExpectedOffsets::default();
        for partition in &assigned {
            self.consumer.unassign(partition);
        }

        let mut previous = std::mem::take(&mut self.scheduler.topics);
        for assigned in TopicPartitions::group(&partitions) {
            let name = assigned.name.clone();
            let topic = match previous.remove(&name) {
                Some(topic) if topic.assigned == assigned => topic,
                _ => Topic::new(self.shared, assigned),
            };
            self.scheduler.topics.insert(name, topic);
        }

        self.shared.context.report_success();
        Ok(())
    }

    /// Makes the consumer read the open topics from their positions, and no other topic.
    fn position_consumer(&mut self) {
        let has_memory = !self.scheduler.is_memory_exhausted();
        for topic in self.scheduler.topics.values() {
            let positions = if has_memory { topic.positions() } else { None };
            for partition in topic.assigned.partitions() {
                let wanted = positions.and_then(|positions| positions.get(&partition.partition));
                if wanted == self.expected.0.get(&partition) {
                    continue;
                }

                if let Some(offset) = wanted {
                    self.consumer.resume(&partition, *offset);
                    self.expected.0.insert(partition, *offset);
                } else {
                    self.consumer.unassign(&partition);
                    self.expected.0.remove(&partition);
                }
            }
        }
    }

    /// Stages the records of a poll, and advances the positions of the open topics.
    async fn stage(&mut self, records: Vec<ConsumerRecord>) -> Result<()> {
        let metrics = &self.shared.context.metrics;
        metrics.read.inc_by(records.len() as u64);

        for (name, polled) in self.split_by_topic(records).await? {
            let Some(topic) = self.scheduler.topics.get_mut(&name) else {
                continue;
            };
            if polled.ranges.is_empty() && polled.gap.is_none() {
                topic.advance(polled.positions);
                continue;
            }

            let pipeline = Rc::make_mut(&mut self.pipeline);
            match pipeline.prepare(&polled.ranges).await {
                Ok(()) => topic.start_stage(self.pipeline.clone(), polled),
                Err(error) => topic.fail(&error),
            }
            self.scheduler.wait_for(&[name]).await;
        }
        Ok(())
    }

    /// Divides a poll among the topics. A topic's part ends at its first gap.
    async fn split_by_topic(
        &mut self,
        mut records: Vec<ConsumerRecord>,
    ) -> Result<BTreeMap<Arc<str>, Polled>> {
        let mut positions = positions::of_consumer(&self.consumer);
        let mut topics = BTreeMap::<Arc<str>, Polled>::new();

        let config = &self.shared.context.definition.config;
        let jumps = self.expected.advance(&records, &positions);
        if !jumps.is_empty() && config.text("behavior.on.offset.out.of.range") == "fail" {
            let errors = positions::out_of_range(self.shared.client, &jumps).await?;
            for (name, gap) in gaps::cut(jumps, errors, &mut records, &mut positions) {
                topics.entry(name).or_default().gap = Some(gap);
            }
        }

        for range in ranges(records) {
            let polled = topics.entry(range.partition.topic.clone()).or_default();
            polled.ranges.push(range);
        }
        for (partition, offset) in positions {
            let polled = topics.entry(partition.topic).or_default();
            polled.positions.insert(partition.partition, offset);
        }
        Ok(topics)
    }

    /// Copies the targets' new offsets to the group. A failure only leaves the lag too high until
    /// the topic's next commit or check.
    async fn commit_to_group(&mut self) {
        let mut offsets = BTreeMap::new();
        for topic in self.scheduler.topics.values_mut() {
            if !std::mem::take(&mut topic.has_new_offsets) {
                continue;
            }
            for (index, offset) in topic.backlog.committed() {
                let partition = topic.assigned.partition(*index);
                offsets.insert(partition, CommittedOffset::at(*offset));
            }
        }

        if let Err(error) = self.consumer.commit_offsets(&offsets).await {
            tracing::debug!(%error, "cannot commit offsets");
        }
    }

    /// Adds the current end offsets to each topic's backlog. The monitor reports Kafka's outages.
    async fn sample_end_offsets(&mut self) {
        let requests: Vec<_> = self
            .scheduler
            .topics
            .values()
            .flat_map(|topic| topic.assigned.partitions())
            .map(|partition| (partition, OffsetSpec::Latest))
            .collect();
        if requests.is_empty() {
            return;
        }
        let lookup = self
            .shared
            .client
            .list_offsets_once(&requests, self.isolation);
        let Ok(Ok(found)) = tokio::time::timeout(SAMPLE_TIMEOUT, lookup).await else {
            return;
        };

        let now = Instant::now();
        for topic in self.scheduler.topics.values_mut() {
            let ends: TopicOffsets = topic
                .assigned
                .partitions()
                .filter_map(|partition| {
                    let end = found.get(&partition)?.as_ref().ok()?;
                    Some((partition.partition, end.offset))
                })
                .collect();
            topic.backlog.record_ends(ends, now);
        }
    }
}

/// Sorts the records of a poll into one range for each partition.
fn ranges(records: Vec<ConsumerRecord>) -> impl Iterator<Item = Range> {
    let mut partitions = BTreeMap::<TopicPartition, Range>::new();
    for record in records {
        let partition = TopicPartition::new(record.topic.clone(), record.partition);
        let range = partitions
            .entry(partition)
            .or_insert_with_key(|partition| Range {
                partition: partition.clone(),
                start: record.offset,
                end: record.offset,
                records: Vec::new(),
                id: 0,
            });
        range.end = record.offset + 1;
        range.records.push(record);
    }
    partitions.into_values()
}
