//! The offsets and settings of groups. A group ID stands for the same application on both clusters.
//!
//! A group belongs to the source until it is *moved*, which the target records in the group setting
//! `millrace.mirror.moved`. This module reads a group's positions and relates them to a mirror.
//! `copy` writes them to the target, and `settings` does the same for the group's settings.

mod copy;
pub(crate) mod settings;

pub(crate) use copy::{CopiedOffsets, GroupCopier, Pass};

use millrace_client::admin::{
    CommittedOffset, DescribedMirror, GroupFilter, GroupState, ListedGroup, SHARE_GROUP_TYPE,
};
use millrace_client::{Client, Error, TopicPartition};
use millrace_wire::ErrorCode;
use std::collections::BTreeMap;

pub(crate) const MAX_CONCURRENT_GROUPS: usize = 32;

pub(crate) type Groups = BTreeMap<String, ListedGroup>;
pub(crate) type Offsets = BTreeMap<TopicPartition, CommittedOffset>;

/// The committed offsets of a consumer group, or the start offsets of a share group.
#[derive(Clone, Debug, Default)]
pub(crate) struct Positions {
    pub offsets: Offsets,
    /// The partitions that the group reads without having an offset in them. Kafka reports no start
    /// offset for a share group until its first acknowledgement.
    pub unstarted: Vec<TopicPartition>,
    /// The number of a share group's unfinished records, where the cluster reports it.
    pub lags: BTreeMap<TopicPartition, i64>,
    /// The ends of the partitions in `lags`. Only a comparison reads them, right after the lags.
    pub ends: BTreeMap<TopicPartition, i64>,
}

impl Positions {
    pub fn partitions(&self) -> impl Iterator<Item = &TopicPartition> {
        self.offsets.keys().chain(&self.unstarted)
    }

    pub fn offset(&self, partition: &TopicPartition) -> Option<i64> {
        self.offsets.get(partition).map(|stored| stored.offset)
    }
}

pub(crate) async fn list(client: &Client, selects: impl Fn(&str) -> bool) -> Result<Groups, Error> {
    let groups = client.list_groups(&GroupFilter::default()).await?;
    Ok(groups
        .into_iter()
        .filter(|group| selects(&group.name))
        .map(|group| (group.name.clone(), group))
        .collect())
}

/// Reads a group's positions. The cluster need not have the group.
pub(crate) async fn read(client: &Client, group: &ListedGroup) -> Result<Positions, Error> {
    let result = if is_share_group(group) {
        read_start_offsets(client, &group.name).await
    } else {
        let offsets = client.list_group_offsets(&group.name, None).await;
        offsets.map(|offsets| Positions {
            offsets,
            ..Positions::default()
        })
    };
    match result {
        Err(error) if error.code() == Some(ErrorCode::GroupIdNotFound) => Ok(Positions::default()),
        result => result,
    }
}

async fn read_start_offsets(client: &Client, group: &str) -> Result<Positions, Error> {
    let mut positions = Positions::default();
    for (tp, result) in client.list_share_offsets(group).await? {
        let stored = result?;
        positions
            .lags
            .extend(stored.lag.map(|lag| (tp.clone(), lag)));
        match stored.start_offset {
            Some(start) => drop(positions.offsets.insert(tp, CommittedOffset::at(start))),
            None => positions.unstarted.push(tp),
        }
    }
    Ok(positions)
}

/// Returns the offset on the target that corresponds to `offset` on the source.
///
/// Kafka deletes whole segments, so it can still have a record that has expired on the mirror. A
/// consumer at that offset would be reset, and by default skip all the records that remain.
pub(crate) fn target_offset(offset: i64, source_start: i64, mirror: &DescribedMirror) -> i64 {
    if offset >= source_start {
        offset.max(mirror.log_start_offset)
    } else {
        offset
    }
}

/// Returns the highest offset that a group from the source may get in a promoted partition. The
/// source's records from the promotion on are the target's only if they were copied back.
pub(crate) fn shared_end(mirror: &DescribedMirror, is_copied_back: bool) -> i64 {
    if is_copied_back {
        mirror.end_offset
    } else {
        mirror.promoted_at.unwrap_or(0).max(mirror.log_start_offset)
    }
}

/// Returns whether a group at `current` on the target would skip records that a group at `wanted`
/// would read.
pub(crate) fn skips_records(current: i64, wanted: i64, mirror: &DescribedMirror) -> bool {
    current > wanted.max(mirror.log_start_offset)
}

pub(crate) fn has_members(group: &ListedGroup) -> bool {
    !matches!(
        group.state,
        None | Some(GroupState::Empty | GroupState::Dead)
    )
}

pub(crate) fn is_share_group(group: &ListedGroup) -> bool {
    group.protocol_type == SHARE_GROUP_TYPE
}
