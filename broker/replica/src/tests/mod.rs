//! Engine tests on real disks and real threads.

mod cleanup;
mod deferred_read;
mod idle;
mod indexed;
mod isolation;
mod moves;
mod next_record;
mod producers;
mod repair;
mod replication;
mod share;

use super::{AppendError, Engine, EngineOptions, PartitionHandle, ReplicaSpec, SOLE_PEER};
use crate::test_util::{
    ALL, TIMEOUT, append, batch, contents, is_leader, options, runtime, wait_until,
};
use millrace_common::ids::Offset;
use millrace_common::ports::RaftGroupId;
use millrace_partition::config::CleanupPolicy;
use millrace_partition::{FetchIsolation, TopicConfig};
use millrace_wire::{BatchBuilder, BatchSettings};
use std::assert_matches;
use std::collections::BTreeSet;
use std::path::Path;
use std::time::{Duration, Instant};

fn open(dirs: &[&Path]) -> Engine {
    Engine::open(&options(dirs), &|_| TopicConfig::default()).expect("the engine opens")
}

/// Opens a new engine with one partition and waits until its replica is the leader.
fn open_with_leader(options: &EngineOptions, config: &TopicConfig) -> (Engine, PartitionHandle) {
    let engine = Engine::open(options, &|_| config.clone()).expect("open");
    let handle = engine
        .create(&[(RaftGroupId(1), config.clone())])
        .expect("create")
        .remove(0);
    wait_until("a leader", || is_leader(&handle));
    (engine, handle)
}

#[test]
fn handle_of_a_deleted_replica_does_not_read_its_replacement() {
    let dir = tempfile::tempdir().expect("dir");
    let config = TopicConfig::default();
    let (engine, old) = open_with_leader(&options(&[dir.path()]), &config);
    append(&old, batch("k", &["a"])).expect("append");
    assert!(old.offset_for_timestamp(0).expect("a lookup").is_some());
    engine.delete(old.group()).expect("delete");
    engine.create(&[(old.group(), config)]).expect("create");
    assert!(old.offset_for_timestamp(0).is_err());
    assert!(old.aborted_in(Offset(0), Offset(1)).is_err());
    assert!(old.export(Offset(0), Offset(1), 1).is_err());
}

#[test]
fn deletion_waits_for_a_running_import() {
    let dir = tempfile::tempdir().expect("dir");
    let config = TopicConfig::default();
    let (engine, handle) = open_with_leader(&options(&[dir.path()]), &config);
    let host = &engine.log_dirs[0].host;
    std::thread::scope(|scope| {
        let import = host.imports.try_pause().expect("no other import runs");
        let (sender, deleted) = std::sync::mpsc::channel();
        let groups = BTreeSet::from([handle.group()]);
        scope.spawn(move || sender.send(host.delete(&groups).is_ok()));
        assert!(deleted.recv_timeout(Duration::from_secs(1)).is_err());
        drop(import);
        assert_eq!(deleted.recv_timeout(TIMEOUT), Ok(true));
    });
}

#[test]
fn role_change_is_reported_again_after_registration() {
    let dir = tempfile::tempdir().expect("dir");
    let engine = open(&[dir.path()]);
    let group = RaftGroupId(1);
    engine
        .create_replicas(&[(group, vec![SOLE_PEER])])
        .expect("create");
    let spec = ReplicaSpec::single_replica(TopicConfig::default());
    let started = engine.log_dirs[0].host.start(vec![(group, spec)]);
    let handle = started[0].1.clone().expect("it starts");
    wait_until("a serving leader", || {
        handle.positions().is_serving_leader()
    });
    // Consume the role change before the handle is registered.
    assert!(engine.role_changes().take().contains(&group));
    assert!(engine.partition(group).is_none());
    engine.register_handles(&started);
    assert!(engine.role_changes().take().contains(&group));
    assert!(engine.partition(group).is_some());
}

