//! One replica of a raft group. [`RaftGroup`] handles each event by calling its parts in the right
//! order. The parts own the state, and the crate's documentation lists them.

use std::sync::Arc;

use raft::eraftpb::{
    ConfChangeV2, ConfState, Entry, EntryType, Message, MessageType, Snapshot, SnapshotMetadata,
};
use raft::{GetEntriesContext, StateRole};

use super::batch::LogBatch;
use super::commit_broadcast::{self, WaitingFollowers};
use super::election::{ElectionTimer, LeaderChange, awaits_votes, may_campaign, yields_to};
use super::election_queue::Priority;
use super::fault::ReplicaFault;
use super::guard::SCAN_CHUNK_BYTES;
use super::invariants::{check_applicable, check_committed_entries, check_single_leader};
use super::learners;
use super::liveness::{self, PeerLiveness};
use super::membership::{Membership, MembershipChangeError};
use super::message::{Inbox, is_acceptable};
use super::node::Node;
use super::paused_follower;
use super::proposal::Proposals;
use super::quiescence;
use super::read_index::ReadIndexWaiters;
use super::ready::WritePipeline;
use super::reply::{RaftError, Reply};
use super::settings::RaftSettings;
use super::status::RaftStatus;
use super::tick_schedule::TickMode;
use super::worker::GroupConfig;
use millrace_common::ports::{Ack, GroupLog, Index, PeerId, StateMachine, Term, Transport};

/// The local replica of one raft group.
pub(super) struct RaftGroup<L: GroupLog, S: StateMachine> {
    pub(super) node: Node<L>,
    pub(super) machine: S,
    pub(super) election: ElectionTimer,
    liveness: PeerLiveness,
    waiting_followers: WaitingFollowers,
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
            liveness: PeerLiveness::default(),
            waiting_followers: WaitingFollowers::default(),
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
        RaftStatus::new(&self.node, &self.membership, &self.liveness, self.fault())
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

    fn has_waiters(&self) -> bool {
        self.proposals.waiters.len() + self.reads.len() > 0
    }

    /// Returns whether this group must be ticked. A leader with no other replicas needs no ticks:
    /// it sends no heartbeats, cannot lose its quorum, and faces no elections.
    pub(super) fn required_tick_mode(&self) -> TickMode {
        let needs_ticks = if self.fault.is_some() {
            self.liveness.is_repeating_notice()
        } else {
            !self.node.quiescence.is_quiesced()
                && !self.node.is_sole_replica_leader()
                && self.election.requested != Some(LeaderChange::Campaign)
        };
        // A transfer that has failed keeps rejecting commands until ticks time it out.
        let blocks_clients = self.has_waiters() || self.node.raft.lead_transferee.is_some();
        if !needs_ticks {
            TickMode::Disabled
        } else if blocks_clients || self.election.priority < Priority::Normal {
            TickMode::Urgent
        } else {
            TickMode::Normal
        }
    }

    /// Handles the group's turn, `elapsed` ticks after its previous one. Returns whether the leader
    /// has stepped down. Unlike other events, this also applies to an offline replica.
    pub(super) fn tick(
        &mut self,
        elapsed: usize,
        transport: &mut impl Transport,
    ) -> Result<bool, ReplicaFault> {
        if self.fault.is_some() {
            self.liveness.tick_offline(&self.node, elapsed, transport);
            return Ok(false);
        }
        self.propose_prepared()?;
        self.writes.tick(&self.node, transport);
        if !self.node.is_leader() {
            let node = &mut self.node;
            let liveness = &mut self.liveness;
            self.election
                .tick(node, elapsed, &self.writes, liveness, transport);
            return Ok(false);
        }
        self.count_idle_ticks(elapsed, transport);
        if !self.node.quiescence.is_quiesced() {
            self.tick_leader(elapsed, transport)?;
        }
        Ok(!self.node.is_leader())
    }

    fn count_idle_ticks(&mut self, ticks: usize, transport: &impl Transport) {
        let is_settled = self.has_nothing_pending() && self.membership.is_confirmed(&self.node);
        if self.has_waiters() || !is_settled {
            self.node.quiescence.wake();
        } else {
            quiescence::tick_idle_leader(&mut self.node, ticks, &self.liveness, transport);
        }
        if self.node.quiescence.is_quiesced() {
            self.liveness.end_silence();
        }
    }

