//! Decides whether the metadata accounts for a local replica. Only such a replica is ever run or
//! deleted. Any other replica is a *stray*, and is kept until an administrator decides.
//!
//! Before a replica runs, it is labeled with its peer ID and the current metadata log index. An
//! image that continues the same log contains that assignment. If it no longer assigns the peer,
//! a committed record must have deleted, moved or replaced the replica, however long ago. After a
//! rewind, this holds only for labels that were written since. It never holds for the labels of
//! another [history](crate::history), which uses the same indexes and IDs.
//!
//! An unclean election can overrule that in both directions: it lists the old replicas that must be
//! kept, and those that it has found to be superseded.

use super::action::{LocalReplicas, ReplicaAction, replica_action};
use millrace_common::ports::{PeerId, RaftGroupId};
use millrace_metadata::{BrokerId, MetadataImage, Partition, Topic};
use millrace_replica::Engine;
use millrace_storage::log_dir::{GroupRange, ReplicaLabel};
use uuid::Uuid;

/// The maximum number of group ID ranges in a label. Each growth of a topic may add one.
const MAX_GROUP_RANGES: usize = 64;

/// Returns true if `image` assigns the labeled replica itself, and not another peer, to `broker`.
pub fn is_assigned(
    image: &MetadataImage,
    broker: BrokerId,
    group: RaftGroupId,
    label: &ReplicaLabel,
) -> bool {
    let located = image.locate_group(group);
    located
        .is_some_and(|(topic_id, _, partition)| is_replica_of(topic_id, partition, broker, label))
}

/// Like [`is_assigned`], for a partition of the topic `topic_id`.
pub fn is_replica_of(
    topic_id: Uuid,
    partition: &Partition,
    broker: BrokerId,
    label: &ReplicaLabel,
) -> bool {
    partition.peer_of(broker).is_some_and(|peer| {
        // An unclean election or an adoption gives the chosen replica a new peer ID.
        let last_peer = label.last_peer();
        let chosen = partition
            .election_won_by(peer)
            .and_then(|election| election.previous_peer);
        let was_chosen = may_join_topic(label, partition.group, topic_id)
            && last_peer < peer
            && chosen.is_some_and(|chosen| [PeerId::NONE, last_peer].contains(&chosen));
        was_chosen || (label.peer == peer && label.topic_id == topic_id)
    })
}

/// Returns true if an election or an adoption can have put the labeled replica into the topic. In
/// another history, an unrelated topic may have the same group ID.
fn may_join_topic(label: &ReplicaLabel, group: RaftGroupId, topic_id: Uuid) -> bool {
    label.topic_id == topic_id || separate_topic_id(label, group).is_none_or(|id| id == topic_id)
}

/// Returns the topic ID for a stray that is adopted as a topic of its own, or `None` if the label
/// names no topic. It is derived from the label, so that the replica can recognize that topic.
pub(super) fn separate_topic_id(label: &ReplicaLabel, group: RaftGroupId) -> Option<Uuid> {
    let (high, low) = label.topic_id.as_u64_pair();
    (!label.topic_id.is_nil()).then(|| Uuid::from_u64_pair(high, low.rotate_left(1) ^ group.0))
}

/// Returns true if `image` continues the metadata log from which `label` was written.
pub(super) fn is_in_history(
    image: &MetadataImage,
    history_id: u64,
    group: RaftGroupId,
    label: &ReplicaLabel,
) -> bool {
    let indexes = image.last_rewind.index..=image.version;
    let located = image.locate_group(group);
    label.history_id == history_id
        && label.assigned_at.is_some_and(|at| indexes.contains(&at))
        && group.0 < image.next_group
        && located.is_none_or(|(topic_id, ..)| topic_id == label.topic_id)
}

