//! The offsets that a connector stores in a table, and the checks before it continues from them.
//! This module does no I/O.
//!
//! The offsets are in a table property, because snapshots expire. A rollback, however, restores an
//! earlier snapshot and leaves the properties as they are. The property therefore also has the
//! sequence number of the snapshot that was committed with it, which must be in the history of the
//! branch `main`.

use super::snapshot::history;
use crate::error::{Error, Result};
use crate::sink::staged::{TopicOffsets, TopicPartitions};
use iceberg::spec::TableMetadata;
use millrace_client::uuid;
use serde::{Deserialize, Serialize};

const FORMAT_VERSION: u32 = 1;

/// The value of a connector's table property.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct Progress {
    version: u32,
    pub topic: String,
    topic_id: String,
    pub sequence_number: i64,
    pub offsets: TopicOffsets,
}

/// A reason why stored offsets do not describe the rows of their table.
#[derive(Debug, PartialEq)]
pub enum Mismatch<'a> {
    /// The names of two topics map to the same table.
    OtherTopic(&'a str),
    OtherTopicId,
    RolledBack,
}

impl Mismatch<'_> {
    pub fn describe(&self, table: &str) -> String {
        let remedy = "Stop the connector and set the offsets of all its partitions";
        match self {
            Mismatch::OtherTopic(topic) => format!(
                "table {table} already holds topic {topic}; use a connector with another \
                 iceberg.namespace for one of the two topics"
            ),
            Mismatch::OtherTopicId => format!(
                "the topic has another ID than when table {table} was written. {remedy}: to 0 for \
                 a recreated topic, or to their current values for a mirrored or restored topic"
            ),
            Mismatch::RolledBack => format!(
                "table {table} has been rolled back, and lacks rows before its offsets. {remedy}: \
                 to one more than their highest _kafka_offset to write those rows again"
            ),
        }
    }
}

impl Progress {
    pub fn new(topic: &TopicPartitions, sequence_number: i64, offsets: TopicOffsets) -> Progress {
        Progress {
            version: FORMAT_VERSION,
            topic: topic.name.to_string(),
            topic_id: uuid::to_text(topic.id),
            sequence_number,
            offsets,
        }
    }

    pub fn property(connector: &str) -> String {
        format!("millrace.offsets.{connector}")
    }

    pub fn read(metadata: &TableMetadata, connector: &str) -> Result<Option<Progress>> {
        let property = Progress::property(connector);
        let Some(json) = metadata.properties().get(&property) else {
            return Ok(None);
        };
        match serde_json::from_str::<Progress>(json) {
            Ok(progress) if progress.version == FORMAT_VERSION => Ok(Some(progress)),
            _ => Err(Error::fatal(format!(
                "the table property {property} does not have version {FORMAT_VERSION} of the \
                 sink's format; it has been edited, or written by a newer release"
            ))),
        }
    }

    pub fn find_mismatch(
        &self,
        metadata: &TableMetadata,
        topic: &TopicPartitions,
    ) -> Option<Mismatch<'_>> {
        if self.topic != *topic.name {
            Some(Mismatch::OtherTopic(&self.topic))
        } else if self.topic_id != uuid::to_text(topic.id) {
            Some(Mismatch::OtherTopicId)
        } else {
            self.is_rolled_back(metadata)
                .then_some(Mismatch::RolledBack)
        }
    }

    /// Follows the history of `main` back to the stored sequence number. If the history has expired
    /// before that point, nothing shows a rollback.
    fn is_rolled_back(&self, metadata: &TableMetadata) -> bool {
        let Some(current_id) = metadata.current_snapshot_id() else {
            return true;
        };

        let mut has_parent = false;
        for snapshot in history(metadata, current_id) {
            if snapshot.sequence_number() <= self.sequence_number {
                return snapshot.sequence_number() < self.sequence_number;
            }
            has_parent = snapshot.parent_snapshot_id().is_some();
        }

        // Replacing a table's content starts a new history. PyIceberg, however, also removes the
        // link to a parent that it expires.
        let mut numbers = metadata
            .snapshots()
            .map(|snapshot| snapshot.sequence_number());
        !has_parent && numbers.any(|number| number == self.sequence_number)
    }
}
