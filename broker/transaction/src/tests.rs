//! Tests of the coordinator's rules. After every step, the state machine is replaced by a replay of
//! its log, so each rule also holds across a failover.

#![allow(clippy::unwrap_used)]

mod recovery;

use crate::TransactionState::{CompleteAbort, CompleteCommit, Ongoing, PrepareCommit};
use crate::*;
use bytes::Bytes;
use millrace_limits::Holder;
use millrace_wire::ErrorCode::{
    ConcurrentTransactions, InvalidProducerIdMapping, InvalidTxnState, ProducerFenced,
};
use millrace_wire::transaction_records::TransactionRecord;

const ID: &str = "id";
const TIMEOUT_MS: i32 = 1000;
const LAST: i16 = ProducerEpoch::LAST;
const FENCED: Result<ProducerEpoch, Rejection> = Err(Rejection::Error(ProducerFenced));
const INVALID: Result<ProducerEpoch, Rejection> = Err(Rejection::Error(InvalidTxnState));

fn producer(id: i64, epoch: i16) -> ProducerEpoch {
    ProducerEpoch { id, epoch }
}

fn partition(index: i32) -> Partitions {
    [("t".into(), [index].into())].into()
}

#[derive(Default)]
struct Harness {
    machine: TransactionStateMachine,
    log: Vec<(Bytes, Option<Bytes>)>,
    now_ms: i64,
}

impl Harness {
    /// Starts with producer 1 at this epoch. Its replacement has ID 2.
    fn at_epoch(epoch: i16) -> Harness {
        let mut harness = Harness::default();
        let transaction = Transaction::new(producer(1, epoch), TIMEOUT_MS, 0);
        harness.step(|it, step| it.write(step, ID, Some(transaction)));
        harness
    }

    fn ongoing(epoch: i16) -> Harness {
        let mut harness = Harness::at_epoch(epoch);
        harness.add(producer(1, epoch)).unwrap();
        harness
    }

    fn step<T>(&mut self, run: impl FnOnce(&mut TransactionStateMachine, &mut Step) -> T) -> T {
        let mut step = Step {
            now_ms: self.now_ms,
            new_producer_id: Some(2),
            ..Step::default()
        };
        let result = run(&mut self.machine, &mut step);
        self.log
            .extend(step.records.iter().map(|it| it.encode().unwrap()));
        let mut replayed = TransactionStateMachine::default();
        for (offset, (key, value)) in (0..).zip(self.log.clone()) {
            replayed.replay(
                offset,
                &TransactionRecord::decode(key, value).unwrap().unwrap(),
            );
        }
        assert_eq!(replayed.get(ID), self.machine.get(ID));
        replayed.metadata_version = self.machine.metadata_version;
        replayed.log_elected_at = self.machine.log_elected_at;
        self.machine = replayed;
        result
    }

    fn init(&mut self, expected: Option<ProducerEpoch>) -> Result<ProducerEpoch, Rejection> {
        self.step(|it, step| it.init_producer(step, ID, TIMEOUT_MS, expected))
    }

    fn add(&mut self, producer: ProducerEpoch) -> Result<(), Rejection> {
        self.step(|it, step| it.add_partitions(step, ID, producer, &partition(0)))
    }

    fn end(
        &mut self,
        producer: ProducerEpoch,
        is_commit: bool,
        protocol: Protocol,
    ) -> Result<ProducerEpoch, Rejection> {
        self.step(|it, step| it.end(step, ID, producer, is_commit, protocol))
    }

    /// Completes the prepared transaction as a new coordinator would, and returns its marker.
    fn complete(&mut self) -> Marker {
        self.step(|it, step| {
            it.resume(step);
            let (_, marker, _) = step.prepared.pop().unwrap();
            it.complete(step, ID, &marker);
            marker
        })
    }

    /// Starts with an ongoing transaction of producer 1, which alice began.
    fn owned_by_alice() -> Harness {
        let mut harness = Harness::at_epoch(0);
        let added = harness.step(|machine, step| {
            step.new_owner = Some("alice".into());
            machine.add_partitions(step, ID, producer(1, 0), &partition(0))
        });
        added.unwrap();
        harness
    }

