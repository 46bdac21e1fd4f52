//! The sealing thread with a budget that has room for indexed runs.

use super::open_with_leader;
use crate::test_util::{append, batch, contents, is_leader, options, runtime, wait_until};
use crate::{Engine, EngineOptions, PartitionHandle};
use millrace_common::ids::Offset;
use millrace_common::ports::RaftGroupId;
use millrace_partition::TopicConfig;
use std::path::Path;
use std::time::Duration;

const BUDGET_BYTES: u64 = 8 << 20;
const RECORD_BYTES: usize = 64 << 10;

fn large_budget(dir: &Path) -> EngineOptions {
    let mut options = options(&[dir]);
    options.log_dir.max_replayed_bytes = 1 << 20;
    options
        .log_dir
        .set_log_bounds(BUDGET_BYTES, BUDGET_BYTES + (1 << 20));
    options.log_dir.seal_threads = 2;
    options
}

/// Appends `mib` MiB, and lets the sealing thread catch up after each one.
fn write(engine: &Engine, handle: &PartitionHandle, mib: usize) {
    let batch = batch("k", &[&"v".repeat(RECORD_BYTES)]);
    let log = &engine.log_dirs[0].host.log_dir.log;
    for _ in 0..mib {
        for _ in 0..(1 << 20) / RECORD_BYTES {
            append(handle, batch.clone()).expect("append");
        }
        wait_until("sealing", || {
            !log.over_budget() && log.bytes() <= BUDGET_BYTES
        });
    }
}

#[test]
fn records_are_copied_only_when_the_whole_log_exceeds_its_budget() {
    let dir = tempfile::tempdir().expect("a folder");
    let options = large_budget(dir.path());
    let (engine, handle) = open_with_leader(&options, &TopicConfig::default());
    write(&engine, &handle, 5);
    let stats = engine.stats()[0];
    assert!(
        stats.indexed_bytes > 3 << 20 && stats.sealed_bytes == 0,
        "{stats:?}"
    );
    write(&engine, &handle, 7);
    assert!(engine.stats()[0].sealed_bytes > 3 << 20);
    drop((engine, handle));
    let engine = Engine::open(&options, &|_| TopicConfig::default()).expect("open");
    let handle = engine.partition(RaftGroupId(1)).expect("the partition");
    wait_until("the high watermark", || {
        handle.positions().high_watermark == Offset(192)
    });
    assert_eq!(contents(&handle).len(), 192);
}

#[test]
fn growth_of_the_log_triggers_retention_only_after_the_initial_delay() {
    for initial_delay in [Duration::ZERO, Duration::from_secs(300)] {
        let dir = tempfile::tempdir().expect("a folder");
        let mut options = large_budget(dir.path());
        options.maintenance.initial_delay = initial_delay;
        let config = TopicConfig {
            retention_ms: None,
            retention_bytes: Some(2 << 20),
            ..TopicConfig::default()
        };
        let (engine, handle) = open_with_leader(&options, &config);
        // The second request is handled after the scheduled round, if that one is due.
        (0..2).for_each(|_| engine.run_compaction());
        write(&engine, &handle, 5);
        if initial_delay.is_zero() {
            wait_until("retention", || handle.positions().log_start > Offset(0));
        } else {
            (0..2).for_each(|_| engine.run_compaction());
            assert_eq!(handle.positions().log_start, Offset(0));
        }
    }
}

#[test]
fn default_budget_keeps_only_short_lived_records_in_the_log() {
    for (retention_bytes, is_indexed) in [(Some(1 << 20), true), (None, false)] {
        let dir = tempfile::tempdir().expect("a folder");
        let mut options = options(&[dir.path()]);
        options.log_dir.max_log_budget_bytes = 64 << 20;
        let config = TopicConfig {
            retention_bytes,
            ..TopicConfig::default()
        };
        let (engine, handle) = open_with_leader(&options, &config);
        write(&engine, &handle, 4);
        let stats = engine.stats()[0];
        assert_eq!(
            (stats.indexed_bytes > 0, stats.sealed_bytes == 0),
            (is_indexed, is_indexed)
        );
    }
}

#[test]
fn records_are_copied_while_there_are_too_many_indexed_runs() {
    let dir = tempfile::tempdir().expect("a folder");
    let mut options = large_budget(dir.path());
    options.log_dir.max_indexed_runs = 2;
    let (engine, handle) = open_with_leader(&options, &TopicConfig::default());
    write(&engine, &handle, 5);

    let totals = millrace_storage::indexed::totals(&engine.log_dirs[0].host.log_dir);
    assert_eq!(totals.runs, 2);
    assert!(engine.stats()[0].sealed_bytes > 0);
}

#[test]
fn replayed_log_follows_the_load_within_its_limits() {
    let dir = tempfile::tempdir().expect("a folder");
    let mut options = large_budget(dir.path());
    options.log_dir.max_replay_growth_bytes = 2 << 20;
    let (engine, handle) = open_with_leader(&options, &TopicConfig::default());
    let log = &engine.log_dirs[0].host.log_dir.log;
    let batch = batch("k", &[&"v".repeat(RECORD_BYTES)]);

    wait_until("the largest budget", || {
        append(&handle, batch.clone()).expect("append");
        log.bounds().budget_bytes == 3 << 20
    });
    assert_eq!(log.bounds().limit_bytes, 9 << 19);
    wait_until("a smaller budget", || log.bounds().budget_bytes < 3 << 20);
}

fn add_partition(engine: &Engine, config: TopicConfig) -> PartitionHandle {
    let created = engine.create(&[(RaftGroupId(2), config)]);
    let handle = created.expect("create").remove(0);
    wait_until("a leader", || is_leader(&handle));
    handle
}

#[test]
fn few_short_lived_records_among_deleted_ones_are_not_indexed() {
    let short_lived = TopicConfig {
        retention_ms: Some(1),
        ..TopicConfig::default()
    };
    for bulk_config in [TopicConfig::default(), short_lived.clone()] {
        let dir = tempfile::tempdir().expect("a folder");
        let mut options = options(&[dir.path()]);
        options.log_dir.max_log_budget_bytes = 64 << 20;
        let (engine, tiny) = open_with_leader(&options, &short_lived);
        let bulk = add_partition(&engine, bulk_config);
        let log = &engine.log_dirs[0].host.log_dir.log;

        for _ in 0..24 {
            append(&tiny, batch("k", &["v"])).expect("append");
            append(&bulk, batch("k", &[&"v".repeat(RECORD_BYTES)])).expect("append");
            let deletion = bulk.delete_records(None);
            runtime().block_on(deletion).expect("delete");
            wait_until("sealing", || !log.over_budget());
        }

        assert_eq!(engine.stats()[0].indexed_bytes, 0);
        assert!(!log.has_indexed_segments());
        assert_eq!(contents(&tiny).len(), 24);
    }
}

#[test]
fn few_indexed_records_do_not_keep_the_segments_of_a_deleted_partition() {
    let dir = tempfile::tempdir().expect("a folder");
    let (engine, tiny) = open_with_leader(&large_budget(dir.path()), &TopicConfig::default());
    let bulk = add_partition(&engine, TopicConfig::default());
    let log_dir = &engine.log_dirs[0].host.log_dir;
    append(&tiny, batch("k", &["v"])).expect("append");
    write(&engine, &bulk, 2);
    assert!(log_dir.groups.has_indexed_runs(tiny.group()));

    engine.delete(bulk.group()).expect("delete");
    wait_until("the release of the segments", || {
        !log_dir.log.has_indexed_segments()
    });
    assert_eq!(contents(&tiny), ["0:v"]);
}
