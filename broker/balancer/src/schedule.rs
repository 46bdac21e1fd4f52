//! Decides which planned moves start now.

use crate::{BlockedReassignment, Move};
use millrace_common::ports::RaftGroupId;
use millrace_metadata::{BrokerId, MetadataImage};
use std::collections::BTreeMap;

/// Bounds the metadata changes and leader transfers of one round.
const MAX_STARTS_PER_ROUND: usize = 100;

/// Removes and returns the moves that can start without any broker filling more than
/// `max_per_broker` replicas at a time. Reassignments that an administrator started count too. A
/// blocked one counts only for the broker that blocks it, so that it does not hold up other moves.
pub fn take_startable(
    queue: &mut Vec<Move>,
    image: &MetadataImage,
    blocked: &BTreeMap<RaftGroupId, BlockedReassignment>,
    max_per_broker: usize,
) -> Vec<Move> {
    let mut filling: BTreeMap<BrokerId, usize> = BTreeMap::new();
    for partition in image.topics.reassigning() {
        let blocked = blocked.get(&partition.group);
        let counts =
            |broker: &BrokerId| blocked.is_none_or(|blocked| blocked.broker == Some(*broker));
        for broker in partition.incoming_replicas().filter(counts) {
            *filling.entry(broker).or_default() += 1;
        }
    }
    let startable = queue.extract_if(.., |planned| {
        let is_busy = |broker| {
            filling
                .get(&broker)
                .is_some_and(|count| *count >= max_per_broker)
        };
        let can_start = !planned.added().any(is_busy);
        for broker in planned.added().filter(|_| can_start) {
            *filling.entry(broker).or_default() += 1;
        }
        can_start
    });
    startable.take(MAX_STARTS_PER_ROUND).collect()
}
