//! Converts the records of a source, creates their topics, and produces them in order.
//!
//! A broker rejects a whole batch that exceeds the topic's `max.message.bytes`, and accepts the
//! batches after it. The writer therefore keeps batches well below that limit, and sends nothing
//! after a record that may exceed it until the broker has answered.

use super::SourceRecord;
use crate::converter::{ConvertError, Converter};
use crate::data::{Data, Record};
use crate::error::{Error, Result};
use crate::task::{self, TaskContext};
use bytes::Bytes;
use millrace_client::Client;
use millrace_client::admin::{ConfigResource, NewTopic};
use millrace_client::producer::{Delivery, Producer, ProducerRecord};
use millrace_client::wire::ErrorCode;
use std::collections::HashSet;
use std::sync::Arc;
use std::time::Duration;

/// An error, with the index of the first polled record that it has left undelivered.
type Failure = (usize, Error);

/// A record whose delivery has not been awaited yet.
struct SentRecord {
    index: usize,
    delivery: Delivery,
    record: ProducerRecord,
    origin: String,
}

/// The producer and the converters of a source task.
pub struct Writer<'a> {
    context: &'a TaskContext,
    admin: &'a Client,
    producer: Producer,
    converters: (Converter, Converter),
    topics: HashSet<Arc<str>>,
    /// A size below the `max.message.bytes` of all `topics`, with room for a batch's overhead.
    safe_bytes: usize,
    sent: Vec<SentRecord>,
}

impl<'a> Writer<'a> {
    pub fn new(context: &'a TaskContext, admin: &'a Client) -> Result<Writer<'a>> {
        let definition = &context.definition;
        Ok(Writer {
            context,
            admin,
            producer: context.producer()?,
            converters: (
                definition.key_converter.clone(),
                definition.value_converter.clone(),
            ),
            topics: HashSet::new(),
            safe_bytes: usize::MAX,
            sent: Vec::new(),
        })
    }

    /// Returns once each record is in Kafka, or has been skipped.
    pub async fn write(&mut self, polled: Vec<SourceRecord>) -> Result<(), Failure> {
        for (index, input) in polled.into_iter().enumerate() {
            if let Err(error) = self.send(index, input).await {
                self.wait_for_deliveries().await?;
                return Err((index, error));
            }
            if self
                .sent
                .last()
                .is_some_and(|sent| size_bytes(&sent.record) > self.safe_bytes)
            {
                self.wait_for_deliveries().await?;
            }
        }
        self.wait_for_deliveries().await
    }

    async fn send(&mut self, index: usize, input: SourceRecord) -> Result<()> {
        let context = self.context;
        let SourceRecord { record, origin } = input;
        let record = match encode(context, &mut self.converters, record).await {
            Ok(Some(record)) => record,
            Ok(None) => return Ok(()),
            Err(ConvertError::Task(error)) => return Err(error),
            Err(ConvertError::NotFound(reason)) => return Err(Error::Fatal(reason)),
            Err(ConvertError::Record(reason)) => return context.reject(&origin, &reason),
        };
        if self.topics.insert(record.topic.clone()) {
            task::ensure_topic(self.admin, new_topic(context, &record.topic)).await?;
            self.fit_batches_to(&record.topic).await?;
        }
        context.report_topic(&record.topic);
        let queued = self.producer.send(record.clone()).await;
        if let Some(delivery) = unless_too_large(context, &origin, queued)? {
            self.sent.push(SentRecord {
                index,
                delivery,
                record,
                origin,
            });
        }
        Ok(())
    }

    /// Lowers the size of batches if the topic's limit requires it.
    async fn fit_batches_to(&mut self, topic: &str) -> Result<()> {
        let Some(limit) = max_message_bytes(self.admin, topic).await? else {
            return Ok(());
        };
        self.safe_bytes = self.safe_bytes.min(limit / 2);
        if self.producer.config().batch_bytes > self.safe_bytes {
            let mut config = self.producer.config().clone();
            config.batch_bytes = self.safe_bytes;
            let client = self
                .context
                .client("producer", &self.context.definition.producer)?;
            self.producer.flush().await;
            self.producer = Producer::new(client, config)?;
        }
        Ok(())
    }

    async fn wait_for_deliveries(&mut self) -> Result<(), Failure> {
        let mut is_overtaken = false;
        for sent in std::mem::take(&mut self.sent) {
            let index = sent.index;
            let result = self.wait_for(sent, &mut is_overtaken).await;
            result.map_err(|error| (index, error))?;
        }
        Ok(())
    }

    /// Waits until a record is in Kafka, or has been rejected as too large.
    ///
    /// If the topic's limit is unknown or has been lowered, a batch can be too large although its
    /// records are not. They are sent again one at a time. Later records may have overtaken them,
    /// and are repeated so that the last copies are in order.
    async fn wait_for(&mut self, sent: SentRecord, is_overtaken: &mut bool) -> Result<()> {
        match sent.delivery.wait().await {
            Err(error) if error.code() != Some(ErrorCode::MessageTooLarge) => {
                return Err(error.into());
            }
            Ok(_) if !*is_overtaken => {}
            _ => {
                // The topic's next record looks up the limit again.
                self.topics.remove(&sent.record.topic);
                let result = self.producer.send(sent.record).await?.wait().await;
                if unless_too_large(self.context, &sent.origin, result)?.is_none() {
                    return Ok(());
                }
                *is_overtaken = true;
            }
        }
        self.context.metrics.written.inc();
        Ok(())
    }
}

