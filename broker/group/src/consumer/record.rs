//! Converts a consumer group to and from Kafka's `__consumer_offsets` records.

use super::group::ConsumerGroup;
use super::pattern::ResolvedPattern;
use super::{PartitionEpochs, Partitions};
use crate::Name;
use crate::classic::ClientInfo;
use crate::membership::{ClassicMetadata, CurrentAssignment, Member, MemberMetadata, MemberState};
use millrace_wire::group_records::consumer_group_current_member_assignment_value::TopicPartitions;
use millrace_wire::group_records::consumer_group_member_metadata_value::{
    ClassicMemberMetadata, ClassicProtocol,
};
use millrace_wire::group_records::consumer_group_target_assignment_member_value::TopicPartition;
use millrace_wire::group_records::{
    ConsumerGroupCurrentMemberAssignmentKey, ConsumerGroupCurrentMemberAssignmentValue,
    ConsumerGroupMemberMetadataKey, ConsumerGroupMemberMetadataValue, ConsumerGroupMetadataKey,
    ConsumerGroupMetadataValue, ConsumerGroupRegularExpressionKey,
    ConsumerGroupRegularExpressionValue, ConsumerGroupTargetAssignmentMemberKey,
    ConsumerGroupTargetAssignmentMemberValue, ConsumerGroupTargetAssignmentMetadataKey,
    ConsumerGroupTargetAssignmentMetadataValue, GroupRecord,
};
use millrace_wire::messages::StrBytes;
use millrace_wire::owner_tag;

pub(crate) fn text(name: &str) -> StrBytes {
    StrBytes::from_string(name.to_owned())
}

pub(crate) fn name(text: &StrBytes) -> Name {
    Name::from(&**text)
}

impl Member {
    pub(super) fn record(&self, group: &str) -> GroupRecord {
        let said = &self.metadata;
        let optional = |name: &Option<Name>| name.as_deref().map(text);
        let classic = said.classic.as_ref().map(|classic| {
            let protocols = classic.protocols.iter().map(|(name, metadata)| {
                ClassicProtocol::default()
                    .with_name(text(name))
                    .with_metadata(metadata.clone())
            });
            ClassicMemberMetadata::default()
                .with_session_timeout_ms(classic.session_timeout_ms)
                .with_supported_protocols(protocols.collect())
        });
        let mut value = ConsumerGroupMemberMetadataValue::default()
            .with_instance_id(optional(&said.instance_id))
            .with_rack_id(optional(&said.rack_id))
            .with_client_id(text(&said.client.id))
            .with_client_host(text(&said.client.host))
            .with_subscribed_topic_names(said.topics.iter().map(|name| text(name)).collect())
            .with_subscribed_topic_regex(optional(&said.pattern))
            .with_rebalance_timeout_ms(said.rebalance_timeout_ms)
            .with_server_assignor(optional(&said.assignor))
            .with_classic_member_metadata(classic);
        owner_tag::write(&mut value.unknown_tagged_fields, &said.client.owner);
        GroupRecord::ConsumerGroupMemberMetadata(member_key(group, &self.id), Some(value))
    }
}

fn member_key(group: &str, member: &str) -> ConsumerGroupMemberMetadataKey {
    ConsumerGroupMemberMetadataKey::default()
        .with_group_id(text(group))
        .with_member_id(text(member))
}

fn current_assignment_key(group: &str, member: &str) -> ConsumerGroupCurrentMemberAssignmentKey {
    ConsumerGroupCurrentMemberAssignmentKey::default()
        .with_group_id(text(group))
        .with_member_id(text(member))
}

fn target_key(group: &str, member: &str) -> ConsumerGroupTargetAssignmentMemberKey {
    ConsumerGroupTargetAssignmentMemberKey::default()
        .with_group_id(text(group))
        .with_member_id(text(member))
}

