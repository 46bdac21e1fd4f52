//! Turns commands into log entries. A command either gets its own entry or is merged into the entry
//! that is being prepared.

use bytes::{Bytes, BytesMut};
use raft::eraftpb::Entry;

use super::fault::ReplicaFault;
use super::node::Node;
use super::reply::{RaftError, Reply};
use super::settings::RaftSettings;
use super::waiters::Waiters;
use millrace_common::ports::{Ack, GroupLog, Index, MergeResult, PreparedCommand, StateMachine};

/// An entry that is prepared but not yet proposed, with the callers waiting for it.
struct Proposal<O, R> {
    context: Bytes,
    data: Bytes,
    merged: Vec<Bytes>,
    callers: Vec<(Ack, O, Reply<O, R>)>,
    /// Whether any of the merged commands bypasses backpressure.
    bypasses_backpressure: bool,
}

impl<O, R> Proposal<O, R> {
    fn callers(&self) -> usize {
        self.callers.len()
    }

    fn fail(self, failure: impl Fn() -> RaftError<R>) {
        for (_, _, reply) in self.callers {
            reply.send(Err(failure()));
        }
    }
}

/// Concatenates the parts into one buffer, without copying if there is only one.
fn concatenated(first: Bytes, rest: &[Bytes]) -> Bytes {
    if rest.is_empty() {
        return first;
    }
    let len = first.len() + rest.iter().map(Bytes::len).sum::<usize>();
    let mut all = BytesMut::with_capacity(len);
    all.extend_from_slice(&first);
    for part in rest {
        all.extend_from_slice(part);
    }
    all.freeze()
}

/// The commands that a leader has accepted and not yet answered.
pub(super) struct Proposals<S: StateMachine> {
    /// The entry that further commands may still be merged into.
    prepared: Option<Proposal<S::Output, S::Rejection>>,
    pub(super) waiters: Waiters<S::Output, S::Rejection>,
    max_waiters: usize,
    max_uncommitted_bytes: usize,
    bypass_factor: usize,
}

impl<S: StateMachine> Proposals<S> {
    pub(super) fn new(settings: &RaftSettings) -> Self {
        Proposals {
            prepared: None,
            waiters: Waiters::new(),
            max_waiters: settings.max_waiters,
            max_uncommitted_bytes: settings.max_uncommitted_bytes as usize,
            bypass_factor: settings.bypass_factor,
        }
    }

    fn limit_for(&self, bypasses_backpressure: bool, limit: usize) -> usize {
        if bypasses_backpressure {
            limit * self.bypass_factor
        } else {
            limit
        }
    }

    pub(super) fn has_prepared(&self) -> bool {
        self.prepared.is_some()
    }

    pub(super) fn fail_prepared(&mut self, failure: impl Fn() -> RaftError<S::Rejection>) {
        if let Some(proposal) = self.prepared.take() {
            proposal.fail(failure);
        }
    }

    pub(super) fn command(
        &mut self,
        node: &mut Node<impl GroupLog>,
        machine: &mut S,
        command: S::Command,
        ack: Ack,
        reply: Reply<S::Output, S::Rejection>,
    ) -> Result<(), ReplicaFault> {
        if let Err(failure) = node.may_propose() {
            reply.send(Err(failure));
            return Ok(());
        }
        let waiting = self.waiters.len() + self.prepared.as_ref().map_or(0, Proposal::callers);
        let bypasses_backpressure = S::bypasses_backpressure(&command);
        if waiting >= self.limit_for(bypasses_backpressure, self.max_waiters) {
            reply.send(Err(RaftError::Overloaded));
            return Ok(());
        }

        let term = node.term();
        let command = match &mut self.prepared {
            None => command,
            Some(proposal) => match machine.merge(term, command) {
                MergeResult::Merged {
                    context,
                    data,
                    output,
                } => {
                    proposal.context = context;
                    proposal.merged.push(data);
                    proposal.bypasses_backpressure |= bypasses_backpressure;
                    proposal.callers.push((ack, output, reply));
                    return Ok(());
                }
                MergeResult::Rejected(rejection) => {
                    reply.send(Err(RaftError::Rejected(rejection)));
                    return Ok(());
                }
                MergeResult::Separate(command) => command,
            },
        };

        if let Err(fault) = self.propose_prepared(node, machine) {
            reply.send(Err(RaftError::Faulty(fault.to_string().into())));
            return Err(fault);
        }

        match machine.prepare(term, command) {
            Err(rejection) => {
                // The rejection may depend on an uncommitted entry, which could still be lost.
                match machine.rejection_depends_on() {
                    Index::ZERO => reply.send(Err(RaftError::Rejected(rejection))),
                    index => {
                        let ack = Ack::Committed { voters: 1 };
                        self.waiters.wait(index, ack, Err(rejection), reply);
                        self.waiters.complete(node);
                    }
                }
            }
            Ok(PreparedCommand::Done(output)) => reply.send(Ok(output)),
            Ok(PreparedCommand::After { index, output }) => {
                self.waiters.wait(index, ack, Ok(output), reply);
                self.waiters.complete(node);
            }
            Ok(PreparedCommand::Entry {
                context,
                data,
                output,
            }) => {
                self.prepared = Some(Proposal {
                    context,
                    data,
                    merged: Vec::new(),
                    callers: vec![(ack, output, reply)],
                    bypasses_backpressure,
                });
                if !machine.can_merge() {
                    return self.propose_prepared(node, machine);
                }
            }
        }
        Ok(())
    }

    /// Proposes the prepared entry, if any. Must be called before any other event is handled,
    /// because the entry was validated against the current state.
    pub(super) fn propose_prepared(
        &mut self,
        node: &mut Node<impl GroupLog>,
        machine: &mut S,
    ) -> Result<(), ReplicaFault> {
        let Some(mut proposal) = self.prepared.take() else {
            return Ok(());
        };
        let term = node.term();
        let entry = Entry {
            context: std::mem::take(&mut proposal.context),
            data: concatenated(std::mem::take(&mut proposal.data), &proposal.merged),
            ..Entry::default()
        };

        // One entry is always admitted, whatever its size, and so is an entry without data.
        let uncommitted_bytes = node.raft.uncommitted_size();
        let bytes = entry.data.len();
        let max_bytes = self.limit_for(proposal.bypasses_backpressure, self.max_uncommitted_bytes);
        if uncommitted_bytes > 0 && bytes > 0 && uncommitted_bytes + bytes > max_bytes {
            proposal.fail(|| RaftError::Overloaded);
            return Ok(());
        }

        match node.propose(entry) {
            Ok(Some(index)) => {
                machine.proposed(term, index);
                for (ack, output, reply) in proposal.callers {
                    self.waiters.wait(index, ack, Ok(output), reply);
                }
                Ok(())
            }
            Ok(None) => {
                proposal.fail(|| RaftError::Overloaded);
                Ok(())
            }
            Err(fault) => {
                proposal.fail(|| RaftError::Faulty(fault.to_string().into()));
                Err(fault)
            }
        }
    }
}