/// Returns a topic's limit, unless the connector may not read the topic's settings.
async fn max_message_bytes(admin: &Client, topic: &str) -> Result<Option<usize>> {
    // The broker may not know a new topic yet. Restarting the task would lose standard input.
    let resource = ConfigResource::topic(topic);
    let describe = || admin.describe_configs(&resource);
    let entries = match admin.retry("describeConfigs", describe).await {
        Err(error) if !error.is_retriable() => return Ok(None),
        entries => entries?,
    };
    let limit = entries
        .into_iter()
        .find(|entry| entry.name == "max.message.bytes");
    Ok(limit.and_then(|entry| entry.value?.parse().ok()))
}

fn size_bytes(record: &ProducerRecord) -> usize {
    let length = |bytes: &Option<Bytes>| bytes.as_ref().map_or(0, Bytes::len);
    let headers = record
        .headers
        .iter()
        .map(|(name, value)| name.len() + length(&value));
    length(&record.key) + length(&record.value) + headers.sum::<usize>()
}

/// Rejects the record if the producer or the broker has found it too large.
fn unless_too_large<T>(
    context: &TaskContext,
    origin: &str,
    result: Result<T, millrace_client::Error>,
) -> Result<Option<T>> {
    match result {
        Err(error) if error.code() == Some(ErrorCode::MessageTooLarge) => {
            let reason = format!(
                "the record must fit both the topic's max.message.bytes and \
                 producer.override.max.request.size: {error}"
            );
            context.reject(origin, &reason).map(|()| None)
        }
        result => Ok(Some(result?)),
    }
}

async fn encode(
    context: &TaskContext,
    (keys, values): &mut (Converter, Converter),
    record: Result<Record, String>,
) -> Result<Option<ProducerRecord>, ConvertError> {
    let Some(record) = context.definition.transforms.apply(record?)? else {
        return Ok(None);
    };
    let key = convert(context, keys, &record.topic, &record.key)
        .await
        .map_err(|error| error.within("key.converter"))?;
    let value = convert(context, values, &record.topic, &record.value).await;
    Ok(Some(ProducerRecord {
        key,
        value: value.map_err(|error| error.within("value.converter"))?,
        topic: record.topic,
        partition: None,
        timestamp_ms: record.timestamp_ms,
        headers: record.headers,
    }))
}

/// Encodes a key or a value. During an outage of the schema registry, it retries without restarting
/// the task, because a source such as standard input cannot repeat its records.
async fn convert(
    context: &TaskContext,
    converter: &mut Converter,
    topic: &str,
    data: &Data,
) -> Result<Option<Bytes>, ConvertError> {
    let mut backoff = Duration::ZERO;
    loop {
        let result = converter.encode(topic, data).await;
        let Err(ConvertError::Task(outage @ Error::Retriable(_))) = &result else {
            return result;
        };
        if !context.back_off(outage, &mut backoff).await {
            return result;
        }
    }
}

/// Returns a topic with the settings in `topic.creation.default.*` (KIP-158), where -1 means the
/// brokers' default.
fn new_topic(context: &TaskContext, name: &str) -> NewTopic {
    let definition = &context.definition;
    NewTopic {
        partitions: definition.config.count("topic.creation.default.partitions"),
        replication_factor: definition
            .config
            .count("topic.creation.default.replication.factor"),
        configs: definition.topic_configs.clone(),
        ..task::default_topic(name)
    }
}
