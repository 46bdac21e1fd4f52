//! One replica of a raft group: its state, ticks, elections and leadership changes. Processing of
//! raft's `Ready` is in [`super::ready`].

use std::collections::VecDeque;
use std::sync::Arc;

use raft::eraftpb::{Entry, HardState, Message, MessageType};
use raft::{GetEntriesContext, ProgressState, RawNode, SnapshotStatus, StateRole};

use super::guard::{GuardedLog, OpenError};
use super::heartbeat_responses::SlowWriteState;
use super::logger;
use super::membership::PendingChange;
use super::proposal::Proposal;
use super::quiescence::Quiescence;
use super::read_index::ReadIndexWaiters;
use super::ready::UnsyncedReady;
use super::reply::RaftError;
use super::settings::RaftSettings;
use super::status::{PeerProgress, RaftRole, RaftStatus};
use super::waiters::Waiters;
use super::worker::GroupConfig;
use millrace_common::ports::{GroupId, GroupLog, PeerId, StateMachine, Transport};

/// While a replica is waiting for votes, only one tick in this many counts. The election is still
/// retried eventually if the votes were lost.
const VOTE_WAIT_TICK_DIVISOR: u32 = 4;

/// An error after which this replica can no longer be trusted and must go offline.
pub(super) struct ReplicaFault(pub(super) Arc<str>);

impl ReplicaFault {
    pub(super) fn new(reason: impl Into<Arc<str>>) -> Self {
        ReplicaFault(reason.into())
    }
}

/// The role, term and leader of a replica, as last observed.
#[derive(Clone, Copy, PartialEq, Eq)]
struct LeadershipState {
    state: StateRole,
    term: u64,
    leader: PeerId,
}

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
    pub(super) id: GroupId,
    /// Distinguishes the groups that this worker has held under the same ID, so that a late write
    /// completion does not reach a newer one.
    pub(super) incarnation: u64,
    pub(super) node: RawNode<GuardedLog<L>>,
    pub(super) machine: S,
    pub(super) waiters: Waiters<S::Output, S::Rejection>,
    pub(super) read_index_waiters: ReadIndexWaiters<S::Rejection>,
    /// The prepared entry that further commands may still be merged into.
    pub(super) proposal: Option<Proposal<S::Output, S::Rejection>>,
    pub(super) pending_change: Option<PendingChange>,
    /// Index of the last membership change that raft's membership already includes. Only later
    /// changes are applied.
    pub(super) membership_index: u64,
    /// No entry after this index changes the membership.
    pub(super) last_change_index: u64,
    /// Leader only: a replica that has persisted this entry has also persisted the fact that the
    /// current membership is committed.
    pub(super) membership_confirm_index: u64,
    /// Readies whose writes are not yet durable, oldest first, at most one per batch.
    pub(super) unsynced: VecDeque<UnsyncedReady>,
    /// A second snapshot is held here until the first is durable and restored, because raft would
    /// otherwise confuse the two.
    pub(super) held_snapshot: Option<Message>,
    /// The leader's request to take over is held here until a committed membership change is
    /// applied, such as the removal of that leader. Raft would drop the request, and the group
    /// would have no leader for an election timeout.
    pub(super) held_timeout_now: Option<Message>,
    /// The newest hard state that raft has emitted. The next two fields are the newest hard state
    /// included in a write and the term of the newest durable one.
    pub(super) hard_state: HardState,
    pub(super) written_hard_state: HardState,
    pub(super) durable_term: u64,
    pub(super) fault: Option<Arc<str>>,
    /// Whether the group is queued for `Worker::run_ready`.
    pub(super) is_dirty: bool,
    /// The tick mode under which the worker currently schedules this group.
    pub(super) tick_mode: TickMode,
    pub(super) quiescence: Quiescence,
    leadership: Option<LeadershipState>,
    seed: u64,
    leadership_changes: u64,
    pub(super) max_waiters: usize,
    pub(super) quiesce_after_ticks: u32,
    pub(super) slow_write: SlowWriteState,
    /// Number of ticks spent waiting for votes.
    vote_wait_ticks: u32,
    /// The batch token and index of this group's latest write.
    pub(super) batch_position: Option<(u64, usize)>,
}

