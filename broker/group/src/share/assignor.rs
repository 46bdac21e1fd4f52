//! The `simple` assignor.
//!
//! Topics with the same subscribers are assigned together. If they have at least as many partitions
//! as subscribers, each partition gets one member. Otherwise each member gets one partition, and
//! the members share partitions. Either way the counts differ by at most one, and as much of the
//! previous assignment is kept as that allows.

use super::{PartitionId, ShareGroup};
use crate::catalog::TopicCatalog;
use crate::consumer::Partitions;
use std::collections::BTreeMap;

impl ShareGroup {
    /// Returns the new target of each member, in the order of the members.
    pub(super) fn compute_targets(&self, catalog: &TopicCatalog) -> Vec<Partitions> {
        let members = Vec::from_iter(self.members.values());
        let mut by_subscribers: BTreeMap<Vec<usize>, Vec<PartitionId>> = BTreeMap::new();
        for (&topic, tracked) in &self.topics {
            // An undeletion may have given the topic another name than the tracked one.
            let Some(current) = catalog.topic_by_id(&topic) else {
                continue;
            };

            let subscribers: Vec<usize> = (0..members.len())
                .filter(|&member| members[member].topics.contains(&current.name))
                .collect();
            if !subscribers.is_empty() && !tracked.ready.is_empty() {
                let partitions = tracked
                    .ready
                    .iter()
                    .map(|&index| PartitionId { topic, index });
                by_subscribers
                    .entry(subscribers)
                    .or_default()
                    .extend(partitions);
            }
        }

        let mut targets = vec![Partitions::new(); members.len()];
        for (subscribers, partitions) in by_subscribers {
            let previous =
                Vec::from_iter(subscribers.iter().map(|&member| &members[member].target));
            for (subscriber, partition) in pair_up(&previous, &partitions) {
                let target = &mut targets[subscribers[subscriber]];
                target
                    .entry(partition.topic)
                    .or_default()
                    .insert(partition.index);
            }
        }
        targets
    }
}

/// Pairs partitions with subscribers, which are identified by their position in `previous`.
fn pair_up(previous: &[&Partitions], partitions: &[PartitionId]) -> Vec<(usize, PartitionId)> {
    let has = |target: &Partitions, partition: &PartitionId| {
        let indexes = target.get(&partition.topic);
        indexes.is_some_and(|indexes| indexes.contains(&partition.index))
    };

    if partitions.len() >= previous.len() {
        let preferred = partitions
            .iter()
            .map(|partition| previous.iter().position(|target| has(target, partition)));
        let subscribers = spread(preferred.collect(), previous.len());
        subscribers
            .into_iter()
            .zip(partitions.iter().copied())
            .collect()
    } else {
        let preferred = previous.iter().map(|target| {
            partitions
                .iter()
                .position(|partition| has(target, partition))
        });
        let positions = spread(preferred.collect(), partitions.len());
        positions
            .into_iter()
            .map(|position| partitions[position])
            .enumerate()
            .collect()
    }
}

/// Spreads items evenly over bins. Takes the preferred bin of each item, and returns its bin.
fn spread(mut preferred: Vec<Option<usize>>, bins: usize) -> Vec<usize> {
    let quota = preferred.len() / bins;
    let mut extras = preferred.len() % bins;
    let mut sizes = vec![0; bins];
    let mut try_add = |bin: usize| {
        if sizes[bin] == quota && extras > 0 {
            extras -= 1;
        } else if sizes[bin] >= quota {
            return false;
        }
        sizes[bin] += 1;
        true
    };

    for choice in &mut preferred {
        *choice = choice.filter(|&bin| try_add(bin));
    }

    // The other items go to the bins in turn, so that a topic's partitions reach many members.
    // The bins have room for exactly these items.
    let mut free = (0..bins).cycle().filter(|&bin| try_add(bin));
    preferred
        .into_iter()
        .filter_map(|choice| choice.or_else(|| free.next()))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn spread_is_even_and_stable(
            bins in 1..8usize,
            choices in prop::collection::vec(0..12usize, 0..40),
        ) {
            let preferred = choices.iter().map(|&bin| (bin < bins).then_some(bin));
            let placed = spread(preferred.collect(), bins);

            prop_assert_eq!(placed.len(), choices.len());
            for bin in 0..bins {
                let size = placed.iter().filter(|&&other| other == bin).count();
                prop_assert!((placed.len() / bins..=placed.len().div_ceil(bins)).contains(&size));
            }
            let again = spread(placed.iter().copied().map(Some).collect(), bins);
            prop_assert_eq!(again, placed);
        }
    }
}
