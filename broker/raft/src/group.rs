//! One replica of a raft group. [`RaftGroup`] handles each event by calling its parts in the right
//! order. The parts own the state, and the crate's documentation lists them.

use std::sync::Arc;

use raft::eraftpb::{ConfChangeV2, ConfState, EntryType, Message, Snapshot, SnapshotMetadata};
use raft::{GetEntriesContext, StateRole};

use super::batch::LogBatch;
use super::election::{ElectionTimer, awaits_votes, may_campaign};
use super::membership::{Membership, MembershipChangeError};
use super::message::{Inbox, is_acceptable};
use super::node::{Node, ReplicaFault};
use super::proposal::Proposals;
use super::quiescence;
use super::read_index::ReadIndexWaiters;
use super::ready::WritePipeline;
use super::reply::{RaftError, Reply};
use super::settings::RaftSettings;
use super::status::RaftStatus;
use super::worker::GroupConfig;
use millrace_common::ports::{Ack, GroupLog, PeerId, StateMachine, Transport};

/// How often a group is ticked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum TickMode {
    Active,
    /// One tick in `QUIESCED_TICK_DIVISOR`.
    Quiesced,
    Disabled,
}

/// The local replica of one raft group.
pub(super) struct RaftGroup<L: GroupLog, S: StateMachine> {
    pub(super) node: Node<L>,
    pub(super) machine: S,
    election: ElectionTimer,
    proposals: Proposals<S>,
    reads: ReadIndexWaiters<S::Rejection>,
    membership: Membership,
    inbox: Inbox,
    writes: WritePipeline,
    fault: Option<Arc<str>>,
}

impl<L: GroupLog, S: StateMachine> RaftGroup<L, S> {
    pub(super) fn new(
        node: Node<L>,
        machine: S,
        config: &GroupConfig,
        settings: &RaftSettings,
    ) -> Self {
        RaftGroup {
            machine,
            election: ElectionTimer::new(config.seed),
            proposals: Proposals::new(settings),
            reads: ReadIndexWaiters::new(settings.max_waiters),
            membership: Membership::new(config.membership_index),
            inbox: Inbox::default(),
            writes: WritePipeline::new(&node),
            fault: None,
            node,
        }
    }

    /// Returns the reason if the replica is offline.
    pub(super) fn fault(&self) -> Option<&Arc<str>> {
        self.fault.as_ref()
    }

    pub(super) fn status(&self) -> RaftStatus {
        RaftStatus::new(&self.node, &self.membership, self.fault())
    }

    /// Returns whether [`RaftGroup::advance`] has work to do.
    pub(super) fn can_advance(&self) -> bool {
        self.proposals.has_prepared() || self.node.has_ready()
    }

    fn has_nothing_pending(&self) -> bool {
        self.fault.is_none()
            && !self.proposals.has_prepared()
            && !self.membership.is_changing()
            && !self.inbox.holds_snapshot()
            && self.writes.is_empty()
    }

    /// Returns whether all requested work is complete and durable, with no write in flight.
    pub(super) fn is_idle(&self) -> bool {
        let log = &self.node.raft.raft_log;
        self.has_nothing_pending()
            && !self.node.has_ready()
            && log.persisted == log.last_index()
            && log.applied == log.committed
    }

    /// Returns whether the only pending work is an entry that more commands could be merged into,
    /// while a write completion is already due that will wake the group again.
    pub(super) fn can_batch_more(&self) -> bool {
        self.proposals.has_prepared() && !self.writes.is_empty() && !self.node.has_ready()
    }

    /// Returns how often this group must be ticked. A leader with no other replicas needs no ticks:
    /// it sends no heartbeats, cannot lose its quorum, and faces no elections.
    pub(super) fn required_tick_mode(&self) -> TickMode {
        if self.fault.is_some() || self.node.is_sole_replica_leader() {
            TickMode::Disabled
        } else if self.node.quiescence.is_quiesced() {
            TickMode::Quiesced
        } else {
            TickMode::Active
        }
    }

    pub(super) fn tick(&mut self, transport: &mut impl Transport) -> Result<(), ReplicaFault> {
        self.writes.tick(&self.node, transport);
        if !self.election.admit_tick(&self.node, &self.writes) {
            return Ok(());
        }
        self.node.tick();
        self.check_state_change()?;
        self.membership.propose_confirmation(&mut self.node)?;
        let has_waiters = self.proposals.waiters.len() + self.reads.len() > 0;
        let is_busy = has_waiters || !self.has_nothing_pending();
        quiescence::tick(&mut self.node, is_busy, transport);
        Ok(())
    }

