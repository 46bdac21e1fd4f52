//! Among equally balanced shares, finds those that leave the most partitions with their previous
//! owners.
//!
//! Balancing may take a partition from a member in one pool and give it one in another. This pass
//! exchanges shares along a cycle whenever that reduces the number of moves. In each link, a member
//! releases a partition of one pool and receives one of another, or two members whose loads differ
//! by one swap loads.
//!
//! Such an exchange is a negative-cost cycle in the graph of members and pools, and the
//! Bellman-Ford algorithm finds it. When none remains, the shares are optimal.

use super::shares::Shares;

/// Limit on relaxation passes over all subscriptions. Only large groups reach it, and they keep the
/// best result found so far.
const MAX_PASSES: usize = 128;

/// A member's predecessor on its cheapest path.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Predecessor {
    Start,
    /// Reached by receiving a partition from this pool.
    Pool(usize),
    /// Reached by swapping loads with this member, whose load is one lower.
    Member(usize),
}

struct CycleSearch<'s, 'a> {
    shares: &'s mut Shares<'a>,
    previous: &'s [Vec<usize>],
    /// For each member, the lowest cost of moving a partition to it, and its predecessor.
    members: Vec<(i32, Predecessor)>,
    /// For each pool, the lowest cost and the subscriber index of the donor.
    pools: Vec<(i32, Option<usize>)>,
}

/// Minimizes moves without changing the balance. `previous` holds the shares before any move.
pub fn minimize_moves(shares: &mut Shares<'_>, previous: &[Vec<usize>]) {
    let mut counts = shares
        .counts
        .iter()
        .flatten()
        .zip(previous.iter().flatten());
    if shares.counts.len() < 2 || counts.all(|(count, previous)| count >= previous) {
        return;
    }
    let mut search = CycleSearch {
        members: Vec::new(),
        pools: Vec::new(),
        shares,
        previous,
    };
    search.reset();
    for _ in 0..MAX_PASSES {
        if !search.relax() {
            return;
        }
        if search.apply_cycles() {
            search.reset();
        }
    }
}

impl CycleSearch<'_, '_> {
    fn reset(&mut self) {
        self.members = vec![(0, Predecessor::Start); self.shares.load.len()];
        self.pools = vec![(0, None); self.shares.counts.len()];
    }

    /// Runs one relaxation pass. Returns true if any path became cheaper.
    fn relax(&mut self) -> bool {
        let mut changed = self.relax_load_swaps();
        for (index, pool) in self.shares.subscriptions.pools.iter().enumerate() {
            let counts = self.shares.counts[index].iter().zip(&self.previous[index]);
            let counts = || pool.subscribers.iter().zip(counts.clone());
            let (min_cost, donor) = &mut self.pools[index];
            for (subscriber, (member, (count, previous))) in counts().enumerate() {
                // Releasing a newly received partition saves a move.
                let cost = self.members[*member].0 - i32::from(count > previous);
                if *count > 0 && cost < *min_cost {
                    (*min_cost, *donor) = (cost, Some(subscriber));
                    changed = true;
                }
            }
            for (member, (count, previous)) in counts() {
                // Receiving a partition costs a move, unless it restores one that the member had
                // before.
                let cost = *min_cost + i32::from(count >= previous);
                if cost < self.members[*member].0 {
                    self.members[*member] = (cost, Predecessor::Pool(index));
                    changed = true;
                }
            }
        }
        changed
    }

    /// Relaxes the edges along which two members whose loads differ by one swap loads.
    fn relax_load_swaps(&mut self) -> bool {
        let max_load = self.shares.load.iter().max().copied().unwrap_or(0);
        let mut cheapest = vec![None; max_load + 1];
        for (index, load) in self.shares.load.iter().enumerate() {
            let (cost, _) = self.members[index];
            if cheapest[*load].is_none_or(|(min_cost, _)| cost < min_cost) {
                cheapest[*load] = Some((cost, index));
            }
        }
        let mut changed = false;
        for (index, load) in self.shares.load.iter().enumerate() {
            let less_loaded = load.checked_sub(1).and_then(|load| cheapest[load]);
            if let Some((cost, from)) =
                less_loaded.filter(|(cost, _)| *cost < self.members[index].0)
            {
                self.members[index] = (cost, Predecessor::Member(from));
                changed = true;
            }
        }
        changed
    }

    /// Applies every cycle in the predecessor graph. Returns true if there was one.
    fn apply_cycles(&mut self) -> bool {
        let mut seen = vec![0; self.members.len()];
        let mut applied = false;
        for first in 0..seen.len() {
            let mut member = first;
            while seen[member] == 0 {
                seen[member] = first + 1;
                match self.donor(member) {
                    Some(donor) => member = donor,
                    None => break,
                }
            }
            let is_new = seen[member] == first + 1;
            if is_new && self.donor(member).is_some() {
                self.apply_cycle(member);
                applied = true;
            }
        }
        applied
    }

    fn donor(&self, member: usize) -> Option<usize> {
        match self.members[member].1 {
            Predecessor::Start => None,
            Predecessor::Member(donor) => Some(donor),
            Predecessor::Pool(pool) => {
                Some(self.shares.subscriptions.pools[pool].subscribers[self.pools[pool].1?])
            }
        }
    }

    fn apply_cycle(&mut self, first: usize) {
        let mut member = first;
        loop {
            let Some(donor) = self.donor(member) else {
                return;
            };
            match self.members[member].1 {
                Predecessor::Pool(pool) => {
                    let subscribers = &self.shares.subscriptions.pools[pool].subscribers;
                    let receiver = subscribers.binary_search(&member).ok();
                    if let (Some(receiver), Some(donor)) = (receiver, self.pools[pool].1) {
                        self.shares.counts[pool][donor] -= 1;
                        self.shares.counts[pool][receiver] += 1;
                    }
                }
                // The member with the lower load keeps the extra partition, and the other member
                // loses one.
                Predecessor::Member(less_loaded) => {
                    self.shares.load[less_loaded] += 1;
                    self.shares.load[member] -= 1;
                }
                Predecessor::Start => return,
            }
            member = donor;
            if member == first {
                return;
            }
        }
    }
}
