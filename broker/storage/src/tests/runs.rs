//! Runs grow across rounds, and the work on them does not grow with the history.

use super::harness::{Harness, batch, group, options};
use crate::column_families::ColumnFamilies as _;
use crate::import::ImportBatch;
use crate::log_dir::LogDirOptions;
use crate::read::{self, ReadRange};
use crate::retention::{self, Retention};
use crate::runs::rewrite::{self, RewritePlan, Rewriter};
use crate::runs::{RunLimits, close, sweep};
use crate::{Error, planned_read};
use bytes::Bytes;
use millrace_common::append_times::AppendTimes;
use millrace_common::ids::Offset;
use millrace_wire::batch::headers;
use std::assert_matches;
use std::sync::Arc;
use std::sync::mpsc::channel;
use std::time::Duration;

/// Seals one entry of group 1 in each round. Its timestamps equal its offsets.
fn seal_rounds(harness: &Harness, rounds: usize, bytes: usize) {
    for _ in 0..rounds {
        harness.append(1, 1, bytes).expect("append");
        harness.seal(&[1]).expect("seal");
    }
}

fn with_limits(base_run_bytes: u64, limits: RunLimits) -> Harness {
    let harness = Harness::with(LogDirOptions {
        base_run_bytes,
        ..options()
    });
    harness.create(&[1, 2]);
    let storage = harness.log_dir.groups.get(group(1));
    storage.expect("the group").set_limits(limits);
    harness
}

fn range_from(offset: i64, max_bytes: u64) -> ReadRange {
    ReadRange {
        from: Offset(offset),
        upto: Offset(i64::MAX),
        max_bytes,
    }
}

#[test]
fn runs_grow_with_their_partition_and_are_written_once() {
    let harness = with_limits(16 << 10, RunLimits::default());
    seal_rounds(&harness, 1000, 3000);
    assert!(harness.runs(1).len() < 20, "{}", harness.runs(1).len());

    let stats = harness.log_dir.stats();
    assert!(stats.column_family_bytes < stats.sealed_bytes / 100 * 105);
    assert!(harness.column_families.read_bytes() < stats.sealed_bytes / 100);

    let harness = harness.crash(1).expect("reopen");
    harness.check_files(1);
    harness.check_contiguous(1, Offset(0), 10_000);
}

#[test]
fn topic_settings_limit_the_runs() {
    let default = RunLimits::default();
    for (limits, max_entries) in [
        (
            RunLimits {
                max_bytes: 7_000,
                ..default
            },
            2,
        ),
        (
            RunLimits {
                max_span_ms: Some(3),
                ..default
            },
            3,
        ),
        (
            RunLimits {
                is_compacted: true,
                ..default
            },
            5,
        ),
    ] {
        let harness = with_limits(16 << 10, limits);
        seal_rounds(&harness, 60, 3000);
        assert_eq!(harness.runs(1).len(), 60 / max_entries, "{limits:?}");
    }
}

#[test]
fn time_closes_only_a_run_that_is_not_small() {
    let limits = RunLimits {
        max_span_ms: Some(1),
        ..RunLimits::default()
    };
    let harness = with_limits(1 << 20, limits);
    let close_at = |now_ms| {
        close::overdue(&harness.log_dir, &[group(1)], now_ms)
            .expect("close")
            .runs
    };

    seal_rounds(&harness, 10, 3000);
    assert_eq!(close_at(3_600_000), 0);

    seal_rounds(&harness, 1, 3000);
    assert_eq!(close_at(3_599_999), 0);
    assert_eq!(close_at(3_600_000), 1);
    assert_eq!(harness.runs(1).len(), 1);
    harness.check_files(1);
}

/// Returns the bytes that a fetch, two lookups by time and two retention checks read from files.
fn bytes_read_with_history(entries: i64) -> [u64; 5] {
    let harness = with_limits(1 << 30, RunLimits::default());
    seal_rounds(&harness, entries as usize, 3000);
    let log_dir = &harness.log_dir;
    let middle = entries / 2;
    let end = Offset(entries);

    let expire = |retention| {
        let times = AppendTimes::default();
        let start = retention::start_offset(
            log_dir,
            group(1),
            retention,
            entries,
            Offset(0),
            end,
            &times,
        );
        start.expect("retention").expect("records expire").0
    };
    let slack = Retention {
        slack_ms: 1,
        slack_bytes: 4000,
        ..Retention::default()
    };
    let max_bytes = Some(harness.runs(1)[0].bytes / 2);
    let first_offset = |read: Result<Bytes, Error>| {
        headers(&read.expect("read"))
            .next()
            .expect("a batch")
            .base_offset
    };

    let operations: [&dyn Fn() -> i64; 5] = [
        &|| first_offset(read::records(log_dir, group(1), range_from(middle, 1))),
        &|| {
            first_offset(read::by_timestamp(
                log_dir,
                group(1),
                middle,
                range_from(0, 1),
            ))
        },
        &|| {
            read::max_timestamp(log_dir, group(1), Offset(0), Offset(middle + 1))
                .expect("read")
                .expect("a timestamp")
        },
        &|| {
            expire(Retention {
                max_age_ms: Some(middle),
                ..slack
            })
        },
        &|| expire(Retention { max_bytes, ..slack }),
    ];
    operations.map(|operation| {
        let before = harness.column_families.read_bytes();
        assert_eq!(operation(), middle);
        harness.column_families.read_bytes() - before
    })
}

