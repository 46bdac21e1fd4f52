//! The deterministic core of the raft runtime: drives many groups on one thread and never blocks.
//!
//! Events arrive as method calls ([`Worker::command`], [`Worker::message`], [`Worker::tick`],
//! [`Worker::persisted`]). After a series of events, [`Worker::run_ready`] processes each group's
//! `Ready`, in which the `raft` crate lists what to send, write and apply. It submits the writes of
//! all groups to the log as one batch.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

use raft::SnapshotStatus;
use raft::eraftpb::{ConfChangeV2, ConfState, Message};

use super::batch::LogBatch;
use super::election::LeaderChange;
use super::election_queue::{ElectionQueue, Priority};
use super::fault::ReplicaFault;
use super::group::RaftGroup;
use super::guard::OpenError;
use super::liveness::UNAVAILABLE;
use super::membership::MembershipChangeError;
use super::node::Node;
use super::quiescence;
use super::reply::{RaftError, Reply};
use super::settings::RaftSettings;
use super::slots::GroupSlots;
use super::stats::{Summary, WorkerStats};
use super::status::RaftStatus;
use super::tick_schedule::{TickMode, TickSchedule};
use super::wake_ups::WakeUpSchedule;
use millrace_common::ports::{
    Ack, GroupLog, Index, LogStore, PeerId, RaftGroupId, StateMachine, Term, Transport,
};

/// Maximum number of passes that `run_ready` makes over the groups before it returns to accept new
/// events. `RaftSettings::max_apply_bytes` bounds what a group applies in one pass.
const MAX_PASSES: usize = 32;

/// Maximum number of groups that one `run_ready` checks after a broker's liveness has changed.
const MAX_RECHECKS_PER_RUN: usize = 1024;

/// With this many groups active at once, the worker's CPU is the bottleneck, and an entry costs
/// about the same regardless of its size. A group's commands then accumulate in its next entry
/// while the previous one is being written.
const BUSY_GROUPS_THRESHOLD: usize = 128;

/// The open batch is submitted early at this size if the log is idle, and at `BUSY_SUBMIT_BYTES` if
/// another batch is in flight.
const IDLE_SUBMIT_BYTES: usize = 512 << 10;
const BUSY_SUBMIT_BYTES: usize = 1 << 20;

/// The in-flight batches count as small if their total writes and bytes are below both limits.
const SMALL_BATCH_WRITES: usize = 16;
const SMALL_BATCH_BYTES: usize = 256 << 10;

/// Parameters for opening a replica. The membership is read from its log.
#[derive(Clone, Debug)]
pub struct GroupConfig {
    pub group: RaftGroupId,
    /// This replica's peer ID.
    pub peer: PeerId,
    /// The index of the last entry reflected in the state machine. Later entries are applied again.
    pub applied: Index,
    /// The index last passed to `set_conf_state`, or the index of the snapshot that the log starts
    /// after.
    pub membership_index: Index,
    /// Seed for the election timeouts. Replicas of a group may use the same seed.
    pub seed: u64,
}

/// The outcome of delivering a raft message.
#[derive(Debug, PartialEq)]
pub enum Delivery {
    Accepted,
    /// The message is invalid or addressed to another replica, the replica is offline, or the
    /// worker is overloaded.
    Dropped,
    /// This worker does not host the group. The caller may deliver the message again after creating
    /// it.
    UnknownGroup(Message),
}

/// A batch that was submitted to the log and has not completed yet.
struct InFlightBatch {
    token: u64,
    bytes: usize,
    members: Vec<BatchMember>,
}

/// A group with a write in a batch. The incarnation tells it from a later group in the same slot.
struct BatchMember {
    slot: usize,
    incarnation: u64,
}

/// A replica with the worker's scheduling state for it.
struct ScheduledGroup<L: GroupLog, S: StateMachine> {
    replica: RaftGroup<L, S>,
    /// Distinguishes the groups that this worker has held under the same ID, so that a late write
    /// completion does not reach a newer one.
    incarnation: u64,
    /// Whether the group is queued for `Worker::run_ready`.
    is_dirty: bool,
}

