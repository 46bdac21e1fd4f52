//! Converts a share group to and from Kafka's `__consumer_offsets` records.

use super::{FIRST_EPOCH, ShareGroup, ShareMember};
use crate::Name;
use crate::classic::ClientInfo;
use crate::consumer::record::{name, text};
use millrace_wire::group_records::share_group_current_member_assignment_value::TopicPartitions;
use millrace_wire::group_records::share_group_target_assignment_member_value::TopicPartition;
use millrace_wire::group_records::{
    GroupRecord, ShareGroupCurrentMemberAssignmentKey, ShareGroupCurrentMemberAssignmentValue,
    ShareGroupMemberMetadataKey, ShareGroupMemberMetadataValue, ShareGroupMetadataKey,
    ShareGroupMetadataValue, ShareGroupTargetAssignmentMemberKey,
    ShareGroupTargetAssignmentMemberValue, ShareGroupTargetAssignmentMetadataKey,
    ShareGroupTargetAssignmentMetadataValue,
};
use millrace_wire::owner_tag;

impl ShareMember {
    pub(super) fn record(&self, group: &str, id: &str) -> GroupRecord {
        let mut value = ShareGroupMemberMetadataValue::default()
            .with_rack_id(self.rack_id.as_deref().map(text))
            .with_client_id(text(&self.client.id))
            .with_client_host(text(&self.client.host))
            .with_subscribed_topic_names(self.topics.iter().map(|topic| text(topic)).collect());
        owner_tag::write(&mut value.unknown_tagged_fields, &self.client.owner);
        GroupRecord::ShareGroupMemberMetadata(member_key(group, id), Some(value))
    }

    pub(super) fn target_record(&self, group: &str, id: &str) -> GroupRecord {
        let mut value = ShareGroupTargetAssignmentMemberValue::default();
        for (topic, indexes) in &self.target {
            let entry = TopicPartition::default()
                .with_topic_id(*topic)
                .with_partitions(indexes.iter().copied().collect());
            value.topic_partitions.push(entry);
        }
        GroupRecord::ShareGroupTargetAssignmentMember(target_key(group, id), Some(value))
    }

    pub(super) fn assignment_record(&self, group: &str, id: &str) -> GroupRecord {
        let mut value = ShareGroupCurrentMemberAssignmentValue::default()
            .with_member_epoch(self.epoch)
            .with_previous_member_epoch(self.previous_epoch);
        for (topic, indexes) in &self.assigned {
            let entry = TopicPartitions::default()
                .with_topic_id(*topic)
                .with_partitions(indexes.iter().copied().collect());
            value.assigned_partitions.push(entry);
        }
        GroupRecord::ShareGroupCurrentMemberAssignment(assignment_key(group, id), Some(value))
    }
}

impl ShareGroup {
    pub(crate) fn record(&self) -> GroupRecord {
        let mut value = ShareGroupMetadataValue::default().with_epoch(self.epoch);
        owner_tag::write(&mut value.unknown_tagged_fields, &self.owner);
        GroupRecord::ShareGroupMetadata(group_key(&self.id), Some(value))
    }

    pub(super) fn assignment_epoch_record(&self) -> GroupRecord {
        let value = ShareGroupTargetAssignmentMetadataValue::default()
            .with_assignment_epoch(self.assignment_epoch);
        GroupRecord::ShareGroupTargetAssignmentMetadata(assignment_epoch_key(&self.id), Some(value))
    }

    pub(super) fn member_tombstones(&self, id: &str) -> [GroupRecord; 3] {
        [
            GroupRecord::ShareGroupCurrentMemberAssignment(assignment_key(&self.id, id), None),
            GroupRecord::ShareGroupTargetAssignmentMember(target_key(&self.id, id), None),
            GroupRecord::ShareGroupMemberMetadata(member_key(&self.id, id), None),
        ]
    }

    /// Returns the tombstones that delete a group without members from the log.
    pub(crate) fn tombstones(&self) -> Vec<GroupRecord> {
        vec![
            GroupRecord::ShareGroupTargetAssignmentMetadata(assignment_epoch_key(&self.id), None),
            GroupRecord::ShareGroupStatePartitionMetadata(self.state_key(), None),
            GroupRecord::ShareGroupMetadata(group_key(&self.id), None),
        ]
    }

