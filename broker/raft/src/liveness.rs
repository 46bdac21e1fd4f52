//! Tells a busy peer from a failed one.
//!
//! Raft treats a late message as a failure. On an overloaded broker that starts elections, which
//! add to the load. Here the liveness of the peer's broker decides instead, as CockroachDB's store
//! liveness does: while [`Transport::is_responsive`] holds, a follower does not campaign against
//! its leader, and a leader counts the follower toward its quorum check.
//!
//! A replica can also fail on a live broker. Two messages detect that:
//!
//! - A **probe** asks the leader for a heartbeat. A follower sends one when heartbeats are overdue.
//! - An **unavailability notice** says that a replica is offline, or is not the leader that a probe
//!   took it for. A leader that goes offline repeats it until a follower campaigns. A
//!   follower repeats it [`FOLLOWER_NOTICE_REPEATS`] times.
//!
//! A notice from a later term also shows that the recipient has missed an election. The followers
//! of a new leader send one to each other for that purpose ([`relay_term`]).
//!
//! If a responsive broker answers nothing for [`MAX_SILENT_TICKS`], raft's timeouts apply again.
//!
//! **Invariant:** this module only delays or starts elections. Raft is safe under any timing, so
//! wrong information about a broker cannot lose or expose a record.

use raft::eraftpb::{Message, MessageType};

use super::learners::expects_heartbeats;
use super::node::Node;
use millrace_common::ports::{GroupLog, PeerId, Transport};

/// Raft uses these two types only locally, so they are free for other uses between peers.
pub(super) const PROBE: MessageType = MessageType::MsgBeat;
pub(super) const UNAVAILABLE: MessageType = MessageType::MsgUnreachable;

/// For how long a responsive broker excuses the silence of its replica.
pub(super) const MAX_SILENT_TICKS: usize = 300;

/// The interval at which an unanswered probe or notice is repeated.
const REPEAT_TICKS: usize = 20;

/// How often an offline follower repeats its notice, which nothing acknowledges. The repeats take
/// a minute, and a connection that is broken for that long makes the broker count as down. A later
/// leader needs no repeat: it sends heartbeats while the follower lacks the new term's entry.
const FOLLOWER_NOTICE_REPEATS: u8 = 30;

/// One replica's knowledge of whether its peers work.
#[derive(Default)]
pub(super) struct PeerLiveness {
    /// For how long a follower has not heard from its leader, or a leader from a majority.
    silent_ticks: usize,
    /// Leader only: the followers whose last message was an unavailability notice.
    offline_peers: Vec<PeerId>,
    /// Whether this replica went offline as the leader, and has seen no election since.
    is_resigning: bool,
    /// The number of notices that this replica has yet to repeat as an offline follower.
    repeats_left: u8,
}

impl PeerLiveness {
    pub(super) fn is_offline(&self, peer: PeerId) -> bool {
        self.offline_peers.contains(&peer)
    }

    /// Returns whether this offline replica needs ticks to repeat its notice.
    pub(super) fn is_repeating_notice(&self) -> bool {
        self.is_resigning || self.repeats_left > 0
    }

    /// Counts `ticks` in which a follower has received no heartbeat, and probes if one is overdue.
    /// Returns whether the leader's broker excuses the silence.
    pub(super) fn tick_follower(
        &mut self,
        node: &Node<impl GroupLog>,
        ticks: usize,
        transport: &mut impl Transport,
    ) -> bool {
        let raft = &node.raft;
        let leader = node.leader();
        if raft.election_elapsed == 0 {
            self.silent_ticks = 0;
        }
        let first_probe_at = raft.election_timeout() / 2;
        let probes_due = |ticks: usize| Some(ticks.checked_sub(first_probe_at)? / REPEAT_TICKS);
        let is_probe_due = probes_due(self.silent_ticks) < probes_due(self.silent_ticks + ticks);
        self.silent_ticks += ticks;
        if leader == raft::INVALID_ID {
            // A voter finds a quiesced leader by campaigning. A learner has to ask the voters.
            if is_probe_due && !node.is_voter() {
                let voters = raft.prs().conf().to_conf_state().voters;
                send_to(node, PROBE, voters.into_iter().map(PeerId), transport);
            }
            return false;
        }
        if is_probe_due && expects_heartbeats(node) {
            send_to(node, PROBE, [leader], transport);
        }
        self.silent_ticks >= first_probe_at
            && self.silent_ticks < MAX_SILENT_TICKS
            && transport.is_responsive(node.group(), leader)
    }

