//! Cases that arise only with replication: entries committed before they are locally durable,
//! staged snapshots, deleted and recreated groups, and imported records.

use super::harness::{Harness, batch, group};
use crate::group_log::GroupLog;
use crate::import::{self, GroupImport, ImportBatch};
use crate::runs::rewrite::{RewritePlan, Rewriter};
use crate::{Error, export, purge, read, retention, seal};
use bytes::Bytes;
use millrace_common::entry::{EntryHeader, EntryKind, SnapshotHeader};
use millrace_common::ids::Offset;
use millrace_common::ports::{GroupLog as _, GroupWrite};
use raft::eraftpb::{Entry, HardState, Snapshot};
use std::assert_matches;

pub(super) fn snapshot(index: u64, next_offset: Offset, log_start: Offset) -> Snapshot {
    let header = SnapshotHeader {
        next_offset,
        log_start,
    };
    let mut snapshot = Snapshot {
        data: Bytes::copy_from_slice(&header.encode()),
        ..Snapshot::default()
    };
    let metadata = snapshot.mut_metadata();
    metadata.index = index;
    metadata.term = 1;
    metadata.mut_conf_state().voters = vec![1];
    snapshot
}

pub(super) fn entry(index: u64, base: Offset, bytes: usize) -> Entry {
    let header = EntryHeader {
        kind: EntryKind::Batches,
        base_offset: base,
        offset_count: 1,
        max_timestamp_ms: base.0,
        append_time_ms: None,
    };
    Entry {
        index,
        term: 1,
        context: header.encode(),
        data: batch(base, 1, bytes),
        ..Entry::default()
    }
}

pub(super) fn hard_state(commit: u64) -> HardState {
    HardState {
        term: 1,
        vote: 1,
        commit,
        ..HardState::default()
    }
}

/// Returns the log of group 1, in which a new leader may replace everything that was appended.
fn log_without_commits(harness: &Harness) -> GroupLog {
    let start = harness.log_dir.groups.start_state(group(1));
    let mut log = start.expect("start").log;
    log.note_commit(&hard_state(1));
    log
}

fn assert_consistent(harness: &Harness, id: u64) {
    assert!(
        harness.log_dir.groups.corrupt().is_empty(),
        "{:?}",
        harness.log_dir.groups.corrupt()
    );
    let start = harness
        .log_dir
        .groups
        .start_state(group(id))
        .expect("the group exists");
    assert!(start.applied + 1 >= start.log.first_index());
    assert!(start.log.hard_state().commit <= start.log.last_index());
}

#[test]
fn log_position_is_not_reused_after_a_crash() {
    for seed in 0..40 {
        let harness = Harness::new();
        harness.create(&[1]);
        harness.append_unsynced(1, 1, 100).expect("append");
        // The new group's row records the current end of the log as the start of its entries.
        harness.create(&[2]);
        let harness = harness.crash(seed).expect("reopen");
        harness.append(2, 2, 0).expect("append");
        let harness = harness.crash(seed).expect("reopen");
        assert_eq!(harness.log_end(2), Offset(2), "seed {seed}");
    }
}

#[test]
fn orphans_of_a_crashed_seal_are_swept_after_retention() {
    let mut harness = Harness::new();
    harness.create(&[1]);
    harness.append(1, 2, 100).expect("append");
    harness.seal(&[1]).expect("seal");
    harness.append(1, 2, 100).expect("append");
    // Fail after the file is written but before its row is written.
    harness
        .column_families
        .fail_after_ops(harness.column_families.ops() + 3);
    assert!(harness.seal(&[1]).is_err());
    harness = harness.crash(1).expect("reopen");
    harness.log_start.insert(group(1), Offset(2));
    retention::expire(&harness.log_dir, &harness.checkpoint(1)).expect("expire");
    harness.append(1, 1, 100).expect("append");
    harness.seal(&[1]).expect("seal again");
    assert_eq!(
        harness
            .log_dir
            .groups
            .sealed_runs(group(1))
            .expect("runs")
            .0
            .len(),
        1
    );
    harness.check_contiguous(1, Offset(2), 1 << 20);
}

