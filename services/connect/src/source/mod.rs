//! Sources, which copy records from another system to topics, at least once.
//!
//! A task polls its [`Source`], transforms and converts the records, creates missing topics, and
//! produces the records. Only after the brokers have acknowledged all of them does it call
//! [`Source::acknowledge`] and store the source's offsets. A crash in between repeats the records.

mod writer;

use crate::connectors::PluginDescription;
use crate::data::Record;
use crate::error::{Error, Result};
use crate::file_access::FileAccess;
use crate::offsets::{SourceOffset, SourceOffsetStore};
use crate::settings::{Config, SettingError};
use crate::task::{TaskContext, bounded};
use async_trait::async_trait;
use writer::Writer;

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

    /// Checks the settings, which may name only the paths that `files` allows. Must not do network
    /// I/O.
    fn new(config: &Config, files: &FileAccess) -> Result<Self, SettingError>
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

    /// Called once the first `count` polled records are in Kafka, which is all of them unless the
    /// task is about to fail. Returns the offsets to store. A source that stores offsets also gets
    /// this call after an empty poll, which may have changed them.
    async fn acknowledge(&mut self, count: usize) -> Result<Vec<SourceOffset>>;

    /// Sends the acknowledgements that are still buffered, and disconnects. The task's runtime may
    /// stop right afterwards. An error only means that some records will be repeated.
    async fn close(&mut self) {}

    /// Checks an offset that the user wants to store, and removes what only the source may set.
    fn accept_offset(&self, _offset: &mut SourceOffset) -> Result<(), String> {
        Ok(())
    }
}

pub async fn run(context: &TaskContext, mut source: Box<dyn Source>) -> Result<()> {
    let result = copy_records(context, source.as_mut()).await;
    source.close().await;
    result
}

async fn copy_records(context: &TaskContext, source: &mut dyn Source) -> Result<()> {
    let definition = &context.definition;
    let admin = context.client("admin", &definition.admin)?;
    let mut writer = Writer::new(context, &admin)?;
    let store = SourceOffsetStore::new(&admin, definition)?;
    let offsets = if source.stores_offsets() {
        store.read().await?
    } else {
        Vec::new()
    };
    context.connect(source.open(offsets)).await?;
    while !context.stop.is_cancelled() {
        let polled = bounded(source.poll()).await?;
        if polled.is_empty() && !source.stores_offsets() {
            context.report_success();
            continue;
        }
        context.metrics.read.inc_by(polled.len() as u64);
        let count = polled.len();
        let (count, result) = match writer.write(polled).await {
            Ok(()) => (count, Ok(())),
            // The records before the bad one are acknowledged, so skipping it loses no other
            // record.
            Err((index, error @ Error::Fatal(_))) => (index, Err(error)),
            Err((_, error)) => return Err(error),
        };
        store
            .write(&bounded(source.acknowledge(count)).await?)
            .await?;
        result?;
        context.report_success();
    }
    Ok(())
}
