//! Indexed runs: their records are read from the shared log, which a restart does not replay.

use super::harness::{Harness, batch, group, options};
use crate::disk::Disk as _;
use crate::log::{ACCEPT_LOSS_FILE, Record};
use crate::log_dir::{LogBounds, LogDirOptions};
use crate::rows::SealedRun;
use crate::seal::SealScope;
use crate::{export, indexed, moving, read, retention};
use millrace_common::ids::Offset;

const OLDEST_SEGMENT: &str = "00000000000000000001.log";

/// Returns a directory with about seven segments of indexed runs, for the groups 1 and 2.
fn indexed_directory(options: LogDirOptions) -> Harness {
    let harness = Harness::with(options);
    harness.create(&[1, 2]);
    for _ in 0..3 {
        for _ in 0..10 {
            harness.append(1, 2, 1000).expect("append");
            harness.append(2, 2, 100).expect("append");
        }
        harness.index(&[1, 2]).expect("index");
    }
    harness
}

fn corrupt_index(harness: &Harness, run: &SealedRun) {
    let index = run
        .index_location()
        .expect("an indexed run")
        .record
        .position;
    let name = format!("{:020}.log", index.segment);
    harness
        .disk
        .flip_bit(&name, u64::from(index.offset) + 12, 0);
}

fn check_all(harness: &Harness) {
    for (id, step_bytes) in [(1, 1), (2, 1), (1, 5000), (2, 1 << 20)] {
        assert_eq!(harness.log_end(id), Offset(60));
        harness.check_contiguous(id, Offset(0), step_bytes);
    }
}

#[test]
fn records_that_expire_in_the_log_are_never_copied() {
    let mut harness = indexed_directory(options());
    check_all(&harness);
    assert!(harness.log_dir.log.has_indexed_segments());
    for id in [1, 2] {
        harness.log_start.insert(group(id), Offset(60));
        retention::expire(&harness.log_dir, &harness.checkpoint(id)).expect("expire");
    }
    while harness.log_dir.release_oldest_segment().expect("release") {}
    assert_eq!(harness.log_dir.log.bytes(), 16 << 10);
    assert_eq!(harness.log_dir.stats().column_family_bytes, 0);
}

#[test]
fn restart_does_not_read_indexed_segments() {
    let harness = indexed_directory(options());
    assert_eq!(harness.log_dir.log.replayed_bytes(), 16 << 10);
    // This is in the first block's header, which only a replay reads.
    harness.disk.flip_bit(OLDEST_SEGMENT, 4096 + 10, 0);
    let harness = harness.crash(1).expect("reopen");
    check_all(&harness);
    assert_eq!(
        harness.log_dir.groups.tail_bytes(group(1)).expect("size"),
        0
    );
}

#[test]
fn copying_out_frees_every_segment_and_changes_no_record() {
    for (scope, seal_threads) in [
        (SealScope::All, 1),
        (SealScope::All, 3),
        (SealScope::OldestSegment, 2),
    ] {
        let mut harness = indexed_directory(LogDirOptions {
            seal_threads,
            ..options()
        });
        for seed in 0.. {
            assert!(seed < 20, "the segments are not released");
            if !harness.log_dir.log.has_indexed_segments() {
                break;
            }
            harness.copy_out(scope).expect("copy out");
            harness = harness.crash(seed).expect("reopen");
            check_all(&harness);
        }
        assert!(harness.runs(1).iter().any(|run| run.file().is_some()));
        harness.check_files(1);
    }
}

#[test]
fn full_disk_copies_only_the_oldest_segment() {
    let harness = indexed_directory(LogDirOptions {
        base_run_bytes: 1 << 20,
        ..options()
    });
    let before = harness.log_dir.log.bytes();
    assert!(harness.runs(1)[0].bytes > 16 << 10);
    harness
        .copy_out(SealScope::OldestSegment)
        .expect("copy out");
    assert!(harness.log_dir.stats().sealed_bytes <= 12 << 10);
    assert_eq!(harness.log_dir.log.bytes(), before - (16 << 10));
}

