//! The records that a sink writes at once, and the handling of bad ones.
//!
//! A [`Batch`] converts and transforms each record only when the sink iterates over it. A record
//! that fails there, or that the sink rejects, fails the task unless `errors.tolerance=all`. In
//! that case its original bytes are queued for the dead-letter topic, if there is one, and are sent
//! before the batch's offsets are stored.

use super::{Partitions, Range};
use crate::converter::Converter;
use crate::data::{Data, Record, Value};
use crate::error::{Error, Result};
use crate::task::{self, TaskContext};
use bytes::Bytes;
use millrace_client::admin::NewTopic;
use millrace_client::consumer::ConsumerRecord;
use millrace_client::producer::{Producer, ProducerRecord};
use millrace_client::{Client, TopicSelection};
use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::sync::Arc;

/// A record for a sink to write, together with the Kafka record that it came from.
pub struct SinkRecord<'a> {
    /// The record after the converters and transforms.
    pub record: Record,
    /// The record as it was consumed, which [`Batch::reject`] needs.
    pub origin: &'a ConsumerRecord,
}

/// The key of a record as it is in Kafka.
pub struct OriginalKey {
    pub value: Value,
    /// Whether the transforms discard this key and make another from the value.
    pub is_replaced: bool,
}

/// The converters and the dead-letter producer of a sink task, which its batches share.
#[derive(Clone)]
pub(super) struct Pipeline<'a> {
    context: &'a TaskContext,
    client: Client,
    converters: RefCell<(Converter, Converter)>,
    uses_keys: bool,
    dead_letters: Option<(Rc<Producer>, &'a str)>,
}

impl<'a> Pipeline<'a> {
    pub async fn new(
        context: &'a TaskContext,
        client: Client,
        uses_keys: bool,
    ) -> Result<Pipeline<'a>> {
        let definition = &*context.definition;
        let mut dead_letters = None;
        if let Some(topic) = definition
            .config
            .optional("errors.deadletterqueue.topic.name")
        {
            let new_topic = NewTopic {
                replication_factor: definition
                    .config
                    .count("errors.deadletterqueue.topic.replication.factor"),
                ..task::default_topic(topic)
            };
            task::ensure_topic(&context.client("admin", &definition.admin)?, new_topic).await?;
            dead_letters = Some((Rc::new(context.producer()?), topic));
        }
        let converters = (
            definition.key_converter.clone(),
            definition.value_converter.clone(),
        );
        Ok(Pipeline {
            context,
            client,
            converters: converters.into(),
            uses_keys,
            dead_letters,
        })
    }

    /// Fetches the schemas that the records need, so that converting them needs no I/O.
    pub async fn prepare(&mut self, ranges: &[Range]) -> Result<()> {
        let records = || ranges.iter().flat_map(|range| &range.records);
        let (keys, values) = self.converters.get_mut();
        keys.prepare(records().filter_map(|record| Some((&*record.topic, record.key.as_ref()?))))
            .await?;
        values
            .prepare(records().filter_map(|record| Some((&*record.topic, record.value.as_ref()?))))
            .await
    }

    fn convert(&self, origin: &ConsumerRecord) -> Result<Option<Record>, String> {
        let transforms = &self.context.definition.transforms;
        transforms.apply(self.decode(origin)?)
    }

    fn decode(&self, origin: &ConsumerRecord) -> Result<Record, String> {
        let (keys, values) = &mut *self.converters.borrow_mut();
        let key = match keys.decode(&origin.topic, origin.key.as_ref()) {
            // Workers often have `StringConverter` for all keys, including binary ones.
            Err(_) if !self.uses_keys && matches!(keys, Converter::Text(_)) => Data::default(),
            key => key.map_err(|error| format!("key.converter: {error}"))?,
        };
        Ok(Record {
            topic: origin.topic.clone(),
            position: Some((origin.partition, origin.offset)),
            timestamp_ms: Some(origin.timestamp_ms).filter(|timestamp_ms| *timestamp_ms >= 0),
            key,
            value: values
                .decode(&origin.topic, origin.value.as_ref())
                .map_err(|error| format!("value.converter: {error}"))?,
            headers: origin.headers.clone(),
        })
    }
}

/// The records for one call to `Sink::write`, as at most one range for each partition.
pub struct Batch<'a> {
    pub ranges: &'a [Range],
    pipeline: &'a Pipeline<'a>,
    dead_letters: RefCell<Vec<ProducerRecord>>,
    /// The number of records that were neither filtered nor rejected.
    accepted: Cell<u64>,
}

impl<'a> Batch<'a> {
    pub(super) fn new(pipeline: &'a Pipeline<'a>, ranges: &'a [Range]) -> Batch<'a> {
        let count = ranges.iter().map(|range| range.records.len() as u64).sum();
        Batch {
            ranges,
            pipeline,
            dead_letters: RefCell::default(),
            accepted: Cell::new(count),
        }
    }

    /// Converts and transforms the records of all ranges. Iterate over each range only once, or its
    /// bad records are rejected twice.
    pub fn records(&self) -> impl Iterator<Item = Result<SinkRecord<'a>>> {
        self.ranges.iter().flat_map(|range| self.records_of(range))
    }