fn pattern_key(group: &str, pattern: &str) -> ConsumerGroupRegularExpressionKey {
    ConsumerGroupRegularExpressionKey::default()
        .with_group_id(text(group))
        .with_regular_expression(text(pattern))
}

fn encode_partitions(epochs: &PartitionEpochs) -> Vec<TopicPartitions> {
    epochs
        .iter()
        .map(|(topic, partitions)| {
            TopicPartitions::default()
                .with_topic_id(*topic)
                .with_partitions(partitions.keys().copied().collect())
                .with_assignment_epochs(Some(partitions.values().copied().collect()))
        })
        .collect()
}

/// Decodes partitions and their assignment epochs. Older records have no such epochs, so the member
/// epoch is used instead.
fn decode_partitions(topics: &[TopicPartitions], member_epoch: i32) -> PartitionEpochs {
    let topics = topics.iter().map(|topic| {
        let epochs = topic.assignment_epochs.as_deref().unwrap_or_default();
        let partitions = topic
            .partitions
            .iter()
            .enumerate()
            .map(|(index, partition)| {
                (
                    *partition,
                    epochs.get(index).copied().unwrap_or(member_epoch),
                )
            });
        (topic.topic_id, partitions.collect())
    });
    topics.collect()
}

impl ConsumerGroup {
    pub(super) fn record(&self) -> GroupRecord {
        let mut value = ConsumerGroupMetadataValue::default()
            .with_epoch(self.epoch)
            .with_metadata_hash(self.metadata_hash);
        owner_tag::write(&mut value.unknown_tagged_fields, &self.owner);
        GroupRecord::ConsumerGroupMetadata(group_key(&self.id), Some(value))
    }

    pub(super) fn target_epoch_record(&self) -> GroupRecord {
        let key = ConsumerGroupTargetAssignmentMetadataKey::default().with_group_id(text(&self.id));
        let value = ConsumerGroupTargetAssignmentMetadataValue::default()
            .with_assignment_epoch(self.target.epoch)
            .with_assignment_timestamp(self.target.computed_at_ms);
        GroupRecord::ConsumerGroupTargetAssignmentMetadata(key, Some(value))
    }

    pub(super) fn target_record(&self, member: &str, target: &Partitions) -> GroupRecord {
        let topics = target.iter().map(|(topic, partitions)| {
            TopicPartition::default()
                .with_topic_id(*topic)
                .with_partitions(partitions.iter().copied().collect())
        });
        let value = ConsumerGroupTargetAssignmentMemberValue::default()
            .with_topic_partitions(topics.collect());
        GroupRecord::ConsumerGroupTargetAssignmentMember(target_key(&self.id, member), Some(value))
    }

    pub(super) fn current_assignment_record(
        &self,
        member: &str,
        current: &CurrentAssignment,
    ) -> GroupRecord {
        let value = ConsumerGroupCurrentMemberAssignmentValue::default()
            .with_member_epoch(current.epoch)
            .with_previous_member_epoch(current.previous_epoch)
            .with_state(current.state.code())
            .with_assigned_partitions(encode_partitions(&current.assigned))
            .with_partitions_pending_revocation(encode_partitions(&current.revoking));
        let key = current_assignment_key(&self.id, member);
        GroupRecord::ConsumerGroupCurrentMemberAssignment(key, Some(value))
    }

    pub(super) fn pattern_record(&self, pattern: &str, matches: &ResolvedPattern) -> GroupRecord {
        // No catalog has version 0, so an unfinished scan starts again after a replay.
        let version = matches.resume_at.as_ref().map_or(matches.version, |_| 0);
        let value = ConsumerGroupRegularExpressionValue::default()
            .with_topics(matches.topics.iter().map(|name| text(name)).collect())
            .with_version(i64::try_from(version).unwrap_or(i64::MAX))
            .with_timestamp(matches.resolved_at_ms);
        GroupRecord::ConsumerGroupRegularExpression(pattern_key(&self.id, pattern), Some(value))
    }

