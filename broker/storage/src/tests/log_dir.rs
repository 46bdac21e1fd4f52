//! Tests of a log directory's operations: reading, sealing, retention, compaction, deletion, and
//! handling corruption.

use super::harness::{Harness, group, options};
use crate::Error;
use crate::column_families::ColumnFamilies as _;
use crate::log_dir::LogDirOptions;
use crate::read::{self, ReadRange};
use crate::retention::{self, Retention};
use crate::runs::rewrite;
use crate::seal::{self, SealScope};
use millrace_common::append_times::AppendTimes;
use millrace_common::ids::Offset;
use millrace_common::ports::{PeerId, RaftGroupId};
use raft::Storage as _;
use std::assert_matches;

#[test]
fn records_are_readable_before_and_after_sealing() {
    let harness = Harness::new();
    harness.create(&[1, 2]);
    for _ in 0..30 {
        harness.append(1, 3, 1000).expect("append");
        harness.append(2, 1, 0).expect("append");
    }
    harness.check_contiguous(1, Offset(0), 1);
    harness.seal(&[1, 2]).expect("seal");
    for step in [1, 2000, 1 << 20] {
        harness.check_contiguous(1, Offset(0), step);
        harness.check_contiguous(2, Offset(0), step);
    }
}

#[test]
fn old_checkpoint_does_not_lower_the_commit_index() {
    let harness = Harness::new();
    harness.create(&[1]);
    for _ in 0..10 {
        harness.append(1, 1, 1000).expect("append");
    }
    let old = harness.checkpoint(1);
    for _ in 0..5 {
        harness.append(1, 1, 1000).expect("append");
    }
    let durable = harness.checkpoint(1).applied;
    // This entry is committed, but this replica can still lose it.
    harness.append_unsynced(1, 1, 1000).expect("append");
    seal::committed(&harness.log_dir, &[old]).expect("seal");
    let harness = harness.crash(1).expect("reopen");
    let log = harness
        .log_dir
        .groups
        .start_state(group(1))
        .expect("the group exists")
        .log;
    let state = log.initial_state().expect("a state");
    assert_eq!(state.hard_state.commit, durable);
}

#[test]
fn sealing_the_older_half_releases_only_that_half() {
    let harness = Harness::with(LogDirOptions {
        base_run_bytes: 1 << 20,
        ..options()
    });
    harness.create(&[1, 2]);
    while harness.log_dir.log.bytes() < 9 * options().log.segment_bytes {
        harness.append(1, 1, 1000).expect("append");
        harness.append(2, 1, 0).expect("append");
    }
    let checkpoints = [harness.checkpoint(1), harness.checkpoint(2)];
    let max_bytes = seal::max_bytes(&harness.log_dir, 2, SealScope::OlderHalf);
    let sealed = seal::throttled(
        &harness.log_dir,
        &checkpoints,
        SealScope::OlderHalf,
        &mut |_| (),
    );
    assert!(sealed.expect("seal").bytes <= max_bytes);
    while harness.log_dir.release_oldest_segment().expect("release") {}
    assert_eq!(harness.log_dir.log.bytes(), 5 * options().log.segment_bytes);
    let end = harness.log_end(1);
    let harness = harness.crash(1).expect("reopen");
    for id in [1, 2] {
        assert_eq!(harness.log_end(id), end);
        harness.check_contiguous(id, Offset(0), 4000);
    }
}

#[test]
fn sealing_shrinks_the_log_to_its_budget() {
    let harness = Harness::new();
    harness.create(&[1, 2, 3]);
    for _ in 0..40 {
        for id in 1..=3 {
            harness.append(id, 1, 1000).expect("append");
        }
    }
    assert!(harness.log_dir.log.over_budget());
    for _ in 0..20 {
        let ids: Vec<u64> = seal::groups_pinning_oldest_segment(&harness.log_dir)
            .iter()
            .map(|group| group.0)
            .collect();
        harness.seal(&ids).expect("seal");
    }
    assert!(
        !harness.log_dir.log.over_budget(),
        "{} bytes of log are in use",
        harness.log_dir.log.bytes()
    );
    for id in 1..=3 {
        harness.check_contiguous(id, Offset(0), 4000);
    }
}