#[test]
fn whole_runs_are_copied_only_if_that_leaves_the_minimum_free_space() {
    const MIN_FREE_BYTES: u64 = 1 << 20;
    let copied_bytes = |spare_bytes: u64| {
        let harness = indexed_directory(LogDirOptions {
            base_run_bytes: 1 << 20,
            min_free_bytes: MIN_FREE_BYTES,
            ..options()
        });
        harness.set_free_bytes(MIN_FREE_BYTES + spare_bytes);
        harness.copy_out(SealScope::All).expect("copy out");
        check_all(&harness);
        harness.log_dir.stats().sealed_bytes
    };
    assert!(copied_bytes(64 << 10) > 16 << 10);
    assert!(copied_bytes(16 << 10) <= 12 << 10);
}

#[test]
fn indexed_runs_are_exported_and_moved() {
    let source = indexed_directory(options());
    let target = Harness::new();
    let exported = export::entries(&source.log_dir, group(1), Offset(3), Offset(60), 1 << 20)
        .expect("export")
        .expect("the records exist");
    assert_eq!(
        (exported.base_offset, exported.entries.len()),
        (Offset(2), 29)
    );
    moving::begin_incoming(&target.log_dir, group(1), crate::rows::MoveId(1)).expect("begin");
    let copy = || moving::copy_runs(&target.log_dir, &source.log_dir, group(1), &mut |_| ());
    while copy().expect("copy") != moving::CopyStep::Complete {
        source.copy_out(SealScope::OldestSegment).expect("copy out");
    }
    moving::take_over(&target.log_dir, &source.log_dir, &source.checkpoint(1)).expect("take over");
    target.check_contiguous(1, Offset(0), 5000);
}

/// Frees all indexed segments, and returns the total size of the salvage files of group 1.
fn salvage_all(harness: &Harness) -> u64 {
    for _ in 0..10 {
        harness.copy_out(SealScope::All).expect("copy out");
    }
    assert!(!harness.log_dir.log.has_indexed_segments());
    let names = harness.disk.list().expect("list");
    names
        .iter()
        .filter(|name| name.starts_with("group-1."))
        .map(|name| harness.disk.contents(name).expect("a file").len() as u64)
        .sum()
}

#[test]
fn corrupt_entry_is_reported_and_the_rest_is_salvaged() {
    for restarts in [false, true] {
        let mut harness = indexed_directory(options());
        let bytes: u64 = harness.runs(1).iter().map(|run| run.bytes).sum();
        harness.disk.flip_bit(OLDEST_SEGMENT, 4096 + 500, 0);
        let read = harness.read(1, Offset(0), Offset(60), 1 << 20);
        assert!(matches!(read, Err(crate::Error::Damaged(_))));
        let report = indexed::copy_out_oldest(&harness.log_dir, SealScope::All, &mut |_| ());
        assert_eq!(report.expect("copy out").corrupt[0].0, group(1));
        harness.log_dir.quarantine(group(1)).expect("quarantine");
        if restarts {
            harness = harness.crash(1).expect("reopen");
        }
        assert!(!harness.log_dir.release_oldest_segment().expect("release"));
        assert_eq!(salvage_all(&harness), bytes / 30 * 29);
        assert!(harness.read(1, Offset(4), Offset(60), 1).is_err());
        harness.check_contiguous(2, Offset(0), 1);
        harness.log_dir.delete(group(1)).expect("delete");
        assert_eq!(salvage_all(&harness), 0);
    }
}

#[test]
fn entries_of_a_corrupt_run_index_are_salvaged() {
    let harness = indexed_directory(options());
    // The search for the entries must continue after this corrupt block of another group.
    let reader = harness.log_dir.log.lock().reader();
    let (_, other) = indexed::locate_for_salvage(&reader, group(2), &harness.runs(2)[0])[0];
    let other_offset = u64::from(other.position.offset) + 12;
    harness.disk.flip_bit(OLDEST_SEGMENT, other_offset, 0);
    harness.log_dir.quarantine(group(2)).expect("quarantine");
    let runs = harness.runs(1);
    corrupt_index(&harness, &runs[0]);
    assert!(harness.copy_out(SealScope::All).is_err());
    harness.log_dir.quarantine(group(1)).expect("quarantine");
    assert_eq!(
        salvage_all(&harness),
        runs.iter().map(|run| run.bytes).sum::<u64>()
    );
}

