//! Callers waiting for entries of one group to be persisted or committed. Only a leader has
//! waiters, and a leader's log is append-only, so an index identifies the same entry for as long as
//! a caller waits for it.

use std::collections::VecDeque;

use super::node::Node;
use super::reply::{RaftError, Reply};
use millrace_common::ports::{Ack, GroupLog, Index};

struct Waiter<O, R> {
    index: Index,
    /// How many voters must have persisted the entry.
    voters: usize,
    result: Result<O, R>,
    reply: Reply<O, R>,
}

impl<O, R> Waiter<O, R> {
    fn complete(self) {
        self.reply.send(self.result.map_err(RaftError::Rejected));
    }
}

pub(super) struct Waiters<O, R> {
    /// Both queues are sorted by index, then by arrival.
    persisted: VecDeque<Waiter<O, R>>,
    committed: VecDeque<Waiter<O, R>>,
}

impl<O, R> Waiters<O, R> {
    pub(super) fn new() -> Self {
        Waiters {
            persisted: VecDeque::new(),
            committed: VecDeque::new(),
        }
    }

    pub(super) fn len(&self) -> usize {
        self.persisted.len() + self.committed.len()
    }

    pub(super) fn shrink(&mut self) {
        self.persisted.shrink_to_fit();
        self.committed.shrink_to_fit();
    }

    pub(super) fn wait(
        &mut self,
        index: Index,
        ack: Ack,
        result: Result<O, R>,
        reply: Reply<O, R>,
    ) {
        let (queue, voters) = match ack {
            Ack::Proposed => return reply.send(result.map_err(RaftError::Rejected)),
            Ack::Persisted => (&mut self.persisted, 0),
            Ack::Committed { voters } => (&mut self.committed, voters),
        };
        let waiter = Waiter {
            index,
            voters,
            result,
            reply,
        };
        // Only a waiter for an entry that was already in the log can be out of order.
        match queue.back() {
            Some(last) if last.index > index => {
                let at = queue.partition_point(|other| other.index <= index);
                queue.insert(at, waiter);
            }
            _ => queue.push_back(waiter),
        }
    }

    /// Completes the waiters whose entries are now replicated as far as they require.
    pub(super) fn complete(&mut self, node: &Node<impl GroupLog>) {
        let raft = &node.raft;

        // A sole voter commits an entry by persisting it. Its callers also wait until the entry is
        // applied, which takes no further write, so that they can read what was acknowledged.
        if !self.persisted.is_empty() && node.is_sole_voter() {
            self.on_persisted(node.persisted().min(node.applied()));
        } else {
            self.on_persisted(node.persisted());
        }

        if !self.any_up_to(node.applied()) {
            return;
        }
        let matched = || {
            let voters = raft.prs().conf().voters();
            let mut matched: Vec<Index> = raft
                .prs()
                .iter()
                .filter(|(peer, _)| voters.contains(**peer))
                .map(|(_, progress)| Index(progress.matched))
                .collect();
            matched.sort_unstable_by(|a, b| b.cmp(a));
            matched
        };
        self.on_committed(node.applied(), matched);
    }

    /// Completes the waiters for entries that this replica has persisted, up to `index`.
    fn on_persisted(&mut self, index: Index) {
        while let Some(waiter) = self.persisted.pop_front_if(|first| first.index <= index) {
            waiter.complete();
        }
    }

    /// Makes the current waiters require at most `voters` voters.
    pub(super) fn lower_required_voters(&mut self, voters: usize) {
        for waiter in &mut self.committed {
            waiter.voters = waiter.voters.min(voters);
        }
    }

    /// Returns whether `on_committed` could complete any waiter.
    fn any_up_to(&self, applied: Index) -> bool {
        self.committed
            .front()
            .is_some_and(|first| first.index <= applied)
    }

    /// Completes the waiters for entries up to `applied`, which are committed and applied.
    /// `matched` returns each voter's persisted index, highest first. It is only called if a waiter
    /// requires more than one voter, since every commit implies at least one.
    fn on_committed(&mut self, applied: Index, matched: impl FnOnce() -> Vec<Index>) {
        let mut matched = Some(matched);
        let mut gathered = Vec::new();
        let mut unsatisfied = Vec::new();
        while let Some(waiter) = self.committed.pop_front_if(|first| first.index <= applied) {
            if waiter.voters > 1 {
                if let Some(gather) = matched.take() {
                    gathered = gather();
                }
                let replicated = gathered.get(waiter.voters - 1).copied();
                if replicated.is_none_or(|matched| matched < waiter.index) {
                    unsatisfied.push(waiter);
                    continue;
                }
            }
            waiter.complete();
        }
        for waiter in unsatisfied.into_iter().rev() {
            self.committed.push_front(waiter);
        }
    }

    pub(super) fn fail(&mut self, failure: impl Fn() -> RaftError<R>) {
        let persisted = std::mem::take(&mut self.persisted);
        let committed = std::mem::take(&mut self.committed);
        for waiter in persisted.into_iter().chain(committed) {
            waiter.reply.send(Err(failure()));
        }
    }
}