#[test]
fn a_read_returns_at_least_one_batch_and_nothing_above_its_limit() {
    let harness = Harness::new();
    harness.create(&[1]);
    for _ in 0..5 {
        harness.append(1, 2, 1000).expect("append");
    }
    for sealed in [false, true] {
        if sealed {
            harness.seal(&[1]).expect("seal");
        }
        assert_eq!(
            harness
                .read(1, Offset(3), Offset(10), 1)
                .expect("read")
                .len(),
            1,
            "one batch is returned even if it exceeds the limit"
        );
        assert_eq!(
            harness
                .read(1, Offset(0), Offset(10), 5000)
                .expect("read")
                .len(),
            2
        );
        let upto = harness
            .read(1, Offset(0), Offset(6), 1 << 20)
            .expect("read");
        assert_eq!(
            upto.last().map(|batch| batch.next_offset()),
            Some(6),
            "sealed: {sealed}"
        );
        assert!(
            harness
                .read(1, Offset(10), Offset(10), 100)
                .expect("read")
                .is_empty()
        );
    }
}

#[test]
fn timestamp_lookup_works_before_and_after_sealing() {
    let harness = Harness::new();
    harness.create(&[1]);
    for _ in 0..8 {
        harness.append(1, 2, 1000).expect("append");
    }
    for sealed in [false, true] {
        if sealed {
            harness.seal(&[1]).expect("seal");
        }
        for timestamp in 0..16 {
            let range = ReadRange {
                from: Offset(0),
                upto: Offset(16),
                max_bytes: 1,
            };
            let read =
                read::by_timestamp(&harness.log_dir, group(1), timestamp, range).expect("read");
            let header = millrace_wire::batch::BatchHeader::decode(&read).expect("a batch");
            assert_eq!(header.base_offset, timestamp / 2 * 2, "sealed: {sealed}");
        }
        let range = ReadRange {
            from: Offset(0),
            upto: Offset(16),
            max_bytes: 1,
        };
        assert!(
            read::by_timestamp(&harness.log_dir, group(1), 16, range)
                .expect("read")
                .is_empty()
        );
    }
}

#[test]
fn compacted_run_does_not_hide_later_runs() {
    let harness = Harness::new();
    harness.create(&[1]);
    for _ in 0..2 {
        for _ in 0..10 {
            harness.append(1, 1, 1000).expect("append");
        }
        harness.seal_and_close(&[1]).expect("seal");
    }
    let clean = |kept_to: Offset| {
        let first = &harness.runs(1)[..1];
        rewrite::retain_entries(&harness.log_dir, group(1), first, |base| base < kept_to)
            .expect("clean");
    };
    clean(Offset(1));
    let range = ReadRange {
        from: Offset(0),
        upto: Offset(20),
        max_bytes: 1,
    };
    let read = read::by_timestamp(&harness.log_dir, group(1), 12, range).expect("read");
    let header = millrace_wire::batch::BatchHeader::decode(&read).expect("a batch");
    assert_eq!(header.base_offset, 12);

    // Leave an empty run, which has no timestamp.
    clean(Offset(0));
    let by_age = Retention {
        max_age_ms: Some(5),
        max_bytes: None,
        slack_ms: i64::MAX,
        slack_bytes: u64::MAX,
    };
    let start = |now_ms| {
        let end = harness.log_end(1);
        let log_dir = &harness.log_dir;
        let start = retention::start_offset(
            log_dir,
            group(1),
            by_age,
            now_ms,
            Offset(0),
            end,
            &AppendTimes::default(),
        );
        start.expect("compute retention")
    };
    assert_eq!(start(20), None);
    assert_eq!(start(1000), Some(Offset(20)));
}

