//! Tests of moving partitions between log directories while they are in use.

use super::*;
use crate::ReplicaMove;
use millrace_common::ports::{Index, PeerId};
use millrace_storage::log_dir::GroupRange;
use std::sync::atomic::{AtomicBool, Ordering};

const MOVED: RaftGroupId = RaftGroupId(1);

fn name(dir: &Path) -> String {
    dir.display().to_string()
}

/// Opens an engine with one partition in each of two directories, and returns the first partition.
fn open_with_two_partitions(dirs: &[&Path]) -> (Engine, PartitionHandle) {
    let engine = open(dirs);
    let new = [MOVED, RaftGroupId(2)].map(|id| (id, TopicConfig::default()));
    engine.create(&new).expect("create");
    let handle = engine.partition(MOVED).expect("the partition exists");
    wait_until("a leader", || is_leader(&handle));
    (engine, handle)
}

fn wait_for_moves(engine: &Engine) {
    wait_until("all moves to finish", || engine.moves().is_empty());
}

/// Retries an append until it succeeds, because a moving partition briefly has no leader.
fn append_with_retry(handle: &PartitionHandle, value: &str) -> Offset {
    let mut offset = None;
    wait_until("an append to succeed", || {
        offset = append(handle, batch("k", &[value])).ok();
        offset.is_some()
    });
    offset.expect("the append succeeded")
}

fn other_directory<'a>(dirs: &[&'a Path; 2], handle: &PartitionHandle) -> &'a Path {
    let is_first = handle.directory() == Some(name(dirs[0]));
    dirs[usize::from(is_first)]
}

#[test]
fn move_under_load_loses_nothing_and_stays_readable() {
    let a = tempfile::tempdir().expect("a folder");
    let b = tempfile::tempdir().expect("a folder");
    let dirs = [a.path(), b.path()];
    let (engine, handle) = open_with_two_partitions(&dirs);
    let value = "x".repeat(5_000);
    let done = AtomicBool::new(false);
    let acknowledged = std::thread::scope(|scope| {
        let writer = scope.spawn(|| {
            let mut acknowledged = Vec::new();
            for n in 0.. {
                if done.load(Ordering::Relaxed) {
                    break;
                }
                let value = format!("{n} {value}");
                // A failed append was rejected or has an unknown outcome. Continue with the next
                // value.
                if let Ok(offset) = append(&handle, batch("k", &[&value])) {
                    acknowledged.push((offset, n));
                }
            }
            acknowledged
        });
        let reader = scope.spawn(|| {
            while !done.load(Ordering::Relaxed) {
                let found = contents(&handle);
                let dense = (0..).zip(&found);
                for (offset, record) in dense {
                    assert!(
                        record.starts_with(&format!("{offset}:")),
                        "record {offset} is {record:.20}"
                    );
                }
            }
        });
        for _ in 0..4 {
            let before = handle.positions().log_end;
            wait_until("more to move", || handle.positions().log_end > before + 300);
            let to = other_directory(&dirs, &handle);
            engine.move_to(MOVED, &name(to)).expect("it may be moved");
            wait_for_moves(&engine);
            assert_eq!(handle.directory(), Some(name(to)));
        }
        done.store(true, Ordering::Relaxed);
        reader.join().expect("the reader sees consecutive offsets");
        writer.join().expect("the writer")
    });
    assert!(engine.moved_bytes() > 0);
    let check = |found: &[String]| {
        for (offset, n) in &acknowledged {
            let record = &found[offset.0 as usize];
            let expected = format!("{offset}:{n} ");
            assert!(record.starts_with(&expected), "{record:.20} at {offset}");
        }
    };
    let found = contents(&handle);
    check(&found);
    let directory = handle.directory();
    drop((handle, engine));
    let engine = open(&dirs);
    let handle = engine.partition(MOVED).expect("the partition exists");
    wait_until("a leader", || is_leader(&handle));
    assert_eq!(handle.directory(), directory);
    assert!(contents(&handle) == found);
}

