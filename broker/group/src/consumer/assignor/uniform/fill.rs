//! Distributes unassigned partitions to the least loaded members, preferring a rack with a replica.

use super::ReplicaRacks;
use super::shares::Shares;
use std::cmp::Reverse;
use std::collections::{BinaryHeap, HashMap};

/// A min-heap of (load, subscriber index). An entry's load may be lower than the current load.
type LoadHeap = BinaryHeap<Reverse<(usize, usize)>>;

struct PoolFiller<'f> {
    subscribers: &'f [usize],
    load: &'f mut [usize],
    counts: &'f mut [usize],
    all: LoadHeap,
    by_rack: HashMap<usize, LoadHeap>,
}

/// Distributes the unassigned partitions of all pools. `previous_owners` holds each partition's
/// previous owner.
pub fn assign_unowned(
    shares: &mut Shares<'_>,
    previous_owners: &[Vec<Option<usize>>],
    replicas: &ReplicaRacks,
) {
    for (index, pool) in shares.subscriptions.pools.iter().enumerate() {
        let mut free: Vec<&[usize]> = previous_owners[index]
            .iter()
            .zip(&replicas[index])
            .filter(|(subscriber, _)| subscriber.is_none())
            .map(|(_, racks)| racks.as_slice())
            .collect();
        if free.is_empty() {
            continue;
        }

        let mut by_rack: HashMap<usize, LoadHeap> = HashMap::new();
        let mut all = Vec::with_capacity(pool.subscribers.len());
        for (subscriber, member) in pool.subscribers.iter().enumerate() {
            let entry = Reverse((shares.load[*member], subscriber));
            all.push(entry);
            if let Some(rack) = shares.subscriptions.racks[*member] {
                by_rack.entry(rack).or_default().push(entry);
            }
        }
        let mut pool = PoolFiller {
            subscribers: &pool.subscribers,
            load: &mut shares.load,
            counts: &mut shares.counts[index],
            all: all.into(),
            by_rack,
        };

        // Assign rack matches first, so that partitions without a match do not use up their
        // members.
        free.retain(|racks| !pool.assign_in_racks(racks));
        for racks in free {
            if !pool.assign_in_racks(racks) {
                pool.assign_to_least_loaded();
            }
        }
    }
}

impl PoolFiller<'_> {
    /// Assigns a partition to a least loaded member in one of these racks. Returns false if there
    /// is none.
    fn assign_in_racks(&mut self, racks: &[usize]) -> bool {
        if racks.is_empty() {
            return false;
        }
        let Some((min_load, _)) = least_loaded(&mut self.all, self.subscribers, self.load) else {
            return false;
        };
        for rack in racks {
            let rack_heap = self.by_rack.get_mut(rack);
            let subscriber = rack_heap
                .and_then(|rack_heap| least_loaded(rack_heap, self.subscribers, self.load));
            if let Some((load, subscriber)) = subscriber
                && load == min_load
            {
                self.assign_to(subscriber);
                return true;
            }
        }
        false
    }

    fn assign_to_least_loaded(&mut self) {
        if let Some((_, subscriber)) = least_loaded(&mut self.all, self.subscribers, self.load) {
            self.assign_to(subscriber);
        }
    }

    fn assign_to(&mut self, subscriber: usize) {
        self.counts[subscriber] += 1;
        self.load[self.subscribers[subscriber]] += 1;
    }
}

/// Returns the load and index of the least loaded subscriber, refreshing stale heap entries.
fn least_loaded(
    heap: &mut LoadHeap,
    subscribers: &[usize],
    load: &[usize],
) -> Option<(usize, usize)> {
    loop {
        let mut first = heap.peek_mut()?;
        let current_load = load[subscribers[first.0.1]];
        if first.0.0 == current_load {
            return Some(first.0);
        }
        first.0.0 = current_load;
    }
}
