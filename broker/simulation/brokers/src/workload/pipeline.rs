//! Applications whose results show whether a restore point is consistent.
//!
//! ```text
//! input --(transactions)--> repartition --(transactions)--> output, and counts (compacted)
//!       --(at least once)-> copy
//! ```
//!
//! As in Kafka Streams, each partition has a task of its own. The second stage keeps its state in
//! `counts`, and deletes the records of `repartition` once it has committed their offsets.

use super::producers::producer_config;
use super::think;
use crate::clients::{RECOVERY_LIMIT, eventually};
use crate::run::World;
use anyhow::{Context as _, Result};
use futures_util::future::join_all;
use millrace_client::admin::{CommittedOffset, NewTopic, OffsetSpec};
use millrace_client::consumer::{
    Consumer, ConsumerConfig, ConsumerRecord, GroupMetadata, Isolation, OffsetReset, StartPosition,
};
use millrace_client::producer::{Producer, ProducerConfig, ProducerRecord, TransactionalProducer};
use millrace_client::{Client, TopicPartition};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

pub const TOPIC_PATTERN: &str = "pipeline-*";
const INPUT: &str = "pipeline-input";
const REPARTITION: &str = "pipeline-repartition";
const COUNTS: &str = "pipeline-counts";
const OUTPUT: &str = "pipeline-output";
const COPY: &str = "pipeline-copy";

const PARTITIONS: i32 = 2;
const KEYS: u64 = 6;

/// A count starts over at this number, which its task records with a tombstone.
const COUNT_MODULUS: u64 = 16;

const POLL_TIME: Duration = Duration::from_millis(200);

/// The number of inputs by key, modulo [`COUNT_MODULUS`]. A count of 0 is left out.
type Counts = BTreeMap<u64, u64>;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    Repartition,
    Count,
    Copy,
}

/// Each stage comes after the one whose output it reads.
const STAGES: [Stage; 3] = [Stage::Repartition, Stage::Count, Stage::Copy];

pub fn topics() -> Vec<NewTopic> {
    let new_topic = |name: &str| {
        let mut settings = Vec::new();
        if name == COUNTS {
            let delete_retention_ms = if rand::random() { "1000" } else { "3600000" };
            settings.extend([
                ("cleanup.policy", "compact"),
                ("segment.ms", "100"),
                ("min.cleanable.dirty.ratio", "0.01"),
                ("delete.retention.ms", delete_retention_ms),
            ]);
        } else if rand::random_bool(0.3) {
            settings.extend([
                ("remote.storage.enable", "true"),
                ("segment.ms", "2000"),
                ("local.retention.ms", "2000"),
            ]);
        }

        let to_config = |(name, value): (&str, &str)| (name.to_owned(), Some(value.to_owned()));
        NewTopic {
            name: name.to_owned(),
            partitions: Some(PARTITIONS),
            replication_factor: Some(3),
            assignment: Vec::new(),
            configs: settings.into_iter().map(to_config).collect(),
        }
    };
    [INPUT, REPARTITION, COUNTS, OUTPUT, COPY]
        .map(new_topic)
        .into()
}

/// Runs the applications until the writes end, and leaves their work unfinished.
pub async fn run(world: &World) {
    let tasks = STAGES
        .into_iter()
        .flat_map(|stage| Task::all(stage, || world.new_client()));
    let tasks = join_all(tasks.map(async |task| {
        loop {
            if let Err(error) = task.process(None).await {
                tracing::info!(stage = ?task.stage, task.partition, "restarting a task: {error:#}");
            }
            think(500).await;
        }
    }));
    tokio::join!(
        produce_input(world),
        world.writes_ended.run_until_cancelled(tasks)
    );
}

async fn produce_input(world: &World) {
    let producer = Producer::new(world.new_client(), producer_config()).expect("valid settings");
    let mut number = 0;
    while !world.writes_ended.is_cancelled() {
        number += 1;
        let record = record(
            INPUT,
            rand::random_range(0..PARTITIONS),
            number,
            Some(number),
        );
        let delivered = async { producer.send(record).await?.wait().await };
        if delivered.await.is_ok() {
            world.pipeline_inputs.borrow_mut().insert(number);
        }
        tokio::time::sleep(crate::clients::random_duration(100)).await;
    }
}