#[test]
fn retention_by_size_and_age_reclaims_space() {
    let mut harness = Harness::new();
    harness.create(&[1]);
    for round in 0..4 {
        for _ in 0..10 {
            harness.append(1, 1, 1000).expect("append");
        }
        if round < 3 {
            harness.seal_and_close(&[1]).expect("seal");
        }
    }
    let end = harness.log_end(1);
    let none = Retention::default();
    assert_eq!(
        retention::start_offset(
            &harness.log_dir,
            group(1),
            none,
            1 << 40,
            Offset(0),
            end,
            &AppendTimes::default()
        )
        .expect("compute retention"),
        None
    );
    let by_size = Retention {
        max_bytes: Some(15_000),
        max_age_ms: None,
        slack_ms: i64::MAX,
        slack_bytes: u64::MAX,
    };
    let start = retention::start_offset(
        &harness.log_dir,
        group(1),
        by_size,
        0,
        Offset(0),
        end,
        &AppendTimes::default(),
    )
    .expect("compute retention");
    assert_eq!(
        start,
        Some(Offset(20)),
        "two runs of ten expire; a third would leave less than the limit"
    );
    // Timestamps equal offsets, so at time 38 every record below offset 33 is older than 5 ms.
    let by_age = Retention {
        max_age_ms: Some(5),
        max_bytes: None,
        slack_ms: i64::MAX,
        slack_bytes: u64::MAX,
    };
    let start = retention::start_offset(
        &harness.log_dir,
        group(1),
        by_age,
        38,
        Offset(0),
        end,
        &AppendTimes::default(),
    )
    .expect("compute retention");
    assert_eq!(
        start,
        Some(Offset(33)),
        "runs expire whole, and the tail entry by entry"
    );
    let capped = retention::start_offset(
        &harness.log_dir,
        group(1),
        by_age,
        1000,
        Offset(0),
        Offset(5),
        &AppendTimes::default(),
    )
    .expect("compute retention");
    assert_eq!(capped, None, "nothing above the high watermark expires");

    harness.log_start.insert(group(1), Offset(20));
    let before = harness.log_dir.runs.disk_bytes().expect("size");
    let dropped = retention::expire(&harness.log_dir, &harness.checkpoint(1)).expect("expire");
    assert!(dropped >= 20_000, "{dropped} bytes dropped");
    assert!(harness.log_dir.runs.disk_bytes().expect("size") < before);
    harness.check_contiguous(1, Offset(20), 5000);
    let harness = harness.crash(3).expect("reopen");
    harness.check_contiguous(1, Offset(20), 5000);
    assert_eq!(
        harness
            .log_dir
            .groups
            .sealed_runs(group(1))
            .expect("runs")
            .0
            .first()
            .map(|run| run.base_offset),
        Some(Offset(20))
    );
}

#[test]
fn skipping_deleted_records_counts_as_progress() {
    let mut harness = Harness::new();
    harness.create(&[1]);
    harness.append(1, 1, 1000).expect("append");
    harness.log_start.insert(group(1), harness.log_end(1));
    let seal = || {
        let report = seal::committed(&harness.log_dir, &[harness.checkpoint(1)]).expect("seal");
        (report.runs, report.truncated)
    };
    assert_eq!([seal(), seal()], [(0, 1), (0, 0)]);
}

#[test]
fn records_below_the_log_start_are_not_sealed() {
    let mut harness = Harness::new();
    harness.create(&[1]);
    for _ in 0..10 {
        harness.append(1, 1, 1000).expect("append");
    }
    harness.log_start.insert(group(1), Offset(8));
    harness.seal(&[1]).expect("seal");
    let (runs, _) = harness.log_dir.groups.sealed_runs(group(1)).expect("runs");
    assert_eq!(
        runs.iter()
            .map(|run| (run.base_offset, run.next_offset))
            .collect::<Vec<_>>(),
        [(Offset(8), Offset(10))]
    );
}