    fn tick_leader(
        &mut self,
        elapsed: usize,
        transport: &impl Transport,
    ) -> Result<(), ReplicaFault> {
        let raft = &mut self.node.raft;
        // Raft adds one tick itself. The cap leaves two turns, and so one heartbeat, between two
        // quorum checks.
        raft.election_elapsed += elapsed.min(raft.election_timeout().div_ceil(2)) - 1;
        let is_check_due = raft.election_elapsed + 1 >= raft.election_timeout();
        let skips_check = is_check_due && self.liveness.skips_quorum_check(&self.node, transport);
        self.node.raft.check_quorum = !skips_check;
        learners::tick_leader(&mut self.node);
        self.node.raft.check_quorum = true;
        self.repeat_timeout_now();
        self.check_state_change()?;
        self.membership.propose_confirmation(&mut self.node)
    }

    /// Tells the target of a transfer once more to campaign. Raft does that only once, and the
    /// message is lost if the target's broker has restarted and has not opened the replica yet. The
    /// group would then reject writes, and requests for the same transfer, for an election timeout.
    fn repeat_timeout_now(&mut self) {
        let last_index = self.node.raft.raft_log.last_index();
        let raft = &mut self.node.raft;
        if let Some(target) = raft.lead_transferee
            && raft
                .prs()
                .get(target)
                .is_some_and(|progress| progress.matched == last_index)
        {
            raft.send_timeout_now(target);
        }
    }

    /// See [`quiescence::recheck`].
    pub(super) fn recheck_quiescence(&mut self, transport: &impl Transport) {
        quiescence::recheck(&mut self.node, &self.liveness, transport);
    }

    /// Makes a quiesced replica check that its peers still agree on the leader.
    pub(super) fn periodic_wake_up(&mut self) {
        if self.node.quiescence.is_quiesced() {
            let peers = self.node.other_peers();
            quiescence::wake_until_confirmed(&mut self.node, &peers);
        }
    }

    /// Returns whether this replica is campaigning, or is handing over its leadership.
    pub(super) fn is_changing_leader(&self) -> bool {
        let raft = &self.node.raft;
        self.fault.is_none()
            && match raft.state {
                StateRole::PreCandidate | StateRole::Candidate => true,
                StateRole::Leader => raft.lead_transferee.is_some(),
                StateRole::Follower => false,
            }
    }

    /// Starts the election or transfer that has been waiting in the worker's queue.
    pub(super) fn start_leader_change(&mut self) -> Result<(), ReplicaFault> {
        self.node.quiescence.wake();
        match self.election.requested.take() {
            Some(LeaderChange::Campaign) => self.campaign(),
            Some(LeaderChange::TransferTo(peer)) => {
                self.node.transfer_leader(peer.0);
                self.check_state_change()
            }
            None => Ok(()),
        }
    }

    /// Makes a sole voter the leader as soon as it has applied all committed entries, without
    /// waiting for an election timeout.
    pub(super) fn campaign_if_sole_voter(&mut self) -> Result<(), ReplicaFault> {
        if !self.node.is_leader()
            && self.node.is_sole_voter()
            && may_campaign(&self.node, &self.writes)
            && !awaits_votes(&self.node, &self.writes)
            && !self.node.has_ready()
        {
            self.campaign()?;
        }
        Ok(())
    }

    pub(super) fn leader_lost(&mut self, leader: PeerId) -> Result<(), ReplicaFault> {
        if self.node.leader() == leader && self.node.raft.state == StateRole::Follower {
            self.node.forget_leader();
        }
        self.check_state_change()
    }

    /// Forgets the leader, which may be this replica, unless it was elected after `term`.
    pub(super) fn leadership_ended(&mut self, term: Term) -> Result<(), ReplicaFault> {
        if self.node.term() <= term && self.node.leader() != PeerId::NONE {
            self.node.forget_leader();
        }
        self.check_state_change()
    }

