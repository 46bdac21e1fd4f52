//! Quiescence: idle raft groups tick at a fraction of the normal rate.
//!
//! When its followers have the whole log and know that it is committed, a leader quiesces and
//! announces that with a marked heartbeat. A follower that receives one quiesces too. A quiesced
//! group gets one tick in [`QUIESCED_TICK_DIVISOR`], so timeouts still resolve any failure, only
//! later. Any activity wakes the group: a command, a leadership change, or a message other than the
//! idle heartbeat exchange. Failure detection is done per broker instead: the caller invokes
//! [`super::worker::Worker::wake`] when a broker comes up or goes down, and `leader_lost`.
//!
//! **Invariant:** a leader quiesces only if it can reach a majority, and a follower only if it
//! knows the leader's commit index.

use raft::StateRole;
use raft::eraftpb::{Message, MessageType};

use super::group::{RaftGroup, TickMode};
use millrace_common::ports::{GroupLog, StateMachine, Transport};

/// A quiesced group gets one tick in this many.
pub(super) const QUIESCED_TICK_DIVISOR: usize = 32;

/// Marks a heartbeat as a request to quiesce. It uses the context field, which otherwise carries
/// read index requests; none is pending while a group is quiesced. A peer that does not know the
/// marker just echoes it in its response.
const QUIESCE_MARKER: &[u8] = b"quiesce";

#[derive(Debug, Default)]
pub(super) struct Quiescence {
    pub(super) is_quiesced: bool,
    idle_ticks: u32,
}

/// Returns whether the message is a heartbeat with the quiesce marker, and removes the marker.
pub(super) fn take_marker(message: &mut Message) -> bool {
    let is_marked =
        message.get_msg_type() == MessageType::MsgHeartbeat && message.context == QUIESCE_MARKER;
    if is_marked {
        message.context.clear();
    }
    is_marked
}

impl<L: GroupLog, S: StateMachine> RaftGroup<L, S> {
    /// Leaves quiescence and resets the idle counter.
    pub(super) fn wake(&mut self) {
        self.quiescence = Quiescence::default();
    }

    /// Returns whether the message is a heartbeat response from an up-to-date follower, which does
    /// not wake the group.
    pub(super) fn is_idle_response(&self, message: &Message) -> bool {
        message.get_msg_type() == MessageType::MsgHeartbeatResponse
            && message.commit >= self.node.raft.raft_log.committed
    }

    /// Called on every tick. Quiesces a leader that has been idle long enough, and tells its
    /// followers.
    pub(super) fn tick_quiescence(&mut self, transport: &impl Transport) {
        if self.quiescence.is_quiesced || !self.is_leader() {
            return;
        }
        if !self.can_quiesce(transport) {
            self.quiescence.idle_ticks = 0;
            return;
        }
        self.quiescence.idle_ticks += 1;
        if self.quiescence.idle_ticks >= self.quiesce_after_ticks {
            self.quiescence.is_quiesced = true;
            self.node.ping();
        }
    }

    /// Returns whether no work is pending, every live replica has the whole log and knows that it
    /// is committed, and the live replicas form a majority.
    fn can_quiesce(&self, transport: &impl Transport) -> bool {
        let (raft, log) = (&self.node.raft, &self.node.raft.raft_log);
        let last = log.last_index();
        let nothing_pending = self.fault.is_none()
            && self.proposal.is_none()
            && self.pending_change.is_none()
            && self.held_snapshot.is_none()
            && self.unsynced.is_empty()
            && self.waiters.len() == 0
            && self.read_index_waiters.len() == 0
            && raft.lead_transferee.is_none();
        let is_done = [log.persisted, log.committed, log.applied] == [last; 3];
        let is_alive = |peer| peer == raft.id || transport.is_up(self.id, peer);
        let mut alive = raft.prs().iter().filter(|(peer, _)| is_alive(**peer));
        nothing_pending
            && is_done
            && alive.all(|(peer, progress)| {
                let is_caught_up = progress.committed_index >= last && progress.matched == last;
                *peer == raft.id || is_caught_up
            })
            && {
                let peers = raft.prs().iter().map(|(peer, _)| *peer);
                let alive = peers.filter(|peer| is_alive(*peer)).collect();
                raft.prs().has_quorum(&alive)
            }
    }

    /// While quiesced, marks the heartbeats to followers that are being sent the full commit index.
    pub(super) fn mark_heartbeats(&self, messages: &mut [Message]) {
        if !self.quiescence.is_quiesced {
            return;
        }
        let committed = self.node.raft.raft_log.committed;
        for message in messages {
            if message.get_msg_type() == MessageType::MsgHeartbeat && message.commit == committed {
                message.context = QUIESCE_MARKER.into();
            }
        }
    }

    /// Quiesces a follower at its leader's request. A follower that is not connected to the
    /// leader's broker stays active, because it would not notice that broker failing.
    pub(super) fn quiesce_follower(&mut self, leader: u64, transport: &impl Transport) {
        let raft = &self.node.raft;
        let follows = raft.state == StateRole::Follower && raft.leader_id == leader;
        let is_fully_committed = raft.raft_log.committed == raft.raft_log.last_index();
        if follows
            && is_fully_committed
            && !self.awaits_snapshot()
            && transport.is_up(self.id, leader)
        {
            self.quiescence.is_quiesced = true;
        }
    }

    /// Builds the unmarked heartbeats that a quiesced leader sends before it goes offline. They
    /// wake its followers, so that these time out as quickly as active followers would.
    pub(super) fn wakeup_messages(&self) -> Vec<Message> {
        let raft = &self.node.raft;
        if self.tick_mode != TickMode::Quiesced || !self.is_leader() || self.fault.is_some() {
            return Vec::new();
        }
        let others = raft.prs().iter().filter(|(peer, _)| **peer != raft.id);
        others
            .map(|(peer, _)| {
                let mut message = Message::default();
                message.set_msg_type(MessageType::MsgHeartbeat);
                message.from = raft.id;
                message.to = *peer;
                message.term = raft.term;
                message
            })
            .collect()
    }
}
