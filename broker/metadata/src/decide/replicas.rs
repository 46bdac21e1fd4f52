//! Commands that change the replicas of existing partitions: reassignments by an administrator or
//! the balancer, and the emptying of a mirror's partition.

use super::topic_of;
use crate::ReplicasByTopic;
use crate::change::{
    ChangeKind, PartitionElected, PartitionReassigned, ReplicasCreated, TopicReplicas,
};
use crate::{BrokerId, MetadataImage, MetadataRejection, Partition, placement, unclean_election};
use millrace_common::ports::{PeerId, Term};
use uuid::Uuid;

pub(super) fn reassign(
    image: &MetadataImage,
    id: Uuid,
    partition: u32,
    replicas: Option<Vec<BrokerId>>,
) -> Result<Option<ChangeKind>, MetadataRejection> {
    let current = partition_of(image, &id, partition)?;
    // Pinning an internal topic keeps its coordinator from restoring the removed replicas.
    let is_internal = image
        .topic_by_id(&id)
        .is_some_and(|topic| topic.is_internal());
    let is_manual = replicas.as_ref().is_some_and(|target| {
        !only_resizes(current, target)
            || (is_internal && target.len() < current.original_replicas().len())
    });
    let target = match replicas {
        Some(target) => {
            placement::check_one(image, &target)?;
            target
        }
        None if current.is_reassigning() => current.original_replicas(),
        None => return Err(MetadataRejection::NoReassignment),
    };
    let record = reassignment_record(image, id, partition, &target)?;
    let record = record.map(|record| PartitionReassigned {
        is_manual,
        ..record
    });
    Ok(record.map(ChangeKind::PartitionReassigned))
}

pub(super) fn move_partition(
    image: &MetadataImage,
    id: Uuid,
    partition: u32,
    is_pinned: bool,
    from: Vec<BrokerId>,
    to: Vec<BrokerId>,
) -> Result<Option<ChangeKind>, MetadataRejection> {
    let current = partition_of(image, &id, partition)?;
    let has_same_pin = image
        .stored_topic(&id)
        .is_some_and(|topic| topic.is_pinned == is_pinned);
    // The only change to a reassignment in progress is to cancel it.
    let is_interfering = current.is_reassigning() && to != current.original_replicas();
    if current.replicas != from || !has_same_pin || is_interfering {
        return Err(MetadataRejection::PartitionChanged);
    }
    let record = reassignment_record(image, id, partition, &to)?;
    Ok(record.map(ChangeKind::PartitionReassigned))
}

pub(super) fn end_reassignment(
    image: &MetadataImage,
    id: Uuid,
    partition: u32,
    peers: &[PeerId],
    last_peer: PeerId,
) -> Result<Option<ChangeKind>, MetadataRejection> {
    let current = partition_of(image, &id, partition)?;
    let next = current.with_reassignment_completed();
    // The target may have changed again in the meantime.
    let is_target =
        current.is_reassigning() && next.peers == peers && last_peer == current.last_peer;
    Ok(is_target.then(|| reassignment_change(id, partition, &next)))
}

pub(super) fn discard(
    image: &MetadataImage,
    id: Uuid,
    partition: u32,
    leader: PeerId,
    term: Term,
) -> Result<Option<ChangeKind>, MetadataRejection> {
    let current = partition_of(image, &id, partition)?;
    if !current.peers.contains(&leader) {
        return Err(MetadataRejection::PartitionChanged);
    }
    topic_of(image, &id)?.check_discardable(current)?;

    Ok(Some(ChangeKind::UncleanLeaderElected(PartitionElected {
        id: id.as_bytes().to_vec(),
        partition,
        assignment: Some(unclean_election::discard(current, term).record()),
        bucket: None,
    })))
}

/// Returns the record that lists those of the replicas which are still assigned to `broker`.
pub(super) fn on_broker(
    image: &MetadataImage,
    broker: BrokerId,
    topics: ReplicasByTopic,
) -> ReplicasCreated {
    let mut assigned = Vec::new();
    for (id, mut replicas) in topics {
        replicas.retain(|index, peer| {
            let partition = partition_of(image, &id, *index);
            partition.is_ok_and(|partition| partition.peer_of(broker) == Some(*peer))
        });
        assigned.push(TopicReplicas {
            id: id.as_bytes().to_vec(),
            partitions: replicas.into_keys().collect(),
        });
    }
    ReplicasCreated {
        broker,
        topics: assigned,
    }
}

fn partition_of<'a>(
    image: &'a MetadataImage,
    id: &Uuid,
    partition: u32,
) -> Result<&'a Partition, MetadataRejection> {
    let topic = image.stored_topic(id);
    let partition = topic.and_then(|topic| topic.partitions.get(partition as usize));
    partition.ok_or(MetadataRejection::UnknownTopic)
}

/// Returns the record that starts a reassignment to `target`, unless nothing would change.
fn reassignment_record(
    image: &MetadataImage,
    id: Uuid,
    partition: u32,
    target: &[BrokerId],
) -> Result<Option<PartitionReassigned>, MetadataRejection> {
    let current = partition_of(image, &id, partition)?;
    placement::check_accepting(
        image,
        target
            .iter()
            .filter(|broker| !current.replicas.contains(broker)),
    )?;
    if !current.can_be_reassigned() && target != current.replicas {
        return Err(MetadataRejection::NotCreated(current.replicas.clone()));
    }
    let next = current.with_reassignment(target);
    let is_change = next.replicas != current.replicas
        || next.adding != current.adding
        || next.removing != current.removing;
    Ok(is_change.then(|| assignment_record(id, partition, &next)))
}

/// Returns whether `target` only adds or only removes replicas. That is how tools change the
/// replication factor, which says nothing about where the replicas should be.
fn only_resizes(current: &Partition, target: &[BrokerId]) -> bool {
    let original = current.original_replicas();
    let kept = target
        .iter()
        .filter(|broker| original.contains(broker))
        .count();
    original.len() != target.len() && kept == original.len().min(target.len())
}

fn reassignment_change(id: Uuid, partition: u32, next: &Partition) -> ChangeKind {
    ChangeKind::PartitionReassigned(assignment_record(id, partition, next))
}

fn assignment_record(id: Uuid, partition: u32, next: &Partition) -> PartitionReassigned {
    PartitionReassigned {
        id: id.as_bytes().to_vec(),
        partition,
        assignment: Some(next.record()),
        is_manual: false,
    }
}
