//! A deferred read returns exactly the announced batches, or fails.

use super::open_with_leader;
use crate::test_util::{append, batch, options, runtime};
use crate::{DeferredRead, DeferredReadError, Engine, PartitionHandle, ReadError};
use millrace_common::ids::Offset;
use millrace_partition::config::CleanupPolicy;
use millrace_partition::{FetchIsolation, TopicConfig};
use std::assert_matches;
use std::path::Path;

const MAX_BYTES: u64 = 35_000;
const MAX_SEALED_BYTES: u64 = 120_000;

/// Opens a compacted partition, and appends a batch of about `bytes` for each key.
fn filled(dir: &Path, keys: [&str; 5], bytes: usize) -> (Engine, PartitionHandle) {
    let config = TopicConfig {
        cleanup_policy: CleanupPolicy::Compact,
        min_cleanable_dirty_ratio: 0.0,
        ..TopicConfig::default()
    };
    let (engine, handle) = open_with_leader(&options(&[dir]), &config);
    for key in keys {
        append(&handle, batch(key, &[&key.repeat(bytes)])).expect("append");
    }
    (engine, handle)
}

/// Appends a batch of 10 kB for each key, and defers a read of the first three.
fn defer(dir: &Path, keys: [&str; 5]) -> (Engine, PartitionHandle, DeferredRead) {
    let (engine, handle) = filled(dir, keys, 10_000);
    let deferred = handle
        .defer_read(Offset(0), FetchIsolation::HighWatermark, MAX_BYTES)
        .expect("the batches are large and cached");
    assert_eq!(deferred.end_offset(), Offset(3));
    (engine, handle, deferred)
}

#[test]
fn read_continues_in_sealed_records() {
    let dir = tempfile::tempdir().expect("a folder");
    let (engine, handle, mut deferred) = defer(dir.path(), ["a", "b", "c", "d", "e"]);
    let expected = handle.read(Offset(0), FetchIsolation::HighWatermark, MAX_BYTES);
    let mut parts = Vec::from_iter(deferred.read_cached());
    engine.seal_all();
    parts.extend(deferred.read_rest().expect("read"));
    assert!(parts.concat() == expected.expect("read"));
}

#[test]
fn later_batch_of_the_same_size_does_not_replace_a_compacted_one() {
    let dir = tempfile::tempdir().expect("a folder");
    let (engine, _handle, deferred) = defer(dir.path(), ["a", "b", "c", "d", "b"]);
    engine.seal_all();
    engine.run_compaction();
    let read = deferred.read_rest();
    assert_matches!(read, Err(DeferredReadError::Changed(_)));
}

#[test]
fn read_of_deleted_records_fails() {
    let dir = tempfile::tempdir().expect("a folder");
    let (engine, handle, deferred) = defer(dir.path(), ["a", "b", "c", "d", "e"]);
    engine.set_config(handle.group(), TopicConfig::default());
    let deletion = handle.delete_records(Some(Offset(2)));
    assert_eq!(runtime().block_on(deletion), Ok(Offset(2)));
    assert_matches!(
        deferred.read_rest(),
        Err(DeferredReadError::Read(ReadError::OffsetOutOfRange { .. }))
    );
}

#[test]
fn sealed_read_has_the_size_and_bytes_of_a_direct_read() {
    let dir = tempfile::tempdir().expect("a folder");
    let (engine, handle) = filled(dir.path(), ["a", "b", "c", "d", "e"], 35_000);
    engine.seal_all();

    let isolation = FetchIsolation::HighWatermark;
    for (from, end) in [(0, 3), (1, 4), (4, 5)] {
        let expected = handle
            .read(Offset(from), isolation, MAX_SEALED_BYTES)
            .expect("read");
        let deferred = handle.defer_sealed_read(Offset(from), isolation, MAX_SEALED_BYTES);
        let mut deferred = deferred.expect("the run has extents");
        assert_eq!(deferred.end_offset(), Offset(end));
        assert_eq!(deferred.remaining_bytes(), expected.len());

        let mut parts = Vec::from_iter(deferred.read_cached());
        parts.extend(deferred.read_rest().expect("read"));
        assert!(parts.concat() == expected);
    }
    assert!(
        handle
            .defer_sealed_read(Offset(0), isolation, 100)
            .is_none()
    );
}

#[test]
fn deferred_sealed_read_starts_with_the_batch_that_contains_its_offset() {
    let dir = tempfile::tempdir().expect("a folder");
    let (engine, handle) = open_with_leader(&options(&[dir.path()]), &TopicConfig::default());
    for _ in 0..3 {
        append(&handle, batch("key", &[&"x".repeat(30_000), "y"])).expect("append");
    }
    engine.seal_all();

    let isolation = FetchIsolation::HighWatermark;
    let defer_from = |from| handle.defer_sealed_read(Offset(from), isolation, MAX_SEALED_BYTES);
    for from in 0..4 {
        let parts = defer_from(from).expect("the batches are large").read_rest();
        let expected = handle.read(Offset(from), isolation, MAX_SEALED_BYTES);
        assert!(parts.expect("read").concat() == expected.expect("read"));
    }
}

#[test]
fn sealed_read_completes_after_its_run_is_compacted() {
    let dir = tempfile::tempdir().expect("a folder");
    let (engine, handle) = filled(dir.path(), ["a", "b", "c", "d", "b"], 35_000);
    engine.seal_all();

    let isolation = FetchIsolation::HighWatermark;
    let read = || {
        handle
            .read(Offset(0), isolation, MAX_SEALED_BYTES)
            .expect("read")
    };
    let expected = read();
    let deferred = handle.defer_sealed_read(Offset(0), isolation, MAX_SEALED_BYTES);

    engine.run_compaction();
    assert!(read() != expected);
    let parts = deferred.expect("the run has extents").read_rest();
    assert!(parts.expect("read").concat() == expected);
}
