//! Rest: at a group at which nothing happens, time passes slowly.
//!
//! A leader whose followers have all that it has, and know that it is committed, lets them know by a marked heartbeat and dozes; a
//! follower that hears one dozes with it. To those that doze one tick in [`SLOWNESS`] comes, so that whatever goes wrong
//! ends all the same, by a time-out that is longer. All that happens rouses them: a command, a message that is
//! no sign of rest, a change of leadership. The shell watches over the brokers in their place: it calls
//! [`super::worker::Worker::rouse`] when one comes or goes, and `leader_lost`.
//!
//! **Invariant:** only a leader that a majority would hear dozes, and only a follower that knows of all that is committed.

use raft::StateRole;
use raft::eraftpb::{Message, MessageType};

use super::group::{Group, Wakefulness};
use millrace_common::ports::{GroupLog, StateMachine, Transport};

/// One tick in so many comes to a group that dozes.
pub(super) const SLOWNESS: usize = 32;

/// The mark, in the field that raft has for questions of `confirm.rs`: none is open while a group dozes. Who does not know it returns it with its answer.
const DOZE: &[u8] = b"doze";

#[derive(Debug, Default)]
pub(super) struct Rest {
    pub(super) is_dozing: bool,
    quiet_ticks: u32,
}

/// Whether a heartbeat invites to rest. The mark is taken off.
pub(super) fn take_mark(message: &mut Message) -> bool {
    let is_marked = message.get_msg_type() == MessageType::MsgHeartbeat && message.context == DOZE;
    if is_marked {
        message.context.clear();
    }
    is_marked
}

impl<L: GroupLog, S: StateMachine> Group<L, S> {
    /// Something happens.
    pub(super) fn rouse(&mut self) {
        self.rest = Rest::default();
    }

    /// A sign of life of those that doze.
    pub(super) fn is_restful(&self, message: &Message) -> bool {
        message.get_msg_type() == MessageType::MsgHeartbeatResponse
            && message.commit >= self.node.raft.raft_log.committed
    }

    /// A tick has passed. A leader to which nothing has happened for some time invites all to rest.
    pub(super) fn grow_quiet(&mut self, transport: &impl Transport) {
        if self.rest.is_dozing || !self.leads() {
            return;
        }
        if !self.is_at_rest(transport) {
            self.rest.quiet_ticks = 0;
            return;
        }
        self.rest.quiet_ticks += 1;
        if self.rest.quiet_ticks >= self.quiet_ticks {
            self.rest.is_dozing = true;
            self.node.ping();
        }
    }

    /// Whether everybody who is there has and knows all, and would be a majority.
    fn is_at_rest(&self, transport: &impl Transport) -> bool {
        let (raft, log) = (&self.node.raft, &self.node.raft.raft_log);
        let last = log.last_index();
        let owes_nothing = self.fault.is_none()
            && self.proposal.is_none()
            && self.pending_change.is_none()
            && self.held_snapshot.is_none()
            && self.unsynced.is_empty()
            && self.waiters.len() == 0
            && self.askers.len() == 0
            && raft.lead_transferee.is_none();
        let is_done = [log.persisted, log.committed, log.applied] == [last; 3];
        let is_there = |peer| peer == raft.id || transport.is_up(self.id, peer);
        let mut there = raft.prs().iter().filter(|(peer, _)| is_there(**peer));
        owes_nothing
            && is_done
            && there.all(|(peer, progress)| {
                let knows_all = progress.committed_index >= last && progress.matched == last;
                *peer == raft.id || knows_all
            })
            && {
                let peers = raft.prs().iter().map(|(peer, _)| *peer);
                let there = peers.filter(|peer| is_there(*peer)).collect();
                raft.prs().has_quorum(&there)
            }
    }

    /// While it dozes, all its heartbeats say so to those that know of all that is committed.
    pub(super) fn mark(&self, messages: &mut [Message]) {
        if !self.rest.is_dozing {
            return;
        }
        let committed = self.node.raft.raft_log.committed;
        for message in messages {
            if message.get_msg_type() == MessageType::MsgHeartbeat && message.commit == committed {
                message.context = DOZE.into();
            }
        }
    }

    /// The leader has invited to rest. Who does not see its broker would not hear of its end, and stays awake.
    pub(super) fn rest_with(&mut self, leader: u64, transport: &impl Transport) {
        let raft = &self.node.raft;
        let follows = raft.state == StateRole::Follower && raft.leader_id == leader;
        let has_all = raft.raft_log.committed == raft.raft_log.last_index();
        if follows && has_all && !self.awaits_snapshot() && transport.is_up(self.id, leader) {
            self.rest.is_dozing = true;
        }
    }

    /// What a leader says to those that doze with it before it falls silent for good: they wait for it no longer than others would.
    pub(super) fn alarm(&self) -> Vec<Message> {
        let raft = &self.node.raft;
        if self.wakefulness != Wakefulness::Dozes || !self.leads() || self.fault.is_some() {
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