    /// Returns the group ID of a share group's record, and whether the record has a value.
    pub(crate) fn identify(record: &GroupRecord) -> Option<(Name, bool)> {
        let (id, has_value) = match record {
            GroupRecord::ShareGroupMetadata(key, value) => (&key.group_id, value.is_some()),
            GroupRecord::ShareGroupMemberMetadata(key, value) => (&key.group_id, value.is_some()),
            GroupRecord::ShareGroupTargetAssignmentMetadata(key, value) => {
                (&key.group_id, value.is_some())
            }
            GroupRecord::ShareGroupTargetAssignmentMember(key, value) => {
                (&key.group_id, value.is_some())
            }
            GroupRecord::ShareGroupCurrentMemberAssignment(key, value) => {
                (&key.group_id, value.is_some())
            }
            GroupRecord::ShareGroupStatePartitionMetadata(key, value) => {
                (&key.group_id, value.is_some())
            }
            _ => return None,
        };
        Some((name(id), has_value))
    }

    /// Applies one of this group's records, and returns false if it deletes the group.
    ///
    /// After compaction, any record of a member or group can be the first, and any tombstone can be
    /// missing because its key was written again.
    pub(crate) fn replay(&mut self, record: &GroupRecord) -> bool {
        match record {
            GroupRecord::ShareGroupMetadata(_, None) => return false,
            GroupRecord::ShareGroupMetadata(_, Some(value)) => {
                self.epoch = value.epoch;
                self.owner = owner_tag::read(&value.unknown_tagged_fields);
            }
            GroupRecord::ShareGroupTargetAssignmentMetadata(_, value) => {
                let value = value.as_ref();
                self.assignment_epoch = value.map_or(FIRST_EPOCH, |value| value.assignment_epoch);
            }
            GroupRecord::ShareGroupStatePartitionMetadata(_, Some(value)) => {
                self.replay_state(value)
            }
            GroupRecord::ShareGroupMemberMetadata(key, None) => {
                self.members.remove(&*key.member_id);
            }
            GroupRecord::ShareGroupMemberMetadata(key, Some(value)) => {
                let member = self.members.entry(name(&key.member_id)).or_default();
                member.client = ClientInfo {
                    id: name(&value.client_id),
                    host: name(&value.client_host),
                    owner: owner_tag::read(&value.unknown_tagged_fields),
                };
                member.rack_id = value.rack_id.as_ref().map(name);
                member.topics = value.subscribed_topic_names.iter().map(name).collect();
            }
            GroupRecord::ShareGroupTargetAssignmentMember(key, Some(value)) => {
                let member = self.members.entry(name(&key.member_id)).or_default();
                member.target = value
                    .topic_partitions
                    .iter()
                    .map(|topic| (topic.topic_id, topic.partitions.iter().copied().collect()))
                    .collect();
            }
            GroupRecord::ShareGroupCurrentMemberAssignment(key, Some(value)) => {
                let member = self.members.entry(name(&key.member_id)).or_default();
                member.epoch = value.member_epoch;
                member.previous_epoch = value.previous_member_epoch;
                member.assigned = value
                    .assigned_partitions
                    .iter()
                    .map(|topic| (topic.topic_id, topic.partitions.iter().copied().collect()))
                    .collect();
            }
            // The other tombstones are written only together with that of their member or group.
            _ => {}
        }
        true
    }
}

fn group_key(group: &str) -> ShareGroupMetadataKey {
    ShareGroupMetadataKey::default().with_group_id(text(group))
}

fn assignment_epoch_key(group: &str) -> ShareGroupTargetAssignmentMetadataKey {
    ShareGroupTargetAssignmentMetadataKey::default().with_group_id(text(group))
}

fn member_key(group: &str, member: &str) -> ShareGroupMemberMetadataKey {
    ShareGroupMemberMetadataKey::default()
        .with_group_id(text(group))
        .with_member_id(text(member))
}

fn target_key(group: &str, member: &str) -> ShareGroupTargetAssignmentMemberKey {
    ShareGroupTargetAssignmentMemberKey::default()
        .with_group_id(text(group))
        .with_member_id(text(member))
}

fn assignment_key(group: &str, member: &str) -> ShareGroupCurrentMemberAssignmentKey {
    ShareGroupCurrentMemberAssignmentKey::default()
        .with_group_id(text(group))
        .with_member_id(text(member))
}
