//! Treats consumer, streams and share groups alike, although they have different APIs.
//!
//! A share group's start offset, which is its first unfinished record, takes the place of a
//! consumer group's committed offset.

use crate::offsets::{self, Offsets};
use millrace_client::admin::{CommittedOffset, DescribedGroup, GroupState, SHARE_GROUP_TYPE};
use millrace_client::wire::ErrorCode;
use millrace_client::{Client, Error, TopicPartition};
use std::collections::BTreeMap;

/// Selects the APIs for a group's offsets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum GroupKind {
    /// A group that commits offsets, which includes a streams group.
    Consumer,
    Share,
}

impl GroupKind {
    pub fn of(protocol_type: &str) -> GroupKind {
        if protocol_type == SHARE_GROUP_TYPE {
            GroupKind::Share
        } else {
            GroupKind::Consumer
        }
    }

    /// Returns the group's offset in each partition that has one. Fails if any is unknown.
    pub async fn offsets(
        self,
        kafka: &Client,
        group: &str,
    ) -> Result<BTreeMap<TopicPartition, CommittedOffset>, Error> {
        if self == GroupKind::Consumer {
            return kafka.list_group_offsets(group, None).await;
        }

        let mut starts = BTreeMap::new();
        for (tp, progress) in kafka.list_share_offsets(group).await? {
            if let Some(offset) = progress?.start_offset {
                starts.insert(tp, CommittedOffset::at(offset));
            }
        }
        Ok(starts)
    }

    /// Sets the offsets of a group without members. After an error, some may have changed.
    pub async fn reset(self, kafka: &Client, group: &str, targets: &Offsets) -> Result<(), Error> {
        match self {
            GroupKind::Consumer => offsets::commit(kafka, group, targets).await,
            GroupKind::Share => kafka.alter_share_offsets(group, targets).await,
        }
    }
}

/// Describes the group of any type that has this name, if there is one.
pub async fn find(kafka: &Client, name: &str) -> Result<Option<DescribedGroup>, Error> {
    // Brokers report an unknown group with an error or with the state `Dead`.
    match kafka.describe_group(name).await {
        Ok(group) if group.state != GroupState::Dead => return Ok(Some(group)),
        Err(error) if error.code() != Some(ErrorCode::GroupIdNotFound) => return Err(error),
        _ => {}
    }

    if let Some(described) = if_found(kafka.describe_share_group(name).await)? {
        return Ok(Some(described.group));
    }
    let described = if_found(kafka.describe_streams_group(name).await)?;
    Ok(described.map(|described| described.group))
}

/// Returns `None` if the group is not of the requested type, or if the broker lacks that type.
fn if_found<T>(described: Result<T, Error>) -> Result<Option<T>, Error> {
    match described {
        Ok(group) => Ok(Some(group)),
        Err(Error::Unsupported { .. }) => Ok(None),
        Err(error) => match error.code() {
            Some(ErrorCode::GroupIdNotFound | ErrorCode::UnsupportedVersion) => Ok(None),
            _ => Err(error),
        },
    }
}
