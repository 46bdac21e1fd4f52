//! The loop of a sink task, from joining the group until an error or a stop.
//!
//! Each iteration polls the consumer, buffers the records, writes the ranges that are ready, and
//! commits their end offsets. After a rebalance, the task discards its buffer, and resumes from the
//! sink's own offsets or else from the group's. For a sink that repeats ranges, it first commits
//! each range's start, with the range's end and ID in the metadata for the partition's next owner.

use super::batch::Pipeline;
use super::buffer::RangeBuffer;
use super::positions::{self, ExpectedOffsets};
use super::{Batch, BegunRange, Offsets, Partitions, Range, Sink};
use crate::definition::ConnectorDefinition;
use crate::error::{Error, Result};
use crate::task::{TaskContext, bounded};
use millrace_client::admin::CommittedOffset;
use millrace_client::consumer::{
    ConsumerConfig, ConsumerRecord, FirstMember, GroupConfig, GroupConsumer, Isolation,
    OffsetReset, TopicSubscription,
};
use millrace_client::{Client, TopicPartition, TopicSelection};
use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher as _, RandomState};
use std::time::{Duration, Instant};

pub(super) const POLL_TIMEOUT: Duration = Duration::from_millis(200);
const TOPIC_CHECK_INTERVAL: Duration = Duration::from_secs(30);
/// How often a busy task commits past the transaction markers of its quiet partitions.
const MARKER_INTERVAL: Duration = Duration::from_secs(1);
/// After a write that took this long, a topic may have been recreated since it was last checked.
const SLOW_WRITE: Duration = Duration::from_millis(250);
/// A sink that has written nothing for this long checks its connection.
const IDLE_CHECK_INTERVAL: Duration = Duration::from_secs(10);
/// The prefix of a committed offset's metadata while the range from that offset is being written.
/// The range's end offset and its ID follow the prefix.
const WRITING_UNTIL: &str = "writing until ";
/// The prefix of the metadata `no records since OFFSET`, which says that only transaction markers
/// and aborted records lie between `OFFSET` and the committed offset.
const EMPTY_SINCE: &str = "no records since ";
/// One fetch from each broker may be in memory, besides the batch that is being written.
const FETCH_MAX_BYTES: i32 = 2 << 20;

/// The state of a sink task, all of which is discarded when the task reconnects.
struct Session<'a> {
    context: &'a TaskContext,
    client: Client,
    consumer: GroupConsumer,
    sink: Box<dyn Sink>,
    pipeline: Pipeline<'a>,
    buffer: RangeBuffer,
    partitions: Partitions,
    /// The offsets that the task has committed since the last rebalance.
    committed: Offsets,
    /// The offsets that the sink returned when it was opened, or up to which it has written since.
    /// Unlike the committed ones, they do not move past transaction markers.
    stored: Offsets,
    expected: ExpectedOffsets,
    /// The IDs of the interrupted ranges that the task has yet to repeat.
    repeated_ids: BTreeMap<TopicPartition, u64>,
}

pub async fn run(context: &TaskContext, sink: Box<dyn Sink>) -> Result<()> {
    let client = context.client("consumer", &context.definition.consumer)?;
    let config = consumer_config(&context.definition)?;
    let mut session = Session {
        consumer: new_consumer(context, &client, config, sink.batching().max_records)?,
        pipeline: Pipeline::new(context, client.clone(), sink.uses_keys()).await?,
        buffer: RangeBuffer::new(sink.batching(), BTreeMap::new()),
        partitions: Partitions::new(),
        committed: Offsets::new(),
        stored: Offsets::new(),
        expected: ExpectedOffsets::default(),
        repeated_ids: BTreeMap::new(),
        context,
        client,
        sink,
    };
    let result = session.run().await;
    // Leaving lets the other members take over at once.
    if let Err(error) = session.consumer.close().await {
        tracing::debug!(%error, "cannot commit offsets");
    }
    result
}

/// Returns the settings of a sink's consumer, with the connector's overrides.
pub fn consumer_config(definition: &ConnectorDefinition) -> Result<ConsumerConfig> {
    let mut config = ConsumerConfig {
        isolation: Isolation::ReadCommitted,
        reset: OffsetReset::Earliest,
        allow_auto_create: false,
        fetch_max_bytes: FETCH_MAX_BYTES,
        ..ConsumerConfig::default()
    };
    config.apply(&definition.consumer)?;
    config.apply_rack(&definition.consumer);
    Ok(config)
}

