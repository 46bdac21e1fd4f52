//! A planned read returns the same bytes as a direct read, or nothing.

use super::harness::{Harness, batch, group, options};
use crate::disk::Disk as _;
use crate::log_dir::LogDirOptions;
use crate::planned_read::{self, PlannedRead};
use crate::read::{self, ReadRange};
use crate::seal::SealScope;
use millrace_common::ids::Offset;

const RECORD_BYTES: usize = 4500;

/// Writes six entries of two records each. Each fills a segment, and the last two are cached.
fn harness() -> Harness {
    let harness = Harness::with(LogDirOptions {
        cache_bytes: 20 << 10,
        ..options()
    });
    harness.create(&[1]);
    for _ in 0..6 {
        harness.append(1, 2, RECORD_BYTES).expect("append");
    }
    harness
}

fn range(from: i64, upto: i64, max_bytes: u64) -> ReadRange {
    ReadRange {
        from: Offset(from),
        upto: Offset(upto),
        max_bytes,
    }
}

fn plan(harness: &Harness, range: ReadRange) -> Option<PlannedRead> {
    let planned = planned_read::plan(&harness.log_dir, group(1), range);
    planned.expect("the group exists")
}

#[test]
fn planned_size_and_bytes_equal_those_of_a_direct_read() {
    let harness = harness();
    for (range, end) in [
        (range(0, 12, 1 << 20), 12),
        (range(4, 12, 20_000), 8),
        (range(2, 6, 1 << 20), 6),
        // The entry with offsets 6 and 7 is only partly below the limit.
        (range(2, 7, 1 << 20), 6),
    ] {
        let direct = read::records(&harness.log_dir, group(1), range).expect("read");
        let mut planned = plan(&harness, range).expect("the entries are large and in memory");
        assert_eq!(planned.end_offset(), Offset(end));
        assert_eq!(planned.remaining_bytes(), direct.len() as u64);
        let parts = Vec::from_iter(std::iter::from_fn(|| planned.read_cached()));
        assert!(parts.concat() == direct, "{range:?}");
        assert_eq!(planned.remaining_bytes(), 0);
    }
}

#[test]
fn byte_limit_counts_only_record_batches_wherever_they_are() {
    let harness = harness();
    let log_dir = &harness.log_dir;
    let batch_bytes = batch(Offset(0), 2, RECORD_BYTES).len() as u64;
    let two_batches = 2 * batch_bytes;

    let estimate = read::bytes_between(log_dir, group(1), Offset(0), Offset(4), u64::MAX);
    assert_eq!(estimate.expect("the group exists"), two_batches);
    let cached = read::cached(log_dir, group(1), range(8, 12, two_batches)).expect("read");
    assert_eq!(cached.expect("cached entries").len() as u64, two_batches);
    let planned = plan(&harness, range(0, 12, two_batches)).expect("a plan");
    assert_eq!(planned.remaining_bytes(), two_batches);

    let check_reads = |place: &str| {
        for (limit, expected) in [(two_batches, two_batches), (two_batches - 1, batch_bytes)] {
            let records = read::records(log_dir, group(1), range(0, 12, limit)).expect("read");
            assert_eq!(records.len() as u64, expected, "{place}");
        }
    };
    check_reads("the raft log");
    harness.index(&[1]).expect("index");
    check_reads("indexed runs");
    for _ in 0..2 {
        harness.copy_out(SealScope::All).expect("copy out");
    }
    check_reads("sealed runs");
}

#[test]
fn only_whole_large_entries_are_planned() {
    let harness = harness();
    assert!(
        plan(&harness, range(1, 12, 1 << 20)).is_none(),
        "starts inside an entry"
    );
    assert!(
        plan(&harness, range(0, 1, 1 << 20)).is_none(),
        "ends inside the first entry"
    );
    assert!(
        plan(&harness, range(0, 12, 100)).is_none(),
        "the first entry is too large"
    );
    assert!(
        plan(&harness, range(12, 12, 1 << 20)).is_none(),
        "at the end"
    );
    harness.append(1, 1, 100).expect("append");
    assert!(
        plan(&harness, range(12, 13, 1 << 20)).is_none(),
        "a small entry"
    );
}

#[test]
fn recycled_segment_is_not_read() {
    let harness = harness();
    let mut planned = plan(&harness, range(0, 12, 1 << 20)).expect("a plan");
    assert!(planned.read_cached().is_some());
    assert!(!read::is_sealed(&harness.log_dir, group(1), Offset(2)));
    for _ in 0..3 {
        harness.seal(&[1]).expect("seal");
        harness.append(1, 2, RECORD_BYTES).expect("append");
    }
    assert!(planned.read_cached().is_none());
    assert_eq!(planned.position(), Offset(2));
    assert!(read::is_sealed(&harness.log_dir, group(1), Offset(2)));
    assert!(plan(&harness, range(2, 12, 1 << 20)).is_none(), "sealed");
}

#[test]
fn entry_that_is_corrupted_after_planning_is_not_returned() {
    let harness = harness();
    let mut planned = plan(&harness, range(0, 12, 1 << 20)).expect("a plan");
    let mut names = harness.disk.list().expect("list");
    names.retain(|name| name.ends_with(".log"));
    names.sort();
    harness.disk.flip_bit(&names[1], 8000, 0);
    assert!(planned.read_cached().is_some());
    assert!(planned.read_cached().is_none());
    let rest = range(planned.position().0, 12, 1 << 20);
    let read = read::records(&harness.log_dir, group(1), rest);
    assert!(read.expect_err("a corrupt entry").is_corruption());
}

#[test]
fn estimate_covers_the_sealed_runs_while_they_are_locked() {
    let harness = harness();
    harness.seal(&[1]).expect("seal");
    let log_dir = &harness.log_dir;
    assert!(read::is_sealed(log_dir, group(1), Offset(0)));
    let estimate = || read::bytes_between(log_dir, group(1), Offset(0), Offset(12), u64::MAX);
    let unlocked = estimate().expect("the group exists");
    let storage = log_dir.groups.get(group(1)).expect("the group exists");
    let _sealed = storage.sealed.lock();
    assert!(estimate().expect("the group exists") >= unlocked);
}