impl<L: GroupLog, S: StateMachine> RaftGroup<L, S> {
    pub(super) fn open(
        config: &GroupConfig,
        incarnation: u64,
        settings: &RaftSettings,
        log: L,
        machine: S,
    ) -> Result<Self, OpenError> {
        if config.peer == 0 {
            return Err(OpenError::InvalidPeerId);
        }
        let log = GuardedLog::open(log, config.applied, config.membership_index)?;
        let node = RawNode::new(
            &settings.raft_config(config.peer, config.applied),
            log,
            &logger::for_group(config.group),
        )?;
        let hard_state = node.raft.hard_state();
        let last_change_index = node.raft.raft_log.last_index();
        Ok(RaftGroup {
            id: config.group,
            incarnation,
            machine,
            waiters: Waiters::new(),
            read_index_waiters: ReadIndexWaiters::new(),
            proposal: None,
            pending_change: None,
            membership_index: config.membership_index,
            last_change_index,
            membership_confirm_index: 0,
            unsynced: VecDeque::new(),
            held_snapshot: None,
            held_timeout_now: None,
            // The log does not report how much of the commit index is durable, so assume none.
            written_hard_state: HardState {
                commit: 0,
                ..hard_state.clone()
            },
            durable_term: hard_state.term,
            hard_state,
            fault: None,
            is_dirty: false,
            tick_mode: TickMode::Disabled,
            quiescence: Quiescence::default(),
            leadership: None,
            seed: config.seed,
            leadership_changes: 0,
            max_waiters: settings.max_waiters,
            quiesce_after_ticks: settings.quiesce_after_ticks,
            slow_write: SlowWriteState::default(),
            vote_wait_ticks: 0,
            batch_position: None,
            node,
        })
    }

    pub(super) fn is_leader(&self) -> bool {
        self.node.raft.state == StateRole::Leader
    }

    pub(super) fn peer(&self) -> PeerId {
        self.node.raft.id
    }

    pub(super) fn is_voter(&self) -> bool {
        self.node.raft.prs().conf().voters().contains(self.peer())
    }

    /// Returns whether this replica's own vote wins an election. This includes a joint membership
    /// with the same sole voter on both sides.
    pub(super) fn is_sole_voter(&self) -> bool {
        let voters = self.node.raft.prs().conf().voters().ids();
        self.is_voter() && voters.iter().all(|voter| voter == self.peer())
    }

    /// Returns whether a snapshot has been received but not yet restored.
    pub(super) fn awaits_snapshot(&self) -> bool {
        self.node.snap().is_some() || self.unsynced.iter().any(|ready| ready.snapshot.is_some())
    }

    /// Returns whether all requested work is complete and durable, with no write in flight.
    pub(super) fn is_idle(&self) -> bool {
        let log = &self.node.raft.raft_log;
        let nothing_pending = self.fault.is_none()
            && self.proposal.is_none()
            && self.pending_change.is_none()
            && self.held_snapshot.is_none()
            && self.unsynced.is_empty();
        nothing_pending
            && !self.node.has_ready()
            && log.persisted == log.last_index()
            && log.applied == log.committed
    }

    /// Returns whether it is safe to campaign. The `raft` crate panics in two cases: when a
    /// snapshot is staged but not restored (its scan for membership changes starts before the first
    /// log index), and when a sole voter wins immediately while it has entries that are not
    /// durable.
    pub(super) fn may_campaign(&self) -> bool {
        let log = &self.node.raft.raft_log;
        let is_durable = self.unsynced.is_empty() && log.persisted == log.last_index();
        !self.awaits_snapshot() && (is_durable || !self.is_sole_voter())
    }

    /// Returns whether this replica leads a group with no other replicas, so that no peer is
    /// waiting for its messages.
    pub(super) fn is_sole_replica_leader(&self) -> bool {
        self.is_leader() && self.node.raft.prs().iter().len() == 1
    }

    /// Returns whether the only pending work is an entry that more commands could be merged into,
    /// while a write completion is already due that will wake the group again.
    pub(super) fn can_batch_more(&self) -> bool {
        self.proposal.is_some() && !self.unsynced.is_empty() && !self.node.has_ready()
    }

    /// Returns how often this group must be ticked. A leader with no other replicas needs no ticks:
    /// it sends no heartbeats, cannot lose its quorum, and faces no elections.
    pub(super) fn required_tick_mode(&self) -> TickMode {
        if self.fault.is_some() || self.is_sole_replica_leader() {
            TickMode::Disabled
        } else if self.quiescence.is_quiesced {
            TickMode::Quiesced
        } else {
            TickMode::Active
        }
    }

    /// Fails if the log has recorded a fault. Must be called after every call into raft, before the
    /// result is used.
    pub(super) fn check_log(&self) -> Result<(), ReplicaFault> {
        match self.node.store().is_healthy() {
            true => Ok(()),
            false => Err(ReplicaFault::new(
                self.node.store().fault().unwrap_or_else(|| "log".into()),
            )),
        }
    }