    fn campaign(&mut self) -> Result<(), ReplicaFault> {
        if may_campaign(&self.node, &self.writes) && self.node.is_voter() {
            self.node.raft.election_elapsed = 0;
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
        transport: &mut impl Transport,
    ) -> Result<bool, ReplicaFault> {
        if !is_acceptable(&self.node, &self.writes, &message) {
            return Ok(false);
        }

        check_single_leader(&self.node, &message)?;
        check_committed_entries(&self.node, &message)?;

        let sender = PeerId(message.from);
        let kind = message.get_msg_type();
        if kind == liveness::UNAVAILABLE {
            return self.peer_unavailable(&message).map(|()| true);
        }
        self.liveness.mark_online(sender);
        if kind == liveness::PROBE {
            self.answer_probe(&message, transport);
            return Ok(true);
        }

        if yields_to(&self.node, &message) {
            self.node.forget_leader();
        }
        let is_quiesce_request = quiescence::take_marker(&mut message);
        if !is_quiesce_request && !quiescence::is_idle_response(&self.node, &message) {
            self.node.quiescence.wake();
        }

        let Some(message) = self.inbox.admit(&self.node, &self.writes, message)? else {
            return Ok(true);
        };
        if kind == MessageType::MsgAppendResponse {
            self.waiting_followers.observe(&mut self.node, &message);
        }
        let followed_sender = self.node.leader() == sender;
        // `step` only fails for proposals and for responses from non-members.
        let _ = paused_follower::step(&mut self.node, message);
        self.check_state_change()?;
        self.proposals.waiters.complete(&self.node);

        if kind == MessageType::MsgRequestPreVote {
            // The sender does not know this leader, which may not get another tick for a while.
            self.node.send_heartbeat(sender);
        } else if sender == self.node.leader() {
            self.election.requested = None;
            if !followed_sender {
                liveness::relay_term(&self.node, transport);
            }
        }
        if is_quiesce_request && !self.writes.awaits_snapshot(&self.node) {
            quiescence::quiesce_follower(&mut self.node, sender, transport);
        }
        Ok(true)
    }

    pub(super) fn message_while_offline(
        &mut self,
        message: &Message,
        transport: &mut impl Transport,
    ) {
        self.liveness
            .message_while_offline(&self.node, message, transport);
    }

    fn answer_probe(&mut self, probe: &Message, transport: &mut impl Transport) {
        if !self.node.is_leader() {
            return liveness::respond_unavailable(&self.node, probe, transport);
        }
        // A probe shows that the group has been idle. Quiescing it now prevents further probes.
        let was_quiesced = self.node.quiescence.is_quiesced();
        if !was_quiesced {
            self.count_idle_ticks(self.node.raft.election_timeout() / 2, transport);
        }
        // Quiescing has already sent a heartbeat to every follower.
        if was_quiesced == self.node.quiescence.is_quiesced() {
            self.node.send_heartbeat(PeerId(probe.from));
        }
    }

    fn peer_unavailable(&mut self, notice: &Message) -> Result<(), ReplicaFault> {
        if notice.term != self.node.term() {
            return self.leadership_ended(Term(notice.term - 1));
        }
        let sender = PeerId(notice.from);
        if sender == self.node.leader() {
            self.leader_lost(sender)?;
            self.request_campaign();
        } else if self.node.is_leader() && self.liveness.mark_offline(&mut self.node, sender) {
            self.node.quiescence.wake();
        }
        Ok(())
    }

    /// Requests an election before the timeout, unless that would discard votes still being synced.
    pub(super) fn request_campaign(&mut self) {
        let node = &self.node;
        if !node.is_leader() && node.is_voter() && !awaits_votes(node, &self.writes) {
            self.election.requested = Some(LeaderChange::Campaign);
        }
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
        if !self.machine.awaits_commits() {
            commit_broadcast::mark_responses(&mut self.node);
        }
        self.check_invariants()?;
        let mut ready = self.node.ready();
        self.node.check_log()?;
        let committed = ready.take_committed_entries();
        self.reads.on_read_states(ready.read_states());
        self.writes
            .stage_and_send(&mut self.node, ready, transport, batch)?;
        self.node.check_log()?;

        self.apply(&committed)?;
        if let Some(last) = committed.last() {
            // Do not use `advance_apply`: it would mark a snapshot as applied before it is
            // restored.
            self.node.advance_apply_to(last.index);
            self.proposals.waiters.complete(&self.node);
            self.node.step_down_if_removed();
        }
        self.check_state_change()?;
        self.step_down_below_min_term()?;
        self.start_read_index()?;
        self.offer_snapshot()?;
        if let Some(message) = self.inbox.take_timeout_now() {
            self.message(message, transport)?;
        }
        self.campaign_if_sole_voter()
    }

    /// Applies committed entries to the state machine or to the membership.
    fn apply(&mut self, committed: &[Entry]) -> Result<(), ReplicaFault> {
        let mut applied = self.node.applied();

        for entry in committed {
            check_applicable(&self.node, applied, entry)?;
            match entry.get_entry_type() {
                EntryType::EntryNormal => self.machine.apply(entry).map_err(|fault| {
                    ReplicaFault::data(format!("cannot apply entry {}: {fault}", entry.index))
                })?,
                EntryType::EntryConfChange | EntryType::EntryConfChangeV2 => {
                    self.membership.apply_change(&mut self.node, entry)?;
                }
            }
            self.machine.check_invariants()?;
            applied = Index(entry.index);
        }
        Ok(())
    }

    /// Fails if the state machine or the log has found a violation of its invariants.
    pub(super) fn check_invariants(&self) -> Result<(), ReplicaFault> {
        self.machine.check_invariants()?;
        Ok(self.node.store().log.check_invariants()?)
    }

    /// Makes a leader campaign again if its state machine requires a higher term. A replica may
    /// skip terms at any time, because a message from a peer could have the same effect.
    fn step_down_below_min_term(&mut self) -> Result<(), ReplicaFault> {
        let min_term = self.machine.min_leader_term();
        if !self.node.is_leader() || self.node.term() >= min_term {
            return Ok(());
        }

        self.node
            .raft
            .become_follower(min_term.0 - 1, raft::INVALID_ID);
        self.check_state_change()?;
        self.election.requested = Some(LeaderChange::Campaign);
        Ok(())
    }

    /// Handles the completion of batch `token` and all earlier batches.
    pub(super) fn persisted(
        &mut self,
        token: u64,
        transport: &mut impl Transport,
    ) -> Result<(), ReplicaFault> {
        let before = self.node.persisted();
        while let Some((snapshot, messages)) = self.writes.pop_durable(&mut self.node, token)? {
            if let Some(snapshot) = &snapshot {
                self.restore(snapshot)?;
            }
            if !messages.is_empty() {
                transport.send(self.node.group(), messages);
            }
        }
        let persisted = self.node.persisted();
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
            ReplicaFault::data(format!(
                "cannot restore snapshot {}: {fault}",
                metadata.index
            ))
        })?;
        self.membership.store(
            &mut self.node,
            Index(metadata.index),
            metadata.get_conf_state(),
        );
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
        if index < min_index.max(Index(1))
            || index < self.membership.index()
            || self.writes.awaits_snapshot(&self.node)
        {
            return Ok(());
        }
        let term = raft.raft_log.term(index).map_err(|error| {
            ReplicaFault::data(format!("cannot read the term of entry {index}: {error}"))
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
            ReplicaFault::data(format!(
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
        let term = self.node.term();
        let leader = self.node.leader();
        self.liveness = PeerLiveness::default();
        self.waiting_followers = WaitingFollowers::default();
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
        self.become_leader(term)
    }

    /// Tells the state machine that this replica is the leader, and passes it the unapplied
    /// entries. They are read in chunks to bound the memory.
    fn become_leader(&mut self, term: Term) -> Result<(), ReplicaFault> {
        let log = &self.node.raft.raft_log;
        self.membership.become_leader(self.node.last_index());

        let mut next_index = log.applied + 1;
        let mut read_error = None;
        let chunks = std::iter::from_fn(|| {
            let context = GetEntriesContext::empty(false);
            match log.entries(next_index, SCAN_CHUNK_BYTES, context) {
                Ok(entries) => {
                    next_index = entries.last()?.index + 1;
                    Some(entries)
                }
                Err(error) => {
                    read_error = Some(error);
                    None
                }
            }
        });
        self.machine.become_leader(term, chunks.flatten());

        if let Some(error) = read_error {
            let reason = format!("cannot read unapplied entries: {error}");
            return Err(ReplicaFault::data(reason));
        }
        self.node.check_log()
    }

    /// Takes the replica offline: all waiters fail, and it only sends unavailability notices.
    pub(super) fn go_offline(&mut self, fault: &ReplicaFault, transport: &mut impl Transport) {
        if self.fault.is_some() {
            return;
        }
        let reason: Arc<str> = fault.to_string().into();

        self.liveness.announce_offline(&self.node, transport);
        self.election.requested = None;
        self.proposals
            .waiters
            .fail(|| RaftError::Faulty(reason.clone()));
        self.reads.fail(|| RaftError::Faulty(reason.clone()));
        self.proposals
            .fail_prepared(|| RaftError::Faulty(reason.clone()));
        self.membership.fail(RaftError::Faulty(reason.clone()));
        self.writes.clear();
        self.inbox = Inbox::default();
        self.fault = Some(reason);
        self.machine.become_follower(self.node.term(), PeerId::NONE);
    }

    /// Releases unused memory. Called when the group quiesces.
    pub(super) fn shrink(&mut self) {
        let node = &mut self.node;
        let machine = &mut self.machine;
        super::shrink::release_buffers(node, machine, &mut self.proposals, &mut self.writes);
    }

    /// Closes the replica, and withdraws its write from the open batch.
    pub(super) fn close(self, batch: &mut LogBatch, transport: &mut impl Transport) -> (L, S) {
        if self.fault.is_none() && self.node.is_leader() {
            // An unmarked heartbeat wakes the followers, which may be quiesced even if the leader
            // has just woken up. An unavailability notice would start elections in every partition
            // of a topic that is being deleted.
            let followers = self.node.other_peers();
            liveness::send_to(&self.node, MessageType::MsgHeartbeat, followers, transport);
        }
        self.writes.withdraw(batch);
        (self.node.into_log(), self.machine)
    }
}
