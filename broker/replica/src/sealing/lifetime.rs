//! Predicts which partitions' records leave the disk before the shared log needs their space.
//!
//! If they do, an indexed run saves copying them. If they do not, it is cheaper to copy them early,
//! while they are in the page cache. A wrong prediction costs only disk bandwidth.
//!
//! A record's *span* is the amount by which the log grows while the record is on the disk. The log
//! must be as long as the longest span of an indexed partition.

use millrace_common::ports::RaftGroupId;
use millrace_partition::TopicConfig;
use millrace_storage::log_dir::LogBudget;
use millrace_storage::retention::Retention;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

/// A prediction may use this part of each limit. The rest allows for the intervals of retention and
/// uploads, and for changes of the load.
const USABLE_SHARE: f64 = 0.75;

/// Reading one partition from the log takes a disk operation for each entry, so a partition with
/// smaller entries than these on average may have only a span of [`MAX_SMALL_ENTRIES_SPAN_BYTES`].
/// The full batches of a Java producer with default settings are large enough.
const MIN_LARGE_ENTRY_BYTES: u64 = 12 << 10;
const MAX_SMALL_ENTRIES_SPAN_BYTES: u64 = 64 << 30;

/// One partition's part in the recent writes.
#[derive(Clone)]
pub(super) struct PartitionLoad {
    pub group: RaftGroupId,
    pub config: Arc<TopicConfig>,
    /// The partition's records and entries in the replayed log.
    pub tail_bytes: u64,
    pub tail_entries: u64,
    /// The records that have been copied to the partition's files.
    pub file_bytes: u64,
    /// The sealed records that wait for their upload to the bucket.
    pub pending_upload_bytes: u64,
}

/// The limits of a log directory, and its pace.
pub(super) struct IndexingLimits<'a> {
    /// Returns the budget on a volume with this many more free bytes.
    pub budget_after_freeing: &'a dyn Fn(u64) -> LogBudget,
    pub max_lifetime: Duration,
    pub max_runs: usize,
    /// A round covers this much of the log, and adds a run to each busy partition.
    pub round_bytes: u64,
    /// Returns the bytes that the log takes in a given time.
    pub bytes_in: &'a dyn Fn(Duration) -> u64,
}

/// A partition whose records would fit in the log, if the other partitions allow.
struct Candidate {
    group: RaftGroupId,
    span_bytes: f64,
    /// The partition's records in that span that are within their retention.
    live_bytes: f64,
    file_bytes: u64,
}

/// Returns the limits on a topic's records on the disk.
pub(super) fn local_retention(config: &TopicConfig) -> Retention {
    let (max_age_ms, max_bytes) = match config.tiering {
        Some(tiering) => (tiering.local_retention_ms, tiering.local_retention_bytes),
        None => (config.retention_ms, config.retention_bytes),
    };
    Retention {
        max_age_ms,
        max_bytes,
        ..Retention::default()
    }
}

/// Returns the age at which records expire, unless that is above `max_lifetime`.
pub(super) fn short_age(retention: Retention, max_lifetime: Duration) -> Option<Duration> {
    let age = Duration::from_millis(retention.max_age_ms?.unsigned_abs());
    (age <= max_lifetime).then_some(age)
}

/// Returns the partitions that should get indexed runs. Those with the shortest spans come first.
pub(super) fn short_lived(
    loads: &[PartitionLoad],
    limits: &IndexingLimits<'_>,
) -> BTreeSet<RaftGroupId> {
    let total_bytes: u64 = loads.iter().map(|load| load.tail_bytes).sum();
    let mut candidates: Vec<Candidate> = loads
        .iter()
        .filter_map(|load| candidate(load, total_bytes, limits))
        .collect();
    candidates.sort_by(|a, b| a.span_bytes.total_cmp(&b.span_bytes));

    // A longer log is acceptable only if enough of it is live. That can hold for many partitions
    // together although it does not for the first of them.
    let mut live_bytes = 0.0;
    let mut file_bytes = 0;
    let mut runs = 0.0;
    let mut accepted = 0;
    for (count, candidate) in (1..).zip(&candidates) {
        live_bytes += candidate.live_bytes;
        runs += candidate.span_bytes / limits.round_bytes as f64;

        // The files of indexed partitions expire as fast as the log grows. Without their space, a
        // broker that has once copied its records might never have the room to stop.
        file_bytes += candidate.file_bytes;
        let budget = (limits.budget_after_freeing)(file_bytes);

        let dead_bytes = candidate.span_bytes - live_bytes;
        if candidate.span_bytes <= usable(budget.max_bytes)
            && dead_bytes <= usable(budget.max_dead_bytes)
            && runs <= usable(limits.max_runs as u64)
        {
            accepted = count;
        }
    }

    let accepted = &candidates[..accepted];
    accepted.iter().map(|candidate| candidate.group).collect()
}

