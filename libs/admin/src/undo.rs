//! Brings back a deleted topic, or the offsets that a group had before a reset or a deletion.

use crate::offsets::list_all;
use millrace_client::admin::{CommittedOffset, DeletedTopic, OffsetSave, OffsetSpec};
use millrace_client::consumer::Isolation;
use millrace_client::wire::messages::Uuid;
use millrace_client::{Client, Error, TopicPartition};
use std::collections::{BTreeMap, BTreeSet};

/// Returns the deleted topic with this name and ID, or without an ID, the one that was deleted last.
/// `topics` must be in the broker's order.
pub fn find_deleted<'a>(
    topics: &'a [DeletedTopic],
    name: &str,
    id: Option<Uuid>,
) -> Option<&'a DeletedTopic> {
    topics
        .iter()
        .find(|topic| topic.name == name && id.is_none_or(|id| id == topic.id))
}

/// Sets a group's offsets to those of a save. Like any reset, it fails if the group has members, and
/// is saved itself. After an error, some of the offsets may have changed.
pub async fn restore_offsets(kafka: &Client, group: &str, save: &OffsetSave) -> Result<(), Error> {
    let mut present = BTreeMap::new();
    let mut absent = BTreeSet::new();
    for (partition, saved) in save.offsets.clone() {
        if let Some(saved) = saved {
            present.insert(partition, saved);
        } else {
            absent.insert(partition);
        }
    }

    if save.is_share_group {
        let starts = present
            .into_iter()
            .map(|(partition, saved)| (partition, saved.offset));
        return kafka.alter_share_offsets(group, &starts.collect()).await;
    }

    skip_removed_records(kafka, &mut present).await?;
    let results = kafka.reset_group_offsets(group, &present).await?;
    results.into_values().collect::<Result<(), Error>>()?;
    if absent.is_empty() {
        return Ok(());
    }
    let results = kafka.delete_group_offsets(group, &absent).await?;
    results.into_values().collect()
}

/// Raises each offset to its partition's start. A consumer would otherwise find it out of range, and
/// by default jump to the end.
async fn skip_removed_records(
    kafka: &Client,
    offsets: &mut BTreeMap<TopicPartition, CommittedOffset>,
) -> Result<(), Error> {
    let partitions = Vec::from_iter(offsets.keys().cloned());
    let isolation = Isolation::ReadUncommitted;
    let starts = list_all(kafka, &partitions, OffsetSpec::Earliest, isolation).await?;

    for (partition, start) in starts {
        if let Some(saved) = offsets.get_mut(&partition)
            && saved.offset < start
        {
            *saved = CommittedOffset::at(start);
        }
    }
    Ok(())
}
