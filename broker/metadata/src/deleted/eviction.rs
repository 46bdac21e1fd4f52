//! Chooses which deleted topics to remove early, so that a metadata change fits the limits.
//!
//! The limits admit a change as if no topic were kept. The same log entry then removes kept topics
//! until the whole image is within the limits again, so a client never meets a limit because of them.

use super::{Deletion, KeptTopicsRemoved, RemovalCause};
use crate::change::ChangeKind;
use crate::limits::{added_replicas, bytes_before_and_after};
use crate::{MetadataImage, MetadataLimits, Topic};
use millrace_common::ports::RaftGroupId;
use std::collections::BTreeMap;
use uuid::Uuid;

/// Every broker looks at each kept topic once a second, and one response lists them all.
pub const MAX_KEPT_TOPICS: usize = 1_000;

/// The limit that includes topics whose size is not known yet. Most topics of a bulk deletion turn
/// out to be empty or small a few seconds later, and must not push out larger ones meanwhile.
const MAX_WITH_UNMEASURED: usize = 5 * MAX_KEPT_TOPICS;

/// The size that is assumed for a topic until its brokers report one.
const ASSUMED_BYTES: u64 = 1 << 20;

/// Returns the kept topics that must be removed before `change` is applied to `image`.
pub(crate) fn make_room(
    image: &MetadataImage,
    change: &ChangeKind,
    limits: MetadataLimits,
) -> Option<KeptTopicsRemoved> {
    if image.topics.kept_count() == 0 {
        return None;
    }

    let (ids, cause) = match change {
        ChangeKind::BrokerUnregistered(broker) => {
            let ids = kept_ids(image, |topic| topic.has_replica_on(broker.id));
            (ids, RemovalCause::Drain)
        }
        // A repeated restore gives a topic the ID that it had in the first attempt.
        ChangeKind::TopicCreated(record)
            if let Ok(id) = Uuid::from_slice(&record.id)
                && image.stored_topic(&id).is_some() =>
        {
            (vec![id], RemovalCause::Restore)
        }
        _ => (
            victims_of_limits(image, change, limits),
            RemovalCause::Limit,
        ),
    };
    (!ids.is_empty()).then(|| KeptTopicsRemoved::new(ids, cause))
}

fn kept_ids(image: &MetadataImage, is_selected: impl Fn(&Topic) -> bool) -> Vec<Uuid> {
    let topics = image.topics.kept().map(|(topic, _)| topic);
    topics
        .filter(|topic| is_selected(topic))
        .map(|topic| topic.id)
        .collect()
}

fn victims_of_limits(
    image: &MetadataImage,
    change: &ChangeKind,
    limits: MetadataLimits,
) -> Vec<Uuid> {
    let mut eviction = Eviction {
        image: image.clone(),
        victims: Vec::new(),
    };

    for (broker, added) in added_replicas(image, change) {
        let limit = limits.max_replicas(image, broker);
        eviction.evict_while(
            |image| image.usage.replicas(broker) + added > limit,
            |topic| topic.has_replica_on(broker),
        );
    }

    let (before, after) = bytes_before_and_after(image, change);
    if after > before {
        let limit = limits.max_image_bytes(image);
        eviction.evict_while(
            |image| image.usage.bytes() + after - before > limit,
            |_| true,
        );
    }

    if matches!(change, ChangeKind::TopicDeleted(record) if record.deletion.is_some()) {
        eviction.evict_while(
            |image| measured_count(image) >= MAX_KEPT_TOPICS,
            is_measured,
        );
        eviction.evict_while(
            |image| image.topics.kept_count() >= MAX_WITH_UNMEASURED,
            |_| true,
        );
    }
    eviction.victims
}

fn is_measured(topic: &Topic) -> bool {
    topic.deletion.as_ref().is_some_and(|it| it.size.is_some())
}

fn measured_count(image: &MetadataImage) -> usize {
    let topics = image.topics.kept();
    topics.filter(|(topic, _)| is_measured(topic)).count()
}

/// The victims so far, and an image without them.
struct Eviction {
    image: MetadataImage,
    victims: Vec<Uuid>,
}

impl Eviction {
    fn evict_while(
        &mut self,
        is_over_limit: impl Fn(&MetadataImage) -> bool,
        would_help: impl Fn(&Topic) -> bool,
    ) {
        if !is_over_limit(&self.image) {
            return;
        }

        for id in eviction_order(&self.image, would_help) {
            self.image.remove_kept_topic(self.image.version, &id);
            self.victims.push(id);
            if !is_over_limit(&self.image) {
                return;
            }
        }
    }
}

/// Returns the selected kept topics in the order of their removal. Each step takes the principal
/// that has the most kept topics left, and removes the least valuable of them.
fn eviction_order(image: &MetadataImage, is_selected: impl Fn(&Topic) -> bool) -> Vec<Uuid> {
    let mut by_principal: BTreeMap<&str, Vec<Candidate>> = BTreeMap::new();
    for (topic, deletion) in image.topics.kept() {
        if !deletion.is_held && is_selected(topic) {
            let candidates = by_principal.entry(&deletion.principal).or_default();
            candidates.push(Candidate::new(topic, deletion));
        }
    }

    // A topic's rank is the number of its principal's topics that are more valuable.
    let mut ranked = Vec::new();
    for mut candidates in by_principal.into_values() {
        sort_by_value(&mut candidates);
        ranked.extend(candidates.into_iter().rev().enumerate());
    }
    ranked.sort_by_key(|(rank, candidate)| (std::cmp::Reverse(*rank), candidate.value()));
    Vec::from_iter(ranked.into_iter().map(|(_, candidate)| candidate.id))
}

/// A kept topic that could be removed.
struct Candidate {
    id: Uuid,
    bytes: Option<u64>,
    deletion_version: u64,
    /// Raft groups are numbered in the order of their creation, so this tells the topic's age.
    first_group: Option<RaftGroupId>,
}

impl Candidate {
    fn new(topic: &Topic, deletion: &Deletion) -> Candidate {
        Candidate {
            id: topic.id,
            bytes: deletion.size.map(|size| size.bytes),
            deletion_version: deletion.version,
            first_group: topic.partitions.first().map(|partition| partition.group),
        }
    }

    /// Orders by size, and then from the earliest deletion to the latest.
    fn value(&self) -> (u64, u64) {
        (self.bytes.unwrap_or(ASSUMED_BYTES), self.deletion_version)
    }
}

/// Sorts one principal's topics, the least valuable first.
///
/// Topics are sorted by size, with two exceptions at the end. The last is the largest topic with a
/// known size. Before it comes the oldest topic whose brokers have not reported a size yet: unlike
/// the short-lived topics of a test pipeline, it is likely to be large.
fn sort_by_value(candidates: &mut [Candidate]) {
    let largest_measured = candidates
        .iter()
        .filter(|candidate| candidate.bytes.is_some())
        .max_by_key(|candidate| candidate.value())
        .map(|candidate| candidate.id);
    let oldest_unmeasured = candidates
        .iter()
        .filter(|candidate| candidate.bytes.is_none())
        .min_by_key(|candidate| candidate.first_group)
        .map(|candidate| candidate.id);

    candidates.sort_by_key(|candidate| {
        let is_largest = Some(candidate.id) == largest_measured;
        let is_oldest = Some(candidate.id) == oldest_unmeasured;
        (is_largest, is_oldest, candidate.value())
    });
}