    fn release(&mut self, owner: &str) -> bool {
        self.step(|machine, step| machine.release(step, owner))
    }

    fn time_out(&mut self) {
        self.now_ms += i64::from(TIMEOUT_MS) + 1;
        assert_eq!(self.step(|it, step| it.abort_timed_out(step)).len(), 1);
        assert!(!self.complete().is_commit);
    }

    fn state(&self) -> TransactionState {
        self.machine.get(ID).unwrap().state
    }
}

#[test]
fn producer_id_from_before_a_recovery_is_replaced_once() {
    let mut harness = Harness::at_epoch(5);
    for epoch in 0..2 {
        let initialized = harness.step(|machine, step| {
            step.first_reusable_producer_id = 2;
            machine.init_producer(step, ID, TIMEOUT_MS, None)
        });
        assert_eq!(initialized, Ok(producer(2, epoch)));
    }
}

#[test]
fn new_id_starts_at_epoch_zero() {
    let mut harness = Harness::default();
    let without_id = harness
        .machine
        .init_producer(&mut Step::default(), ID, TIMEOUT_MS, None);
    assert_eq!(without_id, Err(Rejection::NeedsProducerId));
    assert_eq!(harness.init(None), Ok(producer(2, 0)));
    assert_eq!(harness.init(None), Ok(producer(2, 1)));
}

#[test]
fn v1_commit_keeps_the_epoch_and_can_be_retried() {
    let mut harness = Harness::ongoing(3);
    let own = producer(1, 3);
    assert_eq!(harness.end(own, true, Protocol::V1), Ok(own));
    assert_eq!(harness.state(), PrepareCommit);
    assert_eq!(harness.add(own), Err(Rejection::Completing));
    assert_eq!(harness.end(own, false, Protocol::V1), INVALID);
    assert_eq!(harness.complete().producer, own);
    assert_eq!(harness.end(own, true, Protocol::V1), Ok(own));
    assert_eq!(harness.state(), CompleteCommit);
}

#[test]
fn delayed_v2_end_does_not_end_the_next_transaction() {
    let mut harness = Harness::ongoing(3);
    let old = producer(1, 3);
    let new = producer(1, 4);
    assert_eq!(harness.end(old, true, Protocol::V2), Ok(new));
    assert_eq!(
        harness.end(old, true, Protocol::V2),
        Err(Rejection::Completing)
    );
    assert_eq!(harness.complete().producer, new);
    assert_eq!(harness.end(old, true, Protocol::V2), Ok(new));
    assert_eq!(harness.end(old, false, Protocol::V2), INVALID);
    harness.add(new).unwrap();
    assert_eq!(harness.end(old, true, Protocol::V2), FENCED);
    assert_eq!(harness.state(), Ongoing);
}

#[test]
fn only_a_v2_abort_succeeds_without_an_open_transaction() {
    let mut harness = Harness::at_epoch(3);
    let own = producer(1, 3);
    assert_eq!(harness.end(own, false, Protocol::V1), INVALID);
    assert_eq!(harness.end(own, true, Protocol::V2), INVALID);
    assert_eq!(harness.end(own, false, Protocol::V2), Ok(producer(1, 4)));
}

#[test]
fn zombie_is_fenced_and_changes_nothing() {
    let mut harness = Harness::ongoing(3);
    let zombie = producer(1, 3);
    assert_eq!(harness.init(None), Err(ConcurrentTransactions.into()));
    assert!(!harness.complete().is_commit);
    assert_eq!(harness.init(Some(zombie)), FENCED);
    let successor = harness.init(None).unwrap();
    harness.add(successor).unwrap();
    let records = harness.log.len();
    assert_eq!(harness.init(Some(zombie)), FENCED);
    assert_eq!(harness.add(zombie), Err(ProducerFenced.into()));
    assert_eq!(
        harness.add(producer(9, 5)),
        Err(InvalidProducerIdMapping.into())
    );
    assert_eq!(harness.end(zombie, true, Protocol::V1), FENCED);
    assert_eq!(harness.end(zombie, false, Protocol::V2), FENCED);
    assert_eq!(harness.log.len(), records);
}