/// Returns a member of the connector's group. `max_records` is the default limit of a poll.
pub(super) fn new_consumer(
    context: &TaskContext,
    client: &Client,
    mut config: ConsumerConfig,
    max_records: usize,
) -> Result<GroupConsumer> {
    let definition = &context.definition;
    if definition.consumer.get("max.poll.records").is_none() {
        config.max_poll_records = max_records.min(10_000);
    }

    let mut group = GroupConfig::new(definition.group());
    group.session_timeout = Duration::from_secs(10);
    group.heartbeat_interval = Duration::from_secs(1);
    group.auto_commit = None;
    group.first_member = FirstMember::ByTopicName;
    group.apply(&definition.consumer)?;

    let subscription = match definition.topic_pattern.clone() {
        Some(pattern) => TopicSubscription::Matching(Box::new(move |name| pattern.is_match(name))),
        None => TopicSubscription::Named(definition.config.list("topics")),
    };
    Ok(GroupConsumer::new(
        client.clone(),
        config,
        group,
        subscription,
    ))
}

impl Session<'_> {
    async fn run(&mut self) -> Result<()> {
        // Reports an unreachable system even while there is nothing to write.
        let open = async {
            self.sink.open(&Partitions::new()).await?;
            self.sink.check().await
        };
        self.context.connect(open).await?;

        let mut reached_at = Instant::now();
        let mut skipped_at = Instant::now();
        let mut generation = None;
        let mut checked_at = Instant::now();
        while !self.context.stop.is_cancelled() {
            let mut records = self.consumer.poll(POLL_TIMEOUT).await?;
            let current = self.consumer.group_metadata();
            if current != generation {
                self.start_generation().await?;
                records.retain(|record| {
                    !self
                        .stored
                        .contains_key(&TopicPartition::new(record.topic.clone(), record.partition))
                });
                generation = current;
            }

            self.context.metrics.read.inc_by(records.len() as u64);
            let is_idle = records.is_empty();
            let now = Instant::now();
            let positions = positions::of_consumer(&self.consumer);
            self.check_positions(&mut records, &positions).await?;
            self.push(records, now)?;
            if self.write_ready(&positions, now).await? {
                reached_at = Instant::now();
            }

            if reached_at.elapsed() > IDLE_CHECK_INTERVAL {
                self.context.connect(self.sink.check()).await?;
                // A sink that collects records may not write again for a long time.
                if generation.is_some() {
                    self.context.report_reachable();
                }
                reached_at = Instant::now();
            }

            if checked_at.elapsed() > TOPIC_CHECK_INTERVAL {
                // A new topic that ends exactly at the old position delivers no records.
                self.check_topics(self.partitions.keys()).await?;
                checked_at = Instant::now();
            }

            if (is_idle || skipped_at.elapsed() > MARKER_INTERVAL) && generation.is_some() {
                self.skip_markers(positions).await?;
                skipped_at = Instant::now();
            }
        }
        Ok(())
    }

    /// Resets the task's state after a rebalance. Offsets that the sink stores in its target, as
    /// the PostgreSQL sink does, take precedence over the consumer group's.
    async fn start_generation(&mut self) -> Result<()> {
        let assigned = Vec::from_iter(self.consumer.assignment().cloned());
        self.partitions = assigned_partitions(&self.client, &assigned).await?;
        let open = bounded(self.sink.open(&self.partitions));
        self.stored = self.context.probe(open).await?;

        let mut committed = BTreeMap::new();
        if !assigned.is_empty() {
            let group = self.context.definition.group();
            committed.extend(
                self.client
                    .list_group_offsets(&group, Some(&assigned))
                    .await?,
            );
        }

        let batching = self.sink.batching();
        let mut repeated = BTreeMap::new();
        let mut expected = self.stored.clone();
        self.repeated_ids.clear();
        for (partition, committed) in committed {
            // Changing the offsets erases their metadata, but the sink may know the range too.
            let begun = parse_intent(&committed).or_else(|| self.sink.last_range(&partition));
            if batching.repeats_ranges
                && let Some(range) = begun.filter(|range| range.start == committed.offset)
            {
                repeated.insert(partition.clone(), (range.start, range.end));
                self.repeated_ids.insert(partition.clone(), range.id);
            }
            // Retention may have deleted the markers after the sink's own offset, which is no loss.
            let stored = self.stored.get(&partition);
            if stored.is_none_or(|stored| committed.metadata == format!("{EMPTY_SINCE}{stored}")) {
                expected.insert(partition, committed.offset);
            }
        }

        for partition in self.stored.keys() {
            self.consumer.seek(partition, expected[partition]);
        }
        self.expected = ExpectedOffsets(expected);
        self.buffer = RangeBuffer::new(batching, repeated);
        self.committed.clear();
        Ok(())
    }

    /// Fails if the consumer has reset an offset that was out of range.
    async fn check_positions(
        &mut self,
        records: &mut Vec<ConsumerRecord>,
        positions: &Offsets,
    ) -> Result<()> {
        let config = &self.context.definition.config;
        let jumps = self.expected.advance(records, positions);
        if jumps.is_empty() || config.text("behavior.on.offset.out.of.range") == "reset" {
            return Ok(());
        }
        let errors = positions::out_of_range(&self.client, &jumps).await?;
        let Some(error) = errors.values().next().map(Error::fatal) else {
            return Ok(());
        };
        self.check_topics(jumps.keys()).await?;
        // The task may hold the last copy of the records before the gap, so it writes them first.
        records.retain(|record| {
            let partition = TopicPartition::new(record.topic.clone(), record.partition);
            let gap = errors.get(&partition).and(jumps.get(&partition));
            gap.is_none_or(|gap| record.offset < gap.from && gap.from < gap.to)
        });
        let now = Instant::now();
        self.push(std::mem::take(records), now)?;
        self.buffer.stop_collecting();
        self.write_ready(&Offsets::new(), now).await?;
        Err(error)
    }

    fn push(&mut self, records: Vec<ConsumerRecord>, now: Instant) -> Result<()> {
        if records
            .into_iter()
            .all(|record| self.buffer.push(record, now))
        {
            Ok(())
        } else {
            Err(Error::retriable("a topic has been recreated or truncated"))
        }
    }

    /// Writes the ranges that are ready at `now`. Returns whether there were any.
    async fn write_ready(&mut self, positions: &Offsets, now: Instant) -> Result<bool> {
        let mut has_written = false;
        loop {
            let mut ranges = self.buffer.take_ready(positions, now);
            if ranges.is_empty() {
                return Ok(has_written);
            }
            for range in &mut ranges {
                let repeated = self.repeated_ids.remove(&range.partition);
                range.id = repeated.unwrap_or_else(|| RandomState::new().hash_one(()));
            }
            self.write(&ranges).await?;
            self.context.report_success();
            has_written = true;
        }
    }

    async fn write(&mut self, ranges: &[Range]) -> Result<()> {
        self.pipeline.prepare(ranges).await?;
        let partitions = || ranges.iter().map(|range| &range.partition);
        self.check_topics(partitions()).await?;
        let checked_at = Instant::now();

        // The coordinator rejects this commit from a member that has lost the partitions, so all
        // tasks agree on the bounds of every range that is ever written.
        if self.sink.batching().repeats_ranges {
            let intents = ranges.iter().map(|range| {
                let metadata = format!("{WRITING_UNTIL}{} {}", range.end, range.id);
                (
                    range.partition.clone(),
                    CommittedOffset {
                        metadata,
                        ..CommittedOffset::at(range.start)
                    },
                )
            });
            self.consumer.commit_offsets(&intents.collect()).await?;
        }

        let batch = Batch::new(&self.pipeline, ranges);
        bounded(self.sink.write(&batch)).await?;
        batch.send_dead_letters().await?;
        self.context.metrics.written.inc_by(batch.accepted());
        for range in ranges {
            self.context.report_topic(&range.partition.topic);
            self.stored.insert(range.partition.clone(), range.end);
        }

        // The group would apply the old topic's offsets to the new topic, and skip its records.
        if checked_at.elapsed() > SLOW_WRITE {
            self.check_topics(partitions()).await?;
        }
        self.commit(
            ranges
                .iter()
                .map(|range| (range.partition.clone(), range.end))
                .collect(),
        )
        .await
    }

    /// Commits past transaction markers and aborted records, so that a sink shows no lag, and does
    /// not take their deletion for a loss.
    async fn skip_markers(&mut self, mut positions: Offsets) -> Result<()> {
        let is_caught_up = positions.len() == self.consumer.assignment().count()
            && positions
                .iter()
                .all(|(partition, offset)| self.committed.get(partition) == Some(offset));
        if is_caught_up {
            self.context.report_success();
        }
        positions.retain(|partition, offset| {
            self.buffer.is_drained(partition) && self.committed.get(partition) != Some(offset)
        });
        self.check_topics(positions.keys()).await?;
        self.commit(positions).await
    }

    /// Fails if a topic has been recreated, because the consumer keeps its old position in the new
    /// one.
    async fn check_topics(&self, partitions: impl Iterator<Item = &TopicPartition>) -> Result<()> {
        let current =
            assigned_partitions(&self.client, &Vec::from_iter(partitions.cloned())).await?;
        match current
            .iter()
            .find(|(partition, id)| self.partitions.get(partition) != Some(id))
        {
            Some((partition, _)) => Err(Error::retriable(format!(
                "topic {} has been recreated",
                partition.topic
            ))),
            None => Ok(()),
        }
    }

    async fn commit(&mut self, offsets: Offsets) -> Result<()> {
        let committed = offsets.iter().map(|(partition, offset)| {
            let mut committed = CommittedOffset::at(*offset);
            if let Some(stored) = self.stored.get(partition).filter(|stored| *stored < offset) {
                committed.metadata = format!("{EMPTY_SINCE}{stored}");
            }
            (partition.clone(), committed)
        });
        self.consumer.commit_offsets(&committed.collect()).await?;
        self.committed.extend(offsets);
        Ok(())
    }
}

