//! An ordered map that takes little memory while it has few entries.
//!
//! A `BTreeMap` allocates room for eleven entries with its first one. Most partitions have one or
//! two producers, and several such maps for them would be a sixth of an idle replica's memory.

use std::collections::BTreeMap;

/// The most entries that are kept in a sorted vector.
const MAX_VECTOR_ENTRIES: usize = 8;

#[derive(Clone, Debug)]
pub(super) enum SmallMap<K, V> {
    Vector(Vec<(K, V)>),
    /// Never empty.
    Tree(BTreeMap<K, V>),
}

impl<K, V> Default for SmallMap<K, V> {
    fn default() -> Self {
        SmallMap::Vector(Vec::new())
    }
}

impl<K: Ord, V> SmallMap<K, V> {
    pub fn len(&self) -> usize {
        match self {
            SmallMap::Vector(entries) => entries.len(),
            SmallMap::Tree(tree) => tree.len(),
        }
    }

    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    pub fn get(&self, key: &K) -> Option<&V> {
        match self {
            SmallMap::Vector(entries) => Some(&entries[search(entries, key).ok()?].1),
            SmallMap::Tree(tree) => tree.get(key),
        }
    }

    pub fn get_mut(&mut self, key: &K) -> Option<&mut V> {
        match self {
            SmallMap::Vector(entries) => {
                let at = search(entries, key).ok()?;
                Some(&mut entries[at].1)
            }
            SmallMap::Tree(tree) => tree.get_mut(key),
        }
    }

    pub fn contains_key(&self, key: &K) -> bool {
        self.get(key).is_some()
    }

    /// Iterates over the entries in the order of their keys.
    pub fn iter(&self) -> impl DoubleEndedIterator<Item = (&K, &V)> {
        let (entries, tree) = match self {
            SmallMap::Vector(entries) => (&entries[..], None),
            SmallMap::Tree(tree) => (&[][..], Some(tree)),
        };
        let entries = entries.iter().map(|(key, value)| (key, value));
        entries.chain(tree.into_iter().flatten())
    }

    /// Iterates over the entries whose keys are at least `from`.
    pub fn iter_from(&self, from: &K) -> impl Iterator<Item = (&K, &V)> + use<'_, K, V> {
        let (entries, tree) = match self {
            SmallMap::Vector(entries) => {
                let at = entries.partition_point(|(key, _)| key < from);
                (&entries[at..], None)
            }
            SmallMap::Tree(tree) => (&[][..], Some(tree.range(from..))),
        };
        let entries = entries.iter().map(|(key, value)| (key, value));
        entries.chain(tree.into_iter().flatten())
    }

    pub fn first(&self) -> Option<(&K, &V)> {
        self.iter().next()
    }

    pub fn insert(&mut self, key: K, value: V) {
        match self {
            SmallMap::Vector(entries) => match search(entries, &key) {
                Ok(at) => entries[at].1 = value,
                Err(at) if entries.len() < MAX_VECTOR_ENTRIES => {
                    entries.reserve_exact(1);
                    entries.insert(at, (key, value));
                }
                Err(_) => *self = SmallMap::Tree(entries.drain(..).chain([(key, value)]).collect()),
            },
            SmallMap::Tree(tree) => {
                tree.insert(key, value);
            }
        }
    }

    pub fn remove(&mut self, key: &K) -> Option<V> {
        match self {
            SmallMap::Vector(entries) => Some(entries.remove(search(entries, key).ok()?).1),
            SmallMap::Tree(tree) => {
                let removed = tree.remove(key);
                if tree.is_empty() {
                    *self = SmallMap::default();
                }
                removed
            }
        }
    }
}

fn search<K: Ord, V>(entries: &[(K, V)], key: &K) -> Result<usize, usize> {
    entries.binary_search_by(|(other, _)| other.cmp(key))
}

impl<K: Ord, V: PartialEq> PartialEq for SmallMap<K, V> {
    fn eq(&self, other: &Self) -> bool {
        self.iter().eq(other.iter())
    }
}

impl<K: Ord, V: Eq> Eq for SmallMap<K, V> {}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use std::assert_matches;

    proptest! {
        #[test]
        fn behaves_like_a_tree(steps in prop::collection::vec((0..14u8, any::<bool>()), 0..200)) {
            let mut map = SmallMap::default();
            let mut model = BTreeMap::new();
            for (value, (key, is_insert)) in steps.into_iter().enumerate() {
                if is_insert {
                    map.insert(key, value);
                    model.insert(key, value);
                } else {
                    prop_assert_eq!(map.remove(&key), model.remove(&key));
                }
                prop_assert_eq!((map.len(), map.get(&key)), (model.len(), model.get(&key)));
                prop_assert!(map.iter().eq(&model));
                prop_assert!(map.iter_from(&key).eq(model.range(key..)));
                prop_assert_eq!(&map, &SmallMap::Tree(model.clone()));
            }
        }
    }

    #[test]
    fn first_entry_allocates_room_only_for_itself() {
        let mut map = SmallMap::default();
        map.insert(1, 1);
        assert_matches!(map, SmallMap::Vector(entries) if entries.capacity() == 1);
    }
}
