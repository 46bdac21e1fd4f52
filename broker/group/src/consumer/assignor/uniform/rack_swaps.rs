//! Improves rack locality without changing the balance.
//!
//! Within a pool, a partition whose owner is in a rack without a replica moves to a member in a
//! replica rack. It either goes to a member with a lower load, or is swapped for one of that
//! member's partitions, provided that the number of rack matches increases. Each step gains a
//! match, so there are at most as many steps as partitions. Longer exchanges, such as a rotation
//! among three racks, are not considered.

use super::ReplicaRacks;
use super::shares::Shares;
use std::collections::{BTreeSet, HashMap, VecDeque};

pub fn improve_rack_matches(
    shares: &mut Shares<'_>,
    owners: &mut [Vec<usize>],
    replicas: &ReplicaRacks,
) {
    let subscriptions = shares.subscriptions;
    // A move in one pool can enable a move in another.
    let mut changed = true;
    while changed {
        changed = false;
        for (pool, owners) in owners.iter_mut().enumerate() {
            let subscribers = &subscriptions.pools[pool].subscribers;
            let racks: Vec<_> = subscribers
                .iter()
                .map(|member| subscriptions.racks[*member])
                .collect();
            let search = SwapSearch::new(
                &replicas[pool],
                &racks,
                subscribers,
                &mut shares.load,
                owners,
            );
            changed |= search.is_some_and(SwapSearch::run);
        }
    }
}

/// The swap search for one pool. It updates `owners` and the loads, but not `Shares::counts`.
struct SwapSearch<'t> {
    replicas: &'t [Vec<usize>],
    /// The rack of each subscriber.
    racks: &'t [Option<usize>],
    members: &'t [usize],
    load: &'t mut [usize],
    owners: &'t mut [usize],
    /// Subscribers, ordered by (rack, load, subscriber index).
    by_load: BTreeSet<(usize, usize, usize)>,
    /// By rack, the partitions that are assigned there but have no replica there. Entries may be
    /// stale.
    misplaced: HashMap<usize, Vec<usize>>,
    /// By (current rack, other rack), the partitions that have a replica in both. Entries may be
    /// stale.
    movable: HashMap<(usize, usize), Vec<usize>>,
}

impl<'t> SwapSearch<'t> {
    /// Returns `None` if no partition's rack match can be improved.
    fn new(
        replicas: &'t [Vec<usize>],
        racks: &'t [Option<usize>],
        members: &'t [usize],
        load: &'t mut [usize],
        owners: &'t mut [usize],
    ) -> Option<SwapSearch<'t>> {
        let mut search = SwapSearch {
            replicas,
            racks,
            members,
            load,
            owners,
            by_load: BTreeSet::new(),
            misplaced: HashMap::new(),
            movable: HashMap::new(),
        };
        (0..replicas.len()).find(|partition| search.could_match(*partition))?;
        for (subscriber, rack) in racks.iter().enumerate() {
            let load = search.load[members[subscriber]];
            search
                .by_load
                .extend(rack.map(|rack| (rack, load, subscriber)));
        }
        for partition in 0..replicas.len() {
            search.index_partition(partition);
        }
        Some(search)
    }

    fn rack(&self, partition: usize) -> Option<usize> {
        self.racks[self.owners[partition]]
    }

    fn matches(&self, partition: usize) -> bool {
        self.rack(partition)
            .is_some_and(|rack| self.replicas[partition].contains(&rack))
    }

    fn could_match(&self, partition: usize) -> bool {
        !self.replicas[partition].is_empty() && !self.matches(partition)
    }

    fn index_partition(&mut self, partition: usize) {
        let Some(rack) = self.rack(partition) else {
            return;
        };
        if !self.matches(partition) {
            self.misplaced.entry(rack).or_default().push(partition);
            return;
        }
        for other in self.replicas[partition]
            .iter()
            .filter(|other| **other != rack)
        {
            self.movable
                .entry((rack, *other))
                .or_default()
                .push(partition);
        }
    }

    fn run(mut self) -> bool {
        let mut changed = false;
        let mut queue: VecDeque<usize> = (0..self.owners.len()).collect();
        while let Some(partition) = queue.pop_front() {
            if !self.could_match(partition) {
                continue;
            }
            let subscriber = self.owners[partition];
            if let Some(receiver) = self.less_loaded(partition) {
                self.shift_load(subscriber, receiver);
                self.owners[partition] = receiver;
            } else if let Some(other) = self.swap_partner(partition) {
                self.owners.swap(partition, other);
                self.index_partition(other);
                queue.push_back(other);
            } else {
                continue;
            }
            self.index_partition(partition);
            changed = true;
        }
        changed
    }

    /// Finds a less loaded subscriber in a replica rack. The shares are balanced, so its load is
    /// lower by exactly one and the two members merely swap loads.
    fn less_loaded(&self, partition: usize) -> Option<usize> {
        let load = self.load[self.members[self.owners[partition]]];
        let racks = self.replicas[partition].iter();
        let less_loaded = |rack: &usize| self.by_load.range((*rack, 0, 0)..(*rack, load, 0)).next();
        racks
            .filter_map(less_loaded)
            .map(|(_, _, subscriber)| *subscriber)
            .next()
    }

    fn shift_load(&mut self, donor: usize, receiver: usize) {
        for (subscriber, is_receiver) in [(donor, false), (receiver, true)] {
            let load = &mut self.load[self.members[subscriber]];
            let before = *load;
            *load = if is_receiver { before + 1 } else { before - 1 };
            if let Some(rack) = self.racks[subscriber] {
                self.by_load.remove(&(rack, before, subscriber));
                self.by_load.insert((rack, *load, subscriber));
            }
        }
    }

    /// Finds a partition to swap with. It is assigned in one of this partition's replica racks, and
    /// either has no replica there or also has one in this partition's current rack.
    fn swap_partner(&mut self, partition: usize) -> Option<usize> {
        let current_rack = self.rack(partition);
        for replica_rack in &self.replicas[partition] {
            while let Some(other) = self.misplaced.get_mut(replica_rack).and_then(Vec::pop) {
                if self.rack(other) == Some(*replica_rack) && !self.matches(other) {
                    return Some(other);
                }
            }
            let Some(current_rack) = current_rack else {
                continue;
            };
            while let Some(other) = self
                .movable
                .get_mut(&(*replica_rack, current_rack))
                .and_then(Vec::pop)
            {
                if self.rack(other) == Some(*replica_rack) {
                    return Some(other);
                }
            }
        }
        None
    }
}
