//! A mirror keeps its source's offsets, and has only one writer at a time.

use super::*;
use crate::mirror::{MirrorAppend, MirrorChange, MirrorCommand, MirrorRejection, SourceLog};
use millrace_common::clock_ids::FIRST_UNIQUE_PRODUCER_ID;
use millrace_wire::Batch;
use millrace_wire::uuid::Uuid;
use std::ops::Range;

const SOURCE_ID: Uuid = Uuid::from_u128(7);

fn change(change: MirrorChange) -> Command {
    Command::Mirror(MirrorCommand::Change {
        change,
        now_ms: NOW_MS,
    })
}

fn follow(source_start: i64) -> Command {
    change(MirrorChange::Follow {
        source_id: SOURCE_ID,
        source_start: Offset(source_start),
    })
}

fn reverse(expected_end: i64) -> Command {
    reverse_from(0, expected_end)
}

fn reverse_from(source_start: i64, expected_end: i64) -> Command {
    change(MirrorChange::Reverse {
        source_id: SOURCE_ID,
        source_start: Offset(source_start),
        expected_end: Offset(expected_end),
    })
}

fn promote() -> Command {
    change(MirrorChange::Promote { expected_end: None })
}

/// Returns an append of `batches`, each at its base offset, from a source that has `offsets`.
fn copy(expected_end: i64, offsets: Range<i64>, batches: &[(i64, Bytes)]) -> Command {
    let mut bytes = Vec::new();
    for (base_offset, batch) in batches {
        bytes.extend_from_slice(&base_offset.to_be_bytes());
        bytes.extend_from_slice(&batch[8..]);
    }
    let source = SourceLog {
        topic_id: SOURCE_ID,
        start: Offset(offsets.start),
        end: Offset(offsets.end),
    };
    let append = MirrorAppend::new(source, Offset(expected_end), bytes.into(), NOW_MS);
    Command::Mirror(MirrorCommand::Append(append.unwrap()))
}

fn mirror_from(source_start: i64) -> Replica {
    let mut replica = Replica::leader();
    replica.commit(follow(source_start));
    replica
}

impl Replica {
    fn commit(&mut self, command: Command) {
        self.submit(command).unwrap();
        self.apply_all();

        // Raft holds this election.
        let min_term = self.partition.min_leader_term();
        if self.term < min_term {
            self.lead(min_term.0 - BOOTSTRAP_TERM.0 - 1);
            self.apply_all();
        }
    }

    fn epoch(&self) -> i32 {
        self.partition.view().positions().leader_epoch()
    }

    fn end_of_epoch(&self, epoch: i32) -> Option<i64> {
        let end = self.partition.view().end_offset_for_consumer(epoch);
        end.map(|(_, offset)| offset.0)
    }

    #[track_caller]
    fn assert_rejects(&mut self, command: Command, expected: MirrorRejection) {
        assert_eq!(
            self.submit(command),
            Err(PartitionRejection::Mirror(expected))
        );
    }

    fn lost_offsets(&self) -> i64 {
        self.partition.view().mirror().unwrap().state.lost_offsets
    }
}

#[test]
fn gaps_and_emptied_markers_are_accepted_once() {
    let far: i64 = 1 << 40;
    let marker = Batch::decode(marker(1, 0, ControlType::Commit)).unwrap();
    let emptied = marker.retain_records(1024, |_| false).unwrap().unwrap();
    let command = copy(0, 0..far + 1, &[(5, plain(2)), (far, emptied)]);

    let mut replica = mirror_from(0);
    replica.commit(command.clone());
    assert_eq!(replica.positions(), (0, far + 1, far + 1, far + 1));

    let repeated = MirrorRejection::UnexpectedEnd {
        expected: Offset(0),
        found: Offset(far + 1),
    };
    replica.assert_rejects(command, repeated);
}

#[test]
fn offsets_that_the_source_deleted_first_count_as_lost() {
    // The first batch begins below the source's log start.
    let mut replica = mirror_from(10);
    replica.commit(copy(0, 10..12, &[]));
    replica.commit(copy(0, 10..12, &[(8, transactional(1, 0, 0, 4))]));
    assert_eq!(replica.positions(), (10, 10, 12, 12));
    assert_eq!(replica.lost_offsets(), 0);

    // The marker was lost too, and must not be waited for.
    replica.commit(copy(12, 20..21, &[(20, plain(1))]));
    assert_eq!(replica.positions(), (20, 21, 21, 21));
    assert_eq!(replica.lost_offsets(), 8);

    replica.commit(copy(21, 30..30, &[]));
    assert_eq!(replica.positions(), (30, 30, 30, 30));
    assert_eq!(replica.lost_offsets(), 17);
}