#[test]
fn verification_reports_partitions_outside_the_transaction() {
    let harness = Harness::ongoing(0);
    let own = producer(1, 0);
    assert_eq!(
        harness.machine.verify(ID, own, &partition(0)),
        Ok(Partitions::new())
    );
    assert_eq!(
        harness.machine.verify(ID, own, &partition(1)),
        Ok(partition(1))
    );
}

#[test]
fn producer_recovers_from_a_timeout_but_cannot_commit() {
    let mut harness = Harness::ongoing(3);
    let old = producer(1, 3);
    harness.time_out();
    assert_eq!(harness.state(), CompleteAbort);
    assert_eq!(harness.end(old, true, Protocol::V1), FENCED);
    assert_eq!(harness.end(old, true, Protocol::V2), INVALID);
    assert_eq!(harness.init(Some(old)), Ok(producer(1, 4)));
}

#[test]
fn commit_at_the_last_epoch_changes_the_producer_id() {
    let mut harness = Harness::ongoing(LAST);
    let old = producer(1, LAST);
    let new = producer(2, 0);
    assert_eq!(harness.end(old, true, Protocol::V2), Ok(new));
    assert_eq!(harness.add(new), Err(Rejection::Completing));
    assert_eq!(harness.complete().producer, producer(1, i16::MAX));
    assert_eq!(harness.end(old, true, Protocol::V2), Ok(new));
    assert_eq!(harness.add(new), Ok(()));
}

#[test]
fn init_at_the_last_epoch_changes_the_producer_id_once() {
    let mut harness = Harness::at_epoch(LAST - 1);
    let old = producer(1, LAST - 1);
    for _ in 0..2 {
        assert_eq!(harness.init(Some(old)), Ok(producer(1, LAST)));
    }
    for _ in 0..2 {
        assert_eq!(harness.init(Some(producer(1, LAST))), Ok(producer(2, 0)));
    }
}

#[test]
fn reserved_epoch_is_never_given_to_a_producer() {
    for aborts in [false, true] {
        let mut harness = Harness::ongoing(LAST);
        let old = producer(1, LAST);
        harness.time_out();
        assert_eq!(
            harness.add(producer(1, i16::MAX)),
            Err(ProducerFenced.into())
        );
        let next = if aborts {
            harness.end(old, false, Protocol::V2)
        } else {
            harness.init(Some(old))
        };
        assert_eq!(next, Ok(producer(2, 0)));
    }
}

#[test]
fn only_idle_ids_expire() {
    let mut harness = Harness::ongoing(0);
    harness.now_ms = 500;
    harness.step(|it, step| it.expire(step, 100));
    harness.time_out();
    harness.step(|it, step| it.expire(step, 100));
    assert_eq!(harness.state(), CompleteAbort);
    harness.now_ms += 100;
    harness.step(|it, step| it.expire(step, 100));
    assert_eq!(
        (harness.machine.get(ID), harness.machine.usage().ids.total()),
        (None, 0)
    );
}

#[test]
fn owner_pays_only_for_growth_and_another_tenant_for_everything() {
    let machine = Harness::owned_by_alice().machine;
    let alice = Holder::tenant("alice");
    let bob = Holder::tenant("bob");
    assert_eq!(machine.id_growth(&alice, ID), 0);
    assert_eq!(machine.partition_growth(&alice, ID, &partition(0)), 0);
    assert_ne!(machine.partition_growth(&alice, ID, &partition(1)), 0);
    assert_ne!(machine.id_growth(&bob, ID), 0);
    assert_eq!(
        machine.partition_growth(&bob, ID, &partition(0)),
        machine.usage().partitions.held_by("alice")
    );
}

#[test]
fn release_deletes_an_id_only_after_its_markers_and_keeps_a_commit() {
    for is_commit in [false, true] {
        let mut harness = Harness::owned_by_alice();
        assert!(harness.release("bob"));
        assert_eq!(harness.state(), Ongoing);
        if is_commit {
            harness.end(producer(1, 0), true, Protocol::V2).unwrap();
        }
        assert!(!harness.release("alice"));
        assert!(!harness.release("alice"));
        assert_eq!(harness.complete().is_commit, is_commit);
        assert!(harness.release("alice"));
        assert_eq!(
            harness.add(producer(1, 1)),
            Err(InvalidProducerIdMapping.into())
        );
    }
}
