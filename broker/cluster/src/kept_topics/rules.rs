//! Decides which kept topics to remove.

use millrace_metadata::deleted::{Deletion, KeptTopics};
use millrace_metadata::{BrokerState, MetadataImage, Topic};
use uuid::Uuid;

/// A kept topic with its bytes in one log directory.
pub(super) struct StoredTopic<'a> {
    pub id: Uuid,
    pub deletion: &'a Deletion,
    pub bytes: u64,
}

pub(super) fn expired(image: &MetadataImage, lifetime_ms: i64, now_ms: i64) -> KeptTopics {
    select(image, |_, deletion| {
        lifetime_ms == 0 || now_ms.saturating_sub(deletion.deleted_at_ms) >= lifetime_ms
    })
}

pub(super) fn empty(image: &MetadataImage) -> KeptTopics {
    select(image, |_, deletion| {
        deletion
            .complete_size()
            .is_some_and(|size| !size.has_records)
    })
}

/// Returns the kept topics on the draining brokers that have no other replicas left.
pub(super) fn stranded(image: &MetadataImage) -> KeptTopics {
    let mut drained = Vec::from_iter(image.brokers.keys().copied());
    drained.retain(|id| {
        image.broker_state(*id) == BrokerState::Draining && image.usage.live_replicas(*id) == 0
    });
    select(image, |topic, _| {
        drained.iter().any(|id| topic.has_replica_on(*id))
    })
}

fn select(image: &MetadataImage, is_selected: impl Fn(&Topic, &Deletion) -> bool) -> KeptTopics {
    image
        .topics
        .kept()
        .filter(|(topic, deletion)| !deletion.is_held && is_selected(topic, deletion))
        .map(|(topic, deletion)| (topic.id, deletion.version))
        .collect()
}

/// Returns the topics that were deleted first, until they have `missing_bytes` together.
pub(super) fn oldest_covering(mut topics: Vec<StoredTopic<'_>>, missing_bytes: u64) -> KeptTopics {
    topics.retain(|topic| topic.bytes > 0 && !topic.deletion.is_held);
    topics.sort_by_key(|topic| topic.deletion.version);

    let mut victims = KeptTopics::new();
    let mut freed_bytes = 0;
    for topic in topics {
        if freed_bytes >= missing_bytes {
            break;
        }
        freed_bytes += topic.bytes;
        victims.insert(topic.id, topic.deletion.version);
    }
    victims
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn oldest_topics_with_bytes_on_the_disk_give_way_until_there_is_room() {
        let deletions = [4, 1, 3, 2].map(|version| Deletion {
            version,
            ..Deletion::default()
        });
        let victims = |missing_bytes| {
            let topics = deletions.iter().map(|deletion| StoredTopic {
                id: Uuid::from_u128(deletion.version.into()),
                deletion,
                bytes: if deletion.version == 1 { 0 } else { 100 },
            });
            Vec::from_iter(oldest_covering(topics.collect(), missing_bytes).into_values())
        };

        assert_eq!(victims(100), [2]);
        assert_eq!(victims(101), [2, 3]);
        assert_eq!(victims(1_000), [2, 3, 4]);
    }
}
