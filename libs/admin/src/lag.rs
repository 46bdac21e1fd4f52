//! Computes a group's lag, and accounts for what the sum leaves out.
//!
//! Every partition of the topics that the group reads is considered. A partition without a
//! committed offset has no lag yet, because the consumer's `auto.offset.reset` decides whether it
//! reads the existing records. Such partitions, and those that are offline, are counted separately.
//!
//! A share group finishes records out of order, so its lag comes from the brokers.
//!
//! [`LogRanges`] is looked up once for any number of groups, and after their committed offsets.

use crate::groups::GroupKind;
use crate::health::reachable_offsets;
use millrace_client::admin::{GroupMember, OffsetSpec, ShareOffset, ShareOffsets};
use millrace_client::health::Health;
use millrace_client::wire::ErrorCode;
use millrace_client::{Client, Error, TopicPartition, TopicSelection};
use schemars::JsonSchema;
use serde::Serialize;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use tokio::time::Instant;

/// A group's progress in a partition that is assigned to a member or has a committed offset.
pub struct PartitionLag<'a> {
    pub partition: TopicPartition,
    pub committed: Option<i64>,
    pub end_offset: Option<i64>,
    /// The partition's owner. A partition of a share group has no single owner.
    pub member: Option<&'a GroupMember>,
    /// The progress of a share group, or the error of its lookup.
    pub share: Option<&'a Result<ShareOffset, Error>>,
}

impl PartitionLag<'_> {
    pub fn lag(&self) -> Option<i64> {
        match self.share {
            Some(progress) => progress.as_ref().ok()?.lag,
            None => Some((self.end_offset? - self.committed?).max(0)),
        }
    }

    pub fn redeliveries(&self) -> Option<u64> {
        self.share?.as_ref().ok()?.redeliveries
    }

    /// Returns whether the group is known to have no offset in the partition.
    fn is_uncommitted(&self) -> bool {
        self.committed.is_none() && self.share.is_none_or(Result::is_ok)
    }
}

/// The sum of a group's lag, and the partitions that are not part of it.
#[derive(Debug, Default, PartialEq, Serialize, JsonSchema)]
pub struct TotalLag {
    /// The sum over the partitions that have a committed offset and respond. Null if there are
    /// none, or if the sum was not computed.
    pub lag: Option<i64>,
    /// The part of the lag that is already deleted. The brokers' lag metric leaves it out.
    pub deleted_records: i64,
    /// The partitions that have records but no committed offset.
    pub uncommitted_partitions: usize,
    /// The records in those partitions.
    pub uncommitted_records: i64,
    /// The partitions whose offsets could not be looked up.
    pub unreachable_partitions: usize,
}

impl TotalLag {
    /// `starts` has the log start offsets.
    fn sum(lags: &[PartitionLag], starts: &BTreeMap<TopicPartition, i64>) -> TotalLag {
        let mut total = TotalLag::default();
        for entry in lags {
            match (entry.lag(), entry.end_offset, starts.get(&entry.partition)) {
                (Some(lag), Some(end), start) => {
                    total.lag = Some(total.lag.unwrap_or(0).saturating_add(lag));
                    let kept = start.map_or(lag, |start| (end - start).clamp(0, lag));
                    total.deleted_records = total.deleted_records.saturating_add(lag - kept);
                }
                (None, Some(end), Some(&start)) if entry.is_uncommitted() => {
                    total.uncommitted_partitions += usize::from(end > start);
                    total.uncommitted_records += (end - start).max(0);
                }
                _ => total.unreachable_partitions += 1,
            }
        }
        total
    }
}

/// A group's committed offsets and members.
pub struct GroupProgress {
    committed: BTreeMap<TopicPartition, i64>,
    /// Empty for a consumer group.
    share_offsets: ShareOffsets,
    pub kind: GroupKind,
    pub members: Vec<GroupMember>,
}

impl GroupProgress {
    pub async fn fetch(
        kafka: &Client,
        kind: GroupKind,
        group: &str,
        members: Vec<GroupMember>,
    ) -> Result<Self, Error> {
        let mut committed = BTreeMap::new();
        let mut share_offsets = ShareOffsets::new();
        if kind == GroupKind::Share {
            share_offsets = kafka.list_share_offsets(group).await?;
            committed.extend(share_offsets.iter().filter_map(|(tp, progress)| {
                Some((tp.clone(), progress.as_ref().ok()?.start_offset?))
            }));
        } else {
            let commits = kafka.list_group_offsets(group, None).await?;
            committed.extend(commits.into_iter().map(|(tp, commit)| (tp, commit.offset)));
        }

        Ok(GroupProgress {
            committed,
            share_offsets,
            kind,
            members,
        })
    }

    /// Returns the number of a share group's unfinished records whose delivery has failed before,
    /// unless that is unknown in some partition.
    pub fn redeliveries(&self) -> Option<u64> {
        if self.kind != GroupKind::Share {
            return None;
        }
        self.share_offsets
            .values()
            .map(|progress| match progress {
                Ok(progress) if progress.start_offset.is_none() => Some(0),
                Ok(progress) => progress.redeliveries,
                Err(_) => None,
            })
            .sum()
    }

