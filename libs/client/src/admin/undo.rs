//! Millrace's requests that undo mistakes: deleted topics that are kept, and the offsets that a group
//! had before a reset or a deletion.

use super::CommittedOffset;
use crate::client::Client;
use crate::wire::messages::describe_saved_offsets_response::OffsetSave as SaveEntry;
use crate::wire::messages::list_deleted_topics_response::DeletedTopic as TopicEntry;
use crate::wire::messages::{
    DescribeSavedOffsetsRequest, ListDeletedTopicsRequest, PurgeTopicRequest, StrBytes,
    UndeleteTopicRequest, Uuid,
};
use crate::{Error, TopicPartition};
use std::collections::BTreeMap;
use std::time::Duration;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeletedTopics {
    /// How long the cluster keeps a deleted topic. Zero means that it keeps none.
    pub retention: Duration,
    /// The latest deletion comes first.
    pub topics: Vec<DeletedTopic>,
}

/// A deleted topic that can still be undeleted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeletedTopic {
    pub name: String,
    pub id: Uuid,
    pub partitions: i32,
    /// The size of one copy at the deletion, once all of its brokers have reported.
    pub size_bytes: Option<u64>,
    pub deleted_by: String,
    pub deleted_at_ms: i64,
    /// `None` if the topic stays until it is purged, as after a recovery of the metadata.
    pub kept_until_ms: Option<i64>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SaveCause {
    Reset,
    OffsetsDeleted,
    GroupDeleted,
    /// The save holds the offsets that came back with a topic while the group had members.
    TopicUndeleted,
}

/// The offsets that one change of a group has replaced or deleted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OffsetSave {
    pub id: i64,
    pub cause: SaveCause,
    pub principal: String,
    pub saved_at_ms: i64,
    /// The offsets are then the start offsets of a share group.
    pub is_share_group: bool,
    /// `None` where the group had no offset. Deleted and hidden topics are left out.
    pub offsets: BTreeMap<TopicPartition, Option<CommittedOffset>>,
    /// The number of partitions that `offsets` lacks, because their topic is deleted but kept, or
    /// because their leader did not report a share group's start offset.
    pub omitted_partitions: u32,
}

impl Client {
    pub async fn list_deleted_topics(&self) -> Result<DeletedTopics, Error> {
        let request = ListDeletedTopicsRequest::default();
        let response = self
            .send_extension("listDeletedTopics", &request, |response| {
                Error::check(response.error_code, None)
            })
            .await?;
        Ok(DeletedTopics {
            retention: Duration::from_millis(response.retention_ms.try_into().unwrap_or(0)),
            topics: response.topics.iter().map(deleted_topic).collect(),
        })
    }

    /// Brings a deleted topic back as `name`. If the topic with the ID `replaced` has that name, it
    /// is deleted in the same step, and is then kept like any other.
    pub async fn undelete_topic(
        &self,
        id: Uuid,
        name: &str,
        replaced: Option<Uuid>,
    ) -> Result<(), Error> {
        let request = UndeleteTopicRequest::default()
            .with_topic_id(id)
            .with_name(StrBytes::from_string(name.to_owned()))
            .with_replaced_topic_id(replaced.unwrap_or_default());
        self.send_extension("undeleteTopic", &request, |response| {
            Error::check(response.error_code, response.error_message.as_deref())
        })
        .await
        .map(drop)
    }

    /// Removes a topic for good. `is_deleted` says whether it is a deleted or a live one.
    pub async fn purge_topic(&self, id: Uuid, is_deleted: bool) -> Result<(), Error> {
        let request = PurgeTopicRequest::default()
            .with_topic_id(id)
            .with_is_deleted(is_deleted);
        self.send_extension("purgeTopic", &request, |response| {
            Error::check(response.error_code, response.error_message.as_deref())
        })
        .await
        .map(drop)
    }

    /// Returns a group's saves, newest first. The group need not exist any more.
    pub async fn describe_saved_offsets(&self, group: &str) -> Result<Vec<OffsetSave>, Error> {
        self.require_millrace().await?;

        let request = &DescribeSavedOffsetsRequest::default()
            .with_group_id(StrBytes::from_string(group.to_owned()));
        self.with_coordinator("describeSavedOffsets", group, |connection, _| async move {
            let response = connection.send_version(0, request).await?;
            Error::check(response.error_code, None)?;
            Ok(response.saves.iter().map(offset_save).collect())
        })
        .await
    }
}

fn deleted_topic(entry: &TopicEntry) -> DeletedTopic {
    DeletedTopic {
        name: entry.name.to_string(),
        id: entry.topic_id,
        partitions: entry.partitions,
        size_bytes: entry.size_bytes.try_into().ok(),
        deleted_by: entry.deleted_by.to_string(),
        deleted_at_ms: entry.deleted_at_ms,
        kept_until_ms: Some(entry.kept_until_ms).filter(|ms| *ms >= 0),
    }
}

fn offset_save(entry: &SaveEntry) -> OffsetSave {
    let offsets = entry.offsets.iter().map(|saved| {
        let committed = CommittedOffset {
            offset: saved.offset,
            leader_epoch: Some(saved.leader_epoch).filter(|epoch| *epoch >= 0),
            metadata: saved.metadata.to_string(),
        };
        let partition = TopicPartition::new(saved.topic.as_str(), saved.partition);
        (partition, (saved.offset >= 0).then_some(committed))
    });
    let cause = match entry.cause {
        1 => SaveCause::OffsetsDeleted,
        2 => SaveCause::GroupDeleted,
        4 => SaveCause::TopicUndeleted,
        _ => SaveCause::Reset,
    };
    OffsetSave {
        id: entry.save_id,
        cause,
        principal: entry.principal.to_string(),
        saved_at_ms: entry.saved_at_ms,
        is_share_group: entry.is_share_group,
        offsets: offsets.collect(),
        omitted_partitions: entry.omitted_partitions.unsigned_abs(),
    }
}