#[test]
fn a_seal_between_staging_and_installing_a_snapshot_changes_nothing() {
    let harness = Harness::new();
    harness.create(&[1]);
    harness.append(1, 2, 100).expect("append");
    let before = harness.checkpoint(1);
    let write = GroupWrite {
        snapshot: Some(snapshot(50, Offset(90), Offset(90))),
        ..GroupWrite::default()
    };
    harness
        .log_dir
        .groups
        .start_state(group(1))
        .expect("start")
        .log
        .stage(&write)
        .expect("stage");
    seal::committed(&harness.log_dir, &[before]).expect("seal");
    assert_consistent(&harness.crash(1).expect("reopen"), 1);
}

#[test]
fn checkpoint_of_a_deleted_replica_is_not_applied_to_its_successor() {
    let harness = Harness::new();
    harness.create(&[1]);
    harness.append(1, 2, 100).expect("append");
    let old = harness.checkpoint(1);
    harness.log_dir.delete(group(1)).expect("delete");
    harness
        .log_dir
        .create(&[(group(1), Vec::new())])
        .expect("create");
    seal::committed(&harness.log_dir, &[old]).expect("seal");
    assert_consistent(&harness.crash(1).expect("reopen"), 1);
}

#[test]
fn group_row_does_not_commit_unwritten_entries() {
    let harness = Harness::new();
    harness.create(&[1]);
    harness.append(1, 2, 100).expect("append");
    let checkpoint = harness.checkpoint(1);
    harness.append(1, 1, 100).expect("append");
    let mut log = harness
        .log_dir
        .groups
        .start_state(group(1))
        .expect("start")
        .log;
    let next = log.last_index() + 1;
    // A follower can learn that an entry is committed before it has written it.
    log.stage(&GroupWrite {
        entries: vec![entry(next.0, Offset(3), 0)],
        ..GroupWrite::default()
    })
    .expect("stage");
    log.note_commit(&hard_state(next.0));
    seal::committed(&harness.log_dir, &[checkpoint]).expect("seal");
    assert_consistent(&harness.crash(1).expect("reopen"), 1);
}

#[test]
fn crash_between_entries_and_their_commit_is_not_corruption() {
    for ops in 0..8 {
        let harness = Harness::new();
        harness.create(&[1]);
        // The rest of the segment has space for the hard state, but not for the entry.
        harness.append(1, 1, 5000).expect("append");
        let mut log = harness
            .log_dir
            .groups
            .start_state(group(1))
            .expect("start")
            .log;
        let next = log.last_index() + 1;
        let write = GroupWrite {
            entries: vec![entry(next.0, Offset(1), 9000)],
            hard_state: Some(hard_state(next.0)),
            snapshot: None,
        };
        log.stage(&write).expect("stage");
        harness.disk.fail_after_ops(harness.disk.ops() + ops);
        let _ = harness.log_dir.append(&[(group(1), write)]);
        assert_consistent(&harness.crash(ops).expect("reopen"), 1);
    }
}

#[test]
fn snapshot_install_survives_losing_the_following_entries() {
    for ops in 0..4 {
        let harness = Harness::new();
        harness.create(&[1]);
        let write = GroupWrite {
            entries: vec![entry(51, Offset(90), 0)],
            hard_state: Some(hard_state(51)),
            snapshot: Some(snapshot(50, Offset(90), Offset(90))),
        };
        harness
            .log_dir
            .groups
            .start_state(group(1))
            .expect("start")
            .log
            .stage(&write)
            .expect("stage");
        harness.disk.fail_after_ops(harness.disk.ops() + ops);
        let _ = harness.log_dir.append(&[(group(1), write)]);
        assert_consistent(&harness.crash(ops).expect("reopen"), 1);
    }
}

#[test]
fn snapshot_discards_earlier_entries_of_the_same_batch() {
    let harness = Harness::new();
    harness.create(&[1]);
    let mut log = harness
        .log_dir
        .groups
        .start_state(group(1))
        .expect("start")
        .log;
    let entries = (2..=4).map(|i| entry(i, Offset(i as i64 - 2), 0)).collect();
    let old = GroupWrite {
        entries,
        ..GroupWrite::default()
    };
    let new = GroupWrite {
        snapshot: Some(snapshot(3, Offset(2), Offset(2))),
        hard_state: Some(hard_state(3)),
        ..GroupWrite::default()
    };
    log.stage(&old).expect("stage");
    log.stage(&new).expect("stage");
    let batch = [(group(1), old), (group(1), new)];
    harness.log_dir.append(&batch).expect("append");
    harness.log_dir.log.sync().expect("sync");
    let harness = harness.crash(1).expect("reopen");
    assert_consistent(&harness, 1);
    assert_eq!(
        harness.log_end(1),
        Offset(2),
        "entry 4 predates the snapshot and must be discarded"
    );
}