#[test]
fn acknowledged_records_survive_a_restart() {
    let dir = tempfile::tempdir().expect("a folder");
    let ids = [RaftGroupId(1), RaftGroupId(2)];
    {
        let engine = open(&[dir.path()]);
        let handles = engine
            .create(&ids.map(|id| (id, TopicConfig::default())))
            .expect("create");
        for handle in &handles {
            wait_until("a leader", || is_leader(handle));
            assert_eq!(
                append(handle, batch("k", &["a", "b"])).expect("append"),
                Offset(0)
            );
            assert_eq!(
                append(handle, batch("k", &["c"])).expect("append"),
                Offset(2)
            );
            assert_eq!(contents(handle), ["0:a", "1:b", "2:c"]);
        }
    }
    for _ in 0..2 {
        let engine = open(&[dir.path()]);
        for id in ids {
            let handle = engine.partition(id).expect("the partition exists");
            wait_until("the high watermark", || {
                handle.positions().high_watermark == Offset(3)
            });
            assert_eq!(contents(&handle), ["0:a", "1:b", "2:c"]);
        }
    }
}

#[test]
fn a_log_over_its_budget_is_sealed_and_everything_stays_readable() {
    let dir = tempfile::tempdir().expect("a folder");
    let engine = open(&[dir.path()]);
    let handles = engine
        .create(&[1, 2, 3].map(|id| (RaftGroupId(id), TopicConfig::default())))
        .expect("create");
    let value = "x".repeat(10_000);
    for _ in 0..200 {
        for handle in &handles {
            wait_until("a leader", || is_leader(handle));
            append(handle, batch("k", &[&value])).expect("append");
        }
    }
    wait_until("sealing", || {
        engine.disk_bytes().expect("size").0 <= 2 << 20
    });
    assert!(
        engine.disk_bytes().expect("size").1 > 4 << 20,
        "most of the data is in the column families"
    );
    for handle in &handles {
        assert_eq!(contents(handle).len(), 200);
    }
    drop((engine, handles));
    let engine = open(&[dir.path()]);
    for handle in engine.partitions() {
        wait_until("the high watermark", || {
            handle.positions().high_watermark == Offset(200)
        });
        assert_eq!(contents(&handle).len(), 200);
    }
}

#[test]
fn seal_all_completes_when_runs_free_no_segment() {
    let dir = tempfile::tempdir().expect("a folder");
    let mut options = options(&[dir.path()]);
    options.log_dir.base_run_bytes = 30_000;
    let (engine, handle) = open_with_leader(&options, &TopicConfig::default());
    let value = "x".repeat(10_000);
    for _ in 0..10 {
        append(&handle, batch("k", &[&value])).expect("append");
    }
    engine.seal_all();
    let deletion = handle.delete_records(None);
    assert_eq!(runtime().block_on(deletion), Ok(Offset(10)));
    engine.run_retention();
    assert_eq!(
        handle.size_bytes().expect("size"),
        0,
        "no records remain in the shared log"
    );
}

/// Returns a configuration that retains 100 kB.
fn small_retention() -> TopicConfig {
    TopicConfig {
        retention_bytes: Some(100_000),
        retention_ms: None,
        ..TopicConfig::default()
    }
}

/// Creates a partition far above the [`small_retention`] limit: 50 records in a sealed run and 20
/// unsealed.
fn over_retention(options: &EngineOptions) -> (Engine, PartitionHandle) {
    let (engine, handle) = open_with_leader(options, &small_retention());
    let value = "x".repeat(10_000);
    for _ in 0..50 {
        append(&handle, batch("k", &[&value])).expect("append");
    }
    engine.seal_all();
    for _ in 0..20 {
        append(&handle, batch("k", &[&value])).expect("append");
    }
    (engine, handle)
}

#[test]
fn retention_first_runs_after_the_initial_delay() {
    let dir = tempfile::tempdir().expect("a folder");
    let mut options = options(&[dir.path()]);
    options.maintenance.initial_delay = Duration::from_millis(500);
    options.maintenance.retention_check_interval = Duration::from_secs(3600);
    drop(over_retention(&options));
    let engine = Engine::open(&options, &|_| small_retention()).expect("open");
    let handle = engine.partitions().remove(0);
    wait_until("the first round of retention", || {
        handle.positions().log_start > Offset(0)
    });
}