#[test]
fn expiry_of_several_groups_respects_the_byte_limit() {
    let mut harness = Harness::new();
    harness.create(&[1, 2]);
    for _ in 0..4 {
        for id in [1, 2] {
            harness.append(id, 1, 1000).expect("append");
        }
        harness.seal_and_close(&[1, 2]).expect("seal");
    }
    for id in [1, 2] {
        harness.log_start.insert(group(id), Offset(3));
    }
    let checkpoints = [1, 2].map(|id| harness.checkpoint(id));
    let runs = |id| {
        harness
            .log_dir
            .groups
            .sealed_runs(group(id))
            .expect("runs")
            .0
            .len()
    };
    let step = |max_bytes| retention::expire_groups(&harness.log_dir, &checkpoints, max_bytes);
    assert!(step(1).expect("expire") > 1_000);
    assert_eq!((runs(1), runs(2)), (3, 4));
    assert!(step(u64::MAX).expect("expire") > 5_000);
    assert_eq!((runs(1), runs(2)), (1, 1));
    assert_eq!(step(u64::MAX).expect("expire"), 0);
    for id in [1, 2] {
        harness.check_files(id);
        harness.check_contiguous(id, Offset(3), 1 << 20);
    }
}

#[test]
fn deletion_is_durable_and_keeps_other_groups() {
    let harness = Harness::new();
    harness.create(&[1, 17]);
    for id in [1, 17] {
        for _ in 0..10 {
            harness.append(id, 1, 1000).expect("append");
        }
    }
    harness.seal(&[1, 17]).expect("seal");
    harness.append(1, 1, 0).expect("append");
    harness.log_dir.delete(group(1)).expect("delete");
    assert!(matches!(
        harness.log_dir.groups.get(group(1)),
        Err(Error::UnknownGroup(RaftGroupId(1)))
    ));
    let harness = harness.crash(1).expect("reopen");
    assert_eq!(harness.log_dir.groups.ids(), [group(17)]);
    harness.check_contiguous(17, Offset(0), 1 << 20);
    assert!(
        harness
            .log_dir
            .create(&[(group(17), vec![PeerId(1)])])
            .is_err(),
        "an existing group cannot be created again"
    );
}

#[test]
fn compacted_run_replaces_the_original_and_reads_skip_gaps() {
    let harness = Harness::new();
    harness.create(&[1]);
    for _ in 0..10 {
        harness.append(1, 2, 1000).expect("append");
    }
    harness.seal(&[1]).expect("seal");
    harness.seal(&[1]).expect("seal the rest");
    harness.append(1, 1, 0).expect("append");
    let (runs, cleaned_to) = harness.log_dir.groups.sealed_runs(group(1)).expect("runs");
    assert_eq!(cleaned_to, Offset(0));
    // Keep every second entry.
    rewrite::retain_entries(&harness.log_dir, group(1), &runs, |base| base.0 % 4 == 2)
        .expect("replace");
    let upto = runs.last().expect("a run").next_offset;
    let check = |harness: &Harness| {
        let batches = harness
            .read(1, Offset(0), harness.log_end(1), 1 << 20)
            .expect("read");
        let bases: Vec<i64> = batches.iter().map(|batch| batch.base_offset).collect();
        assert_eq!(
            bases,
            [2, 6, 10, 14, 18],
            "a read stops where the log begins"
        );
        assert_eq!(
            harness
                .read(1, Offset(8), harness.log_end(1), 1)
                .expect("read")[0]
                .base_offset,
            10
        );
        assert_eq!(
            harness
                .read(1, Offset(20), harness.log_end(1), 1)
                .expect("read")[0]
                .base_offset,
            20
        );
        assert_eq!(
            harness
                .log_dir
                .groups
                .sealed_runs(group(1))
                .expect("runs")
                .1,
            upto
        );
    };
    check(&harness);
    let harness = harness.crash(5).expect("reopen");
    check(&harness);
    let (new, _) = harness.log_dir.groups.sealed_runs(group(1)).expect("runs");
    let empty = |runs| rewrite::retain_entries(&harness.log_dir, group(1), runs, |_| false);
    assert_matches!(empty(&runs), Err(Error::RunsChanged(_)));
    empty(&new).expect("replace");
    assert_eq!(
        harness
            .read(1, Offset(0), harness.log_end(1), 1)
            .expect("read")[0]
            .base_offset,
        20,
        "an empty run is skipped"
    );
}