    /// Makes a sole voter the leader as soon as it has applied all committed entries, without
    /// waiting for an election timeout.
    pub(super) fn campaign_if_sole_voter(&mut self) -> Result<(), ReplicaFault> {
        if !self.node.is_leader()
            && self.node.is_sole_voter()
            && may_campaign(&self.node, &self.writes)
            && !self.node.has_ready()
        {
            self.campaign()?;
        }
        Ok(())
    }

    pub(super) fn leader_lost(&mut self, leader: PeerId) -> Result<(), ReplicaFault> {
        let raft = &mut self.node.raft;
        if raft.leader_id == leader && raft.state == StateRole::Follower {
            // Forgetting the leader ends the lease that would keep this replica from voting.
            let term = raft.term;
            raft.become_follower(term, raft::INVALID_ID);
        }
        self.check_state_change()
    }

    pub(super) fn campaign(&mut self) -> Result<(), ReplicaFault> {
        if may_campaign(&self.node, &self.writes)
            && self.node.is_voter()
            && !awaits_votes(&self.node, &self.writes)
        {
            // `campaign` can only fail with proposal errors, which do not apply here.
            let _ = self.node.campaign();
        }
        self.check_state_change()
    }

    pub(super) fn command(
        &mut self,
        command: S::Command,
        ack: Ack,
        reply: Reply<S::Output, S::Rejection>,
    ) -> Result<(), ReplicaFault> {
        self.proposals
            .command(&mut self.node, &mut self.machine, command, ack, reply)
    }

    /// Must be called before any event other than a command. See [`Proposals::propose_prepared`].
    pub(super) fn propose_prepared(&mut self) -> Result<(), ReplicaFault> {
        self.proposals
            .propose_prepared(&mut self.node, &mut self.machine)
    }

    pub(super) fn lower_required_voters(&mut self, voters: usize) {
        self.proposals.waiters.lower_required_voters(voters);
        self.proposals.waiters.complete(&self.node);
    }

    pub(super) fn change_membership(
        &mut self,
        change: &ConfChangeV2,
        reply: Reply<ConfState, MembershipChangeError>,
    ) -> Result<(), ReplicaFault> {
        self.membership
            .propose_change(&mut self.node, change, reply)
    }

    pub(super) fn confirm_leadership(
        &mut self,
        reply: Reply<(), S::Rejection>,
    ) -> Result<(), ReplicaFault> {
        self.node.quiescence.wake();
        self.reads.wait(&self.node, reply);
        self.start_read_index()
    }

    fn start_read_index(&mut self) -> Result<(), ReplicaFault> {
        if self.reads.start_round(&mut self.node)? {
            self.check_state_change()?;
        }
        Ok(())
    }

    /// Handles a message from a peer. Returns whether it was accepted.
    pub(super) fn message(
        &mut self,
        mut message: Message,
        transport: &impl Transport,
    ) -> Result<bool, ReplicaFault> {
        if !is_acceptable(&self.node, &self.writes, &message) {
            return Ok(false);
        }
        let is_quiesce_request = quiescence::take_marker(&mut message);
        if !is_quiesce_request && !quiescence::is_idle_response(&self.node, &message) {
            self.node.quiescence.wake();
        }
        let leader = message.from;
        let Some(message) = self.inbox.admit(&self.node, &self.writes, message)? else {
            return Ok(true);
        };
        // `step` only fails for proposals and for responses from non-members.
        let _ = self.node.step(message);
        self.check_state_change()?;
        self.proposals.waiters.complete(&self.node);
        if is_quiesce_request && !self.writes.awaits_snapshot(&self.node) {
            quiescence::quiesce_follower(&mut self.node, leader, transport);
        }
        Ok(true)
    }

