//! A follower on a full disk drops records before its state machine has learned of a new log start.

use super::harness::{Harness, group, options};
use crate::erase::trim_for_space;
use crate::log_dir::LogDirOptions;
use crate::retention::{self, EarlyDrop};
use crate::{Error, export};
use millrace_common::ids::Offset;
use std::assert_matches;

/// Returns a directory in which group 1 has several runs below offset 100, and 50 unsealed records.
fn with_runs_and_tail() -> Harness {
    let harness = Harness::with(LogDirOptions {
        base_run_bytes: 64 << 10,
        ..options()
    });
    harness.create(&[1]);
    for offset in 0..150 {
        harness.append(1, 1, 3000).expect("append");
        if offset < 100 {
            harness.seal(&[1]).expect("seal");
        }
    }
    harness
}

fn drop_below(harness: &Harness, offset: Offset) {
    let drop = EarlyDrop {
        group: harness.log_dir.groups.get(group(1)).expect("the group"),
        offset,
        committed_start: Offset(0),
    };
    retention::drop_early(&harness.log_dir, &[drop]).expect("drop");
}

fn assert_gone(harness: &Harness, offset: Offset) {
    let end = harness.log_end(1);
    assert_matches!(harness.read(1, offset, end, 1), Err(Error::Hole { .. }));
    let exported = export::entries(&harness.log_dir, group(1), offset, end, 1);
    assert_matches!(exported, Ok(None));
}

#[test]
fn dropped_records_are_neither_served_nor_skipped_in_silence() {
    let harness = with_runs_and_tail();
    let start = harness.runs(1)[2].next_offset + -2;
    drop_below(&harness, start);
    assert_eq!(harness.runs(1)[0].next_offset, start + 2);

    // The trimmed run still covers the offsets of the records that it has lost.
    let trimmed = trim_for_space(&harness.log_dir, &harness.checkpoint(1));
    assert_matches!(trimmed, Ok(Some(_)));

    let harness = harness.crash(1).expect("reopen");
    assert_gone(&harness, Offset(0));
    assert_gone(&harness, start + -1);
    harness.check_contiguous(1, start, 10_000);
    harness.check_files(1);
}

#[test]
fn sealing_skips_dropped_records() {
    let harness = with_runs_and_tail();
    drop_below(&harness, Offset(140));
    drop_below(&harness, Offset(20));
    assert!(harness.runs(1).is_empty());

    // Each call handles at most one run's worth of entries.
    for _ in 0..3 {
        harness.seal(&[1]).expect("seal");
    }
    assert_eq!(harness.runs(1)[0].base_offset, Offset(140));
    assert_gone(&harness, Offset(139));
    harness.check_contiguous(1, Offset(140), 10_000);
}
