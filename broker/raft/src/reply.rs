//! Reply callbacks, which deliver the result of a request exactly once.

use serde::{Deserialize, Serialize};
use std::sync::Arc;

use millrace_common::ports::PeerId;

/// The reason a request to a raft group failed. `R` is the state machine's rejection type.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error, Serialize, Deserialize)]
pub enum RaftError<R> {
    /// The state machine rejected the command. Nothing was proposed.
    #[error("{0}")]
    Rejected(R),
    /// This replica is not the leader. If it lost leadership after proposing, the outcome is
    /// unknown, because the next leader may still commit the entry. `leader` is 0 if the leader is
    /// unknown.
    #[error("not the leader (the leader is peer {leader})")]
    NotLeader { leader: PeerId },
    /// A queue is full or a limit was reached. Nothing was proposed.
    #[error("overloaded")]
    Overloaded,
    /// Leadership is being transferred to another replica. Nothing was proposed.
    #[error("leadership is being transferred to peer {to}")]
    Transferring { to: PeerId },
    #[error("no such group")]
    UnknownGroup,
    /// The replica or its whole worker is offline. The outcome of its proposals is unknown.
    #[error("offline: {0}")]
    Faulty(Arc<str>),
    /// The worker stopped or the group was removed. The outcome of its proposals is unknown.
    #[error("stopped")]
    Stopped,
}

type Callback<T, R> = Box<dyn FnOnce(Result<T, RaftError<R>>) + Send>;

/// A one-shot callback for the result of a request. If it is dropped unused, it is called with
/// [`RaftError::Stopped`].
///
/// The callback runs on the worker's thread, so it must only hand off the result and never block.
pub struct Reply<T, R>(Option<Callback<T, R>>);

impl<T, R> Reply<T, R> {
    pub fn new(callback: impl FnOnce(Result<T, RaftError<R>>) + Send + 'static) -> Self {
        Reply(Some(Box::new(callback)))
    }

    /// Returns a reply that discards the result (acks=0).
    pub fn ignored() -> Self {
        Reply(None)
    }

    pub fn send(mut self, result: Result<T, RaftError<R>>) {
        if let Some(callback) = self.0.take() {
            callback(result);
        }
    }
}

impl<T, R> Drop for Reply<T, R> {
    fn drop(&mut self) {
        if let Some(callback) = self.0.take() {
            callback(Err(RaftError::Stopped));
        }
    }
}
