//! The producer's view of its current transaction, as a pure state machine.
//!
//! ```text
//! Idle -> Open -> Committing ----------------> Idle
//!           `---> Aborting -> (BumpingEpoch) -> Idle
//! ```
//!
//! Invariants:
//!
//! - No commit is sent unless every record and offset of the transaction was acknowledged.
//! - Once a commit may have reached the coordinator, the transaction cannot be aborted, and every
//!   error is reported as [`TransactionError::OutcomeUnknown`].
//! - After an abort, the next batch has a new epoch. Brokers then reject delayed requests of the
//!   aborted transaction, and sequences can restart at 0.

use super::{ErrorSource, TransactionError, TransactionProtocol};
use crate::producer::ProducerIdentity;
use crate::{Error, TopicPartition};
use foldhash::HashSet;
use millrace_wire::ErrorCode;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    Idle,
    Open,
    Committing,
    Aborting,
    /// The abort is complete, but with protocol V1 it has not changed the epoch.
    BumpingEpoch,
}

/// The next request of an abort.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AbortRequest {
    EndTxn,
    InitProducerId,
}

/// The phase and the failure of the current transaction, which decide the calls that are allowed.
#[derive(Debug)]
pub struct TransactionState {
    protocol: TransactionProtocol,
    identity: ProducerIdentity,
    phase: Phase,
    /// An abort clears an abortable error. Any other error is permanent.
    failure: Option<TransactionError>,
    /// Whether the coordinator may know of the transaction.
    is_started: bool,
    /// The partitions that AddPartitionsToTxn has added. Unused with protocol V2.
    partitions: HashSet<TopicPartition>,
    /// Set while offsets are being sent. It stays set if that future is dropped.
    has_unconfirmed_offsets: bool,
    /// The number of commit requests that were sent and not definitely rejected.
    unconfirmed_commits: u32,
}

impl TransactionState {
    pub fn new(protocol: TransactionProtocol, identity: ProducerIdentity) -> TransactionState {
        TransactionState {
            protocol,
            identity,
            phase: Phase::Idle,
            failure: None,
            is_started: false,
            partitions: HashSet::default(),
            has_unconfirmed_offsets: false,
            unconfirmed_commits: 0,
        }
    }

    pub fn identity(&self) -> ProducerIdentity {
        self.identity
    }

    pub fn is_idle(&self) -> bool {
        self.phase == Phase::Idle
    }

    pub fn begin(&mut self) -> Result<(), TransactionError> {
        self.require(&[Phase::Idle])?;
        self.phase = Phase::Open;
        Ok(())
    }

    pub fn check_open(&self) -> Result<(), TransactionError> {
        self.require(&[Phase::Open])
    }

    /// Returns whether queued batches are sent. Otherwise they are discarded.
    pub fn accepts_batches(&self) -> bool {
        self.phase == Phase::Open && self.failure.is_none()
    }

    /// Notes that the transaction writes to a partition. Returns false if the partition must first
    /// be added with AddPartitionsToTxn.
    pub fn use_partition(&mut self, partition: &TopicPartition) -> bool {
        self.is_started = true;
        self.protocol == TransactionProtocol::V2 || self.partitions.contains(partition)
    }

    pub fn partitions_added(&mut self, partitions: Vec<TopicPartition>) {
        self.partitions.extend(partitions);
    }

    pub fn start_offsets(&mut self) -> Result<(), TransactionError> {
        self.check_open()?;
        self.check_offsets_confirmed()?;
        self.is_started = true;
        self.has_unconfirmed_offsets = true;
        Ok(())
    }

    pub fn offsets_confirmed(&mut self) {
        self.has_unconfirmed_offsets = false;
    }

    /// Fails the transaction and returns its error. The first error is kept, unless it is abortable
    /// and the new one is fatal.
    pub fn fail(&mut self, source: ErrorSource, error: Error) -> TransactionError {
        let failure = match (
            self.failure.take(),
            TransactionError::classify(source, error),
        ) {
            (Some(TransactionError::Abortable(_)), fatal @ TransactionError::Fatal(_)) => fatal,
            (first, new) => first.unwrap_or(new),
        };
        self.failure.insert(failure).clone()
    }

