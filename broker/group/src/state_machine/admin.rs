//! ListGroups, DescribeGroups, DeleteGroups.

use super::share::share_group_rejection;
use super::streams::streams_group_rejection;
use super::{Group, GroupStateMachine, not_found};
use crate::classic::ClassicGroupState;
use crate::effects::Effects;
use crate::{GroupRejection, Name};
use bytes::Bytes;
use millrace_wire::ErrorCode;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupListing {
    pub id: Name,
    pub protocol_type: Name,
    pub state: &'static str,
    pub kind: &'static str,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClassicGroupDescription {
    pub state: &'static str,
    pub protocol_type: Name,
    /// Empty unless the group is stable.
    pub protocol: Name,
    pub members: Vec<ClassicMemberDescription>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClassicMemberDescription {
    pub id: Name,
    pub instance_id: Option<Name>,
    pub client_id: Name,
    pub client_host: Name,
    pub metadata: Bytes,
    pub assignment: Bytes,
}

impl GroupStateMachine {
    pub fn list(&self) -> Vec<GroupListing> {
        self.groups
            .iter()
            .map(|(id, group)| match group {
                Group::Classic(group) => GroupListing {
                    id: id.clone(),
                    protocol_type: group.protocol_type().cloned().unwrap_or_default(),
                    state: group.state().name(),
                    kind: "classic",
                },
                Group::Consumer(group) => GroupListing {
                    id: id.clone(),
                    protocol_type: "consumer".into(),
                    state: group.state().name(),
                    kind: "consumer",
                },
                Group::Streams(group) => GroupListing {
                    id: id.clone(),
                    protocol_type: "streams".into(),
                    state: group.state_name(),
                    kind: "streams",
                },
                Group::Share(group) => GroupListing {
                    id: id.clone(),
                    protocol_type: "share".into(),
                    state: group.state(),
                    kind: "share",
                },
            })
            .collect()
    }

    pub fn describe(&self, group: &str) -> Result<ClassicGroupDescription, GroupRejection> {
        let group = match self.groups.get(group) {
            Some(Group::Classic(group)) => group,
            Some(Group::Consumer(_)) => {
                let message = format!(
                    "Group {group} uses the consumer protocol; describe it with \
                     ConsumerGroupDescribe."
                );
                return Err(GroupRejection::new(ErrorCode::GroupIdNotFound, message));
            }
            Some(Group::Share(_)) => return Err(share_group_rejection(group)),
            Some(Group::Streams(_)) => return Err(streams_group_rejection(group)),
            None => return Err(not_found(group)),
        };

        // Member metadata and assignments are reported only while the group is stable.
        let is_stable = group.state() == ClassicGroupState::Stable;
        let members = group.members().map(|member| ClassicMemberDescription {
            id: member.id.clone(),
            instance_id: member.instance_id.clone(),
            client_id: member.client.id.clone(),
            client_host: member.client.host.clone(),
            metadata: if is_stable {
                group.metadata_of(member)
            } else {
                Bytes::new()
            },
            assignment: if is_stable {
                member.assignment.clone()
            } else {
                Bytes::new()
            },
        });

        let protocol = group.protocol().filter(|_| is_stable);
        Ok(ClassicGroupDescription {
            state: group.state().name(),
            protocol_type: group.protocol_type().cloned().unwrap_or_default(),
            protocol: protocol.cloned().unwrap_or_default(),
            members: members.collect(),
        })
    }

    /// Deletes an empty group and its offsets. A share group remains until the leaders of its
    /// partitions have deleted its delivery state.
    pub fn delete(&mut self, effects: &mut Effects, group: &str) -> Result<(), ErrorCode> {
        let (id, group) = self
            .groups
            .get_key_value(group)
            .ok_or(ErrorCode::GroupIdNotFound)?;
        if !group.is_empty() {
            return Err(ErrorCode::NonEmptyGroup);
        }
        let id = id.clone();
        let tombstones = group.tombstones(&id);

        if let Some(Group::Share(group)) = self.groups.get_mut(&id) {
            group.begin_deletion(effects);
            if !group.is_deleted() {
                return Ok(());
            }
        }

        self.forget_deleted_topics(effects, &id);
        self.delete_pending(effects, &id, self.pending.partitions(&id));
        self.offsets
            .remove_if(&id, &mut effects.records, |_, _, _| true);
        effects.records.extend(tombstones);
        self.groups.remove(&id);
        Ok(())
    }
}
