//! A vector whose clones share their elements in chunks, so that changing one partition of a large
//! topic copies only its chunk.

use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::fmt;
use std::ops::{Index, IndexMut, Range};
use std::sync::Arc;

const CHUNK_LEN: usize = 64;

/// **Invariant:** no chunk is empty, and all but the last have `CHUNK_LEN` elements.
#[derive(Clone, PartialEq, Eq)]
pub struct ChunkedVec<T>(Vec<Arc<Vec<T>>>);

impl<T> ChunkedVec<T> {
    pub fn len(&self) -> usize {
        let last = self.0.last();
        last.map_or(0, |last| (self.0.len() - 1) * CHUNK_LEN + last.len())
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn get(&self, index: usize) -> Option<&T> {
        self.0.get(index / CHUNK_LEN)?.get(index % CHUNK_LEN)
    }

    pub fn first(&self) -> Option<&T> {
        self.get(0)
    }

    pub fn iter(&self) -> Iter<'_, T> {
        Iter {
            all: self,
            remaining: 0..self.len(),
        }
    }

    /// Returns the indexes at which `before` has another element or none. Shared chunks are skipped.
    pub fn changed_since<'a>(&'a self, before: &'a Self) -> impl Iterator<Item = usize> + 'a
    where
        T: PartialEq,
    {
        self.0
            .iter()
            .enumerate()
            .filter(|(at, chunk)| before.0.get(*at).is_none_or(|it| !Arc::ptr_eq(it, chunk)))
            .flat_map(|(at, chunk)| at * CHUNK_LEN..at * CHUNK_LEN + chunk.len())
            .filter(|index| self.get(*index) != before.get(*index))
    }
}

impl<T: Clone> ChunkedVec<T> {
    pub fn get_mut(&mut self, index: usize) -> Option<&mut T> {
        Arc::make_mut(self.0.get_mut(index / CHUNK_LEN)?).get_mut(index % CHUNK_LEN)
    }
}

impl<T> Default for ChunkedVec<T> {
    fn default() -> Self {
        ChunkedVec(Vec::new())
    }
}

impl<T: Clone> Extend<T> for ChunkedVec<T> {
    fn extend<I: IntoIterator<Item = T>>(&mut self, items: I) {
        let mut items = items.into_iter().peekable();
        while items.peek().is_some() {
            let partial = self.0.pop_if(|last| last.len() < CHUNK_LEN);
            let mut chunk = partial.map(Arc::unwrap_or_clone).unwrap_or_default();
            chunk.extend(items.by_ref().take(CHUNK_LEN - chunk.len()));
            chunk.shrink_to_fit();
            self.0.push(Arc::new(chunk));
        }
    }
}

impl<T: Clone> FromIterator<T> for ChunkedVec<T> {
    fn from_iter<I: IntoIterator<Item = T>>(items: I) -> Self {
        let mut all = ChunkedVec::default();
        all.extend(items);
        all
    }
}

impl<T> Index<usize> for ChunkedVec<T> {
    type Output = T;

    fn index(&self, index: usize) -> &T {
        &self.0[index / CHUNK_LEN][index % CHUNK_LEN]
    }
}

impl<T: Clone> IndexMut<usize> for ChunkedVec<T> {
    fn index_mut(&mut self, index: usize) -> &mut T {
        &mut Arc::make_mut(&mut self.0[index / CHUNK_LEN])[index % CHUNK_LEN]
    }
}

#[derive(Clone)]
pub struct Iter<'a, T> {
    all: &'a ChunkedVec<T>,
    remaining: Range<usize>,
}

impl<'a, T> Iterator for Iter<'a, T> {
    type Item = &'a T;

    fn next(&mut self) -> Option<&'a T> {
        self.all.get(self.remaining.next()?)
    }

    fn nth(&mut self, skipped: usize) -> Option<&'a T> {
        self.all.get(self.remaining.nth(skipped)?)
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        self.remaining.size_hint()
    }
}

impl<T> ExactSizeIterator for Iter<'_, T> {}

impl<'a, T> IntoIterator for &'a ChunkedVec<T> {
    type Item = &'a T;
    type IntoIter = Iter<'a, T>;

    fn into_iter(self) -> Iter<'a, T> {
        self.iter()
    }
}

impl<T: fmt::Debug> fmt::Debug for ChunkedVec<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self).finish()
    }
}

impl<T: Serialize> Serialize for ChunkedVec<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(self)
    }
}

impl<'de, T: Clone + Deserialize<'de>> Deserialize<'de> for ChunkedVec<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Ok(Vec::deserialize(deserializer)?.into_iter().collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clone_is_unaffected_by_changes_and_reports_them() {
        for len in [1, CHUNK_LEN, CHUNK_LEN + 1, 3 * CHUNK_LEN - 1] {
            let before: ChunkedVec<usize> = (0..len).collect();
            let mut after = before.clone();
            after[len - 1] = usize::MAX;
            after.extend([7, 7]);
            assert!(before.iter().copied().eq(0..len));
            assert_eq!(
                (after.len(), after.get(len + 1), after.get(len + 2)),
                (len + 2, Some(&7), None)
            );
            assert!(after.changed_since(&before).eq(len - 1..len + 2));
        }
    }
}
