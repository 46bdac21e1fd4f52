//! The newest matches of a scan with `from=newest`, within a limit on their number and size.
//!
//! The candidates are the last `limit` matches of each partition. Sorting their timestamps decides
//! how many records each partition contributes to the result, and at which positions ("places").
//! A partition fills its places with its highest offsets, whatever their timestamps. One record
//! with a wrong timestamp therefore gains or loses only one place for its partition.
//!
//! **Invariant:** the result has no gaps. It ends where a candidate was dropped for lack of room.

use std::collections::{BTreeMap, BTreeSet};

/// Bounds the candidates of all partitions together, so that a topic with many partitions does not
/// take the whole size limit. The spare ones are needed only if timestamps are out of order.
const CANDIDATES_PER_PLACE: usize = 4;

/// A candidate's timestamp, partition and offset.
type Place = (i64, i32, i64);

struct Candidate<T> {
    record: T,
    timestamp_ms: i64,
    size_bytes: usize,
}

/// The candidates that a partition has lost for lack of room.
#[derive(Clone, Copy)]
struct Dropped {
    max_offset: i64,
    max_timestamp_ms: i64,
}

/// The newest matches so far. `T` is a rendered record.
pub struct NewestMatches<T> {
    limit: usize,
    max_bytes: usize,
    /// The candidates by partition and offset.
    partitions: BTreeMap<i32, BTreeMap<i64, Candidate<T>>>,
    /// One entry for each candidate.
    places: BTreeSet<Place>,
    dropped: BTreeMap<i32, Dropped>,
    /// The size of all candidates.
    pub size_bytes: usize,
}

impl<T> NewestMatches<T> {
    pub fn new(limit: usize, max_bytes: usize) -> Self {
        NewestMatches {
            limit,
            max_bytes,
            partitions: BTreeMap::new(),
            places: BTreeSet::new(),
            dropped: BTreeMap::new(),
            size_bytes: 0,
        }
    }

    /// Adds a match, and drops the oldest candidates beyond the limits. One always stays.
    pub fn insert(&mut self, place: Place, record: T, size_bytes: usize) {
        let (timestamp_ms, partition, offset) = place;
        let dropped = self.dropped.get(&partition);
        if dropped.is_some_and(|dropped| offset <= dropped.max_offset) {
            return;
        }
        let candidates = self.partitions.entry(partition).or_default();
        let candidate = Candidate {
            record,
            timestamp_ms,
            size_bytes,
        };
        candidates.insert(offset, candidate);
        let count = candidates.len();
        self.places.insert(place);
        self.size_bytes += size_bytes;
        if count > self.limit {
            self.remove_first(partition);
        }
        if count >= self.limit {
            // Any dropped matches are no longer among the partition's last ones.
            self.dropped.remove(&partition);
        }
        while self.places.len() > CANDIDATES_PER_PLACE * self.limit
            || (self.size_bytes > self.max_bytes && self.places.len() > 1)
        {
            self.drop_oldest();
        }
    }

    /// Removes the candidate with the lowest offset. Returns its timestamp and offset.
    fn remove_first(&mut self, partition: i32) -> Option<(i64, i64)> {
        let (offset, first) = self.partitions.get_mut(&partition)?.pop_first()?;
        self.places.remove(&(first.timestamp_ms, partition, offset));
        self.size_bytes -= first.size_bytes;
        Some((first.timestamp_ms, offset))
    }

    /// Drops the oldest place, and the record that would fill it.
    fn drop_oldest(&mut self) -> Option<()> {
        let (oldest_ms, partition, offset) = self.places.pop_first()?;
        let (first_ms, first_offset) = self.remove_first(partition)?;
        // If the oldest place was another candidate's, that one takes over the first one's place.
        if let Some(other) = self.partitions.get_mut(&partition)?.get_mut(&offset) {
            other.timestamp_ms = first_ms;
            self.places.insert((first_ms, partition, offset));
        }
        let dropped = self.dropped.entry(partition).or_insert(Dropped {
            max_offset: first_offset,
            max_timestamp_ms: oldest_ms,
        });
        dropped.max_offset = first_offset;
        dropped.max_timestamp_ms = dropped.max_timestamp_ms.max(oldest_ms);
        Some(())
    }

