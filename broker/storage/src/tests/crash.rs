//! Injects a crash at every operation of appending, sealing, retention, compaction and deletion.

use super::harness::{Harness, group};
use crate::Error;
use crate::seal::{self, SealScope};
use crate::{compact, retention};
use bytes::Bytes;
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
            1 | 3 => seal(harness, &[1, 2])?,
            2 => {
                seal(harness, &[1])?;
                harness.log_start.insert(group(1), Offset(8));
                acked.log_start.insert(1, Offset(8));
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
    let completed = script(&mut harness, &mut acked, indexes).is_ok();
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
        let (runs, _) = harness.log_dir.groups.sealed_runs(group(1)).expect("runs");
        let mut kept = Vec::new();
        for run in &runs {
            let keep = &mut |base: Offset, data: &[u8]| {
                if base.0 % 4 == 0 {
                    kept.push(compact::RunEntry {
                        base,
                        batches: Bytes::copy_from_slice(data),
                        max_timestamp_ms: base.0,
                    });
                }
                true
            };
            harness
                .log_dir
                .runs
                .scan(group(1), run, keep)
                .expect("scan");
        }
        let upto = runs.last().expect("a run").next_offset;
        harness
            .column_families
            .fail_after_ops(harness.column_families.ops() + ops);
        let done =
            compact::replace_runs(&harness.log_dir, group(1), &runs, kept.clone(), upto, None)
                .is_ok();
        let harness = harness.crash(ops).expect("reopen");
        let (now, cleaned_to) = harness.log_dir.groups.sealed_runs(group(1)).expect("runs");
        let bases = |harness: &Harness| -> Vec<i64> {
            let read = harness.read(1, Offset(0), upto, 1 << 20).expect("read");
            read.iter().map(|batch| batch.base_offset).collect()
        };
        let found = bases(&harness);
        if cleaned_to == upto {
            assert_eq!(
                found,
                kept.iter().map(|entry| entry.base.0).collect::<Vec<_>>(),
                "after {ops} operations"
            );
            let kept = kept.clone();
            assert!(
                compact::replace_runs(&harness.log_dir, group(1), &now, kept, upto, None)
                    .expect("compaction can be repeated")
            );
        } else {
            assert_eq!(now, runs);
            assert_eq!(found.len(), 10, "after {ops} operations");
            assert!(
                compact::replace_runs(&harness.log_dir, group(1), &now, kept, upto, None)
                    .expect("compaction can be retried")
            );
            assert_eq!(bases(&harness).len(), 5);
        }
        harness.check_no_orphans(1);
        if done {
            assert!(ops >= 4, "compaction has only {ops} operations");
            return;
        }
    }
}