#[test]
fn replaced_entries_are_kept_until_their_replacement_is_written() {
    let by_snapshot = GroupWrite {
        snapshot: Some(snapshot(50, Offset(90), Offset(90))),
        ..GroupWrite::default()
    };
    let by_entries = GroupWrite {
        entries: vec![Entry {
            term: 2,
            ..entry(2, Offset(0), 0)
        }],
        ..GroupWrite::default()
    };
    for write in [by_snapshot, by_entries] {
        let harness = Harness::new();
        harness.create(&[1, 2]);
        for id in [1, 2, 2, 2, 1] {
            harness.append(id, 1, 5000).expect("append");
        }
        log_without_commits(&harness).stage(&write).expect("stage");
        harness.seal(&[2]).expect("seal");
        harness.seal(&[2]).expect("seal the rest");
        let harness = harness.crash(1).expect("reopen");
        assert_consistent(&harness, 1);
        assert_eq!(harness.log_end(1), Offset(2));
    }
}

#[test]
fn restored_records_of_a_deleted_group_do_not_block_its_successor() {
    for seed in 0..40 {
        let harness = Harness::new();
        harness.create(&[1]);
        harness.append(1, 2, 100).expect("append");
        harness.seal(&[1]).expect("seal");
        harness.log_dir.delete(group(1)).expect("delete");
        let harness = harness.crash(seed).expect("reopen");
        harness.create(&[1]);
        harness.append(1, 2, 100).expect("append");
        harness
            .seal(&[1])
            .unwrap_or_else(|error| panic!("seed {seed}: {error}"));
        harness.check_contiguous(1, Offset(0), 1 << 20);
    }
}

#[test]
fn records_are_resealed_after_a_failed_row_flush() {
    for seed in 0..40 {
        let harness = Harness::new();
        harness.create(&[1]);
        harness.append(1, 2, 100).expect("append");
        harness.column_families.fail_next_flush();
        assert!(harness.seal(&[1]).is_err());
        // The retry sweeps the orphaned records and then fails at various points.
        harness
            .column_families
            .fail_after_ops(harness.column_families.ops() + seed % 6);
        let _ = harness.seal(&[1]);
        let harness = harness.crash(seed).expect("reopen");
        harness.check_contiguous(1, Offset(0), 1 << 20);
        harness.append(1, 2, 100).expect("append");
        harness.seal(&[1]).expect("seal");
        harness.check_contiguous(1, Offset(0), 1 << 20);
    }
}

#[test]
fn partly_recycled_overwritten_entries_are_not_corruption() {
    let harness = Harness::new();
    harness.create(&[1]);
    let oldest = |harness: &Harness| harness.log_dir.log.lock().oldest_segment();
    let first = oldest(&harness);
    // Entries 2 and 3 fill a segment, so entry 4 is in the next one. Then a new leader overwrites
    // everything after entry 1.
    for _ in 0..3 {
        harness.append(1, 1, 7000).expect("append");
    }
    let replacement = GroupWrite {
        entries: vec![Entry {
            term: 2,
            ..entry(2, Offset(0), 0)
        }],
        ..GroupWrite::default()
    };
    let mut log = log_without_commits(&harness);
    log.stage(&replacement).expect("stage");
    harness
        .log_dir
        .append(&[(group(1), replacement)])
        .expect("append");
    harness.log_dir.log.sync().expect("sync");
    harness.create(&[2]);
    harness.append(2, 1, 0).expect("append");
    harness.seal(&[2]).expect("seal");
    assert!(
        oldest(&harness) > first,
        "the first overwritten entries are recycled"
    );
    let harness = harness.crash(1).expect("reopen");
    assert_consistent(&harness, 1);
    assert_eq!(harness.log_end(1), Offset(1));
}

#[test]
fn a_write_of_a_deleted_group_does_not_fail_the_others() {
    let harness = Harness::new();
    harness.create(&[1, 2]);
    harness.log_dir.delete(group(1)).expect("delete");
    let late = GroupWrite {
        snapshot: Some(snapshot(50, Offset(90), Offset(90))),
        ..GroupWrite::default()
    };
    harness.log_dir.append(&[(group(1), late)]).expect("append");
    harness.append(2, 1, 0).expect("append");
}

