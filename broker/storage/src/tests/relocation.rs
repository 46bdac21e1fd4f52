//! Relocation of tails that cannot be sealed, and quarantine of tails that cannot be read.

use super::harness::{Harness, batch, group};
use crate::Error;
use crate::disk::Disk as _;
use crate::log_dir::relocate;
use crate::seal;
use millrace_common::ids::Offset;
use millrace_common::ports::{GroupLog as _, GroupWrite};
use raft::Storage as _;
use raft::eraftpb::Entry;

const STUCK: u64 = 1;
const HEALTHY: u64 = 2;
const SALVAGED: &str = "group-1.salvaged";

/// Returns a directory in which group [`STUCK`] has a synced, uncommitted tail of 1 KB entries.
fn with_tail(entries: i64) -> Harness {
    let harness = Harness::new();
    harness.create(&[STUCK, HEALTHY]);
    (0..entries).for_each(|_| append_uncommitted(&harness));
    harness
}

fn append_uncommitted(harness: &Harness) {
    let (_, write) = harness.stage(STUCK, 1, 1000).expect("stage");
    harness.log_dir.append(&write).expect("append");
    harness.log_dir.log.sync().expect("sync");
    harness.log_dir.cache_entries(&write);
}

/// Appends 3 KB to the healthy group, then does what the maintenance thread does.
fn produce_and_maintain(harness: &Harness, throttle: &mut dyn FnMut(u64)) -> Result<(), Error> {
    harness.append(HEALTHY, 1, 3000)?;
    if harness.log_dir.log.over_budget() {
        harness.seal(&[HEALTHY])?;
        let report = relocate::tails(&harness.log_dir, &[group(STUCK)], throttle)?;
        for (id, _) in report.corrupt {
            harness.log_dir.quarantine(id)?;
        }
        while harness.log_dir.release_oldest_segment()? {}
    }
    Ok(())
}

fn produce(harness: &Harness, appends: usize) -> Result<(), Error> {
    (0..appends).try_for_each(|_| produce_and_maintain(harness, &mut |_| ()))
}

fn assert_tail(harness: &Harness, entries: i64) {
    let corrupt = harness.log_dir.groups.corrupt();
    assert!(corrupt.is_empty(), "{corrupt:?}");
    assert_eq!(harness.log_end(STUCK), Offset(entries));
    harness.check_contiguous(STUCK, Offset(0), 3000);
}

#[test]
fn tail_of_any_size_is_copied_at_most_once_per_budget() {
    for entries in [1, 150] {
        let harness = with_tail(entries);
        let options = harness.log_dir.options().clone();
        let tail = harness
            .log_dir
            .groups
            .tail_bytes(group(STUCK))
            .expect("size");
        let mut copies = 0;
        for _ in 0..300 {
            let before = harness.log_dir.stats().relocated_bytes;
            produce(&harness, 1).expect("produce");
            copies += u64::from(harness.log_dir.stats().relocated_bytes > before);
            assert!(harness.log_dir.log.budgeted_bytes() <= options.log_limit_bytes);
            assert!(harness.log_dir.log.bytes() <= options.log_limit_bytes + 2 * tail);
        }
        // The budget is three segments of three appends each, and the newest may be nearly empty.
        assert!((5..=300 / 5).contains(&copies), "{copies} copies");
        assert_tail(&harness.crash(1).expect("reopen"), entries);
    }
}

#[test]
fn crash_at_any_operation_of_a_relocation_keeps_the_whole_tail() {
    for in_families in [false, true] {
        for ops in 0.. {
            let harness = with_tail(20);
            let disk = &harness.disk;
            let families = &harness.column_families;
            if in_families {
                families.fail_after_ops(families.ops() + ops)
            } else {
                disk.fail_after_ops(disk.ops() + ops)
            }
            let completed = produce(&harness, 30).is_ok();
            let relocated = harness.log_dir.stats().relocated_bytes;
            let harness = harness.crash(ops).expect("reopen");
            assert_tail(&harness, 20);
            // A partial copy must not mislead a later row update, relocation or replay.
            append_uncommitted(&harness);
            let checkpoint = harness.log_dir.groups.stored_checkpoint(group(STUCK));
            seal::committed(&harness.log_dir, checkpoint.as_slice()).expect("seal");
            let harness = harness.crash(ops + 1).expect("reopen");
            assert_tail(&harness, 21);
            produce(&harness, 20).expect("produce");
            assert_tail(&harness.crash(ops + 2).expect("reopen"), 21);
            if completed {
                assert!(relocated > 40_000, "the script relocates the tail twice");
                break;
            }
        }
    }
}

