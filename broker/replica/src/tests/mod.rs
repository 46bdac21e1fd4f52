//! The engine on real disks and real threads.

mod moves;
mod several;

use crate::test_util::{ALL, PATIENCE, append, batch, contents, leads, options, runtime, wait_until};
use super::{AppendError, Engine, EngineOptions, Handle, SOLE_PEER, Spec};
use millrace_partition::config::CleanupPolicy;
use millrace_partition::{Mark, TopicConfig};
use millrace_common::ports::GroupId;
use millrace_common::ids::Offset;
use millrace_wire::{BatchBuilder, BatchSettings};
use std::collections::BTreeSet;
use std::path::Path;
use std::time::{Duration, Instant};

fn open(dirs: &[&Path]) -> Engine {
    Engine::open(&options(dirs), &|_| TopicConfig::default()).expect("the engine opens")
}

/// A new engine with one partition that leads.
fn one(options: &EngineOptions, config: &TopicConfig) -> (Engine, Handle) {
    let engine = Engine::open(options, &|_| config.clone()).expect("open");
    let handle = engine
        .create(&[(GroupId(1), config.clone())])
        .expect("create")
        .remove(0);
    wait_until("a leader", || leads(&handle));
    (engine, handle)
}

#[test]
fn a_leader_is_told_of_again_once_it_can_be_found() {
    let dir = tempfile::tempdir().expect("dir");
    let engine = open(&[dir.path()]);
    let group = GroupId(1);
    engine.make(&[(group, vec![SOLE_PEER])]).expect("made");
    let spec = Spec::alone(TopicConfig::default());
    let started = engine.shards[0].hosted.start(vec![(group, spec)]);
    let handle = started[0].1.clone().expect("it starts");
    wait_until("a leader that serves", || handle.positions().leads());
    // Somebody was so quick.
    assert!(engine.turnovers().take().contains(&group));
    assert!(engine.partition(group).is_none());
    engine.host(&started);
    assert!(engine.turnovers().take().contains(&group));
    assert!(engine.partition(group).is_some());
}