    fn partitions(&self) -> impl Iterator<Item = &TopicPartition> {
        let assigned = self.members.iter().flat_map(|member| &member.assignment);
        self.committed
            .keys()
            .chain(self.share_offsets.keys())
            .chain(assigned)
    }

    /// Drops the offsets and members that do not concern `topic`.
    pub fn retain_topic(&mut self, topic: &str) {
        self.committed.retain(|tp, _| &*tp.topic == topic);
        self.share_offsets.retain(|tp, _| &*tp.topic == topic);
        self.members.retain_mut(|member| {
            member.assignment.retain(|tp| &*tp.topic == topic);
            !member.assignment.is_empty()
        });
    }

    /// Returns whether the group has neither an offset nor an assignment.
    pub fn is_empty(&self) -> bool {
        self.partitions().next().is_none()
    }

    /// Returns the topics that have a commit or are assigned to a member.
    pub fn topics(&self) -> BTreeSet<Arc<str>> {
        self.partitions().map(|tp| tp.topic.clone()).collect()
    }

    /// Returns the lag in each partition of the group's topics, and its sum.
    pub fn lag(&self, ranges: &LogRanges) -> (Vec<PartitionLag<'_>>, TotalLag) {
        let mut owners = BTreeMap::new();
        if self.kind == GroupKind::Consumer {
            for member in &self.members {
                owners.extend(member.assignment.iter().map(|tp| (tp, member)));
            }
        }

        let mut partitions = BTreeSet::from_iter(self.partitions());
        partitions.retain(|tp| ranges.topics.contains_key(&tp.topic));
        for topic in self.topics() {
            partitions.extend(ranges.topics.get(&topic).into_iter().flatten());
        }
        let lags = Vec::from_iter(partitions.into_iter().map(|partition| PartitionLag {
            committed: self.committed.get(partition).copied(),
            end_offset: ranges.ends.get(partition).copied(),
            member: owners.get(partition).copied(),
            share: self.share_offsets.get(partition),
            partition: partition.clone(),
        }));
        let total = TotalLag::sum(&lags, &ranges.starts);
        (lags, total)
    }
}

/// The partitions of some topics, and the start and end offsets of those that respond.
pub struct LogRanges {
    topics: BTreeMap<Arc<str>, Vec<TopicPartition>>,
    starts: BTreeMap<TopicPartition, i64>,
    ends: BTreeMap<TopicPartition, i64>,
}

impl LogRanges {
    pub async fn fetch(
        kafka: &Client,
        health: &Health,
        names: BTreeSet<Arc<str>>,
        deadline: Option<Instant>,
    ) -> Result<Self, Error> {
        let selection = Vec::from_iter(names.iter().map(|name| &**name));
        let metadata = kafka
            .refresh(TopicSelection::Named(&selection), false)
            .await?;
        let mut topics = BTreeMap::new();
        for name in names {
            // An assignment can name topics that are deleted, or that the caller may not describe.
            if let Some(ErrorCode::TopicAuthorizationFailed | ErrorCode::UnknownTopicOrPartition) =
                kafka.last_topic_error(&name).and_then(|error| error.code())
            {
                continue;
            }
            let topic = metadata.topics.get(&*name).into_iter();
            let partitions = topic
                .flat_map(|topic| &topic.partitions)
                .map(|each| TopicPartition::new(name.clone(), each.id));
            topics.insert(name.clone(), Vec::from_iter(partitions));
        }
        let all = Vec::from_iter(topics.values().flatten().cloned());
        let (starts, ends) = tokio::join!(
            reachable_offsets(kafka, health, &all, OffsetSpec::Earliest, deadline),
            reachable_offsets(kafka, health, &all, OffsetSpec::Latest, deadline),
        );
        Ok(LogRanges {
            topics,
            starts,
            ends,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn share_group_has_the_reported_lag_and_a_failed_lookup_is_unknown() {
        let known = Ok(ShareOffset {
            lag: Some(2),
            ..ShareOffset::default()
        });
        let failed = Err(Error::Closed);
        let partition = TopicPartition::new("jobs", 0);
        let lags = [(Some(1), &known), (None, &failed)].map(|(committed, share)| PartitionLag {
            partition: partition.clone(),
            committed,
            end_offset: Some(10),
            member: None,
            share: Some(share),
        });

        let expected = TotalLag {
            lag: Some(2),
            unreachable_partitions: 1,
            ..TotalLag::default()
        };
        assert_eq!(TotalLag::sum(&lags, &[(partition, 0)].into()), expected);
    }

    #[test]
    fn total_accounts_for_every_partition() {
        let offsets = [
            (Some(4), Some(10)),
            (None, Some(9)),
            (None, Some(2)),
            (Some(1), None),
        ];
        let lags = (0..)
            .zip(offsets)
            .map(|(id, (committed, end_offset))| PartitionLag {
                partition: TopicPartition::new("orders", id),
                committed,
                end_offset,
                member: None,
                share: None,
            });
        let starts =
            [(0, 8), (1, 2), (2, 2)].map(|(id, start)| (TopicPartition::new("orders", id), start));
        let expected = TotalLag {
            lag: Some(6),
            deleted_records: 4,
            uncommitted_partitions: 1,
            uncommitted_records: 7,
            unreachable_partitions: 1,
        };
        assert_eq!(
            TotalLag::sum(&Vec::from_iter(lags), &starts.into()),
            expected
        );
    }
}
