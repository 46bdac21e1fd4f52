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

use super::node::Node;
use millrace_common::ports::{GroupLog, Transport};

/// A quiesced group gets one tick in this many.
pub(super) const QUIESCED_TICK_DIVISOR: usize = 32;

/// Marks a heartbeat as a request to quiesce. It uses the context field, which otherwise carries
/// read index requests; none is pending while a group is quiesced.
const QUIESCE_MARKER: &[u8] = b"quiesce";

/// Whether one replica is quiesced, and for how long a leader has been idle.
#[derive(Debug, Default)]
pub(super) struct Quiescence {
    is_quiesced: bool,
    idle_ticks: u32,
    quiesce_after_ticks: u32,
}

impl Quiescence {
    pub(super) fn new(quiesce_after_ticks: u32) -> Self {
        Quiescence {
            quiesce_after_ticks,
            ..Self::default()
        }
    }

    pub(super) fn is_quiesced(&self) -> bool {
        self.is_quiesced
    }

    /// Leaves quiescence and resets the idle counter.
    pub(super) fn wake(&mut self) {
        *self = Self::new(self.quiesce_after_ticks);
    }
}

/// Called on every tick. Quiesces a leader that has been idle long enough, and tells its followers.
pub(super) fn tick(node: &mut Node<impl GroupLog>, is_busy: bool, transport: &impl Transport) {
    if node.quiescence.is_quiesced || !node.is_leader() {
        return;
    }
    if is_busy || !can_quiesce(node, transport) {
        node.quiescence.idle_ticks = 0;
        return;
    }
    node.quiescence.idle_ticks += 1;
    if node.quiescence.idle_ticks >= node.quiescence.quiesce_after_ticks {
        node.quiescence.is_quiesced = true;
        node.ping();
    }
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

/// Returns whether the message is a heartbeat response from an up-to-date follower, which does
/// not wake the group.
pub(super) fn is_idle_response(node: &Node<impl GroupLog>, message: &Message) -> bool {
    message.get_msg_type() == MessageType::MsgHeartbeatResponse
        && message.commit >= node.raft.raft_log.committed
}

/// Returns whether no transfer is pending, every live replica has the whole log and knows that it
/// is committed, and the live replicas form a majority.
fn can_quiesce(node: &Node<impl GroupLog>, transport: &impl Transport) -> bool {
    let (raft, log) = (&node.raft, &node.raft.raft_log);
    let last = log.last_index();
    let is_done = [log.persisted, log.committed, log.applied] == [last; 3];
    let is_alive = |peer| peer == raft.id || transport.is_up(node.group(), peer);
    let mut alive = raft.prs().iter().filter(|(peer, _)| is_alive(**peer));
    raft.lead_transferee.is_none()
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
pub(super) fn mark_heartbeats(node: &Node<impl GroupLog>, messages: &mut [Message]) {
    if !node.quiescence.is_quiesced {
        return;
    }
    let committed = node.raft.raft_log.committed;
    for message in messages {
        if message.get_msg_type() == MessageType::MsgHeartbeat && message.commit == committed {
            message.context = QUIESCE_MARKER.into();
        }
    }
}

/// Quiesces a follower at its leader's request. A follower that is not connected to the
/// leader's broker stays active, because it would not notice that broker failing.
pub(super) fn quiesce_follower(
    node: &mut Node<impl GroupLog>,
    leader: u64,
    transport: &impl Transport,
) {
    let raft = &node.raft;
    let follows = raft.state == StateRole::Follower && raft.leader_id == leader;
    let is_fully_committed = raft.raft_log.committed == raft.raft_log.last_index();
    if follows && is_fully_committed && transport.is_up(node.group(), leader) {
        node.quiescence.is_quiesced = true;
    }
}

/// Builds the unmarked heartbeats that a quiesced leader sends before it goes offline. They
/// wake its followers, so that these time out as quickly as active followers would.
pub(super) fn wakeup_messages(node: &Node<impl GroupLog>) -> Vec<Message> {
    let raft = &node.raft;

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
