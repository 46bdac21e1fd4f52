//! Sources, which copy records from another system to topics, at least once.

use crate::connectors::Description;
use crate::data::Record;
use crate::error::Result;
use crate::offsets::{SourceOffset, SourceOffsetStore};
use crate::settings::{Config, SettingError};
use crate::task::{self, TaskContext, bounded};
use async_trait::async_trait;
use millrace_client::admin::NewTopic;
use millrace_client::producer::ProducerRecord;
use millrace_client::wire::ErrorCode;
use std::collections::HashSet;

pub struct SourceRecord {
    /// Why the input could not be read, otherwise.
    pub record: Result<Record, String>,
    /// Identifies the input in an error message, as in "at byte 10 of a.txt".
    pub origin: String,
}

#[async_trait(?Send)]
pub trait Source {
    fn describe() -> Description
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

    /// Called once all polled records are in Kafka. Returns the offsets to store.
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
    bounded(source.open(offsets)).await?;
    let mut topics = HashSet::new();
    while !context.stop.is_cancelled() {
        let polled = bounded(source.poll()).await?;
        if polled.is_empty() {
            context.report_success();
            continue;
        }
        context.metrics.read.inc_by(polled.len() as u64);
        let mut deliveries = Vec::new();
        for SourceRecord { record, origin } in polled {
            let record = match record.and_then(|record| encode(context, record)) {
                Ok(Some(record)) => record,
                Ok(None) => continue,
                Err(reason) => {
                    context.reject(&origin, &reason)?;
                    continue;
                }
            };
            if topics.insert(record.topic.clone()) {
                task::ensure_topic(&admin, new_topic(context, &record.topic)).await?;
            }
            context.report_topic(&record.topic);
            match producer.send(record).await {
                Err(error) if error.code() == Some(ErrorCode::MessageTooLarge) => {
                    context.reject(&origin, &error.to_string())?
                }
                delivery => deliveries.push(delivery?),
            }
        }
        for delivery in &deliveries {
            delivery.wait().await?;
        }
        context.metrics.written.inc_by(deliveries.len() as u64);
        store.write(&bounded(source.acknowledge()).await?).await?;
        context.report_success();
    }
    Ok(())
}

fn encode(context: &TaskContext, record: Record) -> Result<Option<ProducerRecord>, String> {
    let definition = &context.definition;
    let Some(record) = definition.transforms.apply(record)? else {
        return Ok(None);
    };
    Ok(Some(ProducerRecord {
        key: definition
            .key_converter
            .encode(&record.key)
            .map_err(|error| format!("key.converter: {error}"))?,
        value: definition
            .value_converter
            .encode(&record.value)
            .map_err(|error| format!("value.converter: {error}"))?,
        topic: record.topic,
        partition: None,
        timestamp_ms: record.timestamp_ms,
        headers: record.headers,
    }))
}

/// Follows `topic.creation.default.*` (KIP-158), where -1 means the brokers' default.
fn new_topic(context: &TaskContext, name: &str) -> NewTopic {
    let mut topic = task::default_topic(name);
    for (setting, value) in
        crate::settings::with_prefix(&context.definition.raw, "topic.creation.default.")
    {
        match setting {
            "partitions" => topic.partitions = value.parse().ok().filter(|it| *it > 0),
            "replication.factor" => {
                topic.replication_factor = value.parse().ok().filter(|it| *it > 0)
            }
            _ => topic
                .configs
                .push((setting.to_owned(), Some(value.to_owned()))),
        }
    }
    topic
}