fn import(from: i64, to: i64) -> ImportBatch {
    ImportBatch {
        aborted: Vec::new(),
        base_offset: Offset(from),
        next_offset: Offset(to),
        entries: (from..to)
            .map(|base| (Offset(base), batch(Offset(base), 1, 100)))
            .collect(),
    }
}

#[test]
fn imported_records_are_readable_after_the_snapshot_and_not_reimported() {
    let harness = Harness::new();
    harness.create(&[1]);
    let header = SnapshotHeader {
        next_offset: Offset(8),
        log_start: Offset(0),
    };
    let import_start =
        import::start_offset(&harness.log_dir, group(1), &header).expect("query the import start");
    assert_eq!(import_start, Some(Offset(0)));
    for import in [import(0, 5), import(1, 5), import(3, 8)] {
        harness.import(1, import).expect("import");
    }
    assert_eq!(
        import::start_offset(&harness.log_dir, group(1), &header).expect("query the import start"),
        None
    );
    let write = GroupWrite {
        snapshot: Some(snapshot(50, Offset(8), Offset(0))),
        ..GroupWrite::default()
    };
    harness
        .log_dir
        .groups
        .start_state(group(1))
        .expect("start")
        .log
        .stage(&write)
        .expect("stage");
    harness
        .log_dir
        .append(&[(group(1), write)])
        .expect("install");
    let harness = harness.crash(1).expect("reopen");
    harness.append(1, 2, 100).expect("append");
    harness.check_contiguous(1, Offset(0), 300);
    harness.seal(&[1]).expect("seal");
    harness.check_contiguous(1, Offset(0), 300);
}

/// Replaces group 1 by a new group with the same ID and three sealed records.
fn recreate_with_records(harness: &Harness) {
    harness.log_dir.delete(group(1)).expect("delete");
    harness.create(&[1]);
    harness.append(1, 3, 100).expect("append");
    harness.seal(&[1]).expect("seal");
}

#[test]
fn import_into_a_deleted_group_keeps_the_records_of_its_successor() {
    let harness = std::sync::Arc::new(Harness::new());
    harness.create(&[1]);
    let shared = harness.clone();
    harness.column_families.after_next_file_sync(move || {
        shared.log_dir.delete(group(1)).expect("delete");
        shared.create(&[1]);
        shared.append(1, 3, 100).expect("append");
    });
    assert!(harness.import(1, import(0, 5)).is_err());
    harness.seal(&[1]).expect("seal");
    harness.check_contiguous(1, Offset(0), 300);
}

#[test]
fn compaction_of_a_deleted_group_keeps_the_records_of_its_successor() {
    let harness = Harness::new();
    harness.create(&[1]);
    recreate_with_records(&harness);
    let old = harness.runs(1);
    let rewriter = Rewriter::begin(&harness.log_dir).expect("begin");
    let plan = RewritePlan::new(group(1), &old, Offset(3));
    let emptied = rewriter.rewrite::<Error>(plan, &mut |_| Ok(()), &mut |_, _| Ok(Bytes::new()));

    recreate_with_records(&harness);
    let committed = rewriter.commit(emptied.expect("rewrite"), Default::default());
    assert_matches!(committed, Err(Error::RunsChanged(_)));
    harness.check_contiguous(1, Offset(0), 300);
}

/// A replica that skips the records that are in the bucket keeps its older ones until the snapshot
/// is applied.
#[test]
fn records_before_skipped_ones_are_not_served() {
    let harness = Harness::new();
    harness.create(&[1]);
    for import in [import(0, 2), import(5, 8)] {
        harness.import(1, import).expect("import");
    }
    let check = |from| read::check_no_hole(&harness.log_dir, group(1), Offset(from));
    for from in [0, 3] {
        assert_matches!(check(from), Err(Error::Hole { end: Offset(5), .. }));
    }
    check(5).expect("the records from here on are complete");
}

#[test]
fn imported_bytes_count_as_ingested() {
    let harness = Harness::new();
    harness.create(&[1]);
    harness.import(1, import(0, 5)).expect("import");
    let (runs, _) = harness.log_dir.groups.sealed_runs(group(1)).expect("runs");
    assert!(harness.log_dir.stats().column_family_bytes >= runs[0].bytes);
}

