//! Keeps the producer states of a broker's replicas within their memory.
//!
//! The partitions with the most producers give up their oldest, so a flood of producers in one
//! partition does not shorten the memory of the others. Only idle producers are evicted. The
//! leaders limit the number of [active](millrace_partition::producers::active) ones.

use super::log_dir_host::LogDirHost;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

pub(super) const CHECK_INTERVAL: Duration = Duration::from_secs(10);

/// The limit on producer states that all log directories share. A directory may keep as many as the
/// others leave, and at least an equal part.
#[derive(Clone, Debug)]
pub struct ProducerLimit {
    max_producers: usize,
    /// The last count of each directory, by its path.
    counts: Arc<Mutex<BTreeMap<String, usize>>>,
}

impl ProducerLimit {
    pub fn new(max_producers: usize) -> ProducerLimit {
        ProducerLimit {
            max_producers,
            counts: Arc::default(),
        }
    }

    /// Notes that `directory` has `count` producers, and returns how many it may keep.
    fn update(&self, directory: &str, count: usize) -> usize {
        let mut counts = self.counts.lock();
        counts.insert(directory.to_owned(), count);

        let elsewhere = counts.values().sum::<usize>() - count;
        let equal_part = self.max_producers / counts.len();
        self.max_producers.saturating_sub(elsewhere).max(equal_part)
    }
}

/// Evicts idle producers beyond the directory's part of `limit`. Returns whether it has too many.
pub(super) fn evict_beyond(host: &LogDirHost, limit: &ProducerLimit, now_ms: i64) -> bool {
    let mut partitions = host.partitions();
    let counts = Vec::from_iter(partitions.iter().map(|shared| shared.view.producer_count()));
    let max_producers = limit.update(&host.path, counts.iter().sum());
    let Some(keep) = limit_per_partition(counts, max_producers) else {
        return false;
    };

    partitions.retain(|shared| shared.view.producer_count() > keep);
    let ids = Vec::from_iter(partitions.iter().map(|shared| shared.group));
    host.query(&ids, move |_, visit| {
        visit.machine.evict_producers(now_ms, keep)
    });
    true
}

/// Returns the highest limit for each partition that keeps the sum of `counts` within `total`, or
/// `None` if they need no limit.
fn limit_per_partition(mut counts: Vec<usize>, total: usize) -> Option<usize> {
    if counts.iter().sum::<usize>() <= total {
        return None;
    }

    counts.sort_unstable();
    let mut left = total;
    for (smaller, count) in counts.iter().enumerate() {
        let equal_part = left / (counts.len() - smaller);
        if *count > equal_part {
            return Some(equal_part);
        }
        left -= count;
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn directory_may_keep_what_the_others_leave() {
        let limit = ProducerLimit::new(1000);
        limit.update("a", 100);
        assert_eq!(limit.update("b", 950), 900);
        assert_eq!(limit.update("a", 600), 500);
    }

    #[test]
    fn only_the_largest_partitions_lose_producers() {
        let limit = |total| limit_per_partition(vec![900, 0, 10, 300], total);
        assert_eq!(
            [1210, 1000, 410, 8].map(limit),
            [None, Some(690), Some(200), Some(2)]
        );
    }
}