/// Returns true if the local replica of `group` is a stray.
pub(crate) fn is_stray(
    image: &MetadataImage,
    history_id: u64,
    broker: BrokerId,
    group: RaftGroupId,
    engine: &Engine,
) -> bool {
    let action = || {
        let partition = image.partition_of(group);
        partition.map_or(ReplicaAction::NotAssigned, |partition| {
            replica_action(partition, broker, engine)
        })
    };
    if let Some(label) = engine.label(group) {
        if is_assigned(image, broker, group, &label) {
            return false;
        }

        let located = image.locate_group(group);
        let own = located.filter(|(topic_id, ..)| *topic_id == label.topic_id);
        let elections = own.map_or(&[][..], |(.., partition)| &partition.unclean_elections);
        let later = || {
            elections
                .iter()
                .filter(|election| label.last_peer() < election.peer)
        };

        // A corrupt replica could not be compared, and may have the only good copy of a block.
        let is_faulty = engine.is_faulty(group);
        let is_kept = later().any(|election| {
            election.kept.contains(&broker) || (is_faulty && election.end_offset.is_some())
        });
        if is_kept && engine.stored_log(group).is_none_or(|log| log.bytes > 0) {
            return true;
        }

        let is_superseded = label.assigned_at.is_some()
            && label.history_id == history_id
            && later().any(|election| election.superseded.contains(&label.peer));
        let has_evidence = is_superseded || is_in_history(image, history_id, group, &label);
        // An old copy whose directory has returned must not run in place of its successor, because
        // it lacks the entries and votes that the successor has acknowledged.
        return !has_evidence || matches!(action(), ReplicaAction::Run | ReplicaAction::TakeOver);
    }
    if engine.running_peer(group).is_some() {
        return false;
    }
    // The replica has never run, or its label is corrupt. Without a rewind, the image has seen
    // every change to the groups that it allocated.
    let is_known = !image.was_rewound() && group.0 < image.next_group;
    let lacks_evidence = match action() {
        // It may belong to an earlier bootstrap, which used the same group IDs.
        ReplicaAction::NotAssigned => true,
        ReplicaAction::DeleteStale => !is_known,
        _ => false,
    };
    lacks_evidence
        && engine
            .stored_log(group)
            .is_none_or(|log| log.end_offset > 0)
}

/// Returns the value of [`ReplicaLabel::group_ranges`], which is empty if there are too many.
pub(super) fn group_ranges(topic: &Topic) -> Vec<GroupRange> {
    let mut ranges: Vec<GroupRange> = Vec::new();
    for partition in &topic.partitions {
        match ranges.last_mut() {
            Some(range) if range.end() == partition.group => range.length += 1,
            _ => ranges.push(GroupRange {
                first: partition.group,
                length: 1,
            }),
        }
    }
    if ranges.len() > MAX_GROUP_RANGES {
        return Vec::new();
    }
    ranges
}

#[cfg(test)]
mod tests {
    use super::*;
    use millrace_common::ports::{Index, PeerId};
    use millrace_metadata::RewindMode;

    fn has_evidence(image: &MetadataImage, group: u64, assigned_at: Option<Index>) -> bool {
        let label = ReplicaLabel {
            assigned_at,
            ..ReplicaLabel::default()
        };
        is_in_history(image, 0, RaftGroupId(group), &label)
    }

    #[test]
    fn absence_is_evidence_only_in_the_history_that_assigned_the_replica() {
        let mut image = MetadataImage::default();
        (image.version, image.next_group) = (Index(100), 10);
        assert!(has_evidence(&image, 9, Some(Index(50))));
        assert!(
            !has_evidence(&image, 9, Some(Index(101))),
            "the image is older"
        );
        assert!(
            !has_evidence(&image, 10, Some(Index(50))),
            "an unknown group"
        );
        assert!(!has_evidence(&image, 9, None), "a marked stray");
        image.rewind(
            RewindMode::KeepRecords,
            PeerId(1),
            Index(100),
            1_800_000_000_000,
        );
        assert!(!has_evidence(&image, 9, Some(Index(101))), "a lost change");
        assert!(has_evidence(&image, 9, Some(image.version)));
    }
}
