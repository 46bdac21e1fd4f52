//! Looks up consumer groups and computes their lag, for the v3 API.
//!
//! A partition's lag is its high watermark minus the group's committed offset. The two come from
//! separate requests, and a group can commit any offset, so a negative difference counts as zero.

use crate::error::{ApiError, Result};
use millrace_admin::lag::PartitionLag;
use millrace_client::admin::{DescribedGroup, FoundOffset, GroupState, OffsetSpec};
use millrace_client::consumer::Isolation;
use millrace_client::wire::ErrorCode;
use millrace_client::{Client, Error};
use std::collections::{BTreeMap, BTreeSet};

/// Describes a group. Brokers report an unknown group with an error or with the state `Dead`, and
/// both become [`ApiError::NotFound`].
pub async fn find_group(kafka: &Client, name: &str) -> Result<DescribedGroup> {
    match kafka.describe_group(name).await.map_err(ApiError::from) {
        Ok(group) if group.state != GroupState::Dead => Ok(group),
        Ok(_) | Err(ApiError::NotFound(_)) => {
            Err(ApiError::NotFound(format!("group {name} does not exist")))
        }
        Err(error) => Err(error),
    }
}

pub async fn lags<'a>(kafka: &Client, group: &'a DescribedGroup) -> Result<Vec<PartitionLag<'a>>> {
    let committed = kafka.list_group_offsets(&group.name, None).await?;
    let mut members = BTreeMap::new();
    for member in &group.members {
        members.extend(member.assignment.iter().map(|tp| (tp, member)));
    }
    let partitions = BTreeSet::from_iter(committed.keys().chain(members.keys().copied()));
    let latest = partitions
        .into_iter()
        .map(|tp| (tp.clone(), OffsetSpec::Latest));
    let latest = Vec::from_iter(latest);
    let ends = kafka
        .list_offsets(&latest, Isolation::ReadUncommitted)
        .await?;
    let lags = ends.into_iter().map(|(partition, end)| {
        Ok(PartitionLag {
            committed: committed.get(&partition).map(|committed| committed.offset),
            end_offset: end_offset(end)?,
            member: members.get(&partition).copied(),
            share: None,
            partition,
        })
    });
    lags.collect()
}

/// A partition that is deleted or hidden from the caller has no end offset. One that is unavailable
/// is an error, because a total without it would be too low.
fn end_offset(found: Result<FoundOffset, Error>) -> Result<Option<i64>, Error> {
    use ErrorCode::{TopicAuthorizationFailed, UnknownTopicOrPartition};
    match found {
        Ok(found) => Ok(Some(found.offset)),
        Err(error) => match error.code() {
            Some(UnknownTopicOrPartition | TopicAuthorizationFailed) => Ok(None),
            _ => Err(error),
        },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unavailable_partition_is_not_left_out_of_the_lag() {
        let end = |code| end_offset(Err(Error::from_code(code, None))).ok();
        assert_eq!(end(ErrorCode::LeaderNotAvailable), None);
        assert_eq!(end(ErrorCode::UnknownTopicOrPartition), Some(None));
        assert_eq!(end(ErrorCode::TopicAuthorizationFailed), Some(None));
    }
}
