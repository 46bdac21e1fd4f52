//! The promises of retention and log compaction, with a controlled clock: single cases here, and
//! random histories in `model`.

mod model;
mod replica;

use millrace_common::ids::Offset;
use millrace_partition::TopicConfig;
use millrace_partition::config::CleanupPolicy::{self, Compact, CompactAndDelete, Delete};
use millrace_storage::runs::RunEntries;
use millrace_storage::{erase, retention};
use replica::{FakeReplica, GROUP};

const RUN_BYTES: u64 = 1 << 20;

fn config(cleanup_policy: CleanupPolicy) -> TopicConfig {
    TopicConfig {
        cleanup_policy,
        ..TopicConfig::default()
    }
}

/// Advances the clock by a second, and appends a value with the current time.
fn tick(replica: &mut FakeReplica, key: u8) {
    replica.now_ms += 1000;
    replica.append(replica.now_ms, &[(key, Some(9))]);
}

#[test]
fn sizes_count_only_the_retained_record_batches() {
    let mut replica = FakeReplica::new(config(Delete), RUN_BYTES);
    replica.config.retention_bytes = Some(100_000);
    (0..1200).for_each(|_| tick(&mut replica, 0));
    replica.run_retention();
    assert_eq!(replica.offsets().len(), 1200);
    assert_eq!(replica.retained_bytes(), 93_600);
    replica.delete_records(Offset(600));
    assert_eq!(replica.retained_bytes(), 46_800);
}

#[test]
fn records_without_a_timestamp_age_from_their_append_across_restarts() {
    let mut replica = FakeReplica::new(config(CompactAndDelete), RUN_BYTES);
    replica.config.min_compaction_lag_ms = 10_000;
    replica.config.retention_ms = Some(20_000);
    replica.append(-1, &[(0, Some(1)), (0, Some(1))]);
    replica.seal();
    for (pause_ms, expected_records) in [(9_999, 2), (1, 1), (10_000, 1), (1, 0)] {
        replica.now_ms += pause_ms;
        replica.restart();
        replica.run_compaction();
        replica.run_retention();
        assert_eq!(replica.offsets().len(), expected_records);
    }
}

#[test]
fn younger_records_do_not_delay_an_overdue_compaction() {
    for sealed_after_s in [None, Some(28)] {
        let mut replica = FakeReplica::new(config(Compact), RUN_BYTES);
        replica.config.min_compaction_lag_ms = 5_000;
        replica.config.max_compaction_lag_ms = 30_000;
        replica.config.min_cleanable_dirty_ratio = 0.9;
        replica.append(replica.now_ms, &[(0, Some(1)), (0, None)]);
        for second in 1..=30 {
            tick(&mut replica, 1);
            if sealed_after_s == Some(second) {
                replica.seal();
            }
            replica.run_compaction();
        }
        assert_eq!(replica.offsets(), [1, 26, 27, 28, 29, 30, 31]);
    }
}

#[test]
fn run_is_not_rewritten_for_each_record_that_passes_the_minimum_lag() {
    let mut replica = FakeReplica::new(config(Compact), RUN_BYTES);
    replica.config.min_compaction_lag_ms = 100_000;
    for _ in 0..400 {
        tick(&mut replica, 0);
        replica.seal();
        replica.run_compaction();
    }

    let stats = replica.log_dir.stats();
    assert!(
        stats.column_family_bytes < 5 * stats.sealed_bytes,
        "{stats:?}"
    );
    assert!(replica.offsets().len() <= 210);
}

#[test]
fn records_expire_although_compaction_merges_them_with_newer_ones() {
    let mut replica = FakeReplica::new(config(CompactAndDelete), RUN_BYTES);
    replica.config.max_compaction_lag_ms = 1;
    replica.config.retention_ms = Some(5_000);
    replica.config.segment_ms = 1;
    for key in 0..20 {
        tick(&mut replica, key);
        replica.run_compaction();
        replica.run_retention();
    }
    assert_eq!(replica.offsets(), [14, 15, 16, 17, 18, 19]);
}

#[test]
fn deleted_record_from_the_future_does_not_keep_its_run() {
    let mut replica = FakeReplica::new(config(Delete), RUN_BYTES);
    replica.config.retention_ms = Some(5_000);
    replica.append(i64::MAX, &[(0, Some(1))]);
    tick(&mut replica, 0);
    replica.seal();
    replica.now_ms += 100_000;
    replica.run_retention();
    assert_eq!(replica.offsets(), [0, 1]);
    replica.delete_records(Offset(1));
    replica.run_retention();
    assert_eq!(replica.retained_bytes(), 0);
}

#[test]
fn tombstone_of_a_quiet_partition_expires_within_the_maximum_lag() {
    let mut replica = FakeReplica::new(config(Compact), RUN_BYTES);
    replica.config.max_compaction_lag_ms = 1_000;
    replica.config.delete_retention_ms = 10_000;
    replica.append(replica.now_ms, &[(0, Some(1)), (0, None)]);
    for (pause_ms, expected_records) in [(1_000, 1), (9_999, 1), (1_001, 0)] {
        replica.now_ms += pause_ms;
        replica.run_compaction();
        assert_eq!(replica.offsets().len(), expected_records);
    }
}

#[test]
fn run_of_a_deleted_replica_is_not_read_as_empty() {
    let mut replica = FakeReplica::new(config(Compact), RUN_BYTES);
    tick(&mut replica, 0);
    replica.seal();
    let (runs, _) = replica.log_dir.groups.sealed_runs(GROUP).expect("runs");
    replica.log_dir.delete(GROUP).expect("delete");
    let mut entries = RunEntries::new(&replica.log_dir, GROUP, &runs, runs[0].base_offset);
    assert!(entries.next().is_some_and(|entry| entry.is_err()));
}

#[test]
fn compaction_continues_when_its_oldest_runs_are_dropped_or_trimmed() {
    for expire_at_call in (0..400).step_by(13) {
        let mut replica = FakeReplica::new(config(CompactAndDelete), 1 << 10);
        for _ in 0..100 {
            tick(&mut replica, 0);
            replica.seal();
        }
        replica.delete_records(Offset(48));
        let checkpoint = replica.checkpoint();

        let mut calls = 0..;
        replica.run_compaction_beside(&mut |log_dir| {
            if calls.next() == Some(expire_at_call) {
                retention::expire(log_dir, &checkpoint).expect("expire");
                if expire_at_call % 2 == 0 {
                    erase::trim_for_space(log_dir, &checkpoint).expect("trim");
                }
            }
        });
        assert_eq!(replica.offsets(), [99], "at call {expire_at_call}");
    }
}

#[test]
fn full_disk_trims_a_run_only_if_that_frees_much_of_it() {
    let mut replica = FakeReplica::new(config(Delete), RUN_BYTES);
    (0..100).for_each(|_| tick(&mut replica, 0));
    replica.seal();
    let record_bytes = replica.retained_bytes() / 100;

    for (log_start, stored_records) in [(10, 100), (80, 20)] {
        replica.delete_records(Offset(log_start));
        let checkpoint = replica.checkpoint();
        erase::trim_for_space(&replica.log_dir, &checkpoint).expect("trim");

        replica.restart();
        assert_eq!(replica.retained_bytes(), stored_records * record_bytes);
        assert_eq!(replica.offsets(), Vec::from_iter(log_start..100));
    }
}
