//! Sources, which copy records from another system to topics, at least once.
//!
//! A task polls its [`Source`], transforms and converts the records, creates missing topics, and
//! produces the records. Only after the brokers have acknowledged all of them does it call
//! [`Source::acknowledge`] and store the source's offsets. A crash in between repeats the records.

use crate::connectors::PluginDescription;
use crate::converter::{ConvertError, Converter};
use crate::data::{Data, Record};
use crate::error::{Error, Result};
use crate::offsets::{SourceOffset, SourceOffsetStore};
use crate::settings::{Config, SettingError};
use crate::task::{self, TaskContext, bounded};
use async_trait::async_trait;
use bytes::Bytes;
use millrace_client::admin::NewTopic;
use millrace_client::producer::{Delivery, Producer, ProducerRecord};
use millrace_client::wire::ErrorCode;
use std::collections::HashSet;
use std::time::Duration;

/// One unit of a source's input, such as a line or a message.
pub struct SourceRecord {
    /// The record, or the reason why the input is a bad record.
    pub record: Result<Record, String>,
    /// Identifies the input in an error message, as in "at byte 10 of a.txt".
    pub origin: String,
}

/// The part of a source connector that reads from the external system. Each task has its own
/// instance, and replaces it after a retriable error.
#[async_trait(?Send)]
pub trait Source {
    /// Returns the plugin's class name and settings.
    fn describe() -> PluginDescription
    where
        Self: Sized;

    /// Checks the settings. Must not do network I/O.
    fn new(config: &Config) -> Result<Self, SettingError>
    where
        Self: Sized;

    /// Returns whether the source keeps its position in the offsets topic.
    fn stores_offsets(&self) -> bool {
        false
    }

    /// Connects, and continues after the stored offsets.
    async fn open(&mut self, offsets: Vec<SourceOffset>) -> Result<()>;

    /// Returns a bounded number of records, or none after at most a second.
    async fn poll(&mut self) -> Result<Vec<SourceRecord>>;

    /// Called once all polled records are in Kafka. Returns the offsets to store. A source that
    /// stores offsets also gets this call after an empty poll, which may have changed them.
    async fn acknowledge(&mut self) -> Result<Vec<SourceOffset>>;

    /// Checks an offset that the user wants to store.
    fn check_offset(&self, _offset: &SourceOffset) -> Result<(), String> {
        Ok(())
    }
}

pub async fn run(context: &TaskContext, mut source: Box<dyn Source>) -> Result<()> {
    let definition = &context.definition;
    let (admin, producer) = (
        context.client("admin", &definition.admin)?,
        context.producer()?,
    );
    let store = SourceOffsetStore::new(&admin, definition)?;
    let offsets = if source.stores_offsets() {
        store.read().await?
    } else {
        Vec::new()
    };
    context.connect(source.open(offsets)).await?;
    let mut converters = (
        definition.key_converter.clone(),
        definition.value_converter.clone(),
    );
    let mut topics = HashSet::new();
    while !context.stop.is_cancelled() {
        let polled = bounded(source.poll()).await?;
        if polled.is_empty() && !source.stores_offsets() {
            context.report_success();
            continue;
        }
        context.metrics.read.inc_by(polled.len() as u64);
        let mut deliveries = Vec::new();
        for SourceRecord { record, origin } in polled {
            let record = match encode(context, &mut converters, record).await {
                Ok(Some(record)) => record,
                Ok(None) => continue,
                Err(ConvertError::Task(error)) => return Err(error),
                Err(ConvertError::NotFound(reason)) => return Err(Error::Fatal(reason)),
                Err(ConvertError::Record(reason)) => {
                    context.reject(&origin, &reason)?;
                    continue;
                }
            };
            if topics.insert(record.topic.clone()) {
                task::ensure_topic(&admin, new_topic(context, &record.topic)).await?;
            }
            context.report_topic(&record.topic);
            if let Some(delivery) =
                unless_too_large(context, &origin, producer.send(record.clone()).await)?
            {
                deliveries.push((delivery, record, origin));
            }
        }
        wait_for_deliveries(context, &producer, deliveries).await?;
        store.write(&bounded(source.acknowledge()).await?).await?;
        context.report_success();
    }
    Ok(())
}

/// Waits until each record is in Kafka, or has been rejected as too large.
///
/// A broker rejects a whole batch, so its records are sent again one at a time. If one of them then
/// succeeds, later records may have overtaken it, and are repeated to restore the order.
async fn wait_for_deliveries(
    context: &TaskContext,
    producer: &Producer,
    deliveries: Vec<(Delivery, ProducerRecord, String)>,
) -> Result<()> {
    let mut is_overtaken = false;
    for (delivery, record, origin) in deliveries {
        match delivery.wait().await {
            Err(error) if error.code() != Some(ErrorCode::MessageTooLarge) => {
                return Err(error.into());
            }
            Ok(_) if !is_overtaken => {}
            _ => {
                let result = producer.send(record).await?.wait().await;
                if unless_too_large(context, &origin, result)?.is_none() {
                    continue;
                }
                is_overtaken = true;
            }
        }
        context.metrics.written.inc();
    }
    Ok(())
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
    let key = convert(context, keys, &record.topic, &record.key).await;
    let key = key.map_err(|error| error.within("key.converter"))?;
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