    /// Converts and transforms the records of one range, skipping filtered and rejected ones.
    pub fn records_of(&self, range: &'a Range) -> impl Iterator<Item = Result<SinkRecord<'a>>> {
        range
            .records
            .iter()
            .filter_map(|origin| match self.pipeline.convert(origin) {
                Ok(Some(record)) => Some(Ok(SinkRecord { record, origin })),
                Ok(None) => {
                    self.accepted.update(|count| count.saturating_sub(1));
                    None
                }
                Err(reason) => self.reject(origin, &reason).err().map(Err),
            })
    }

    /// Returns the key that a converted record had before the transforms.
    pub fn original_key(&self, origin: &ConsumerRecord) -> OriginalKey {
        let record = self.pipeline.decode(origin);
        OriginalKey {
            value: record.map_or(Value::Null, |record| record.key.value),
            is_replaced: self.pipeline.context.definition.transforms.replaces_key(),
        }
    }

    /// Returns the name that the transforms would give to each of the connector's topics if
    /// `origin` came from it, with the topic's number of partitions. All tasks' partitions count.
    pub async fn routes(&self, origin: &ConsumerRecord) -> Result<Vec<(Arc<str>, usize)>> {
        let context = self.pipeline.context;
        let definition = &context.definition;
        let listed = definition.config.list("topics");
        let listed = Vec::from_iter(listed.iter().map(String::as_str));
        let pattern = definition.topic_pattern.as_ref();
        let selection = pattern.map_or(TopicSelection::Named(&listed), |_| TopicSelection::All);
        let client = context.client("consumer", &definition.consumer)?;
        let metadata = client.refresh(selection, false).await?;
        if !metadata.topics.contains_key(&*origin.topic) {
            let reason = format!("topic {} does not exist", origin.topic);
            return Err(Error::Retriable(reason));
        }
        let record = self.pipeline.decode(origin).map_err(Error::Fatal)?;
        let topics = metadata
            .topics
            .values()
            .filter(|topic| pattern.is_none_or(|regex| regex.is_match(&topic.name)));
        let routes = topics.filter_map(|topic| {
            let name = Arc::<str>::from(topic.name.as_str());
            let probe = Record {
                topic: name.clone(),
                ..record.clone()
            };
            // A transform for another topic may need fields that this record lacks.
            let routed = match definition.transforms.apply(probe) {
                Ok(routed) => routed?.topic,
                Err(_) => name,
            };
            Some((routed, topic.partitions.len()))
        });
        Ok(routes.collect())
    }

    /// Skips a record that can never be written. Fails unless the connector tolerates that.
    pub fn reject(&self, origin: &ConsumerRecord, reason: &str) -> Result<()> {
        let context = self.pipeline.context;
        let ConsumerRecord {
            topic,
            partition,
            offset,
            ..
        } = origin;
        context.reject(
            &format!("in topic {topic}, partition {partition}, offset {offset}"),
            reason,
        )?;
        self.accepted.update(|count| count.saturating_sub(1));

        let Some((_, target)) = self.pipeline.dead_letters else {
            return Ok(());
        };
        let details = [
            ("topic", topic.to_string()),
            ("partition", partition.to_string()),
            ("offset", offset.to_string()),
            ("connector.name", context.definition.name.clone()),
            ("task.id", context.id.to_string()),
            (
                "exception.message",
                reason.chars().take(task::MAX_REASON_CHARS).collect(),
            ),
        ];
        let details = details.map(|(name, value)| {
            (
                format!("__connect.errors.{name}").into(),
                Some(Bytes::from(value)),
            )
        });
        let has_details = context
            .definition
            .config
            .boolean("errors.deadletterqueue.context.headers.enable");

        self.dead_letters.borrow_mut().push(ProducerRecord {
            topic: target.into(),
            key: origin.key.clone(),
            value: origin.value.clone(),
            headers: origin
                .headers
                .iter()
                .chain(details.into_iter().filter(|_| has_details))
                .collect(),
            ..ProducerRecord::default()
        });
        Ok(())
    }

    /// Sends the queued dead letters, and waits for their delivery. A sink that stores offsets
    /// itself must call this method before it commits them.
    pub async fn send_dead_letters(&self) -> Result<()> {
        let Some((producer, _)) = &self.pipeline.dead_letters else {
            return Ok(());
        };
        let mut deliveries = Vec::new();
        producer
            .send_all(self.dead_letters.take(), &mut deliveries)
            .await?;
        for delivery in deliveries {
            delivery.wait().await?;
        }
        Ok(())
    }

    /// Returns the client of the task's consumer.
    pub fn client(&self) -> &Client {
        &self.pipeline.client
    }

    /// Looks up the partitions that the connector reads, including those of its other tasks.
    pub async fn subscribed_partitions(&self) -> Result<Partitions> {
        super::subscribed_partitions(self.client(), &self.pipeline.context.definition).await
    }

    pub(super) fn accepted(&self) -> u64 {
        self.accepted.get()
    }
}