    /// Starts or resumes a commit, after all batches have completed. Returns whether EndTxn must be
    /// sent, which it must not for an empty transaction.
    pub fn start_commit(&mut self) -> Result<bool, TransactionError> {
        self.require(&[Phase::Open, Phase::Committing])?;
        self.check_offsets_confirmed()?;
        self.phase = Phase::Committing;
        Ok(self.is_started)
    }

    pub fn commit_sent(&mut self) {
        self.unconfirmed_commits += 1;
    }

    /// Handles the error of one commit request.
    pub fn commit_attempt_failed(&mut self, error: &Error) {
        // NOT_COORDINATOR and COORDINATOR_NOT_AVAILABLE are not definite: a coordinator also
        // returns them if it fails while replicating the commit, which its successor may complete.
        let is_definite = matches!(
            error.code(),
            Some(
                ErrorCode::ConcurrentTransactions
                    | ErrorCode::CoordinatorLoadInProgress
                    | ErrorCode::InvalidProducerEpoch
                    | ErrorCode::InvalidProducerIdMapping
                    | ErrorCode::InvalidTxnState
                    | ErrorCode::ProducerFenced
                    | ErrorCode::TransactionAbortable
                    | ErrorCode::TransactionalIdAuthorizationFailed
                    | ErrorCode::UnknownProducerId
            )
        );
        self.unconfirmed_commits -= u32::from(is_definite);
    }

    /// Handles the error that ended the retries of a commit.
    pub fn commit_failed(&mut self, cause: Error) -> TransactionError {
        let can_retry = cause.is_retriable();
        if !can_retry && self.unconfirmed_commits == 0 {
            self.phase = Phase::Open;
            return self.fail(ErrorSource::Coordinator, cause);
        }
        let unknown = TransactionError::OutcomeUnknown { cause, can_retry };
        if !can_retry {
            self.failure = Some(unknown.clone());
        }
        unknown
    }

    /// Starts or resumes an abort.
    pub fn start_abort(&mut self) -> Result<(), TransactionError> {
        self.failure
            .take_if(|failure| matches!(failure, TransactionError::Abortable(_)));
        self.require(&[Phase::Open, Phase::Aborting, Phase::BumpingEpoch])?;
        if self.phase == Phase::Open {
            self.phase = Phase::Aborting;
        }
        Ok(())
    }

    /// Returns the next request of the abort, after all batches have completed. Returns `None` if
    /// the coordinator does not know of the transaction.
    pub fn next_abort_request(&mut self) -> Result<Option<AbortRequest>, TransactionError> {
        // A batch that was in flight may have failed since the abort started.
        self.start_abort()?;
        Ok(self.is_started.then_some(match self.phase {
            Phase::BumpingEpoch => AbortRequest::InitProducerId,
            _ => AbortRequest::EndTxn,
        }))
    }

    /// Notes that EndTxn has aborted the transaction without changing the epoch.
    pub fn aborted_in_same_epoch(&mut self) {
        self.phase = Phase::BumpingEpoch;
    }

    /// Handles the error that ended the retries of an abort.
    pub fn abort_failed(&mut self, cause: Error) -> TransactionError {
        if cause.is_retriable() {
            TransactionError::OutcomeUnknown {
                cause,
                can_retry: true,
            }
        } else {
            self.failure.insert(TransactionError::Fatal(cause)).clone()
        }
    }

    /// Completes a commit or an abort. The next transaction uses `identity`.
    pub fn complete(&mut self, identity: ProducerIdentity) {
        *self = TransactionState::new(self.protocol, identity);
    }

    fn check_offsets_confirmed(&mut self) -> Result<(), TransactionError> {
        if !self.has_unconfirmed_offsets {
            return Ok(());
        }
        let error = Error::Invalid("send_offsets was canceled before it completed".to_owned());
        Err(self.fail(ErrorSource::Coordinator, error))
    }

    fn require(&self, allowed: &[Phase]) -> Result<(), TransactionError> {
        if let Some(failure) = &self.failure {
            return Err(failure.clone());
        }
        if allowed.contains(&self.phase) {
            return Ok(());
        }
        Err(TransactionError::InvalidState(match self.phase {
            Phase::Idle => "no transaction is open; call begin first",
            Phase::Open => "a transaction is already open; commit or abort it first",
            Phase::Committing => "the last commit has not completed; call commit again",
            Phase::Aborting | Phase::BumpingEpoch => {
                "the last abort has not completed; call abort again"
            }
        }))
    }
}
