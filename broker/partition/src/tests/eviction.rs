//! Rules that must hold when the table of producers is full.

use super::*;
use crate::producers::MAX_PRODUCERS;
use crate::producers::active::{ACTIVE_PERIOD, ActiveProducers};
use crate::view::{MAX_DEFERRED_PRODUCERS, RETRY_WINDOW};
use millrace_common::entry::StateBase;
use millrace_limits::{AllowanceRule, Holder};
use millrace_raft::RaftError;
use std::sync::Arc;
use std::time::Instant;

const PRODUCER_ID: i64 = 0;

fn write_as(tenant: &str, producer_id: i64, sequence: i32) -> Command {
    let batch = idempotent(producer_id, 0, sequence, 1);
    let append = Append::new(batch, NOW_MS, AppendOrigin::Client, &TopicConfig::default());
    let pool = ActiveProducers::new(usize::MAX, AllowanceRule::DEFAULT, Arc::default());
    let holder = Holder::tenant(tenant);
    Command::Append(append.unwrap().charged_to(holder, Arc::new(pool)))
}

/// Writes one batch each for more producers than the partition tracks.
fn flood(leader: &mut Replica, batch: fn(i64, i16, i32, usize) -> Bytes) {
    for producer_id in (1..).take(MAX_PRODUCERS + 1) {
        leader.submit(append(batch(producer_id, 0, 0, 1))).unwrap();
    }
    leader.apply_all();
}

fn write_once(leader: &mut Replica, producer_ids: std::ops::Range<i64>) {
    for producer_id in producer_ids {
        let batch = idempotent(producer_id, 0, 0, 1);
        leader.submit(append(batch)).unwrap();
    }
    leader.apply_all();
}

#[test]
fn quiet_producer_continues_at_once_after_20_000_others_and_a_leader_change() {
    let mut leader = Replica::leader();
    write_once(&mut leader, 0..20_001);

    leader.partition = restored(&leader.snapshot());
    leader.lead(2);
    leader.partition.view().record_retriable_rejection();
    let next = idempotent(PRODUCER_ID, 0, 1, 1);
    leader.submit(append(next)).unwrap();
}

#[test]
fn eviction_spares_the_producers_that_may_still_retry() {
    let period_ms = ACTIVE_PERIOD.as_millis() as i64;
    let mut leader = Replica::leader();
    write_once(&mut leader, 0..100);
    leader.partition.evict_producers(0, 10);
    write_once(&mut leader, 100..150);

    let mut remaining_at = |now_ms| {
        leader.partition.evict_producers(now_ms, 10);
        leader.partition.view().producer_count()
    };
    assert_eq!(remaining_at(period_ms - 1), 150);
    assert_eq!(remaining_at(period_ms), 50);
    assert_eq!(remaining_at(2 * period_ms), 10);
}

#[test]
fn checkpoints_write_only_the_producers_that_have_changed() {
    let mut leader = Replica::leader();
    write_once(&mut leader, 0..2_000);
    let (_, StateBase::New { end, data }) = leader.partition.checkpoint(None, 1) else {
        panic!("the first checkpoint has a new base");
    };

    write_once(&mut leader, 2_000..2_010);
    let (row, base) = leader.partition.checkpoint(Some(end), 1);
    assert_eq!(base, StateBase::Stored { end });
    assert!(row.len() < 300, "{} bytes", row.len());

    let restore = |base| Partition::from_checkpoint(TopicConfig::default(), 1 << 20, &row, base);
    assert_eq!(restore(&data).unwrap().snapshot(), Ok(leader.snapshot()));
    assert!(restore(&[]).is_err());

    let is_new = |_: &i32| {
        matches!(
            leader.partition.checkpoint(Some(end), 1).1,
            StateBase::New { .. }
        )
    };
    assert_eq!((2..1_000).find(is_new), Some(201));
}