    pub(super) fn tick(&mut self, transport: &mut impl Transport) -> Result<(), ReplicaFault> {
        self.tick_slow_write(transport);
        if !self.is_leader() && !self.may_campaign() {
            return Ok(());
        }
        if self.awaits_votes() {
            self.vote_wait_ticks += 1;
            if !self.vote_wait_ticks.is_multiple_of(VOTE_WAIT_TICK_DIVISOR) {
                return Ok(());
            }
        }
        self.node.tick();
        self.check_state_change()?;
        self.propose_confirmation()?;
        self.tick_quiescence(transport);
        Ok(())
    }

    /// Makes a sole voter the leader as soon as it has applied all committed entries, without
    /// waiting for an election timeout.
    pub(super) fn campaign_if_sole_voter(&mut self) -> Result<(), ReplicaFault> {
        if !self.is_leader()
            && self.is_sole_voter()
            && self.may_campaign()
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

    /// Returns whether this replica's vote, or the other voters' votes, may still be waiting for a
    /// sync. An election takes two consecutive syncs. Starting a new one would discard those votes,
    /// and with slow disks no leader would ever be elected.
    fn awaits_votes(&self) -> bool {
        let raft = &self.node.raft;
        let has_no_rejection = || raft.prs().tally_votes().1 == 0;
        match raft.state {
            StateRole::Leader => false,
            _ if self.durable_term < raft.term => true,
            state => state == StateRole::Candidate && has_no_rejection(),
        }
    }

    pub(super) fn campaign(&mut self) -> Result<(), ReplicaFault> {
        if self.may_campaign() && self.is_voter() && !self.awaits_votes() {
            // `campaign` can only fail with proposal errors, which do not apply here.
            let _ = self.node.campaign();
        }
        self.check_state_change()
    }

    pub(super) fn may_propose<R>(&self) -> Result<(), RaftError<R>> {
        if !self.is_leader() {
            let leader = self.node.raft.leader_id;
            return Err(RaftError::NotLeader { leader });
        }
        match self.node.raft.lead_transferee {
            Some(to) => Err(RaftError::Transferring { to }),
            None => Ok(()),
        }
    }

    /// Proposes an entry and returns its index, or `None` if raft dropped it. Must only be called
    /// on the leader, because raft would otherwise forward the proposal.
    pub(super) fn propose(&mut self, entry: Entry) -> Result<Option<u64>, ReplicaFault> {
        self.wake();
        // Step a message directly, because `RawNode::propose` takes vectors and would need a copy.
        let mut message = Message::default();
        message.set_msg_type(MessageType::MsgPropose);
        message.from = self.peer();
        message.set_entries(vec![entry].into());
        match self.node.step(message) {
            Ok(()) => {
                self.check_log()?;
                Ok(Some(self.node.raft.raft_log.last_index()))
            }
            Err(raft::Error::ProposalDropped) => Ok(None),
            Err(error) => Err(ReplicaFault::new(format!(
                "cannot propose an entry: {error}"
            ))),
        }
    }

    pub(super) fn transfer_leader(&mut self, to: PeerId) -> Result<(), ReplicaFault> {
        self.node.transfer_leader(to);
        self.check_state_change()
    }

    pub(super) fn report_unreachable(&mut self, peer: PeerId) -> Result<(), ReplicaFault> {
        self.node.report_unreachable(peer);
        self.check_state_change()
    }

    pub(super) fn report_snapshot(
        &mut self,
        peer: PeerId,
        status: SnapshotStatus,
    ) -> Result<(), ReplicaFault> {
        self.node.report_snapshot(peer, status);
        self.check_state_change()
    }

    /// Checks for log faults and handles leadership changes. Must be called after every call into
    /// raft, before anything else is done with the group.
    pub(super) fn check_state_change(&mut self) -> Result<(), ReplicaFault> {
        self.check_log()?;
        let raft = &mut self.node.raft;
        let leadership = LeadershipState {
            state: raft.state,
            term: raft.term,
            leader: raft.leader_id,
        };
        if self.leadership == Some(leadership) {
            return Ok(());
        }
        let before = self.leadership.replace(leadership);
        self.leadership_changes += 1;
        self.quiescence = Quiescence::default();
        // Raft draws its election timeout from the thread's random generator. Override it with a
        // seeded value so that simulations are repeatable.
        let span = raft.election_timeout() as u64;
        let draw =
            mix(self.seed ^ mix(self.id.0 ^ mix(raft.id ^ mix(self.leadership_changes)))) % span;
        raft.set_randomized_election_timeout(raft.election_timeout() + draw as usize);

        let LeadershipState {
            state,
            term,
            leader,
        } = leadership;
        let is_leader = state == StateRole::Leader;
        let is_unchanged = |before: LeadershipState| {
            (
                before.state == StateRole::Leader,
                before.term,
                before.leader,
            ) == (is_leader, term, leader)
        };
        if before.is_some_and(is_unchanged) {
            // The role only changed between follower and candidate.
            return Ok(());
        }
        // Waiters also fail if this replica is the leader again in a later term, because entries
        // proposed in the earlier term may have been overwritten.
        self.waiters.fail(|| RaftError::NotLeader { leader });
        self.read_index_waiters
            .fail(|| RaftError::NotLeader { leader });
        if let Some(change) = self.pending_change.take() {
            change.reply.send(Err(RaftError::NotLeader { leader }));
        }
        if !is_leader {
            self.machine.become_follower(term, leader);
            return Ok(());
        }
        let log = &self.node.raft.raft_log;
        // This is the empty entry that the new leader has just appended.
        self.membership_confirm_index = log.last_index();
        let unapplied = log
            .entries(log.applied + 1, None, GetEntriesContext::empty(false))
            .map_err(|error| {
                ReplicaFault::new(format!("cannot read unapplied entries: {error}"))
            })?;
        self.check_log()?;
        self.machine.become_leader(term, &unapplied);
        Ok(())
    }

    pub(super) fn complete_waiters(&mut self) {
        let raft = &self.node.raft;
        self.waiters.on_persisted(raft.raft_log.persisted);
        if !self.waiters.any_up_to(raft.raft_log.applied) {
            return;
        }
        let matched = || {
            let voters = raft.prs().conf().voters();
            let mut matched: Vec<u64> = raft
                .prs()
                .iter()
                .filter(|(peer, _)| voters.contains(**peer))
                .map(|(_, progress)| progress.matched)
                .collect();
            matched.sort_unstable_by(|a, b| b.cmp(a));
            matched
        };
        self.waiters.on_committed(raft.raft_log.applied, matched);
    }

    /// Takes the replica offline: all waiters fail, and it sends no more messages.
    pub(super) fn go_offline(&mut self, fault: ReplicaFault) {
        if self.fault.is_some() {
            return;
        }
        tracing::error!(group = %self.id, fault = %fault.0, "taking replica offline");
        self.waiters.fail(|| RaftError::Faulty(fault.0.clone()));
        self.read_index_waiters
            .fail(|| RaftError::Faulty(fault.0.clone()));
        if let Some(proposal) = self.proposal.take() {
            proposal.fail(|| RaftError::Faulty(fault.0.clone()));
        }
        if let Some(change) = self.pending_change.take() {
            change.reply.send(Err(RaftError::Faulty(fault.0.clone())));
        }
        self.unsynced.clear();
        self.held_snapshot = None;
        self.fault = Some(fault.0);
        self.machine.become_follower(self.node.raft.term, 0);
    }

    pub(super) fn status(&self) -> RaftStatus {
        let raft = &self.node.raft;
        let role = match (&self.fault, raft.state) {
            (Some(fault), _) => RaftRole::Offline(fault.clone()),
            (None, StateRole::Leader) => RaftRole::Leader,
            (None, StateRole::Follower) => RaftRole::Follower,
            (None, StateRole::Candidate | StateRole::PreCandidate) => RaftRole::Candidate,
        };
        let mut progress: Vec<PeerProgress> = Vec::new();
        let is_leader = role == RaftRole::Leader;
        if is_leader {
            let voters = raft.prs().conf().voters();
            progress.extend(raft.prs().iter().map(|(peer, progress)| PeerProgress {
                peer: *peer,
                is_voter: voters.contains(*peer),
                matched: progress.matched,
                is_active: progress.recent_active || *peer == raft.id,
                awaits_snapshot: progress.state == ProgressState::Snapshot,
            }));
            progress.sort_unstable_by_key(|progress| progress.peer);
        }
        RaftStatus {
            peer: raft.id,
            leader: match role {
                RaftRole::Offline(_) => 0,
                _ => raft.leader_id,
            },
            role,
            term: raft.term,
            commit: raft.raft_log.committed,
            applied: raft.raft_log.applied,
            persisted: raft.raft_log.persisted,
            last_index: raft.raft_log.last_index(),
            membership: raft.prs().conf().to_conf_state(),
            is_membership_durable: is_leader
                && !raft.has_pending_conf()
                && raft.raft_log.applied >= self.membership_confirm_index,
            progress,
        }
    }

    pub(super) fn into_parts(self) -> (L, S) {
        (self.node.raft.r.raft_log.store.log, self.machine)
    }
}

/// The splitmix64 finalizer, which spreads small input differences over all bits.
fn mix(value: u64) -> u64 {
    let value = value.wrapping_add(0x9e37_79b9_7f4a_7c15);
    let value = (value ^ (value >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let value = (value ^ (value >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    value ^ (value >> 31)
}
