//! Makes the balance optimal when subscriptions differ.
//!
//! An overloaded member may share no topic with an underloaded one, yet a third member that shares
//! topics with both can take a partition from the first and pass one to the second. Partitions move
//! along the shortest such chains (augmenting paths) until no chain leads from any member to a
//! member whose load is at least two lower. The result is an optimal semi-matching: no assignment
//! has a lower maximum or a higher minimum load.
//!
//! This is Dinic's algorithm, run once for each load level from the highest down. A phase takes
//! time linear in the number of subscriptions, and there are about as many phases as distinct
//! loads.

use super::shares::Shares;

const UNREACHABLE: usize = usize::MAX;

/// The limit on the edges that all phases visit, because the search runs under the coordinator's
/// lock. Beyond it, the assignment is valid, but may be less balanced than is possible.
const MAX_EDGE_VISITS: usize = 100_000_000;

/// One link of a chain: a partition of `pool` moves between two subscriber indexes.
struct Transfer {
    pool: usize,
    donor: usize,
    receiver: usize,
}

struct ChainSearch<'s, 'a> {
    shares: &'s mut Shares<'a>,
    /// For each member, the pools it subscribes to and its subscriber index in each.
    memberships: Vec<Vec<(usize, usize)>>,
    /// The load of the source members. A member whose load is at least two lower is a sink.
    load: usize,
    /// The distance from each member, and from each pool, to the nearest sink, counted in pools.
    member_distance: Vec<usize>,
    pool_distance: Vec<usize>,
    /// Search cursors into each member's `memberships` and each pool's subscribers.
    member_cursor: Vec<usize>,
    pool_cursor: Vec<usize>,
}

pub fn balance(shares: &mut Shares<'_>) {
    let min_load = shares.load.iter().min().copied().unwrap_or(0);
    let max_load = shares.load.iter().max().copied().unwrap_or(0);
    if max_load < min_load + 2 {
        return;
    }

    let mut memberships = vec![Vec::new(); shares.load.len()];
    for (pool, index) in shares.subscriptions.pools.iter().zip(0..) {
        for (subscriber, member) in pool.subscribers.iter().enumerate() {
            memberships[*member].push((index, subscriber));
        }
    }
    let edges: usize = memberships.iter().map(|pools| 1 + pools.len()).sum();
    let mut chains = ChainSearch {
        member_distance: vec![UNREACHABLE; shares.load.len()],
        pool_distance: vec![UNREACHABLE; shares.counts.len()],
        member_cursor: Vec::new(),
        pool_cursor: Vec::new(),
        memberships,
        load: max_load,
        shares,
    };

    for _ in 0..MAX_EDGE_VISITS / edges {
        if chains.run_phase() {
            continue;
        }
        // The minimum load only grows, so a load level that cannot be improved now never can be.
        let lower = chains
            .shares
            .load
            .iter()
            .filter(|load| **load < chains.load);
        match lower.max() {
            Some(load) if *load >= min_load + 2 => chains.load = *load,
            _ => return,
        }
    }
}

impl ChainSearch<'_, '_> {
    /// Runs one phase of Dinic's algorithm. Returns true if any partition moved.
    fn run_phase(&mut self) -> bool {
        self.compute_distances();
        self.member_cursor = vec![0; self.member_distance.len()];
        self.pool_cursor = vec![0; self.pool_distance.len()];
        let mut moved = false;
        for member in 0..self.member_distance.len() {
            if self.shares.load[member] == self.load && self.member_distance[member] != UNREACHABLE
            {
                moved |= self.augment_from(member);
            }
        }
        moved
    }

    /// Computes the distances to the nearest sink by breadth-first search.
    fn compute_distances(&mut self) {
        self.member_distance.fill(UNREACHABLE);
        self.pool_distance.fill(UNREACHABLE);
        let mut reached: Vec<usize> = (0..self.member_distance.len())
            .filter(|index| self.shares.load[*index] + 2 <= self.load)
            .collect();
        for receiver in &reached {
            self.member_distance[*receiver] = 0;
        }
        let mut next = 0;
        while let Some(member) = reached.get(next).copied() {
            next += 1;
            let distance = self.member_distance[member] + 1;
            for (pool, _) in &self.memberships[member] {
                if self.pool_distance[*pool] != UNREACHABLE {
                    continue;
                }
                self.pool_distance[*pool] = distance;
                let subscribers = &self.shares.subscriptions.pools[*pool].subscribers;
                for (donor, count) in subscribers.iter().zip(&self.shares.counts[*pool]) {
                    if *count > 0 && self.member_distance[*donor] == UNREACHABLE {
                        self.member_distance[*donor] = distance;
                        reached.push(*donor);
                    }
                }
            }
        }
    }

    fn augment_from(&mut self, source: usize) -> bool {
        let mut chain: Vec<Transfer> = Vec::new();
        let mut member = source;
        while self.member_distance[member] > 0 {
            if let Some((transfer, receiver)) = self.next_transfer(member) {
                chain.push(transfer);
                member = receiver;
                continue;
            }
            self.member_distance[member] = UNREACHABLE;
            match chain.pop() {
                Some(transfer) => {
                    member =
                        self.shares.subscriptions.pools[transfer.pool].subscribers[transfer.donor]
                }
                None => return false,
            }
        }
        for transfer in chain {
            self.shares.counts[transfer.pool][transfer.donor] -= 1;
            self.shares.counts[transfer.pool][transfer.receiver] += 1;
        }
        self.shares.load[source] -= 1;
        self.shares.load[member] += 1;
        true
    }

    /// Returns the next transfer from this member toward a sink, and the member that receives it.
    fn next_transfer(&mut self, member: usize) -> Option<(Transfer, usize)> {
        while let Some((pool, donor)) = self.memberships[member]
            .get(self.member_cursor[member])
            .copied()
        {
            let distance = self.pool_distance[pool];
            if distance == self.member_distance[member] && self.shares.counts[pool][donor] > 0 {
                let subscribers = &self.shares.subscriptions.pools[pool].subscribers;
                while let Some(to) = subscribers.get(self.pool_cursor[pool]).copied() {
                    let is_nearer = self.member_distance[to] != UNREACHABLE
                        && self.member_distance[to] + 1 == distance;
                    let is_full =
                        self.member_distance[to] == 0 && self.shares.load[to] + 2 > self.load;
                    if is_nearer && !is_full {
                        let receiver = self.pool_cursor[pool];
                        return Some((
                            Transfer {
                                pool,
                                donor,
                                receiver,
                            },
                            to,
                        ));
                    }
                    self.pool_cursor[pool] += 1;
                }
            }
            self.member_cursor[member] += 1;
        }
        None
    }
}
