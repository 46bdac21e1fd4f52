//! Shares: the number of partitions that each member gets from each pool.

use crate::consumer::assignor::subscriptions::Subscriptions;
use std::cmp::Reverse;
use std::collections::BinaryHeap;

/// Maximum number of passes that balance each pool separately. These cheap passes do most of the
/// work, and the chain search does the rest.
const MAX_BALANCE_ROUNDS: usize = 8;

pub struct Shares<'a> {
    pub subscriptions: &'a Subscriptions<'a>,
    /// The partition counts, by pool and subscriber index.
    pub counts: Vec<Vec<usize>>,
    /// Each member's total count across all pools.
    pub load: Vec<usize>,
}

impl<'a> Shares<'a> {
    /// Initializes the shares from the partitions that members previously had and may keep.
    pub fn from_previous(
        subscriptions: &'a Subscriptions<'a>,
        previous_owners: &[Vec<Option<usize>>],
    ) -> Shares<'a> {
        let mut load = vec![0; subscriptions.members.len()];
        let mut counts = Vec::with_capacity(subscriptions.pools.len());
        for (pool, previous_owners) in subscriptions.pools.iter().zip(previous_owners) {
            let mut pool_counts = vec![0; pool.subscribers.len()];
            for subscriber in previous_owners.iter().flatten() {
                pool_counts[*subscriber] += 1;
                load[pool.subscribers[*subscriber]] += 1;
            }
            counts.push(pool_counts);
        }
        Shares {
            subscriptions,
            counts,
            load,
        }
    }

    /// Within each pool, moves partitions from the most loaded to the least loaded members.
    pub fn balance_pools(&mut self) {
        for _ in 0..MAX_BALANCE_ROUNDS {
            let mut changed = false;
            for pool in 0..self.counts.len() {
                changed |= self.balance_pool(pool);
            }
            if !changed {
                break;
            }
        }
    }

    /// Balances one pool, and returns true if anything moved.
    ///
    /// Each heap may hold a stale load for a member that was updated through the other heap. This
    /// is harmless: a donor had the highest load and stays within one of the maximum, and a
    /// receiver had the lowest load and stays within one of the minimum.
    fn balance_pool(&mut self, pool: usize) -> bool {
        let subscribers = &self.subscriptions.pools[pool].subscribers;
        let counts = &mut self.counts[pool];
        let load = |subscriber: usize| self.load[subscribers[subscriber]];
        let donors = (0..counts.len()).filter(|subscriber| counts[*subscriber] > 0);
        let max_load = donors.clone().map(load).max().unwrap_or(0);
        let min_load = (0..counts.len()).map(load).min().unwrap_or(0);
        if max_load < min_load + 2 {
            return false;
        }

        let mut most_loaded: BinaryHeap<_> = donors
            .map(|subscriber| (load(subscriber), Reverse(subscriber)))
            .collect();
        let mut least_loaded: BinaryHeap<_> = (0..counts.len())
            .map(|subscriber| Reverse((load(subscriber), subscriber)))
            .collect();

        while let (Some(mut highest), Some(mut lowest)) =
            (most_loaded.peek_mut(), least_loaded.peek_mut())
        {
            if highest.0 < lowest.0.0 + 2 {
                break;
            }
            let (donor, receiver) = (highest.1.0, lowest.0.1);
            counts[donor] -= 1;
            counts[receiver] += 1;
            self.load[subscribers[donor]] -= 1;
            self.load[subscribers[receiver]] += 1;
            lowest.0.0 += 1;
            if counts[donor] == 0 {
                std::collections::binary_heap::PeekMut::pop(highest);
            } else {
                highest.0 -= 1;
            }
        }
        true
    }
}