#[test]
fn retention_and_delete_records_advance_the_log_start_durably() {
    let dir = tempfile::tempdir().expect("a folder");
    let (engine, handle) = over_retention(&options(&[dir.path()]));
    engine.run_retention();
    let start = handle.positions().log_start;
    assert!(
        start >= Offset(50),
        "the whole sealed run was deleted: {start}"
    );
    assert!(
        handle
            .read(Offset(0), FetchIsolation::HighWatermark, 1)
            .is_err()
    );
    assert!(
        handle.size_bytes().expect("size") < 250_000,
        "one round releases the space"
    );
    let moved = runtime()
        .block_on(handle.delete_records(Some(Offset(69))))
        .expect("delete records");
    assert_eq!(moved, Offset(69));
    assert_eq!(contents(&handle).len(), 1);
    drop((engine, handle));
    let engine = Engine::open(&options(&[dir.path()]), &|_| small_retention()).expect("open");
    let handle = engine
        .partition(RaftGroupId(1))
        .expect("the partition exists");
    wait_until("the high watermark", || {
        handle.positions().high_watermark == Offset(70)
    });
    wait_until("the log start", || {
        handle.positions().log_start == Offset(69)
    });
}

#[test]
fn retention_runs_while_producers_keep_the_log_over_budget() {
    let dir = tempfile::tempdir().expect("a folder");
    let mut options = options(&[dir.path()]);
    // Appending a batch takes one sync and sealing it takes several, so sealing cannot keep up.
    options.log_dir.base_run_bytes = 1;
    let (engine, handle) = open_with_leader(&options, &small_retention());
    let batch = batch("k", &[&"v".repeat(32 << 10)]);
    let write = || append(&handle, batch.clone()).expect("append");
    while engine.stats()[0].sealed_bytes < options.log_dir.log_budget_bytes {
        write();
    }
    let deadline = Instant::now() + TIMEOUT;
    std::thread::scope(|scope| {
        let retention = scope.spawn(|| engine.run_retention());
        while !retention.is_finished() {
            assert!(Instant::now() < deadline, "retention is starved by sealing");
            write();
        }
    });
    assert!(engine.stats()[0].expired_bytes > 0);
}

#[test]
fn compaction_keeps_the_last_of_each_key_and_every_offset() {
    let dir = tempfile::tempdir().expect("a folder");
    let config = TopicConfig {
        cleanup_policy: CleanupPolicy::Compact,
        ..TopicConfig::default()
    };
    let (engine, handle) = open_with_leader(&options(&[dir.path()]), &config);
    for round in 0..10 {
        for key in ["a", "b", "c"] {
            append(&handle, batch(key, &[&format!("{key}{round}")])).expect("append");
        }
    }
    engine.seal_all();
    engine.run_compaction();
    assert_eq!(contents(&handle), ["27:a9", "28:b9", "29:c9"]);
    append(&handle, batch("b", &["b10"])).expect("append");
    assert_eq!(contents(&handle), ["27:a9", "28:b9", "29:c9", "30:b10"]);
    engine.seal_all();
    engine.run_compaction();
    drop((engine, handle));
    let engine = Engine::open(&options(&[dir.path()]), &|_| config.clone()).expect("open");
    let handle = engine
        .partition(RaftGroupId(1))
        .expect("the partition exists");
    wait_until("the high watermark", || {
        handle.positions().high_watermark == Offset(31)
    });
    assert_eq!(
        contents(&handle),
        ["27:a9", "28:b9", "29:c9", "30:b10"],
        "a dirty ratio of one quarter does not trigger compaction"
    );
}

#[test]
fn unsealed_tail_is_compacted_after_segment_ms_or_bytes() {
    let dir = tempfile::tempdir().expect("a folder");
    let config = |segment_ms, segment_bytes| TopicConfig {
        cleanup_policy: CleanupPolicy::Compact,
        segment_ms,
        segment_bytes,
        ..TopicConfig::default()
    };
    let (engine, handle) = open_with_leader(&options(&[dir.path()]), &config(i64::MAX, 1 << 30));
    let write = |value: &str| {
        for _ in 0..3 {
            append(&handle, batch("a", &[value])).expect("append");
        }
    };
    write("first");
    engine.run_compaction();
    assert_eq!(
        contents(&handle).len(),
        3,
        "the tail has reached neither segment.ms nor segment.bytes"
    );
    engine.set_config(RaftGroupId(1), config(1, 1 << 30));
    engine.run_compaction();
    assert_eq!(contents(&handle), ["2:first"]);
    write("second");
    engine.set_config(RaftGroupId(1), config(i64::MAX, 1));
    engine.run_compaction();
    assert_eq!(contents(&handle), ["5:second"]);
}

