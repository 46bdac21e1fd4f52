//! The consumer's part in exactly-once processing, where a transactional producer commits the
//! consumed offsets together with its output (KIP-447).
//!
//! After a poll, a program passes [`GroupConsumer::offsets_to_commit`] and
//! [`GroupConsumer::group_metadata`] to the producer's `send_offsets`. After an abort, it rewinds
//! with [`GroupConsumer::seek_to_committed`].

use super::GroupConsumer;
use crate::admin::CommittedOffset;
use crate::admin::group_offsets::{NO_GENERATION, fetch_stable_offsets};
use crate::{Error, TopicPartition};
use std::collections::BTreeMap;

/// Identifies a group member in a transactional offset commit. The group coordinator rejects the
/// commit if the member's partitions may have been reassigned since.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupMetadata {
    pub group: String,
    pub generation: i32,
    pub member_id: String,
    pub instance_id: Option<String>,
}

impl GroupMetadata {
    /// Returns the metadata for a consumer with manually assigned partitions, which the group
    /// coordinator cannot fence.
    pub fn without_member(group: impl Into<String>) -> GroupMetadata {
        GroupMetadata {
            group: group.into(),
            generation: NO_GENERATION,
            member_id: String::new(),
            instance_id: None,
        }
    }
}

impl GroupConsumer {
    /// Returns this member's identity, or `None` while it is not a member.
    ///
    /// Any poll may rejoin the group and restart from the committed offsets. A transaction that
    /// spans several polls must be aborted if this value changes between them.
    pub fn group_metadata(&self) -> Option<GroupMetadata> {
        let membership = self.membership.clone()?;
        Some(GroupMetadata {
            group: self.config.group.clone(),
            generation: membership.generation,
            member_id: membership.member_id,
            instance_id: membership.instance_id,
        })
    }

    /// Returns the offsets that mark all records returned by `poll` as processed.
    pub fn offsets_to_commit(&self) -> BTreeMap<TopicPartition, CommittedOffset> {
        self.consumer
            .consumed_offsets()
            .into_iter()
            .map(|(tp, offset)| (tp, CommittedOffset::at(offset)))
            .collect()
    }

    /// Moves every assigned partition back to its committed offset, in order to process the input
    /// of an aborted transaction again. A partition without one follows `auto.offset.reset`.
    pub async fn seek_to_committed(&mut self) -> Result<(), Error> {
        let assigned: Vec<TopicPartition> = self.assignment().cloned().collect();
        if assigned.is_empty() {
            return Ok(());
        }
        let limit = self.client.config().api_timeout;
        let mut committed = fetch_stable_offsets(&self.coordinator, Some(&assigned), limit).await?;
        let assignment = assigned.into_iter().map(|tp| {
            let offset = committed.remove(&tp);
            (tp, offset)
        });
        self.assign_at_committed(assignment.collect())
    }
}
