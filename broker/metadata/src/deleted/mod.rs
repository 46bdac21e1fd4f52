//! Deleted topics that are kept for a while, so that they can be undeleted. See
//! docs/design/undo.md.
//!
//! A *soft deletion* hides a topic from clients and frees its name. The topic is then *kept*: its
//! replicas run on, with its ID, partitions and configs. A kept topic is *removed* when it expires,
//! when it has to give way to live topics (`eviction`), or when a user purges it. Only that deletes
//! its replicas.
//!
//! ```text
//! Index | Change                          | topic("orders") | stored_topic(A)
//! ------|---------------------------------|-----------------|----------------------
//!   20  | TopicCreated "orders", ID A     | A               | live, "orders"
//!   21  | TopicDeleted A, with a Deletion | none            | kept, "orders"
//!   22  | TopicCreated "orders", ID B     | B               | kept, "orders"
//!   23  | TopicUndeleted A as "old"       | B               | live, "old"
//! ```

pub(crate) mod eviction;

use crate::change::{ChangeKind, TopicDeleted};
use crate::decide::check_name_is_free;
use crate::image::decode_uuid;
use crate::{BrokerId, MetadataFault, MetadataImage, MetadataRejection, Topic};
use millrace_common::ports::Index;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use uuid::Uuid;

/// The soft deletion of a kept topic.
#[derive(Clone, PartialEq, Eq, prost::Message, Serialize, Deserialize)]
pub struct Deletion {
    #[prost(string, tag = "1")]
    pub principal: String,
    #[prost(int64, tag = "2")]
    pub deleted_at_ms: i64,
    /// The version of the image before the deletion. It tells two deletions of one topic apart.
    #[prost(uint64, tag = "3")]
    pub version: u64,
    /// The brokers that have not reported their part of `size` yet.
    #[prost(int32, repeated, tag = "4")]
    pub unmeasured_brokers: Vec<BrokerId>,
    /// The sum of the reports so far.
    #[prost(message, optional, tag = "5")]
    pub size: Option<TopicSize>,
    /// A rewind may have lost the topic's undeletion, so only a user may remove it.
    #[prost(bool, tag = "6")]
    pub is_held: bool,
}

/// The size of a topic at its deletion, or one broker's part of that.
#[derive(Clone, Copy, PartialEq, Eq, prost::Message, Serialize, Deserialize)]
pub struct TopicSize {
    /// The bytes of one copy, on disk and in the bucket.
    #[prost(uint64, tag = "1")]
    pub bytes: u64,
    #[prost(bool, tag = "2")]
    pub has_records: bool,
}

/// A request for a soft deletion.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SoftDeletion {
    pub id: Uuid,
    pub principal: String,
    /// Read by the caller, because the state machine has no clock.
    pub now_ms: i64,
}

/// Kept topics, each with its [`Deletion::version`]. A command about them may be delayed until a
/// topic has been undeleted and deleted again, and must then not apply to it.
pub type KeptTopics = BTreeMap<Uuid, u64>;

/// Why kept topics are removed without a user's request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, prost::Enumeration)]
pub enum RemovalCause {
    Expired = 0,
    Empty = 1,
    DiskSpace = 2,
    Limit = 3,
    Drain = 4,
    Transaction = 5,
    Restore = 6,
}

#[derive(Clone, PartialEq, prost::Message)]
pub struct KeptTopicsRemoved {
    #[prost(bytes = "vec", repeated, tag = "1")]
    pub ids: Vec<Vec<u8>>,
    #[prost(enumeration = "RemovalCause", tag = "2")]
    pub cause: i32,
}

#[derive(Clone, PartialEq, prost::Message)]
pub struct TopicUndeleted {
    #[prost(bytes = "vec", tag = "1")]
    pub id: Vec<u8>,
    #[prost(string, tag = "2")]
    pub name: String,
    /// The soft deletion of the topic that had the name.
    #[prost(message, optional, tag = "3")]
    pub replaced: Option<TopicDeleted>,
}

#[derive(Clone, PartialEq, prost::Message)]
pub struct KeptTopicsMeasured {
    #[prost(int32, tag = "1")]
    pub broker: BrokerId,
    #[prost(message, repeated, tag = "2")]
    pub topics: Vec<MeasuredTopic>,
}

#[derive(Clone, PartialEq, prost::Message)]
pub struct MeasuredTopic {
    #[prost(bytes = "vec", tag = "1")]
    pub id: Vec<u8>,
    #[prost(message, required, tag = "2")]
    pub size: TopicSize,
}

