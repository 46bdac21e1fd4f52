//! Slab storage for a worker's groups. A group is looked up by ID once per event, and by slot index
//! after that.

use std::collections::HashMap;
use std::hash::{BuildHasherDefault, Hasher};

use millrace_common::ports::GroupId;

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

/// Maps group IDs to slots. The slot of a removed group is reused.
pub(super) struct GroupSlots<G> {
    slot_indexes: HashMap<GroupId, usize, BuildHasherDefault<MultiplicativeHasher>>,
    groups: Vec<Option<G>>,
    free: Vec<usize>,
}

impl<G> GroupSlots<G> {
    pub(super) fn new() -> Self {
        GroupSlots {
            slot_indexes: HashMap::default(),
            groups: Vec::new(),
            free: Vec::new(),
        }
    }

    pub(super) fn len(&self) -> usize {
        self.slot_indexes.len()
    }

    /// Returns the number of slots, including free ones. It never decreases.
    pub(super) fn slot_count(&self) -> usize {
        self.groups.len()
    }

    pub(super) fn slot(&self, id: GroupId) -> Option<usize> {
        self.slot_indexes.get(&id).copied()
    }

    pub(super) fn at(&self, slot: usize) -> Option<&G> {
        self.groups.get(slot)?.as_ref()
    }

    pub(super) fn at_mut(&mut self, slot: usize) -> Option<&mut G> {
        self.groups.get_mut(slot)?.as_mut()
    }

    pub(super) fn get(&self, id: GroupId) -> Option<&G> {
        self.at(self.slot(id)?)
    }

    pub(super) fn get_mut(&mut self, id: GroupId) -> Option<&mut G> {
        self.at_mut(self.slot(id)?)
    }

    /// Inserts a group that is not present yet, and returns its slot.
    pub(super) fn insert(&mut self, id: GroupId, group: G) -> usize {
        let slot = self.free.pop().unwrap_or_else(|| {
            self.groups.push(None);
            self.groups.len() - 1
        });
        self.groups[slot] = Some(group);
        self.slot_indexes.insert(id, slot);
        slot
    }

    pub(super) fn remove(&mut self, id: GroupId) -> Option<(usize, G)> {
        let slot = self.slot_indexes.remove(&id)?;
        self.free.push(slot);
        Some((slot, self.groups[slot].take()?))
    }

    /// Iterates over the groups in an arbitrary but deterministic order.
    pub(super) fn iter(&self) -> impl Iterator<Item = &G> {
        self.groups.iter().flatten()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn group_keeps_its_slot_until_removed() {
        let mut slots = GroupSlots::new();
        let slot_indexes: Vec<usize> = (0..100).map(|id| slots.insert(GroupId(id), id)).collect();
        assert_eq!(slots.remove(GroupId(7)), Some((slot_indexes[7], 7)));
        assert_eq!(slots.remove(GroupId(7)), None);
        assert_eq!(slots.at(slot_indexes[7]), None);
        assert_eq!(slots.insert(GroupId(500), 500), slot_indexes[7]);
        for id in (0..100).filter(|id| *id != 7).chain([500]) {
            assert_eq!(slots.get(GroupId(id)), Some(&id));
        }
        assert_eq!((slots.len(), slots.iter().count()), (100, 100));
    }
}