/// Returns the range that a committed offset's metadata announces.
fn parse_intent(committed: &CommittedOffset) -> Option<BegunRange> {
    let mut numbers = committed.metadata.strip_prefix(WRITING_UNTIL)?.split(' ');
    Some(BegunRange {
        start: committed.offset,
        end: numbers.next()?.parse().ok()?,
        id: numbers.next()?.parse().ok()?,
    })
}

/// Looks up the topic IDs of some partitions.
pub async fn assigned_partitions(
    client: &Client,
    partitions: &[TopicPartition],
) -> Result<Partitions> {
    if partitions.is_empty() {
        return Ok(Partitions::new());
    }
    let names = Vec::from_iter(BTreeSet::from_iter(
        partitions.iter().map(|partition| &*partition.topic),
    ));
    let metadata = client.refresh(TopicSelection::Named(&names), false).await?;
    let with_ids =
        partitions
            .iter()
            .map(|partition| match metadata.topics.get(&*partition.topic) {
                Some(topic) => Ok((partition.clone(), topic.id)),
                None => Err(Error::retriable(format!(
                    "topic {} does not exist",
                    partition.topic
                ))),
            });
    with_ids.collect()
}

/// Looks up the partitions that a connector reads, whichever tasks they are assigned to.
pub async fn subscribed_partitions(
    client: &Client,
    definition: &ConnectorDefinition,
) -> Result<Partitions> {
    let names = definition.config.list("topics");
    let metadata = client.refresh(TopicSelection::All, false).await?;
    let topics = metadata
        .topics
        .values()
        .filter(|topic| match &definition.topic_pattern {
            Some(pattern) => pattern.is_match(&topic.name),
            None => names.contains(&topic.name),
        });
    let partitions = topics.flat_map(|topic| {
        let indexes = topic.partitions.iter().map(|partition| partition.id);
        indexes.map(|index| (TopicPartition::new(topic.name.as_str(), index), topic.id))
    });
    Ok(partitions.collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn intent_needs_an_end_and_an_id() {
        let parse = |metadata: &str| {
            let committed = CommittedOffset {
                metadata: metadata.to_owned(),
                ..CommittedOffset::at(4)
            };
            parse_intent(&committed).map(|range| (range.start, range.end, range.id))
        };
        assert_eq!(parse("writing until 6 9"), Some((4, 6, 9)));
        assert_eq!(parse("writing until 6"), None);
    }
}
