//! Processes raft's `Ready` in a safe order: send the messages that need no write, stage and submit
//! the write, and once it is durable send the messages and replies that depend on it.

use raft::Ready;
use raft::eraftpb::{EntryType, Message, Snapshot, SnapshotMetadata};

use super::batch::LogBatch;
use super::group::{RaftGroup, ReplicaFault};
use super::heartbeat_responses::{SlowWriteState, hold_messages};
use millrace_common::ports::{GroupLog, GroupWrite, StateMachine, Transport};

/// One or more readies whose writes are all in one batch or in earlier batches.
pub(super) struct UnsyncedReady {
    batch: u64,
    /// The number of the last of these readies. Raft treats it as covering all earlier ones.
    number: u64,
    /// To be sent when the batch is durable.
    pub(super) messages: Vec<Message>,
    /// To be restored when the batch is durable.
    pub(super) snapshot: Option<Snapshot>,
    hard_state_term: u64,
}

impl<L: GroupLog, S: StateMachine> RaftGroup<L, S> {
    /// Handles one ready, if there is one.
    pub(super) fn advance(
        &mut self,
        transport: &mut impl Transport,
        batch: &mut LogBatch,
    ) -> Result<(), ReplicaFault> {
        self.propose_prepared()?;
        self.hold_heartbeat_responses(transport);
        if !self.node.has_ready() {
            return self.campaign_if_sole_voter();
        }
        let mut ready = self.node.ready();
        self.check_log()?;
        let committed = ready.take_committed_entries();
        self.on_read_states(ready.read_states());
        self.send_and_stage(ready, transport, batch);
        self.check_log()?;

        for entry in &committed {
            match entry.get_entry_type() {
                EntryType::EntryNormal => self.machine.apply(entry).map_err(|fault| {
                    ReplicaFault::new(format!("cannot apply entry {}: {fault}", entry.index))
                })?,
                EntryType::EntryConfChange | EntryType::EntryConfChangeV2 => {
                    self.apply_change(entry)?;
                }
            }
        }
        if let Some(last) = committed.last() {
            // Do not use `advance_apply`: it would mark a snapshot as applied before it is
            // restored.
            self.node.advance_apply_to(last.index);
            self.complete_waiters();
            self.step_down_if_removed();
        }
        self.check_state_change()?;
        self.start_read_index()?;
        self.offer_snapshot()?;
        if let Some(message) = self.held_timeout_now.take() {
            self.message(message, transport)?;
        }
        self.campaign_if_sole_voter()
    }

    /// Returns whether the next write must include the hard state. A change of only the commit
    /// index need not be durable, unless it may commit a membership change.
    fn must_write_hard_state(&self) -> bool {
        let (now, written) = (&self.hard_state, &self.written_hard_state);
        let commits_membership =
            written.commit < self.last_change_index && now.commit > written.commit;
        (now.term, now.vote) != (written.term, written.vote) || commits_membership
    }

    fn send_and_stage(
        &mut self,
        mut ready: Ready,
        transport: &mut impl Transport,
        batch: &mut LogBatch,
    ) {
        let mut immediate = ready.take_messages();
        let mut when_durable = ready.take_persisted_messages();
        if let Some(hard_state) = ready.hs() {
            self.hard_state = hard_state.clone();
        }
        // A leader may send before its own write is durable (raft thesis, section 10.2.1), because
        // its term and vote were durable before it was elected. That does not hold for a sole
        // voter, which after a crash could lead the same term again with different entries.
        if self.durable_term < self.hard_state.term {
            when_durable.append(&mut immediate);
        }
        if !immediate.is_empty() {
            self.mark_heartbeats(&mut immediate);
            transport.send(self.id, immediate);
        }

        let number = ready.number();
        let snapshot = (!ready.snapshot().is_empty()).then(|| ready.snapshot().clone());
        let must_write = ready.must_sync();
        if must_write {
            let entries = ready.take_entries();
            let mut changes = entries.iter().rev();
            if let Some(last) =
                changes.find(|entry| entry.get_entry_type() != EntryType::EntryNormal)
            {
                self.last_change_index = last.index;
            }
            let is_newer = self.must_write_hard_state();
            let write = GroupWrite {
                entries,
                hard_state: is_newer.then(|| self.hard_state.clone()),
                snapshot: snapshot.clone(),
            };
            if is_newer {
                self.written_hard_state = self.hard_state.clone();
            }
            self.node.mut_store().log.stage(&write);
            self.node.mut_store().log.note_commit(&self.hard_state);
            batch.add(self.id, &mut self.batch_position, write);
        } else if let Some(hard_state) = ready.hs() {
            self.node.mut_store().log.note_commit(hard_state);
        }
        self.node.advance_append_async(ready);

        self.send_read_index_responses(&mut when_durable, transport);
        match self.unsynced.back_mut() {
            // Readies are persisted in order, so a ready without a write waits for the earlier
            // ones.
            Some(last) if !must_write || last.batch == batch.token => {
                last.number = number;
                hold_messages(&mut last.messages, when_durable);
                last.snapshot = snapshot.or(last.snapshot.take());
                if must_write {
                    last.hard_state_term = self.hard_state.term;
                }
            }
            _ if must_write => self.unsynced.push_back(UnsyncedReady {
                batch: batch.token,
                number,
                messages: when_durable,
                snapshot,
                hard_state_term: self.hard_state.term,
            }),
            _ => {
                self.node.on_persist_ready(number);
                if !when_durable.is_empty() {
                    transport.send(self.id, when_durable);
                }
            }
        }
    }

