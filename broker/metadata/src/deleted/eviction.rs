//! Chooses which deleted topics to remove early, so that a metadata change fits the limits.
//!
//! The limits admit a change as if no topic were kept. The same log entry then removes kept topics
//! until the whole image is within the limits again, so a client never meets a limit because of them.

use super::{Deletion, KeptTopicsRemoved, RemovalCause};
use crate::change::ChangeKind;
use crate::limits::{added_replicas, bytes_before_and_after};
use crate::{MetadataImage, MetadataLimits, Topic};
use std::collections::BTreeMap;
use uuid::Uuid;

/// Every broker looks at each kept topic once a second, and one response lists them all.
pub const MAX_KEPT_TOPICS: usize = 1_000;

/// The limit that includes topics whose size is not known yet. Most topics of a bulk deletion turn
/// out to be empty or small a few seconds later, and must not push out larger ones meanwhile.
const MAX_WITH_UNMEASURED: usize = 5 * MAX_KEPT_TOPICS;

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
    let mut by_principal: BTreeMap<&str, Vec<(Uuid, &Deletion)>> = BTreeMap::new();
    for (topic, deletion) in image.topics.kept() {
        if !deletion.is_held && is_selected(topic) {
            let topics = by_principal.entry(&deletion.principal).or_default();
            topics.push((topic.id, deletion));
        }
    }

    // A topic's rank is the number of its principal's topics that are more valuable.
    let mut ranked = Vec::new();
    for mut topics in by_principal.into_values() {
        sort_by_value(&mut topics);
        let ranks = topics.into_iter().rev().enumerate();
        ranked.extend(ranks.map(|(rank, (id, deletion))| (rank, deletion, id)));
    }
    ranked.sort_by_key(|(rank, deletion, _)| (std::cmp::Reverse(*rank), value(deletion)));
    ranked.into_iter().map(|(.., id)| id).collect()
}

/// Sorts one principal's topics, the least valuable first.
///
/// A topic that was deleted a moment ago has no size yet, and may be large. It outranks all measured
/// topics but the largest, which a fast series of deletions could otherwise push out.
fn sort_by_value(topics: &mut [(Uuid, &Deletion)]) {
    topics.sort_by_key(|(_, deletion)| value(deletion));

    let measured = topics.partition_point(|(_, deletion)| deletion.size.is_some());
    if let Some(largest) = measured.checked_sub(1) {
        topics[largest..].rotate_left(1);
    }
}

/// Orders by size, with an unknown size as the largest, and then from old to new.
fn value(deletion: &Deletion) -> (u64, u64) {
    let bytes = deletion.size.map_or(u64::MAX, |size| size.bytes);
    (bytes, deletion.version)
}
