//! Processes raft's `Ready` in a safe order: stage the write, send the messages that do not depend
//! on it, and once it is durable send the remaining messages and replies.

use std::collections::VecDeque;

use raft::Ready;
use raft::eraftpb::{Entry, EntryType, HardState, Message, Snapshot};

use super::batch::{BatchPosition, LogBatch};
use super::fault::ReplicaFault;
use super::heartbeat_responses::{SlowWriteState, hold_messages, is_heartbeat_response};
use super::invariants::check_hard_state;
use super::node::Node;
use super::quiescence::mark_heartbeats;
use millrace_common::ports::{GroupLog, GroupWrite, Index, Term, Transport};

/// One or more readies whose writes are all in one batch or in earlier batches.
struct UnsyncedReady {
    batch: u64,
    /// The number of the last of these readies. Raft treats it as covering all earlier ones.
    number: u64,
    /// To be sent when the batch is durable.
    messages: Vec<Message>,
    /// To be restored when the batch is durable.
    snapshot: Option<Snapshot>,
    hard_state_term: Term,
}

/// One replica's writes, from raft's `Ready` until they are durable, and the messages that must
/// wait for them.
#[derive(Default)]
pub(super) struct WritePipeline {
    /// Readies whose writes are not yet durable, oldest first, at most one per batch.
    unsynced: VecDeque<UnsyncedReady>,
    /// The newest hard state that raft has emitted.
    hard_state: HardState,
    /// The newest hard state included in a write.
    written_hard_state: HardState,
    durable_term: Term,
    last_change_index: Index,
    slow_write: SlowWriteState,
    /// The batch token and index of this group's latest write.
    batch_position: Option<BatchPosition>,
}

impl WritePipeline {
    pub(super) fn new(node: &Node<impl GroupLog>) -> Self {
        let hard_state = node.raft.hard_state();
        WritePipeline {
            // The log does not report how much of the commit index is durable, so assume none.
            written_hard_state: HardState {
                commit: 0,
                ..hard_state.clone()
            },
            durable_term: Term(hard_state.term),
            hard_state,
            last_change_index: node.last_index(),
            ..Self::default()
        }
    }

    /// Returns whether no write is in flight.
    pub(super) fn is_empty(&self) -> bool {
        self.unsynced.is_empty()
    }

    /// Returns the term of the newest durable hard state.
    pub(super) fn durable_term(&self) -> Term {
        self.durable_term
    }

    /// Returns an index after which no entry changes the membership.
    pub(super) fn last_change_index(&self) -> Index {
        self.last_change_index
    }

    /// Returns whether a snapshot has been received but not yet restored.
    pub(super) fn awaits_snapshot(&self, node: &Node<impl GroupLog>) -> bool {
        node.snap().is_some() || self.unsynced.iter().any(|ready| ready.snapshot.is_some())
    }

    /// Returns whether the next write must include the hard state. A change of only the commit
    /// index need not be durable, unless it may commit a membership change.
    fn must_write_hard_state(&self) -> bool {
        let now = &self.hard_state;
        let written = &self.written_hard_state;
        let commits_membership =
            written.commit < self.last_change_index && now.commit > written.commit;
        (now.term, now.vote) != (written.term, written.vote) || commits_membership
    }

    /// Adds the write of `ready` to `batch`, and sends the messages that need not wait for it.
    pub(super) fn stage_and_send(
        &mut self,
        node: &mut Node<impl GroupLog>,
        mut ready: Ready,
        transport: &mut impl Transport,
        batch: &mut LogBatch,
    ) -> Result<(), ReplicaFault> {
        let mut immediate = ready.take_messages();
        let mut when_durable = ready.take_persisted_messages();
        if let Some(hard_state) = ready.hs() {
            check_hard_state(&self.hard_state, hard_state)?;
            self.hard_state = hard_state.clone();
        }

        // Stage first, so that entries which the log refuses do not reach the followers.
        let number = ready.number();
        let snapshot = (!ready.snapshot().is_empty()).then(|| ready.snapshot().clone());
        let must_write = ready.must_sync();
        if must_write {
            let write = self.new_write(ready.take_entries(), snapshot.clone());
            node.mut_store().log.stage(&write)?;
            node.mut_store().log.note_commit(&self.hard_state);
            batch.add(node.group(), &mut self.batch_position, write);
        } else if let Some(hard_state) = ready.hs() {
            node.mut_store().log.note_commit(hard_state);
        }

        // A leader may send before its own write is durable (raft thesis, section 10.2.1), because
        // its term and vote were durable before it was elected. That does not hold for a sole
        // voter, which after a crash could lead the same term again with different entries.
        if self.durable_term < self.hard_state.term {
            when_durable.append(&mut immediate);
        }
        if !immediate.is_empty() {
            mark_heartbeats(node, &mut immediate);
            transport.send(node.group(), immediate);
        }
        node.advance_append_async(ready);

        let group = node.group();
        let term = self.durable_term;
        self.slow_write
            .send_read_index_responses(group, term, &mut when_durable, transport);
        match self.unsynced.back_mut() {
            // Readies are persisted in order, so a ready without a write waits for the earlier
            // ones.
            Some(last) if !must_write || last.batch == batch.token => {
                last.number = number;
                hold_messages(&mut last.messages, when_durable);
                last.snapshot = snapshot.or(last.snapshot.take());
                if must_write {
                    last.hard_state_term = Term(self.hard_state.term);
                }
            }
            _ if must_write => self.unsynced.push_back(UnsyncedReady {
                batch: batch.token,
                number,
                messages: when_durable,
                snapshot,
                hard_state_term: Term(self.hard_state.term),
            }),
            _ => {
                node.on_persist_ready(number);
                if !when_durable.is_empty() {
                    transport.send(node.group(), when_durable);
                }
            }
        }
        Ok(())
    }

