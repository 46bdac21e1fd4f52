//! Estimates of the memory that group state takes, so that the coordinator can bound it.
//!
//! Every offset and member is also charged for its group's ID, because each of its records repeats
//! that ID. This bounds the records that one step can produce, such as a deleted group's
//! tombstones.

use crate::Name;
use crate::classic::{ClientInfo, JoinParams, SyncParams};
use crate::offsets::CommittedOffset;
use crate::state_machine::CommitPartition;
use bytes::Bytes;

/// The fixed costs of structs, map entries and timers.
const GROUP_BYTES: usize = 1024;
const MEMBER_BYTES: usize = 2048;
const OFFSET_BYTES: usize = 160;
pub(crate) const NAME_BYTES: usize = 64;
/// The cost of one partition in a target assignment, a current assignment and the owner map.
pub(crate) const ASSIGNED_PARTITION_BYTES: usize = 96;
/// An assignment of this size is included in `MEMBER_BYTES`, so that ordinary groups can finish a
/// rebalance when the limit is reached.
const INCLUDED_ASSIGNMENT_BYTES: usize = 1024;

/// The number of records that a member of a consumer group has.
const RECORDS_PER_MEMBER: usize = 3;

/// The memory that a request of a member needs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct MemberGrowth {
    /// The bytes that the request adds to its caller's allowance of the members' memory.
    pub state_bytes: usize,
    /// The size of the state that the request rewrites, which can be far larger than the request.
    pub record_bytes: usize,
}

pub(crate) fn group_bytes(group: &str, owner: &str) -> usize {
    GROUP_BYTES + group.len() + owner.len()
}

fn offset_bytes(group: &str, topic: &str, metadata: &str, owner: &str) -> usize {
    OFFSET_BYTES + group.len() + topic.len() + metadata.len() + owner.len()
}

impl CommittedOffset {
    pub(crate) fn bytes(&self, group: &str, topic: &str) -> usize {
        offset_bytes(group, topic, &self.metadata, &self.owner)
    }
}

impl CommitPartition {
    /// Returns the cost of the offset once `owner` has committed it.
    pub fn bytes(&self, group: &str, owner: &str) -> usize {
        offset_bytes(
            group,
            &self.topic,
            self.metadata.as_deref().unwrap_or_default(),
            owner,
        )
    }
}

/// Returns the cost of a member, without its subscription and assignment.
pub(crate) fn member_bytes(
    group: &str,
    id: &str,
    instance_id: &Option<Name>,
    client: &ClientInfo,
) -> usize {
    let instance_bytes = instance_id.as_deref().map_or(0, str::len);
    MEMBER_BYTES + RECORDS_PER_MEMBER * (group.len() + id.len()) + instance_bytes + client.id.len()
}

pub(crate) fn names_bytes<'a>(names: impl IntoIterator<Item = &'a Name>) -> usize {
    names.into_iter().map(|name| NAME_BYTES + name.len()).sum()
}

pub(crate) fn protocols_bytes(protocols: &[(Name, Bytes)]) -> usize {
    let bytes = |(name, metadata): &(Name, Bytes)| NAME_BYTES + name.len() + metadata.len();
    protocols.iter().map(bytes).sum()
}

pub(crate) fn assignment_bytes(assignment: &[u8]) -> usize {
    assignment.len().saturating_sub(INCLUDED_ASSIGNMENT_BYTES)
}

impl JoinParams {
    /// Returns the cost of the member that this request describes.
    pub(crate) fn member_bytes(&self, group: &str) -> usize {
        let id = if self.member_id.is_empty() {
            &self.new_member_id
        } else {
            &self.member_id
        };
        member_bytes(group, id, &self.instance_id, &self.client) + protocols_bytes(&self.protocols)
    }
}

impl SyncParams {
    pub(crate) fn assignment_bytes(&self) -> usize {
        self.assignments
            .values()
            .map(|assignment| assignment_bytes(assignment))
            .sum()
    }
}