#[test]
fn compaction_reaches_the_log_end_with_minimal_steps() {
    let dir = tempfile::tempdir().expect("a folder");
    let config = TopicConfig {
        cleanup_policy: CleanupPolicy::Compact,
        min_cleanable_dirty_ratio: 0.0,
        ..TopicConfig::default()
    };
    let mut options = options(&[dir.path()]);
    options.maintenance.cleaner_step_bytes = 1;
    let (engine, handle) = open_with_leader(&options, &config);
    let mut write = |round: usize| {
        for key in ["a", "b", "c"] {
            append(&handle, batch(key, &[&format!("{key}{round}")])).expect("append");
            // Seal each record into its own run.
            engine.seal_all();
        }
    };
    write(0);
    engine.run_compaction();
    assert_eq!(contents(&handle), ["0:a0", "1:b0", "2:c0"]);
    (1..4).for_each(&mut write);
    engine.run_compaction();
    assert_eq!(contents(&handle), ["9:a3", "10:b3", "11:c3"]);
    write(4);
    engine.run_compaction();
    assert_eq!(contents(&handle), ["12:a4", "13:b4", "14:c4"]);
}

#[test]
fn timestamp_lookup_finds_sealed_and_unsealed_records() {
    let dir = tempfile::tempdir().expect("a folder");
    let engine = open(&[dir.path()]);
    let handle = engine
        .create(&[(RaftGroupId(1), TopicConfig::default())])
        .expect("create")
        .remove(0);
    wait_until("a leader", || is_leader(&handle));
    for base in [10, 20, 30] {
        let mut builder = BatchBuilder::new(BatchSettings::default());
        for i in 0..3 {
            builder.push(base + i, None, Some(b"value"));
        }
        append(&handle, builder.build().expect("a batch")).expect("append");
    }
    let find = |ms| {
        handle
            .offset_for_timestamp(ms)
            .expect("look up")
            .map(|found| found.offset.0)
    };
    for sealed in [false, true] {
        if sealed {
            engine.seal_all();
        }
        assert_eq!(
            [find(0), find(11), find(13), find(32), find(33)],
            [Some(0), Some(1), Some(3), Some(8), None]
        );
    }
}

#[test]
fn one_failed_directory_leaves_the_other_online() {
    let good = tempfile::tempdir().expect("a folder");
    let bad = tempfile::tempdir().expect("a folder");
    {
        let engine = open(&[good.path(), bad.path()]);
        let handles = engine
            .create(&[1, 2].map(|id| (RaftGroupId(id), TopicConfig::default())))
            .expect("create");
        for handle in &handles {
            wait_until("a leader", || is_leader(handle));
            append(handle, batch("k", &["a"])).expect("append");
            append(handle, batch("k", &["b"])).expect("append");
            append(handle, batch("k", &["c"])).expect("append");
        }
    }
    // Flip a bit in the middle of the synced part of the log.
    let log = bad.path().join("log/00000000000000000001.log");
    let mut bytes = std::fs::read(&log).expect("read");
    bytes[4096 + 100] ^= 1;
    std::fs::write(&log, bytes).expect("write");
    let engine = open(&[good.path(), bad.path()]);
    let online: Vec<RaftGroupId> = engine
        .partitions()
        .iter()
        .map(PartitionHandle::group)
        .collect();
    assert_eq!(online.len(), 1, "one partition each: {online:?}");
    let handle = engine.partition(online[0]).expect("the partition exists");
    wait_until("the high watermark", || {
        handle.positions().high_watermark == Offset(3)
    });
    append(&handle, batch("k", &["d"])).expect("the other directory accepts appends");
    let error = Engine::open(&options(&[bad.path()]), &|_| TopicConfig::default())
        .err()
        .expect("it stays offline");
    let text = error.to_string();
    assert!(
        text.contains("00000000000000000001.log") && text.contains("is corrupt at"),
        "{text}"
    );
}