    /// Returns the next write, which includes the hard state only if that must be durable.
    fn new_write(&mut self, entries: Vec<Entry>, snapshot: Option<Snapshot>) -> GroupWrite {
        let is_change = |entry: &&Entry| entry.get_entry_type() != EntryType::EntryNormal;
        if let Some(last) = entries.iter().rfind(is_change) {
            self.last_change_index = Index(last.index);
        }

        let hard_state = self.must_write_hard_state().then(|| {
            self.written_hard_state = self.hard_state.clone();
            self.hard_state.clone()
        });
        GroupWrite {
            entries,
            hard_state,
            snapshot,
        }
    }

    /// Tells raft that the oldest ready is durable, if batch `token` or an earlier one holds its
    /// write. Returns the snapshot to restore, and the messages to send after that.
    pub(super) fn pop_durable(
        &mut self,
        node: &mut Node<impl GroupLog>,
        token: u64,
    ) -> Result<Option<(Option<Snapshot>, Vec<Message>)>, ReplicaFault> {
        let Some(done) = self.unsynced.pop_front_if(|ready| ready.batch <= token) else {
            return Ok(None);
        };
        self.slow_write = SlowWriteState::default();
        node.on_persist_ready(done.number);
        node.check_log()?;
        self.durable_term = self.durable_term.max(done.hard_state_term);
        Ok(Some((done.snapshot, done.messages)))
    }

    /// Moves raft's outgoing messages to the last unsynced ready if they are all heartbeat
    /// responses. Heartbeats keep arriving while a disk hangs, possibly for hours, and raft keeps a
    /// record of every unsynced ready, so these responses must not create readies of their own.
    pub(super) fn hold_heartbeat_responses(
        &mut self,
        node: &mut Node<impl GroupLog>,
        transport: &mut impl Transport,
    ) {
        let waiting = &node.raft.msgs;
        if self.unsynced.is_empty()
            || node.is_leader()
            || !waiting.iter().all(is_heartbeat_response)
        {
            return;
        }
        let mut responses = std::mem::take(&mut node.raft.msgs);
        let group = node.group();
        let term = self.durable_term;
        self.slow_write
            .send_read_index_responses(group, term, &mut responses, transport);
        if let Some(last) = self.unsynced.back_mut() {
            hold_messages(&mut last.messages, responses);
        }
    }

    /// Called on every tick. Periodically sends a held heartbeat response, so that the leader knows
    /// this follower is alive although its disk is slow.
    pub(super) fn tick(&mut self, node: &Node<impl GroupLog>, transport: &mut impl Transport) {
        if self.unsynced.is_empty() || node.is_leader() {
            self.slow_write = SlowWriteState::default();
            return;
        }
        if !self.slow_write.tick() {
            return;
        }
        let term = node.term();
        let durable = self.durable_term;
        let is_due = |message: &mut Message| {
            is_heartbeat_response(message) && message.term == term && term <= durable
        };
        for ready in self.unsynced.iter_mut().rev() {
            let responses: Vec<Message> = ready.messages.extract_if(.., is_due).collect();
            if !responses.is_empty() {
                transport.send(node.group(), responses);
                return;
            }
        }
    }

    /// Drops the messages and snapshots that wait for a write.
    pub(super) fn clear(&mut self) {
        self.unsynced.clear();
    }

    pub(super) fn shrink(&mut self) {
        self.unsynced.shrink_to_fit();
    }

    /// Removes this group's write from a batch that has not been submitted.
    pub(super) fn withdraw(self, batch: &mut LogBatch) {
        batch.discard(self.batch_position);
    }
}