#[test]
fn producer_state_survives_a_move() {
    let a = tempfile::tempdir().expect("a folder");
    let b = tempfile::tempdir().expect("a folder");
    let (engine, handle) = open_with_two_partitions(&[a.path(), b.path()]);
    let mut settings = BatchSettings::default();
    (settings.producer_id, settings.producer_epoch) = (7, 0);
    settings.base_sequence = 0;
    let mut builder = BatchBuilder::new(settings);
    builder.push(1000, Some(b"k"), Some(b"once"));
    let once = builder.build().expect("a valid batch");
    assert_eq!(append(&handle, once.clone()).expect("append"), Offset(0));
    engine
        .move_to(MOVED, &name(b.path()))
        .expect("it may be moved");
    wait_for_moves(&engine);
    wait_until("a leader", || is_leader(&handle));
    assert_eq!(append(&handle, once).expect("the duplicate"), Offset(0));
    assert_eq!(contents(&handle), ["0:once"]);
}

#[test]
fn move_is_cancelled_by_moving_back_or_by_deletion() {
    let a = tempfile::tempdir().expect("a folder");
    let b = tempfile::tempdir().expect("a folder");
    let dirs = [a.path(), b.path()];
    let (engine, handle) = open_with_two_partitions(&dirs);
    let value = "x".repeat(200_000);
    for _ in 0..100 {
        append_with_retry(&handle, &value);
    }
    let source = handle.directory().expect("a directory");
    let target = name(other_directory(&dirs, &handle));
    // Copying takes a while at 64 MiB/s. If it finishes early anyway, the second request moves the
    // partition back.
    engine.move_to(MOVED, &target).expect("it may be moved");
    let in_progress = engine.moves();
    engine.move_to(MOVED, &source).expect("it may stay");
    wait_for_moves(&engine);
    assert_eq!(handle.directory(), Some(source));
    let is_expected = |moves: &ReplicaMove| moves.group == MOVED && moves.to == target;
    assert!(in_progress.iter().all(is_expected), "{in_progress:?}");
    engine.move_to(MOVED, &target).expect("it may be moved");
    engine.delete(MOVED).expect("it can be deleted");
    assert_eq!(engine.moves(), []);
    assert!(engine.move_to(MOVED, &target).is_err());
    drop((handle, engine));
    let engine = open(&dirs);
    assert!(engine.partition(MOVED).is_none());
    assert!(engine.partition(RaftGroupId(2)).is_some());
}

#[test]
fn unknown_directory_or_partition_is_rejected() {
    let a = tempfile::tempdir().expect("a folder");
    let b = tempfile::tempdir().expect("a folder");
    let (engine, handle) = open_with_two_partitions(&[a.path(), b.path()]);
    assert!(engine.move_to(MOVED, "elsewhere").is_err());
    assert!(engine.move_to(RaftGroupId(9), &name(b.path())).is_err());
    append_with_retry(&handle, "a");
}

#[test]
fn label_moves_with_its_replica_and_is_deleted_with_it() {
    let folders = [(); 2].map(|()| tempfile::tempdir().expect("a folder"));
    let dirs = [folders[0].path(), folders[1].path()];
    let (engine, handle) = open_with_two_partitions(&dirs);
    let label = millrace_storage::log_dir::ReplicaLabel {
        history_id: 5,
        rewind_index: Index(3),
        topic_id: millrace_wire::uuid::random(),
        topic: "orders".to_owned(),
        partition: 2,
        peer: PeerId(3),
        assigned_at: Some(Index(4)),
        group_ranges: vec![
            GroupRange {
                first: RaftGroupId(1),
                length: 2,
            },
            GroupRange {
                first: RaftGroupId(9),
                length: 1,
            },
        ],
    };
    engine
        .set_labels(vec![(MOVED, label.clone())])
        .expect("label");
    let target = name(other_directory(&dirs, &handle));
    engine.move_to(MOVED, &target).expect("move");
    wait_for_moves(&engine);
    assert_eq!(engine.label(MOVED).as_deref(), Some(&label));
    drop((handle, engine));

    let engine = open(&dirs);
    assert_eq!(engine.label(MOVED).as_deref(), Some(&label));
    engine.delete(MOVED).expect("delete");
    engine
        .create_replicas_in(&target, &[(MOVED, vec![PeerId(1)])])
        .expect("create");
    assert_eq!(engine.label(MOVED), None);
    drop(engine);
    assert_eq!(open(&dirs).label(MOVED), None);
}