    /// Returns whether a leader skips the quorum check that is due, because the check would fail
    /// only for followers whose brokers are responsive.
    pub(super) fn skips_quorum_check(
        &mut self,
        node: &Node<impl GroupLog>,
        transport: &impl Transport,
    ) -> bool {
        if node.has_majority(|_, progress| progress.recent_active) {
            self.silent_ticks = 0;
            return false;
        }
        self.silent_ticks += node.raft.election_timeout();
        let is_excused =
            |peer| !self.is_offline(peer) && transport.is_responsive(node.group(), peer);
        self.silent_ticks < MAX_SILENT_TICKS
            && node.has_majority(|peer, progress| progress.recent_active || is_excused(peer))
    }

    /// Records that a leader has heard from a majority. A leader can quiesce before its next quorum
    /// check, and the delays of separate wake-ups must not add up to [`MAX_SILENT_TICKS`].
    pub(super) fn end_silence(&mut self) {
        self.silent_ticks = 0;
    }

    /// Records a follower's unavailability notice on the leader. Returns whether it is new.
    pub(super) fn mark_offline(&mut self, node: &mut Node<impl GroupLog>, peer: PeerId) -> bool {
        let Some(progress) = node.raft.mut_prs().get_mut(peer.0) else {
            return false;
        };
        progress.recent_active = false;
        let is_new = !self.is_offline(peer);
        if is_new {
            self.offline_peers.push(peer);
        }
        is_new
    }

    pub(super) fn mark_online(&mut self, peer: PeerId) {
        self.offline_peers.retain(|offline| *offline != peer);
    }

    /// Tells the peers that rely on this replica that it has gone offline.
    pub(super) fn announce_offline(
        &mut self,
        node: &Node<impl GroupLog>,
        transport: &mut impl Transport,
    ) {
        self.is_resigning = node.is_leader() && !node.is_sole_voter();
        if !node.is_leader() && node.leader() != PeerId::NONE {
            self.repeats_left = FOLLOWER_NOTICE_REPEATS;
        }
        self.send_notice(node, transport);
    }

    fn send_notice(&mut self, node: &Node<impl GroupLog>, transport: &mut impl Transport) {
        self.silent_ticks = 0;
        if self.is_resigning {
            send_to(node, UNAVAILABLE, node.other_peers(), transport);
        } else if self.repeats_left > 0 {
            send_to(node, UNAVAILABLE, [node.leader()], transport);
        }
    }

    /// Repeats an offline replica's notice, because quiesced peers would not notice its silence.
    pub(super) fn tick_offline(
        &mut self,
        node: &Node<impl GroupLog>,
        ticks: usize,
        transport: &mut impl Transport,
    ) {
        self.silent_ticks += ticks;
        if self.silent_ticks >= REPEAT_TICKS {
            self.send_notice(node, transport);
            self.repeats_left = self.repeats_left.saturating_sub(1);
        }
    }

    /// Handles a message for a replica that is offline.
    pub(super) fn message_while_offline(
        &mut self,
        node: &Node<impl GroupLog>,
        message: &Message,
        transport: &mut impl Transport,
    ) {
        if message.to != node.peer() {
            return;
        }
        self.is_resigning &= message.term <= node.term();
        if matches!(message.get_msg_type(), PROBE | MessageType::MsgHeartbeat) {
            respond_unavailable(node, message, transport);
        }
    }
}

/// Tells the other replicas the term of the leader that this replica has begun to follow. A replica
/// that the leader cannot reach may be quiesced in an earlier term, even as its leader.
pub(super) fn relay_term(node: &Node<impl GroupLog>, transport: &mut impl Transport) {
    // This excludes the metadata group, which never quiesces and has a replica on every node.
    let leader = node.leader();
    if transport.is_up(node.group(), leader) {
        let notices = node
            .other_peers()
            .into_iter()
            .filter(|peer| *peer != leader)
            .map(|peer| node.new_message(UNAVAILABLE, peer));
        transport.send_urgent(node.group(), notices.collect());
    }
}

/// Responds to `request` with an unavailability notice in the sender's own term.
pub(super) fn respond_unavailable(
    node: &Node<impl GroupLog>,
    request: &Message,
    transport: &mut impl Transport,
) {
    let mut notice = node.new_message(UNAVAILABLE, PeerId(request.from));
    notice.term = request.term;
    transport.send(node.group(), vec![notice]);
}

/// Sends a message without content to each of `peers`. It promises nothing about the log or the
/// term, so it does not wait for pending writes.
pub(super) fn send_to(
    node: &Node<impl GroupLog>,
    kind: MessageType,
    peers: impl IntoIterator<Item = PeerId>,
    transport: &mut impl Transport,
) {
    let messages = peers.into_iter().map(|peer| node.new_message(kind, peer));
    transport.send(node.group(), messages.collect());
}
