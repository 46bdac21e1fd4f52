//! The idle buffers, by size class. A size class is identified by the capacity of its buffers.

use std::collections::{BTreeMap, VecDeque};
use std::ops::RangeInclusive;

/// The allocator serves smaller buffers without a lock, and larger ones are rare.
const POOLED_BYTES: RangeInclusive<usize> = (8 << 10)..=(4 << 20);

/// Rounds `bytes` up to one of four sizes for each doubling. Returns `None` if buffers of that size
/// are not pooled.
pub(super) fn size_class(bytes: usize) -> Option<usize> {
    POOLED_BYTES
        .contains(&bytes)
        .then(|| bytes.next_multiple_of(bytes.next_power_of_two() / 8))
}

pub(super) struct BufferPool {
    pub(super) max_idle_bytes: usize,
    idle_bytes: usize,
    next_sequence: u64,
    /// The buffers of each size class, oldest first.
    classes: BTreeMap<usize, VecDeque<IdleBuffer>>,
}

struct IdleBuffer {
    /// The order in which the buffers of all classes were returned.
    sequence: u64,
    bytes: Vec<u8>,
}

impl BufferPool {
    pub(super) const fn new(max_idle_bytes: usize) -> BufferPool {
        BufferPool {
            max_idle_bytes,
            idle_bytes: 0,
            next_sequence: 0,
            classes: BTreeMap::new(),
        }
    }

    /// Takes the newest buffer of a size class, which is the most likely to be in the CPU cache.
    pub(super) fn take(&mut self, class: usize) -> Option<Vec<u8>> {
        let newest = self.classes.get_mut(&class)?.pop_back()?;
        self.idle_bytes -= class;
        Some(newest.bytes)
    }

    /// Adds a buffer, and returns those that no longer fit. The oldest are evicted, so that the
    /// sizes of an earlier workload cannot occupy the pool.
    pub(super) fn put(&mut self, bytes: Vec<u8>) -> Vec<Vec<u8>> {
        let sequence = self.next_sequence;
        self.next_sequence += 1;
        self.idle_bytes += bytes.capacity();
        let class = self.classes.entry(bytes.capacity()).or_default();
        class.push_back(IdleBuffer { sequence, bytes });

        let mut evicted = Vec::new();
        while self.idle_bytes > self.max_idle_bytes
            && let Some(oldest) = self.take_oldest()
        {
            evicted.push(oldest);
        }
        evicted
    }

    fn take_oldest(&mut self) -> Option<Vec<u8>> {
        let oldest = self
            .classes
            .values_mut()
            .min_by_key(|class| class.front().map_or(u64::MAX, |idle| idle.sequence))?
            .pop_front()?;
        self.idle_bytes -= oldest.bytes.capacity();
        Some(oldest.bytes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn size_class_adds_at_most_a_quarter() {
        for bytes in POOLED_BYTES.step_by(511) {
            let class = size_class(bytes).expect("the size is pooled");
            assert!((bytes..=bytes + bytes / 4).contains(&class), "{bytes}");
            assert_eq!(size_class(class), Some(class));
        }
    }

    #[test]
    fn newest_buffer_is_reused_and_oldest_is_evicted() {
        let mut pool = BufferPool::new(40);
        assert!(pool.put(vec![1; 20]).is_empty());
        assert!(pool.put(vec![2; 10]).is_empty());
        assert!(pool.put(vec![3; 10]).is_empty());
        assert_eq!(pool.put(vec![4; 10]), [vec![1_u8; 20]]);

        assert_eq!(pool.take(20), None);
        assert_eq!(pool.take(10), Some(vec![4; 10]));
        assert_eq!(pool.idle_bytes, 20);
    }
}