#[test]
fn deleted_partition_rejects_appends_and_stays_deleted() {
    let dir = tempfile::tempdir().expect("a folder");
    let engine = open(&[dir.path()]);
    let handle = engine
        .create(&[(RaftGroupId(1), TopicConfig::default())])
        .expect("create")
        .remove(0);
    wait_until("a leader", || is_leader(&handle));
    append(&handle, batch("k", &["a"])).expect("append");
    engine.delete(RaftGroupId(1)).expect("delete");
    assert!(append(&handle, batch("k", &["b"])).is_err());
    assert!(engine.partition(RaftGroupId(1)).is_none());
    assert!(engine.delete(RaftGroupId(1)).is_err());
    drop((engine, handle));
    assert!(open(&[dir.path()]).partitions().is_empty());
}

#[test]
fn partitions_of_several_directories_are_deleted_together() {
    let dirs = [(); 2].map(|()| tempfile::tempdir().expect("a folder"));
    let paths = dirs.each_ref().map(tempfile::TempDir::path);
    let engine = open(&paths);
    let config = |id| (RaftGroupId(id), TopicConfig::default());
    let handles = engine.create(&[1, 2, 3, 4, 5].map(config)).expect("create");
    for handle in &handles {
        wait_until("a leader", || is_leader(handle));
        append(handle, batch("k", &["a"])).expect("append");
    }
    let to_delete = BTreeSet::from([1, 2, 3, 4, 9].map(RaftGroupId));
    let deleted = engine.delete_many(&to_delete);
    assert_eq!(deleted, BTreeSet::from([1, 2, 3, 4].map(RaftGroupId)));
    for handle in &handles {
        let is_deleted = to_delete.contains(&handle.group());
        assert_eq!(append(handle, batch("k", &["b"])).is_err(), is_deleted);
    }
    drop((engine, handles));
    let left = open(&paths).partitions();
    let left: Vec<RaftGroupId> = left.iter().map(PartitionHandle::group).collect();
    assert_eq!(left, [RaftGroupId(5)]);
}

#[test]
fn full_disk_rejects_appends() {
    let dir = tempfile::tempdir().expect("a folder");
    let mut tight = options(&[dir.path()]);
    tight.log_dir.min_free_bytes = u64::MAX;
    let engine = Engine::open(&tight, &|_| TopicConfig::default()).expect("open");
    let handle = engine
        .create(&[(RaftGroupId(1), TopicConfig::default())])
        .expect("create")
        .remove(0);
    wait_until("a leader", || is_leader(&handle));
    let rejected = append(&handle, batch("k", &["a"])).expect_err("the disk is full");
    assert_matches!(rejected, AppendError::DiskFull { .. });
    assert_eq!(handle.positions().high_watermark, Offset(0));
}

#[test]
fn closed_engine_releases_its_directory_immediately() {
    let dir = tempfile::tempdir().expect("a folder");
    let ids: Vec<_> = (1..=20).map(RaftGroupId).collect();
    let new: Vec<_> = ids.iter().map(|id| (*id, TopicConfig::default())).collect();
    open(&[dir.path()]).create(&new).expect("create");
    for _ in 0..10 {
        let engine = open(&[dir.path()]);
        for handle in engine.partitions() {
            handle.append_with_callback(batch("k", &["a"]), 1000, ALL, |_| ());
        }
    }
}

#[test]
fn missing_metadata_is_not_recreated_while_partitions_exist() {
    let (first, second) = (tempfile::tempdir(), tempfile::tempdir());
    let data = first.expect("a directory");
    let metadata = second.expect("a directory");
    let mut options = options(&[data.path(), metadata.path()]);
    options.metadata_directory = Some(metadata.path().to_owned());
    let open = || Engine::open(&options, &|_| TopicConfig::default()).expect("the engine opens");
    let engine = open();
    assert!(engine.metadata().is_some());
    engine
        .create(&[(RaftGroupId(1), TopicConfig::default())])
        .expect("create");
    drop(engine);
    assert!(open().metadata().is_some(), "it is found again");
    for entry in std::fs::read_dir(metadata.path()).expect("it can be listed") {
        let path = entry.expect("it can be listed").path();
        std::fs::remove_dir_all(path).expect("it can be removed");
    }
    let engine = open();
    assert!(engine.metadata().is_none());
    assert!(engine.partition(RaftGroupId(1)).is_some());
}
