//! Commands that create, grow, pin and delete topics.

use super::{Decision, topic_of};
use crate::change::{
    ChangeKind, PartitionRecord, PartitionsAdded, TopicDeleted, TopicPinChanged, TopicRecord,
};
use crate::remote::RemoteTopic;
use crate::{
    BrokerId, MetadataFault, MetadataImage, MetadataOutput, MetadataRejection, NewTopic, Placement,
    Topic, placement,
};
use std::collections::BTreeMap;
use std::sync::Arc;
use uuid::Uuid;

pub(super) fn create(
    image: &MetadataImage,
    new: NewTopic,
    remote: Option<Box<RemoteTopic>>,
) -> Result<Decision, MetadataRejection> {
    // This is a retry whose first response was lost with the previous controller. Only a restore
    // can mean to create a deleted topic again.
    if let Some(created) = image.stored_topic(&new.id)
        && !(created.is_kept() && remote.is_some())
    {
        return Ok((None, MetadataOutput::Topic(created.clone())));
    }
    let record = TopicRecord {
        remote,
        ..topic_record(image, new)?
    };
    let topic = Topic::from_record(&record)
        .map_err(|MetadataFault(reason)| MetadataRejection::InvalidPartitions(reason))?;
    Ok((
        Some(ChangeKind::TopicCreated(record)),
        MetadataOutput::Topic(Arc::new(topic)),
    ))
}

pub(super) fn delete(image: &MetadataImage, id: Uuid) -> Result<Decision, MetadataRejection> {
    let topic = topic_of(image, &id)?;
    topic.check_deletable()?;

    let record = TopicDeleted {
        id: id.as_bytes().to_vec(),
        ..TopicDeleted::default()
    };
    Ok((
        Some(ChangeKind::TopicDeleted(record)),
        MetadataOutput::Topic(topic.clone()),
    ))
}

pub(super) fn add_partitions(
    image: &MetadataImage,
    id: Uuid,
    total: u32,
    placement: Placement,
) -> Result<Option<ChangeKind>, MetadataRejection> {
    let topic = topic_of(image, &id)?;
    let is_manual = matches!(placement, Placement::Manual(_));
    let partitions = added_partitions(image, topic, total, placement)?;
    let added = PartitionsAdded {
        id: id.as_bytes().to_vec(),
        partitions,
        is_manual,
    };
    Ok(Some(ChangeKind::PartitionsAdded(added)))
}

pub(super) fn set_pin(
    image: &MetadataImage,
    id: Uuid,
    is_pinned: bool,
) -> Result<Option<ChangeKind>, MetadataRejection> {
    let topic = topic_of(image, &id)?;
    let id = id.as_bytes().to_vec();
    let change = ChangeKind::TopicPinChanged(TopicPinChanged { id, is_pinned });
    Ok((topic.is_pinned != is_pinned).then_some(change))
}

pub(crate) fn check_name_is_free(
    image: &MetadataImage,
    name: &str,
) -> Result<(), MetadataRejection> {
    if image.topics.contains_key(name) {
        return Err(MetadataRejection::TopicExists(name.to_owned()));
    }
    match image.topics.colliding(name) {
        Some(other) => Err(MetadataRejection::TopicCollides {
            name: name.to_owned(),
            other: other.to_owned(),
        }),
        None => Ok(()),
    }
}

fn topic_record(image: &MetadataImage, new: NewTopic) -> Result<TopicRecord, MetadataRejection> {
    check_name_is_free(image, &new.name)?;
    if new.partitions == 0 {
        let reason = "a topic must have at least 1 partition";
        return Err(MetadataRejection::InvalidPartitions(reason.to_owned()));
    }
    let mut placement = new.placement;
    // Continue the round-robin of the existing partitions, so that small topics stay balanced.
    if let Placement::Automatic { seed, .. } = &mut placement {
        *seed = 0;
    }
    let is_pinned = matches!(placement, Placement::Manual(_));
    let first = u32::try_from(image.usage.partitions()).unwrap_or(0);
    let replicas = assign_replicas(image, &new.configs, first, new.partitions, placement, None)?;
    Ok(TopicRecord {
        id: new.id.as_bytes().to_vec(),
        name: new.name,
        partitions: partition_records(image, replicas),
        configs: new.configs,
        is_pinned,
        remote: None,
        deletion: None,
    })
}

fn added_partitions(
    image: &MetadataImage,
    topic: &Topic,
    total: u32,
    placement: Placement,
) -> Result<Vec<PartitionRecord>, MetadataRejection> {
    let existing = topic.partitions.len() as u32;
    if total < existing {
        return Err(MetadataRejection::InvalidPartitions(format!(
            "topic {} has {existing} partition(s), so {total} would not be an increase: the count \
             can only grow",
            topic.name
        )));
    }
    if total == existing {
        return Err(MetadataRejection::InvalidPartitions(format!(
            "the partition count is already {existing}: the new count must be higher"
        )));
    }
    if topic.is_internal() {
        return Err(MetadataRejection::InvalidPartitions(format!(
            "internal topic {} must keep its {existing} partition(s): the count determines where \
             each group or transactional ID is stored, so a change would hide their state",
            topic.name
        )));
    }
    let replication_factor = topic
        .partitions
        .first()
        .map(|first| first.target_members().count());
    let replicas = assign_replicas(
        image,
        &topic.configs,
        existing,
        total - existing,
        placement,
        replication_factor,
    )?;
    Ok(partition_records(image, replicas))
}

fn assign_replicas(
    image: &MetadataImage,
    configs: &BTreeMap<String, String>,
    first: u32,
    count: u32,
    placement: Placement,
    replication_factor: Option<usize>,
) -> Result<Vec<Vec<BrokerId>>, MetadataRejection> {
    let first = first as usize;
    let count = count as usize;
    match placement {
        Placement::Automatic {
            replicas,
            seed,
            down,
        } => {
            let partitions = first..first + count;
            let mut assignment = placement::place(image, &down, partitions, replicas.into(), seed)?;
            placement::apply_preferred_racks(image, &down, configs, &mut assignment);
            Ok(assignment)
        }
        Placement::Manual(replicas) => {
            if replicas.len() != count {
                return Err(placement::PlacementRejection::Assignment(format!(
                    "expected a replica assignment for each of the {count} new partition(s), but \
                     got {}",
                    replicas.len()
                ))
                .into());
            }
            placement::check(image, &replicas, replication_factor)?;
            placement::check_accepting(image, replicas.iter().flatten())?;
            Ok(replicas)
        }
    }
}

fn partition_records(image: &MetadataImage, replicas: Vec<Vec<BrokerId>>) -> Vec<PartitionRecord> {
    replicas
        .into_iter()
        .zip(image.next_group..)
        .map(|(replicas, group)| PartitionRecord {
            group,
            peers: (1..=replicas.len() as u64).collect(),
            last_peer: replicas.len() as u64,
            is_original: true,
            unclean_elections: Vec::new(),
            adding: Vec::new(),
            removing: Vec::new(),
            replicas,
            created: Vec::new(),
        })
        .collect()
}
