//! Injects a crash at every operation of appending, sealing, closing, retention, compaction and
//! deletion.

use super::harness::{Harness, group};
use crate::Error;
use crate::retention;
use crate::runs::{close, rewrite};
use crate::seal::{self, SealScope};
use millrace_common::ids::Offset;
use std::collections::BTreeMap;

/// The acknowledged state, which must survive a crash.
#[derive(Clone, Default)]
struct Acknowledged {
    log_end: BTreeMap<u64, Offset>,
    log_start: BTreeMap<u64, Offset>,
    deleted: bool,
}

/// Exercises each kind of operation, and stops at the first failure. Group 3 is deleted along the
/// way. With `indexes`, records become indexed runs first.
fn script(harness: &mut Harness, acked: &mut Acknowledged, indexes: bool) -> Result<(), Error> {
    let seal = if indexes {
        Harness::index
    } else {
        Harness::seal
    };
    for round in 0..6 {
        for _ in 0..4 {
            for id in [1, 2, 3] {
                if id == 3 && acked.deleted {
                    continue;
                }
                let bytes = if id == 1 { 1000 } else { 100 };
                let base = harness.append(id, 2, bytes)?;
                acked.log_end.insert(id, base + 2);
            }
        }
        match round {
            1 => seal(harness, &[1, 2, 3])?,
            3 => {
                seal(harness, &[1, 2])?;
                close::overdue(&harness.log_dir, &[group(2)], i64::MAX)?;
            }
            2 => {
                seal(harness, &[1])?;
                harness.log_start.insert(group(1), Offset(14));
                acked.log_start.insert(1, Offset(14));
                retention::expire(&harness.log_dir, &harness.checkpoint(1))?;
            }
            4 => {
                acked.deleted = true;
                harness.log_dir.delete(group(3))?;
                let ids: Vec<u64> = seal::groups_pinning_oldest_segment(&harness.log_dir)
                    .iter()
                    .map(|group| group.0)
                    .collect();
                seal(harness, &ids)?;
            }
            5 if indexes => {
                harness.copy_out(SealScope::OldestSegment)?;
                harness.copy_out(SealScope::All)?;
            }
            _ => {}
        }
    }
    Ok(())
}

fn check(harness: &Harness, acked: &Acknowledged) {
    assert!(
        harness.log_dir.groups.corrupt().is_empty(),
        "{:?}",
        harness.log_dir.groups.corrupt()
    );
    for (id, end) in &acked.log_end {
        if *id == 3 && acked.deleted {
            // The deletion was requested and may or may not have happened, but it must not be
            // partly visible.
            if harness.log_dir.groups.get(group(3)).is_err() {
                continue;
            }
        }
        harness.check_files(*id);
        let found = harness.log_end(*id);
        assert!(
            found >= *end,
            "group {id}: the log ends at {found}, but {end} was acknowledged"
        );
        assert!(
            found <= *end + 2,
            "group {id}: the log ends at {found}, but at most one entry was written after {end}"
        );
        let log = harness
            .log_dir
            .groups
            .start_state(group(*id))
            .expect("start")
            .log;
        assert!(
            log.hard_state().commit + 1 >= log.first_index(),
            "raft cannot start with a commit index below its log"
        );
        harness.check_contiguous(
            *id,
            acked.log_start.get(id).copied().unwrap_or_default(),
            3000,
        );
    }
}

fn prepared() -> Harness {
    let harness = Harness::new();
    harness.create(&[1, 2, 3]);
    harness
}

/// Runs the script with a failure after `ops` operations on the disk or column families. Then
/// crashes, verifies, and continues working. Returns true if the script completed.
fn crash_after(ops: u64, in_families: bool, indexes: bool) -> bool {
    let seed = ops;
    let mut harness = prepared();
    let mut acked = Acknowledged::default();
    if in_families {
        harness
            .column_families
            .fail_after_ops(harness.column_families.ops() + ops);
    } else {
        harness.disk.fail_after_ops(harness.disk.ops() + ops);
    }
    let completed =
        script(&mut harness, &mut acked, indexes).is_ok() && !harness.column_families.has_failed();
    let harness = harness
        .crash(seed)
        .unwrap_or_else(|error| panic!("ops {ops}, seed {seed}: {error}"));
    check(&harness, &acked);
    if acked.deleted && harness.log_dir.groups.get(group(3)).is_ok() {
        acked.deleted = false;
        harness
            .log_dir
            .delete(group(3))
            .expect("the deletion can be retried");
        acked.deleted = true;
    }
    // Leftovers of the crash must not block further work.
    for id in [1, 2] {
        let base = harness.append(id, 2, 100).expect("append");
        acked.log_end.insert(id, base + 2);
    }
    harness.seal(&[1, 2]).expect("seal");
    harness.copy_out(SealScope::All).expect("copy out");
    check(&harness, &acked);
    let harness = harness.crash(seed + 1).expect("reopen");
    check(&harness, &acked);
    completed
}

#[test]
fn log_crash_never_loses_synced_entries() {
    let completed = (0..)
        .find(|ops| crash_after(*ops, false, false))
        .expect("the script completes");
    assert!(completed > 60, "the script has only {completed} operations");
}

#[test]
fn crash_during_sealing_never_loses_or_duplicates_records() {
    let completed = (0..)
        .find(|ops| crash_after(*ops, true, false))
        .expect("the script completes");
    assert!(completed > 15, "the script has only {completed} operations");
}

#[test]
fn crash_while_indexing_or_copying_out_never_loses_or_duplicates_records() {
    for in_families in [false, true] {
        let completed = (0..).find(|ops| crash_after(*ops, in_families, true));
        assert!(
            completed > Some(15),
            "the script has only {completed:?} operations"
        );
    }
}

#[test]
fn a_crash_in_log_compaction_leaves_the_old_run_or_the_new_one() {
    for ops in 0.. {
        let harness = prepared();
        for _ in 0..10 {
            harness.append(1, 2, 1000).expect("append");
        }
        harness.seal(&[1]).expect("seal");
        harness.seal(&[1]).expect("seal the rest");
        let runs = harness.runs(1);
        let compact = |harness: &Harness| {
            rewrite::retain_entries(&harness.log_dir, group(1), &harness.runs(1), |base| {
                base.0 % 4 == 0
            })
        };
        let bases = |harness: &Harness| -> Vec<i64> {
            let read = harness
                .read(1, Offset(0), Offset(20), 1 << 20)
                .expect("read");
            read.iter().map(|batch| batch.base_offset).collect()
        };

        let families = &harness.column_families;
        families.fail_after_ops(families.ops() + ops);
        let is_complete = compact(&harness).is_ok() && !families.has_failed();
        let harness = harness.crash(ops).expect("reopen");
        harness.check_files(1);

        if harness
            .log_dir
            .groups
            .cleaned_to(group(1))
            .expect("the group")
            == Offset(20)
        {
            assert_eq!(bases(&harness), [0, 4, 8, 12, 16], "after {ops} operations");
        } else {
            assert_eq!(harness.runs(1), runs);
            assert_eq!(bases(&harness).len(), 10, "after {ops} operations");
        }

        compact(&harness).expect("compaction can be repeated");
        assert_eq!(bases(&harness), [0, 4, 8, 12, 16]);
        harness.check_files(1);
        if is_complete {
            assert!(ops >= 4, "compaction has only {ops} operations");
            return;
        }
    }
}
