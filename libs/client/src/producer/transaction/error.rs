//! The errors of a transactional producer, classified by what the caller must do next.
//!
//! An error is fatal if the producer has been fenced, may not use its transactional ID, or is not
//! supported by the broker. Most other errors only require an abort. `state.rs` decides when the
//! outcome of a commit or an abort is unknown.

use crate::Error;
use millrace_wire::ErrorCode;

/// A failed call to a transactional producer. The variant says whether to abort, to repeat the
/// call, or to replace the producer.
#[derive(Clone, Debug, thiserror::Error)]
pub enum TransactionError {
    /// The transaction cannot be committed. After `abort`, the producer can begin another one.
    #[error("the transaction must be aborted: {0}")]
    Abortable(Error),
    /// The transaction is not committed and never will be, and the producer is unusable.
    #[error("the transactional producer cannot continue: {0}")]
    Fatal(Error),
    /// The commit or abort may or may not have taken effect.
    ///
    /// If `can_retry` is set, repeat the same call; no other call is allowed. Otherwise the
    /// producer is unusable. Initializing a new one completes the transaction one way or the other,
    /// and the committed offsets or records then show which.
    #[error("the outcome of the transaction is unknown: {cause}")]
    OutcomeUnknown { cause: Error, can_retry: bool },
    /// The call is not allowed in the producer's current state, and had no effect.
    #[error("{0}")]
    InvalidState(&'static str),
}

/// The kind of request that failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ErrorSource {
    Produce,
    /// A request to the transaction coordinator or the group coordinator.
    Coordinator,
}

impl TransactionError {
    pub fn cause(&self) -> Option<&Error> {
        match self {
            TransactionError::Abortable(cause)
            | TransactionError::Fatal(cause)
            | TransactionError::OutcomeUnknown { cause, .. } => Some(cause),
            TransactionError::InvalidState(_) => None,
        }
    }

    /// Returns whether the producer has lost its transactional ID, either to a newer producer or
    /// because a transaction timed out.
    pub fn is_fenced(&self) -> bool {
        let is_abortable = matches!(self, TransactionError::Abortable(_));
        let code = self.cause().and_then(Error::code);
        !is_abortable
            && matches!(
                code,
                Some(ErrorCode::ProducerFenced | ErrorCode::InvalidProducerEpoch)
            )
    }

    /// Classifies an error that is not retried any further, and that left nothing committed.
    pub(super) fn classify(source: ErrorSource, error: Error) -> TransactionError {
        let is_fatal = match error.code() {
            Some(
                ErrorCode::ProducerFenced
                | ErrorCode::InvalidProducerIdMapping
                | ErrorCode::TransactionalIdAuthorizationFailed
                | ErrorCode::ClusterAuthorizationFailed
                | ErrorCode::UnsupportedVersion,
            ) => true,
            // A partition leader cannot tell a fenced producer from a transaction that timed out.
            // The coordinator's response to the abort decides (KIP-588).
            Some(ErrorCode::InvalidProducerEpoch | ErrorCode::InvalidTxnState) => {
                source == ErrorSource::Coordinator
            }
            Some(_) => false,
            None => matches!(error, Error::Unsupported { .. }),
        };
        if is_fatal {
            TransactionError::Fatal(error)
        } else {
            TransactionError::Abortable(error)
        }
    }
}
