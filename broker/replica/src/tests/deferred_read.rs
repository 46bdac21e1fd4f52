//! A deferred read returns exactly the announced batches, or fails.

use super::open_with_leader;
use crate::test_util::{append, batch, options, runtime};
use crate::{DeferredRead, DeferredReadError, Engine, PartitionHandle, ReadError};
use millrace_common::ids::Offset;
use millrace_partition::config::CleanupPolicy;
use millrace_partition::{FetchIsolation, TopicConfig};
use std::path::Path;

const MAX_BYTES: u64 = 35_000;

/// Appends a batch of 10 kB for each key, and defers a read of the first three.
fn defer(dir: &Path, keys: [&str; 5]) -> (Engine, PartitionHandle, DeferredRead) {
    let config = TopicConfig {
        cleanup_policy: CleanupPolicy::Compact,
        min_cleanable_dirty_ratio: 0.0,
        ..TopicConfig::default()
    };
    let (engine, handle) = open_with_leader(&options(&[dir]), &config);
    for key in keys {
        append(&handle, batch(key, &[&key.repeat(10_000)])).expect("append");
    }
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
    assert!(matches!(read, Err(DeferredReadError::Changed(_))));
}

#[test]
fn read_of_deleted_records_fails() {
    let dir = tempfile::tempdir().expect("a folder");
    let (engine, handle, deferred) = defer(dir.path(), ["a", "b", "c", "d", "e"]);
    engine.set_config(handle.group(), TopicConfig::default());
    let deletion = handle.delete_records(Some(Offset(2)));
    assert_eq!(runtime().block_on(deletion), Ok(Offset(2)));
    assert!(matches!(
        deferred.read_rest(),
        Err(DeferredReadError::Read(ReadError::OffsetOutOfRange { .. }))
    ));
}