fn candidate(
    load: &PartitionLoad,
    total_bytes: u64,
    limits: &IndexingLimits<'_>,
) -> Option<Candidate> {
    // Log compaction reads and rewrites the runs anyway.
    let policy = load.config.cleanup_policy;
    if policy.is_compact() || !policy.is_delete() || load.tail_bytes == 0 {
        return None;
    }

    let share = load.tail_bytes as f64 / total_bytes as f64;
    let retention = local_retention(&load.config);
    let by_age = short_age(retention, limits.max_lifetime).map(|age| (limits.bytes_in)(age) as f64);
    let by_size = retention
        .max_bytes
        .map(|bytes| bytes as f64 / share)
        .filter(|span| *span <= (limits.bytes_in)(limits.max_lifetime) as f64);
    let by_retention = by_age.into_iter().chain(by_size).reduce(f64::min)?;

    // Records stay until they are uploaded, however short their local retention is.
    let span_bytes = by_retention.max(load.pending_upload_bytes as f64 / share);

    let has_large_entries = load.tail_bytes >= load.tail_entries * MIN_LARGE_ENTRY_BYTES;
    let is_readable = has_large_entries || span_bytes <= usable(MAX_SMALL_ENTRIES_SPAN_BYTES);
    is_readable.then_some(Candidate {
        group: load.group,
        span_bytes,
        live_bytes: share * by_retention,
        file_bytes: load.file_bytes,
    })
}

fn usable(limit: u64) -> f64 {
    limit as f64 * USABLE_SHARE
}

#[cfg(test)]
mod tests {
    use super::*;
    use millrace_partition::config::CleanupPolicy;

    const MIB: u64 = 1 << 20;
    const GIB: u64 = 1 << 30;

    /// Returns a partition with entries of 16 KiB.
    fn keeping(minutes: i64, tail_mib: u64) -> PartitionLoad {
        let config = TopicConfig {
            retention_ms: Some(minutes * 60_000),
            ..TopicConfig::default()
        };
        PartitionLoad {
            group: RaftGroupId(0),
            config: Arc::new(config),
            tail_bytes: tail_mib * MIB,
            tail_entries: tail_mib * 64,
            file_bytes: 0,
            pending_upload_bytes: 0,
        }
    }

    fn changed(mut load: PartitionLoad, change: impl FnOnce(&mut TopicConfig)) -> PartitionLoad {
        change(Arc::make_mut(&mut load.config));
        load
    }

    /// Returns the positions of the partitions that are indexed on a volume of a terabyte.
    fn indexed(mib_per_second: u64, loads: impl IntoIterator<Item = PartitionLoad>) -> Vec<u64> {
        let limits = IndexingLimits {
            budget_after_freeing: &|_| LogBudget {
                max_bytes: 450 * GIB,
                max_dead_bytes: 64 * GIB,
            },
            max_lifetime: Duration::from_hours(2),
            max_runs: 2_000_000,
            round_bytes: 512 * MIB,
            bytes_in: &|duration| duration.as_secs() * mib_per_second * MIB,
        };
        let numbered = (0..).zip(loads).map(|(number, load)| PartitionLoad {
            group: RaftGroupId(number),
            ..load
        });
        let groups = short_lived(&Vec::from_iter(numbered), &limits);
        groups.into_iter().map(|group| group.0).collect()
    }

    #[test]
    fn hour_of_records_is_written_once_up_to_ninety_mib_per_second() {
        let topic = || vec![keeping(60, 1); 2000];
        assert_eq!(indexed(90, topic()).len(), 2000);
        assert!(indexed(100, topic()).is_empty());
    }

    #[test]
    fn records_that_stay_longer_than_two_hours_are_copied() {
        assert_eq!(indexed(1, [keeping(120, 1), keeping(121, 1)]), [0]);

        let by_size = |gib| {
            changed(keeping(10_000, 1), |config| {
                config.retention_bytes = Some(gib * GIB);
            })
        };
        assert_eq!(indexed(1, [by_size(3), by_size(4)]), [0]);
    }

    #[test]
    fn compacted_topic_is_copied() {
        let compacted = changed(keeping(1, 1), |config| {
            config.cleanup_policy = CleanupPolicy::Compact;
        });
        assert!(indexed(1, [compacted]).is_empty());
    }

    #[test]
    fn long_log_is_not_kept_for_a_small_part_of_the_writes() {
        assert_eq!(indexed(60, [keeping(60, 9), keeping(10_000, 1)]), [0]);
        assert!(indexed(60, [keeping(60, 5), keeping(10_000, 5)]).is_empty());
        assert_eq!(indexed(60, [keeping(60, 1), keeping(5, 9)]), [1]);
    }

    #[test]
    fn small_entries_stay_only_in_a_short_log() {
        let small = |minutes| PartitionLoad {
            tail_entries: 1024,
            ..keeping(minutes, 1)
        };
        assert_eq!(indexed(60, [small(10), small(60), keeping(60, 98)]), [0, 2]);
    }

    #[test]
    fn partition_whose_uploads_are_stuck_is_copied() {
        let stuck = |gib| PartitionLoad {
            pending_upload_bytes: gib * GIB,
            ..keeping(1, 1)
        };
        assert_eq!(indexed(60, [stuck(50)]), [0]);
        assert!(indexed(60, [stuck(55)]).is_empty());
    }

    #[test]
    fn runs_must_fit_in_memory() {
        assert!(indexed(90, vec![keeping(60, 1); 10_000]).is_empty());
    }
}
