//! Copies the committed offsets of consumer groups, and the start offsets of share groups.
//!
//! A group ID stands for the same application on both clusters. These rules apply:
//!
//! - An offset is copied only to a partition that follows the source, and never above its end,
//!   where a consumer would reset its position.
//! - A group with members on the target is left alone.
//! - An offset moves backward only if it is a copy. Progress made on the target is never undone.
//! - The leader epoch is dropped. A Java consumer reads nothing if it is above the target's.

use crate::{Error, Selection, Shard, cluster};
use futures_util::{FutureExt as _, StreamExt as _, stream};
use millrace_client::admin::{
    CommittedOffset, GroupFilter, GroupState, ListedGroup, SHARE_GROUP_TYPE,
};
use millrace_client::{Client, Error as ClientError, TopicPartition};
use millrace_wire::ErrorCode;
use millrace_wire::mirror::MirrorMode;
use std::collections::{BTreeMap, BTreeSet};

const MAX_CONCURRENT_GROUPS: usize = 32;

type Groups = BTreeMap<String, ListedGroup>;
type Offsets = BTreeMap<TopicPartition, CommittedOffset>;

/// The offsets of each group on the target that this process knows to be copies. It can follow a
/// rewind with them even for a group that once had members on the target.
pub(crate) type CopiedOffsets = BTreeMap<String, BTreeMap<TopicPartition, i64>>;

/// The inputs of one pass over the source's groups.
pub(crate) struct GroupCopier<'a> {
    pub source: &'a Client,
    pub target: &'a Client,
    /// The client of the target that writes the offsets.
    pub committer: &'a Client,
    pub topics: &'a BTreeSet<String>,
    pub groups: &'a Selection,
    pub shard: Shard,
    /// The ends of the partitions, in the last pass before a promotion. That pass fails for a group
    /// whose offsets on the source can still advance.
    pub final_ends: Option<&'a BTreeMap<TopicPartition, i64>>,
}

