//! Tests of the transaction state machine.

use super::TransactionError::{Abortable, Fatal, InvalidState, OutcomeUnknown};
use super::state::{AbortRequest, TransactionState};
use super::{ErrorSource, TransactionError, TransactionProtocol};
use crate::producer::ProducerIdentity;
use crate::{Error, TopicPartition};
use millrace_wire::ErrorCode;
use std::assert_matches;
use std::time::Duration;

const IDENTITY: ProducerIdentity = ProducerIdentity {
    producer_id: 9,
    epoch: 0,
};

fn error(code: ErrorCode) -> Error {
    Error::from_code(code, None)
}

fn timed_out() -> Error {
    Error::TimedOut {
        operation: "EndTxn".to_owned(),
        after: Duration::ZERO,
    }
}

fn partition() -> TopicPartition {
    TopicPartition::new("t", 0)
}

/// Returns an open transaction that has written to a partition.
fn started(protocol: TransactionProtocol) -> TransactionState {
    let mut state = TransactionState::new(protocol, IDENTITY);
    state.begin().expect("no transaction is open");
    state.use_partition(&partition());
    state
}

/// Runs a commit whose attempts fail with `codes`.
fn fail_commit(state: &mut TransactionState, codes: &[ErrorCode]) -> TransactionError {
    assert!(state.start_commit().expect("the commit starts"));
    for &code in codes {
        state.commit_sent();
        state.commit_attempt_failed(&error(code));
    }
    state.commit_failed(error(*codes.last().expect("an attempt")))
}

#[test]
fn calls_out_of_order_are_rejected() {
    let mut state = TransactionState::new(TransactionProtocol::V2, IDENTITY);
    assert_matches!(state.check_open(), Err(InvalidState(_)));
    assert_matches!(state.start_commit(), Err(InvalidState(_)));
    assert_matches!(state.start_abort(), Err(InvalidState(_)));
    state.begin().expect("no transaction is open");
    assert_matches!(state.begin(), Err(InvalidState(_)));
}

#[test]
fn empty_transaction_sends_no_request() {
    let mut state = TransactionState::new(TransactionProtocol::V2, IDENTITY);
    state.begin().expect("no transaction is open");
    assert_matches!(state.start_commit(), Ok(false));
    state.complete(IDENTITY);
    state.begin().expect("no transaction is open");
    assert_matches!(state.next_abort_request(), Ok(None));
}

#[test]
fn only_v1_adds_partitions_and_does_so_in_every_transaction() {
    assert!(started(TransactionProtocol::V2).use_partition(&partition()));
    let mut state = started(TransactionProtocol::V1);
    assert!(!state.use_partition(&partition()));
    state.partitions_added(vec![partition()]);
    assert!(state.use_partition(&partition()));
    state.complete(IDENTITY);
    assert!(!state.use_partition(&partition()));
}

#[test]
fn failed_batch_prevents_the_commit_but_not_the_abort() {
    let mut state = started(TransactionProtocol::V2);
    let failure = state.fail(ErrorSource::Produce, error(ErrorCode::InvalidProducerEpoch));
    assert!(!failure.is_fenced() && !state.accepts_batches());
    assert_matches!(state.start_commit(), Err(Abortable(_)));
    state.start_abort().expect("the abort starts");
    assert!(!state.accepts_batches());
    assert_matches!(state.start_commit(), Err(InvalidState(_)));
}

#[test]
fn fatal_error_replaces_an_abortable_one_and_is_permanent() {
    let mut state = started(TransactionProtocol::V2);
    state.fail(ErrorSource::Produce, timed_out());
    state.fail(ErrorSource::Coordinator, error(ErrorCode::ProducerFenced));
    assert!(state.fail(ErrorSource::Produce, timed_out()).is_fenced());
    assert_matches!(state.start_abort(), Err(Fatal(_)));
    assert_matches!(state.begin(), Err(Fatal(_)));
}

#[test]
fn canceled_offset_commit_prevents_the_commit() {
    let mut state = started(TransactionProtocol::V2);
    state.start_offsets().expect("the transaction is open");
    assert_matches!(state.start_commit(), Err(Abortable(_)));
}

#[test]
fn rejected_commit_is_a_definite_failure() {
    let mut state = started(TransactionProtocol::V2);
    let codes = [ErrorCode::ConcurrentTransactions, ErrorCode::ProducerFenced];
    assert_matches!(fail_commit(&mut state, &codes), Fatal(_));

    let mut state = started(TransactionProtocol::V2);
    let codes = [ErrorCode::TransactionAbortable];
    assert_matches!(fail_commit(&mut state, &codes), Abortable(_));
    state.start_abort().expect("the abort starts");
}

#[test]
fn rejection_after_an_unconfirmed_commit_is_an_unknown_outcome() {
    for codes in [
        &[ErrorCode::NotCoordinator, ErrorCode::ProducerFenced][..],
        &[ErrorCode::RequestTimedOut, ErrorCode::TransactionAbortable],
        &[ErrorCode::UnknownServerError],
    ] {
        let mut state = started(TransactionProtocol::V2);
        let failure = fail_commit(&mut state, codes);
        assert_matches!(
            failure,
            OutcomeUnknown {
                can_retry: false,
                ..
            },
            "{codes:?}"
        );
        assert_matches!(state.start_abort(), Err(OutcomeUnknown { .. }));
    }
}

#[test]
fn timed_out_commit_can_only_be_repeated() {
    let mut state = started(TransactionProtocol::V2);
    state.start_commit().expect("the commit starts");
    state.commit_sent();
    let failure = state.commit_failed(timed_out());
    assert_matches!(
        failure,
        OutcomeUnknown {
            can_retry: true,
            ..
        }
    );
    assert_matches!(state.start_abort(), Err(InvalidState(_)));
    assert_matches!(state.check_open(), Err(InvalidState(_)));
    let failure = fail_commit(&mut state, &[ErrorCode::ProducerFenced]);
    assert!(matches!(failure, OutcomeUnknown { .. }) && failure.is_fenced());
}

#[test]
fn repeated_abort_does_not_send_end_txn_after_the_epoch_may_have_changed() {
    let mut state = started(TransactionProtocol::V1);
    assert_matches!(state.next_abort_request(), Ok(Some(AbortRequest::EndTxn)));
    state.aborted_in_same_epoch();
    let failure = state.abort_failed(timed_out());
    assert_matches!(
        failure,
        OutcomeUnknown {
            can_retry: true,
            ..
        }
    );
    assert_matches!(
        state.next_abort_request(),
        Ok(Some(AbortRequest::InitProducerId))
    );
}
