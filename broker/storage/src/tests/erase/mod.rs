//! Removed records leave every file within the erase delay, and kept records stay readable.

mod model;

use super::harness::group;
use crate::runs::RunLimits;
use crate::{export, read};
use millrace_common::ids::Offset;
use model::{DELAY_SECONDS, ErasureModel, FIRST_TIMESTAMP_MS};
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};

/// Returns a directory with removed records in runs, in the log and in recycled segments. The log
/// start offsets are inside batches.
fn with_removals() -> ErasureModel {
    let mut model = ErasureModel::new();
    for round in 0..9 {
        model.append(1, 2, 800);
        model.append(2, 2, 10);
        model.append(3, 2, 200);
        if round % 4 == 2 {
            model.host.harness.seal(&[1, 2, 3]).expect("seal");
        }
    }
    model.advance_log_start(1, 19);
    model.advance_log_start(2, 33);
    model.delete(3);
    assert_eq!(model.unerased_seconds(), Some(0));
    model
}

#[test]
fn pass_asks_for_a_rate_that_empties_the_log_within_the_delay() {
    let mut model = ErasureModel::new();
    (0..20).for_each(|_| model.append(1, 2, 800));
    model.advance_log_start(1, 1);
    let log_bytes = model.host.harness.log_dir.log.bytes();
    model.run_seconds(DELAY_SECONDS);
    // The pass has the second third of the delay for copying.
    let bytes_per_second = model.host.requested_paces.borrow()[0].bytes_per_second;
    assert!(log_bytes / bytes_per_second <= DELAY_SECONDS / 3);
}

/// Returns a directory whose pass has just begun, and waits for indexed runs to expire.
fn waiting_for_indexed_runs() -> ErasureModel {
    let mut model = ErasureModel::new();
    (0..20).for_each(|_| model.append(1, 2, 800));
    model.advance_log_start(1, 1);
    model.host.harness.index(&[1, 2, 3]).expect("index");
    model.run_seconds(DELAY_SECONDS / 3 + 3);
    assert!(model.host.requested_paces.borrow().is_empty());
    model
}

#[test]
fn pass_copies_no_indexed_run_that_expires_in_time() {
    let mut model = waiting_for_indexed_runs();
    model.advance_log_start(1, i64::from(i32::MAX));
    let harness = &model.host.harness;
    crate::retention::expire(&harness.log_dir, &harness.checkpoint(1)).expect("expire");
    while harness.log_dir.release_oldest_segment().expect("release") {}

    model.run_seconds(DELAY_SECONDS / 3);
    assert_eq!(model.host.harness.log_dir.stats().sealed_bytes, 0);
}

#[test]
fn pass_copies_no_newer_runs_after_a_restart() {
    let mut model = waiting_for_indexed_runs();
    (0..20).for_each(|_| model.append(2, 2, 800));
    model.host.harness.index(&[1, 2, 3]).expect("index");

    // The old segments are released before the eraser's first step, and must not be recycled.
    let mut model = model.crash(0);
    model.advance_log_start(1, i64::from(i32::MAX));
    let harness = &model.host.harness;
    crate::retention::expire(&harness.log_dir, &harness.checkpoint(1)).expect("expire");
    while harness.log_dir.release_oldest_segment().expect("release") {}

    model.run_seconds(DELAY_SECONDS / 2);
    assert_eq!(model.host.harness.log_dir.stats().sealed_bytes, 0);
    assert_eq!(model.unerased_seconds(), None);
}

#[test]
fn pass_slows_producers_only_if_it_has_fallen_behind() {
    for (skipped_seconds, is_late) in [(0, false), (DELAY_SECONDS / 2, true)] {
        let mut model = waiting_for_indexed_runs();
        model.skip_seconds(skipped_seconds);
        model.run_seconds(DELAY_SECONDS / 3);

        assert_eq!(model.host.requested_paces.borrow()[0].is_late, is_late);
        assert_eq!(model.unerased_seconds(), None);
        model.check_kept();
    }
}

#[test]
fn random_histories_erase_in_time_and_lose_nothing() {
    for seed in 0..30 {
        let mut rng = SmallRng::seed_from_u64(seed);
        let mut model = ErasureModel::new();
        // With long pauses, each kind of removal must cause a pass by itself.
        let max_pause_seconds = if seed < 15 { 4 } else { DELAY_SECONDS };
        for step in 0..80 {
            let id: u64 = rng.random_range(1..=3);
            match rng.random_range(0..20) {
                0 => model.append_and_truncate(id),
                1 => model.install_snapshot(id),
                2 => model.compact(id),
                3 => {
                    model.delete(id);
                    model.host.harness.create(&[id]);
                }
                4 | 5 => model.advance_log_start(id, rng.random_range(1..12)),
                6 | 7 if seed % 2 == 0 => model.host.harness.index(&[1, 2, 3]).expect("index"),
                6..=8 => model.host.harness.seal(&[1, 2, 3]).expect("seal"),
                _ => model.append(id, rng.random_range(1..4), rng.random_range(0..1000)),
            }
            if rng.random_bool(0.05) {
                model = model.crash(seed);
            }
            model.run_seconds(rng.random_range(1..=max_pause_seconds));
            model.check_kept();
            let actual = model.unerased_seconds();
            let reported = model.pending_seconds();
            assert!(
                actual <= Some(reported) && reported < DELAY_SECONDS,
                "seed {seed}, step {step}: unerased for {actual:?} s, reported {reported} s"
            );
        }
    }
}

