//! Rules that must hold when the table of producers is full.

use super::*;
use crate::producers::MAX_PRODUCERS;
use crate::view::{MAX_DEFERRED_PRODUCERS, RETRY_WINDOW};
use millrace_limits::Holder;
use millrace_raft::RaftError;
use std::time::Instant;

const PRODUCER_ID: i64 = 0;

fn write_as(tenant: &str, producer_id: i64, sequence: i32) -> Command {
    let batch = idempotent(producer_id, 0, sequence, 1);
    let append = Append::new(batch, NOW_MS, AppendOrigin::Client, &TopicConfig::default());
    Command::Append(append.unwrap().charged_to(Holder::tenant(tenant)))
}

/// Writes one batch each for more producers than the partition tracks.
fn flood(leader: &mut Replica, batch: fn(i64, i16, i32, usize) -> Bytes) {
    for producer_id in (1..).take(MAX_PRODUCERS + 1) {
        leader.submit(append(batch(producer_id, 0, 0, 1))).unwrap();
    }
    leader.apply_all();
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