#[test]
fn marker_that_is_rejected_for_its_epoch_cancels_the_verification() {
    for (transaction_version, marker_epoch) in [(1, 0), (2, 1)] {
        let mut leader = Replica::leader();
        let view = leader.partition.view();
        let write = || {
            let batch = transactional(PRODUCER_ID, 0, 0, 1);
            let append = Append::new(batch, NOW_MS, AppendOrigin::Client, &TopicConfig::default());
            let is_v2 = transaction_version == 2;
            Command::Append(
                append
                    .unwrap()
                    .with_guard(TransactionGuard::Verified { is_v2 }),
            )
        };
        leader
            .submit(append(idempotent(PRODUCER_ID, 9, 0, 1)))
            .unwrap();
        assert!(view.verifications().begin(PRODUCER_ID, 0).confirm(1));
        let in_progress = view.verifications().begin(PRODUCER_ID, 0);
        leader.submit(write()).unwrap_err();
        let abort = marker(PRODUCER_ID, marker_epoch, ControlType::Abort);
        let origin = AppendOrigin::TransactionMarkers {
            transaction_version,
        };
        leader.submit(append_of(origin, abort, NOW_MS)).unwrap_err();
        flood(&mut leader, idempotent);
        let not_verified = PartitionRejection::TransactionNotVerified {
            producer_id: PRODUCER_ID,
        };
        assert_eq!(leader.submit(write()), Err(not_verified));
        assert!(!in_progress.confirm(1));
    }
}

#[test]
fn open_transactions_leave_room_for_idempotent_producers() {
    let mut leader = Replica::leader();
    flood(&mut leader, transactional);
    let write = || append(idempotent(PRODUCER_ID, 0, 0, 1));
    let first = leader.submit(write()).unwrap();
    leader.apply_all();
    assert_eq!(offsets(&leader.submit(write()).unwrap()), offsets(&first));
}

#[test]
fn duplicate_and_rejected_batches_do_not_let_a_flood_evict_an_active_producer() {
    let mut leader = Replica::leader();
    let first = leader.submit(write_as("alice", PRODUCER_ID, 0)).unwrap();
    let mut last_result = Ok(());
    for producer_id in (1..).take(MAX_PRODUCERS + 1) {
        if producer_id == 5_000 {
            leader.submit(write_as("alice", PRODUCER_ID, 0)).unwrap();
            leader
                .submit(write_as("alice", PRODUCER_ID, 7))
                .unwrap_err();
        }
        last_result = leader.submit(write_as("mallory", producer_id, 0)).map(drop);
    }
    assert_eq!(last_result, Err(PartitionRejection::TooManyProducers));
    leader.apply_all();
    let retried = leader.submit(write_as("alice", PRODUCER_ID, 0)).unwrap();
    assert_eq!(offsets(&retried), offsets(&first));
}

#[test]
fn rejected_flood_defers_only_the_unknown_producers_of_its_own_tenant() {
    let mut leader = Replica::leader();
    leader.submit(write_as("alice", PRODUCER_ID, 0)).unwrap();
    let producer_id = (1..=MAX_PRODUCERS as i64)
        .find(|id| leader.submit(write_as("mallory", *id, 0)).is_err())
        .expect("the flood is rejected");
    assert_eq!(
        leader.submit(write_as("mallory", producer_id, 1)),
        Err(PartitionRejection::AwaitingEarlierBatch { producer_id })
    );
    // An idle producer that the partition has forgotten continues with its next sequence number.
    leader.submit(write_as("alice", 1_000_000, 5)).unwrap();
}

#[test]
fn overload_defers_only_the_unknown_producers_of_the_rejected_tenant() {
    let mut leader = Replica::leader();
    let view = leader.partition.view();
    let mallory = Holder::tenant("mallory");
    view.record_result::<()>(&Err(RaftError::Overloaded), Some(&mallory));
    leader.submit(write_as("mallory", 1, 5)).unwrap_err();
    leader.submit(write_as("alice", 2, 5)).unwrap();
}

#[test]
fn deferred_producers_of_one_tenant_do_not_let_the_batches_of_another_overtake() {
    let mut leader = Replica::leader();
    let view = leader.partition.view();
    view.record_retriable_rejection();
    for producer_id in (1..).take(MAX_DEFERRED_PRODUCERS) {
        leader
            .submit(write_as("mallory", producer_id, 5))
            .unwrap_err();
    }
    leader.submit(write_as("alice", 0, 5)).unwrap_err();
    view.record_retriable_rejection_at(Instant::now().checked_sub(RETRY_WINDOW).unwrap());
    assert_eq!(
        leader.submit(write_as("alice", 0, 6)),
        Err(PartitionRejection::AwaitingEarlierBatch { producer_id: 0 })
    );
}
