//! Keeps the producer states of a log directory's replicas within their memory.
//!
//! The partitions with the most producers give up their oldest, so a flood of producers in one
//! partition does not shorten the memory of the others. Only idle producers are evicted. The
//! leaders limit the number of [active](millrace_partition::producers::active) ones.

use super::log_dir_host::LogDirHost;
use std::time::Duration;

pub(super) const CHECK_INTERVAL: Duration = Duration::from_secs(10);

/// Evicts producers if the directory's replicas have more than `max_producers` together.
pub(super) fn evict_beyond(host: &LogDirHost, max_producers: usize, now_ms: i64) {
    let mut partitions = host.partitions();
    let counts = partitions.iter().map(|shared| shared.view.producer_count());
    let Some(keep) = limit_per_partition(counts.collect(), max_producers) else {
        return;
    };

    partitions.retain(|shared| shared.view.producer_count() > keep);
    let ids = Vec::from_iter(partitions.iter().map(|shared| shared.group));
    host.query(&ids, move |_, visit| {
        visit.machine.evict_producers(now_ms, keep)
    });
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
    fn only_the_largest_partitions_lose_producers() {
        let limit = |total| limit_per_partition(vec![900, 0, 10, 300], total);
        assert_eq!(
            [1210, 1000, 410, 8].map(limit),
            [None, Some(690), Some(200), Some(2)]
        );
    }
}