impl RemovalCause {
    /// Completes the sentence "the deleted topic was removed, because".
    pub fn reason(self) -> &'static str {
        match self {
            RemovalCause::Expired => "its time was up",
            RemovalCause::Empty => "it had no records",
            RemovalCause::DiskSpace => "a disk was nearly full",
            RemovalCause::Limit => "other topics needed its place within a limit",
            RemovalCause::Drain => "it could not be moved off a broker that is being removed",
            RemovalCause::Transaction => "it was offline, and kept a transaction from ending",
            RemovalCause::Restore => "a restore created it again",
        }
    }
}

impl Deletion {
    /// Returns the size once every broker has reported its part.
    pub fn complete_size(&self) -> Option<TopicSize> {
        self.size.filter(|_| self.unmeasured_brokers.is_empty())
    }
}

impl KeptTopicsRemoved {
    fn new(ids: impl IntoIterator<Item = Uuid>, cause: RemovalCause) -> KeptTopicsRemoved {
        KeptTopicsRemoved {
            ids: ids.into_iter().map(|id| id.as_bytes().to_vec()).collect(),
            cause: cause.into(),
        }
    }
}

impl Topic {
    /// Returns whether the topic is deleted, but can still be undeleted.
    pub fn is_kept(&self) -> bool {
        self.deletion.is_some()
    }

    /// Returns whether the topic is kept, and only a user may remove it.
    pub fn is_held(&self) -> bool {
        let deletion = self.deletion.as_ref();
        deletion.is_some_and(|deletion| deletion.is_held)
    }

    pub fn has_replica_on(&self, broker: BrokerId) -> bool {
        self.partitions
            .iter()
            .any(|partition| partition.replicas.contains(&broker))
    }
}

pub(crate) fn decide_soft_deletion(
    image: &MetadataImage,
    request: SoftDeletion,
) -> Result<TopicDeleted, MetadataRejection> {
    let topic = image
        .topic_by_id(&request.id)
        .ok_or(MetadataRejection::UnknownTopic)?;
    topic.check_deletable()?;

    let replicas = topic
        .partitions
        .iter()
        .flat_map(|partition| &partition.replicas);
    let brokers = BTreeSet::from_iter(replicas.copied());
    let deletion = Deletion {
        principal: request.principal,
        deleted_at_ms: request.now_ms,
        version: image.version.0,
        unmeasured_brokers: Vec::from_iter(brokers),
        size: None,
        is_held: false,
    };

    // A coordinator creates its topic again at once, so an internal topic could never come back.
    Ok(TopicDeleted {
        id: request.id.as_bytes().to_vec(),
        deletion: (!topic.is_internal()).then_some(deletion),
        is_purge: false,
    })
}

pub(crate) fn decide_purge(
    image: &MetadataImage,
    id: Uuid,
    is_kept: bool,
) -> Result<ChangeKind, MetadataRejection> {
    let topic = image
        .stored_topic(&id)
        .filter(|topic| topic.is_kept() == is_kept)
        .ok_or(MetadataRejection::UnknownTopic)?;
    topic.check_deletable()?;

    Ok(ChangeKind::TopicDeleted(TopicDeleted {
        id: id.as_bytes().to_vec(),
        deletion: None,
        is_purge: true,
    }))
}

pub(crate) fn decide_undeletion(
    image: &MetadataImage,
    id: Uuid,
    name: String,
    replaced: Option<SoftDeletion>,
) -> Result<Option<ChangeKind>, MetadataRejection> {
    let topic = image
        .stored_topic(&id)
        .ok_or(MetadataRejection::UnknownTopic)?;
    if !topic.is_kept() {
        // With the same name, this is a retry whose first response was lost.
        return if topic.name == name {
            Ok(None)
        } else {
            Err(MetadataRejection::UnknownTopic)
        };
    }

    let holder = image.topic(&name).map(|holder| holder.id);
    let replaced = match replaced.filter(|replaced| Some(replaced.id) == holder) {
        Some(replaced) => Some(decide_soft_deletion(image, replaced)?),
        None => {
            check_name_is_free(image, &name)?;
            None
        }
    };
    Ok(Some(ChangeKind::TopicUndeleted(TopicUndeleted {
        id: id.as_bytes().to_vec(),
        name,
        replaced,
    })))
}