    /// The number of matches in the result.
    pub fn count(&self) -> usize {
        let dropped = self.dropped.values();
        let gap_ms = dropped.map(|dropped| dropped.max_timestamp_ms).max();
        let places = self.places.iter().rev().take(self.limit);
        let before_gap = places.take_while(|(timestamp_ms, ..)| Some(*timestamp_ms) >= gap_ms);
        before_gap.count().max(1).min(self.places.len())
    }

    /// Whether a partition has lost a candidate, so that its older matches would be ignored.
    pub fn has_dropped(&self, partition: i32) -> bool {
        self.dropped.contains_key(&partition)
    }

    /// Whether the lack of room has left fewer matches than were requested and found.
    pub fn is_truncated(&self) -> bool {
        !self.dropped.is_empty() && self.count() < self.limit
    }

    /// Removes the matches, and returns them from the oldest to the newest.
    pub fn take(&mut self) -> Vec<T> {
        let count = self.count();
        let mut partitions = std::mem::take(&mut self.partitions);
        let mut matches = Vec::from_iter(
            std::mem::take(&mut self.places)
                .into_iter()
                .rev()
                .take(count)
                .filter_map(|(_, partition, _)| {
                    let (_, last) = partitions.get_mut(&partition)?.pop_last()?;
                    Some(last.record)
                }),
        );
        matches.reverse();
        matches
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Keeps 3 matches and 10 bytes. A match is a timestamp, an offset and a size. The tens of an
    /// offset are its partition. Returns whether the result is truncated, and its offsets.
    fn select(matches: &[(i64, i64, usize)]) -> (bool, Vec<i64>) {
        let mut newest = NewestMatches::new(3, 10);
        for &(time, offset, size_bytes) in matches {
            newest.insert((time, offset as i32 / 10, offset), offset, size_bytes);
            assert!(newest.size_bytes <= 10 || newest.places.len() == 1);
        }
        (newest.is_truncated(), newest.take())
    }

    #[test]
    fn future_timestamp_does_not_hide_other_partitions() {
        let ahead = [(99, 0, 1), (1, 1, 1), (2, 2, 1), (3, 3, 1)];
        let other = [(50, 10, 1), (51, 11, 1)];
        assert_eq!(select(&[&ahead[..], &other].concat()).1, [3, 10, 11]);
        assert_eq!(select(&[&ahead[..3], &other].concat()).1, [10, 11, 2]);
    }

    #[test]
    fn old_timestamp_does_not_hide_its_partition() {
        for size in [1, 3] {
            let other = [(20, 10, size), (21, 11, size), (22, 12, size)];
            let replayed = [(50, 0, size), (51, 1, size), (1, 2, size)];
            assert_eq!(select(&[other, replayed].concat()), (false, vec![12, 1, 2]));
        }
    }

    #[test]
    fn many_partitions_do_not_multiply_the_memory() {
        let mut newest = NewestMatches::new(2, usize::MAX);
        for partition in 0..100 {
            newest.insert((partition.into(), partition, 0), partition, 1);
        }
        assert_eq!(newest.size_bytes, 2 * CANDIDATES_PER_PLACE);
        assert_eq!(
            (newest.is_truncated(), newest.take()),
            (false, vec![98, 99])
        );
    }

    #[test]
    fn earlier_window_ranks_below_a_later_one() {
        let matches = [(5, 7, 1), (6, 8, 1), (98, 2, 1), (99, 3, 1)];
        assert_eq!(select(&matches), (false, vec![3, 7, 8]));
    }

    #[test]
    fn size_limit_is_reported_and_leaves_no_gap() {
        assert_eq!(select(&[(2, 2, 6), (3, 3, 6), (9, 1, 1)]), (true, vec![3]));
        assert_eq!(select(&[(2, 2, 6), (3, 3, 6), (1, 10, 1)]), (true, vec![3]));
        assert_eq!(select(&[(1, 1, 1), (2, 2, 20)]), (true, vec![2]));
    }

    #[test]
    fn result_is_complete_if_no_wanted_match_was_dropped() {
        assert_eq!(select(&[(1, 1, 20)]), (false, vec![1]));
        let replayed = [(8, 1, 6), (9, 2, 6), (3, 3, 1), (4, 4, 1)];
        assert_eq!(select(&replayed), (false, vec![2, 3, 4]));
        let partitions = Vec::from_iter((0..100).map(|id| (id, id * 10, 3)));
        assert_eq!(select(&partitions), (false, vec![970, 980, 990]));
    }
}
