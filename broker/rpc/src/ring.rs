//! The ring that determines which brokers monitor each other. Brokers are ordered by a hash of
//! their ID, so that the consecutive IDs of one rack are not adjacent. Each broker builds the ring
//! from its own connections, and the brokers need not agree on it.

use std::collections::BTreeMap;
use std::ops::Bound;

use super::BrokerId;

/// The number of responsive neighbors that a broker monitors in each direction of the ring.
const NEIGHBORS_PER_SIDE: usize = 3;

/// The other brokers by their position.
#[derive(Debug, Default)]
pub(super) struct Ring(BTreeMap<u32, BrokerId>);

#[derive(Debug, Default)]
pub(super) struct Neighbors {
    pub(super) brokers: Vec<BrokerId>,
    /// Whether all of the nearest brokers in one direction are suspected.
    pub(super) has_silent_side: bool,
}

/// Fibonacci hashing. The factor is odd, so no two IDs have the same position.
fn position(broker: BrokerId) -> u32 {
    (broker as u32).wrapping_mul(0x9e37_79b9)
}

impl Ring {
    pub(super) fn insert(&mut self, broker: BrokerId) {
        self.0.insert(position(broker), broker);
    }

    /// Returns whether the broker was on the ring.
    pub(super) fn remove(&mut self, broker: BrokerId) -> bool {
        self.0.remove(&position(broker)).is_some()
    }

    pub(super) fn contains(&self, broker: BrokerId) -> bool {
        self.0.contains_key(&position(broker))
    }

    /// Returns every broker once, beginning after the position of `broker`.
    pub(super) fn after(&self, broker: BrokerId) -> impl DoubleEndedIterator<Item = BrokerId> {
        let start = position(broker);
        let following = self.0.range((Bound::Excluded(start), Bound::Unbounded));
        following.chain(self.0.range(..=start)).map(|(_, id)| *id)
    }

    /// Returns the nearest brokers on both sides of `me`. A suspected broker is included but does
    /// not count, because the brokers behind it may have lost all their other neighbors.
    pub(super) fn neighbors(
        &self,
        me: BrokerId,
        is_suspected: impl Fn(BrokerId) -> bool,
    ) -> Neighbors {
        let mut neighbors = Neighbors::default();
        neighbors.add_side(self.after(me), &is_suspected);
        neighbors.add_side(self.after(me).rev(), &is_suspected);
        neighbors.brokers.sort_unstable();
        neighbors.brokers.dedup();
        neighbors
    }
}

impl Neighbors {
    fn add_side(
        &mut self,
        side: impl Iterator<Item = BrokerId>,
        is_suspected: impl Fn(BrokerId) -> bool,
    ) {
        let mut responsive = 0;
        for (broker, distance) in side.zip(1..) {
            self.brokers.push(broker);
            responsive += usize::from(!is_suspected(broker));
            self.has_silent_side |= distance == NEIGHBORS_PER_SIDE && responsive == 0;
            if responsive == NEIGHBORS_PER_SIDE {
                return;
            }
        }
    }
}