#[test]
fn crash_at_any_operation_of_a_pass_loses_nothing_and_forgets_nothing() {
    for in_families in [false, true] {
        for ops in 0.. {
            let mut model = with_removals();
            let harness = &model.host.harness;
            if in_families {
                let families = &harness.column_families;
                families.fail_after_ops(families.ops() + ops);
            } else {
                harness.disk.fail_after_ops(harness.disk.ops() + ops);
            }
            model.run_seconds(DELAY_SECONDS / 2);
            let is_finished = model.pending_seconds() == 0;
            let mut model = model.crash(ops);
            model.check_kept();
            assert!(!is_finished || model.unerased_seconds().is_none());
            model.run_seconds(DELAY_SECONDS / 2);
            model.check_kept();
            assert_eq!(model.unerased_seconds(), None, "after {ops} operations");
            if is_finished {
                assert!(ops > 5, "the pass has only {ops} operations");
                break;
            }
        }
    }
}

#[test]
fn restarts_do_not_postpone_erasure() {
    let mut model = with_removals();
    for seed in 0..DELAY_SECONDS / 10 {
        model = model.crash(seed);
        model.host.stopped.extend([group(1), group(2)]);
        model.run_seconds(5);
        model.host.stopped.clear();
        model.run_seconds(5);
    }
    assert_eq!(model.unerased_seconds(), None);
}

#[test]
fn idle_directory_is_not_rewritten() {
    let mut model = with_removals();
    model.run_seconds(DELAY_SECONDS / 2);
    model.append(1, 1, 10);
    let ops = |model: &ErasureModel| {
        let harness = &model.host.harness;
        harness.disk.ops() + harness.column_families.ops()
    };
    let before = ops(&model);
    model.host.lookups.set(0);
    model.run_seconds(5 * DELAY_SECONDS);
    assert_eq!((ops(&model), model.pending_seconds()), (before, 0));
    assert_eq!(model.host.lookups.get(), 0, "idle replicas were polled");
}

#[test]
fn stopped_replica_keeps_its_records_and_is_erased_once_it_runs() {
    let mut model = with_removals();
    model.host.stopped.insert(group(2));
    model.run_seconds(DELAY_SECONDS);
    model.check_kept();
    assert_eq!(model.pending_seconds(), 0);
    assert!(model.unerased_seconds().is_some());
    model.host.stopped.clear();
    model.run_seconds(DELAY_SECONDS);
    model.check_kept();
    assert_eq!(model.unerased_seconds(), None);
}

#[test]
fn records_that_a_failed_append_has_left_are_erased() {
    let mut model = ErasureModel::new();
    model.append(1, 2, 10);
    model.host.harness.seal(&[1]).expect("seal");
    for id in [1, 2] {
        model.append(id, 2, 10);
        model.host.harness.column_families.fail_next_flush();
        model
            .host
            .harness
            .seal(&[id])
            .expect_err("the rows are not written");
        model.advance_log_start(id, 8);
    }

    model.run_seconds(DELAY_SECONDS);
    assert!(model.host.harness.column_families.records().is_empty());
}

const WAIT_SECONDS: u64 = 5 * DELAY_SECONDS;

fn allow_waiting(model: &ErasureModel) {
    let storage = model.host.harness.log_dir.groups.get(group(1));
    storage.expect("the group").set_limits(RunLimits {
        max_span_ms: Some(WAIT_SECONDS as i64 * 1000),
        ..RunLimits::default()
    });
}

/// Returns a directory with two runs of 20 records, whose expired records may wait.
fn with_waiting_runs() -> ErasureModel {
    let mut model = ErasureModel::new();
    allow_waiting(&model);
    for _ in 0..2 {
        model.append(1, 10, 10);
        model.host.harness.seal_and_close(&[1]).expect("seal");
    }
    model
}

#[test]
fn runs_that_expire_in_time_are_never_rewritten() {
    let mut model = with_waiting_runs();
    let written = |model: &ErasureModel| model.host.harness.log_dir.stats().column_family_bytes;
    let before = written(&model);
    for _ in 0..10 {
        model.advance_log_start(1, 4);
        model.run_seconds(DELAY_SECONDS);
        assert!(model.pending_seconds() < DELAY_SECONDS);
    }
    assert_eq!(model.unerased_seconds(), None);
    assert_eq!(written(&model), before);
}