#[test]
fn reversed_partition_follows_only_later_deletions() {
    let mut replica = Replica::leader();
    replica.commit(append(plain(10)));
    replica.commit(reverse_from(8, 10));
    replica.commit(copy(10, 8..10, &[]));
    replica.commit(copy(10, 8..11, &[(10, plain(1))]));
    assert_eq!(replica.positions(), (0, 11, 11, 11));

    replica.commit(copy(11, 9..11, &[]));
    assert_eq!(replica.positions(), (9, 11, 11, 11));
}

#[test]
fn forced_promotion_counts_the_known_lag_as_lost_after_a_restart() {
    let mut replica = mirror_from(0);
    replica.commit(copy(0, 0..2000, &[(0, plain(10))]));
    replica.partition = restored(&replica.snapshot());
    replica.lead(2);

    replica.commit(promote());
    assert_eq!(replica.lost_offsets(), 1990);
}

#[test]
fn verification_must_cover_every_doubtful_append() {
    let mut replica = mirror_from(0);
    let mut doubtful = copy(0, 0..7, &[(5, plain(2))]);
    if let Command::Mirror(MirrorCommand::Append(append)) = &mut doubtful {
        append.needs_verification = true;
    }
    replica.commit(doubtful);
    replica.partition = restored(&replica.snapshot());
    replica.lead(2);

    for (end, unverified_end) in [(6, Some(Offset(7))), (7, None)] {
        replica.commit(change(MirrorChange::Verified {
            source_id: SOURCE_ID,
            end: Offset(end),
        }));
        let state = replica.partition.view().mirror().unwrap().state;
        assert_eq!(state.unverified_end, unverified_end);
    }
}

#[test]
fn promotion_aborts_transactions_and_forgets_producers() {
    for is_committed in [false, true] {
        let mut replica = mirror_from(0);
        let batches = [(0, idempotent(1, 0, 0, 1)), (1, transactional(2, 3, 0, 1))];
        replica.commit(copy(0, 0..3, &batches));
        replica
            .submit(copy(2, 0..3, &[(2, transactional(3, 0, 0, 1))]))
            .unwrap();
        replica.submit(promote()).unwrap();
        if is_committed {
            replica.apply_all();
        }
        replica.assert_rejects(append(plain(1)), MirrorRejection::ReadOnly);
        replica.lead(3);

        let first = replica.submit(append(idempotent(1, 0, 0, 1))).unwrap();
        assert_eq!(offsets(&first), (5, 5));
        replica.apply_all();
        assert_eq!(replica.positions(), (0, 6, 6, 6));
        assert_eq!(replica.partition.recent_aborted().len(), 2);
        assert_eq!(replica.partition.producers().count(), 1);

        let retry = replica.submit(append(idempotent(1, 0, 0, 1))).unwrap();
        assert_eq!(offsets(&retry), (5, 5));
    }
}

#[test]
fn restore_aborts_transactions_and_forgets_producers_without_making_a_mirror() {
    let batches = [(5, idempotent(1, 0, 0, 1)), (8, transactional(2, 3, 0, 1))];
    let Command::Mirror(MirrorCommand::Append(restored)) = copy(0, 5..9, &batches) else {
        unreachable!("`copy` returns an append");
    };
    let end_restore = |expected_end| {
        Command::Tiered(TieredCommand::EndRestore {
            expected_end: Offset(expected_end),
            now_ms: NOW_MS,
        })
    };

    let mut replica = Replica::leader();
    replica.commit(Command::Tiered(TieredCommand::AppendRestored(
        restored.into(),
    )));
    replica.commit(end_restore(9));
    assert_eq!(replica.positions(), (5, 10, 10, 10));
    assert_eq!(replica.partition.recent_aborted().len(), 1);
    assert_eq!(replica.partition.view().mirror(), None);

    // The same batch from a live producer is no duplicate, and a late repetition aborts nothing.
    let first = replica.submit(append(idempotent(1, 0, 0, 1))).unwrap();
    assert_eq!(offsets(&first), (10, 10));
    assert!(replica.submit(end_restore(10)).is_err());
}

#[test]
fn only_a_reversal_undoes_a_promotion() {
    let mut replica = mirror_from(0);
    replica.commit(promote());
    replica.partition = restored(&replica.snapshot());
    replica.lead(4);

    let promoted = MirrorRejection::Promoted(Offset(0));
    replica.assert_rejects(follow(0), promoted.clone());
    replica.assert_rejects(copy(0, 0..1, &[(0, plain(1))]), promoted);

    replica.commit(reverse(0));
    replica.assert_rejects(append(plain(1)), MirrorRejection::ReadOnly);
}