#[test]
fn lookups_read_the_index_and_not_the_history() {
    let young = bytes_read_with_history(100);
    let aged = bytes_read_with_history(1600);
    for (young, aged) in young.into_iter().zip(aged) {
        assert!(
            aged < young + 1000 && aged < 8000,
            "{young} and {aged} bytes"
        );
    }
    assert!(
        aged[3..].iter().all(|bytes| *bytes < 3000),
        "retention reads no record"
    );
}

#[test]
fn planned_read_of_an_open_run_matches_an_ordinary_read_from_any_offset() {
    let harness = with_limits(1 << 20, RunLimits::default());
    for _ in 0..100 {
        harness.append(1, 2, 1000).expect("append");
    }
    harness.seal(&[1]).expect("seal");

    for from in 0..100 {
        let mut range = range_from(from, 150_000);
        range.upto = Offset(196);
        let planned = planned_read::plan_sealed(&harness.log_dir, group(1), range);
        let mut planned = planned.expect("plan").expect("the blocks are large");
        assert!(planned.end_offset() <= range.upto);

        range.upto = planned.end_offset();
        let expected = read::records(&harness.log_dir, group(1), range).expect("read");
        assert_eq!(planned.remaining_bytes(), expected.len() as u64);
        assert!(Vec::from_iter(std::iter::from_fn(|| planned.read_cached())).concat() == expected);
    }
}

#[test]
fn sealing_starts_a_new_run_after_a_damaged_one() {
    for is_missing in [false, true] {
        let harness = with_limits(1 << 20, RunLimits::default());
        seal_rounds(&harness, 2, 100);
        let families = &harness.column_families;
        let file = harness.runs(1)[0].id(group(1));
        if is_missing {
            families.remove_runs(&[file]).expect("remove");
        } else {
            families.truncate_run(file, 10).expect("truncate");
        }

        for id in [1, 2] {
            harness.append(id, 1, 100).expect("append");
        }
        assert!(matches!(
            harness.seal(&[1, 2]),
            Err(crate::Error::Damaged(_))
        ));
        assert_eq!(harness.runs(2).len(), 1);
        harness.seal(&[1]).expect("seal");

        let harness = harness.crash(1).expect("reopen");
        assert!(harness.log_dir.groups.corrupt().is_empty());
        let new_run = harness.runs(1).remove(1);
        harness.check_contiguous(1, new_run.base_offset, 1);
        harness.check_contiguous(2, Offset(0), 1);
    }
}

#[test]
fn import_does_not_block_the_sealing_of_other_groups() {
    let harness = Arc::new(with_limits(1 << 20, RunLimits::default()));
    let shared = harness.clone();
    harness.column_families.after_next_file_sync(move || {
        let (done, sealed) = channel();
        std::thread::spawn(move || {
            seal_rounds(&shared, 1, 100);
            // The import's file has no row yet, but it is not an orphan.
            done.send(sweep::files(&shared.log_dir))
        });
        sealed
            .recv_timeout(Duration::from_secs(60))
            .expect("sealing ends")
            .expect("sweep");
    });

    let import = ImportBatch {
        base_offset: Offset(0),
        next_offset: Offset(1),
        entries: vec![(Offset(0), batch(Offset(0), 1, 100))],
        aborted: Vec::new(),
    };
    harness.import(2, import).expect("import");
    assert_eq!(harness.runs(1).len(), 1);
    harness.check_files(2);
}

#[test]
fn rewrite_of_a_run_that_has_grown_is_discarded() {
    let harness = with_limits(1 << 20, RunLimits::default());
    seal_rounds(&harness, 2, 100);
    let runs = harness.runs(1);
    let mut plan = RewritePlan::new(group(1), &runs, Offset(0));
    plan.is_forced = true;
    let rewriter = Rewriter::begin(&harness.log_dir).expect("begin");
    let copy = rewriter.rewrite::<Error>(plan, &mut |_| Ok(()), &mut |_, entry| Ok(entry.clone()));

    seal_rounds(&harness, 1, 100);
    let committed = rewriter.commit(copy.expect("rewrite"), Default::default());
    assert_matches!(committed, Err(Error::RunsChanged(_)));
    harness.check_files(1);
    harness.check_contiguous(1, Offset(0), 1);
}

#[test]
fn large_rewrite_waits_for_room() {
    let harness = with_limits(16 << 10, RunLimits::default());
    seal_rounds(&harness, 500, 3000);
    let runs = harness.runs(1);
    let rewrite = || rewrite::retain_entries(&harness.log_dir, group(1), &runs, |_| true);

    harness.set_free_bytes(1 << 20);
    assert_matches!(rewrite(), Err(Error::NoRoomForRewrite { .. }));
    harness.set_free_bytes(2 << 20);
    rewrite().expect("there is room");
    harness.check_contiguous(1, Offset(0), 1 << 20);
}
