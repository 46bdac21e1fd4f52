//! The loop of a staged sink's task, from joining the group until an error of Kafka or a stop.
//!
//! Each iteration polls the consumer, stages the records, and opens or commits a few topics that
//! are due. A rebalance keeps the staged records of a topic whose partitions stay with the task.
//! That is safe even if another task had the partitions in between, because the commit then finds
//! other offsets in the target.
//!
//! **Invariant:** a topic takes only a poll that continues exactly at its positions. Any other
//! records are dropped, and are fetched again when the topic is open.
//!
//! **Invariant:** the session waits for Kafka only within [`Scheduler::run_during`]. The operations
//! of the topics share its client, and one that is not polled could keep a connection locked.

use super::open_topic::{Pipelines, Polled, Shared};
use super::scheduler::Scheduler;
use super::topic::Topic;
use super::{StagedSink, TopicOffsets, TopicPartitions, gaps};
use crate::error::{Error, Result};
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
/// The timeout of a poll while an operation may end, and let the next one start.
const SHORT_POLL_TIMEOUT: Duration = Duration::from_millis(20);
/// How often the end offsets are sampled, and how long the task waits for them.
const SAMPLE_INTERVAL: Duration = Duration::from_secs(5);
const SAMPLE_TIMEOUT: Duration = Duration::from_secs(2);

/// The state of a task, all of which is discarded when the task reconnects.
struct Session<'a> {
    shared: Shared<'a>,
    consumer: GroupConsumer,
    isolation: Isolation,
    pipelines: Rc<Pipelines<'a>>,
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
    let pipeline = Pipeline::new(context, client.clone(), true).await?;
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
        pipelines: Rc::new(Pipelines::new(pipeline)),
        scheduler: Scheduler::new(staging.max_bytes),
        expected: ExpectedOffsets::default(),
    };
    let result = session.run().await;

    // Leaving lets the other members take over at once.
    context.topic_statuses.lock().clear();
    drop(session.scheduler);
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
        while !context.stop.is_cancelled() {
            let records = self.poll().await?;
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

            self.position_consumer();
            self.scheduler.start_due();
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

    /// Polls the consumer. An error that concerns one partition, such as a missing ACL, only pauses
    /// its topic.
    async fn poll(&mut self) -> Result<Vec<ConsumerRecord>> {
        let timeout = if self.scheduler.has_operations() {
            SHORT_POLL_TIMEOUT
        } else {
            POLL_TIMEOUT
        };
        let poll = self.consumer.poll(timeout);
        let error = match self.scheduler.run_during(poll).await {
            Ok(records) => return Ok(records),
            Err(error) => error,
        };

        let Some(partition) = self.consumer.take_failed_partition() else {
            return Err(error.into());
        };
        if let Some(topic) = self.scheduler.topics.get_mut(&partition.topic) {
            topic.fail(&Error::retriable(format!(
                "cannot read {partition}: {error}"
            )));
        }
        Ok(Vec::new())
    }

    async fn start_generation(&mut self) -> Result<()> {
        let assigned = Vec::from_iter(self.consumer.assignment().cloned());
        let lookup = assigned_partitions(self.shared.client, &assigned);
        let partitions = self.scheduler.run_during(lookup).await?;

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

    /// Makes the consumer read the open topics from their positions, and no closed topic.
    ///
    /// A busy topic is left as it is, because most get no records before their operation ends. To
    /// resume a partition costs a refresh of the metadata.
    fn position_consumer(&mut self) {
        let has_memory = !self.scheduler.is_memory_exhausted();
        let topics = self.scheduler.topics.values();
        for topic in topics.filter(|topic| !topic.is_busy()) {
            let positions = if has_memory { topic.positions() } else { None };
            for partition in topic.assigned.partitions() {
                let wanted = positions.and_then(|positions| positions.get(&partition.partition));
                seek(&mut self.consumer, &mut self.expected, partition, wanted);
            }
        }
    }

    /// Stages the records of a poll, and advances the positions of the open topics.
    async fn stage(&mut self, records: Vec<ConsumerRecord>) -> Result<()> {
        for (name, polled) in self.split_by_topic(records).await? {
            let Some(topic) = self.scheduler.topics.get_mut(&name) else {
                continue;
            };

            let is_continuous = topic.positions() == Some(&polled.starts);
            if is_continuous && polled.is_empty() {
                topic.advance(polled.ends);
            } else if is_continuous {
                topic.start_stage(self.pipelines.clone(), polled);
                self.scheduler.wait_for(&name).await;
            } else if !polled.is_empty() {
                for partition in topic.assigned.partitions() {
                    seek(&mut self.consumer, &mut self.expected, partition, None);
                }
            }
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
        for (partition, offset) in &self.expected.0 {
            let polled = topics.entry(partition.topic.clone()).or_default();
            polled.starts.insert(partition.partition, *offset);
        }

        let config = &self.shared.context.definition.config;
        let jumps = self.expected.advance(&records, &positions);
        if !jumps.is_empty() && config.text("behavior.on.offset.out.of.range") == "fail" {
            let lookup = positions::out_of_range(self.shared.client, &jumps);
            let errors = self.scheduler.run_during(lookup).await?;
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
            polled.ends.insert(partition.partition, offset);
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

        let commit = self.consumer.try_commit_offsets(&offsets);
        if let Err(error) = self.scheduler.run_during(commit).await {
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
        let lookup = tokio::time::timeout(SAMPLE_TIMEOUT, lookup);
        let Ok(Ok(found)) = self.scheduler.run_during(lookup).await else {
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

/// Makes the consumer read a partition from `offset`, or not at all.
fn seek(
    consumer: &mut GroupConsumer,
    expected: &mut ExpectedOffsets,
    partition: TopicPartition,
    offset: Option<&i64>,
) {
    if offset == expected.0.get(&partition) {
        return;
    }

    if let Some(offset) = offset {
        consumer.resume(&partition, *offset);
        expected.0.insert(partition, *offset);
    } else {
        consumer.unassign(&partition);
        expected.0.remove(&partition);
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