    pub(super) fn member_tombstone(&self, member: &str) -> GroupRecord {
        GroupRecord::ConsumerGroupMemberMetadata(member_key(&self.id, member), None)
    }

    pub(super) fn current_assignment_tombstone(&self, member: &str) -> GroupRecord {
        GroupRecord::ConsumerGroupCurrentMemberAssignment(
            current_assignment_key(&self.id, member),
            None,
        )
    }

    pub(super) fn target_tombstone(&self, member: &str) -> GroupRecord {
        GroupRecord::ConsumerGroupTargetAssignmentMember(target_key(&self.id, member), None)
    }

    pub(super) fn pattern_tombstone(&self, pattern: &str) -> GroupRecord {
        GroupRecord::ConsumerGroupRegularExpression(pattern_key(&self.id, pattern), None)
    }

    /// Returns the tombstones that delete the group and all its members from the log.
    pub fn tombstones(&self) -> Vec<GroupRecord> {
        let mut records = Vec::new();
        for member in self.members.keys() {
            records.push(self.current_assignment_tombstone(member));
        }
        for member in self.target.members.keys() {
            records.push(self.target_tombstone(member));
        }
        let key = ConsumerGroupTargetAssignmentMetadataKey::default().with_group_id(text(&self.id));
        records.push(GroupRecord::ConsumerGroupTargetAssignmentMetadata(
            key, None,
        ));
        for member in self.members.keys() {
            records.push(self.member_tombstone(member));
        }
        for pattern in self.protocol.patterns.keys() {
            records.push(self.pattern_tombstone(pattern));
        }
        records.push(GroupRecord::ConsumerGroupMetadata(
            group_key(&self.id),
            None,
        ));
        records
    }

    /// Returns the ID of the group that a record belongs to, or `None` if it is not a consumer
    /// group record.
    pub fn group_id_of(record: &GroupRecord) -> Option<&str> {
        Some(match record {
            GroupRecord::ConsumerGroupMetadata(key, _) => &key.group_id,
            GroupRecord::ConsumerGroupMemberMetadata(key, _) => &key.group_id,
            GroupRecord::ConsumerGroupTargetAssignmentMetadata(key, _) => &key.group_id,
            GroupRecord::ConsumerGroupTargetAssignmentMember(key, _) => &key.group_id,
            GroupRecord::ConsumerGroupCurrentMemberAssignment(key, _) => &key.group_id,
            GroupRecord::ConsumerGroupRegularExpression(key, _) => &key.group_id,
            _ => return None,
        })
    }

    /// Returns true if the record is a consumer group tombstone.
    pub fn is_tombstone(record: &GroupRecord) -> bool {
        matches!(
            record,
            GroupRecord::ConsumerGroupMetadata(_, None)
                | GroupRecord::ConsumerGroupMemberMetadata(_, None)
                | GroupRecord::ConsumerGroupTargetAssignmentMetadata(_, None)
                | GroupRecord::ConsumerGroupTargetAssignmentMember(_, None)
                | GroupRecord::ConsumerGroupCurrentMemberAssignment(_, None)
                | GroupRecord::ConsumerGroupRegularExpression(_, None)
        )
    }