#[test]
fn partition_with_records_needs_a_reversal_and_no_open_transaction() {
    let mut replica = Replica::leader();
    replica.submit(append(transactional(1, 0, 0, 1))).unwrap();
    replica.assert_rejects(follow(0), MirrorRejection::NotEmpty);
    replica.assert_rejects(promote(), MirrorRejection::NotMirror);
    replica.assert_rejects(reverse(1), MirrorRejection::OpenTransaction);

    replica.commit(append_marker(marker(1, 0, ControlType::Commit)));
    assert!(replica.submit(reverse(1)).is_err());
    replica.commit(reverse(2));
}

#[test]
fn local_marker_takes_no_offset_and_ends_no_mirrored_transaction() {
    let mut replica = mirror_from(0);
    replica.commit(copy(0, 0..1, &[(0, transactional(1, 0, 0, 1))]));
    replica.commit(append_marker(marker(1, 0, ControlType::Commit)));
    assert_eq!(replica.positions(), (0, 0, 1, 1));
}

#[test]
fn stopped_mirror_accepts_no_records_until_it_is_promoted() {
    let mut replica = mirror_from(0);
    replica.commit(change(MirrorChange::Stop {
        source_id: SOURCE_ID,
        reason: "the source was truncated".to_owned(),
    }));
    let reopened = restored(&replica.snapshot());
    assert_eq!(reopened.view().mirror(), replica.partition.view().mirror());

    let follow_other = change(MirrorChange::Follow {
        source_id: Uuid::max(),
        source_start: Offset(0),
    });
    for command in [follow_other, reverse(0), copy(0, 0..1, &[])] {
        replica.assert_rejects(command, MirrorRejection::Stopped);
    }
    replica.assert_rejects(append(plain(1)), MirrorRejection::ReadOnly);
    replica.commit(promote());
    replica.commit(append(plain(1)));
}

#[test]
fn markers_of_all_open_transactions_fit_in_one_entry() {
    let marker_bytes = marker(1, 0, ControlType::Abort).len();
    let mut replica = Replica::with_max_entry_bytes(TopicConfig::default(), 2 * marker_bytes);
    replica.lead(1);
    replica.commit(follow(0));

    let begin = |id| copy(id, 0..3, &[(id, transactional(id, 0, 0, 1))]);
    replica.commit(begin(0));
    replica.commit(begin(1));
    replica.assert_rejects(begin(2), MirrorRejection::TooManyTransactions { limit: 2 });
}

fn in_source_epoch(leader_epoch: i32, records: usize) -> Bytes {
    let settings = BatchSettings {
        leader_epoch,
        ..BatchSettings::default()
    };
    batch_of(records, settings)
}

#[test]
fn every_epoch_of_the_source_ends_at_the_promotion() {
    let mut replica = mirror_from(0);
    replica.commit(copy(0, 0..20, &[(0, in_source_epoch(7, 5))]));
    replica.lead(3);
    replica.commit(copy(5, 0..20, &[(5, in_source_epoch(9, 5))]));
    assert!(replica.end_of_epoch(9) >= Some(20));

    replica.commit(promote());
    assert_eq!(replica.epoch(), 10);
    replica.commit(append(plain(15)));

    replica.partition = restored(&replica.snapshot());
    replica.lead(11);
    replica.commit(append(plain(1)));
    let ends = [-1, 0, 2, 3, 9, 10, 11, 12].map(|epoch| replica.end_of_epoch(epoch).unwrap_or(-1));
    assert_eq!(ends, [-1, 10, 10, 10, 10, 25, 26, -1]);
}

#[test]
fn reversal_keeps_the_leader_epoch() {
    let mut replica = Replica::leader();
    replica.commit(reverse(0));
    assert_eq!(replica.epoch(), 1);
}

#[test]
fn source_cannot_use_up_the_leader_epochs() {
    let mut replica = mirror_from(0);
    replica.commit(copy(0, 0..1, &[(0, in_source_epoch(i32::MAX, 1))]));
    replica.commit(promote());
    assert!(i32::MAX - replica.epoch() > 100_000_000);
}

#[test]
fn other_producer_with_the_same_id_is_not_taken_for_a_retry() {
    let first_batch = |producer_id, timestamp_ms| {
        let mut builder = BatchBuilder::new(BatchSettings {
            producer_id,
            producer_epoch: 0,
            base_sequence: 0,
            ..BatchSettings::default()
        });
        builder.push(timestamp_ms, None, None);
        append(builder.build().unwrap())
    };
    let is_taken_for_retry = |replica: &mut Replica, producer_id| {
        replica.commit(first_batch(producer_id, NOW_MS));
        replica.submit(first_batch(producer_id, NOW_MS - 1)).is_ok()
    };

    let mut promoted = mirror_from(0);
    promoted.commit(promote());
    assert!(!is_taken_for_retry(&mut promoted, 1));

    // A client may give a retried record a new timestamp.
    assert!(is_taken_for_retry(&mut promoted, FIRST_UNIQUE_PRODUCER_ID));
    assert!(is_taken_for_retry(&mut Replica::leader(), 1));
}
