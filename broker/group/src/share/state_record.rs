//! Stores a group's tracked topics in Kafka's record ShareGroupStatePartitionMetadata.
//!
//! `InitializedTopics` lists every tracked topic with its ready partitions. Kafka's other two lists
//! cannot hold a state epoch or an offset, so they stay empty and tagged fields take their place.

use super::partitions::TrackedTopic;
use super::{ShareGroup, StateAction, StateChange};
use crate::consumer::record::{name, text};
use bytes::{Buf, BufMut, Bytes, BytesMut};
use millrace_wire::group_records::share_group_state_partition_metadata_value::TopicPartitionsInfo;
use millrace_wire::group_records::{
    GroupRecord, SHARE_STATE_TAG, ShareGroupStatePartitionMetadataKey,
    ShareGroupStatePartitionMetadataValue,
};
use millrace_wire::owner_tag;
use std::collections::BTreeMap;

const INITIALIZE: u8 = 0;
const RESET: u8 = 1;
const DELETE: u8 = 2;

impl ShareGroup {
    pub(super) fn state_key(&self) -> ShareGroupStatePartitionMetadataKey {
        ShareGroupStatePartitionMetadataKey::default().with_group_id(text(&self.id))
    }

    pub(super) fn state_record(&self) -> GroupRecord {
        let mut field = BytesMut::new();
        field.put_i64(self.state_epoch);
        field.put_u8(self.is_deleting.into());
        let mut value = ShareGroupStatePartitionMetadataValue::default()
            .with_unknown_tagged_field(SHARE_STATE_TAG, field.freeze());

        for (id, topic) in &self.topics {
            let mut field = BytesMut::new();
            field.put_i32(topic.initial_partitions);
            for (&index, &change) in &topic.pending {
                write_change(&mut field, index, change);
            }
            let mut entry = TopicPartitionsInfo::default()
                .with_topic_id(*id)
                .with_topic_name(text(&topic.name))
                .with_partitions(topic.ready.iter().copied().collect())
                .with_unknown_tagged_field(SHARE_STATE_TAG, field.freeze());
            owner_tag::write(&mut entry.unknown_tagged_fields, &topic.owner);
            value.initialized_topics.push(entry);
        }
        GroupRecord::ShareGroupStatePartitionMetadata(self.state_key(), Some(value))
    }

    pub(super) fn replay_state(&mut self, value: &ShareGroupStatePartitionMetadataValue) {
        let mut field = state_field(&value.unknown_tagged_fields);
        self.state_epoch = field.try_get_i64().unwrap_or(0);
        self.is_deleting = field.try_get_u8().is_ok_and(|flag| flag != 0);

        self.topics.clear();
        for entry in &value.initialized_topics {
            let mut field = state_field(&entry.unknown_tagged_fields);
            let initial_partitions = field.try_get_i32().unwrap_or(i32::MAX);
            let topic = TrackedTopic {
                name: name(&entry.topic_name),
                owner: owner_tag::read(&entry.unknown_tagged_fields),
                initial_partitions,
                ready: entry.partitions.iter().copied().collect(),
                pending: std::iter::from_fn(|| read_change(&mut field)).collect(),
            };
            self.topics.insert(entry.topic_id, topic);
        }
    }
}

fn state_field(fields: &BTreeMap<i32, Bytes>) -> Bytes {
    fields.get(&SHARE_STATE_TAG).cloned().unwrap_or_default()
}

fn write_change(field: &mut BytesMut, index: i32, change: StateChange) {
    let (kind, start_offset) = match change.action {
        StateAction::Initialize(start_offset) => (INITIALIZE, start_offset),
        StateAction::Reset(start_offset) => (RESET, start_offset),
        StateAction::Delete => (DELETE, None),
    };
    field.put_i32(index);
    field.put_i64(change.epoch);
    field.put_i64(start_offset.unwrap_or(-1));
    field.put_u8(kind);
}

/// Reads a partition's index and pending change. Returns `None` at the end of the field.
fn read_change(field: &mut Bytes) -> Option<(i32, StateChange)> {
    let index = field.try_get_i32().ok()?;
    let epoch = field.try_get_i64().ok()?;
    let offset = field.try_get_i64().ok()?;
    let start_offset = (offset >= 0).then_some(offset);
    let action = match field.try_get_u8().ok()? {
        INITIALIZE => StateAction::Initialize(start_offset),
        RESET => StateAction::Reset(start_offset),
        DELETE => StateAction::Delete,
        _ => return None,
    };
    Some((index, StateChange { epoch, action }))
}