#[test]
fn intact_entries_are_found_after_a_corrupt_one() {
    let harness = indexed_directory(options());
    let reader = harness.log_dir.runs.log_reader();
    let run = harness.runs(1).remove(0);
    harness.disk.flip_bit(OLDEST_SEGMENT, 4096 + 500, 0);
    for _ in 0..2 {
        let mut bases = Vec::new();
        let scanned = indexed::scan_intact(reader, group(1), &run, &mut |base, _| {
            bases.push(base.0);
            true
        });
        assert!(scanned.is_err_and(|error| error.is_corruption()));
        assert_eq!(bases, Vec::from_iter((2..run.next_offset.0).step_by(2)));
        corrupt_index(&harness, &run);
    }
}

#[test]
fn lookup_by_timestamp_does_not_read_deleted_entries() {
    let harness = indexed_directory(options());
    harness.disk.flip_bit(OLDEST_SEGMENT, 4096 + 500, 0);
    let range = read::ReadRange {
        from: Offset(2),
        upto: Offset(60),
        max_bytes: 1,
    };
    let found = read::by_timestamp(&harness.log_dir, group(1), 0, range);
    assert!(found.expect("lookup") == batch(Offset(2), 2, 1000));
}

#[test]
fn salvage_keeps_the_entries_that_follow_a_partly_relocated_tail() {
    let harness = Harness::new();
    harness.create(&[1]);
    let (_, first) = harness.stage(1, 2, 100).expect("stage");
    harness.log_dir.append(&first).expect("append");
    for _ in 0..2 {
        harness.append(1, 2, 100).expect("append");
    }
    // An abandoned relocation leaves a copy of the first entry behind the later entries.
    let copy = Record::Entry {
        group: group(1),
        entry: first[0].1.entries[0].clone(),
    };
    harness.log_dir.log.lock().append(&[copy]).expect("append");
    harness.index(&[1]).expect("index");
    let run = harness.runs(1).remove(0);
    corrupt_index(&harness, &run);
    let reader = harness.log_dir.runs.log_reader();
    assert!(indexed::entries(reader, group(1), &run).is_err());
    assert_eq!(indexed::locate_for_salvage(reader, group(1), &run).len(), 3);
}

#[test]
fn discarded_run_index_keeps_its_group_offline_at_every_start() {
    let mut harness = indexed_directory(options());
    harness.log_dir.log.sync_end_marker().expect("sync");
    corrupt_index(&harness, harness.runs(1).last().expect("a run"));
    harness.disk.create(ACCEPT_LOSS_FILE, 0).expect("accept");
    for seed in 0..2 {
        harness = harness.crash(seed).expect("reopen");
        assert!(harness.read(1, Offset(0), Offset(2), 1).is_err());
    }
}

#[test]
fn missing_segment_takes_its_groups_offline() {
    let harness = indexed_directory(options());
    harness.disk.remove(OLDEST_SEGMENT).expect("remove");
    let harness = harness.crash(1).expect("reopen");
    assert_eq!(harness.log_dir.groups.corrupt().len(), 2);
    assert!(salvage_all(&harness) > 40_000);
}

#[test]
fn default_budget_follows_the_free_space() {
    let harness = Harness::with(LogDirOptions {
        max_log_budget_bytes: 1 << 20,
        ..options()
    });
    let budget_with = |capacity| {
        harness.disk.set_capacity(Some(capacity));
        harness.log_dir.log_budget_bytes() >> 10
    };
    assert_eq!(budget_with(1 << 30), 1024);
    assert!((240..=256).contains(&budget_with(1 << 20)));
    assert_eq!(budget_with(100 << 10), 48);
}

#[test]
fn only_live_indexed_records_raise_the_budget_and_at_most_to_half_of_the_space() {
    let harness = indexed_directory(LogDirOptions {
        max_log_budget_bytes: 1 << 20,
        max_dead_bytes: 64 << 10,
        ..options()
    });
    let live_bytes = indexed::totals(&harness.log_dir).bytes;
    let harness = harness.crash(1).expect("reopen");
    let log_dir = &harness.log_dir;
    harness.set_free_bytes(1 << 20);
    assert_eq!(log_dir.log_budget_bytes(), (64 << 10) + live_bytes);

    harness.set_free_bytes(32 << 10);
    assert_eq!(
        log_dir.log_budget_bytes(),
        (16 << 10) + log_dir.log.bytes() / 2
    );

    harness.set_free_bytes(1 << 20);
    log_dir.count_live_bytes(live_bytes);
    assert_eq!(log_dir.log_budget_bytes(), 64 << 10);
}