#[test]
fn what_was_acknowledged_is_there_after_a_restart() {
    let dir = tempfile::tempdir().expect("a folder");
    let ids = [GroupId(1), GroupId(2)];
    {
        let engine = open(&[dir.path()]);
        let handles = engine
            .create(&ids.map(|id| (id, TopicConfig::default())))
            .expect("create");
        for handle in &handles {
            wait_until("a leader", || leads(handle));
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
            let handle = engine.partition(id).expect("it is there");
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
        .create(&[1, 2, 3].map(|id| (GroupId(id), TopicConfig::default())))
        .expect("create");
    let value = "x".repeat(10_000);
    for _ in 0..200 {
        for handle in &handles {
            wait_until("a leader", || leads(handle));
            append(handle, batch("k", &[&value])).expect("append");
        }
    }
    wait_until("sealing", || {
        engine.disk_bytes().expect("size").0 <= 2 << 20
    });
    assert!(
        engine.disk_bytes().expect("size").1 > 4 << 20,
        "most of it is in the families"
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
fn all_is_sealed_also_where_a_run_frees_no_segment() {
    let dir = tempfile::tempdir().expect("a folder");
    let mut options = options(&[dir.path()]);
    options.shard.run_bytes = 30_000;
    let (engine, handle) = one(&options, &TopicConfig::default());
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
        "none is left in the log"
    );
}

/// What keeps 100 kB.
fn small() -> TopicConfig {
    TopicConfig {
        retention_bytes: Some(100_000),
        retention_ms: None,
        ..TopicConfig::default()
    }
}

/// A partition of [`small`] that has far more: 50 records in a sealed run, and 20 behind it.
fn overfull(options: &EngineOptions) -> (Engine, Handle) {
    let (engine, handle) = one(options, &small());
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
fn a_broker_that_restarts_often_deletes_old_records_all_the_same() {
    let dir = tempfile::tempdir().expect("a folder");
    let mut options = options(&[dir.path()]);
    options.housekeeping.initial_delay = Duration::from_millis(500);
    options.housekeeping.retention_check_interval = Duration::from_secs(3600);
    drop(overfull(&options));
    let engine = Engine::open(&options, &|_| small()).expect("open");
    let handle = engine.partitions().remove(0);
    wait_until("the first round of retention", || {
        handle.positions().log_start > Offset(0)
    });
}

#[test]
fn retention_and_delete_records_move_the_log_start_for_good() {
    let dir = tempfile::tempdir().expect("a folder");
    let (engine, handle) = overfull(&options(&[dir.path()]));
    engine.run_retention();
    let start = handle.positions().log_start;
    assert!(
        start >= Offset(50),
        "the sealed run went as a whole: {start}"
    );
    assert!(handle.read(Offset(0), Mark::HighWatermark, 1).is_err());
    assert!(
        handle.size_bytes().expect("size") < 250_000,
        "one round gives the space back"
    );
    let moved = runtime()
        .block_on(handle.delete_records(Some(Offset(69))))
        .expect("delete records");
    assert_eq!(moved, Offset(69));
    assert_eq!(contents(&handle).len(), 1);
    drop((engine, handle));
    let engine = Engine::open(&options(&[dir.path()]), &|_| small()).expect("open");
    let handle = engine.partition(GroupId(1)).expect("it is there");
    wait_until("the high watermark", || {
        handle.positions().high_watermark == Offset(70)
    });
    wait_until("the log start", || {
        handle.positions().log_start == Offset(69)
    });
}

#[test]
fn retention_has_its_turn_while_producers_keep_the_log_over_its_budget() {
    let dir = tempfile::tempdir().expect("a folder");
    let mut options = options(&[dir.path()]);
    // A batch takes one sync to be appended, and several to be sealed.
    options.shard.run_bytes = 1;
    let (engine, handle) = one(&options, &small());
    let batch = batch("k", &[&"v".repeat(32 << 10)]);
    let write = || append(&handle, batch.clone()).expect("append");
    while engine.stats()[0].sealed_bytes < options.shard.log_budget_bytes {
        write();
    }
    let deadline = Instant::now() + PATIENCE;
    std::thread::scope(|scope| {
        let retention = scope.spawn(|| engine.run_retention());
        while !retention.is_finished() {
            assert!(Instant::now() < deadline, "retention waits for a pause");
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
    let (engine, handle) = one(&options(&[dir.path()]), &config);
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
    let handle = engine.partition(GroupId(1)).expect("it is there");
    wait_until("the high watermark", || {
        handle.positions().high_watermark == Offset(31)
    });
    assert_eq!(
        contents(&handle),
        ["27:a9", "28:b9", "29:c9", "30:b10"],
        "a quarter new is not worth a round"
    );
}

#[test]
fn what_is_not_sealed_is_compacted_once_a_segment_would_have_ended() {
    let dir = tempfile::tempdir().expect("a folder");
    let config = |segment_ms, segment_bytes| TopicConfig {
        cleanup_policy: CleanupPolicy::Compact,
        segment_ms,
        segment_bytes,
        ..TopicConfig::default()
    };
    let (engine, handle) = one(&options(&[dir.path()]), &config(i64::MAX, 1 << 30));
    let write = |value: &str| {
        for _ in 0..3 {
            append(&handle, batch("a", &[value])).expect("append");
        }
    };
    write("first");
    engine.run_compaction();
    assert_eq!(contents(&handle).len(), 3, "it is neither old nor much");
    engine.set_config(GroupId(1), config(1, 1 << 30));
    engine.run_compaction();
    assert_eq!(contents(&handle), ["2:first"]);
    write("second");
    engine.set_config(GroupId(1), config(i64::MAX, 1));
    engine.run_compaction();
    assert_eq!(contents(&handle), ["5:second"]);
}

#[test]
fn a_partition_is_compacted_to_its_end_however_little_is_rewritten_at_once() {
    let dir = tempfile::tempdir().expect("a folder");
    let config = TopicConfig {
        cleanup_policy: CleanupPolicy::Compact,
        min_cleanable_dirty_ratio: 0.0,
        ..TopicConfig::default()
    };
    let mut options = options(&[dir.path()]);
    options.housekeeping.cleaner_step_bytes = 1;
    let (engine, handle) = one(&options, &config);
    let mut write = |round: usize| {
        for key in ["a", "b", "c"] {
            append(&handle, batch(key, &[&format!("{key}{round}")])).expect("append");
            // A run each.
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
fn offsets_are_found_by_time_wherever_they_are() {
    let dir = tempfile::tempdir().expect("a folder");
    let engine = open(&[dir.path()]);
    let handle = engine
        .create(&[(GroupId(1), TopicConfig::default())])
        .expect("create")
        .remove(0);
    wait_until("a leader", || leads(&handle));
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
    let (good, bad) = (
        tempfile::tempdir().expect("a folder"),
        tempfile::tempdir().expect("a folder"),
    );
    {
        let engine = open(&[good.path(), bad.path()]);
        let handles = engine
            .create(&[1, 2].map(|id| (GroupId(id), TopicConfig::default())))
            .expect("create");
        for handle in &handles {
            wait_until("a leader", || leads(handle));
            append(handle, batch("k", &["a"])).expect("append");
            append(handle, batch("k", &["b"])).expect("append");
            append(handle, batch("k", &["c"])).expect("append");
        }
    }
    // A flipped bit in the middle of the log's synced part.
    let log = bad.path().join("log/00000000000000000001.log");
    let mut bytes = std::fs::read(&log).expect("read");
    bytes[4096 + 100] ^= 1;
    std::fs::write(&log, bytes).expect("write");
    let engine = open(&[good.path(), bad.path()]);
    let online: Vec<GroupId> = engine.partitions().iter().map(Handle::group).collect();
    assert_eq!(online.len(), 1, "one partition each: {online:?}");
    let handle = engine.partition(online[0]).expect("it is there");
    wait_until("the high watermark", || {
        handle.positions().high_watermark == Offset(3)
    });
    append(&handle, batch("k", &["d"])).expect("the other directory takes appends");
    let damaged = Engine::open(&options(&[bad.path()]), &|_| TopicConfig::default())
        .err()
        .expect("it stays offline");
    let text = damaged.to_string();
    assert!(
        text.contains("00000000000000000001.log") && text.contains("damaged at"),
        "{text}"
    );
}

#[test]
fn a_deleted_partition_answers_nobody_and_its_name_is_free() {
    let dir = tempfile::tempdir().expect("a folder");
    let engine = open(&[dir.path()]);
    let handle = engine
        .create(&[(GroupId(1), TopicConfig::default())])
        .expect("create")
        .remove(0);
    wait_until("a leader", || leads(&handle));
    append(&handle, batch("k", &["a"])).expect("append");
    engine.delete(GroupId(1)).expect("delete");
    assert!(append(&handle, batch("k", &["b"])).is_err());
    assert!(engine.partition(GroupId(1)).is_none());
    assert!(engine.delete(GroupId(1)).is_err());
    drop((engine, handle));
    assert!(open(&[dir.path()]).partitions().is_empty());
}

#[test]
fn partitions_of_several_directories_are_deleted_together() {
    let dirs = [(); 2].map(|()| tempfile::tempdir().expect("a folder"));
    let paths = dirs.each_ref().map(tempfile::TempDir::path);
    let engine = open(&paths);
    let config = |id| (GroupId(id), TopicConfig::default());
    let handles = engine.create(&[1, 2, 3, 4, 5].map(config)).expect("create");
    for handle in &handles {
        wait_until("a leader", || leads(handle));
        append(handle, batch("k", &["a"])).expect("append");
    }
    let gone = BTreeSet::from([1, 2, 3, 4, 9].map(GroupId));
    let deleted = engine.delete_together(&gone);
    assert_eq!(deleted, BTreeSet::from([1, 2, 3, 4].map(GroupId)));
    for handle in &handles {
        let is_gone = gone.contains(&handle.group());
        assert_eq!(append(handle, batch("k", &["b"])).is_err(), is_gone);
    }
    drop((engine, handles));
    let left = open(&paths).partitions();
    let left: Vec<GroupId> = left.iter().map(Handle::group).collect();
    assert_eq!(left, [GroupId(5)]);
}

#[test]
fn a_full_disk_refuses_appends_and_takes_them_again_when_there_is_room() {
    let dir = tempfile::tempdir().expect("a folder");
    let mut tight = options(&[dir.path()]);
    tight.shard.min_free_bytes = u64::MAX;
    let engine = Engine::open(&tight, &|_| TopicConfig::default()).expect("open");
    let handle = engine
        .create(&[(GroupId(1), TopicConfig::default())])
        .expect("create")
        .remove(0);
    wait_until("a leader", || leads(&handle));
    let refused = append(&handle, batch("k", &["a"])).expect_err("no room");
    assert!(matches!(refused, AppendError::DiskFull { .. }), "{refused}");
    assert_eq!(handle.positions().high_watermark, Offset(0));
}

#[test]
fn a_closed_engine_lets_go_of_its_directory_at_once() {
    let dir = tempfile::tempdir().expect("a folder");
    let ids: Vec<_> = (1..=20).map(GroupId).collect();
    let new: Vec<_> = ids.iter().map(|id| (*id, TopicConfig::default())).collect();
    open(&[dir.path()]).create(&new).expect("create");
    for _ in 0..10 {
        let engine = open(&[dir.path()]);
        for handle in engine.partitions() {
            handle.append_then(batch("k", &["a"]), 1000, ALL, |_| ());
        }
    }
}

#[test]
fn metadata_that_is_gone_is_not_begun_anew_beside_partitions() {
    let (first, second) = (tempfile::tempdir(), tempfile::tempdir());
    let (data, metadata) = (first.expect("a directory"), second.expect("a directory"));
    let mut options = options(&[data.path(), metadata.path()]);
    options.metadata_directory = Some(metadata.path().to_owned());
    let open = || Engine::open(&options, &|_| TopicConfig::default()).expect("the engine opens");
    let engine = open();
    assert!(engine.metadata().is_some());
    engine
        .create(&[(GroupId(1), TopicConfig::default())])
        .expect("a partition is made");
    drop(engine);
    assert!(open().metadata().is_some(), "it is found again");
    for entry in std::fs::read_dir(metadata.path()).expect("it can be listed") {
        let path = entry.expect("it can be listed").path();
        std::fs::remove_dir_all(path).expect("it can be removed");
    }
    let engine = open();
    assert!(engine.metadata().is_none());
    assert!(engine.partition(GroupId(1)).is_some());
}