/// Finishes the applications' work in a restored cluster, and compares their results with the
/// input. Returns the input.
pub async fn finish_and_check(new_client: impl Fn() -> Client, point: &str) -> BTreeSet<u64> {
    for task in STAGES
        .into_iter()
        .flat_map(|stage| Task::all(stage, &new_client))
    {
        let goal = format!("the {:?} tasks have finished after {point}", task.stage);
        eventually(&goal, RECOVERY_LIMIT, async || {
            let end = end_of(&task.client, &task.source()).await?;
            task.process(Some(end)).await
        })
        .await;
    }

    let client = new_client();
    let read = async |topic| {
        let goal = format!("{topic} can be read after {point}");
        eventually(&goal, RECOVERY_LIMIT, async || {
            let mut records = Vec::new();
            for index in 0..PARTITIONS {
                records.extend(read_all(&client, TopicPartition::new(topic, index)).await?);
            }
            Ok::<_, anyhow::Error>(records)
        })
        .await
    };
    let numbers = |records: Vec<ConsumerRecord>| {
        let mut numbers: Vec<u64> = records.iter().filter_map(value_of).collect();
        numbers.sort_unstable();
        numbers
    };

    let input = numbers(read(INPUT).await);
    let output = numbers(read(OUTPUT).await);
    let first_difference = input
        .iter()
        .zip(&output)
        .find(|(input, output)| input != output);
    check!(
        output == input,
        "after {point}, {} inputs have {} outputs, which first differ at {first_difference:?}",
        input.len(),
        output.len()
    );

    let mut expected = Counts::new();
    for number in &input {
        count(&mut expected, number % KEYS);
    }
    let counts = replay_counts(&read(COUNTS).await);
    check!(
        counts == expected,
        "after {point}, the counts are {counts:?}, not {expected:?}"
    );

    let input = BTreeSet::from_iter(input);
    let copies = BTreeSet::from_iter(numbers(read(COPY).await));
    let differences: Vec<_> = input.symmetric_difference(&copies).collect();
    check!(
        differences.is_empty(),
        "after {point}, the copy differs in {differences:?}"
    );
    input
}

/// The work of one stage on one partition of its source.
struct Task {
    client: Client,
    stage: Stage,
    partition: i32,
}

impl Task {
    fn all(stage: Stage, new_client: impl Fn() -> Client) -> Vec<Task> {
        let new_task = |partition| Task {
            client: new_client(),
            stage,
            partition,
        };
        (0..PARTITIONS).map(new_task).collect()
    }

    fn source(&self) -> TopicPartition {
        let topic = if self.stage == Stage::Count {
            REPARTITION
        } else {
            INPUT
        };
        TopicPartition::new(topic, self.partition)
    }

    /// The task's transactional ID, and the ID of its group.
    fn name(&self) -> String {
        format!("pipeline-{:?}-{}", self.stage, self.partition)
    }

    /// Continues at the committed offset, until `end` or until an error.
    async fn process(&self, end: Option<i64>) -> Result<()> {
        if self.stage == Stage::Copy {
            self.copy(end).await
        } else {
            self.transform(end).await
        }
    }

    async fn resume_reading(&self) -> Result<Reader> {
        let offsets = self
            .client
            .list_stable_group_offsets(&self.name(), None)
            .await?;
        let committed = offsets.get(&self.source());
        let start = committed.map_or(StartPosition::Earliest, |committed| {
            StartPosition::Offset(committed.offset)
        });
        Ok(Reader::new(&self.client, self.source(), start))
    }

    async fn copy(&self, end: Option<i64>) -> Result<()> {
        let producer = Producer::new(self.client.clone(), producer_config())?;
        let mut reader = self.resume_reading().await?;

        while let Some(records) = reader.next(end).await? {
            let mut deliveries = Vec::new();
            for number in records.iter().filter_map(value_of) {
                let copy = record(COPY, self.partition, number, Some(number));
                deliveries.push(producer.send(copy).await?);
            }
            for delivery in deliveries {
                delivery.wait().await?;
            }
            self.client
                .alter_group_offsets(&self.name(), &reader.offsets())
                .await?;
        }
        Ok(())
    }

    async fn transform(&self, end: Option<i64>) -> Result<()> {
        // The new producer ends its predecessor's transaction, so the state is final afterward.
        let config = ProducerConfig {
            transactional_id: Some(self.name()),
            transaction_timeout: Duration::from_secs(8),
            ..producer_config()
        };
        let mut producer = TransactionalProducer::init(self.client.clone(), config).await?;
        let mut reader = self.resume_reading().await?;
        let mut counts = Counts::new();
        if self.stage == Stage::Count {
            let changelog = TopicPartition::new(COUNTS, self.partition);
            counts = replay_counts(&read_all(&self.client, changelog).await?);
        }

        while let Some(records) = reader.next(end).await? {
            producer.begin()?;
            for number in records.iter().filter_map(value_of) {
                for result in self.results_of(number, &mut counts) {
                    producer.send(result).await?;
                }
            }
            let group = GroupMetadata::without_member(self.name());
            producer.send_offsets(&reader.offsets(), &group).await?;

            // An open transaction hides the later ones of other tasks from the last stable offset.
            if end.is_none() {
                think(60).await;
                anyhow::ensure!(rand::random_bool(0.98), "the task has crashed");
            }
            producer.commit().await?;

            if self.stage == Stage::Count {
                let processed = [(self.source(), reader.position())];
                let _ = self.client.delete_records(&processed).await;
            }
        }
        Ok(())
    }