pub(crate) fn decide_removal(
    image: &MetadataImage,
    mut topics: KeptTopics,
    cause: RemovalCause,
) -> Option<ChangeKind> {
    topics.retain(|id, version| {
        deletion_of(image, id)
            .is_some_and(|deletion| deletion.version == *version && !deletion.is_held)
    });
    let removed = KeptTopicsRemoved::new(topics.into_keys(), cause);
    (!removed.ids.is_empty()).then_some(ChangeKind::KeptTopicsRemoved(removed))
}

pub(crate) fn decide_measurement(
    image: &MetadataImage,
    broker: BrokerId,
    sizes: BTreeMap<Uuid, (u64, TopicSize)>,
) -> Option<ChangeKind> {
    let mut topics = Vec::new();
    for (id, (version, size)) in sizes {
        let is_awaited = deletion_of(image, &id).is_some_and(|deletion| {
            deletion.version == version && deletion.unmeasured_brokers.contains(&broker)
        });
        if is_awaited {
            let id = id.as_bytes().to_vec();
            topics.push(MeasuredTopic { id, size });
        }
    }
    (!topics.is_empty()).then_some(ChangeKind::KeptTopicsMeasured(KeptTopicsMeasured {
        broker,
        topics,
    }))
}

fn deletion_of<'a>(image: &'a MetadataImage, id: &Uuid) -> Option<&'a Deletion> {
    image.stored_topic(id)?.deletion.as_deref()
}

impl MetadataImage {
    pub(crate) fn delete_topic(
        &mut self,
        index: Index,
        record: &TopicDeleted,
        tenant: Option<&str>,
    ) -> Result<(), MetadataFault> {
        let id = decode_uuid(&record.id)?;
        if let Some(deletion) = &record.deletion {
            let deletion = Arc::new(deletion.clone());
            self.change_topic(index, &id, |topic| topic.deletion = Some(deletion));
        } else if let Some(topic) = self.topics.remove(index, &id, &mut self.usage) {
            self.note_remote_deletion(index, &topic, tenant, record.is_purge);
        }
        Ok(())
    }

    pub(crate) fn undelete_topic(
        &mut self,
        index: Index,
        record: &TopicUndeleted,
    ) -> Result<(), MetadataFault> {
        if let Some(replaced) = &record.replaced {
            self.delete_topic(index, replaced, None)?;
        }
        self.change_topic(index, &decode_uuid(&record.id)?, |topic| {
            topic.deletion = None;
            topic.name.clone_from(&record.name);
        });
        Ok(())
    }

    pub(crate) fn remove_kept_topics(
        &mut self,
        index: Index,
        record: &KeptTopicsRemoved,
    ) -> Result<(), MetadataFault> {
        for id in &record.ids {
            self.remove_kept_topic(index, &decode_uuid(id)?);
        }
        Ok(())
    }

    fn remove_kept_topic(&mut self, index: Index, id: &Uuid) {
        if let Some(topic) = self.topics.remove(index, id, &mut self.usage) {
            self.note_remote_deletion(index, &topic, None, false);
        }
    }

    pub(crate) fn measure_kept_topics(
        &mut self,
        index: Index,
        record: &KeptTopicsMeasured,
    ) -> Result<(), MetadataFault> {
        for measured in &record.topics {
            self.change_deletion(index, &decode_uuid(&measured.id)?, |deletion| {
                deletion
                    .unmeasured_brokers
                    .retain(|id| *id != record.broker);
                let total = deletion.size.get_or_insert_default();
                total.bytes = total.bytes.saturating_add(measured.size.bytes);
                total.has_records |= measured.size.has_records;
            });
        }
        Ok(())
    }

    /// The lost changes may have undeleted a kept topic, which has taken new records since. Its
    /// deletion is therefore no evidence any more. Without records, nothing is worth keeping.
    pub(crate) fn rewind_kept_topics(&mut self, keeps_records: bool) {
        for id in Vec::from_iter(self.topics.kept().map(|(topic, _)| topic.id)) {
            if keeps_records {
                self.change_deletion(self.version, &id, |deletion| deletion.is_held = true);
            } else {
                self.topics.remove(self.version, &id, &mut self.usage);
            }
        }
    }

    fn change_deletion(&mut self, index: Index, id: &Uuid, change: impl FnOnce(&mut Deletion)) {
        self.change_topic(index, id, |topic| {
            if let Some(deletion) = &mut topic.deletion {
                change(Arc::make_mut(deletion));
            }
        });
    }
}