#[test]
fn imported_records_are_not_sealed_again() {
    let harness = Harness::new();
    harness.create(&[1]);
    for _ in 0..3 {
        harness.append(1, 1, 100).expect("append");
    }
    harness.import(1, import(0, 2)).expect("import");
    let harness = harness.crash(1).expect("reopen");
    harness.append(1, 1, 100).expect("append");
    harness.seal(&[1]).expect("seal");
    harness.check_contiguous(1, Offset(0), 300);
    let (runs, _) = harness.log_dir.groups.sealed_runs(group(1)).expect("runs");
    let ranges: Vec<_> = runs
        .iter()
        .map(|run| (run.base_offset.0, run.next_offset.0))
        .collect();
    assert_eq!(ranges, [(0, 4)]);
}

#[test]
fn import_of_several_groups_is_atomic_and_can_be_retried_after_a_crash() {
    // Group 1 continues a run, closes it and starts another. Group 2 gets its first run.
    let import_both = |harness: &Harness| {
        let imports = [(1, import(5, 150)), (2, import(0, 5))].map(|(id, batch)| GroupImport {
            group: harness.log_dir.groups.get(group(id)).expect("the group"),
            batch,
            purged_to: Some(Offset(3)),
        });
        import::store(&harness.log_dir, &imports)
    };

    for ops in 0.. {
        let harness = Harness::new();
        harness.create(&[1, 2]);
        harness.import(1, import(0, 5)).expect("import");
        let families = &harness.column_families;
        let flushes = families.flushes();
        families.fail_after_ops(families.ops() + ops);
        let is_acknowledged = import_both(&harness).iter().any(Result::is_ok);
        let is_complete = !families.has_failed();
        assert!(families.flushes() <= flushes + 1);

        let harness = harness.crash(ops).expect("reopen");
        let is_imported = !harness.runs(2).is_empty();
        assert!(is_imported || !is_acknowledged, "after {ops} operations");
        for id in [1, 2] {
            let mark = purge::mark(&harness.log_dir, group(id)).expect("the group");
            assert_eq!(mark.purged_to == Offset(3), is_imported);
            harness.check_files(id);
        }

        assert!(import_both(&harness).iter().all(Result::is_ok));
        let stored = export::entries(&harness.log_dir, group(1), Offset(0), Offset(150), u64::MAX);
        assert_eq!(
            stored.expect("read").expect("runs").entries,
            import(0, 150).entries
        );
        if is_complete {
            assert!(ops > 10, "the import has only {ops} operations");
            return;
        }
    }
}

#[test]
fn snapshots_of_one_write_share_a_commit() {
    let harness = Harness::new();
    harness.create(&[1, 2, 3]);
    let writes = [1, 2, 3].map(|id| {
        let write = GroupWrite {
            snapshot: Some(snapshot(50, Offset(90), Offset(90))),
            entries: vec![entry(51, Offset(90), 0)],
            ..GroupWrite::default()
        };
        let start = harness.log_dir.groups.start_state(group(id));
        start.expect("start").log.stage(&write).expect("stage");
        (group(id), write)
    });

    let flushes = harness.column_families.flushes();
    harness.log_dir.append(&writes).expect("append");
    harness.log_dir.log.sync().expect("sync");
    assert_eq!(harness.column_families.flushes(), flushes + 1);

    let harness = harness.crash(1).expect("reopen");
    assert_eq!([1, 2, 3].map(|id| harness.log_end(id)), [Offset(91); 3]);
}

/// Exports everything from `from` to `upto`. Returns the base offsets of the entries and the end
/// offset of each export.
fn exported(
    harness: &Harness,
    from: i64,
    upto: Offset,
    max_bytes: u64,
) -> Option<(Vec<i64>, Vec<Offset>)> {
    let mut at = Offset(from);
    let mut bounds = Vec::new();
    let mut bases = Vec::new();
    while at < upto {
        let chunk = export::entries(&harness.log_dir, group(1), at, upto, max_bytes)
            .expect("the read succeeds")?;
        assert!(chunk.base_offset <= at && at < chunk.next_offset && chunk.next_offset <= upto);
        let bytes: usize = chunk.entries.iter().map(|(_, data)| data.len()).sum();
        assert!(chunk.entries.len() == 1 || bytes as u64 <= max_bytes);
        bases.extend(chunk.entries.iter().map(|(base, _)| base.0));
        at = chunk.next_offset;
        bounds.push(at);
    }
    Some((bases, bounds))
}