    /// Applies one of this group's records, and returns false if it deletes the group.
    ///
    /// Compaction keeps only the latest record for each key, so keys may appear in a different
    /// order than they were first written.
    pub fn replay(&mut self, record: &GroupRecord) -> bool {
        match record {
            GroupRecord::ConsumerGroupMetadata(_, Some(value)) => {
                self.epoch = value.epoch;
                self.owner = owner_tag::read(&value.unknown_tagged_fields);
                self.metadata_hash = value.metadata_hash;
            }
            GroupRecord::ConsumerGroupMetadata(_, None) => return false,
            GroupRecord::ConsumerGroupTargetAssignmentMetadata(_, value) => {
                let value = value.as_ref();
                self.target.epoch = value.map_or(0, |value| value.assignment_epoch);
                self.target.computed_at_ms = value.map_or(0, |value| value.assignment_timestamp);
            }
            GroupRecord::ConsumerGroupTargetAssignmentMember(key, value) => {
                let id = name(&key.member_id);
                match value {
                    Some(value) => {
                        let target = value.topic_partitions.iter().map(|topic| {
                            (topic.topic_id, topic.partitions.iter().copied().collect())
                        });
                        self.target.members.insert(id, target.collect());
                    }
                    None => {
                        self.target.members.remove(&id);
                    }
                }
            }
            GroupRecord::ConsumerGroupMemberMetadata(key, value) => {
                let id = name(&key.member_id);
                match value {
                    Some(value) => self.replay_member_metadata(&id, value),
                    None => {
                        let target = self.target.members.remove(&id);
                        self.remove_member(&id);
                        self.target
                            .members
                            .extend(target.map(|target| (id, target)));
                    }
                }
            }
            GroupRecord::ConsumerGroupCurrentMemberAssignment(key, value) => {
                let id = name(&key.member_id);
                match value {
                    Some(value) => {
                        let epoch = value.member_epoch;
                        let current = CurrentAssignment {
                            // A member in an unknown state resumes reconciling from its current
                            // partitions.
                            state: MemberState::from_code(value.state)
                                .unwrap_or(MemberState::Unreleased),
                            epoch,
                            previous_epoch: value.previous_member_epoch,
                            assigned: decode_partitions(&value.assigned_partitions, epoch),
                            revoking: decode_partitions(
                                &value.partitions_pending_revocation,
                                epoch,
                            ),
                        };
                        self.get_or_create_member(&id);
                        self.set_current_assignment(&id, current);
                    }
                    None => self.set_current_assignment(&id, CurrentAssignment::default()),
                }
            }
            GroupRecord::ConsumerGroupRegularExpression(key, value) => {
                let pattern = name(&key.regular_expression);
                match value {
                    Some(value) => {
                        let matches = ResolvedPattern {
                            topics: value.topics.iter().map(name).collect(),
                            version: value.version.unsigned_abs(),
                            resolved_at_ms: value.timestamp,
                            resume_at: None,
                        };
                        self.protocol.patterns.insert(pattern, matches);
                    }
                    None => {
                        self.protocol.patterns.remove(&pattern);
                    }
                }
            }
            _ => {}
        }
        true
    }

    fn replay_member_metadata(&mut self, id: &Name, value: &ConsumerGroupMemberMetadataValue) {
        let classic = value.classic_member_metadata.as_ref().map(|classic| {
            let protocols = classic.supported_protocols.iter();
            ClassicMetadata {
                session_timeout_ms: classic.session_timeout_ms,
                protocols: protocols
                    .map(|protocol| (name(&protocol.name), protocol.metadata.clone()))
                    .collect(),
            }
        });
        let metadata = MemberMetadata {
            instance_id: value.instance_id.as_ref().map(name),
            rack_id: value.rack_id.as_ref().map(name),
            client: ClientInfo {
                id: name(&value.client_id),
                host: name(&value.client_host),
                owner: owner_tag::read(&value.unknown_tagged_fields),
            },
            rebalance_timeout_ms: value.rebalance_timeout_ms,
            topics: value.subscribed_topic_names.iter().map(name).collect(),
            pattern: value
                .subscribed_topic_regex
                .as_ref()
                .map(name)
                .filter(|pattern| !pattern.is_empty()),
            assignor: value.server_assignor.as_ref().map(name),
            classic,
            process: Default::default(),
        };
        if let Some(instance) = &metadata.instance_id {
            self.instances.insert(instance.clone(), id.clone());
        }
        self.get_or_create_member(id).metadata = metadata;
    }
}

fn group_key(group: &str) -> ConsumerGroupMetadataKey {
    ConsumerGroupMetadataKey::default().with_group_id(text(group))
}
