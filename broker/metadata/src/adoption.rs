//! Adoption: makes a stray replica the log of a partition again.
//!
//! An adoption is an unclean election that the stray wins. If the image lacks the partition, the
//! same record adds it, together with the topic's other missing partitions. Those stay offline
//! until their strays are adopted too, so that no producer restarts them at offset 0.

use super::change::{ChangeKind, PartitionsAdded, TopicRecord};
use super::rewind::IDS_PER_INDEX;
use super::{
    ElectionRequest, MetadataImage, MetadataRejection, Partition, is_internal, unclean_election,
};
use millrace_common::ports::{PeerId, RaftGroupId};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use uuid::Uuid;

/// A request to continue a partition from a stray of `group`.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Adoption {
    pub group: RaftGroupId,
    pub topic_id: Uuid,
    /// The name of the topic, if it has to be created.
    pub topic: String,
    /// The raft groups of all partitions of the topic, in order.
    pub groups: Vec<RaftGroupId>,
    /// The partition whose replicas were compared with the stray, if it existed.
    pub surveyed: Option<Partition>,
    pub election: ElectionRequest,
}

/// Returns the record of the adoption, or `None` if the adoption has already happened.
pub(super) fn decide(
    image: &MetadataImage,
    adoption: &Adoption,
) -> Result<Option<ChangeKind>, MetadataRejection> {
    let voter = adoption.election.broker;
    let broker = image.brokers.get(&voter);
    if broker.is_none_or(|broker| broker.is_dedicated_controller) {
        return Err(MetadataRejection::UnknownBroker(voter));
    }
    let Some((id, _, current)) = image.locate_group(adoption.group) else {
        return add_partitions(image, adoption).map(Some);
    };
    if id != adoption.topic_id {
        return Err(MetadataRejection::InvalidPartitions(format!(
            "group {} now belongs to another topic",
            adoption.group
        )));
    }

    match &adoption.surveyed {
        Some(surveyed) => unclean_election::decide(image, surveyed, &adoption.election),
        None if unclean_election::has_happened(current, &adoption.election) => Ok(None),
        None => Err(MetadataRejection::PartitionChanged),
    }
}

/// Returns the record that creates the stray's topic, or adds the partitions that the topic lacks.
fn add_partitions(
    image: &MetadataImage,
    adoption: &Adoption,
) -> Result<ChangeKind, MetadataRejection> {
    let topic = image.stored_topic(&adoption.topic_id);
    let known: Vec<RaftGroupId> = topic
        .into_iter()
        .flat_map(|topic| &topic.partitions)
        .map(|partition| partition.group)
        .collect();
    let missing = adoption
        .groups
        .strip_prefix(known.as_slice())
        .unwrap_or_default();
    let is_name_taken = image.topics.contains_key(&adoption.topic)
        || image.topics.colliding(&adoption.topic).is_some();
    if !missing.contains(&adoption.group)
        || missing.iter().any(|id| image.partition_of(*id).is_some())
        || (topic.is_none() && is_name_taken)
    {
        return Err(MetadataRejection::InvalidPartitions(format!(
            "the stray cannot become a partition of '{}', because that name or partition is in \
             use: choose a new topic name with --as",
            adoption.topic
        )));
    }

    // The groups' earlier peer IDs are unknown, but they belong to lower log indexes.
    let peer = PeerId(image.version.next().0 * IDS_PER_INDEX);
    let mut partitions = Vec::new();
    for group in missing.iter().copied() {
        let mut partition = Partition {
            group,
            replicas: vec![adoption.election.broker],
            peers: vec![peer],
            last_peer: peer,
            adding: Vec::new(),
            removing: Vec::new(),
            is_original: false,
            created: vec![adoption.election.broker],
            unclean_elections: Vec::new(),
        };
        if group == adoption.group {
            partition = unclean_election::elect(image, &partition, &adoption.election)?;
        }
        partitions.push(partition.record());
    }

    let id = adoption.topic_id.as_bytes().to_vec();
    Ok(match topic {
        Some(_) => ChangeKind::PartitionsAdded(PartitionsAdded {
            id,
            partitions,
            is_manual: false,
        }),
        None => ChangeKind::TopicCreated(TopicRecord {
            remote: None,
            deletion: None,
            id,
            name: adoption.topic.clone(),
            partitions,
            configs: configs_that_keep_records(&adoption.topic),
            // The balancer could choose brokers that still hold strays of the topic. A pin would
            // keep a coordinator from adding replicas to its topic.
            is_pinned: !is_internal(&adoption.topic),
        }),
    })
}

/// The topic's own configs were lost, and the broker's defaults could delete its records at once.
fn configs_that_keep_records(topic: &str) -> BTreeMap<String, String> {
    let policy = if is_internal(topic) {
        "compact"
    } else {
        "delete"
    };
    let configs = [
        ("cleanup.policy", policy),
        ("retention.bytes", "-1"),
        ("retention.ms", "-1"),
    ];
    BTreeMap::from(configs.map(|(name, value)| (name.to_owned(), value.to_owned())))
}