impl GroupCopier<'_> {
    /// Makes one pass, and returns the error of each group that was not copied.
    pub async fn copy(&self, copied: &mut CopiedOffsets) -> Result<BTreeMap<String, Error>, Error> {
        let on_source = self.list(self.source).await.map_err(Error::Source)?;
        let on_target = self.list(self.target).await.map_err(Error::Target)?;
        cluster::metadata(self.target)
            .await
            .map_err(Error::Target)?;

        copied.retain(|name, _| on_source.contains_key(name));
        for name in on_source.keys() {
            copied.entry(name.clone()).or_default();
        }
        let mut copies = Vec::new();
        for (name, known_copies) in copied {
            copies.push(
                self.copy_group(&on_source[name], on_target.get(name), known_copies)
                    .boxed(),
            );
        }

        let results: Vec<_> = stream::iter(copies)
            .buffered(MAX_CONCURRENT_GROUPS)
            .collect()
            .await;
        if self.final_ends.is_some() {
            self.check_unlisted(&on_source, &on_target).await?;
        }

        let failures = on_source
            .keys()
            .zip(results)
            .filter_map(|(name, result)| Some((name.clone(), result.err()?)))
            .collect();
        Ok(failures)
    }

    /// Fails if the source's list lacks a copied group only because its coordinator was offline.
    async fn check_unlisted(&self, on_source: &Groups, on_target: &Groups) -> Result<(), Error> {
        for (name, group) in on_target {
            if on_source.contains_key(name) || has_had_members(group) {
                continue;
            }
            match self.read(self.source, group).await {
                Ok(offsets) if offsets.is_empty() => {}
                Err(error) if error.code() == Some(ErrorCode::GroupAuthorizationFailed) => {}
                _ => {
                    return Err(Error::Lag(format!(
                        "the coordinator of group {name} is unavailable on the source"
                    )));
                }
            }
        }
        Ok(())
    }

    async fn list(&self, client: &Client) -> Result<Groups, ClientError> {
        let mut groups = client.list_groups(&GroupFilter::default()).await?;
        groups
            .retain(|group| self.groups.matches(&group.name) && self.shard.has_group(&group.name));
        Ok(groups
            .into_iter()
            .map(|group| (group.name.clone(), group))
            .collect())
    }

    async fn copy_group(
        &self,
        group: &ListedGroup,
        on_target: Option<&ListedGroup>,
        known_copies: &mut BTreeMap<TopicPartition, i64>,
    ) -> Result<(), Error> {
        // The target is read first. Otherwise a newer copy by another process would make the
        // source's offset look like a rewind.
        let current = self.read(self.target, group).await.map_err(Error::Target)?;
        let mut wanted = self.read(self.source, group).await.map_err(Error::Source)?;
        if self.final_ends.is_some() && !is_share_group(group) && !wanted.is_empty() {
            let partitions = Vec::from_iter(wanted.keys().cloned());
            wanted = self
                .source
                .list_stable_group_offsets(&group.name, Some(&partitions))
                .await
                .map_err(Error::Source)?;
        }
        if let Some(ends) = self.final_ends {
            check_finished(group, &wanted, ends)?;
        }

        // Consumers commit leader epochs, and the copier does not.
        let had_members = on_target.is_some_and(has_had_members);
        wanted.retain(|tp, wanted| {
            let Some(current) = current.get(tp) else {
                return true;
            };
            if current.offset == wanted.offset {
                known_copies.insert(tp.clone(), current.offset);
                return !had_members && current.metadata != wanted.metadata;
            }
            let is_copy = known_copies.get(tp) == Some(&current.offset)
                || (!had_members && current.leader_epoch.is_none());
            is_copy || wanted.offset > current.offset
        });

        // The mirrors are described last, so that a commit is unlikely to follow a promotion.
        let partitions = Vec::from_iter(wanted.keys().cloned());
        let mut changes = Offsets::new();
        let mut outcome = Ok(());
        for (tp, result) in self.target.describe_mirrors_once(partitions).await {
            match result {
                Ok(mirror) if mirror.mode == MirrorMode::Following => {
                    let mut change = wanted[&tp].clone();
                    change.offset = change.offset.min(mirror.end_offset);
                    change.leader_epoch = None;
                    if current.get(&tp) != Some(&change) {
                        changes.insert(tp, change);
                    }
                }
                Ok(_) => {}
                Err(error) => outcome = Err(Error::Target(error)),
            }
        }
        if changes.is_empty() {
            return outcome;
        }

        if on_target.is_some_and(has_members) {
            return Err(Error::Lag(format!(
                "group {} has older offsets on the target, and members there; stop them, or \
                 exclude the group",
                group.name
            )));
        }
        self.write(group, &changes).await.map_err(Error::Target)?;
        known_copies.extend(changes.into_iter().map(|(tp, change)| (tp, change.offset)));
        outcome
    }

    /// Returns the group's offsets in the mirrored topics.
    async fn read(&self, client: &Client, group: &ListedGroup) -> Result<Offsets, ClientError> {
        let result = if is_share_group(group) {
            self.read_start_offsets(client, &group.name).await
        } else {
            client.list_group_offsets(&group.name, None).await
        };
        let mut offsets = match result {
            Err(error) if error.code() == Some(ErrorCode::GroupIdNotFound) => Offsets::new(),
            result => result?,
        };
        offsets.retain(|tp, _| self.topics.contains(&*tp.topic));
        Ok(offsets)
    }

    async fn read_start_offsets(
        &self,
        client: &Client,
        group: &str,
    ) -> Result<Offsets, ClientError> {
        let mut offsets = Offsets::new();
        for (tp, result) in client.list_share_offsets(group).await? {
            if self.topics.contains(&*tp.topic)
                && let Some(start) = result?.start_offset
            {
                offsets.insert(tp, CommittedOffset::at(start));
            }
        }
        Ok(offsets)
    }

    async fn write(&self, group: &ListedGroup, offsets: &Offsets) -> Result<(), ClientError> {
        if is_share_group(group) {
            let starts =
                BTreeMap::from_iter(offsets.iter().map(|(tp, start)| (tp.clone(), start.offset)));
            return self
                .committer
                .alter_share_offsets(&group.name, &starts)
                .await;
        }
        let results = self
            .committer
            .alter_group_offsets(&group.name, offsets)
            .await?;
        results.into_values().collect()
    }
}

/// Fails if a member on the source could still commit, because the group would then repeat records.
///
/// Members alone are no obstacle. Those of Kafka Streams, and static members, stay in their group
/// until the session timeout although they have stopped.
fn check_finished(
    group: &ListedGroup,
    offsets: &Offsets,
    ends: &BTreeMap<TopicPartition, i64>,
) -> Result<(), Error> {
    let is_behind = offsets
        .iter()
        .any(|(tp, committed)| ends.get(tp).is_some_and(|&end| committed.offset < end));
    if is_behind && has_members(group) {
        return Err(Error::Lag(format!(
            "group {} still has members on the source; stop them, or exclude the group",
            group.name
        )));
    }
    Ok(())
}

fn has_members(group: &ListedGroup) -> bool {
    !matches!(
        group.state,
        None | Some(GroupState::Empty | GroupState::Dead)
    )
}

/// A group gets its protocol type from its first member.
fn has_had_members(group: &ListedGroup) -> bool {
    !group.protocol_type.is_empty()
}

fn is_share_group(group: &ListedGroup) -> bool {
    group.protocol_type == SHARE_GROUP_TYPE
}