#[test]
fn export_returns_whole_entries_once_and_in_order() {
    let harness = Harness::new();
    harness.create(&[1]);
    let mut entries = Vec::new();
    for n in 0..40 {
        entries.push(harness.append(1, 3, 400).expect("append").0);
        // Create runs of several sizes, and leave an unsealed tail.
        if [1, 2, 20, 30].contains(&n) {
            harness.seal_and_close(&[1]).expect("seal");
        }
    }
    let (runs, _) = harness
        .log_dir
        .groups
        .sealed_runs(group(1))
        .expect("list runs");
    assert!(runs.len() >= 4, "{runs:?}");
    let end = harness.log_end(1);
    for max_bytes in [1, 2_000, 5_000, 1 << 20] {
        let (bases, bounds) = exported(&harness, 0, end, max_bytes).expect("the range exists");
        assert_eq!(bases, entries, "{max_bytes}");
        assert_eq!(bounds.last(), Some(&end));
        let is_entry_boundary = |at: &Offset| *at == end || entries.contains(&at.0);
        assert!(bounds.iter().all(is_entry_boundary), "{bounds:?}");
    }
    assert_eq!(
        exported(&harness, 0, end, 1 << 20)
            .expect("the range exists")
            .1,
        [end]
    );
    // An export from the middle of an entry returns the whole entry, and stops at the requested
    // end.
    for middle in [4, 100] {
        let (bases, _) =
            exported(&harness, middle, Offset(111), 1 << 20).expect("the range exists");
        assert_eq!(bases[0], middle - middle % 3);
        assert_eq!(bases.last(), Some(&108));
    }
}

#[test]
fn export_below_the_log_start_returns_none() {
    let mut harness = Harness::new();
    harness.create(&[1]);
    for _ in 0..10 {
        harness.append(1, 1, 400).expect("append");
        harness.seal_and_close(&[1]).expect("seal");
    }
    harness.append(1, 1, 400).expect("append");
    harness.log_start.insert(group(1), Offset(5));
    retention::expire(&harness.log_dir, &harness.checkpoint(1)).expect("expire");
    let end = harness.log_end(1);
    assert_eq!(exported(&harness, 4, end, 1 << 20), None);
    assert_eq!(
        exported(&harness, 5, end, 1 << 20)
            .expect("the range exists")
            .0,
        [5, 6, 7, 8, 9, 10]
    );
    harness.log_start.insert(group(1), end);
    harness.seal(&[1]).expect("seal");
    retention::expire(&harness.log_dir, &harness.checkpoint(1)).expect("expire");
    assert_eq!(
        exported(&harness, 5, end, 1 << 20),
        None,
        "no run, and no tail"
    );
}

#[test]
fn export_and_import_round_trip() {
    let source = Harness::new();
    source.create(&[1]);
    for n in 0..30 {
        source.append(1, 2, 100).expect("append");
        if n % 7 == 0 {
            source.seal(&[1]).expect("seal");
        }
    }
    let end = source.log_end(1);
    let header = SnapshotHeader {
        next_offset: end,
        log_start: Offset(0),
    };
    for max_bytes in [1, 3_000, 1 << 20] {
        let target = Harness::new();
        target
            .log_dir
            .create(&[(group(1), Vec::new())])
            .expect("create");
        while let Some(from) = import::start_offset(&target.log_dir, group(1), &header)
            .expect("query the import start")
        {
            let chunk = export::entries(&source.log_dir, group(1), from, end, max_bytes)
                .expect("the read succeeds")
                .expect("the range exists");
            target.import(1, chunk).expect("import");
        }
        let target = target.crash(7).expect("open");
        // Compare exports, because ordinary reads use the log until the snapshot is installed.
        let all = |harness: &Harness| {
            let all = export::entries(&harness.log_dir, group(1), Offset(0), end, 1 << 20);
            all.expect("the read succeeds")
                .expect("the range exists")
                .entries
        };
        assert_eq!(all(&target), all(&source), "{max_bytes}");
    }
}
