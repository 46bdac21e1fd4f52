//! Decides what becomes of an action that the server has rejected with a version conflict.
//!
//! | The document's [`Version`] stands for | Result |
//! |---|---|
//! | This record, or a later one of its partition | The action is done |
//! | A later record of another partition, by timestamp | `behavior.on.version.conflict` decides |
//! | Anything else, such as a record of a deleted topic | The action gets a higher version |

use super::action::Action;
use super::version::{self, Version};
use crate::error::{Error, Result};
use crate::sink::{Batch, Partitions};
use millrace_client::TopicPartition;
use millrace_client::admin::OffsetSpec;
use millrace_client::consumer::{
    Consumer, ConsumerConfig, ConsumerRecord, Isolation, OffsetReset, StartPosition,
};
use millrace_client::uuid::Uuid;
use std::collections::BTreeMap;
use std::time::Duration;

/// Extracts the document's version from the error of a conflict. The server has no field for it.
pub fn current_version(error: &serde_json::Value) -> Option<u64> {
    let (_, rest) = error["reason"].as_str()?.rsplit_once("current version [")?;
    rest.split_once(']')?.0.parse().ok()
}

/// Resolves the version conflicts of one bulk response, and caches its lookups in Kafka.
pub struct ConflictResolver<'a> {
    batch: &'a Batch<'a>,
    keeps_later_document: bool,
    subscribed: Option<Partitions>,
    end_offsets: BTreeMap<TopicPartition, i64>,
}

impl<'a> ConflictResolver<'a> {
    pub fn new(batch: &'a Batch<'a>, keeps_later_document: bool) -> ConflictResolver<'a> {
        ConflictResolver {
            batch,
            keeps_later_document,
            subscribed: None,
            end_offsets: BTreeMap::new(),
        }
    }

    /// Returns whether the action must be sent again, and if so, updates its version or its ID.
    pub async fn resolve(
        &mut self,
        action: &mut Action<'_>,
        own: u64,
        current: u64,
    ) -> Result<bool> {
        if version::is_same_record(own, current) {
            return Ok(false);
        }
        if !action.is_id_key {
            // The document belongs to an earlier topic of the same name, and both are kept.
            action.id = format!("{}+{}", action.id, action.topic_id.simple());
            return Ok(true);
        }

        let origin = action.origin;
        let current = Version(current);
        let partition = TopicPartition::new(origin.topic.clone(), origin.partition);
        let failure = |problem: &str| {
            Error::fatal(format!(
                "the record at offset {} of {partition} cannot be applied to document {} in index \
                 {}: {problem}, or set behavior.on.version.conflict=overwrite to apply records in \
                 the order in which they are read",
                origin.offset, action.id, action.index
            ))
        };

        if let Some(offset) = self.offset_in(current, &partition, action.topic_id).await? {
            if offset >= origin.offset {
                return Ok(false);
            }
        } else if let Some(other) = self.later_source(current, origin).await? {
            if self.keeps_later_document {
                return Ok(false);
            }
            return Err(failure(&format!(
                "the document is from {other}, from a record with a later timestamp. Set \
                 behavior.on.version.conflict=ignore to keep such documents"
            )));
        }

        let version = Version(own).above(current).ok_or_else(|| {
            failure("the document has changed its partition or topic too often. Use a new index")
        })?;
        action.version = Some(version.0);
        Ok(true)
    }

    /// Returns the offset of the partition's record that has this version, if it has one.
    async fn offset_in(
        &mut self,
        version: Version,
        partition: &TopicPartition,
        topic_id: Uuid,
    ) -> Result<Option<i64>> {
        let Some(offset) = version.offset_in(topic_id, partition.partition) else {
            return Ok(None);
        };
        if !self.end_offsets.contains_key(partition) {
            let end = self.list_offset(partition, OffsetSpec::Latest).await?;
            self.end_offsets.insert(partition.clone(), end);
        }
        Ok((offset < self.end_offsets[partition]).then_some(offset))
    }

    /// Returns the partition that a version is from, if the connector reads that partition and the
    /// version's record is later than `origin`.
    async fn later_source(
        &mut self,
        version: Version,
        origin: &ConsumerRecord,
    ) -> Result<Option<TopicPartition>> {
        if self.subscribed.is_none() {
            self.subscribed = Some(self.batch.subscribed_partitions().await?);
        }
        let candidates = self
            .subscribed
            .iter()
            .flatten()
            .filter_map(|(partition, id)| {
                Some((version.offset_in(*id, partition.partition)?, partition, *id))
            });
        let Some((_, partition, topic_id)) = candidates.min() else {
            return Ok(None);
        };
        let partition = partition.clone();
        let Some(offset) = self.offset_in(version, &partition, topic_id).await? else {
            return Ok(None);
        };
        if let Some(timestamp_ms) = self.read_timestamp(&partition, offset).await? {
            return Ok((timestamp_ms > origin.timestamp_ms).then_some(partition));
        }
        // The record is gone, so the records before it are the only evidence of its time.
        let after = OffsetSpec::Timestamp(origin.timestamp_ms.saturating_add(1));
        let first_later = self.list_offset(&partition, after).await?;
        Ok((0..=offset).contains(&first_later).then_some(partition))
    }

    /// Returns the timestamp of a record, unless retention or compaction has removed it.
    async fn read_timestamp(&self, partition: &TopicPartition, offset: i64) -> Result<Option<i64>> {
        let config = ConsumerConfig {
            reset: OffsetReset::Earliest,
            allow_auto_create: false,
            // The broker then returns one batch, and holds no request open.
            partition_max_bytes: 1,
            fetch_max_wait: Duration::ZERO,
            ..ConsumerConfig::default()
        };
        let mut consumer = Consumer::new(self.batch.client().clone(), config);
        consumer.assign([(partition.clone(), StartPosition::Offset(offset))]);
        loop {
            let records = consumer.poll_progress(Duration::from_secs(1)).await?;
            if let Some(record) = records.first() {
                return Ok((record.offset == offset).then_some(record.timestamp_ms));
            }
            if consumer.consumed_offsets().get(partition) > Some(&offset) {
                return Ok(None);
            }
        }
    }

    async fn list_offset(&self, partition: &TopicPartition, spec: OffsetSpec) -> Result<i64> {
        let request = [(partition.clone(), spec)];
        let found = self
            .batch
            .client()
            .list_offsets(&request, Isolation::ReadUncommitted)
            .await?
            .remove(partition)
            .ok_or_else(|| Error::retriable(format!("no offset was returned for {partition}")))?;
        Ok(found?.offset)
    }
}