    fn results_of(&self, number: u64, counts: &mut Counts) -> Vec<ProducerRecord> {
        let key = number % KEYS;
        if self.stage == Stage::Repartition {
            return vec![record(
                REPARTITION,
                key as i32 % PARTITIONS,
                key,
                Some(number),
            )];
        }
        vec![
            record(COUNTS, self.partition, key, count(counts, key)),
            record(OUTPUT, self.partition, key, Some(number)),
        ]
    }
}

/// Counts an input, and returns the key's new count unless that is 0.
fn count(counts: &mut Counts, key: u64) -> Option<u64> {
    let count = (counts.remove(&key).unwrap_or(0) + 1) % COUNT_MODULUS;
    if count > 0 {
        counts.insert(key, count);
    }
    counts.get(&key).copied()
}

fn replay_counts(changelog: &[ConsumerRecord]) -> Counts {
    let mut counts = Counts::new();
    for record in changelog {
        let key = record
            .key
            .as_deref()
            .map(decode)
            .expect("a count has a key");
        match value_of(record) {
            Some(count) => counts.insert(key, count),
            None => counts.remove(&key),
        };
    }
    counts
}

fn record(topic: &str, partition: i32, key: u64, value: Option<u64>) -> ProducerRecord {
    ProducerRecord {
        topic: topic.into(),
        partition: Some(partition),
        key: Some(key.to_string().into()),
        value: value.map(|value| value.to_string().into()),
        ..ProducerRecord::default()
    }
}

fn value_of(record: &ConsumerRecord) -> Option<u64> {
    record.value.as_deref().map(decode)
}

fn decode(bytes: &[u8]) -> u64 {
    let number = String::from_utf8_lossy(bytes).parse();
    number.expect("the pipeline writes only numbers")
}

/// Reads the committed records of one partition.
struct Reader {
    consumer: Consumer,
    partition: TopicPartition,
}

impl Reader {
    fn new(client: &Client, partition: TopicPartition, start: StartPosition) -> Reader {
        let config = ConsumerConfig {
            isolation: Isolation::ReadCommitted,
            reset: OffsetReset::None,
            ..ConsumerConfig::default()
        };
        let mut consumer = Consumer::new(client.clone(), config);
        consumer.assign([(partition.clone(), start)]);
        Reader {
            consumer,
            partition,
        }
    }

    fn position(&self) -> i64 {
        let offsets = self.consumer.consumed_offsets();
        offsets.get(&self.partition).copied().unwrap_or(0)
    }

    fn offsets(&self) -> BTreeMap<TopicPartition, CommittedOffset> {
        BTreeMap::from([(self.partition.clone(), CommittedOffset::at(self.position()))])
    }

    /// Waits for records. Returns `None` at `end`, and fails if it takes too long to get there.
    async fn next(&mut self, end: Option<i64>) -> Result<Option<Vec<ConsumerRecord>>> {
        let deadline = crate::os::now() + RECOVERY_LIMIT;
        while end.is_none_or(|end| self.position() < end) {
            let records = self.consumer.poll_progress(POLL_TIME).await?;
            if !records.is_empty() {
                return Ok(Some(records));
            }
            anyhow::ensure!(crate::os::now() < deadline, "{} is stuck", self.partition);
        }
        Ok(None)
    }
}

async fn end_of(client: &Client, partition: &TopicPartition) -> Result<i64> {
    let wanted = [(partition.clone(), OffsetSpec::Latest)];
    let mut found = client
        .list_offsets(&wanted, Isolation::ReadUncommitted)
        .await?;
    Ok(found.remove(partition).context("no result")??.offset)
}

async fn read_all(client: &Client, partition: TopicPartition) -> Result<Vec<ConsumerRecord>> {
    let end = end_of(client, &partition).await?;
    let mut reader = Reader::new(client, partition, StartPosition::Earliest);

    let mut all = Vec::new();
    while let Some(records) = reader.next(Some(end)).await? {
        all.extend(records);
    }
    Ok(all)
}
