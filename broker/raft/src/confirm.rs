//! Whether this replica still leads: a majority is asked, and answers after the question.
//!
//! A leader that was held up, or is cut off, does not know that it was replaced. What it writes cannot be committed any more, but what
//! it is asked for it would still tell as it was. Raft's read index says whether it was current; what that index is does not matter
//! here, since who asks knows what is applied.

use super::group::{Fault, Group};
use millrace_common::ports::{GroupLog, StateMachine};
use super::reply::{Failure, Reply};
use raft::ReadState;

/// Who waits for a majority. One round is under way at a time, and answers those who came before it.
pub(super) struct Askers<R> {
    round: u64,
    asked: Vec<Reply<(), R>>,
    next: Vec<Reply<(), R>>,
}

impl<R> Askers<R> {
    pub(super) fn new() -> Askers<R> {
        Askers {
            round: 0,
            asked: Vec::new(),
            next: Vec::new(),
        }
    }

    pub(super) fn len(&self) -> usize {
        self.asked.len() + self.next.len()
    }

    pub(super) fn fail(&mut self, failure: impl Fn() -> Failure<R>) {
        let asked = std::mem::take(&mut self.asked);
        for reply in asked.into_iter().chain(std::mem::take(&mut self.next)) {
            reply.answer(Err(failure()));
        }
    }
}

impl<L: GroupLog, S: StateMachine> Group<L, S> {
    pub(super) fn confirm_lead(&mut self, reply: Reply<(), S::Refusal>) -> Result<(), Fault> {
        if !self.leads() {
            let leader = self.node.raft.leader_id;
            reply.answer(Err(Failure::NotLeader { leader }));
        } else if self.askers.len() >= self.max_waiters {
            reply.answer(Err(Failure::Overloaded));
        } else {
            self.askers.next.push(reply);
        }
        self.ask_majority()
    }

    /// Begins the next round when somebody waits for one. Lost questions are asked again with each heartbeat.
    pub(super) fn ask_majority(&mut self) -> Result<(), Fault> {
        if !self.askers.asked.is_empty() || self.askers.next.is_empty() {
            return Ok(());
        }
        let log = &self.node.raft.raft_log;
        // Raft passes over the question before something of this term is committed: then `advance` asks again.
        if log.term(log.committed).ok() != Some(self.node.raft.term) {
            return self.check_log();
        }
        self.askers.asked = std::mem::take(&mut self.askers.next);
        self.askers.round += 1;
        self.node.read_index(self.askers.round.to_be_bytes().into());
        self.settle()
    }

    /// A majority has answered what raft says it has.
    pub(super) fn confirmed(&mut self, answered: &[ReadState]) {
        let round = self.askers.round.to_be_bytes();
        if answered.iter().any(|state| state.request_ctx == round) {
            for reply in std::mem::take(&mut self.askers.asked) {
                reply.answer(Ok(()));
            }
        }
    }
}
