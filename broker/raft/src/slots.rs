//! Slab storage for a worker's groups. A group is looked up by ID once per event, and by slot index
//! after that.

use std::collections::HashMap;
use std::hash::{BuildHasherDefault, Hasher};

use millrace_common::ports::RaftGroupId;

/// A fast multiplicative hasher for sequentially allocated IDs. Clients cannot choose them, so it
/// need not resist collision attacks.
#[derive(Default)]
struct MultiplicativeHasher(u64);

impl Hasher for MultiplicativeHasher {
    fn finish(&self) -> u64 {
        self.0
    }

    fn write(&mut self, bytes: &[u8]) {
        for byte in bytes {
            self.write_u64(u64::from(*byte));
        }
    }

    fn write_u64(&mut self, value: u64) {
        let product = (self.0 ^ value).wrapping_mul(0x9e37_79b9_7f4a_7c15);
        self.0 = product ^ (product >> 32);
    }
}

/// Slots are allocated this many at a time. A single vector would copy all groups when it grows,
/// which is more than 100 MiB in one step on a large broker.
const SLOTS_PER_CHUNK: usize = 256;

/// Maps group IDs to slots. The slot of a removed group is reused.
pub(super) struct GroupSlots<G> {
    slot_indexes: HashMap<RaftGroupId, usize, BuildHasherDefault<MultiplicativeHasher>>,
    chunks: Vec<Vec<Option<G>>>,
    free: Vec<usize>,
}

impl<G> GroupSlots<G> {
    pub(super) fn new() -> Self {
        GroupSlots {
            slot_indexes: HashMap::default(),
            chunks: Vec::new(),
            free: Vec::new(),
        }
    }

    pub(super) fn len(&self) -> usize {
        self.slot_indexes.len()
    }

    /// Returns the number of slots, including free ones. It never decreases.
    pub(super) fn slot_count(&self) -> usize {
        self.len() + self.free.len()
    }

    pub(super) fn slot(&self, id: RaftGroupId) -> Option<usize> {
        self.slot_indexes.get(&id).copied()
    }

    pub(super) fn at(&self, slot: usize) -> Option<&G> {
        let chunk = self.chunks.get(slot / SLOTS_PER_CHUNK)?;
        chunk.get(slot % SLOTS_PER_CHUNK)?.as_ref()
    }

    pub(super) fn at_mut(&mut self, slot: usize) -> Option<&mut G> {
        let chunk = self.chunks.get_mut(slot / SLOTS_PER_CHUNK)?;
        chunk.get_mut(slot % SLOTS_PER_CHUNK)?.as_mut()
    }

    pub(super) fn get(&self, id: RaftGroupId) -> Option<&G> {
        self.at(self.slot(id)?)
    }

    pub(super) fn get_mut(&mut self, id: RaftGroupId) -> Option<&mut G> {
        self.at_mut(self.slot(id)?)
    }

    /// Inserts a group that is not present yet, and returns its slot.
    pub(super) fn insert(&mut self, id: RaftGroupId, group: G) -> usize {
        // Without a free slot, the slots below `len` are all in use.
        let slot = self.free.pop().unwrap_or(self.len());
        if slot == self.chunks.len() * SLOTS_PER_CHUNK {
            self.chunks.push(Vec::with_capacity(SLOTS_PER_CHUNK));
        }
        let chunk = &mut self.chunks[slot / SLOTS_PER_CHUNK];
        match chunk.get_mut(slot % SLOTS_PER_CHUNK) {
            Some(free) => *free = Some(group),
            None => chunk.push(Some(group)),
        }
        self.slot_indexes.insert(id, slot);
        slot
    }

    pub(super) fn remove(&mut self, id: RaftGroupId) -> Option<(usize, G)> {
        let slot = self.slot_indexes.remove(&id)?;
        self.free.push(slot);
        let group = self.chunks[slot / SLOTS_PER_CHUNK][slot % SLOTS_PER_CHUNK].take()?;
        Some((slot, group))
    }

    /// Iterates over the groups in an arbitrary but deterministic order.
    pub(super) fn iter(&self) -> impl Iterator<Item = &G> {
        self.chunks.iter().flatten().flatten()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn group_keeps_its_slot_until_removed() {
        let mut slots = GroupSlots::new();
        let slot_indexes: Vec<usize> = (0..100)
            .map(|id| slots.insert(RaftGroupId(id), id))
            .collect();
        assert_eq!(slots.remove(RaftGroupId(7)), Some((slot_indexes[7], 7)));
        assert_eq!(slots.remove(RaftGroupId(7)), None);
        assert_eq!(slots.at(slot_indexes[7]), None);
        assert_eq!(slots.insert(RaftGroupId(500), 500), slot_indexes[7]);
        for id in (0..100).filter(|id| *id != 7).chain([500]) {
            assert_eq!(slots.get(RaftGroupId(id)), Some(&id));
        }
        assert_eq!((slots.len(), slots.iter().count()), (100, 100));
    }

    #[test]
    fn groups_stay_in_place_while_others_are_added() {
        let mut slots = GroupSlots::new();
        slots.insert(RaftGroupId(0), 0);
        let address = |slots: &GroupSlots<u64>| slots.at(0).map(std::ptr::from_ref);
        let before = address(&slots);
        for id in 1..1_000 {
            assert_eq!(slots.insert(RaftGroupId(id), id), id as usize);
            assert_eq!(address(&slots), before);
        }
        assert_eq!(slots.remove(RaftGroupId(300)), Some((300, 300)));
        assert_eq!(slots.insert(RaftGroupId(1_000), 300), 300);
        assert_eq!(slots.insert(RaftGroupId(1_001), 1_000), 1_000);
        assert!(slots.iter().copied().eq(0..=1_000));
    }
}
