//! Leadership confirmation with raft's read index (raft thesis, section 6.4).
//!
//! A leader that was paused or partitioned may not know that it has been replaced. It can no longer
//! commit writes, but it would still serve stale reads. A read index request proves that a majority
//! still recognized this leader after the request was made. The index itself is not used, because
//! the caller tracks what has been applied.

use super::fault::ReplicaFault;
use super::node::Node;
use super::reply::{RaftError, Reply};
use millrace_common::ports::GroupLog;
use raft::ReadState;

/// Callers waiting for leadership confirmation. One round is in flight at a time, and it only
/// confirms the callers that arrived before it started.
pub(super) struct ReadIndexWaiters<R> {
    max_waiters: usize,
    round: u64,
    in_flight: Vec<Reply<(), R>>,
    next: Vec<Reply<(), R>>,
}

impl<R> ReadIndexWaiters<R> {
    pub(super) fn new(max_waiters: usize) -> ReadIndexWaiters<R> {
        ReadIndexWaiters {
            max_waiters,
            round: 0,
            in_flight: Vec::new(),
            next: Vec::new(),
        }
    }

    pub(super) fn len(&self) -> usize {
        self.in_flight.len() + self.next.len()
    }

    pub(super) fn fail(&mut self, failure: impl Fn() -> RaftError<R>) {
        let in_flight = std::mem::take(&mut self.in_flight);
        for reply in in_flight.into_iter().chain(std::mem::take(&mut self.next)) {
            reply.send(Err(failure()));
        }
    }

    /// Queues a caller for the next round.
    pub(super) fn wait(&mut self, node: &Node<impl GroupLog>, reply: Reply<(), R>) {
        if !node.is_leader() {
            let leader = node.leader();
            reply.send(Err(RaftError::NotLeader { leader }));
        } else if self.len() >= self.max_waiters {
            reply.send(Err(RaftError::Overloaded));
        } else {
            self.next.push(reply);
        }
    }

    /// Starts the next round if callers are waiting and none is in flight. Raft repeats a lost
    /// request with every heartbeat. Returns whether a round was started.
    pub(super) fn start_round(
        &mut self,
        node: &mut Node<impl GroupLog>,
    ) -> Result<bool, ReplicaFault> {
        if !self.in_flight.is_empty() || self.next.is_empty() {
            return Ok(false);
        }
        let log = &node.raft.raft_log;
        // Raft ignores the request until an entry of the current term is committed. `advance`
        // retries it then.
        if log.term(log.committed).ok() != Some(node.raft.term) {
            return node.check_log().map(|()| false);
        }
        self.in_flight = std::mem::take(&mut self.next);
        self.round += 1;
        node.read_index(self.round.to_be_bytes().into());
        Ok(true)
    }

    /// Completes the in-flight round if it is among the read states that a majority has confirmed.
    pub(super) fn on_read_states(&mut self, read_states: &[ReadState]) {
        let round = self.round.to_be_bytes();
        if read_states.iter().any(|state| state.request_ctx == round) {
            for reply in std::mem::take(&mut self.in_flight) {
                reply.send(Ok(()));
            }
        }
    }
}