    /// Handles one ready, if there is one.
    pub(super) fn advance(
        &mut self,
        transport: &mut impl Transport,
        batch: &mut LogBatch,
    ) -> Result<(), ReplicaFault> {
        self.propose_prepared()?;
        self.writes
            .hold_heartbeat_responses(&mut self.node, transport);
        if !self.node.has_ready() {
            return self.campaign_if_sole_voter();
        }
        let mut ready = self.node.ready();
        self.node.check_log()?;
        let committed = ready.take_committed_entries();
        self.reads.on_read_states(ready.read_states());
        self.writes
            .send_and_stage(&mut self.node, ready, transport, batch);
        self.node.check_log()?;

        for entry in &committed {
            match entry.get_entry_type() {
                EntryType::EntryNormal => self.machine.apply(entry).map_err(|fault| {
                    ReplicaFault::new(format!("cannot apply entry {}: {fault}", entry.index))
                })?,
                EntryType::EntryConfChange | EntryType::EntryConfChangeV2 => {
                    self.membership.apply_change(&mut self.node, entry)?;
                }
            }
        }
        if let Some(last) = committed.last() {
            // Do not use `advance_apply`: it would mark a snapshot as applied before it is
            // restored.
            self.node.advance_apply_to(last.index);
            self.proposals.waiters.complete(&self.node);
            self.node.step_down_if_removed();
        }
        self.check_state_change()?;
        self.start_read_index()?;
        self.offer_snapshot()?;
        if let Some(message) = self.inbox.take_timeout_now() {
            self.message(message, transport)?;
        }
        self.campaign_if_sole_voter()
    }

    /// Handles the completion of batch `token` and all earlier batches.
    pub(super) fn persisted(
        &mut self,
        token: u64,
        transport: &mut impl Transport,
    ) -> Result<(), ReplicaFault> {
        let before = self.node.raft.raft_log.persisted;
        while let Some((snapshot, messages)) = self.writes.pop_durable(&mut self.node, token)? {
            if let Some(snapshot) = &snapshot {
                self.restore(snapshot)?;
            }
            if !messages.is_empty() {
                transport.send(self.node.group(), messages);
            }
        }
        let persisted = self.node.raft.raft_log.persisted;
        if persisted != before {
            self.machine.persisted(persisted);
        }
        self.check_state_change()?;
        self.proposals.waiters.complete(&self.node);
        self.campaign_if_sole_voter()?;
        match self.inbox.take_snapshot() {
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
        self.membership
            .store(&mut self.node, metadata.index, metadata.get_conf_state());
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
        if index < min_index.max(1)
            || index < self.membership.index()
            || self.writes.awaits_snapshot(&self.node)
        {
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
        self.node.check_log()?;
        self.node.mut_store().log.offer_snapshot(snapshot);
        Ok(())
    }

    /// Checks for log faults and handles leadership changes. Must be called after every call into
    /// raft, before anything else is done with the group.
    pub(super) fn check_state_change(&mut self) -> Result<(), ReplicaFault> {
        self.node.check_log()?;
        if !self.election.observe(&mut self.node) {
            return Ok(());
        }
        let (term, leader) = (self.node.raft.term, self.node.raft.leader_id);
        // Waiters also fail if this replica is the leader again in a later term, because entries
        // proposed in the earlier term may have been overwritten.
        self.proposals
            .waiters
            .fail(|| RaftError::NotLeader { leader });
        self.reads.fail(|| RaftError::NotLeader { leader });
        self.membership.fail(RaftError::NotLeader { leader });
        if !self.node.is_leader() {
            self.machine.become_follower(term, leader);
            return Ok(());
        }
        let log = &self.node.raft.raft_log;
        self.membership.become_leader(log.last_index());
        let unapplied = log
            .entries(log.applied + 1, None, GetEntriesContext::empty(false))
            .map_err(|error| {
                ReplicaFault::new(format!("cannot read unapplied entries: {error}"))
            })?;
        self.node.check_log()?;
        self.machine.become_leader(term, &unapplied);
        Ok(())
    }

    /// Takes the replica offline: all waiters fail, and it sends no more messages.
    pub(super) fn go_offline(&mut self, fault: ReplicaFault) {
        if self.fault.is_some() {
            return;
        }
        tracing::error!(group = %self.node.group(), fault = %fault.0, "taking replica offline");
        self.proposals
            .waiters
            .fail(|| RaftError::Faulty(fault.0.clone()));
        self.reads.fail(|| RaftError::Faulty(fault.0.clone()));
        self.proposals
            .fail_prepared(|| RaftError::Faulty(fault.0.clone()));
        self.membership.fail(RaftError::Faulty(fault.0.clone()));
        self.writes.clear();
        self.inbox = Inbox::default();
        self.fault = Some(fault.0);
        self.machine.become_follower(self.node.raft.term, 0);
    }

    /// Releases unused memory. Called when the group quiesces.
    pub(super) fn shrink(&mut self) {
        let (node, machine) = (&mut self.node, &mut self.machine);
        super::shrink::release_buffers(node, machine, &mut self.proposals, &mut self.writes);
    }

    /// Closes the replica, and withdraws its write from the open batch.
    pub(super) fn close(self, batch: &mut LogBatch) -> (L, S) {
        self.writes.withdraw(batch);
        (self.node.into_log(), self.machine)
    }
}