#[test]
fn runs_beyond_either_limit_of_retention_are_overdue() {
    let harness = indexed_directory(options());
    let group = harness.log_dir.groups.get(group(1)).expect("the group");
    let runs = harness.runs(1);
    let overdue = |from, max_age_ms, max_bytes| {
        let retention = retention::Retention {
            max_age_ms,
            max_bytes,
            ..Default::default()
        };
        // A record's timestamp is its offset.
        indexed::overdue_bytes(&group, from, retention, runs[1].base_offset.0 + 10)
    };

    assert_eq!(overdue(Offset(0), None, None), 0);
    assert_eq!(overdue(Offset(0), Some(10), None), runs[0].bytes);
    assert_eq!(overdue(runs[1].base_offset, Some(10), None), 0);
    let later_bytes = runs[1..].iter().map(|run| run.bytes).sum();
    assert_eq!(overdue(Offset(0), None, Some(later_bytes)), runs[0].bytes);
}

#[test]
fn holes_free_only_the_pages_that_no_run_needs() {
    let harness = indexed_directory(options());
    let punch = || indexed::punch_holes(&harness.log_dir, 0..100).expect("punch");
    let unused_bytes = punch();
    check_all(&harness);

    for _ in 0..3 {
        harness.append(1, 2, 5000).expect("append");
    }
    harness.append(2, 2, 100).expect("append");
    harness.index(&[1, 2]).expect("index");
    harness.log_dir.delete(group(1)).expect("delete");
    assert!(punch() >= unused_bytes + (16 << 10));

    let harness = harness.crash(1).expect("reopen");
    harness.check_contiguous(2, Offset(0), 1);
    harness.copy_out(SealScope::All).expect("copy out");
    harness.check_contiguous(2, Offset(0), 1 << 20);
}

#[test]
fn holes_spare_the_segments_of_an_unreadable_run_index() {
    let harness = indexed_directory(options());
    harness
        .runs(1)
        .iter()
        .for_each(|run| corrupt_index(&harness, run));
    harness.log_dir.delete(group(2)).expect("delete");
    let freed = indexed::punch_holes(&harness.log_dir, 0..100).expect("punch");
    assert_eq!(freed, 0);
}

#[test]
fn segment_that_disappears_while_it_is_closed_is_damage() {
    let harness = indexed_directory(options());
    harness.disk.remove(OLDEST_SEGMENT).expect("remove");
    let read = harness.read(1, Offset(0), Offset(2), 1);
    assert!(matches!(read, Err(crate::Error::Damaged(_))), "{read:?}");
}

#[test]
fn fixed_limit_applies_to_the_whole_log() {
    let over_limit = |max_log_budget_bytes| {
        let options = LogDirOptions {
            log_limit_bytes: 48 << 10,
            max_log_budget_bytes,
            ..options()
        };
        let harness = indexed_directory(options);
        let before_restart = harness.log_dir.log.check_limit() > 0;
        let harness = harness.crash(1).expect("reopen");
        (before_restart, harness.log_dir.log.check_limit() > 0)
    };
    // After a restart, the excess may be due to a lowered limit.
    assert_eq!(over_limit(0), (true, false));
    assert_eq!(over_limit(1 << 20), (false, false));
}

#[test]
fn large_replayed_log_keeps_the_full_limit_until_indexing_has_caught_up() {
    let harness = Harness::with(LogDirOptions {
        max_replayed_bytes: 16 << 10,
        ..options()
    });
    let bounds = |budget_kib: u64, limit_kib: u64| LogBounds {
        budget_bytes: budget_kib << 10,
        limit_bytes: limit_kib << 10,
    };
    harness.create(&[1]);
    for _ in 0..12 {
        harness.append(1, 2, 1000).expect("append");
    }
    assert_eq!(harness.log_dir.log.bounds(), bounds(16, 96));
    harness.index(&[1]).expect("index");
    assert_eq!(harness.log_dir.log.bounds(), bounds(16, 24));
}
