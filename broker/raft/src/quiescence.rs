//! Quiescence: an idle raft group gets no ticks and sends no messages.
//!
//! When its followers have the whole log and know that it is committed, a leader quiesces and
//! announces that with a marked heartbeat. A follower that receives one quiesces too. A follower
//! that misses it probes the leader, and gets another.
//!
//! Any activity wakes the group: a command, a leadership change, or a message other than the idle
//! heartbeat exchange. No timeout runs in a quiesced group, so every failure must be reported to
//! it. The caller reports brokers that come and go with [`super::worker::Worker::liveness_changed`]
//! and `leader_lost`, and calls `peer_reconnected` and `leadership_ended`. A replica that goes
//! offline or follows a new leader sends a notice (see `liveness`). In case a report is lost, every
//! replica also wakes up now and then (see `wake_ups`).
//!
//! **Invariant:** a leader is quiesced only while it can reach a majority, and a follower only
//! while it knows the leader's commit index and is connected to the leader's broker.

use raft::eraftpb::{Message, MessageType};
use raft::{Progress, StateRole};

use super::liveness::PeerLiveness;
use super::node::Node;
use millrace_common::ports::{GroupLog, PeerId, Transport};

/// Marks a heartbeat as a request to quiesce. It uses the context field, which otherwise carries
/// read index requests; none is pending while a group is quiesced.
const QUIESCE_MARKER: &[u8] = b"quiesce";

/// Whether one replica is quiesced, and for how long a leader has been idle.
#[derive(Debug, Default)]
pub(super) struct Quiescence {
    is_quiesced: bool,
    idle_ticks: usize,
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

/// Counts `ticks` in which a leader had nothing to do. If it has been idle long enough, quiesces it
/// and tells its followers.
pub(super) fn tick_idle_leader(
    node: &mut Node<impl GroupLog>,
    ticks: usize,
    liveness: &PeerLiveness,
    transport: &impl Transport,
) {
    let state = &mut node.quiescence;
    state.idle_ticks = state.idle_ticks.saturating_add(ticks);
    let is_due = !state.is_quiesced && state.idle_ticks >= state.quiesce_after_ticks as usize;
    if is_due && can_quiesce(node, liveness, transport) {
        mark_down_peers_inactive(node, transport);
        node.quiescence.is_quiesced = true;
        node.ping();
    } else if is_due && lacks_commit_index(node, transport) {
        // If many groups are awake, the regular heartbeat may be several turns away.
        node.ping();
    }
}

/// Returns whether a live follower has all committed entries but does not know that they are.
fn lacks_commit_index(node: &Node<impl GroupLog>, transport: &impl Transport) -> bool {
    let committed = node.committed();
    node.raft.prs().iter().any(|(peer, progress)| {
        (progress.committed_index + 1..=progress.matched).contains(&committed)
            && *peer != node.peer()
            && transport.is_up(node.group(), PeerId(*peer))
    })
}

/// Replaces the quorum check, which does not run while quiesced. A broker may return without its
/// replica, so a follower that was down must respond again before it counts as active.
fn mark_down_peers_inactive(node: &mut Node<impl GroupLog>, transport: &impl Transport) {
    let group = node.group();
    let leader = node.peer();
    for (peer, progress) in node.raft.mut_prs().iter_mut() {
        progress.recent_active &= *peer == leader || transport.is_up(group, PeerId(*peer));
    }
}

/// Wakes a quiesced replica if the brokers that are now up no longer allow it to be quiesced.
pub(super) fn recheck(
    node: &mut Node<impl GroupLog>,
    liveness: &PeerLiveness,
    transport: &impl Transport,
) {
    if !node.quiescence.is_quiesced {
        return;
    }
    let stays_quiesced = if node.is_leader() {
        mark_down_peers_inactive(node, transport);
        can_quiesce(node, liveness, transport)
    } else {
        transport.is_responsive(node.group(), node.leader())
    };
    if !stays_quiesced {
        node.quiescence.wake();
    }
}

/// Wakes a replica, and keeps it awake until it has heard from its peers again: a leader from each
/// of `followers` that is up, and a follower from its leader.
pub(super) fn wake_until_confirmed(node: &mut Node<impl GroupLog>, followers: &[PeerId]) {
    if node.quiescence.is_quiesced {
        // The peers get a whole election timeout to respond.
        node.raft.election_elapsed = 0;
    }
    node.quiescence.wake();

    for follower in followers {
        if let Some(progress) = node.raft.mut_prs().get_mut(follower.0) {
            progress.recent_active = false;
        }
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
        && message.commit >= node.committed()
}

/// Returns whether no transfer is pending, every replica on a live broker has the whole log and
/// knows that it is committed, and the working replicas form a majority.
fn can_quiesce(
    node: &Node<impl GroupLog>,
    liveness: &PeerLiveness,
    transport: &impl Transport,
) -> bool {
    let raft = &node.raft;
    let log = &node.raft.raft_log;
    let last = log.last_index();
    let is_up = |peer| transport.is_up(node.group(), peer);
    let needs_attention = |peer: PeerId, progress: &Progress| {
        let is_caught_up = progress.committed_index >= last && progress.matched == last;
        // The group's status would otherwise show this follower as inactive for good.
        let has_responded = progress.recent_active || liveness.is_offline(peer);
        peer != raft.id && !(is_caught_up && has_responded) && is_up(peer)
    };
    let mut members = raft.prs().iter();
    raft.lead_transferee.is_none()
        && [log.persisted, log.committed, log.applied] == [last; 3]
        && !members.any(|(peer, progress)| needs_attention(PeerId(*peer), progress))
        && node.has_majority(|peer, _| !liveness.is_offline(peer) && is_up(peer))
}

/// While quiesced, marks the heartbeats to followers that are being sent the full commit index.
pub(super) fn mark_heartbeats(node: &Node<impl GroupLog>, messages: &mut [Message]) {
    if !node.quiescence.is_quiesced {
        return;
    }
    let committed = node.committed();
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
    leader: PeerId,
    transport: &impl Transport,
) {
    let raft = &node.raft;
    let follows = raft.state == StateRole::Follower && raft.leader_id == leader;
    let is_fully_committed = raft.raft_log.committed == raft.raft_log.last_index();
    if follows && is_fully_committed && transport.is_up(node.group(), leader) {
        node.quiescence.is_quiesced = true;
    }
}