#[test]
fn run_that_outstays_its_deadline_is_rewritten_despite_restarts() {
    for restarts in [false, true] {
        let mut model = with_waiting_runs();
        for _ in 0..3 {
            model.advance_log_start(1, 1);
            model.run_seconds(DELAY_SECONDS);
            if restarts {
                model = model.crash(0);
                allow_waiting(&model);
            }
        }
        assert_eq!(model.unerased_seconds(), Some(3 * DELAY_SECONDS));

        model.run_seconds(WAIT_SECONDS - 2 * DELAY_SECONDS);
        assert_eq!(model.unerased_seconds(), None);
        model.check_kept();
    }
}

#[test]
fn deadline_that_passes_while_the_broker_is_down_is_overdue_at_its_start() {
    let mut model = with_waiting_runs();
    model.advance_log_start(1, 1);
    model.run_seconds(DELAY_SECONDS);
    model.skip_seconds(WAIT_SECONDS);

    let mut model = model.crash(0);
    allow_waiting(&model);
    assert_eq!(model.pending_seconds(), DELAY_SECONDS);

    model.run_seconds(DELAY_SECONDS / 10);
    assert_eq!(model.unerased_seconds(), None);
    model.check_kept();
}

#[test]
fn delete_records_ends_the_wait_of_expired_records() {
    let mut model = with_waiting_runs();
    model.advance_log_start(1, 5);
    model.run_seconds(DELAY_SECONDS);
    assert!(model.unerased_seconds().is_some());

    model.host.deleted_to.insert(group(1), Offset(2));
    model.run_seconds(DELAY_SECONDS);
    assert_eq!(model.unerased_seconds(), None);
    model.check_kept();
}

#[test]
fn age_grows_while_erasure_fails_or_does_not_run() {
    let mut model = with_removals();
    model.host.harness.corrupt_entry(1, Offset(24));
    model.run_seconds(2 * DELAY_SECONDS);
    assert_eq!(model.pending_seconds(), 2 * DELAY_SECONDS);
    model.delete(1);
    model.run_seconds(DELAY_SECONDS);
    assert_eq!(
        (model.unerased_seconds(), model.pending_seconds()),
        (None, 0)
    );
    let status = model.host.harness.log_dir.erasure.status();
    assert!(!status.pending_age(3_600_000).is_zero());
}

#[test]
fn small_partitions_share_flushes() {
    let mut model = ErasureModel::new();
    let ids: Vec<u64> = (4..104).collect();
    model.host.harness.create(&ids);
    for _ in 0..2 {
        for id in &ids {
            model.append(*id, 2, 0);
        }
        model.host.harness.seal_and_close(&ids).expect("seal");
    }
    // The first run expires, and the second is rewritten.
    for id in &ids {
        model.advance_log_start(*id, 5);
    }
    let before = model.host.harness.column_families.flushes();
    model.run_seconds(DELAY_SECONDS / 2);
    let flushes = model.host.harness.column_families.flushes() - before;
    assert!(flushes < 20, "{flushes} flushes");
    assert_eq!(model.unerased_seconds(), None);
    model.check_kept();
}

#[test]
fn max_timestamp_ignores_records_below_the_log_start() {
    for start in 0..=12 {
        let mut model = ErasureModel::new();
        for _ in 0..3 {
            model.append(1, 2, 0);
        }
        model.advance_log_start(1, start);
        let log_dir = model.host.harness.log_dir.clone();
        let largest =
            || read::max_timestamp(&log_dir, group(1), Offset(start), Offset(12)).expect("read");
        let expected = (start < 12).then_some(FIRST_TIMESTAMP_MS - start);
        assert_eq!(largest(), expected, "in the log");
        model.host.harness.seal(&[1]).expect("seal");
        assert_eq!(largest(), expected, "sealed");
        model.run_seconds(DELAY_SECONDS);
        assert_eq!(largest(), expected, "trimmed");
    }
}

#[test]
fn replica_in_a_snapshot_transfer_is_reported() {
    let mut model = ErasureModel::new();
    model.append(1, 2, 10);
    let log_dir = &model.host.harness.log_dir;
    let end = log_dir.groups.get(group(1)).expect("a group").log.log_end();
    let exported = export::entries(log_dir, group(1), Offset(0), end, u64::MAX);
    let batch = exported.expect("export").expect("the records exist");
    model.host.harness.import(2, batch).expect("import");
    model.run_seconds(1);
    assert_eq!(
        model
            .host
            .harness
            .log_dir
            .erasure
            .status()
            .importing_replicas,
        1
    );
}