    /// Handles the completion of batch `token` and all earlier batches.
    pub(super) fn persisted(
        &mut self,
        token: u64,
        transport: &mut impl Transport,
    ) -> Result<(), ReplicaFault> {
        let before = self.node.raft.raft_log.persisted;
        while let Some(done) = self.unsynced.pop_front_if(|ready| ready.batch <= token) {
            self.slow_write = SlowWriteState::default();
            self.node.on_persist_ready(done.number);
            self.check_log()?;
            self.durable_term = self.durable_term.max(done.hard_state_term);
            if let Some(snapshot) = &done.snapshot {
                self.restore(snapshot)?;
            }
            if !done.messages.is_empty() {
                transport.send(self.id, done.messages);
            }
        }
        let persisted = self.node.raft.raft_log.persisted;
        if persisted != before {
            self.machine.persisted(persisted);
        }
        self.check_state_change()?;
        self.complete_waiters();
        self.campaign_if_sole_voter()?;
        match self.held_snapshot.take() {
            Some(message) => self.message(message, transport).map(|_| ()),
            None => Ok(()),
        }
    }

    fn restore(&mut self, snapshot: &Snapshot) -> Result<(), ReplicaFault> {
        let metadata = snapshot.get_metadata();
        self.machine.restore(snapshot).map_err(|fault| {
            ReplicaFault::new(format!(
                "cannot restore snapshot {}: {fault}",
                metadata.index
            ))
        })?;
        self.membership_index = metadata.index;
        self.node
            .mut_store()
            .log
            .set_conf_state(metadata.index, metadata.get_conf_state());
        self.node.advance_apply_to(metadata.index);
        Ok(())
    }

    /// Creates a snapshot if raft requested one that the log did not have. Raft retries on the next
    /// heartbeat response.
    fn offer_snapshot(&mut self) -> Result<(), ReplicaFault> {
        let Some(min_index) = self.node.mut_store().take_snapshot_request() else {
            return Ok(());
        };
        let raft = &self.node.raft;
        let index = raft.raft_log.applied;
        // While a restarted replica replays its log, its membership is ahead of the applied index.
        if index < min_index.max(1) || index < self.membership_index || self.awaits_snapshot() {
            return Ok(());
        }
        let term = raft.raft_log.term(index).map_err(|error| {
            ReplicaFault::new(format!("cannot read the term of entry {index}: {error}"))
        })?;
        let mut metadata = SnapshotMetadata {
            index,
            term,
            ..SnapshotMetadata::default()
        };
        metadata.set_conf_state(raft.prs().conf().to_conf_state());
        let mut snapshot = Snapshot::default();
        snapshot.set_metadata(metadata);
        snapshot.data = self.machine.snapshot().map_err(|fault| {
            ReplicaFault::new(format!(
                "cannot create a snapshot at index {index}: {fault}"
            ))
        })?;
        self.check_log()?;
        self.node.mut_store().log.offer_snapshot(snapshot);
        Ok(())
    }
}