/// Owns a set of raft groups that share one log store and one transport.
///
/// # Example
///
/// This worker leads groups A and B, which have three voters each. Both receive a command whose
/// caller waits for the commit. A group is *dirty* while it has work for [`Worker::run_ready`], and
/// a *token* is the sequence number of a batch of writes.
///
/// ```text
/// Call                          | Effect
/// ------------------------------|--------------------------------------------------------------
/// command(A, ..)                | A's state machine prepares an entry. A is dirty.
/// command(B, ..)                | B's state machine prepares an entry. B is dirty.
/// run_ready()                   | Sends both entries to their followers, and submits them to
///                               | the log store as one batch, with token 7.
/// persisted(7, Ok(()))          | Each entry is durable on one voter of three.
/// message(A, MsgAppendResponse) | A's entry is durable on two voters, so it is committed.
/// run_ready()                   | Applies A's entry and replies to its caller. B's still waits.
/// ```
///
/// None of these calls waits for the disk or the network. Their results arrive as later calls, so a
/// test can deliver them in any order that a real cluster could.
pub struct Worker<L: LogStore, S: StateMachine, T: Transport> {
    settings: RaftSettings,
    store: L,
    transport: T,
    groups: GroupSlots<ScheduledGroup<L::Log, S>>,
    incarnations: u64,
    ticks: TickSchedule,
    wake_ups: WakeUpSchedule,
    elections: ElectionQueue,
    /// The slot that was checked last after a change in liveness, and the number still to check.
    recheck_cursor: usize,
    rechecks_left: usize,
    /// The groups to include in the next [`Worker::awake_leader_statuses`], even if they have
    /// quiesced again by then.
    notified: BTreeSet<RaftGroupId>,
    summary: Summary,
    /// Slots of the groups that may have work to do, without duplicates.
    dirty: Vec<usize>,
    /// Dirty groups whose work is deferred until the log completes a batch.
    deferred: Vec<usize>,
    open_batch: LogBatch,
    in_flight: VecDeque<InFlightBatch>,
    unsynced_bytes: usize,
    offline: Option<Arc<str>>,
    on_fault: Box<dyn FnMut(RaftGroupId, &ReplicaFault)>,
}

impl<L: LogStore, S: StateMachine, T: Transport> Worker<L, S, T> {
    pub fn new(settings: RaftSettings, store: L, transport: T) -> Self {
        Worker {
            elections: ElectionQueue::new(settings.max_elections),
            settings,
            store,
            transport,
            groups: GroupSlots::new(),
            incarnations: 0,
            ticks: TickSchedule::default(),
            wake_ups: WakeUpSchedule::default(),
            recheck_cursor: 0,
            rechecks_left: 0,
            notified: BTreeSet::new(),
            summary: Summary::default(),
            dirty: Vec::new(),
            deferred: Vec::new(),
            open_batch: LogBatch::new(1),
            in_flight: VecDeque::new(),
            unsynced_bytes: 0,
            offline: None,
            on_fault: Box::new(|_, _| ()),
        }
    }

    /// Sets a callback that receives each replica that goes offline, with the reason. It runs
    /// before the replica's waiters are failed.
    pub fn on_fault(mut self, callback: impl FnMut(RaftGroupId, &ReplicaFault) + 'static) -> Self {
        self.on_fault = Box::new(callback);
        self
    }

    /// Opens a replica. A sole voter becomes the leader as soon as it has applied all committed
    /// entries.
    pub fn add(&mut self, config: &GroupConfig, log: L::Log, machine: S) -> Result<(), OpenError> {
        if let Some(fault) = &self.offline {
            return Err(OpenError::Offline(fault.clone()));
        }
        if self.groups.slot(config.group).is_some() {
            return Err(OpenError::Exists(config.group));
        }

        self.incarnations += 1;
        let node = Node::open(config, &self.settings, log)?;
        let group = ScheduledGroup {
            replica: RaftGroup::new(node, machine, config, &self.settings),
            incarnation: self.incarnations,
            is_dirty: false,
        };
        let slot = self.groups.insert(config.group, group);
        if self.rechecks_left > 0 {
            // The cursor may now have one more slot to pass before it wraps around.
            self.rechecks_left += 1;
        }
        self.with_slot(slot, |group, _| {
            group.check_state_change()?;
            group.campaign_if_sole_voter()
        });
        Ok(())
    }