#[test]
fn writes_between_the_chunks_of_a_relocation_are_kept() {
    for (replaces, at_chunk) in [false, true]
        .into_iter()
        .flat_map(|r| [(r, 1), (r, 4), (r, 5)])
    {
        let harness = with_tail(20);
        let mut log = harness
            .log_dir
            .groups
            .start_state(group(STUCK))
            .expect("log")
            .log;
        let mut chunks = 0;
        let mut interfere = |_| {
            chunks += 1;
            if chunks == at_chunk && replaces {
                // A new leader keeps only the first ten entries.
                let entry = Entry {
                    index: 12,
                    term: 2,
                    ..Entry::default()
                };
                let write = GroupWrite {
                    entries: vec![entry],
                    ..GroupWrite::default()
                };
                log.stage(&write).expect("stage");
                let appended = harness.log_dir.append(&[(group(STUCK), write)]);
                appended.and(harness.log_dir.log.sync()).expect("append");
            } else if chunks == at_chunk {
                append_uncommitted(&harness);
            }
        };
        for _ in 0..12 {
            produce_and_maintain(&harness, &mut interfere).expect("produce");
        }
        assert!(chunks >= at_chunk);
        let harness = harness.crash(1).expect("reopen");
        assert_tail(&harness, if replaces { 10 } else { 21 });
        let log = harness
            .log_dir
            .groups
            .start_state(group(STUCK))
            .expect("log")
            .log;
        assert_eq!(log.term(12).ok(), Some(1 + u64::from(replaces)));
    }
}

fn batches(offsets: std::ops::Range<i64>) -> Vec<u8> {
    let batches = offsets.map(|offset| batch(Offset(offset), 1, 1000));
    batches.collect::<Vec<_>>().concat()
}

#[test]
fn unreadable_tail_is_salvaged_and_its_group_stays_offline() {
    let harness = with_tail(3);
    harness.disk.flip_bit("00000000000000000001.log", 4500, 0);
    produce(&harness, 60).expect("produce");
    assert!(harness.log_dir.log.bytes() <= harness.log_dir.options().log_limit_bytes);
    let harness = harness.crash(1).expect("the corrupt segment is gone");
    let error = harness.log_dir.groups.corrupt()[&group(STUCK)].to_string();
    assert!(error.contains("quarantined"), "{error}");
    assert!(harness.disk.contents(SALVAGED) == Some(batches(1..3)));
    harness.check_contiguous(HEALTHY, Offset(0), 1 << 20);
    harness.log_dir.delete(group(STUCK)).expect("delete");
    assert!(harness.disk.open(SALVAGED).is_err());
}

#[test]
fn records_of_a_group_with_a_corrupt_row_outlive_their_segment() {
    let harness = with_tail(3);
    let row = crate::keys::group(group(STUCK));
    harness.column_families.flip_bit(&row);
    let harness = harness.crash(1).expect("reopen");
    produce(&harness, 60).expect("produce");
    let harness = harness.crash(2).expect("reopen");
    assert!(harness.disk.open("00000000000000000001.log").is_err());
    assert!(harness.disk.contents(SALVAGED) == Some(batches(0..3)));
}

#[test]
fn tails_are_relocated_only_if_the_disk_can_hold_all_of_them() {
    const OTHER: u64 = 3;
    let harness = Harness::new();
    harness.create(&[STUCK, HEALTHY, OTHER]);
    for id in [STUCK, OTHER].repeat(30) {
        let (_, write) = harness.stage(id, 1, 1000).expect("stage");
        harness.log_dir.append(&write).expect("append");
        harness.log_dir.log.sync().expect("sync");
        harness.log_dir.cache_entries(&write);
    }
    harness.append(HEALTHY, 1, 3000).expect("append");
    harness.seal(&[HEALTHY]).expect("seal");
    let tail = harness
        .log_dir
        .groups
        .tail_bytes(group(STUCK))
        .expect("size");
    let relocate = |free_bytes: u64| {
        harness.set_free_bytes(free_bytes);
        let ids = [group(STUCK), group(OTHER)];
        let report = relocate::tails(&harness.log_dir, &ids, &mut |_| ());
        report.expect("relocate").groups
    };
    assert_eq!(relocate(tail * 7 / 4), 0);
    assert_eq!(relocate(tail * 4), 2);
}

#[test]
fn rebuilt_replica_is_not_blamed_for_its_predecessors_corruption() {
    let harness = with_tail(3);
    harness.disk.flip_bit("00000000000000000001.log", 4500, 0);
    for _ in 0..20 {
        harness.append(HEALTHY, 1, 3000).expect("append");
    }
    harness.seal(&[HEALTHY]).expect("seal");
    let report = relocate::tails(&harness.log_dir, &[group(STUCK)], &mut |_| ());
    assert_eq!(report.expect("relocate").corrupt.len(), 1);
    assert!(harness.log_dir.groups.has_unreadable_tail(group(STUCK)));
    harness.log_dir.delete(group(STUCK)).expect("delete");
    harness.create(&[STUCK]);
    assert!(!harness.log_dir.groups.has_unreadable_tail(group(STUCK)));
}