#[test]
fn a_read_whose_whole_range_was_compacted_away_is_empty() {
    let harness = Harness::new();
    harness.create(&[1]);
    for _ in 0..10 {
        harness.append(1, 2, 1000).expect("append");
    }
    harness.seal(&[1]).expect("seal");
    harness.seal(&[1]).expect("seal the rest");
    let (runs, _) = harness.log_dir.groups.sealed_runs(group(1)).expect("runs");
    assert!(runs.len() > 1, "more runs follow the range");
    let upto = runs[0].next_offset;
    rewrite::retain_entries(&harness.log_dir, group(1), &runs[..1], |_| false).expect("replace");
    // A read_committed consumer reads like this while the last stable offset is at `upto`.
    assert!(
        harness
            .read(1, Offset(0), upto, 1 << 20)
            .expect("read")
            .is_empty()
    );
    let following = harness
        .read(1, Offset(0), harness.log_end(1), 1)
        .expect("read");
    assert_eq!(following[0].base_offset, upto.0);
}

#[test]
fn corrupt_row_takes_only_its_group_offline() {
    let harness = Harness::new();
    harness.create(&[1, 2]);
    harness.append(2, 1, 0).expect("append");
    harness
        .column_families
        .flip_bit(&crate::keys::group(group(1)));
    let harness = harness.crash(1).expect("the log directory opens");
    assert_eq!(harness.log_dir.groups.ids(), [group(2)]);
    let error = harness.log_dir.groups.corrupt()[&group(1)].to_string();
    assert!(error.contains("checksum"), "{error}");
    harness.check_contiguous(2, Offset(0), 1);
}

#[test]
fn a_large_run_that_cannot_be_read_to_its_end_stays_in_the_log() {
    let harness = Harness::with(LogDirOptions {
        base_run_bytes: 1 << 20,
        ..options()
    });
    harness.create(&[1]);
    // Each entry takes a segment of its own.
    for _ in 0..80 {
        harness.append(1, 10, 1000).expect("append");
    }
    let runs = || {
        harness
            .log_dir
            .groups
            .sealed_runs(group(1))
            .expect("runs")
            .0
    };
    let flip = || harness.disk.flip_bit("00000000000000000070.log", 5000, 0);
    flip();
    assert!(harness.seal(&[1]).is_err_and(|error| error.is_corruption()));
    assert!(runs().is_empty());
    // Once the disk reads correctly again, the partly written run does not block sealing.
    flip();
    harness.seal(&[1]).expect("seal");
    assert_matches!(&runs()[..], [run] if run.next_offset == Offset(800));
    harness.check_contiguous(1, Offset(0), 1 << 20);
}

#[test]
fn directory_of_another_format_version_is_rejected() {
    for version in [4, 8, 10] {
        let harness = Harness::new();
        let row = (
            crate::keys::FORMAT_VERSION_KEY.to_vec(),
            Some(vec![version]),
        );
        harness.column_families.put(&[row]).expect("put");
        harness.column_families.flush().expect("flush");
        let reopened = harness.crash(1);
        assert!(matches!(reopened, Err(Error::Version { found, .. }) if found == version));
    }
}