    /// Closes a replica and returns its log and state machine. Its waiters fail with
    /// [`RaftError::Stopped`].
    pub fn remove(&mut self, group: RaftGroupId) -> Option<(L::Log, S)> {
        let (slot, group) = self.groups.remove(group)?;
        self.ticks.set_mode(slot, TickMode::Disabled);
        self.elections.remove(slot);
        self.notified.remove(&group.replica.node.group());
        Some(
            group
                .replica
                .close(&mut self.open_batch, &mut self.transport),
        )
    }

    /// Like `remove`, but only if the replica is idle: its whole log is durable, all committed
    /// entries are applied, and no work is pending. Returns `None` for a busy or offline replica.
    pub fn remove_idle(&mut self, group: RaftGroupId) -> Option<(L::Log, S, RaftStatus)> {
        let found = &self.groups.get(group)?.replica;
        let status = found.is_idle().then(|| found.status())?;
        let (log, machine) = self.remove(group)?;
        Some((log, machine, status))
    }

    pub fn contains(&self, group: RaftGroupId) -> bool {
        self.groups.slot(group).is_some()
    }

    pub fn groups(&self) -> impl Iterator<Item = RaftGroupId> + '_ {
        self.groups.iter().map(|group| group.replica.node.group())
    }

    pub fn machine(&self, group: RaftGroupId) -> Option<&S> {
        Some(&self.groups.get(group)?.replica.machine)
    }

    /// Returns the state machine for local maintenance that is not replicated through the log.
    pub fn machine_mut(&mut self, group: RaftGroupId) -> Option<&mut S> {
        Some(&mut self.groups.get_mut(group)?.replica.machine)
    }

    pub fn status(&self, group: RaftGroupId) -> Option<RaftStatus> {
        Some(self.groups.get(group)?.replica.status())
    }

    #[cfg(test)]
    pub(super) fn node(&self, group: RaftGroupId) -> Option<&Node<L::Log>> {
        Some(&self.groups.get(group)?.replica.node)
    }

    #[cfg(test)]
    pub(super) fn settings_mut(&mut self) -> &mut RaftSettings {
        &mut self.settings
    }

    pub fn transport(&mut self) -> &mut T {
        &mut self.transport
    }

    /// Returns the number of quiesced groups.
    #[cfg(test)]
    pub(super) fn quiesced(&self) -> usize {
        self.groups
            .iter()
            .filter(|group| group.replica.fault().is_none())
            .filter(|group| group.replica.node.quiescence.is_quiesced())
            .count()
    }

    pub fn stats(&self) -> WorkerStats {
        WorkerStats {
            awake_groups: self.ticks.awake_count(),
            waiting_elections: self.elections.waiting_count(),
            ..self.summary.stats
        }
    }

    /// Returns the reason if the whole worker is offline.
    pub fn fault(&self) -> Option<&Arc<str>> {
        self.offline.as_ref()
    }

    pub fn command(
        &mut self,
        group: RaftGroupId,
        command: S::Command,
        ack: Ack,
        reply: Reply<S::Output, S::Rejection>,
    ) {
        let is_full = self.is_full() && !S::bypasses_backpressure(&command);
        let slot = match self.online_slot(group) {
            Ok(slot) => slot,
            Err(failure) => return reply.send(Err(failure)),
        };
        if let Some(group) = self.groups.at_mut(slot) {
            if is_full {
                return reply.send(Err(RaftError::Overloaded));
            }
            let result = group.replica.command(command, ack, reply);
            self.after_event(slot, result);
        }
    }

    /// Returns whether the unsynced bytes have reached their limit.
    fn is_full(&self) -> bool {
        self.unsynced_bytes + self.open_batch.bytes >= self.settings.max_unsynced_bytes
    }

    pub fn message(&mut self, group: RaftGroupId, message: Message) -> Delivery {
        let Some(slot) = self.groups.slot(group) else {
            return Delivery::UnknownGroup(message);
        };
        if let Some(group) = self.groups.at_mut(slot)
            && group.replica.fault().is_some()
        {
            group
                .replica
                .message_while_offline(&message, &mut self.transport);
            self.after_event(slot, Ok(()));
            return Delivery::Dropped;
        }

        // Drop it as the network might. The leader will resend the entries.
        if !message.entries.is_empty() && self.is_full() {
            return Delivery::Dropped;
        }
        if message.get_msg_type() == UNAVAILABLE {
            self.notified.insert(group);
        }

        let mut delivery = Delivery::Dropped;
        self.with_slot(slot, |group, transport| {
            if group.message(message, transport)? {
                delivery = Delivery::Accepted;
            }
            Ok(())
        });
        delivery
    }

    /// Ticks the groups that are awake, or some of them if there are too many.
    pub fn tick(&mut self) {
        for (slot, elapsed) in self.ticks.advance(self.settings.max_groups_per_tick) {
            let Some(group) = self.groups.at_mut(slot) else {
                continue;
            };
            let result = group.replica.tick(elapsed, &mut self.transport);
            if let Ok(true) = result {
                self.summary.count_step_down(group.replica.node.group());
            }
            self.after_event(slot, result.map(|_| ()));
        }

        let slot_count = self.groups.slot_count();
        for slot in self.wake_ups.advance(slot_count, &self.settings) {
            self.with_slot(slot, |group, _| {
                group.periodic_wake_up();
                Ok(())
            });
        }

        for slot in self.elections.expire(self.ticks.now()) {
            self.after_event(slot, Ok(()));
        }
        self.start_elections();

        self.summary.stats = self.stats();
        self.summary.log_if_due(self.ticks.now());
    }

    /// Wakes the given groups. Unknown groups are skipped.
    pub fn wake(&mut self, groups: impl IntoIterator<Item = RaftGroupId>) {
        for group in groups {
            self.with_id(group, |_, _| Ok(()));
        }
    }

    /// Reports that a broker came up, went down, or has a worker that hangs. The following calls of
    /// `run_ready` check every quiesced group, and wake those that have something to do.
    pub fn liveness_changed(&mut self) {
        self.rechecks_left = self.groups.slot_count();
    }

    /// Returns the status of the groups that this worker leads, if they are awake, are listed in
    /// `quiesced`, or have received an unavailability notice since the previous call.
    pub fn awake_leader_statuses(
        &mut self,
        quiesced: &[RaftGroupId],
    ) -> Vec<(RaftGroupId, RaftStatus)> {
        let mut others = std::mem::take(&mut self.notified);
        others.extend(quiesced);
        let others = others
            .iter()
            .filter_map(|group| self.groups.slot(*group))
            .filter(|slot| !self.ticks.is_awake(*slot));
        let statuses = self.ticks.awake().chain(others).filter_map(|slot| {
            let replica = &self.groups.at(slot)?.replica;
            let node = &replica.node;
            node.is_leader().then(|| (node.group(), replica.status()))
        });
        statuses.collect()
    }

    /// Returns the status of a group that this worker leads. A quiesced group returns `None` unless
    /// `include_quiesced` is set, since apart from broker liveness nothing has changed in it.
    pub fn leader_status(&self, group: RaftGroupId, include_quiesced: bool) -> Option<RaftStatus> {
        let group = &self.groups.get(group)?.replica;
        (group.node.is_leader() && (include_quiesced || !group.node.quiescence.is_quiesced()))
            .then(|| group.status())
    }

    /// Proposes a membership change, and replies with the new membership once it is in effect. Only
    /// one change may be in progress.
    pub fn change_membership(
        &mut self,
        group: RaftGroupId,
        change: &ConfChangeV2,
        reply: Reply<ConfState, MembershipChangeError>,
    ) {
        match self.online_slot(group) {
            Err(failure) => reply.send(Err(failure)),
            Ok(slot) => self.with_slot(slot, |group, _| group.change_membership(change, reply)),
        }
    }

    /// Replies once a majority has confirmed, after this call, that this replica is still the
    /// leader.
    pub fn confirm_leadership(&mut self, group: RaftGroupId, reply: Reply<(), S::Rejection>) {
        match self.online_slot(group) {
            Err(failure) => reply.send(Err(failure)),
            Ok(slot) => self.with_slot(slot, |group, _| group.confirm_leadership(reply)),
        }
    }

    /// Lowers the `voters` of [`Ack::Committed`] for the commands that are already waiting. They
    /// still wait for their commit, and later commands are not affected.
    pub fn lower_required_voters(&mut self, group: RaftGroupId, voters: usize) {
        self.with_id(group, |group, _| {
            group.lower_required_voters(voters);
            Ok(())
        });
    }

    /// Starts a leadership transfer to `to`, once the election queue has room. Commands are then
    /// rejected until it completes or an election timeout passes; `status` shows the outcome.
    /// Ignored unless this replica is the leader and `to` is another voter.
    pub fn transfer_leader(&mut self, group: RaftGroupId, to: PeerId) {
        self.with_id_without_waking(group, |group, _| {
            // A follower would forward the request to its leader.
            if group.node.is_leader() {
                group.election.requested = Some(LeaderChange::TransferTo(to));
            }
            Ok(())
        });
        self.start_elections();
    }

    /// Drops the leadership transfers that are still waiting in the election queue.
    pub fn cancel_waiting_transfers(&mut self) {
        for slot in self.elections.waiting_slots() {
            self.with_slot(slot, |group, _| {
                if group.node.is_leader() {
                    group.election.requested = None;
                }
                Ok(())
            });
        }
    }

    /// Starts an election once the election queue has room, without waiting for the timeout.
    /// Ignored if the replica follows a leader on a responsive broker, because that leader may have
    /// been elected while this request was waiting for the worker.
    pub fn campaign(&mut self, group: RaftGroupId) {
        self.with_id_without_waking(group, |group, transport| {
            if !transport.is_responsive(group.node.group(), group.node.leader()) {
                group.request_campaign();
            }
            Ok(())
        });
        self.start_elections();
    }

    /// Moves a group forward in the election queue and the tick schedule. [`Priority::Requested`]
    /// only applies while the group has no leader.
    pub fn prioritize(&mut self, group: RaftGroupId, priority: Priority) {
        self.with_id_without_waking(group, |group, _| {
            if priority != Priority::Requested || group.node.leader() == PeerId::NONE {
                group.election.priority = priority.min(group.election.priority);
            }
            Ok(())
        });
    }

    /// Reports that the broker hosting `leader` is down. A follower of that leader forgets it and
    /// can vote for others immediately, but does not campaign before its own timeout.
    pub fn leader_lost(&mut self, group: RaftGroupId, leader: PeerId) {
        self.with_id(group, |group, _| group.leader_lost(leader));
    }

    /// Reports that no replica leads in `term` or an earlier term any longer. A replica that still
    /// follows such a leader forgets it, and the leader itself steps down.
    pub fn leadership_ended(&mut self, group: RaftGroupId, term: Term) {
        self.with_id_without_waking(group, |group, _| group.leadership_ended(term));
    }

    /// Reports that the connection to the broker hosting `peer` was broken, however briefly. The
    /// peer may have voted for another replica meanwhile, so a leader waits for its response.
    pub fn peer_reconnected(&mut self, group: RaftGroupId, peer: PeerId) {
        self.with_id_without_waking(group, |group, _| {
            quiescence::wake_until_confirmed(&mut group.node, &[peer]);
            Ok(())
        });
    }

    /// Takes a replica offline, for example because a reader found its data corrupt.
    pub fn take_offline(&mut self, group: RaftGroupId, reason: &str) {
        self.with_id(group, |_, _| Err(ReplicaFault::data(reason)));
    }

    pub fn report_unreachable(&mut self, group: RaftGroupId, peer: PeerId) {
        self.with_id(group, |group, _| {
            group.node.report_unreachable(peer.0);
            group.check_state_change()
        });
    }

    /// Reports whether a snapshot was delivered to `peer`. Raft sends nothing else to `peer` until
    /// then.
    pub fn report_snapshot(&mut self, group: RaftGroupId, peer: PeerId, status: SnapshotStatus) {
        self.with_id(group, |group, _| {
            group.node.report_snapshot(peer.0, status);
            group.check_state_change()
        });
    }

    /// Reports that batch `token` is durable or has failed. Completions must arrive in submission
    /// order.
    ///
    /// A failure takes the whole worker offline, because it is unknown how much of this batch and
    /// later ones reached the disk.
    pub fn persisted<E: std::fmt::Display>(&mut self, token: u64, result: Result<(), E>) {
        if self.offline.is_some() {
            return;
        }
        if let Err(error) = result {
            return self.go_offline(&format!("log write failed: {error}"));
        }

        self.dirty.append(&mut self.deferred);
        match self.in_flight.pop_front() {
            Some(batch) if batch.token == token => {
                self.unsynced_bytes -= batch.bytes;
                for BatchMember { slot, incarnation } in batch.members {
                    let current = self.groups.at(slot).map(|group| group.incarnation);
                    self.with_slot(slot, |group, transport| {
                        if current == Some(incarnation) {
                            group.persisted(token, transport)?;
                        }
                        Ok(())
                    });
                }
            }
            _ => self.go_offline(&format!("batch {token} completed out of order")),
        }
    }

    /// Processes the readies of all dirty groups. Returns true if work remains, in which case the
    /// caller should deliver pending events and call again.
    pub fn run_ready(&mut self) -> bool {
        self.recheck_some_groups();

        for _ in 0..MAX_PASSES {
            self.start_elections();
            if self.dirty.is_empty() {
                break;
            }
            let dirty = std::mem::take(&mut self.dirty);
            let is_worker_busy = dirty.len() >= BUSY_GROUPS_THRESHOLD;
            for group in dirty {
                self.advance(group, is_worker_busy);
                let should_submit = if self.in_flight.is_empty() {
                    self.open_batch.bytes >= IDLE_SUBMIT_BYTES
                } else {
                    self.open_batch.bytes >= BUSY_SUBMIT_BYTES
                };
                if should_submit {
                    self.submit();
                }
            }
        }

        self.submit();
        self.transport.flush();
        !self.dirty.is_empty() || self.rechecks_left > 0
    }

    fn recheck_some_groups(&mut self) {
        for _ in 0..self.rechecks_left.min(MAX_RECHECKS_PER_RUN) {
            self.rechecks_left -= 1;
            self.recheck_cursor = (self.recheck_cursor + 1) % self.groups.slot_count();
            self.with_slot(self.recheck_cursor, |group, transport| {
                group.recheck_quiescence(transport);
                Ok(())
            });
        }
    }

    /// Starts waiting elections and leader transfers until the limit is reached.
    fn start_elections(&mut self) {
        while let Some(slot) = self.elections.start_next(self.ticks.now()) {
            self.summary.stats.started_elections += 1;
            self.with_slot(slot, |group, _| group.start_leader_change());
        }
    }

    /// Returns whether the maximum number of batches is in flight, so that new writes have to wait.
    pub fn is_log_busy(&self) -> bool {
        let batches = self.in_flight.len();
        let settings = &self.settings;
        let can_submit_more =
            || batches < settings.max_small_batches_in_flight && self.in_flight_is_small();
        batches >= settings.max_batches_in_flight.max(1) && !can_submit_more()
    }

    fn in_flight_is_small(&self) -> bool {
        let writes = self.in_flight.iter().map(|batch| batch.members.len());
        self.unsynced_bytes < SMALL_BATCH_BYTES && writes.sum::<usize>() < SMALL_BATCH_WRITES
    }

    fn advance(&mut self, slot: usize, is_worker_busy: bool) {
        let is_log_busy = self.is_log_busy();
        let Some(group) = self.groups.at_mut(slot) else {
            return;
        };

        // A sole replica's write would have to wait for the log anyway. Deferring it lets later
        // entries join the same write.
        let should_defer = is_log_busy || (is_worker_busy && group.replica.can_batch_more());
        if should_defer && group.replica.node.is_sole_replica_leader() {
            self.deferred.push(slot);
            return;
        }

        group.is_dirty = false;
        if group.replica.fault().is_some() {
            return;
        }
        let result = group
            .replica
            .advance(&mut self.transport, &mut self.open_batch);
        self.after_event(slot, result);
    }

    /// Submits the open batch unless the log is busy, in which case it keeps growing (group
    /// commit).
    fn submit(&mut self) {
        if self.open_batch.is_empty() || self.is_log_busy() || self.offline.is_some() {
            return;
        }
        let token = self.open_batch.token;
        let batch = std::mem::replace(&mut self.open_batch, LogBatch::new(token + 1));
        let bytes = batch.bytes;
        let writes = batch.into_writes();
        let members = writes
            .iter()
            .filter_map(|(group, _)| {
                let slot = self.groups.slot(*group)?;
                Some(BatchMember {
                    slot,
                    incarnation: self.groups.at(slot)?.incarnation,
                })
            })
            .collect();

        self.unsynced_bytes += bytes;
        self.in_flight.push_back(InFlightBatch {
            token,
            bytes,
            members,
        });
        self.store.submit(token, writes);
    }

    /// Returns the slot of a group that exists and is online.
    fn online_slot<R>(&self, group: RaftGroupId) -> Result<usize, RaftError<R>> {
        let slot = self.groups.slot(group);
        match slot.and_then(|slot| Some((slot, self.groups.at(slot)?))) {
            None => Err(RaftError::UnknownGroup),
            Some((slot, group)) => match group.replica.fault() {
                Some(fault) => Err(RaftError::Faulty(fault.clone())),
                None => Ok(slot),
            },
        }
    }

    fn with_id(
        &mut self,
        id: RaftGroupId,
        event: impl FnOnce(&mut RaftGroup<L::Log, S>, &mut T) -> Result<(), ReplicaFault>,
    ) {
        self.with_id_without_waking(id, |group, transport| {
            group.node.quiescence.wake();
            event(group, transport)
        });
    }

    /// Runs an event that only concerns the election queue. A group wakes when its turn comes.
    fn with_id_without_waking(
        &mut self,
        id: RaftGroupId,
        event: impl FnOnce(&mut RaftGroup<L::Log, S>, &mut T) -> Result<(), ReplicaFault>,
    ) {
        if let Some(slot) = self.groups.slot(id) {
            self.with_slot(slot, event);
        }
    }

    /// Runs an event other than a command on a group, if the group exists and is online.
    fn with_slot(
        &mut self,
        slot: usize,
        event: impl FnOnce(&mut RaftGroup<L::Log, S>, &mut T) -> Result<(), ReplicaFault>,
    ) {
        let Some(group) = self.groups.at_mut(slot) else {
            return;
        };
        if group.replica.fault().is_some() {
            return;
        }
        let result = group
            .replica
            .propose_prepared()
            .and_then(|()| event(&mut group.replica, &mut self.transport));
        self.after_event(slot, result);
    }

    /// Updates a group's scheduling after an event: takes it offline on a fault, marks it dirty if
    /// it has work, and adjusts its tick mode and its place in the election queue.
    fn after_event(&mut self, slot: usize, result: Result<(), ReplicaFault>) {
        let Some(group) = self.groups.at_mut(slot) else {
            return;
        };
        let result = match group.replica.fault() {
            None => result.and_then(|()| group.replica.check_invariants()),
            Some(_) => result,
        };
        if let Err(fault) = result {
            let id = group.replica.node.group();
            tracing::error!(group = %id, %fault, "taking replica offline");
            (self.on_fault)(id, &fault);
            group.replica.go_offline(&fault, &mut self.transport);
        } else if !group.is_dirty && group.replica.fault().is_none() && group.replica.can_advance()
        {
            group.is_dirty = true;
            self.dirty.push(slot);
        }

        let tick_mode = group.replica.required_tick_mode();
        if group.replica.node.quiescence.is_quiesced() && self.ticks.is_awake(slot) {
            group.replica.shrink();
        }
        self.ticks.set_mode(slot, tick_mode);
        update_election_queue(&mut self.elections, slot, &group.replica, &self.transport);
    }

    fn go_offline(&mut self, reason: &str) {
        let fault = ReplicaFault::data(reason);
        tracing::error!(
            fault = reason,
            groups = self.groups.len(),
            "taking raft worker offline"
        );
        self.offline = Some(reason.into());
        self.dirty.clear();
        self.deferred.clear();
        self.in_flight.clear();

        for slot in 0..self.groups.slot_count() {
            if let Some(group) = self.groups.at_mut(slot)
                && group.replica.fault().is_none()
            {
                (self.on_fault)(group.replica.node.group(), &fault);
                group.replica.go_offline(&fault, &mut self.transport);
                self.after_event(slot, Ok(()));
            }
        }
        self.transport.flush();
    }
}

/// Queues the change of leader that a replica has requested, or frees its place in the queue.
fn update_election_queue<L: GroupLog, S: StateMachine>(
    queue: &mut ElectionQueue,
    slot: usize,
    replica: &RaftGroup<L, S>,
    transport: &impl Transport,
) {
    let is_running = queue.is_running(slot) && replica.is_changing_leader();
    let node = &replica.node;
    let priority = replica.election.priority;
    if replica.election.requested.is_none() {
        if !is_running {
            queue.remove(slot);
        }
        return;
    }
    // While other groups are waiting, a running election is not restarted.
    if (is_running && queue.waiting_count() > 0) || queue.is_waiting(slot, priority) {
        return;
    }
    if node.is_leader() || node.has_majority(|peer, _| transport.is_up(node.group(), peer)) {
        queue.push(slot, priority);
    } else {
        queue.push(slot, Priority::NoMajority);
    }
}
